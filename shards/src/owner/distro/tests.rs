use super::*;
use crate::distro::retention::{Conditions, Visibility};
use crate::distro::{Members, Part, Reachability};
use crate::distro::{Request, Route};
use crate::key::{Map, Owner};
use crate::limits::UNSAVED_CHANGES_MIN;
use crate::message::CoreRequest;
use crate::message::checked_call::Place;
use crate::message::event::Cause;
use crate::naming::host::{Beats, Host, Ids, Publication};
use crate::naming::rules::Rules;
use crate::owner::OwnerState;
use crate::time::Now;
use nacre_proto::naming::Instance;

const CORES: Map = Map { cores: 1 };
const PEER: Peer = Peer(1);

fn now(tick_ms: u64) -> Now {
    Now { tick_ms, unix_ms: 1_000 + tick_ms }
}

/// A single-core node of a cluster.
fn node() -> OwnerState {
    let mut owner = OwnerState::new(Core(0), CORES, 7, Rules::default());
    owner.replicate();
    owner
}

fn service(n: u32) -> ServiceKey {
    ServiceKey::from_valid("public", "g", &format!("s{n}"))
}

fn client(slot: u32) -> ClientKey {
    ClientKey::Connection { home: Home(Core(0)), slot, generation: 1 }
}

fn publish(owner: &mut OwnerState, n: u32, slot: u32, port: i64) {
    let key = service(n);
    let instance = Instance { ip: Some("10.0.0.1".into()), port, ..Instance::default() };
    let host = Host::new(&instance, &key, &mut Ids::new(Core(0)), now(0));
    owner
        .retention
        .put(&mut context!(owner, now(0)), &key, client(slot), Box::new(Publication::One(host)))
        .unwrap();
}

fn withdraw(owner: &mut OwnerState, n: u32, slot: u32) {
    let id = owner.services.find(&service(n)).unwrap();
    context!(owner, now(0)).take(id, client(slot), Cause::Request);
}

/// The changes since the last call, and the digests.
fn changes(owner: &mut OwnerState) -> (Items, Option<crate::distro::Digests>) {
    let waiter = Waiter::nobody(Home(Core(0)));
    owner.services.exchange_mut().unwrap().compare();
    assert!(owner.distro(now(0), Core(0), waiter, Request::Changes, &mut Vec::new()).is_none());
    let mut out = Vec::new();
    owner.drain_distro(now(0), &mut out);
    match out.pop() {
        Some(Effect::CoreReply { core_reply: CoreReply::Opened { answer, .. }, .. }) => {
            let Answer::Distro(reply) = answer else { panic!("{answer:?}") };
            let Reply::Changes { mut items, digests, .. } = *reply else { panic!("{reply:?}") };
            items.retain(|(_, item)| !item::is_for_all(item));
            (items, digests)
        }
        other => panic!("{other:?}"),
    }
}

fn reply(owner: &mut OwnerState, request: Request) -> Reply {
    let waiter = Waiter::nobody(Home(Core(0)));
    match owner.distro(now(0), Core(0), waiter, request, &mut Vec::new()) {
        Some(CoreReply::Opened { answer: Answer::Distro(reply), .. }) => *reply,
        other => panic!("{other:?}"),
    }
}

fn take(
    owner: &mut OwnerState,
    (items, digests): (Items, Option<crate::distro::Digests>),
) -> Vec<u16> {
    match reply(owner, Request::Take { peer: PEER, items, digests }) {
        Reply::Taken { differ } => differ,
        other => panic!("{other:?}"),
    }
}

fn ports(owner: &OwnerState, n: u32) -> Vec<i32> {
    let hosts = owner.service(&service(n)).map(|service| service.publishers.hosts());
    hosts.into_iter().flatten().map(Host::port).collect()
}

#[test]
fn another_node_knows_what_is_published_and_what_is_not_any_more() {
    let (mut here, mut there) = (node(), node());
    publish(&mut here, 1, 1, 80);
    publish(&mut here, 1, 2, 81);
    assert!(take(&mut there, changes(&mut here)).is_empty());
    assert_eq!(ports(&there, 1), [80, 81]);
    publish(&mut here, 1, 1, 90);
    withdraw(&mut here, 1, 2);
    assert!(take(&mut there, changes(&mut here)).is_empty());
    assert_eq!(ports(&there, 1), [90]);
    // Changes received from a peer are not sent on.
    assert!(changes(&mut there).0.is_empty());
}

#[test]
fn a_lost_message_shows_in_the_digests_and_is_mended() {
    let (mut here, mut there) = (node(), node());
    publish(&mut here, 1, 1, 80);
    publish(&mut here, 2, 1, 80);
    take(&mut there, changes(&mut here));
    withdraw(&mut here, 1, 1);
    publish(&mut here, 2, 1, 90);
    publish(&mut here, 3, 1, 80);
    let (_, digests) = changes(&mut here);
    let mut slots = take(&mut there, (Vec::new(), digests.clone()));
    let mut expected: Vec<u16> = (1..=3).map(|n| service(n).slot() as u16).collect();
    slots.sort_unstable();
    expected.sort_unstable();
    assert_eq!(slots, expected);
    let Reply::Slots { items, next: None } = reply(&mut here, Request::Slots { slots, after: 0 })
    else {
        panic!("three slots fit into one reply")
    };
    assert!(take(&mut there, (items, digests)).is_empty());
    assert_eq!([1, 2, 3].map(|n| ports(&there, n)), [vec![], vec![90], vec![80]]);
}

#[test]
fn the_clients_of_a_lost_node_are_forgotten_and_no_others() {
    let (mut here, mut there) = (node(), node());
    publish(&mut here, 1, 1, 80);
    publish(&mut there, 1, 1, 81);
    take(&mut there, changes(&mut here));
    assert_eq!(ports(&there, 1), [81, 80]);
    let forgotten = reply(&mut there, Request::Forget { peer: PEER, from: 0, part: Part::All });
    assert_eq!(forgotten, Reply::Forgotten { next: None, halved: 0, kept: 0 });
    assert_eq!(ports(&there, 1), [81]);
    assert_eq!(CORES.owner(&service(1)), Owner(Core(0)));
}

/// The purge arrives before this core knows that the node is gone.
#[test]
fn what_clients_publish_nowhere_else_has_not_moved() {
    let (mut here, mut there) = (node(), node());
    publish(&mut here, 1, 1, 80);
    publish(&mut here, 2, 1, 80);
    publish(&mut there, 2, 7, 80);
    take(&mut there, changes(&mut here));
    let moved = Request::Forget { peer: PEER, from: 0, part: Part::Moved };
    assert_eq!(reply(&mut there, moved), Reply::Forgotten { next: None, halved: 0, kept: 1 });
    assert_eq!([1, 2].map(|n| ports(&there, n)), [vec![80], vec![80]]);
    let publishers = |n| there.service(&service(n)).map(|service| service.publishers.len());
    assert_eq!([1, 2].map(publishers), [Some(1), Some(1)]);
}

#[test]
fn services_that_lose_more_than_half_are_counted() {
    let (mut here, mut there) = (node(), node());
    for number in [1, 2, 3] {
        publish(&mut here, number, number, 80);
    }
    publish(&mut there, 3, 3, 81);
    take(&mut there, changes(&mut here));
    let forgotten = reply(&mut there, Request::Forget { peer: PEER, from: 0, part: Part::All });
    assert_eq!(forgotten, Reply::Forgotten { next: None, halved: 2, kept: 0 });
}

#[test]
fn a_subscriber_is_told_what_another_node_sends() {
    let (mut here, mut there) = (node(), node());
    publish(&mut here, 1, 1, 80);
    let waiter = Waiter::nobody(Home(Core(0)));
    let filter = Box::new(crate::naming::view::Filter::all());
    there.handle(now(0), Core(0), CoreRequest::Subscribe { waiter, service: service(1), filter });
    take(&mut there, changes(&mut here));
    let (mut out, mut room) = (Vec::new(), crate::owner::Room::unbounded(1));
    there.drain(now(1), &mut room, &mut out);
    let told = out.iter().any(|effect| {
        matches!(effect, Effect::CoreReply { core_reply: CoreReply::Changed { .. }, .. })
    });
    assert!(told, "{out:?}");
}

/// An HTTP client sends its calls to any node; only one node executes them.
#[test]
fn a_call_goes_to_the_node_that_is_responsible_and_its_answer_back() {
    let (mut here, mut there) = (node(), node());
    let members = |own: u64| Request::Members(Members { own, nodes: vec![1, 2] });
    reply(&mut here, members(1));
    reply(&mut there, members(2));
    let waiter = Waiter::of_ticket(Home(Core(0)), 5);
    let beat = |port: i32| {
        let address = Place { ip: "a".into(), port, cluster: "".into() };
        CheckedCall::Beat { service: service(1), address, register: None }
    };
    let port = (0..).find(|port| here.hand_over(Core(0), waiter, &beat(*port))).unwrap();
    assert!(!there.hand_over(Core(0), waiter, &beat(port)), "it is its own");
    let mut out = Vec::new();
    assert!(here.distro(now(0), Core(0), waiter, Request::Changes, &mut out).is_none());
    here.drain_distro(now(0), &mut out);
    let Some(Effect::CoreReply { core_reply: CoreReply::Opened { answer, .. }, .. }) = out.pop()
    else {
        panic!("{out:?}")
    };
    let Answer::Distro(changes) = answer else { panic!("{answer:?}") };
    let Reply::Changes { calls, .. } = *changes else { panic!("{changes:?}") };
    let [handover] = &calls[..] else { panic!("{calls:?}") };
    assert_eq!(handover.to, 2);
    let Reply::Carried { answer } =
        reply(&mut there, Request::Carry { from: 1, call: handover.bytes.clone() })
    else {
        panic!("a call is carried out")
    };
    let answered = Request::Answered { call: handover.call, answer: Some(answer) };
    here.distro(now(0), Core(0), waiter, answered, &mut out);
    let answer = CoreReply::Opened { waiter, answer: Answer::UnknownInstance };
    assert_eq!(out, [Effect::CoreReply { to: Home(Core(0)), core_reply: answer }]);
}

#[test]
fn what_a_client_registers_replaces_its_instance_of_the_last_run() {
    let (mut before, mut now_there) = (node(), node());
    publish(&mut before, 1, 1, 80);
    publish(&mut before, 1, 2, 81);
    let Reply::Slots { items, next: None } = reply(&mut before, Request::Published { from: 0 })
    else {
        panic!("two instances fit into one reply")
    };
    const EARLIER: Peer = Peer(0);
    reply(&mut now_there, Request::Departed { peer: EARLIER, is_gone: true });
    reply(&mut now_there, Request::Take { peer: EARLIER, items, digests: None });
    assert_eq!(ports(&now_there, 1), [80, 81]);
    publish(&mut now_there, 1, 7, 80);
    assert_eq!(ports(&now_there, 1), [81, 80], "once, from the client itself");
    reply(&mut now_there, Request::Forget { peer: EARLIER, from: 0, part: Part::All });
    assert_eq!(ports(&now_there, 1), [80]);
}

/// A node dies and another one takes over its clients, whose heartbeats continue.
#[test]
fn a_heartbeat_is_known_to_whoever_judges_the_client_next() {
    let (mut here, mut there) = (node(), node());
    let key = service(1);
    let instance = Instance { ip: Some("10.0.0.1".into()), port: 80, ..Instance::default() };
    let host = Host::new(&instance, &key, &mut Ids::new(Core(0)), now(0));
    let register = CheckedCall::Register { service: key.clone(), host, beats: Beats::DEFAULT };
    assert_eq!(here.open(now(0), register), Answer::Done);
    publish(&mut here, 1, 1, 81);
    let beat = |port: i32| {
        let address = Place { ip: "10.0.0.1".into(), port, cluster: "".into() };
        let older = Instance { healthy: false, ..instance.clone() };
        let older = Host::new(&older, &key, &mut Ids::new(Core(0)), now(0));
        let register = (port == 80).then_some((older, Beats::DEFAULT));
        CheckedCall::Beat { service: key.clone(), address, register }
    };
    assert_eq!(there.open(now(1), beat(81)), Answer::UnknownInstance);
    take(&mut there, changes(&mut here));
    assert!(matches!(there.open(now(1), beat(80)), Answer::Beaten { .. }));
    let unknown = there.open(now(1), beat(81));
    assert_eq!(unknown, Answer::UnknownInstance, "that one lives by its connection");
    reply(&mut there, Request::Forget { peer: PEER, from: 0, part: Part::All });
    assert_eq!(ports(&there, 1), [80], "it is this node's now");
    let own = there.services.get(there.services.find(&key).unwrap()).unwrap();
    assert!(own.hosts().all(|host| host.healthy()), "as it was registered last");
}

fn register_over_http(owner: &mut OwnerState, port: i64, via: Route) {
    let instance = Instance { ip: Some("10.0.0.1".into()), port, ..Instance::default() };
    let host = Host::new(&instance, &service(1), &mut Ids::new(Core(0)), now(0));
    let register = CheckedCall::Register { service: service(1), host, beats: Beats::DEFAULT };
    assert_eq!(owner.open_via(now(0), register, via), Answer::Done);
}

#[test]
fn silent_http_clients_of_a_departed_node_expire_unless_they_used_only_that_node() {
    let (mut here, mut there) = (node(), node());
    register_over_http(&mut here, 80, Route::DIRECT);
    register_over_http(&mut here, 81, Route::via(7));
    register_over_http(&mut here, 82, Route::ROAMING);
    publish(&mut here, 1, 1, 83);
    take(&mut there, changes(&mut here));
    reply(&mut there, Request::Departed { peer: PEER, is_gone: true });
    for (silence_ms, expected) in [(14_999, vec![80, 81, 82, 83]), (15_000, vec![80, 83])] {
        let part = Part::Silent { silence_ms };
        reply(&mut there, Request::Forget { peer: PEER, from: 0, part });
        assert_eq!(HashSet::<i32>::from_iter(ports(&there, 1)), HashSet::from_iter(expected));
    }
}

#[test]
fn an_isolated_node_lists_a_silent_http_client_without_replicating_it() {
    let (mut isolated, mut quorum) = (node(), node());
    let conditions = Conditions { visibility: Visibility::Isolated, retention_ms: 0 };
    let reachability = Reachability { conditions, ..Reachability::default() };
    reply(&mut isolated, Request::Reachability(reachability));
    register_over_http(&mut isolated, 80, Route::ROAMING);
    for ms in (1_000..60_000).step_by(1_000) {
        isolated.handle_timers(now(ms));
        isolated.retention.expire_retained(&mut context!(isolated, now(ms)));
    }
    assert_eq!(ports(&isolated, 1), [80]);
    take(&mut quorum, changes(&mut isolated));
    assert_eq!(ports(&quorum, 1), [0; 0]);
    reply(&mut isolated, Request::Reachability(Reachability::default()));
    isolated.retention.expire_retained(&mut context!(isolated, now(63_000)));
    assert_eq!(ports(&isolated, 1), [0; 0]);
}

#[test]
fn a_long_stall_does_not_revive_the_http_clients_that_the_quorum_has_removed() {
    for (gap_ms, replicated) in [(19_999, vec![80, 81]), (20_000, vec![81])] {
        let (mut stalled, mut quorum) = (node(), node());
        register_over_http(&mut stalled, 80, Route::ROAMING);
        register_over_http(&mut stalled, 81, Route::DIRECT);
        stalled.stalled(now(gap_ms), gap_ms);
        take(&mut quorum, changes(&mut stalled));
        assert_eq!(HashSet::<i32>::from_iter(ports(&quorum, 1)), HashSet::from_iter(replicated));
        assert_eq!(ports(&stalled, 1).len(), 2);
    }
}

#[test]
fn a_stall_restarts_the_period_before_a_cleanup() {
    let mut leader = node();
    reply(&mut leader, Request::Reachability(Reachability::default()));
    leader.stalled(now(9_000), 2_000);
    assert_eq!(leader.log.cleanup_since_ms(), Some(9_000));
}

#[test]
fn a_starting_node_raises_its_services_to_a_revision_from_a_wrong_clock() {
    let mut starting = node();
    publish(&mut starting, 1, 1, 80);
    let revision = now(8 * 3_600_000).unix_ms;
    take(&mut starting, (vec![(0, item::shown(revision).into())], None));
    assert!(starting.service(&service(1)).is_some_and(|service| service.revision > revision));
}

/// The items of all pages of a snapshot or of the unsaved changes.
fn saved(owner: &mut OwnerState, request: impl Fn(u32) -> Request) -> Items {
    let (mut all, mut next) = (Items::new(), Some(0));
    while let Some(from) = next {
        let Reply::Slots { items, next: rest } = reply(owner, request(from)) else {
            panic!("the changes were recorded")
        };
        all.extend(items);
        next = rest;
    }
    all
}

/// Older releases load the file without compacting it, and must get the same instances.
#[test]
fn a_snapshot_and_its_changes_equal_a_later_snapshot() {
    let (mut here, mut peer) = (node(), node());
    let snapshot = |owner: &mut OwnerState| saved(owner, |from| Request::Published { from });
    (0..4).for_each(|n| publish(&mut here, n, 0, 1));
    let mut file = snapshot(&mut here);
    for step in 0..2_000 {
        let random = crate::key::mix(step);
        let (n, slot) = (random as u32 % 4, (random >> 8) as u32 % 8);
        match (random >> 16) % 6 {
            0 | 1 => publish(&mut here, n, slot, 2 + step as i64),
            2 => withdraw(&mut here, n, slot),
            3 => {
                let cx = &mut context!(here, now(0));
                here.retention.retain(
                    cx,
                    &service(n),
                    client(slot),
                    crate::message::Retain::SlowRedo,
                );
            }
            4 => {
                publish(&mut peer, n, slot, 10_000 + step as i64);
                take(&mut here, changes(&mut peer));
            }
            _ => file.extend(saved(&mut here, |_| Request::Edits)),
        }
    }
    file.extend(saved(&mut here, |_| Request::Edits));
    let (mut compacted, mut expected) = (unsaved::compact(&file), snapshot(&mut here));
    compacted.sort();
    expected.sort();
    assert_eq!(compacted, expected);
    let mut older = node();
    reply(&mut older, Request::Departed { peer: Peer::EARLIER, is_gone: true });
    reply(&mut older, Request::Take { peer: Peer::EARLIER, items: file, digests: None });
    for n in 0..4 {
        let [loaded, live] =
            [&older, &here].map(|owner| HashSet::<i32>::from_iter(ports(owner, n)));
        assert_eq!(loaded, live);
    }
}

#[test]
fn too_many_unsaved_changes_require_a_snapshot() {
    let mut here = node();
    assert_eq!(reply(&mut here, Request::Edits), Reply::Done);
    for (changes, is_recorded) in [(UNSAVED_CHANGES_MIN + 1, false), (UNSAVED_CHANGES_MIN, true)] {
        reply(&mut here, Request::Published { from: 0 });
        (1..=changes).for_each(|port| publish(&mut here, 1, 1, port as i64));
        match reply(&mut here, Request::Edits) {
            Reply::Slots { items, next: None } => assert!(is_recorded && items.len() == 1),
            other => assert!(!is_recorded && other == Reply::Done, "{other:?}"),
        }
    }
}

#[test]
fn many_redirected_clients_get_longer_than_the_grace_period() {
    let listed_after = |clients: u32, ms: u64| {
        let rules = Rules { redirect_grace_ms: 100, ..Rules::default() };
        let mut owner = OwnerState::new(Core(0), CORES, 7, rules);
        for n in 0..clients {
            publish(&mut owner, n, n, 80);
            let cx = &mut context!(owner, now(0));
            owner.retention.retain(
                cx,
                &service(n),
                client(n),
                crate::message::Retain::Disconnected,
            );
        }
        (100..=ms)
            .step_by(100)
            .for_each(|ms| owner.retention.expire_retained(&mut context!(owner, now(ms))));
        owner.census().instances
    };
    assert_eq!(listed_after(10, 100), 0);
    assert_eq!(listed_after(1_000, 900), 1_000);
    assert_eq!(listed_after(1_000, 4_000), 0);
}
