//! Tests of the rolling deployment: a correct server, and the faults that it must detect.

use crate::load::wait_for;
use crate::registry::{MockRegistry, RegistryFault};
use nacre_loadgen::report::Report;
use nacre_loadgen::scenario::{Target, rolling};
use std::time::Duration;

fn default_plan() -> rolling::Plan {
    rolling::Plan {
        instances: 7,
        subscribers: 21,
        batch: 3,
        every: Duration::from_millis(100),
        is_staggered: false,
        metadata: rolling::Metadata::Minimal,
        isolated_changes: 0,
        bystanders: 2,
        bystander_every: Duration::from_millis(10),
        quiet: Duration::from_millis(200),
        keepalive: Duration::from_millis(200),
        timeout: Duration::from_secs(30),
        idle_priority: false,
        run: "rolling".into(),
    }
}

fn run(plan: &rolling::Plan, registry: &MockRegistry) -> Report {
    rolling::run(plan, &Target { threads: 2, ..Target::new("registry", registry.addr) }).unwrap()
}

/// Runs with `fault` injected and unrelated services idle, so only deployment pushes are affected.
fn run_with_fault(fault: RegistryFault) -> Report {
    let registry = MockRegistry::start(true);
    registry.inject_fault(fault);
    let timeout = Duration::from_secs(3);
    run(&rolling::Plan { bystander_every: Duration::ZERO, timeout, ..default_plan() }, &registry)
}

#[test]
fn all_subscribers_end_with_the_new_instances() {
    let report = run(&default_plan(), &MockRegistry::start(true));
    assert!(report.is_success(), "{}", report.render());
    for name in ["disconnects", "wrong_final_lists", "incomplete_lists"] {
        assert_eq!(report.value(name), Some(0.0), "{name}: {}", report.render());
    }
    assert_eq!(report.value("lists"), Some(2.0 * 7.0 * 21.0), "{}", report.render());
    assert!(report.value("beside_p99_ratio").unwrap() > 0.0, "{}", report.render());
}

#[test]
fn staggered_deployment_reports_the_latency_of_each_kind_of_change() {
    let metadata = rolling::Metadata::Dubbo;
    let plan =
        rolling::Plan { is_staggered: true, metadata, isolated_changes: 1, ..default_plan() };
    let report = run(&plan, &MockRegistry::start(true));

    assert!(report.is_success(), "{}", report.render());
    for name in ["isolated_ns_p50", "removal_ns_p50", "addition_ns_p50"] {
        assert!(report.value(name).is_some(), "{name}: {}", report.render());
    }
}

#[test]
fn a_lost_last_push_is_detected() {
    let report = run_with_fault(RegistryFault::LostPush);
    assert!(report.render().contains("subscribers lack the final list"), "{}", report.render());
    let wrong = report.value("wrong_final_lists").unwrap();
    assert!((2.0..=3.0).contains(&wrong), "a tenth of 21: {}", report.render());
}

#[test]
fn list_that_omits_a_live_instance_is_detected() {
    let text = run_with_fault(RegistryFault::MissingHost).render();
    assert!(text.contains("neither an instance nor its replacement"), "{text}");
}

#[test]
fn the_loss_of_a_live_instance_is_detected_in_a_cluster() {
    let registry = MockRegistry::start(true);
    registry.inject_fault(RegistryFault::MissingHost);
    let other_nodes = vec![registry.add_node().addr];
    let target = Target { other_nodes, ..Target::new("cluster", registry.addr) };
    let timeout = Duration::from_secs(3);
    let plan = rolling::Plan { bystander_every: Duration::ZERO, timeout, ..default_plan() };
    let text = rolling::run(&plan, &target).unwrap().render();
    assert!(text.contains("lists lost a live instance"), "{text}");
}

#[test]
fn rolling_scenario_counts_disconnects_and_fails() {
    let registry = MockRegistry::start(true);
    // The long baseline phase (`quiet`) ends early when its background clients are disconnected.
    let plan = rolling::Plan { quiet: Duration::from_secs(60), ..default_plan() };
    let report = std::thread::scope(|scope| {
        scope.spawn(|| {
            wait_for("all subscriptions", || registry.subscription_count() == 21 + 2);
            wait_for("the bystanders' changes", || registry.acks().len() > 20);
            registry.disconnect_all();
        });
        run(&plan, &registry)
    });
    assert_eq!(report.value("disconnects"), Some(7.0 + 21.0 + 2.0), "{}", report.render());
    assert!(!report.is_success());
}
