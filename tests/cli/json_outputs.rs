//! The `--json` outputs keep the fields of the last release, which `json_outputs.txt` lists. To
//! regenerate it, run this test with `NACRE_BLESS=1` and that release in `NACRE_BIN`.

use super::administration::{start_cluster, subscribe, wait_until_healthy};
use crate::wire::auth::post;
use serde_json::Value;
use std::collections::BTreeSet;
use std::fs;

const FIXTURE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/cli/json_outputs.txt");

/// Lists the path of each field, because the values, and whether they are null, vary between runs.
fn collect_fields(path: &str, value: &Value, all: &mut BTreeSet<String>) {
    for item in value.as_array().into_iter().flatten() {
        collect_fields(&format!("{path}[]"), item, all);
    }
    for (name, value) in value.as_object().into_iter().flatten() {
        let path = format!("{path}.{name}");
        collect_fields(&path, value, all);
        all.insert(path);
    }
}

#[test]
fn released_fields_are_still_printed() {
    let (cluster, cli, token) = start_cluster();
    wait_until_healthy(&cli);
    cli.put_config("a --wait", "1");
    let register = "/nacos/v1/ns/instance?serviceName=orders&ip=127.0.0.1&ephemeral=false";
    post(
        &cluster.nodes[0],
        &format!("{register}&port={}", cluster.nodes[0].http_port()),
        "",
        &token,
    );
    post(&cluster.nodes[1], "/nacos/v1/auth/login", "username=nobody&password=x", "");
    let _client = subscribe(&cluster.nodes[1], &token);

    let released = fs::read_to_string(FIXTURE).unwrap();
    let mut fields = BTreeSet::new();
    for line in [
        "status",
        "inspect",
        "inspect services",
        "inspect clients",
        "inspect configs",
        "trace config a",
        "problems",
        "explain config a",
        "explain service orders",
    ] {
        let mut command = cli.spawn(&format!("{line} --json"), "");
        command.wait_exit_code();
        let output = serde_json::from_str(&command.output().stdout).expect(line);
        collect_fields(&format!("{line} "), &output, &mut fields);
    }

    if std::env::var_os("NACRE_BLESS").is_some() {
        return fs::write(FIXTURE, Vec::from_iter(fields).join("\n") + "\n").unwrap();
    }
    let lost: Vec<_> = released.lines().filter(|field| !fields.contains(*field)).collect();
    assert!(!released.is_empty() && lost.is_empty(), "{lost:#?}");
}
