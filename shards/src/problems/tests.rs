use super::names::{Relation, is_optional_config};
use super::*;
use std::net::Ipv4Addr;
use std::sync::Arc;

fn report(kind: Kind, host: u32, name: &str) -> Report<'_> {
    let client = Client::at(Ipv4Addr::from_bits(host).into());
    Report { kind, client, resource: Some(Resource::Named(name)), detail: "" }
}

#[test]
fn occurrences_are_aggregated_and_expire() {
    let problems = Problems::default();
    for now_ms in [1_000, 2_000, 3_000] {
        problems.record(&report(Kind::Limit, 1, "a"), now_ms);
    }

    let [problem] = &problems.recent(Kind::Limit, 3_000)[..] else { panic!("one problem") };
    assert_eq!((problem.count, problem.first_ms, problem.last_ms), (3, 1_000, 3_000));
    assert_eq!(problems.count(Kind::Limit), 3);

    let later_ms = 3_001 + RETENTION_MS;
    assert_eq!(problems.recent(Kind::Limit, later_ms), []);
    problems.record(&report(Kind::Limit, 1, "a"), later_ms);
    assert_eq!(problems.recent(Kind::Limit, later_ms)[0].first_ms, later_ms);
}

#[test]
fn floods_are_bounded_and_displace_no_other_client_or_kind() {
    let problems = Problems::default();
    problems.record(&report(Kind::WrongPassword, 1, "kept"), 1);
    problems.record(&report(Kind::PermissionDenied, 1, "kept"), 1);

    for number in 0..10_000 {
        problems.record(&report(Kind::PermissionDenied, 2, &number.to_string()), 2);
        problems.record(&report(Kind::NoCredentials, number, "flood"), 2);
        problems.record(&report(Kind::MissingConfig, number, "flood"), 2);
    }

    let denied = problems.recent(Kind::PermissionDenied, 2);
    assert_eq!(denied.len(), PER_ADDRESS_MAX + 1);
    assert!(denied.iter().any(|it| &*it.target.as_ref().unwrap().name == "kept"));
    assert_eq!(problems.recent(Kind::WrongPassword, 2).len(), 1);
    assert_eq!(problems.recent(Kind::NoCredentials, 2).len(), PER_KIND_MAX);
    assert_eq!(problems.recent(Kind::MissingConfig, 2).len(), MISSES_MAX);
}

#[test]
fn log_is_limited_per_kind_and_per_problem_and_omits_misses() {
    let (problems, lines) = (Problems::default(), Arc::new(Mutex::new(Vec::new())));
    let logged = lines.clone();
    problems.set_logger(move |it| logged.lock().unwrap().push((it.kind, it.last_ms)));

    for now_ms in (0..60_000).step_by(1_000) {
        problems.record(&report(Kind::WrongPassword, 1, "a"), now_ms);
        problems.record(&report(Kind::WrongPassword, 2, "a"), now_ms);
        problems.record(&report(Kind::MissingConfig, 1, "a"), now_ms);
    }

    let expected = [(Kind::WrongPassword, 0), (Kind::WrongPassword, KIND_LOG_INTERVAL_MS)];
    assert_eq!(*lines.lock().unwrap(), expected);
    assert_eq!(problems.count(Kind::MissingConfig), 0);
}

#[test]
fn single_timeout_is_no_problem_and_a_miss_can_be_forgotten() {
    let problems = Problems::default();
    problems.record(&report(Kind::Unacknowledged, 1, "a"), 1);
    assert_eq!(problems.recent(Kind::Unacknowledged, 1), []);

    problems.record(&report(Kind::MissingConfig, 1, "a"), 1);
    problems.forget(&report(Kind::MissingConfig, 1, "a"));
    assert_eq!(problems.recent(Kind::MissingConfig, 1), []);
}

#[test]
fn framework_names_are_recognized() {
    assert_eq!(Relation::between("shop", "shop.yaml"), Relation::SameStem);
    assert_eq!(Relation::between("shop.yaml", "shop-dev.yaml"), Relation::Profile);
    assert_eq!(Relation::between("shop.yaml", "shopping.yaml"), Relation::Unrelated);
    assert!(is_optional_config("dubbo", "org.example.Greeter::.condition-router"));
    assert!(!is_optional_config("dubbo", "shop.yaml"));
}
