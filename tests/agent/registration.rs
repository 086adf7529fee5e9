//! Health checks, leases and draining.

use crate::agent::support::{
    BackgroundLoad, healthy_hosts, listed_ports, request, start, wait_for_listed_ports,
};
use nacre_testkit::agent::AgentEnv;
use nacre_testkit::grpc_server::{GrpcServer, Reply};
use nacre_testkit::http::get_text;
use nacre_testkit::http::mock::MockRequest;
use nacre_testkit::port::Port;
use nacre_testkit::server::free_port;
use nacre_testkit::skip::has_programs;
use nacre_testkit::wait::until;
use rustix::process::Signal;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering::SeqCst};
use std::time::{Duration, Instant};

const FAST_CHECKS: &str = "--service orders --check-interval 20ms --check-timeout 90s --drain 0";

#[test]
fn health_changes_only_after_the_configured_consecutive_check_results() {
    let ((server, home), application) = (start(), Port::open());
    let (listener, port) = (application.listener().unwrap(), application.number());

    let check = format!("--check http://127.0.0.1:{port}/ --check-failures 3 --check-successes 2");
    let agent = home.start(&format!("{FAST_CHECKS} --port {port} {check}"));
    let (up, down, huge) =
        (r#"{"status":"UP"}"#, r#"{"status":"DOWN"}"#, "x".repeat((1 << 20) + 1));
    let mut pending = MockRequest::accept(&listener);
    for (status, body, is_healthy) in [
        (200, up, false),
        (200, "", true),
        (500, "", true),
        (200, down, true),
        (200, up, true),
        (302, "", true),
        (200, &*huge, true),
        (200, down, false),
        (200, up, false),
        (200, up, true),
    ] {
        pending.respond(status, body);
        // The next check request proves that the agent has processed this result.
        pending = MockRequest::accept(&listener);
        assert_eq!(agent.status()["services"][0]["healthy"], is_healthy, "{status} {body:.20}");
        wait_for_listed_ports(&server, &[port][..usize::from(is_healthy)]);
    }
    assert_eq!(agent.limit_hits("response_bytes"), 1);
}

#[test]
fn response_body_fails_a_check_only_if_it_reports_a_failure() {
    let (home, application) = (AgentEnv::new(&format!("127.0.0.1:{}", free_port())), Port::open());
    let (listener, port) = (application.listener().unwrap(), application.number());
    let check = format!("--check http://127.0.0.1:{port}/ --check-failures 1 --timeout 100ms");
    let agent = home.start(&format!("{FAST_CHECKS} --port {port} {check}"));
    let mut pending = MockRequest::accept(&listener);
    for (body, is_healthy) in [
        (r#"{"status":"ok"}"#, true),
        (r#"{"status":"OUT_OF_SERVICE"}"#, false),
        (r#"{"status":"pass"}"#, true),
        (r#"{"status":"fail"}"#, false),
        (r#"{"status":"Healthy"}"#, true),
        (r#"{"Status":"Unhealthy"}"#, false),
        (r#"{"status":"warn","cache":{"status":"DOWN"}}"#, true),
        (r#"{"status":{"code":"DOWN"}}"#, false),
        ("no error", true),
        ("\u{feff}{\"status\":\"DOWN\"}", false),
        ("Unhealthy\n", false),
        ("no error", true),
    ] {
        pending.respond(200, body);
        pending = MockRequest::accept(&listener);
        assert_eq!(agent.status()["services"][0]["healthy"], is_healthy, "{body}");
    }
}

#[test]
fn tcp_grpc_and_command_checks_control_registration() {
    let ((server, home), mut tcp, grpc) = (start(), Port::closed(), free_port());
    let health = Arc::new(AtomicU8::new(1));
    let shared = health.clone();
    let _grpc =
        GrpcServer::listen_on_port(grpc, move |_, request| match request.ends_with(b"shop") {
            true => Reply::Message(vec![8, shared.load(SeqCst)]),
            false => Reply::Status(5),
        });
    let (port, fast) = (tcp.number(), "name: orders, check-interval: 100ms");
    let settings = format!(
        "services:\n- {{{fast}, port: {port}}}\n\
         - {{{fast}, port: 1, check: 'grpc://127.0.0.1:{grpc}/shop', metadata: {{v: 2}}}}\n\
         - {{{fast}, port: 2, check-command: [test, -e, up]}}\n"
    );
    home.write("agent.yaml", settings);
    let agent = home.start("--settings agent.yaml");
    wait_for_listed_ports(&server, &[1]);
    assert_eq!(healthy_hosts(server.http_port())[0]["metadata"]["v"], "2");
    assert_eq!(get_text(agent.status_port(), "/ready"), None);
    tcp.set_open(true);
    home.write("up", "");
    wait_for_listed_ports(&server, &[1, 2, port]);
    until("the agent is ready", || get_text(agent.status_port(), "/ready").is_some());
    tcp.set_open(false);
    health.store(2, SeqCst);
    home.remove("up");
    wait_for_listed_ports(&server, &[]);
}

#[test]
fn graceful_stop_under_load_loses_no_request() {
    if !has_programs(&["python3"]) {
        return;
    }
    let (server, home) = start();
    let (mut agent, port) = home.start_application("--drain 1h");
    wait_for_listed_ports(&server, &[port]);
    // Keep sending requests, like a client that has not noticed the deregistration yet.
    let load =
        BackgroundLoad::start(move || assert_eq!(get_text(port, "/"), Some(port.to_string())));
    load.wait_for_progress();
    agent.signal(Signal::TERM);
    wait_for_listed_ports(&server, &[]);
    assert_eq!(agent.status()["ready"], false);
    load.finish();
    agent.signal(Signal::TERM);
    agent.assert_exit(0);
    assert_eq!(get_text(port, "/"), None);

    let mut agent = home.start("--service orders --port 1 --check none --drain 300ms");
    wait_for_listed_ports(&server, &[1]);
    let started_at = Instant::now();
    agent.signal(Signal::TERM);
    agent.assert_exit(0);
    assert!(started_at.elapsed() >= Duration::from_millis(300));
}

#[test]
fn instance_and_its_operator_edits_survive_agent_restarts() {
    let (server, home) = start();
    let line = format!("{FAST_CHECKS} --port 1 --check none --lease 10m --maintenance-file out");
    let mut agent = home.start(&format!("{line} --keep-registered --weight 2"));
    wait_for_listed_ports(&server, &[1]);
    assert_eq!(healthy_hosts(server.http_port())[0]["weight"], 2.0);
    let instance = "ns/instance?serviceName=orders&ip=127.0.0.1&port=1";
    request(&server, "PUT", &format!("{instance}&weight=7"));
    until("the weight changes", || healthy_hosts(server.http_port())[0]["weight"] == 7.0);
    agent.signal(Signal::TERM);
    agent.assert_exit(0);
    assert_eq!(listed_ports(&server), [1]);

    let mut agent = home.start(&line);
    agent.wait_status("/services/0/registered", true);
    home.write("out", "");
    wait_for_listed_ports(&server, &[]);
    home.remove("out");
    wait_for_listed_ports(&server, &[1]);
    assert_eq!(healthy_hosts(server.http_port())[0]["weight"], 7.0);
    agent.kill();
    assert_eq!(listed_ports(&server), [1]);

    request(&server, "PUT", &format!("{instance}&enabled=false"));
    wait_for_listed_ports(&server, &[]);
    let agent = home.start(&line);
    agent.wait_status("/services/0/registered", true);
    let _marker = home.start(&format!("{FAST_CHECKS} --port 2 --check none"));
    wait_for_listed_ports(&server, &[2]);
}

#[test]
fn agent_reregisters_lost_instance_and_lease_expires_after_kill() {
    let (server, home) = start();
    let mut agent = home.start(&format!("{FAST_CHECKS} --port 1 --check none --lease 1s"));
    agent.wait_status("/services/0/registered", true);
    request(&server, "DELETE", "ns/instance?serviceName=orders&ip=127.0.0.1&port=1");
    until("a second registration", || agent.event_count("registered") > 1);
    wait_for_listed_ports(&server, &[1]);
    agent.kill();
    wait_for_listed_ports(&server, &[]);
}

#[test]
fn duplicate_agent_is_rejected_and_expired_lease_is_reported() {
    let (mut server, home) = start();
    let line = "--service orders --port 1 --check none --lease 6s --drain 0";
    let agent = home.start(line);
    agent.wait_status("/services/0/registered", true);
    assert!(home.start(line).assert_exit(3).contains("another agent on this host registers"));
    server.kill();
    agent.wait_status("/services/0/registered", false);
}
