//! Browser tests of the console, one for each file in `browser/areas`. The browser scripts start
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
fn overview_search_and_outage_handling_work() {
    journeys("shell");
}

#[test]
fn console_login_and_sessions_work() {
    journeys("login");
}

#[test]
fn users_roles_and_namespaces_can_be_managed() {
    journeys("admin");
}

#[test]
fn console_manages_configs() {
    journeys("configs");
}

#[test]
fn console_manages_services() {
    journeys("naming");
}

#[test]
fn clients() {
    journeys("clients");
}

#[test]
fn console_manages_rate_limits() {
    journeys("limits");
}

#[test]
fn console_manages_the_ai_registry() {
    journeys("ai");
}

#[test]
fn console_manages_locks() {
    journeys("locks");
}
