//! Short runs of the load scenarios through the io_uring engine.

use crate::registry::{MockRegistry, RegistryFault};
use nacre_loadgen::probe::ProcessProbe;
use nacre_loadgen::report::Report;
use nacre_loadgen::scenario::unary::{self, Plan, Request};
use nacre_loadgen::scenario::{Target, fanout, fleet, idle};
use std::time::{Duration, Instant};

pub fn wait_for(what: &str, condition: impl Fn() -> bool) {
    let started = Instant::now();
    while !condition() {
        assert!(started.elapsed() < Duration::from_secs(60), "timed out waiting for {what}");
        std::thread::sleep(Duration::from_millis(1));
    }
}

pub fn plan(request: Request) -> Plan {
    Plan {
        request,
        connections: 3,
        in_flight: 7,
        rate: None,
        warmup: Duration::from_millis(20),
        duration: Duration::from_millis(100),
        services: 25,
        run: "test".into(),
    }
}

/// Returns a target whose CPU and memory probe measures the test process itself.
pub fn probed_target(registry: &MockRegistry) -> Target {
    Target::new("registry", registry.addr).with_probe(ProcessProbe::current_process())
}

/// Runs the plan, and retries if it measured no response because a busy machine stalled throughout.
fn run(plan: &Plan, registry: &MockRegistry) -> Report {
    for _ in 0..5 {
        let report = unary::run(plan, &probed_target(registry)).unwrap();
        assert!(report.is_success(), "{}", report.render());
        if report.value("requests_per_s").unwrap() > 0.0 {
            return report;
        }
        while registry.stream_count() > 0 {
            std::thread::yield_now();
        }
    }
    panic!("no run measured a response");
}

#[test]
fn unary_scenario_succeeds_for_every_naming_request_kind() {
    for negotiates in [true, false] {
        let registry = MockRegistry::start(negotiates);
        for request in [
            Request::HealthCheck,
            Request::ServerCheck,
            Request::ServiceQuery,
            Request::Register,
            Request::ServiceList,
            Request::Subscribe,
        ] {
            run(&plan(request), &registry);
            // Wait until the previous run's clients and their instances are removed.
            while registry.stream_count() > 0 {
                std::thread::yield_now();
            }
        }
    }
}

#[test]
fn open_loop_sends_at_the_configured_rate() {
    let registry = MockRegistry::start(true);
    let plan =
        Plan { rate: Some(500), duration: Duration::from_secs(1), ..plan(Request::HealthCheck) };
    let rate = run(&plan, &registry).value("requests_per_s").unwrap();
    assert!((450.0..550.0).contains(&rate), "{rate}");
}

#[test]
fn load_run_succeeds_with_more_calls_in_flight_than_the_stream_limit() {
    let registry = MockRegistry::start(true);
    let duration = Duration::from_secs(1);
    run(
        &Plan { connections: 1, in_flight: 500, duration, ..plan(Request::HealthCheck) },
        &registry,
    );
}

#[test]
fn idle_clients_stay_connected_and_ack_liveness_checks() {
    let registry = MockRegistry::start(true);
    let plan = idle::Plan {
        clients: 40,
        warmup_clients: 10,
        settle: Duration::from_millis(20),
        hold: Duration::from_millis(300),
    };
    let detecting = registry.clone();
    let detector = std::thread::spawn(move || {
        while detecting.stream_count() < 40 {
            std::thread::yield_now();
        }
        detecting.broadcast("ClientDetectionRequest", &serde_json::json!({"requestId": "7"}));
    });
    let report = idle::run(&plan, &probed_target(&registry)).unwrap();
    detector.join().unwrap();
    assert!(report.is_success(), "{}", report.render());
    assert_eq!(report.value("clients_held"), Some(40.0));
    assert_eq!(registry.acks(), vec!["ClientDetectionResponse 7"; 40]);
    while registry.stream_count() > 0 {
        std::thread::yield_now();
    }
}

#[test]
fn fanout_change_reaches_every_subscriber() {
    let registry = MockRegistry::start(true);
    let plan = fanout::Plan {
        subscribers: 30,
        changes: 5,
        interval: Duration::from_millis(10),
        bystanders: 0,
        bystander_interval: Duration::from_millis(5),
        quiet: Duration::from_millis(100),
        run: "fanout".into(),
    };
    let report = fanout::run(&plan, &probed_target(&registry)).unwrap();
    assert!(report.is_success(), "{}", report.render());
    assert!(report.render().contains("change to last subscriber"), "{}", report.render());
}

#[test]
fn unrelated_clients_latency_is_measured_before_and_during_a_broadcast() {
    let registry = MockRegistry::start(true);
    let plan = fanout::Plan {
        subscribers: 30,
        changes: 5,
        interval: Duration::from_millis(50),
        bystanders: 20,
        bystander_interval: Duration::from_millis(1),
        quiet: Duration::from_millis(200),
        run: "fanout".into(),
    };
    let report = fanout::run(&plan, &probed_target(&registry)).unwrap();
    assert!(report.is_success(), "{}", report.render());
    assert!(report.value("beside_quiet_ns_p99").unwrap() > 0.0, "{}", report.render());
    assert!(report.value("acked_ns_max") >= report.value("last_ns_max"), "{}", report.render());
}

pub fn fleet_plan() -> fleet::Plan {
    fleet::Plan {
        clients: 47,
        warmup_clients: 10,
        per_service: 5,
        keepalive: Duration::from_millis(200),
        settle: Duration::from_millis(20),
        hold: Duration::from_millis(500),
        change_every: Duration::from_millis(10),
        timeout: Duration::from_secs(15),
        run: "fleet".into(),
    }
}

#[test]
fn fleet_scenario_ends_with_correct_instance_lists() {
    let registry = MockRegistry::start(false);
    let plan = fleet_plan();
    let report = fleet::run(&plan, &probed_target(&registry)).unwrap();
    assert!(report.is_success(), "{}", report.render());
    assert_eq!(report.value("clients_held"), Some(47.0));
    assert!(report.render().contains("change to last subscriber"), "{}", report.render());
}

fn run_fleet_with_fault(fault: RegistryFault) -> String {
    let registry = MockRegistry::start(true);
    let faulty = registry.clone();
    let injector = std::thread::spawn(move || {
        // Wait until all clients are set up and have the correct instance lists.
        while faulty.health_check_count() < 2 * 47 {
            std::thread::yield_now();
        }
        faulty.inject_fault(fault);
    });
    let hold = Duration::from_millis(1_500);
    let plan = fleet::Plan { hold, timeout: Duration::from_millis(500), ..fleet_plan() };
    let report = fleet::run(&plan, &Target::new("liar", registry.addr)).unwrap();
    injector.join().unwrap();
    assert!(!report.is_success(), "{fault:?}: {}", report.render());
    report.render()
}

#[test]
fn load_generator_detects_stale_lists_and_wrong_responses() {
    let text = run_fleet_with_fault(RegistryFault::StalePush);
    assert!(text.contains("older than one before"), "{text}");
    let text = run_fleet_with_fault(RegistryFault::DuplicatePush);
    assert!(text.contains("repeated pushes"), "{text}");
    let text = run_fleet_with_fault(RegistryFault::MissingHost);
    assert!(text.contains("stale lists"), "{text}");
    let text = run_fleet_with_fault(RegistryFault::WrongType);
    assert!(text.contains("wrong answers"), "{text}");
    let registry = MockRegistry::start(true);
    registry.inject_fault(RegistryFault::WrongType);
    let plan = plan(Request::HealthCheck);
    let report = unary::run(&plan, &Target::new("liar", registry.addr)).unwrap();
    assert!(report.render().contains("wrong answers"), "{}", report.render());
}

#[test]
fn load_generator_detects_a_lost_push() {
    let registry = MockRegistry::start(true);
    let plan = fleet::Plan { timeout: Duration::from_millis(300), ..fleet_plan() };
    registry.inject_fault(RegistryFault::LostPush);
    let report = fleet::run(&plan, &Target::new("liar", registry.addr)).unwrap();
    assert!(report.render().contains("have a wrong list"), "{}", report.render());
}

#[test]
fn server_disconnect_is_reported_by_the_load_generator() {
    let registry = MockRegistry::start(true);
    let plan = Plan { duration: Duration::from_secs(60), ..plan(Request::HealthCheck) };
    let gone = registry.clone();
    let killer = std::thread::spawn(move || {
        while gone.stream_count() < 3 {
            std::thread::yield_now();
        }
        gone.disconnect_all();
    });
    let report = unary::run(&plan, &Target::new("gone", registry.addr));
    killer.join().unwrap();
    // The loss must be reported whether or not the last client completed its setup.
    match report {
        Ok(report) => {
            assert!(report.render().contains("3 connections lost"), "{}", report.render())
        }
        Err(error) => assert!(error.to_string().contains("no client could set up"), "{error}"),
    }
}

#[test]
fn refused_connection_is_an_error() {
    // Bind the port without listening, so that no other process can take it.
    let socket = tokio::net::TcpSocket::new_v4().unwrap();
    socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let addr = socket.local_addr().unwrap();
    let error = unary::run(&plan(Request::HealthCheck), &Target::new("nobody", addr)).unwrap_err();
    assert!(error.to_string().contains("refused"), "{error}");
}
