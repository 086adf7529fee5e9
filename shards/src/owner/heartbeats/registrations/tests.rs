use super::*;
use crate::distro::item::{self, Items};
use crate::distro::{LiveNodes, Reply, Request};
use crate::key::{Core, CoreMap, Home};
use crate::message::CoreReply;
use crate::message::checked_call::CheckedCall;
use crate::message::effect::Effect;
use crate::message::result::CallResult;
use crate::message::waiter::Waiter;
use crate::naming::host::IdGenerator;
use crate::naming::rules::NamingSettings;
use crate::owner::OwnerState;
use crate::presence::limits::HANDOVER_MS;
use crate::time::{Lag, Now};
use nacre_proto::naming::Instance;
use nacre_proto::text::Pairs;

const IP: &str = "10.0.0.1";

fn now(tick_ms: u64) -> Now {
    Now { tick_ms, unix_ms: 1_000_000 + tick_ms }
}

fn service() -> ServiceKey {
    ServiceKey::from_valid("public", "g", "orders")
}

/// A single-core node that knows no peers, and so owns all clients.
fn new_node(id: u64) -> OwnerState {
    let mut owner = OwnerState::new(Core(0), CoreMap { cores: 1 }, id, NamingSettings::default());
    owner.enable_replication();
    send_distro_request(&mut owner, 0, Request::Members(LiveNodes { local: id, nodes: vec![id] }));
    owner
}

fn send_distro_request(owner: &mut OwnerState, at_ms: u64, request: Request) -> Option<CoreReply> {
    let waiter = Waiter::for_internal_request(Home(Core(0)));
    owner.handle_distro(now(at_ms), Core(0), waiter, request, &mut Vec::new())
}

fn host(label: &str) -> Host {
    let cluster_name = Some(label.to_owned().into());
    let instance = Instance { ip: Some(IP.into()), port: 80, cluster_name, ..Instance::default() };
    Host::new(&instance, &service(), &mut IdGenerator::new(Core(0)), now(0))
}

fn register(owner: &mut OwnerState, at_ms: u64, label: &str) {
    let call = CheckedCall::Register {
        service: service(),
        host: host(label),
        timeouts: HeartbeatTimes::DEFAULT,
    };
    assert_eq!(owner.execute(now(at_ms), call), CallResult::Done);
}

fn sample_address() -> InstanceAddr {
    InstanceAddr { ip: IP.into(), port: 80, cluster: "".into() }
}

fn send_heartbeat(owner: &mut OwnerState, at_ms: u64) {
    let call =
        CheckedCall::Heartbeat { service: service(), address: sample_address(), register: None };
    assert!(matches!(owner.execute(now(at_ms), call), CallResult::Heartbeat { .. }));
}

fn deregister(owner: &mut OwnerState, at_ms: u64) {
    let call = CheckedCall::Deregister { service: service(), address: sample_address() };
    assert_eq!(owner.execute(now(at_ms), call), CallResult::Done);
}

fn take_changes(owner: &mut OwnerState, at_ms: u64) -> Items {
    assert!(send_distro_request(owner, at_ms, Request::Compare).is_some());
    assert!(send_distro_request(owner, at_ms, Request::Changes).is_none());
    let mut out = Vec::new();
    owner.drain_distro(now(at_ms), &mut out);
    let Some(Effect::CoreReply { core_reply: CoreReply::ApiReply { result: answer, .. }, .. }) =
        out.pop()
    else {
        panic!("{out:?}")
    };
    let CallResult::Distro(reply) = answer else { panic!("{answer:?}") };
    let Reply::Changes { items, .. } = *reply else { panic!("{reply:?}") };
    items
}

fn apply_peer_changes(owner: &mut OwnerState, at_ms: u64, from: u8, items: &Items) {
    let request =
        Request::Apply { peer: crate::key::PeerId(from), items: items.clone(), digests: None };
    send_distro_request(owner, at_ms, request).expect("a reply");
}

fn instance_labels(owner: &OwnerState) -> Vec<String> {
    let service = owner.service(&service());
    let hosts = service.into_iter().flat_map(|service| service.publishers.hosts());
    hosts.map(|host| host.cluster().to_owned()).collect()
}

/// Creates three nodes, registers the client on the first, and replicates that to the others.
fn three_nodes() -> [OwnerState; 3] {
    let mut nodes = [new_node(1), new_node(2), new_node(3)];
    register(&mut nodes[0], 0, "first");
    let first = take_changes(&mut nodes[0], 0);
    nodes[1..].iter_mut().for_each(|node| apply_peer_changes(node, 1, 1, &first));
    nodes
}

/// Replicates all changes between the nodes until they converge. Nodes send in the given `order`.
fn exchange_changes(nodes: &mut [OwnerState; 3], at_ms: u64, order: [usize; 3]) {
    for _ in 0..4 {
        for from in order {
            let items = take_changes(&mut nodes[from], at_ms);
            for to in (0..3).filter(|to| *to != from) {
                apply_peer_changes(&mut nodes[to], at_ms, from as u8 + 1, &items);
            }
        }
    }
}

const ORDERS: [[usize; 3]; 6] = [[0, 1, 2], [0, 2, 1], [1, 0, 2], [1, 2, 0], [2, 0, 1], [2, 1, 0]];

#[test]
fn takeover_of_an_unchanged_instance_keeps_the_revision() {
    let mut nodes = three_nodes();
    let revisions = |nodes: &[OwnerState; 3]| {
        nodes.each_ref().map(|node| node.service(&service()).expect("a service").revision)
    };
    let before = revisions(&nodes);
    send_heartbeat(&mut nodes[1], 1_000);
    exchange_changes(&mut nodes, 1_100, [1, 0, 2]);
    assert_eq!(nodes.each_ref().map(|node| node.heartbeats().is_empty()), [true, false, true]);
    assert_eq!(revisions(&nodes), before);
}

/// A client re-registers on one node, while a late heartbeat makes another node take the client
/// over with stale data.
#[test]
fn late_heartbeat_does_not_restore_stale_data() {
    for order in ORDERS {
        for (registers, heartbeats_to) in [(0, 1), (1, 0), (1, 2), (2, 1)] {
            let mut nodes = three_nodes();
            register(&mut nodes[registers], 1_000, "second");
            send_heartbeat(&mut nodes[heartbeats_to], 1_200);
            exchange_changes(&mut nodes, 1_300, order);
            assert_eq!(
                nodes.each_ref().map(instance_labels),
                [["second"]; 3],
                "{order:?}, {registers}"
            );
            let tracking = nodes.iter().filter(|node| !node.heartbeats().is_empty()).count();
            assert_eq!(tracking, 1, "one node waits for its heartbeats");
        }
    }
}

/// Node 1's clock is an hour ahead. Node 3 has received that clock, but not node 1's registration.
#[test]
fn latest_registration_wins_despite_clock_skew() {
    let mut nodes = [new_node(1), new_node(2), new_node(3)];
    register(&mut nodes[0], 3_600_000, "first");
    let items = take_changes(&mut nodes[0], 3_600_001);
    let broadcasts: Items =
        items.iter().filter(|(_, item)| item::is_broadcast(item)).cloned().collect();
    assert!(!broadcasts.is_empty());
    apply_peer_changes(&mut nodes[2], 1, 1, &broadcasts);
    register(&mut nodes[2], 2, "second");
    apply_peer_changes(&mut nodes[2], 3, 1, &items);
    exchange_changes(&mut nodes, 3_600_100, [0, 1, 2]);
    assert_eq!(nodes.each_ref().map(instance_labels), [["second"]; 3]);
}

#[test]
fn latest_registration_wins_even_if_it_repeats_the_old_values() {
    let mut nodes = three_nodes();
    register(&mut nodes[1], 1_000, "second");
    register(&mut nodes[0], 2_000, "first");
    exchange_changes(&mut nodes, 2_100, [1, 0, 2]);
    assert_eq!(nodes.each_ref().map(instance_labels), [["first"]; 3]);
}

/// Node 1 is paused while its client restarts, and then finds the same registration in its socket.
#[test]
fn repeated_registration_outlives_a_deregistration_that_its_node_has_missed() {
    for order in ORDERS {
        let mut nodes = three_nodes();
        deregister(&mut nodes[1], 1_000);
        register(&mut nodes[0], 2_000, "first");

        exchange_changes(&mut nodes, 2_100, order);
        nodes.iter_mut().for_each(|node| node.tick(now(2_100 + HANDOVER_MS)));
        assert_eq!(nodes.each_ref().map(instance_labels), [["first"]; 3], "{order:?}");
    }
}

#[test]
fn late_heartbeat_does_not_undo_deregistration() {
    for order in ORDERS {
        let mut nodes = three_nodes();
        send_heartbeat(&mut nodes[1], 1_000);
        deregister(&mut nodes[2], 1_100);
        exchange_changes(&mut nodes, 1_200, order);
        assert!(nodes.iter().all(|node| instance_labels(node).is_empty()), "{order:?}");
        register(&mut nodes[0], 1_300, "again");
        exchange_changes(&mut nodes, 1_400, order);
        assert_eq!(nodes.each_ref().map(instance_labels), [["again"]; 3], "{order:?}");
    }
}

/// Node 3 receives node 1's removal of the instance before node 2's takeover of it.
#[test]
fn instance_stays_listed_while_moving_between_nodes() {
    let mut nodes = three_nodes();
    send_heartbeat(&mut nodes[1], 1_000);
    let moved = take_changes(&mut nodes[1], 1_000);
    apply_peer_changes(&mut nodes[0], 1_001, 2, &moved);
    let nothing = (service().slot() as u16, item::encode_full_slot(0).into());
    apply_peer_changes(&mut nodes[2], 1_002, 1, &vec![nothing]);
    assert_eq!(instance_labels(&nodes[2]), ["first"]);
    let mut unreported = three_nodes();
    apply_peer_changes(&mut nodes[2], 1_003, 2, &moved);
    nodes[2].handle_timers(now(1_100 + HANDOVER_MS));
    assert_eq!(instance_labels(&nodes[2]), ["first"], "the second node owns the instance");

    let nothing = (service().slot() as u16, item::encode_full_slot(0).into());
    apply_peer_changes(&mut unreported[2], 1_002, 1, &vec![nothing]);
    unreported[2].handle_timers(now(1_001 + HANDOVER_MS));
    assert_eq!(instance_labels(&unreported[2]), ["first"]);
    unreported[2].handle_timers(now(1_100 + HANDOVER_MS));
    assert!(instance_labels(&unreported[2]).is_empty(), "no node has reported the instance");
}

#[test]
fn client_that_was_told_to_wait_outlives_its_short_timeouts_once() {
    let timeouts = HeartbeatTimes { interval_ms: 1_000, timeout_ms: 3_000, delete_ms: 3_000 };
    let removed_ms = |was_unknown: bool, heartbeat_ms: Option<u64>| {
        let mut node = new_node(1);
        if was_unknown {
            let (service, address) = (service(), sample_address());
            let call = CheckedCall::Heartbeat { service, address, register: None };
            assert_eq!(node.execute(now(0), call), CallResult::UnknownInstance);
        }

        let metadata = [
            ("preserved.heart.beat.interval", "1000"),
            ("preserved.heart.beat.timeout", "3000"),
            ("preserved.ip.delete.timeout", "3000"),
        ];
        let metadata = Pairs(metadata.map(|(key, value)| (key.into(), value.into())).into());
        let instance = Instance { ip: Some(IP.into()), port: 80, metadata, ..Instance::default() };
        let host = Host::new(&instance, &service(), &mut IdGenerator::new(Core(0)), now(0));
        node.execute(now(0), CheckedCall::Register { service: service(), host, timeouts });

        (0..20_000).step_by(500).find(|at_ms| {
            if heartbeat_ms == Some(*at_ms) {
                send_heartbeat(&mut node, *at_ms);
            }
            node.handle_timers(now(*at_ms));
            instance_labels(&node).is_empty()
        })
    };

    assert_eq!(removed_ms(false, None), Some(3_500));
    assert_eq!(removed_ms(true, None), Some(7_500));
    assert_eq!(removed_ms(true, Some(5_000)), Some(8_500));
    assert_eq!(removed_ms(true, Some(3_500)), Some(7_000));
}

#[test]
fn an_overload_suspends_a_heartbeat_timeout_but_short_delays_only_extend_it() {
    for (lag_ms, expected_ms) in [(3_000, 329_000..332_000), (600, 38_000..39_000)] {
        let mut node = new_node(1);
        register(&mut node, 0, "first");

        let removed_ms = (0..400_000).step_by(100).find(|at_ms| {
            let is_behind = (10_000..310_000).contains(at_ms);
            node.on_lag(now(*at_ms), if is_behind { Lag::behind(lag_ms) } else { Lag::NONE });
            node.handle_timers(now(*at_ms));
            instance_labels(&node).is_empty()
        });
        assert!(removed_ms.is_some_and(|ms| expected_ms.contains(&ms)), "{removed_ms:?}");
    }
}

#[test]
fn expired_instance_is_removed_on_all_nodes() {
    let mut nodes = three_nodes();
    nodes[0].handle_timers(now(60_000));
    exchange_changes(&mut nodes, 60_001, [0, 1, 2]);
    assert!(nodes.iter().all(|node| instance_labels(node).is_empty()));
}
