//! An SDK client uses an application that has no SDK.

use crate::agent_process::Home;
use crate::judge::Judge;
use crate::prepared::has_sdk;
use crate::server::Server;
use crate::skip::has_programs;
use crate::wait::until;
use rustix::process::Signal;
use serde_json::json;

#[test]
fn java_3_1_1_calls_a_python_server_that_the_agent_runs() {
    if !has_sdk("java-3.1.1") || !has_programs(&["python3"]) {
        return;
    }
    let server = Server::start();
    let home = Home::new(&server.address());
    let (mut agent, port) = home.start_application("--group JUDGED --drain 0");
    let mut java = Judge::connect("java-3.1.1", &server);
    until("the SDK finds the application", || java.select("orders").len() == 1);
    let response = java.must("call", json!({"service": "orders", "group": "JUDGED"}));
    assert_eq!(response, port.to_string());
    agent.signal(Signal::TERM);
    agent.exits(0);
    until("the SDK finds no instance", || java.select("orders").is_empty());
}
