//! The console in a real browser: one test for each file in `browser/areas`. The journeys start
//! their own servers.

use crate::tools::{has_tool, run};
use nacre_testkit::server::binary;

fn journeys(area: &str) {
    if !has_tool("browser") {
        return;
    }
    let (succeeded, output) = run("browser", &["--nacre", &binary().to_string_lossy(), area]);
    assert!(succeeded, "{output}");
}

#[test]
fn overview_search_and_outages() {
    journeys("shell");
}

#[test]
fn logins_and_sessions() {
    journeys("login");
}

#[test]
fn users_roles_and_namespaces() {
    journeys("admin");
}

#[test]
fn configurations() {
    journeys("configs");
}

#[test]
fn services() {
    journeys("naming");
}

#[test]
fn clients() {
    journeys("clients");
}

#[test]
fn rate_limits() {
    journeys("limits");
}

#[test]
fn ai_registry() {
    journeys("ai");
}

#[test]
fn locks() {
    journeys("locks");
}
