//! Reads a node's timeline.

use crate::http::{Address, send};
use crate::testbed::wait_for;
use serde_json::Value;

pub const ROUTE: &str = "/nacos/v3/console/nacre/timeline";

/// Returns the data of a route. `target` follows [`ROUTE`].
pub fn fetch(node: impl Address, target: &str) -> Value {
    send(node, "GET", &format!("{ROUTE}{target}")).json()["data"].take()
}

/// Describes each row by its kind, operation and cause.
pub fn summarize(page: &Value) -> Vec<String> {
    let describe = |row: &Value| {
        let fields = ["kind", "operation", "cause"].map(|name| row[name].as_str().expect("a text"));
        Vec::from_iter(fields.into_iter().filter(|it| !it.is_empty())).join(" ")
    };
    page["rows"].as_array().into_iter().flatten().map(describe).collect()
}

/// Waits until a filter selects exactly these rows, oldest first, and returns them.
#[track_caller]
pub fn expect_rows(node: impl Address, filter: &str, expected: &[&str]) -> Value {
    wait_for(&format!("{expected:?} for {filter}"), || {
        let mut page = fetch(&node, &format!("?oldestFirst=true&{filter}"));
        let found = summarize(&page);
        let is_expected = page.is_object() && found == expected;
        if is_expected { Ok(page["rows"].take()) } else { Err(format!("{found:?}")) }
    })
}
