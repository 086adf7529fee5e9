use super::*;
use crate::action::{ActionFields, CHANGE_COMPLETED, ChangeRequest};
use crate::charts::{Buckets, Levels};
use crate::page::to_rows;
use crate::record::{CONNECTION_CLOSED, Category, DEREGISTERED, host_of};
use crate::snapshot::Window;

/// Plays steps, 20 s apart, on a service with the instances 1 to 3. `+45` registers two instances,
/// `-1` deregisters one, and `!1` closes its connection.
fn kinds_after(steps: &str) -> String {
    let mut records = Vec::new();
    let mut total = 3;
    for (number, step) in (0..).zip(steps.split(' ')) {
        let (kind, cause) = match &step[..1] {
            "+" => (Kind::Registered, ""),
            "-" => (Kind::Removed, DEREGISTERED),
            _ => (Kind::Removed, CONNECTION_CLOSED),
        };

        for host in step[1..].bytes().map(u64::from) {
            let mut record = instance(number * 20_000 + host, kind, "orders", host);
            total += u64::from(kind == Kind::Registered);
            record.details.total = Some(total);
            total -= u64::from(kind == Kind::Removed);
            record.details.cause = cause.to_owned();
            records.push(record);
        }
    }
    Vec::from_iter(to_rows(records).iter().map(|it| it.kind.replace("instance-", ""))).join(" ")
}

#[test]
fn a_deployment_is_one_row_and_hides_no_failure() {
    for (steps, expected) in [
        ("+4 -1 +5 -2 +6 -3", "deployment"),
        ("+4 !1 +5 !2 +6 !3", "deployment"),
        ("-1 +1 -2 +2 -3 +3", "deployment"),
        ("+45 +6 -4 +7 -5", "registered deployment"),
        ("-1 +4 -2 +5 -4 +6 -5 +7", "deployment deployment"),
        ("+4 -1 +5 -2 !4", "deployment removed"),
        ("-1 +1 -2 +2 -3", "deployment removed"),
        ("-1 +1 -2", "removed registered removed"),
        ("-1 -2 +2 -3 +3", "removed removed registered removed registered"),
        ("+4 -1 -2", "deployment removed"),
        ("-123 +456", "removed registered"),
        ("!1 +4 !2 +5", "removed registered removed registered"),
        ("!12 +45", "removed registered"),
        ("!1 +1 !2 +2", "removed registered removed registered"),
        ("-1 +1 -1 +1", "removed registered removed registered"),
    ] {
        assert_eq!(kinds_after(steps), expected, "{steps}");
    }
}

#[test]
fn a_leak_takes_one_row_for_each_kind() {
    let life = [(0, Kind::Registered), (15_000, Kind::Unhealthy), (30_000, Kind::Removed)];
    for interval_ms in [100, 20_000] {
        let leaked = |host| {
            life.map(|(age_ms, kind)| instance(host * interval_ms + age_ms, kind, "a", host))
        };
        let rows = to_rows((0..500).flat_map(leaked).collect());
        assert_eq!(
            Vec::from_iter(rows.iter().map(|it| (it.address_count, it.total))),
            [(500, None); 3]
        );
    }
}

#[test]
fn a_change_of_several_configs_counts_all_their_listeners() {
    let rows = to_rows(vec![config(1, "a.yml"), config(1, "b.yml"), config(1, "c.yml")]);
    assert_eq!((rows[0].config_count, rows[0].count), (3, Some(6)));
}

#[test]
fn a_process_is_one_row_with_only_the_readable_services() {
    let process =
        |host| (0..50).map(move |it| instance(it * 200, Kind::Removed, &format!("i{it}"), host));
    let (store, _directory) = store_of(process(1).chain(process(2)));
    let counts = |access: Access<'_>| {
        let rows = all_pages(&[&store], oldest_first(), access);
        Vec::from_iter(rows.iter().map(|it| (it.service_count, it.address_count)))
    };

    assert_eq!(counts(None), [(50, 2)]);
    assert_eq!(counts(Some(&|_, [.., name]| name == "i7")), [(1, 2)]);
}

#[test]
fn pages_have_every_event_once_in_both_orders() {
    let (even, _even) = store_of(unrelated((0..5_600).step_by(2)));
    let (odd, _odd) = store_of(unrelated((0..2_800).rev().map(|it| it * 2 + 1)));

    let mut expected = Vec::from_iter((0..5_600).map(|it| it * 1_000));
    for oldest_first in [true, false] {
        let request = TimelineRequest { oldest_first, ..TimelineRequest::default() };
        let rows = all_pages(&[&even, &odd], request, None);
        assert_eq!(Vec::from_iter(rows.iter().map(|it| it.time)), expected);
        expected.reverse();
    }
}

#[test]
fn copies_count_once_and_their_listeners_add_up() {
    let seen_by_leader = Record { is_shared: true, ..instance(9_000, Kind::Removed, "orders", 1) };
    let (one, _one) = store_of([config(1, "a.yml"), seen_by_leader]);
    let (two, _two) = store_of([config(1, "a.yml"), instance(2, Kind::Removed, "orders", 1)]);
    let rows = all_pages(&[&one, &two], oldest_first(), None);
    assert_eq!(
        Vec::from_iter(rows.iter().map(|it| (it.time, it.count))),
        [(1, Some(4)), (2, None)]
    );

    let filter = Filter::from_request(&oldest_first()).unwrap();
    let count = |store: &Store| store.snapshot(0).count(&filter, Buckets::new(0, 10, 2), None);
    let mut counts = count(&one);
    counts.merge(&count(&two));
    assert_eq!(counts.series(Category::Config), [1, 0]);
}

#[test]
fn each_filter_selects_its_events_from_indexed_files() {
    let started = Record::for_node(2, Kind::NodeStarted, "n1:8848");
    let (store, directory) =
        store_of(unrelated([1, 10].into_iter()).chain([config(1, "a"), started]));
    store.close();
    let store = Store::open(directory.path(), LIMITS, None, 0).unwrap();

    for (request, expected) in [
        (r#"{"since":2,"until":10000}"#, &[1_000, 2][..]),
        (r#"{"namespaces":["test"]}"#, &[2]),
        (r#"{"service":"service-1","config":"a"}"#, &[1_000, 1]),
        (r#"{"service":"a"}"#, &[]),
        (r#"{"address":"10.0.0.1"}"#, &[1_000]),
        (r#"{"address":"10.0.0.10:80"}"#, &[10_000]),
        (r#"{"user":"lead"}"#, &[1]),
        (r#"{"kinds":["node","config-changed","deployment"]}"#, &[2, 1]),
    ] {
        let rows = all_pages(&[&store], serde_json::from_str(request).unwrap(), None);
        assert_eq!(Vec::from_iter(rows.iter().map(|it| it.time)), expected, "{request}");
    }

    for (host, expected) in [(8, 0), (9, 1)] {
        let filter = Filter {
            listeners: Some(vec![host]),
            ..Filter::from_request(&oldest_first()).unwrap()
        };
        assert_eq!(store.snapshot(0).select(&filter, Window::all(true), None, "").len(), expected);
    }
    assert_eq!([host_of(b"[::1]:80"), host_of(b"::1")], [b"::1"; 2]);
}

#[test]
fn the_chart_shows_a_short_outage_and_nothing_unknown() {
    let (store, _directory) = store_of([(21, 3, 0), (22, 0, 2)].map(|(time, previous, value)| {
        let mut record = instance(time, Kind::Availability, "orders", 0);
        record.details.previous = Some(previous);
        record.details.total = Some(value);
        record
    }));

    let buckets = Buckets::new(0, 50, 5);
    let levels = store.snapshot(0).levels(&Filter::default(), buckets, None);
    let (lowest, last) = Levels::merge(&[levels], buckets, Some(2), 35);
    assert_eq!(lowest, [None, Some(3), Some(0), Some(2), None]);
    assert_eq!(last, [None, Some(3), Some(2), Some(2), None]);
}

#[test]
fn a_deployment_includes_its_drains_and_a_new_interface() {
    let mut records = Vec::new();
    for host in [1, 2] {
        let time = host * 60_000;
        records.extend(["a", "b", "c"].map(|it| instance(time, Kind::Registered, it, host + 2)));

        for service in ["a", "b"] {
            let mut action = instance(time + 1, Kind::OperatorAction, service, host);
            let drained_address = Some(action.address.clone());
            action.details.action =
                Some(Box::new(ActionFields { drained_address, ..ActionFields::default() }));
            let mut removal = instance(time + 3, Kind::Removed, service, host);
            removal.details.cause = DEREGISTERED.to_owned();
            records.extend([action, instance(time + 2, Kind::Disabled, service, host), removal]);
        }
    }

    let rows = to_rows(records);
    assert_eq!(
        Vec::from_iter(rows.iter().map(|it| (it.added, it.removed, it.steps.len()))),
        [(2, 2, 6)]
    );
}

fn disabling(time: u64, user: &str, host: u64) -> [Record; 2] {
    let mut effect = instance(time, Kind::Disabled, "orders", host);
    effect.details.cause = "operator".to_owned();
    effect.details.first_revision = Some(time);
    effect.details.revision = Some(time + 1);

    let mut request =
        Record::new(time + 1, Kind::OperatorAction, Scope::Service, ["prod", "G", "orders"]);
    request.user = user.to_owned();
    request.details.operation = "instance.update".to_owned();
    request.details.revision = Some(time);
    request.details.action = Some(Box::new(ActionFields {
        addresses: vec![effect.address.clone()],
        enabled: Some(false),
        ..ActionFields::default()
    }));
    [effect, request]
}

fn on_change(time: u64, user: &str, operation: &str) -> Record {
    let mut record = Record::new(time, Kind::OperatorAction, Scope::Namespace, ["prod", "", ""]);
    record.user = user.to_owned();
    record.details.operation = operation.to_owned();
    record.details.change_id = Some(2);
    record
}

fn requests_of(records: Vec<Record>) -> Vec<String> {
    let describe = |row: TimelineEvent| match row.action {
        Some(action) => format!("{} {} {}", row.kind, action.operation, action.user),
        None => row.kind,
    };
    to_rows(records).into_iter().map(describe).collect()
}

#[test]
fn a_request_and_its_effect_are_one_row() {
    let [effect, request] = disabling(10, "ann", 1);
    assert_eq!(
        requests_of(vec![effect, request.clone()]),
        ["instance-disabled instance.update ann"]
    );

    let [of_other_host, _] = disabling(10, "ann", 2);
    assert_eq!(
        requests_of(vec![of_other_host, request]),
        ["instance-disabled", "operator-action instance.update ann"]
    );
}

#[test]
fn a_request_is_found_by_its_revision_and_not_by_its_time() {
    let [effect, request] = disabling(10, "ann", 1);
    let [_, unrelated] = disabling(12, "bob", 1);
    let late = Record { time: 60_000, ..request.clone() };
    let without_effect = Record { time: 70_000, user: "eve".to_owned(), ..request };

    assert_eq!(
        requests_of(vec![effect, unrelated, late, without_effect]),
        [
            "instance-disabled instance.update ann",
            "operator-action instance.update bob",
            "operator-action instance.update eve"
        ]
    );
}

#[test]
fn the_requests_of_a_maintenance_and_their_effect_are_one_row() {
    let [effect, mut of_instance] = disabling(10, "ann", 1);
    of_instance.details.operation = "instance.drain".to_owned();
    let [_, mut of_host] = disabling(11, "ann", 1);
    of_host.details.operation = "host.drain".to_owned();

    assert_eq!(
        requests_of(vec![effect, of_instance, of_host]),
        ["instance-disabled host.drain ann"]
    );
}

#[test]
fn a_row_that_two_users_have_caused_names_neither() {
    assert_eq!(
        requests_of([disabling(10, "ann", 1), disabling(20, "bob", 2)].concat()),
        [
            "instance-disabled",
            "operator-action instance.update ann",
            "operator-action instance.update bob"
        ]
    );
}

#[test]
fn a_published_change_is_the_row_of_its_configs() {
    let published_by = |user: &str| {
        let written = |name| {
            let mut record = config(20, name);
            record.details.request = Some(Box::new(ChangeRequest {
                change_id: 2,
                operation: "change.publish".to_owned(),
                user: user.to_owned(),
                is_direct: user == "lead",
            }));
            record
        };
        requests_of(vec![
            on_change(10, "lead", "change.create"),
            written("a.yml"),
            written("b.yml"),
            on_change(20, user, CHANGE_COMPLETED),
            on_change(21, user, "change.publish"),
            config(22, "unrelated.yml"),
        ])
    };

    assert_eq!(published_by("lead"), ["config-published change.publish lead", "config-published"]);
    assert_eq!(
        published_by("ann"),
        [
            "operator-action change.create lead",
            "config-published change.publish ann",
            "config-published"
        ]
    );
}

#[test]
fn an_on_call_user_cannot_tell_contents_apart_by_their_ids() {
    let id_of = |version, access: Access<'_>| {
        let mut record = config(1, "flag");
        record.derive_id(version);
        let (store, _directory) = store_of([record]);
        all_pages(&[&store], oldest_first(), access).remove(0).id
    };

    assert_ne!(id_of(1, None), id_of(255, None));
    assert_eq!(id_of(1, Some(&|_, _| true)), id_of(255, Some(&|_, _| true)));
}

#[test]
fn large_pages_have_the_same_rows() {
    let (store, _directory) = store_of(unrelated(1..12_000));
    let request = TimelineRequest { oldest_first: true, ..TimelineRequest::default() };
    let large = TimelineRequest { large_pages: true, ..request.clone() };

    let first = crate::page::PageRequest::new(&large).unwrap();
    let filter = crate::filter::Filter::from_request(&large).unwrap();
    let records = store.snapshot(0).select(&filter, first.window, None, "");
    assert!(first.build(vec![(String::new(), records)]).0.len() >= 2_500);

    let times =
        |request| Vec::from_iter(all_pages(&[&store], request, None).iter().map(|it| it.time));
    assert_eq!(times(large), times(request));
}
