//! Tests the many-client and config load scenarios, with and without injected server faults.

use crate::load::{fleet_plan, probed_target};
use crate::registry::{MockRegistry, RegistryFault};
use nacre_loadgen::probe::ProcessProbe;
use nacre_loadgen::report::Report;
use nacre_loadgen::scenario::{Target, churn, config, fleet, mixed, reconnect};
use std::time::Duration;

fn churn_plan() -> churn::Plan {
    churn::Plan {
        clients: 40,
        warmup_clients: 10,
        per_client: 5,
        per_service: 10,
        metadata_bytes: 128,
        changers_percent: 15,
        change_period: Duration::from_millis(100),
        keepalive: Duration::from_millis(200),
        settle: Duration::from_millis(20),
        hold: Duration::from_millis(500),
        timeout: Duration::from_secs(15),
        run: "churn".into(),
    }
}

#[test]
fn churn_run_ends_with_correct_instance_lists() {
    let registry = MockRegistry::start(true);
    let report = churn::run(&churn_plan(), &probed_target(&registry)).unwrap();
    assert!(report.is_success(), "{}", report.render());
    assert!(report.value("changes").unwrap() >= 10.0, "{}", report.render());
    assert!(report.value("change_each_ns_p99").is_some(), "{}", report.render());
}

#[test]
fn lost_push_is_detected_among_many_subscriptions() {
    let registry = MockRegistry::start(true);
    registry.inject_fault(RegistryFault::LostPush);
    let plan = churn::Plan { timeout: Duration::from_secs(1), ..churn_plan() };
    let report = churn::run(&plan, &probed_target(&registry)).unwrap();
    assert!(report.render().contains("have a wrong list"), "{}", report.render());
}

#[test]
fn mixed_calls_succeed_while_many_clients_are_connected() {
    let registry = MockRegistry::start(true);
    let plan = mixed::Plan { fleet: fleet_plan(), rate: 400 };
    let report = mixed::run(&plan, &probed_target(&registry)).unwrap();
    assert!(report.is_success(), "{}", report.render());
    for name in ["query_ns_p99", "list_ns_p99", "register_ns_p99", "deregister_ns_p99"] {
        assert!(report.value(name).unwrap() > 0.0, "{name}: {}", report.render());
    }
}

fn reconnect_plan() -> reconnect::ReconnectPlan {
    reconnect::ReconnectPlan {
        fleet: fleet::Plan { change_every: Duration::ZERO, ..fleet_plan() },
        restart: None,
        wait: Duration::from_secs(20),
        redo: Duration::from_millis(100),
    }
}

#[test]
fn clients_recover_with_correct_lists_after_restart() {
    let registry = MockRegistry::start(true);
    let plan = reconnect_plan();
    let restarting = registry.clone();
    let restarter = std::thread::spawn(move || {
        // Restart only after all clients are set up, while no change is in progress.
        while restarting.health_check_count() < 2 * 47 {
            std::thread::yield_now();
        }
        restarting.disconnect_all();
    });
    let report = reconnect::run(&plan, &probed_target(&registry)).unwrap();
    restarter.join().unwrap();
    assert!(report.is_success(), "{}", report.render());
    assert_eq!(report.value("clients_lost"), Some(47.0), "{}", report.render());
    assert!(report.value("outage_ns_max").unwrap() > 0.0, "{}", report.render());
    // Clients that have reconnected receive lists that are still incomplete.
    assert!(report.value("shrunk_lists").unwrap() > 0.0, "{}", report.render());
}

#[test]
fn clients_reconnect_on_connect_reset() {
    let registry = MockRegistry::start(true);
    let redirecting = registry.clone();
    let redirector = std::thread::spawn(move || {
        while redirecting.health_check_count() < 2 * 47 {
            std::thread::yield_now();
        }
        redirecting.broadcast("ConnectResetRequest", &serde_json::json!({"requestId": "9"}));
    });
    let report = reconnect::run(&reconnect_plan(), &probed_target(&registry)).unwrap();
    redirector.join().unwrap();
    assert!(report.is_success(), "{}", report.render());
    assert_eq!(report.value("asked_to_leave"), Some(47.0), "{}", report.render());
    assert_eq!(report.value("clients_lost"), Some(47.0), "{}", report.render());
}

#[test]
fn reconnect_run_fails_if_the_server_never_stops() {
    let registry = MockRegistry::start(true);
    let plan = reconnect::ReconnectPlan {
        wait: Duration::from_millis(50),
        restart: Some("exit 3".into()),
        ..reconnect_plan()
    };
    let report = reconnect::run(&plan, &probed_target(&registry)).unwrap();
    let text = report.render();
    assert!(text.contains("did not stop"), "{text}");
}

#[test]
fn server_killed_mid_run_still_produces_report() {
    let registry = MockRegistry::start(true);
    let mut process = std::process::Command::new("sleep").arg("1000").spawn().unwrap();
    let server = ProcessProbe::from_pid(process.id()).unwrap();
    let dying = registry.clone();
    let killer = std::thread::spawn(move || {
        while dying.health_check_count() < 2 * 47 {
            std::thread::yield_now();
        }
        process.kill().unwrap();
        process.wait().unwrap();
        dying.disconnect_all();
    });
    let plan = fleet::Plan { hold: Duration::from_secs(60), ..fleet_plan() };
    let target = Target::new("killed", registry.addr).with_probe(server);
    let report = fleet::run(&plan, &target).unwrap();
    killer.join().unwrap();
    let text = report.render();
    assert!(text.contains("47 connections lost"), "{text}");
    assert!(text.contains("the server's process has ended"), "{text}");
}

fn config_plan() -> config::Plan {
    config::Plan {
        clients: 20,
        configs: 15,
        per_client: 3,
        content_bytes: 300,
        publish_rate: 200,
        query_rate: 200,
        keepalive: Duration::from_millis(200),
        hold: Duration::from_millis(500),
        timeout: Duration::from_secs(15),
        run: "config".into(),
    }
}

#[test]
fn config_run_ends_with_every_listener_up_to_date() {
    let registry = MockRegistry::start(true);
    let report = config::run(&config_plan(), &probed_target(&registry)).unwrap();
    assert!(report.is_success(), "{}", report.render());
    assert!(report.value("published").unwrap() > 10.0, "{}", report.render());
    for name in
        ["publish_ns_p99", "query_ns_p99", "notify_ns_p99", "notify_blind_ns_p99", "known_ns_p99"]
    {
        assert!(report.value(name).unwrap() > 0.0, "{name}: {}", report.render());
    }
    assert_eq!(registry.config_count(), 0, "the run removes its configs");
}

/// The content is larger than the HTTP/2 flow-control windows of both client and server.
#[test]
fn one_megabyte_config_reaches_its_listeners() {
    let registry = MockRegistry::start(true);
    let plan = config::Plan {
        clients: 3,
        configs: 1,
        per_client: 1,
        content_bytes: 1_100_000,
        publish_rate: 1,
        query_rate: 0,
        timeout: Duration::from_secs(60),
        ..config_plan()
    };
    let report = config::run(&plan, &probed_target(&registry)).unwrap();
    assert!(report.is_success(), "{}", report.render());
    assert!(report.value("known_last_ns_max").is_some(), "{}", report.render());
}

fn run_config_with_fault(fault: RegistryFault) -> Report {
    let registry = MockRegistry::start(true);
    registry.inject_fault(fault);
    let plan = config::Plan { timeout: Duration::from_secs(1), ..config_plan() };
    let report = config::run(&plan, &probed_target(&registry)).unwrap();
    assert!(!report.is_success(), "{fault:?}: {}", report.render());
    report
}

#[test]
fn lost_config_notifications_are_detected() {
    let text = run_config_with_fault(RegistryFault::LostNotification).render();
    assert!(text.contains("without the last content"), "{text}");
}

#[test]
fn stale_config_content_is_detected() {
    let text = run_config_with_fault(RegistryFault::StaleContent).render();
    assert!(text.contains("older than one before"), "{text}");
}

#[test]
fn one_wrong_byte_in_a_config_is_detected() {
    let registry = MockRegistry::start(true);
    registry.inject_fault(RegistryFault::WrongContent);
    let plan = config::Plan { timeout: Duration::from_secs(1), ..config_plan() };
    let error = config::run(&plan, &probed_target(&registry)).unwrap_err().to_string();
    assert!(error.contains("is not as published"), "{error}");
}
