//! Tests of the company: a correct server, and the faults that it must detect.

use crate::accounts::start_server;
use crate::load::wait_for;
use crate::registry::{MockRegistry, RegistryFault};
use nacre_loadgen::auth::AccessToken;
use nacre_loadgen::report::Report;
use nacre_loadgen::scenario::Target;
use nacre_loadgen::scenario::company::{self, LoginMode, Plan, Shape};
use std::time::Duration;

/// Three applications with eight processes, and no changes.
fn quiet_plan() -> Plan {
    let shape = Shape {
        dubbo_applications: 2,
        dubbo_replicas: 3,
        interfaces: 4,
        spring_applications: 1,
        spring_replicas: 2,
        namespaces: 2,
        subscriptions: 3,
        clusters: None,
        configs: 9,
        config_bytes: 500,
        listeners: 2,
        unique_metadata: false,
    };
    Plan {
        shape,
        user_password: Some("secret".into()),
        logins: LoginMode::Both,
        only_logins: None,
        deploy_rate: 0,
        publish_rate: 0,
        keepalive: Duration::from_millis(200),
        settle: Duration::ZERO,
        warmup: Duration::ZERO,
        hold: Duration::ZERO,
        timeout: Duration::from_secs(30),
        ready_file: None,
        stop_file: None,
        allows_disconnects: false,
        retries_unavailable: false,
        stop: Default::default(),
    }
}

fn run_as_admin(plan: &Plan, registry: &MockRegistry) -> Report {
    let token = Some(AccessToken::new("admin".into()));
    company::run(plan, &Target { token, ..Target::new("registry", registry.addr) }).unwrap()
}

fn assert_figures(report: &Report, expected: &[(&str, u32)]) {
    for &(name, value) in expected {
        assert_eq!(report.value(name), Some(value.into()), "{name}: {}", report.render());
    }
}

#[test]
fn deployments_and_config_changes_reach_all_processes() {
    let (registry, _) = start_server();
    let plan =
        Plan { deploy_rate: 2, publish_rate: 10, hold: Duration::from_secs(1), ..quiet_plan() };
    let report = company::run(&plan, &Target::new("registry", registry.addr)).unwrap();

    assert!(report.is_success(), "{}", report.render());
    assert_figures(&report, &[("instances", 26), ("subscribed_services", 9), ("clients_held", 17)]);
    for name in ["change_each_ns_p50", "known_ns_p50", "keepalive_ns_p50"] {
        assert!(report.value(name).is_some(), "{name}: {}", report.render());
    }
    assert!(registry.tokens().is_empty());
}

#[test]
fn stop_file_ends_the_run_with_the_final_check() {
    let (registry, _) = start_server();
    registry.inject_fault(RegistryFault::WrongMetadata);
    let plan = Plan {
        hold: Duration::from_secs(3_600),
        timeout: Duration::from_secs(3),
        stop_file: Some(std::env::temp_dir()),
        ..quiet_plan()
    };

    let text = run_as_admin(&plan, &registry).render();
    assert!(text.contains("24 subscriptions have a wrong list"), "{text}");
}

#[test]
fn applications_use_their_own_users_and_a_second_run_creates_nothing() {
    let (registry, accounts) = start_server();
    for _ in 0..2 {
        let report = run_as_admin(&quiet_plan(), &registry);
        assert!(report.is_success(), "{}", report.render());
        assert_figures(&report, &[("first_logins", 3), ("storm_logins", 8)]);
    }

    let tables = &accounts.lock().unwrap().tables;
    let counts = ["namespaces", "users", "roles", "permissions"].map(|name| tables[name].len());
    assert_eq!(counts, [2, 3, 3, 3]);
    assert_eq!(tables["permissions"][1]["resource"], "team-02:*:*");
    assert_eq!(registry.publish_count(), 9);

    let expected = [
        "app-001 token-of-app-001",
        "app-002 token-of-app-002",
        "app-003 token-of-app-003",
        "nacre-loadgen admin",
    ];
    assert_eq!(registry.tokens(), expected);
}

#[test]
fn rejected_logins_of_a_storm_are_a_fault() {
    let (registry, accounts) = start_server();
    accounts.lock().unwrap().locked_user = "app-001";
    let plan = Plan { logins: LoginMode::Storm, only_logins: Some(30), ..quiet_plan() };
    let report = run_as_admin(&plan, &registry);

    assert!(!report.is_success());
    assert_figures(&report, &[("storm_logins", 30), ("storm_logins_rejected", 10)]);
    assert_eq!(report.value("first_logins"), None);
    assert_eq!(registry.accepted_connections(), 0);
}

#[test]
fn faults_of_the_server_are_detected() {
    let faults = [
        (RegistryFault::WrongMetadata, "24 subscriptions have a wrong list"),
        (RegistryFault::RejectedRegistration, "26 rejections"),
        (RegistryFault::WrongContent, "is not as published"),
        // Nine configs are created, so the first change is the tenth publish.
        (RegistryFault::LostNotification, "3 listeners without the last content"),
    ];
    let plan = &Plan {
        publish_rate: 1,
        hold: Duration::from_millis(1),
        timeout: Duration::from_secs(3),
        ..quiet_plan()
    };

    std::thread::scope(|scope| {
        for (fault, expected) in faults {
            scope.spawn(move || {
                let (registry, _) = start_server();
                registry.inject_fault(fault);

                let text = run_as_admin(plan, &registry).render();
                assert!(text.contains(expected), "{fault:?}: {text}");
            });
        }
    });
}

#[test]
fn clients_fail_over_and_disconnects_are_a_fault() {
    let (registry, _) = start_server();
    let other = registry.add_node();
    let target = Target { other_nodes: vec![other.addr], ..Target::new("cluster", registry.addr) };
    let plan = Plan { hold: Duration::from_secs(3), ..quiet_plan() };

    let report = std::thread::scope(|scope| {
        scope.spawn(|| {
            wait_for("all subscriptions", || registry.subscription_count() == 24);
            other.disconnect_all();
        });
        company::run(&plan, &target).unwrap()
    });

    assert_figures(
        &report,
        &[("disconnects", 8), ("clients_returned", 8), ("wrong_final_lists", 0)],
    );
    assert!(report.render().contains("FAULT: 8 connections lost"), "{}", report.render());
}
