//! Fuzzy watches of service names (`naming.md` 8, 17, 18).

use crate::wire::memory::service_in;
use crate::wire::support::*;
use nacre_client::{AckMode, Client, Push, instance};
use nacre_proto::client::NamedMessage;
use nacre_proto::client::push::{NamingFuzzyWatchChangeNotifyRequest, NamingFuzzyWatchSyncRequest};
use nacre_testkit::server::Server;
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

const SYNC: &str = NamingFuzzyWatchSyncRequest::NAME;
const CHANGE: &str = NamingFuzzyWatchChangeNotifyRequest::NAME;
/// Minimum delays before an initial sync's first batch and its finish message (`naming.md` 18).
const SYNC_DELAY: Duration = Duration::from_millis(1_000);
const FINISH_DELAY: Duration = Duration::from_millis(500);

/// Waits until the directory core lists `count` services. That core is notified of a new service
/// only after the registration is acknowledged.
fn wait_until_listed(client: &Client, namespace: &str, count: usize) {
    let listed = || client.list_services(namespace, "DEFAULT_GROUP", 1, 1).unwrap().0;
    until("all are listed", || usize::try_from(listed()) == Ok(count));
}

fn register_instance(client: &Client, namespace: &str, name: &str) {
    client.register(&service_in(namespace, name), &instance("10.0.0.1", 1, &[])).unwrap();
}

fn next_sync(client: &Client) -> NamingFuzzyWatchSyncRequest {
    expect_push(client, SYNC).parse().unwrap()
}

/// The next change, as `changedType serviceKey`.
fn next_change(client: &Client) -> String {
    let push = expect_push(client, CHANGE);
    let change: NamingFuzzyWatchChangeNotifyRequest = push.parse().unwrap();
    assert_eq!(change.sync_type, "FUZZY_WATCH_RESOURCE_CHANGED");
    format!("{} {}", change.changed_type, change.service_key)
}

fn expect_sync_finished(client: &Client, pattern: &str) {
    let sync = next_sync(client);
    assert_eq!(sync.sync_type, "FINISH_FUZZY_WATCH_INIT_NOTIFY");
    assert_eq!((sync.total_batch, sync.current_batch, sync.contexts.len()), (1, 1, 0));
    assert_eq!(sync.group_key_pattern, pattern);
}

#[test]
fn initial_sync_of_23_services_sends_3_batches_and_a_finish_message() {
    let server = shared_server();
    let (publisher, watcher) = (client(&server), client(&server));
    for number in 0..23 {
        register_instance(&publisher, "fw-init", &format!("order-{number}"));
    }
    register_instance(&publisher, "fw-init", "payment");
    wait_until_listed(&publisher, "fw-init", 24);
    let pattern = "fw-init>>DEFAULT_GROUP>>order*";
    let started_at = Instant::now();
    watcher.fuzzy_watch(pattern, &[], true).unwrap();
    let (mut batches, mut keys) = (BTreeSet::new(), BTreeSet::new());
    for _ in 0..3 {
        let sync = next_sync(&watcher);
        assert_eq!(sync.sync_type, "FUZZY_WATCH_INIT_NOTIFY");
        assert_eq!((sync.total_batch, sync.group_key_pattern.as_str()), (3, pattern));
        assert!(sync.contexts.len() <= 10);
        assert!(sync.contexts.iter().all(|context| context.changed_type == "ADD_SERVICE"));
        batches.insert(sync.current_batch);
        keys.extend(sync.contexts.into_iter().map(|context| context.service_key));
    }
    assert_elapsed(started_at.elapsed(), SYNC_DELAY);
    assert_eq!(batches, BTreeSet::from([1, 2, 3]));
    let expected = (0..23).map(|number| format!("fw-init@@DEFAULT_GROUP@@order-{number}"));
    assert_eq!(keys, expected.collect());
    expect_sync_finished(&watcher, pattern);
    assert_elapsed(started_at.elapsed(), SYNC_DELAY + FINISH_DELAY - Duration::from_millis(100));
    assert!(watcher.next_push(QUIET).is_err());
}

#[test]
fn watch_without_matches_finishes_immediately() {
    let server = shared_server();
    let watcher = client(&server);
    let pattern = "fw-empty>>*>>*";
    watcher.fuzzy_watch(pattern, &[], true).unwrap();
    expect_sync_finished(&watcher, pattern);
}

#[test]
fn service_changes_are_pushed_but_instance_changes_are_not() {
    let server = shared_server();
    let (publisher, watcher) = (client(&server), client(&server));
    let pattern = "fw-change>>*>>a*";
    watcher.fuzzy_watch(pattern, &[], true).unwrap();
    expect_sync_finished(&watcher, pattern);
    register_instance(&publisher, "fw-change", "abc");
    assert_eq!(next_change(&watcher), "ADD_SERVICE fw-change@@DEFAULT_GROUP@@abc");
    let other = client(&server);
    register_instance(&other, "fw-change", "abc");
    register_instance(&publisher, "fw-change", "xyz");
    publisher.register(&service_in("fw-change", "abc"), &instance("10.0.0.3", 3, &[])).unwrap();
    publisher.deregister(&service_in("fw-change", "abc"), &instance("10.0.0.3", 3, &[])).unwrap();
    assert!(watcher.next_push(QUIET).is_err(), "instance changes are not pushed");
    other.kill();
    assert_eq!(next_change(&watcher), "DELETE_SERVICE fw-change@@DEFAULT_GROUP@@abc");
}

#[test]
fn watch_after_a_reconnect_gets_only_missed_changes() {
    let server = shared_server();
    let (publisher, watcher) = (client(&server), client(&server));
    register_instance(&publisher, "fw-diff", "kept");
    register_instance(&publisher, "fw-diff", "new");
    let key = |name: &str| format!("fw-diff@@DEFAULT_GROUP@@{name}");
    watcher.fuzzy_watch("fw-diff>>*>>*", &[key("kept"), key("gone")], false).unwrap();
    let sync = next_sync(&watcher);
    assert_eq!(sync.sync_type, "FUZZY_WATCH_DIFF_SYNC_NOTIFY");
    let mut actual: Vec<_> = sync
        .contexts
        .iter()
        .map(|context| format!("{} {}", context.changed_type, context.service_key))
        .collect();
    actual.sort();
    let expected =
        [format!("ADD_SERVICE {}", key("new")), format!("DELETE_SERVICE {}", key("gone"))];
    assert_eq!(actual, expected);
    assert!(watcher.next_push(QUIET).is_err(), "a diff sync has no finish message");
    // A client that already knows the current service names receives no sync message.
    let in_sync = client(&server);
    in_sync.fuzzy_watch("fw-diff>>*>>*", &[key("kept"), key("new")], false).unwrap();
    assert!(in_sync.next_push(SYNC_DELAY + QUIET).is_err());
}

#[test]
fn cancelled_watch_gets_no_pushes() {
    let server = shared_server();
    let (publisher, watcher) = (client(&server), client(&server));
    let pattern = "fw-cancel>>*>>*";
    watcher.fuzzy_watch(pattern, &[], true).unwrap();
    expect_sync_finished(&watcher, pattern);
    watcher.cancel_fuzzy_watch(pattern).unwrap();
    register_instance(&publisher, "fw-cancel", "unheard");
    assert!(watcher.next_push(QUIET).is_err());
}

#[test]
fn unacknowledged_fuzzy_watch_sync_batch_is_sent_again() {
    let server = Server::start_with(&["-D", "nacos.naming.push.pushTaskTimeout=500"]);
    let (publisher, watcher) = (client(&server), client(&server));
    register_instance(&publisher, "public", "again");
    watcher.set_ack_mode(AckMode::Manual);
    watcher.fuzzy_watch("public>>*>>*", &[], true).unwrap();
    let is_sync = |push: &Push| push.kind == SYNC;
    let first = watcher.wait_push(WAIT, SYNC, is_sync).unwrap();
    let second = watcher.wait_push(WAIT, SYNC, is_sync).unwrap();
    let contents = |push: &Push| {
        let sync: NamingFuzzyWatchSyncRequest = push.parse().unwrap();
        (sync.sync_type, sync.contexts)
    };
    assert_eq!(contents(&first), contents(&second));
    watcher.set_ack_mode(AckMode::Auto);
    watcher.ack(&second).unwrap();
    expect_sync_finished(&watcher, "public>>*>>*");
}

#[test]
fn incomplete_fuzzy_watch_pattern_returns_400() {
    let server = shared_server();
    let client = client(&server);
    for pattern in ["", "public", "public>>*", "public>>*>>"] {
        let error = client.fuzzy_watch(pattern, &[], true).unwrap_err();
        assert_eq!(error.error_code(), Some(400), "{pattern:?}: {error}");
    }
}

#[test]
fn exceeding_the_pattern_limit_returns_50310() {
    let server = Server::start();
    let client = client(&server);
    for number in 0..20 {
        client.fuzzy_watch(&format!("public>>*>>p{number}*"), &[], true).unwrap();
    }
    let error = client.fuzzy_watch("public>>*>>p20*", &[], true).unwrap_err();
    assert_eq!(error.error_code(), Some(50_310), "{error}");
    until_metric(&server, r#"nacre_limit_reached_total{limit="fuzzy_patterns"}"#, 1.0);
    // A pattern that is already watched does not count again, whichever client watches it.
    crate::wire::support::client(&server).fuzzy_watch("public>>*>>p0*", &[], true).unwrap();
}

#[test]
fn too_many_matches_return_50311_and_a_partial_sync() {
    let server =
        Server::start_with(&["-D", "nacos.naming.fuzzy.watch.max.pattern.match.service.count=5"]);
    let (publisher, watcher) = (client(&server), client(&server));
    for number in 0..8 {
        register_instance(&publisher, "public", &format!("s{number}"));
    }
    wait_until_listed(&publisher, "public", 8);
    let error = watcher.fuzzy_watch("public>>*>>*", &[], true).unwrap_err();
    assert_eq!(error.error_code(), Some(50_311), "{error}");
    let sync = next_sync(&watcher);
    assert_eq!(sync.contexts.len(), 5);
    until_metric(&server, r#"nacre_limit_reached_total{limit="fuzzy_matches"}"#, 1.0);
}

#[test]
fn fuzzy_watch_returns_the_match_limit_error_at_500_services() {
    let server = Server::start();
    let (publisher, watcher) = (client(&server), client(&server));
    for number in 0..499 {
        register_instance(&publisher, "public", &format!("s{number}"));
    }
    wait_until_listed(&publisher, "public", 499);
    watcher.fuzzy_watch("public>>*>>s*", &[], true).unwrap();
    let mut keys = BTreeSet::new();
    while keys.len() < 499 {
        let sync = next_sync(&watcher);
        assert_eq!(sync.total_batch, 50);
        keys.extend(sync.contexts.into_iter().map(|context| context.service_key));
    }
    expect_sync_finished(&watcher, "public>>*>>s*");
    register_instance(&publisher, "public", "s499");
    assert_eq!(next_change(&watcher), "ADD_SERVICE public@@DEFAULT_GROUP@@s499");
    // At the limit the matches may be incomplete: the watch gets an error but is still served.
    let late = client(&server);
    let error = late.fuzzy_watch("public>>*>>s*", &[], true).unwrap_err();
    assert_eq!(error.error_code(), Some(50_311), "{error}");
    assert_eq!(next_sync(&late).total_batch, 50);
}
