//! An SDK client discovers and calls an application that `nacre agent` registers.

use crate::sdk::driver::SdkDriver;
use nacre_testkit::agent::AgentEnv;
use nacre_testkit::prepared::can_run_sdk_driver;
use nacre_testkit::server::Server;
use nacre_testkit::skip::has_programs;
use nacre_testkit::wait::until;
use rustix::process::Signal;
use serde_json::json;

#[test]
fn java_3_1_1_calls_a_python_server_that_the_agent_runs() {
    if !can_run_sdk_driver("java-3.1.1") || !has_programs(&["python3"]) {
        return;
    }
    let server = Server::start();
    let home = AgentEnv::new(&server.address());
    let (mut agent, port) = home.start_application("--group JUDGED --drain 0");
    let mut java = SdkDriver::connect("java-3.1.1", &server);
    until("the SDK finds the application", || java.select("orders").len() == 1);
    let response = java.call_ok("call", json!({"service": "orders", "group": "JUDGED"}));
    assert_eq!(response, port.to_string());
    agent.signal(Signal::TERM);
    agent.assert_exit(0);
    until("the SDK finds no instance", || java.select("orders").is_empty());
}
