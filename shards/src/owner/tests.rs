use super::*;
use crate::key::ConnKey;
use crate::key::Home;
use crate::limits::CHANGES_PER_TURN_MAX;
use crate::message::SubscribeRequest;
use crate::message::body::Body;
use crate::message::waiter::QueryPurpose;
use crate::naming::host::Publication;
use crate::naming::host::{Host, IdGenerator};
use crate::naming::view::{Filter, View};
use nacre_proto::naming::Instance;
use serde_json::Value;

pub const CORES: u16 = 3;
const CORE_MAP: CoreMap = CoreMap { cores: CORES };

fn state() -> OwnerState {
    OwnerState::new(Core(0), CORE_MAP, 7, NamingSettings::default())
}

fn at(tick_ms: u64) -> Now {
    Now { tick_ms, unix_ms: 1_795_264_929_000 + tick_ms }
}

fn core0_service(number: usize) -> ServiceKey {
    let names =
        (0..).map(|salt| ServiceKey::from_valid("public", "G", &format!("s{number:05}-{salt}")));
    names.into_iter().find(|key| CORE_MAP.owner(key).0 == Core(0)).unwrap()
}

fn conn(home: u16, slot: u32) -> ConnKey {
    ConnKey { home: Home(Core(home)), slot, generation: 0 }
}

fn waiter(home: u16, slot: u32) -> Waiter {
    Waiter { conn: conn(home, slot), stream: 5 }
}

fn single_instance(key: &ServiceKey, ip: &str) -> Box<Publication> {
    let instance = Instance { ip: Some(ip.into()), port: 80, ..Instance::default() };
    Box::new(Publication::One(Host::new(&instance, key, &mut IdGenerator::new(Core(0)), at(0))))
}

fn batch(key: &ServiceKey, ips: &[&str]) -> Box<Publication> {
    let host = |ip: &&str| {
        let instance = Instance { ip: Some((*ip).into()), ..Instance::default() };
        Host::new(&instance, key, &mut IdGenerator::new(Core(0)), at(0))
    };
    Box::new(Publication::Batch(ips.iter().map(host).collect()))
}

fn publish(waiter: Waiter, service: &ServiceKey, publication: Box<Publication>) -> CoreRequest {
    CoreRequest::Register { waiter, service: service.clone(), publication, age_ms: 0 }
}

fn withdraw_request(waiter: Waiter, service: &ServiceKey) -> CoreRequest {
    CoreRequest::Deregister { waiter, service: service.clone() }
}

fn subscribe(waiter: Waiter, service: &ServiceKey) -> CoreRequest {
    let filter = Box::new(Filter::all());
    CoreRequest::Subscribe(SubscribeRequest {
        waiter,
        service: service.clone(),
        filter,
        age_ms: None,
        is_eager: false,
    })
}

fn response_body(core_reply: CoreReply) -> Body {
    match core_reply {
        CoreReply::Response { body, .. } | CoreReply::Queried { body, .. } => body,
        CoreReply::Replaced { .. } => crate::response::naming::register_response(),
        other => panic!("an answer was expected, not {other:?}"),
    }
}

fn ips(json: &Value) -> Vec<&str> {
    json["hosts"].as_array().unwrap().iter().map(|host| host["ip"].as_str().unwrap()).collect()
}

fn view_ips(view: &View) -> Vec<String> {
    let json: Value = serde_json::from_slice(&view.body(&Filter::all())).unwrap();
    ips(&json).into_iter().map(str::to_owned).collect()
}

fn query_list(state: &mut OwnerState, now: Now, service: &ServiceKey) -> (Vec<String>, u64) {
    let core_request = CoreRequest::Query {
        waiter: waiter(1, 9),
        service: service.clone(),
        filter: Box::new(Filter::all()),
        purpose: QueryPurpose::Query,
    };
    let body = response_body(state.handle(now, Core(1), core_request));
    assert_eq!(body.kind, "QueryServiceResponse");
    let json: Value = serde_json::from_slice(&body.json.chunks().concat()).unwrap();
    let info = &json["serviceInfo"];
    let listed = ips(info).into_iter().map(str::to_owned).collect();
    (listed, info["lastRefTime"].as_u64().unwrap())
}

fn subscribed_view(core_reply: CoreReply) -> Arc<View> {
    match core_reply {
        CoreReply::Subscribed { view, .. } => view,
        other => panic!("a subscription was expected, not {other:?}"),
    }
}

/// A change notification: (receiving core, service, view).
type ChangeNotification = (u16, String, Arc<View>);

fn drain_due(
    state: &mut OwnerState,
    now: Now,
    credit: &mut SendCredit,
) -> (Vec<ChangeNotification>, Vec<CoreRequest>) {
    let (mut changes, mut requests, mut out) = (vec![], vec![], vec![]);
    state.drain(now, credit, &mut out);
    for effect in out {
        match effect {
            Effect::CoreReply { to, core_reply: CoreReply::ViewChanged { service, view } } => {
                assert_eq!(view.service(), &service);
                changes.push((to.0.0, service.service().to_owned(), view));
            }
            Effect::CoreRequest { to, core_request } => {
                assert_eq!(to, CORE_MAP.dir_owner("public"));
                requests.push(core_request);
            }
            other => panic!("{other:?}"),
        }
    }
    (changes, requests)
}

fn unlimited_credit() -> SendCredit {
    SendCredit::unbounded(usize::from(CORES))
}

/// The node restarts with its clock an hour behind, while clients remember the last revision.
#[test]
fn revisions_increase_after_restart_with_earlier_clock() {
    let (key, later) = (core0_service(0), at(3_600_000));
    let revision = |owner: &mut OwnerState, now| query_list(owner, now, &key).1;
    let mut before = state();
    before.handle(later, Core(1), publish(waiter(1, 0), &key, single_instance(&key, "10.0.0.1")));
    for _ in 0..5 {
        // Change the service several times within one millisecond.
        before.handle(
            later,
            Core(1),
            publish(waiter(1, 0), &key, single_instance(&key, "10.0.0.2")),
        );
        before.handle(
            later,
            Core(1),
            publish(waiter(1, 0), &key, single_instance(&key, "10.0.0.1")),
        );
    }
    assert!(
        revision(&mut before, later) <= later.unix_ms + 1,
        "unread changes do not advance the revision"
    );
    before.handle(later, Core(1), publish(waiter(1, 0), &key, single_instance(&key, "10.0.0.2")));
    let mut served = revision(&mut before, later);
    assert!(served > later.unix_ms && served <= before.highest_revision());
    let mut after = state();
    after.set_revision_floor(before.highest_revision());
    for tick_ms in 0..3 {
        let ips = ["10.0.0.1", "10.0.0.2"];
        let core_request =
            publish(waiter(1, 0), &key, single_instance(&key, ips[tick_ms as usize % 2]));
        assert!(revision(&mut after, at(tick_ms)) >= served, "also before it is published");
        after.handle(at(tick_ms), Core(1), core_request);
        let next = revision(&mut after, at(tick_ms));
        assert!(next > served, "{next} after {served}");
        served = next;
    }
}

#[test]
fn response_type_matches_request() {
    let mut state = state();
    let key = core0_service(1);
    let mut kind_and_type = |core_request| {
        let body = response_body(state.handle(at(1), Core(1), core_request));
        let json: Value = serde_json::from_slice(&body.json.chunks().concat()).unwrap();
        (body.kind, json["type"].as_str().map(str::to_owned))
    };
    let me = waiter(1, 1);
    let expected = ("InstanceResponse", Some("registerInstance".to_owned()));
    assert_eq!(kind_and_type(publish(me, &key, single_instance(&key, "1"))), expected);
    assert_eq!(
        kind_and_type(publish(me, &key, single_instance(&key, "1"))),
        expected,
        "again, unchanged"
    );
    let expected = ("BatchInstanceResponse", Some("batchRegisterInstance".to_owned()));
    assert_eq!(kind_and_type(publish(me, &key, batch(&key, &["1", "2"]))), expected);
    let expected = ("InstanceResponse", Some("deregisterInstance".to_owned()));
    assert_eq!(kind_and_type(withdraw_request(me, &key)), expected);
    assert_eq!(kind_and_type(withdraw_request(me, &key)), expected, "nothing to withdraw");
    assert_eq!(kind_and_type(withdraw_request(me, &core0_service(2))), expected, "no such service");

    let no_reply = Waiter::without_response(me.conn);
    assert_eq!(
        state.handle(at(2), Core(1), withdraw_request(no_reply, &key)),
        CoreReply::Confirmed
    );
    let core_request = publish(no_reply, &key, single_instance(&key, "1"));
    assert_eq!(state.handle(at(2), Core(1), core_request), CoreReply::Confirmed);
    let core_request = CoreRequest::NoSubscribers { service: key };
    assert_eq!(state.handle(at(2), Core(1), core_request), CoreReply::Confirmed);
}

/// A connection has one publication per service, whatever its addresses (`naming.md` 17).
#[test]
fn publication_replaces_the_connections_previous_one() {
    let mut state = state();
    let key = core0_service(1);
    let (a, b) = (waiter(1, 1), waiter(2, 1));
    state.handle(at(1), Core(1), publish(a, &key, single_instance(&key, "a1")));
    state.handle(at(2), Core(2), publish(b, &key, single_instance(&key, "b1")));
    assert_eq!(query_list(&mut state, at(3), &key).0, ["a1", "b1"]);
    state.handle(at(3), Core(1), publish(a, &key, single_instance(&key, "a2")));
    assert_eq!(query_list(&mut state, at(3), &key).0, ["a2", "b1"]);
    state.handle(at(4), Core(1), publish(a, &key, batch(&key, &["x", "y", "z"])));
    assert_eq!(query_list(&mut state, at(4), &key).0, ["x", "y", "z", "b1"]);
    state.handle(at(5), Core(1), publish(a, &key, batch(&key, &["x", "z"])));
    assert_eq!(query_list(&mut state, at(5), &key).0, ["x", "z", "b1"]);
    state.handle(at(6), Core(1), withdraw_request(a, &key));
    assert_eq!(query_list(&mut state, at(6), &key).0, ["b1"]);
    assert_eq!(state.service_counts().publications, 1);
}

#[test]
fn revisions_increase_regardless_of_clock() {
    let mut state = state();
    let key = core0_service(1);
    let (_, absent) = query_list(&mut state, at(100), &key);
    assert_eq!(absent, at(100).unix_ms);
    let view = subscribed_view(state.handle(at(100), Core(1), subscribe(waiter(1, 1), &key)));
    assert!(view.revision > absent);
    let mut last = view.revision;
    for round in 0..10 {
        let core_request = publish(waiter(1, 2), &key, single_instance(&key, &round.to_string()));
        state.handle(at(100), Core(1), core_request);
        let (_, revision) = query_list(&mut state, at(100), &key);
        assert!(revision > last, "same millisecond, another revision");
        last = revision;
    }
    state.handle(at(5_000), Core(1), publish(waiter(1, 2), &key, single_instance(&key, "late")));
    assert_eq!(query_list(&mut state, at(6_000), &key).1, at(5_000).unix_ms);
}

#[test]
fn change_is_sent_once_to_each_core_with_subscribers() {
    let mut state = state();
    let (key, other) = (core0_service(1), core0_service(2));
    for home in [1, 2] {
        let view =
            subscribed_view(state.handle(at(1), Core(home), subscribe(waiter(home, 1), &key)));
        assert!(view.is_empty());
    }
    state.handle(at(1), Core(1), publish(waiter(1, 2), &other, single_instance(&other, "o")));
    assert!(
        drain_due(&mut state, at(1), &mut unlimited_credit()).0.is_empty(),
        "no core is interested in it"
    );
    for round in 0..3 {
        let core_request = publish(waiter(1, 2), &key, single_instance(&key, &round.to_string()));
        state.handle(at(2), Core(1), core_request);
    }
    let (changes, _) = drain_due(&mut state, at(2), &mut unlimited_credit());
    assert_eq!(changes.iter().map(|change| change.0).collect::<Vec<_>>(), [1, 2]);
    assert!(Arc::ptr_eq(&changes[0].2, &changes[1].2), "encoded once");
    assert_eq!(view_ips(&changes[0].2), ["2"]);
    assert!(!state.has_pending_output());

    state.handle(at(3), Core(1), publish(waiter(1, 2), &key, single_instance(&key, "2")));
    assert!(!state.has_pending_output(), "an unchanged instance is not pushed");

    state.handle(at(4), Core(1), CoreRequest::NoSubscribers { service: key.clone() });
    state.handle(at(4), Core(1), withdraw_request(waiter(1, 2), &key));
    let (changes, _) = drain_due(&mut state, at(4), &mut unlimited_credit());
    assert_eq!(changes.iter().map(|change| change.0).collect::<Vec<_>>(), [2]);
    assert!(changes[0].2.is_empty(), "an empty list is sent too");
}

#[test]
fn changes_coalesce_while_waiting_for_send_credit() {
    let mut state = state();
    let keys: Vec<ServiceKey> = (0..5).map(core0_service).collect();
    for key in &keys {
        for home in [1, 2] {
            state.handle(at(1), Core(home), subscribe(waiter(home, 1), key));
        }
    }
    let change = |state: &mut OwnerState, ip: &str| {
        for key in &keys {
            state.handle(at(2), Core(1), publish(waiter(1, 2), key, single_instance(key, ip)));
        }
    };
    change(&mut state, "a");
    let mut credit = SendCredit { replies: vec![9, 2, 0], requests: vec![0; 3] };
    let mut out = vec![];
    assert!(state.drain(at(2), &mut credit, &mut out), "blocked");
    assert_eq!((out.len(), &credit.replies), (2, &vec![9, 0, 0]));
    change(&mut state, "b");
    let (changes, names) = drain_due(&mut state, at(3), &mut unlimited_credit());
    assert_eq!(names.len(), 5);
    let to = |home| changes.iter().filter(|change| change.0 == home).collect::<Vec<_>>();
    assert_eq!((to(1).len(), to(2).len()), (5, 5), "one each, even if changed twice");
    assert!(changes.iter().all(|change| view_ips(&change.2) == ["b"]));
    assert!(!state.has_pending_output());
}

#[test]
fn changes_per_drain_are_limited_despite_unlimited_credit() {
    let mut state = state();
    let mut keys = vec![];
    for number in 0..CHANGES_PER_TURN_MAX + 10 {
        let key = core0_service(number);
        state.handle(at(1), Core(1), subscribe(waiter(1, 1), &key));
        state.handle(at(1), Core(1), publish(waiter(1, 2), &key, single_instance(&key, "1")));
        keys.push(key);
    }
    let mut out = vec![];
    assert!(!state.drain(at(1), &mut unlimited_credit(), &mut out), "not blocked by credit");
    assert_eq!(out.len(), 2 * CHANGES_PER_TURN_MAX);
    assert!(state.has_pending_output());
    state.drain(at(1), &mut unlimited_credit(), &mut out);
    assert_eq!(out.len(), 2 * keys.len());
    assert!(!state.has_pending_output());
}

#[test]
fn large_list_is_not_rebuilt_for_every_change() {
    let rules = NamingSettings { merge_list_bytes: 1 << 20..2 << 20, ..NamingSettings::default() };
    let mut state = OwnerState::new(Core(0), CORE_MAP, 7, rules);
    let (large, small) = (core0_service(1), core0_service(2));
    for key in [&large, &small] {
        for home in [1, 2] {
            state.handle(at(1), Core(home), subscribe(waiter(home, 1), key));
        }
    }
    let ips: Vec<String> =
        (0..3 * crate::limits::CHANGE_PACE_INSTANCES).map(|n| n.to_string()).collect();
    let ips: Vec<&str> = ips.iter().map(String::as_str).collect();
    state.handle(at(1), Core(1), publish(waiter(1, 2), &large, batch(&large, &ips)));
    assert_eq!(
        drain_due(&mut state, at(1), &mut unlimited_credit()).0.len(),
        2,
        "the first is not delayed"
    );
    for tick in [1, 24] {
        for (key, slot) in [(&large, 3), (&small, 3)] {
            let core_request =
                publish(waiter(1, slot), key, single_instance(key, &format!("new-{tick}")));
            state.handle(at(tick), Core(1), core_request);
        }
        let (changes, _) = drain_due(&mut state, at(tick), &mut unlimited_credit());
        let names: Vec<&str> = changes.iter().map(|change| &*change.1).collect();
        assert_eq!(names, [small.service(), small.service()], "a small one does not wait");
        assert_eq!(state.next_output_ms(), Some(25));
    }
    let (changes, _) = drain_due(&mut state, at(25), &mut unlimited_credit());
    assert_eq!(changes.len(), 2);
    assert!(view_ips(&changes[0].2).contains(&"new-24".to_owned()), "the latest state");
    assert!(!state.has_pending_output());
    // If a query has already rebuilt the instance list, the list is pushed without delay.
    state.handle(at(25), Core(1), publish(waiter(1, 3), &large, single_instance(&large, "newer")));
    assert!(query_list(&mut state, at(25), &large).0.contains(&"newer".to_owned()));
    assert_eq!(drain_due(&mut state, at(25), &mut unlimited_credit()).0.len(), 2);
}

/// A service whose builds pause for 24 ms, and whose list core 1 was sent twice at time 1.
fn large_watched_service() -> (OwnerState, ServiceKey) {
    let mut state = state();
    let key = core0_service(1);
    let ips: Vec<_> =
        (0..3 * crate::limits::CHANGE_PACE_INSTANCES).map(|n| n.to_string()).collect();
    let ips: Vec<_> = ips.iter().map(String::as_str).collect();

    state.handle(at(1), Core(1), subscribe(waiter(1, 1), &key));
    state.handle(at(1), Core(1), publish(waiter(1, 2), &key, batch(&key, &ips)));
    assert_eq!(notified_cores(&mut state, 1), [1]);
    add_instance(&mut state, 1, &key, 9_999);
    query_list(&mut state, at(1), &key);
    assert_eq!(notified_cores(&mut state, 1), [1]);
    (state, key)
}

fn add_instance(state: &mut OwnerState, tick_ms: u64, key: &ServiceKey, slot: u32) {
    let instance = single_instance(key, &format!("new-{slot}"));
    state.handle(at(tick_ms), Core(1), publish(waiter(1, slot), key, instance));
}

fn notified_cores(state: &mut OwnerState, tick_ms: u64) -> Vec<u16> {
    let (changes, _) = drain_due(state, at(tick_ms), &mut unlimited_credit());
    changes.iter().map(|(core, ..)| *core).collect()
}

#[test]
fn merged_view_reaches_only_eager_cores_before_it_is_due() {
    let (mut state, key) = large_watched_service();
    let CoreRequest::Subscribe(request) = subscribe(waiter(2, 1), &key) else { unreachable!() };
    let eager = SubscribeRequest { is_eager: true, ..request };
    state.handle(at(1), Core(2), CoreRequest::Subscribe(eager));

    for slot in 3..9 {
        let tick_ms = u64::from(slot) * 100;
        add_instance(&mut state, tick_ms, &key, slot);
        assert_eq!(notified_cores(&mut state, tick_ms), [2]);
    }

    assert_eq!(state.next_output_ms(), Some(992), "additions are due at 1,001");
    assert_eq!(notified_cores(&mut state, 992), [1]);

    add_instance(&mut state, 3_000, &key, 9);
    assert_eq!(notified_cores(&mut state, 3_000), [1, 2], "an isolated change does not wait");
}

#[test]
fn subscribers_of_a_changing_list_share_its_next_build() {
    let (mut state, key) = large_watched_service();
    let mut out = Vec::new();
    for slot in [3, 4] {
        add_instance(&mut state, 2, &key, slot);
        let request = subscribe(waiter(2, slot), &key);
        assert_eq!(state.handle_or_defer(at(2), Core(2), request, &mut out), None);
    }

    state.drain(at(25), &mut unlimited_credit(), &mut out);
    let view_of = |effect| match effect {
        Effect::CoreReply { core_reply, .. } => subscribed_view(core_reply),
        other => panic!("{other:?}"),
    };
    let views: Vec<_> = out.into_iter().map(view_of).collect();
    assert!(Arc::ptr_eq(&views[0], &views[1]));
    assert!(view_ips(&views[0]).ends_with(&["new-3".to_owned(), "new-4".to_owned()]));
}

#[test]
fn list_is_built_early_when_too_many_subscribers_wait() {
    let (mut state, key) = large_watched_service();
    add_instance(&mut state, 2, &key, 3);

    let mut earlier = Vec::new();
    let first_reply = (0..1_000).position(|slot| {
        let request = subscribe(waiter(2, slot), &key);
        state.handle_or_defer(at(2), Core(2), request, &mut earlier).is_some()
    });

    assert_eq!(first_reply, Some(crate::limits::SUBSCRIBERS_WAITING_MAX));
    assert_eq!(first_reply, Some(earlier.len()));
    assert_eq!(state.service_counts().subscriber_overflows, 1);
}

#[test]
fn moved_instance_keeps_the_content_and_delays_no_later_change() {
    let (mut state, key) = large_watched_service();
    let next_view = |state: &mut OwnerState, tick_ms| {
        drain_due(state, at(tick_ms), &mut unlimited_credit()).0.remove(0).2
    };
    let replace = |state: &mut OwnerState, tick_ms, [old, new]: [u32; 2], ip| {
        state.handle(
            at(tick_ms),
            Core(1),
            publish(waiter(1, new), &key, single_instance(&key, ip)),
        );
        state.handle(at(tick_ms), Core(1), withdraw_request(waiter(1, old), &key));
        next_view(state, tick_ms)
    };
    add_instance(&mut state, 2_000, &key, 3);
    add_instance(&mut state, 2_000, &key, 4);
    let before = next_view(&mut state, 2_000);

    let moved = replace(&mut state, 4_000, [3, 5], "new-3");
    assert!(moved.revision > before.revision);
    assert_eq!(moved.content_revision, before.revision);

    let replaced = replace(&mut state, 4_100, [5, 6], "new-6");
    assert_eq!(replaced.content_revision, replaced.revision);
    assert_eq!(replaced.push_due_ms, 4_100);
}

#[test]
fn core_that_unsubscribes_and_resubscribes_gets_changes() {
    let mut state = state();
    let key = core0_service(1);
    state.handle(at(1), Core(1), subscribe(waiter(1, 1), &key));
    state.handle(at(2), Core(1), publish(waiter(1, 2), &key, single_instance(&key, "a")));
    state.handle(at(2), Core(1), CoreRequest::NoSubscribers { service: key.clone() });
    state.handle(at(2), Core(1), subscribe(waiter(1, 1), &key));
    state.handle(at(3), Core(1), publish(waiter(1, 2), &key, single_instance(&key, "b")));
    let (changes, _) = drain_due(&mut state, at(3), &mut unlimited_credit());
    assert_eq!(changes.len(), 1);
    assert_eq!(view_ips(&changes[0].2), ["b"]);
}

#[test]
fn service_directory_is_notified_of_first_and_last_publisher() {
    let mut state = state();
    let key = core0_service(1);
    let named =
        |listed, published| CoreRequest::UpdateName { service: key.clone(), listed, published };
    state.handle(at(1), Core(1), subscribe(waiter(1, 1), &key));
    assert!(!state.has_pending_output(), "subscribing lists nothing");
    state.handle(at(1), Core(1), publish(waiter(1, 2), &key, single_instance(&key, "a")));
    assert_eq!(drain_due(&mut state, at(1), &mut unlimited_credit()).1, [named(true, true)]);
    state.handle(at(2), Core(1), publish(waiter(1, 3), &key, single_instance(&key, "b")));
    state.handle(at(2), Core(1), withdraw_request(waiter(1, 2), &key));
    assert_eq!(drain_due(&mut state, at(2), &mut unlimited_credit()).1, []);
    state.handle(at(3), Core(1), withdraw_request(waiter(1, 3), &key));
    assert_eq!(drain_due(&mut state, at(3), &mut unlimited_credit()).1, [named(true, false)]);
    // If a service empties and refills between drains, the directory gets only the final state.
    state.handle(at(4), Core(1), publish(waiter(1, 3), &key, single_instance(&key, "b")));
    state.handle(at(4), Core(1), withdraw_request(waiter(1, 3), &key));
    state.handle(at(4), Core(1), publish(waiter(1, 3), &key, single_instance(&key, "b")));
    assert_eq!(drain_due(&mut state, at(4), &mut unlimited_credit()).1, [named(true, true)]);
}

/// The cleaner runs at 30 s, then every 60 s, and removes services empty for 60 s (`naming.md` 12).
#[test]
fn cleaner_removes_services_empty_for_a_minute() {
    let mut state = state();
    let (old, young, back, watched) =
        (core0_service(1), core0_service(2), core0_service(3), core0_service(4));
    for key in [&old, &young, &back, &watched] {
        state.handle(at(1), Core(1), publish(waiter(1, 2), key, single_instance(key, "a")));
    }
    state.handle(at(1), Core(2), subscribe(waiter(2, 2), &watched));
    for (key, tick) in [(&old, 5_000), (&back, 5_000), (&watched, 5_000), (&young, 31_000)] {
        state.handle(at(tick), Core(1), withdraw_request(waiter(1, 2), key));
    }
    state.handle(at(32_000), Core(1), publish(waiter(1, 2), &back, single_instance(&back, "b")));
    drain_due(&mut state, at(32_000), &mut unlimited_credit());
    let unlisted = |state: &mut OwnerState, tick| {
        state.tick(at(tick));
        let names = drain_due(state, at(tick), &mut unlimited_credit()).1;
        let names = names.into_iter().map(|core_request| match core_request {
            CoreRequest::UpdateName { service, listed: false, published: false } => service,
            other => panic!("{other:?}"),
        });
        names.collect::<Vec<_>>()
    };
    assert_eq!(unlisted(&mut state, 29_999), []);
    assert_eq!(unlisted(&mut state, 33_000), [], "the first scan: none is old enough");
    assert_eq!(unlisted(&mut state, 90_000), [], "no scan yet");
    let mut first = unlisted(&mut state, 93_000);
    first.sort();
    let mut expected = vec![old.clone(), watched.clone()];
    expected.sort();
    // `young` has been empty for 62 s, so it is removed too.
    expected.push(young.clone());
    expected.sort();
    assert_eq!(first, expected);
    assert_eq!(
        state.service_counts(),
        ServiceCounts { services: 2, publications: 1, instances: 1, ..ServiceCounts::default() }
    );
    // When the removed service is recreated, its subscribers' core gets a higher revision.
    let before = query_list(&mut state, at(93_000), &watched).1;
    state.handle(
        at(93_000),
        Core(1),
        publish(waiter(1, 5), &watched, single_instance(&watched, "new")),
    );
    let (changes, _) = drain_due(&mut state, at(93_000), &mut unlimited_credit());
    assert_eq!((changes[0].0, view_ips(&changes[0].2)), (2, vec!["new".to_owned()]));
    assert!(changes[0].2.revision > before);
}

#[test]
fn recreated_service_keeps_increasing_revisions() {
    let mut state = state();
    let key = core0_service(1);
    let mut last = 0;
    for round in 0..4u64 {
        let now = at(round * 200_000);
        // Make more changes than milliseconds pass, so the revision runs ahead of the clock.
        for ip in 0..50 {
            let ip = ip.to_string();
            state.handle(now, Core(1), publish(waiter(1, 2), &key, single_instance(&key, &ip)));
        }
        let (_, revision) = query_list(&mut state, now, &key);
        assert!(revision > last);
        state.handle(now, Core(1), withdraw_request(waiter(1, 2), &key));
        let (_, empty) = query_list(&mut state, now, &key);
        state.tick(at(round * 200_000 + 100_000));
        drain_due(&mut state, now, &mut unlimited_credit());
        state.tick(at(round * 200_000 + 199_000));
        drain_due(&mut state, now, &mut unlimited_credit());
        assert_eq!(state.service_counts().services, 0);
        last = query_list(&mut state, at(round), &key).1;
        assert!(last >= empty, "an empty list has no older revision");
    }
}

#[test]
fn unused_services_leave_no_state() {
    let mut state = state();
    for number in 0..50 {
        let key = core0_service(number);
        query_list(&mut state, at(1), &key);
        state.handle(at(1), Core(1), subscribe(waiter(1, 1), &key));
        state.handle(at(1), Core(1), CoreRequest::NoSubscribers { service: key.clone() });
        state.handle(at(1), Core(1), withdraw_request(waiter(1, 1), &key));
    }
    assert_eq!(state.service_counts(), ServiceCounts::default());
    assert!(!state.has_pending_output());
}
