use super::*;
use crate::distro::item::{self, Items, Origin};
use crate::distro::limits::HANDOVER_MS;
use crate::distro::{Members, Reply, Request};
use crate::key::{Core, Home, Map};
use crate::message::CoreReply;
use crate::message::answer::Answer;
use crate::message::checked_call::CheckedCall;
use crate::message::effect::Effect;
use crate::message::waiter::Waiter;
use crate::naming::host::Ids;
use crate::naming::rules::Rules;
use crate::owner::OwnerState;
use crate::time::Now;
use nacre_proto::naming::Instance;

const IP: &str = "10.0.0.1";

fn now(tick_ms: u64) -> Now {
    Now { tick_ms, unix_ms: 1_000_000 + tick_ms }
}

fn service() -> ServiceKey {
    ServiceKey::from_valid("public", "g", "orders")
}

/// A single-core node that knows no peers, and so owns all clients.
fn node(own: u64) -> OwnerState {
    let mut owner = OwnerState::new(Core(0), Map { cores: 1 }, own, Rules::default());
    owner.replicate();
    ask(&mut owner, 0, Request::Members(Members { own, nodes: vec![own] }));
    owner
}

fn ask(owner: &mut OwnerState, at_ms: u64, request: Request) -> Option<CoreReply> {
    let waiter = Waiter::nobody(Home(Core(0)));
    owner.distro(now(at_ms), Core(0), waiter, request, &mut Vec::new())
}

/// A host at the client's address, with a label that distinguishes its registrations.
fn host(word: &str) -> Host {
    let cluster_name = Some(word.to_owned().into());
    let instance = Instance { ip: Some(IP.into()), port: 80, cluster_name, ..Instance::default() };
    Host::new(&instance, &service(), &mut Ids::new(Core(0)), now(0))
}

fn register(owner: &mut OwnerState, at_ms: u64, word: &str) {
    let call =
        CheckedCall::Register { service: service(), host: host(word), beats: Beats::DEFAULT };
    assert_eq!(owner.open(now(at_ms), call), Answer::Done);
}

fn address() -> Place {
    Place { ip: IP.into(), port: 80, cluster: "".into() }
}

fn beat(owner: &mut OwnerState, at_ms: u64) {
    let call = CheckedCall::Beat { service: service(), address: address(), register: None };
    assert!(matches!(owner.open(now(at_ms), call), Answer::Beaten { .. }));
}

fn deregister(owner: &mut OwnerState, at_ms: u64) {
    let call = CheckedCall::Deregister { service: service(), address: address() };
    assert_eq!(owner.open(now(at_ms), call), Answer::Done);
}

/// A node's changes since the last call.
fn news(owner: &mut OwnerState, at_ms: u64) -> Items {
    assert!(ask(owner, at_ms, Request::Compare).is_some());
    assert!(ask(owner, at_ms, Request::Changes).is_none());
    let mut out = Vec::new();
    owner.drain_distro(now(at_ms), &mut out);
    let Some(Effect::CoreReply { core_reply: CoreReply::Opened { answer, .. }, .. }) = out.pop()
    else {
        panic!("{out:?}")
    };
    let Answer::Distro(reply) = answer else { panic!("{answer:?}") };
    let Reply::Changes { items, .. } = *reply else { panic!("{reply:?}") };
    items
}

fn tell(owner: &mut OwnerState, at_ms: u64, from: u8, items: &Items) {
    let request = Request::Take { peer: Peer(from), items: items.clone(), digests: None };
    ask(owner, at_ms, request).expect("a reply");
}

fn words(owner: &OwnerState) -> Vec<String> {
    let service = owner.service(&service());
    let hosts = service.into_iter().flat_map(|service| service.publishers.hosts());
    hosts.map(|host| host.cluster().to_owned()).collect()
}

/// Three nodes that know the client's first registration, made at the first one.
fn three() -> [OwnerState; 3] {
    let mut nodes = [node(1), node(2), node(3)];
    register(&mut nodes[0], 0, "first");
    let first = news(&mut nodes[0], 0);
    nodes[1..].iter_mut().for_each(|node| tell(node, 1, 1, &first));
    nodes
}

/// Each node sends its changes to all others, in this order, until none are left.
fn exchange(nodes: &mut [OwnerState; 3], at_ms: u64, order: [usize; 3]) {
    for _ in 0..4 {
        for from in order {
            let items = news(&mut nodes[from], at_ms);
            for to in (0..3).filter(|to| *to != from) {
                tell(&mut nodes[to], at_ms, from as u8 + 1, &items);
            }
        }
    }
}

const ORDERS: [[usize; 3]; 6] = [[0, 1, 2], [0, 2, 1], [1, 0, 2], [1, 2, 0], [2, 0, 1], [2, 1, 0]];

/// The owner of an instance registers it again, while a late heartbeat reaches a node that has not
/// seen this and takes the client over with stale data.
#[test]
fn a_late_heartbeat_brings_nothing_older_back() {
    for order in ORDERS {
        for (registers, beats) in [(0, 1), (1, 0), (1, 2), (2, 1)] {
            let mut nodes = three();
            register(&mut nodes[registers], 1_000, "second");
            beat(&mut nodes[beats], 1_200);
            exchange(&mut nodes, 1_300, order);
            assert_eq!(nodes.each_ref().map(words), [["second"]; 3], "{order:?}, {registers}");
            let keeps = nodes.iter().filter(|node| !node.heartbeats().is_empty()).count();
            assert_eq!(keeps, 1, "one node waits for its heartbeats");
        }
    }
}

/// The first node's clock is an hour ahead. The last node has seen its clock, but not yet its
/// registration.
#[test]
fn the_latest_counts_though_clocks_disagree() {
    let mut nodes = [node(1), node(2), node(3)];
    register(&mut nodes[0], 3_600_000, "first");
    let items = news(&mut nodes[0], 3_600_001);
    let shown: Items = items.iter().filter(|(_, item)| item::is_for_all(item)).cloned().collect();
    assert!(!shown.is_empty());
    tell(&mut nodes[2], 1, 1, &shown);
    register(&mut nodes[2], 2, "second");
    tell(&mut nodes[2], 3, 1, &items);
    exchange(&mut nodes, 3_600_100, [0, 1, 2]);
    assert_eq!(nodes.each_ref().map(words), [["second"]; 3]);
}

#[test]
fn what_was_registered_last_counts_though_it_was_there_before() {
    let mut nodes = three();
    register(&mut nodes[1], 1_000, "second");
    register(&mut nodes[0], 2_000, "first");
    exchange(&mut nodes, 2_100, [1, 0, 2]);
    assert_eq!(nodes.each_ref().map(words), [["first"]; 3]);
}

#[test]
fn a_late_heartbeat_brings_back_nothing_that_was_deregistered() {
    for order in ORDERS {
        let mut nodes = three();
        beat(&mut nodes[1], 1_000);
        deregister(&mut nodes[2], 1_100);
        exchange(&mut nodes, 1_200, order);
        assert!(nodes.iter().all(|node| words(node).is_empty()), "{order:?}");
        register(&mut nodes[0], 1_300, "again");
        exchange(&mut nodes, 1_400, order);
        assert_eq!(nodes.each_ref().map(words), [["again"]; 3], "{order:?}");
    }
}

/// The third node learns that the first has dropped the instance before it learns that the second
/// has it.
#[test]
fn an_instance_that_moves_is_shown_all_the_time() {
    let mut nodes = three();
    beat(&mut nodes[1], 1_000);
    let moved = news(&mut nodes[1], 1_000);
    tell(&mut nodes[0], 1_001, 2, &moved);
    let nothing = (service().slot() as u16, item::whole(0).into());
    tell(&mut nodes[2], 1_002, 1, &vec![nothing]);
    assert_eq!(words(&nodes[2]), ["first"]);
    let mut forgotten = three();
    tell(&mut nodes[2], 1_003, 2, &moved);
    nodes[2].tick(now(1_003 + HANDOVER_MS));
    assert_eq!(words(&nodes[2]), ["first"], "it is with the second one");

    let nothing = (service().slot() as u16, item::whole(0).into());
    tell(&mut forgotten[2], 1_002, 1, &vec![nothing]);
    forgotten[2].tick(now(1_001 + HANDOVER_MS));
    assert_eq!(words(&forgotten[2]), ["first"]);
    forgotten[2].tick(now(1_002 + HANDOVER_MS));
    assert!(words(&forgotten[2]).is_empty(), "it is nowhere");
}

#[test]
fn an_instance_without_heartbeats_ends_everywhere_at_once() {
    let mut nodes = three();
    nodes[0].handle_timers(now(60_000));
    exchange(&mut nodes, 60_001, [0, 1, 2]);
    assert!(nodes.iter().all(|node| words(node).is_empty()));
}

/// Older versions do not key clients by their registration time.
#[test]
fn an_older_node_has_what_it_is_responsible_for() {
    let client = Origin { core: ClientKey::HEARTBEATS, slot: 7, generation: 9 };
    let item = item::put(&service(), client, 3, &Publication::One(host("older")));
    let items = vec![(service().slot() as u16, item.into())];
    for is_its in [false, true] {
        let members = |other| Members { own: 1, nodes: vec![1, other] };
        let mut all = (2..).map(members);
        let members = all.find(|members| members.other(IP, 80).is_some() == is_its);
        let mut here = node(1);
        ask(&mut here, 0, Request::Members(members.expect("one of many")));
        register(&mut here, 0, "here");
        tell(&mut here, 1, 1, &items);
        let expected = if is_its { vec!["older"] } else { vec!["here", "older"] };
        assert_eq!(words(&here), expected);
    }
}
