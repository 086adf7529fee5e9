//! Tests multi-threaded runs on both drivers.

use crate::load::{fleet_plan, plan, wait_for};
use crate::registry::{MockRegistry, RegistryFault};
use nacre_loadgen::report::Report;
use nacre_loadgen::report::file::Run;
use nacre_loadgen::scenario::unary::{self, Request};
use nacre_loadgen::scenario::{Driver, Target, fanout, fleet};
use std::time::Duration;

fn mock_target(registry: &MockRegistry, driver: Driver) -> Target {
    Target { threads: 3, driver, ..Target::new("registry", registry.addr) }
}

fn sample_count(report: &Report, series: &str) -> u64 {
    let name = format!("nacre-{}-{:?}", std::process::id(), std::thread::current().id());
    let file = report.write(&std::env::temp_dir(), &name).unwrap();
    let run = Run::read(&file).unwrap();
    std::fs::remove_file(file).unwrap();
    let (_, slices) = run.series.iter().find(|(name, _)| name == series).unwrap();
    slices.iter().map(|slice| slice.decode_histogram().len()).sum()
}

#[test]
fn load_clients_are_divided_among_generator_threads() {
    let registry = MockRegistry::start(true);
    let report = fleet::run(&fleet_plan(), &mock_target(&registry, Driver::Native)).unwrap();
    assert!(report.is_success(), "{}", report.render());
    assert_eq!((report.value("clients_held"), registry.accepted_connections()), (Some(47.0), 47));
    let one_service = fleet::Plan { per_service: 47, ..fleet_plan() };
    let error = fleet::run(&one_service, &mock_target(&registry, Driver::Native)).unwrap_err();
    assert_eq!(error.to_string(), "1 services are too few for 3 threads");
}

#[test]
fn every_push_of_every_thread_is_in_the_histogram() {
    for driver in [Driver::Native, Driver::H2] {
        let registry = MockRegistry::start(true);
        let plan = fanout::Plan {
            subscribers: 20,
            changes: 5,
            interval: Duration::from_millis(10),
            bystanders: 0,
            bystander_interval: Duration::ZERO,
            quiet: Duration::ZERO,
            run: "fanout".into(),
        };
        let report = fanout::run(&plan, &mock_target(&registry, driver)).unwrap();
        assert!(report.is_success(), "{}", report.render());
        let counts = ["first", "each", "last"].map(|series| sample_count(&report, series));
        assert_eq!(counts, [5, 100, 5], "{}", report.render());
        wait_for("the acknowledgements", || registry.acks().len() >= 100);
        wait_for("closed connections", || registry.stream_count() == 0);
    }
}

#[test]
fn the_h2_driver_makes_every_scheduled_call() {
    for (request, negotiates) in [(Request::ServiceQuery, true), (Request::Register, false)] {
        let registry = MockRegistry::start(negotiates);
        let plan =
            unary::Plan { rate: Some(300), duration: Duration::from_secs(1), ..plan(request) };
        let report = unary::run(&plan, &mock_target(&registry, Driver::H2)).unwrap();
        assert!(report.is_success(), "{}", report.render());
        assert_eq!(sample_count(&report, "latency"), 300, "{}", report.render());
    }
}

#[test]
fn the_h2_driver_detects_wrong_responses_and_lost_connections() {
    let registry = MockRegistry::start(true);
    let plan = unary::Plan { duration: Duration::from_secs(60), ..plan(Request::HealthCheck) };
    let report = std::thread::scope(|scope| {
        scope.spawn(|| {
            wait_for("the load", || registry.health_check_count() > 100);
            registry.inject_fault(RegistryFault::WrongType);
            wait_for("wrong responses", || registry.wrong_type_response_count() > 100);
            registry.disconnect_all();
        });
        unary::run(&plan, &Target { threads: 1, ..mock_target(&registry, Driver::H2) }).unwrap()
    });
    let text = report.render();
    assert!(text.contains("wrong answers") && text.contains("3 connections lost"), "{text}");
}
