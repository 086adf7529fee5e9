//! Browser tests of the console, one for each file in `browser/areas`. The browser scripts start
//! their own servers.

use crate::tools::{has_tool, run};
use nacre_testkit::server::binary;

fn run_browser_tests(area: &str) {
    if !has_tool("browser") {
        return;
    }
    let (succeeded, output) = run("browser", &["--nacre", &binary().to_string_lossy(), area]);
    assert!(succeeded, "{output}");
}

#[test]
fn overview_search_and_outage_handling_work() {
    run_browser_tests("shell");
}

#[test]
fn console_login_and_sessions_work() {
    run_browser_tests("login");
}

#[test]
fn users_roles_and_namespaces_can_be_managed() {
    run_browser_tests("admin");
}

#[test]
fn console_manages_configs() {
    run_browser_tests("configs");
}

#[test]
fn console_manages_changes() {
    run_browser_tests("changes");
}

#[test]
fn console_manages_services() {
    run_browser_tests("naming");
}

#[test]
fn console_manages_sharing() {
    run_browser_tests("sharing");
}

#[test]
fn console_shows_clients() {
    run_browser_tests("clients");
}

#[test]
fn console_manages_rate_limits() {
    run_browser_tests("limits");
}

#[test]
fn console_manages_the_ai_registry() {
    run_browser_tests("ai");
}

#[test]
fn console_manages_locks() {
    run_browser_tests("locks");
}
