mod backlogs;
mod departures;
mod moves;
mod returns;
mod sums;

use super::*;
use crate::distro::link::SlotRange;
use crate::distro::sweep::{Sweep, SweepReport};
use crate::distro::{LiveNodes, Reachability};
use crate::distro::{Request, Route};
use crate::key::{CoreMap, Owner};
use crate::limits::UNSAVED_CHANGES_MIN;
use crate::message::checked_call::InstanceAddr;
use crate::message::{CoreRequest, SubscribeRequest};
use crate::naming::host::{HeartbeatTimes, Host, IdGenerator, Publication};
use crate::naming::rules::NamingSettings;
use crate::owner::OwnerState;
use crate::owner::retention::HANDOVERS_MAX;
use crate::presence::{ClusterState, Reach};
use crate::time::{Lag, Now};
use nacre_proto::naming::Instance;

const CORES: CoreMap = CoreMap { cores: 1 };
const PEER: PeerId = PeerId(1);

fn now(tick_ms: u64) -> Now {
    Now { tick_ms, unix_ms: 1_000 + tick_ms }
}

fn new_cluster_node() -> OwnerState {
    let mut owner = OwnerState::new(Core(0), CORES, 7, NamingSettings::default());
    owner.enable_replication();
    owner
}

fn service(n: u32) -> ServiceKey {
    ServiceKey::from_valid("public", "g", &format!("s{n}"))
}

fn client_key(slot: u32) -> ClientKey {
    ClientKey::Connection { home: Home(Core(0)), slot, generation: 1 }
}

fn publish(owner: &mut OwnerState, n: u32, slot: u32, port: i64) {
    let key = service(n);
    let instance = Instance { ip: Some("10.0.0.1".into()), port, ..Instance::default() };
    let host = Host::new(&instance, &key, &mut IdGenerator::new(Core(0)), now(0));
    owner
        .retention
        .store_local(
            &mut context!(owner, now(0)),
            &key,
            client_key(slot),
            Box::new(Publication::One(host)),
        )
        .unwrap();
}

fn withdraw_instance(owner: &mut OwnerState, n: u32, slot: u32) {
    let id = owner.services.find(&service(n)).unwrap();
    owner.retention.on_withdrawn(&mut context!(owner, now(0)), id, client_key(slot), true);
}

fn take_changes(owner: &mut OwnerState) -> (Items, Option<crate::distro::DigestSpan>) {
    let waiter = Waiter::for_internal_request(Home(Core(0)));
    owner.services.distro_mut().unwrap().request_digest_comparison();
    assert!(
        owner.handle_distro(now(0), Core(0), waiter, Request::Changes, &mut Vec::new()).is_none()
    );
    let mut out = Vec::new();
    owner.drain_distro(now(0), &mut out);
    match out.pop() {
        Some(Effect::CoreReply {
            core_reply: CoreReply::ApiReply { result: answer, .. }, ..
        }) => {
            let CallResult::Distro(reply) = answer else { panic!("{answer:?}") };
            let Reply::Changes { mut items, digests, .. } = *reply else { panic!("{reply:?}") };
            items.retain(|(_, item)| !item::is_broadcast(item));
            (items, digests)
        }
        other => panic!("{other:?}"),
    }
}

fn execute(owner: &mut OwnerState, request: Request) -> Reply {
    let waiter = Waiter::for_internal_request(Home(Core(0)));
    match owner.handle_distro(now(0), Core(0), waiter, request, &mut Vec::new()) {
        Some(CoreReply::ApiReply { result: CallResult::Distro(reply), .. }) => *reply,
        other => panic!("{other:?}"),
    }
}

fn apply(
    owner: &mut OwnerState,
    (items, digests): (Items, Option<crate::distro::DigestSpan>),
) -> Vec<u16> {
    match execute(owner, Request::Apply { peer: PEER, items, digests }) {
        Reply::Applied { mismatched: differ } => differ,
        other => panic!("{other:?}"),
    }
}

fn sweep(owner: &mut OwnerState, peer: PeerId, absent_ms: u64) -> SweepReport {
    let outstanding = owner.services.retained.of_peer(peer) as u32;
    let sweep = Sweep { peer, absent_ms, outstanding };
    owner.retention.sweep(&mut context!(owner, now(absent_ms)), sweep)
}

fn purge(owner: &mut OwnerState, peer: PeerId, slots: Option<SlotRange>) -> Reply {
    let Request::Purge { removal, .. } = Request::purge_previous_run(0) else { unreachable!() };
    execute(owner, Request::Purge { peer, slots, from: 0, removal })
}

fn ports(owner: &OwnerState, n: u32) -> Vec<i32> {
    let hosts = owner.service(&service(n)).map(|service| service.publishers.hosts());
    hosts.into_iter().flatten().map(Host::port).collect()
}

#[test]
fn registrations_and_removals_are_replicated() {
    let (mut local, mut remote) = (new_cluster_node(), new_cluster_node());
    publish(&mut local, 1, 1, 80);
    publish(&mut local, 1, 2, 81);
    assert!(apply(&mut remote, take_changes(&mut local)).is_empty());
    assert_eq!(ports(&remote, 1), [80, 81]);
    publish(&mut local, 1, 1, 90);
    withdraw_instance(&mut local, 1, 2);
    assert!(apply(&mut remote, take_changes(&mut local)).is_empty());
    assert_eq!(ports(&remote, 1), [90]);
    // Changes received from a peer are not sent on.
    assert!(take_changes(&mut remote).0.is_empty());
}

#[test]
fn digests_detect_and_repair_lost_message() {
    let (mut local, mut remote) = (new_cluster_node(), new_cluster_node());
    publish(&mut local, 1, 1, 80);
    publish(&mut local, 2, 1, 80);
    apply(&mut remote, take_changes(&mut local));
    withdraw_instance(&mut local, 1, 1);
    publish(&mut local, 2, 1, 90);
    publish(&mut local, 3, 1, 80);
    let (_, digests) = take_changes(&mut local);
    let mut slots = apply(&mut remote, (Vec::new(), digests.clone()));
    let mut expected: Vec<u16> = (1..=3).map(|n| service(n).slot() as u16).collect();
    slots.sort_unstable();
    expected.sort_unstable();
    assert_eq!(slots, expected);
    let Reply::Slots { items, next: None } =
        execute(&mut local, Request::Slots { slots, after: 0 })
    else {
        panic!("three slots fit into one reply")
    };
    assert!(apply(&mut remote, (items, digests)).is_empty());
    assert_eq!([1, 2, 3].map(|n| ports(&remote, n)), [vec![], vec![90], vec![80]]);
}

#[test]
fn purge_removes_only_clients_of_lost_node() {
    let (mut local, mut remote) = (new_cluster_node(), new_cluster_node());
    publish(&mut local, 1, 1, 80);
    publish(&mut remote, 1, 1, 81);
    apply(&mut remote, take_changes(&mut local));
    assert_eq!(ports(&remote, 1), [81, 80]);
    assert_eq!(purge(&mut remote, PEER, None), Reply::Purged { next: None });
    assert_eq!(ports(&remote, 1), [81]);
    assert_eq!(CORES.owner(&service(1)), Owner(Core(0)));
}

#[test]
fn first_sweep_removes_moved_clients_and_keeps_instances_not_registered_elsewhere() {
    let (mut local, mut remote) = (new_cluster_node(), new_cluster_node());
    publish(&mut local, 1, 1, 80);
    publish(&mut local, 2, 1, 80);
    publish(&mut remote, 2, 7, 80);
    apply(&mut remote, take_changes(&mut local));
    remote.retention.set_departed(PEER, true);
    assert_eq!(sweep(&mut remote, PEER, 0).left, 1);
    assert_eq!([1, 2].map(|n| ports(&remote, n)), [vec![80], vec![80]]);
    let publishers = |n| remote.service(&service(n)).map(|service| service.publishers.len());
    assert_eq!([1, 2].map(publishers), [Some(1), Some(1)]);
}

#[test]
fn services_that_lose_over_half_their_instances_keep_them_longer() {
    let (mut local, mut remote) = (new_cluster_node(), new_cluster_node());
    for number in [1, 2, 3] {
        publish(&mut local, number, number, 80);
    }
    publish(&mut remote, 3, 3, 81);
    apply(&mut remote, take_changes(&mut local));
    remote.retention.set_departed(PEER, true);

    let reports = [14_999, 15_000, 29_999, 30_000].map(|ms| sweep(&mut remote, PEER, ms));
    let counts = reports.map(|it| (it.left, it.deferred_losses, it.sudden_losses));
    assert_eq!(counts, [(3, 0, 0), (2, 2, 0), (2, 0, 0), (0, 0, 2)]);
}

#[test]
fn replicated_change_notifies_subscriber() {
    let (mut local, mut remote) = (new_cluster_node(), new_cluster_node());
    publish(&mut local, 1, 1, 80);
    let waiter = Waiter::for_internal_request(Home(Core(0)));
    let filter = Box::new(crate::naming::view::Filter::all());
    remote.handle(
        now(0),
        Core(0),
        CoreRequest::Subscribe(SubscribeRequest {
            waiter,
            service: service(1),
            filter,
            age_ms: None,
            is_eager: false,
        }),
    );
    apply(&mut remote, take_changes(&mut local));
    let (mut out, mut credit) = (Vec::new(), crate::owner::SendCredit::unbounded(1));
    remote.drain(now(1), &mut credit, &mut out);
    let notified = out.iter().any(|effect| {
        matches!(effect, Effect::CoreReply { core_reply: CoreReply::ViewChanged { .. }, .. })
    });
    assert!(notified, "{out:?}");
}

/// An HTTP client sends its calls to any node; only one node executes them.
#[test]
fn call_is_forwarded_to_responsible_node() {
    let (mut node1, mut node2) = (new_cluster_node(), new_cluster_node());
    let members = |local: u64| Request::Members(LiveNodes { local, nodes: vec![1, 2] });
    execute(&mut node1, members(1));
    execute(&mut node2, members(2));
    let waiter = Waiter::for_ticket(Home(Core(0)), 5);
    let heartbeat = |port: i32| {
        let address = InstanceAddr { ip: "a".into(), port, cluster: "".into() };
        CheckedCall::Heartbeat { service: service(1), address, register: None }
    };
    let port =
        (0..).find(|port| node1.try_forward(now(0), Core(0), waiter, &heartbeat(*port))).unwrap();
    assert!(
        !node2.try_forward(now(0), Core(0), waiter, &heartbeat(port)),
        "node 2 owns the client"
    );
    let mut out = Vec::new();
    assert!(node1.handle_distro(now(0), Core(0), waiter, Request::Changes, &mut out).is_none());
    node1.drain_distro(now(0), &mut out);
    let Some(Effect::CoreReply {
        core_reply: CoreReply::ApiReply { result: response, .. }, ..
    }) = out.pop()
    else {
        panic!("{out:?}")
    };
    let CallResult::Distro(reply) = response else { panic!("{response:?}") };
    let Reply::Changes { calls, .. } = *reply else { panic!("{reply:?}") };
    let [forwarded] = &calls[..] else { panic!("{calls:?}") };
    assert_eq!(forwarded.to, 2);
    let Reply::Executed { response } =
        execute(&mut node2, Request::Execute { from: 1, call: forwarded.bytes.clone() })
    else {
        panic!("expected the call to be executed")
    };
    let answered = Request::CallResponse { call: forwarded.call, response: Some(response) };
    node1.handle_distro(now(0), Core(0), waiter, answered, &mut out);
    node1.drain_distro(now(0), &mut out);
    let response = CoreReply::ApiReply { waiter, result: CallResult::UnknownInstance };
    assert_eq!(out, [Effect::CoreReply { to: Home(Core(0)), core_reply: response }]);
}

#[test]
fn registration_replaces_instance_saved_by_the_previous_server_run() {
    let (mut before, mut restarted) = (new_cluster_node(), new_cluster_node());
    publish(&mut before, 1, 1, 80);
    publish(&mut before, 1, 2, 81);
    let Reply::Slots { items, next: None } = execute(&mut before, Request::Published { from: 0 })
    else {
        panic!("two instances fit into one reply")
    };
    const PREVIOUS_RUN: PeerId = PeerId(0);
    execute(&mut restarted, Request::Departed { peer: PREVIOUS_RUN, is_departed: true });
    execute(&mut restarted, Request::Apply { peer: PREVIOUS_RUN, items, digests: None });
    assert_eq!(ports(&restarted, 1), [80, 81]);
    publish(&mut restarted, 1, 7, 80);
    assert_eq!(ports(&restarted, 1), [81, 80], "the new registration replaces the old");
    execute(&mut restarted, Request::purge_previous_run(0));
    assert_eq!(ports(&restarted, 1), [80]);
}

/// A node dies and another one takes over its clients, whose heartbeats continue.
#[test]
fn heartbeat_is_accepted_after_failover() {
    let (mut local, mut remote) = (new_cluster_node(), new_cluster_node());
    let key = service(1);
    let instance = Instance { ip: Some("10.0.0.1".into()), port: 80, ..Instance::default() };
    let host = Host::new(&instance, &key, &mut IdGenerator::new(Core(0)), now(0));
    let register =
        CheckedCall::Register { service: key.clone(), host, timeouts: HeartbeatTimes::DEFAULT };
    assert_eq!(local.execute(now(0), register), CallResult::Done);
    publish(&mut local, 1, 1, 81);
    let heartbeat = |port: i32| {
        let address = InstanceAddr { ip: "10.0.0.1".into(), port, cluster: "".into() };
        let older = Instance { healthy: false, ..instance.clone() };
        let older = Host::new(&older, &key, &mut IdGenerator::new(Core(0)), now(0));
        let register = (port == 80).then_some((older, HeartbeatTimes::DEFAULT));
        CheckedCall::Heartbeat { service: key.clone(), address, register }
    };
    assert_eq!(remote.execute(now(1), heartbeat(81)), CallResult::UnknownInstance);
    apply(&mut remote, take_changes(&mut local));
    assert!(matches!(remote.execute(now(1), heartbeat(80)), CallResult::Heartbeat { .. }));
    let unknown = remote.execute(now(1), heartbeat(81));
    assert_eq!(unknown, CallResult::UnknownInstance, "port 81 belongs to a gRPC client");
    purge(&mut remote, PEER, None);
    assert_eq!(ports(&remote, 1), [80], "the heartbeat moved the client to this node");
    let own = remote.services.get(remote.services.find(&key).unwrap()).unwrap();
    assert!(own.hosts().all(|host| host.healthy()), "the last registration is kept");
}

fn register_over_http(owner: &mut OwnerState, port: i64, via: Route) {
    let instance = Instance { ip: Some("10.0.0.1".into()), port, ..Instance::default() };
    let host = Host::new(&instance, &service(1), &mut IdGenerator::new(Core(0)), now(0));
    let register =
        CheckedCall::Register { service: service(1), host, timeouts: HeartbeatTimes::DEFAULT };
    assert_eq!(owner.execute_via(now(0), register, via), CallResult::Done);
}

#[test]
fn isolated_node_lists_idle_http_client_without_replicating_it() {
    for (visibility, is_excluded) in
        [(Reach::Isolated, false), (Reach::Fragmented, false), (Reach::Incomplete, true)]
    {
        let (mut local, mut quorum) = (new_cluster_node(), new_cluster_node());
        let conditions = ClusterState {
            visibility,
            is_excluded,
            retention_ms: 180_000,
            ..ClusterState::default()
        };
        let reachability = Reachability { conditions, ..Reachability::default() };
        execute(&mut local, Request::Reachability(reachability));
        register_over_http(&mut local, 80, Route::MULTIPLE_NODES);
        for ms in (1_000..60_000).step_by(1_000) {
            local.handle_timers(now(ms));
        }
        assert_eq!(ports(&local, 1), [80]);
        assert_eq!(
            local.heartbeats.unhealthy_and_removed_counts(),
            (0, 0),
            "the instance stays healthy"
        );
        apply(&mut quorum, take_changes(&mut local));
        assert_eq!(ports(&quorum, 1), [0; 0]);
        execute(&mut local, Request::Reachability(Reachability::default()));
        local.handle_timers(now(63_000));
        assert_eq!(ports(&local, 1), [0; 0]);
    }
}

#[test]
fn slot_purge_removes_only_the_peers_instances_and_triggers_repair() {
    let (mut local, mut remote) = (new_cluster_node(), new_cluster_node());
    publish(&mut local, 1, 1, 80);
    publish(&mut local, 2, 1, 81);
    publish(&mut remote, 1, 1, 82);
    apply(&mut remote, take_changes(&mut local));
    let slot = service(1).slot() as u16;
    purge(&mut remote, PEER, Some(SlotRange { first: slot, end: slot + 1 }));
    assert_eq!([ports(&remote, 1), ports(&remote, 2)], [[82], [81]]);
    assert_eq!(apply(&mut remote, take_changes(&mut local)), [slot]);
}

/// Returns a node whose peer has dropped `clients` HTTP clients without deregistering them.
fn node_after_handover(clients: usize, timeout_ms: u64) -> OwnerState {
    let (mut local, mut remote) = (new_cluster_node(), new_cluster_node());
    for port in 1..=clients as i64 {
        let timeout = timeout_ms.to_string();
        let metadata = [("preserved.heart.beat.timeout", &*timeout)].into_iter().collect();
        let instance =
            Instance { ip: Some("10.0.0.1".into()), port, metadata, ..Instance::default() };
        let host = Host::new(&instance, &service(1), &mut IdGenerator::new(Core(0)), now(0));
        let timeouts = host.heartbeat_times();
        let register = CheckedCall::Register { service: service(1), host, timeouts };
        assert_eq!(local.execute(now(0), register), CallResult::Done);
    }
    apply(&mut remote, take_changes(&mut local));
    apply(&mut remote, (vec![(service(1).slot() as u16, item::encode_full_slot(0).into())], None));
    remote
}

#[test]
fn client_handover_waits_for_heartbeat_timeout_while_a_member_is_unreachable() {
    for (timeout_ms, expected_ms) in [(3_000, 8_000), (15_000, 15_000), (25_000, 25_000)] {
        let mut owner = node_after_handover(1, timeout_ms);
        let visibility = Reach::MemberUnreachable;
        let conditions =
            ClusterState { visibility, retention_ms: 180_000, ..ClusterState::default() };
        let reachability = Reachability { conditions, ..Reachability::default() };
        execute(&mut owner, Request::Reachability(reachability));
        let removed_ms = (0..60_000).step_by(500).find(|ms| {
            owner.handle_timers(now(*ms));
            ports(&owner, 1).is_empty()
        });
        assert_eq!(removed_ms, Some(expected_ms));
    }
}

#[test]
fn handed_over_clients_beyond_the_limit_are_removed_immediately() {
    assert_eq!(ports(&node_after_handover(HANDOVERS_MAX + 1, 15_000), 1).len(), HANDOVERS_MAX);
}

#[test]
fn long_stall_does_not_revive_http_clients_removed_by_the_quorum() {
    for (gap_ms, replicated) in [(19_999, vec![80, 81]), (20_000, vec![81])] {
        let (mut stalled, mut quorum) = (new_cluster_node(), new_cluster_node());
        register_over_http(&mut stalled, 80, Route::MULTIPLE_NODES);
        register_over_http(&mut stalled, 81, Route::DIRECT);
        stalled.on_lag(now(gap_ms), Lag::stall(gap_ms));
        apply(&mut quorum, take_changes(&mut stalled));
        assert_eq!(HashSet::<i32>::from_iter(ports(&quorum, 1)), HashSet::from_iter(replicated));
        assert_eq!(ports(&stalled, 1).len(), 2);
    }
}

#[test]
fn process_stall_restarts_the_cleanup_grace_period() {
    let mut leader = new_cluster_node();
    execute(&mut leader, Request::Reachability(Reachability::default()));
    leader.on_lag(now(9_000), Lag::stall(2_000));
    assert_eq!(leader.log.cleanup_since_ms(), Some(9_000));
}

#[test]
fn starting_node_adopts_revision_from_peer_with_fast_clock() {
    let mut starting = new_cluster_node();
    publish(&mut starting, 1, 1, 80);
    let revision = now(8 * 3_600_000).unix_ms;
    apply(&mut starting, (vec![(0, item::encode_revision(revision).into())], None));
    assert!(starting.service(&service(1)).is_some_and(|service| service.revision > revision));
}

fn subscribe(
    owner: &mut OwnerState,
    at_ms: u64,
    age_ms: u32,
) -> std::sync::Arc<crate::naming::view::View> {
    let waiter = Waiter::for_internal_request(Home(Core(0)));
    let (filter, age_ms) = (Box::new(crate::naming::view::Filter::all()), Some(age_ms));
    let request = CoreRequest::Subscribe(SubscribeRequest {
        waiter,
        service: service(1),
        filter,
        age_ms,
        is_eager: false,
    });
    match owner.handle(now(at_ms), Core(0), request) {
        CoreReply::Subscribed { view, .. } => view,
        other => panic!("{other:?}"),
    }
}

#[test]
fn new_subscriber_gets_a_higher_revision_while_peers_lists_may_differ() {
    let mut owner = new_cluster_node();
    publish(&mut owner, 1, 1, 80);
    let first = subscribe(&mut owner, 10_000, 0);
    assert!(first.revision < now(10).unix_ms, "nothing is rebuilt in a healthy cluster");

    let reachability = Reachability { peers_may_differ: true, ..Reachability::default() };
    execute(&mut owner, Request::Reachability(reachability));
    let raised = subscribe(&mut owner, 20_000, 2_000);
    assert_eq!((raised.revision, raised.len()), (now(20_000).unix_ms, 1));
    let shared = subscribe(&mut owner, 21_000, 2_000);
    assert!(std::sync::Arc::ptr_eq(&raised, &shared), "it connected before the new revision");
    assert_eq!(subscribe(&mut owner, 22_000, 1_000).revision, now(22_000).unix_ms);

    let ahead = now(3_600_000).unix_ms;
    owner.set_revision_floor(ahead);
    assert!(subscribe(&mut owner, 23_000, 2_000).revision > ahead, "a peer's clock is ahead");
    assert!(subscribe(&mut owner, 33_000, 2_000).revision > ahead + 5_000, "and keeps running");
}

#[test]
fn revision_is_raised_while_peers_may_still_list_a_linked_source() {
    use crate::config::sharing::record::{Edit, Kind, Side};
    use crate::durable::sharing::{edit_command, examples};
    let tables = std::sync::Arc::<crate::config::table::Tables>::default();
    let mut state = crate::durable::state::ReplicatedState::new(tables.clone());
    let mut owner = new_cluster_node();
    owner.set_tables(tables);
    let mut edit = |owner: &mut OwnerState, at_ms, edit| {
        state.apply(1, &edit_command(None, edit), &mut Vec::new());
        state.swap_tables();
        owner.sync_replicated_state(now(at_ms));
    };
    let header = |group| examples::header(Kind::Service, ["public", "rule", group, "*"]);
    edit(&mut owner, 0, examples::put_export_edit(header("base"), &["public"]));
    let link = examples::link(header("g"), &[["public", "base"]]);
    edit(&mut owner, 0, Edit::PutLink { link });
    publish(&mut owner, 1, 1, 80);
    // For 30 s after the registration, another node may still list the linked source.
    for (at_ms, revised_ms) in [(20_000, 20_000), (60_000, 60_000), (70_000, 60_000)] {
        assert_eq!(subscribe(&mut owner, at_ms, 0).revision, now(revised_ms).unix_ms);
    }
    let (namespace, name) = ("public".into(), "rule".into());
    edit(&mut owner, 80_000, Edit::Delete { side: Side::Link, namespace, name });
    for at_ms in [90_000, 100_000] {
        assert_eq!(subscribe(&mut owner, at_ms, 0).revision, now(90_000).unix_ms);
    }
}

#[test]
fn isolated_node_keeps_the_revision_while_a_provider_reconnects() {
    let mut owner = new_cluster_node();
    publish(&mut owner, 1, 1, 80);
    let mut reachability = Reachability::default();
    reachability.conditions.visibility = Reach::Isolated;
    execute(&mut owner, Request::Reachability(reachability));
    let before = subscribe(&mut owner, 40_000, 0).revision;
    publish(&mut owner, 1, 2, 80);
    withdraw_instance(&mut owner, 1, 1);
    assert_eq!(subscribe(&mut owner, 41_000, 0).revision, before);
    withdraw_instance(&mut owner, 1, 2);
    assert!(subscribe(&mut owner, 42_000, 0).revision > before);
}

#[test]
fn isolated_node_raises_an_old_revision_only_after_the_partition_ends() {
    let mut owner = new_cluster_node();
    publish(&mut owner, 1, 1, 80);
    let mut reachability = Reachability { peers_may_differ: true, ..Reachability::default() };
    reachability.conditions.visibility = Reach::Isolated;
    execute(&mut owner, Request::Reachability(reachability));
    let raised = subscribe(&mut owner, 10_000, 0).revision;
    assert_eq!(raised, now(10_000).unix_ms, "the client may have missed a recent change");
    assert_eq!(subscribe(&mut owner, 40_000, 0).revision, raised);
    owner.tick(now(600_000));
    execute(&mut owner, Request::Reachability(Reachability::default()));
    owner.tick(now(603_000));
    assert_eq!(owner.service(&service(1)).unwrap().revision, raised, "retention is still ending");
    owner.tick(now(604_000));
    assert_eq!(owner.service(&service(1)).unwrap().revision, now(604_000).unix_ms);
}

fn read_all_pages(owner: &mut OwnerState, request: impl Fn(u32) -> Request) -> Items {
    let (mut all, mut next) = (Items::new(), Some(0));
    while let Some(from) = next {
        let Reply::Slots { items, next: rest } = execute(owner, request(from)) else {
            panic!("the changes were recorded")
        };
        all.extend(items);
        next = rest;
    }
    all
}

/// Older releases load the `instances` file without compacting it, and must get the same result.
#[test]
fn snapshot_plus_saved_changes_equals_a_later_snapshot() {
    let (mut local, mut peer) = (new_cluster_node(), new_cluster_node());
    let snapshot =
        |owner: &mut OwnerState| read_all_pages(owner, |from| Request::Published { from });
    (0..4).for_each(|n| publish(&mut local, n, 0, 1));
    let mut file = snapshot(&mut local);
    for step in 0..2_000 {
        let random = crate::key::splitmix64(step);
        let (n, slot) = (random as u32 % 4, (random >> 8) as u32 % 8);
        match (random >> 16) % 6 {
            0 | 1 => publish(&mut local, n, slot, 2 + step as i64),
            2 => withdraw_instance(&mut local, n, slot),
            3 => {
                let cx = &mut context!(local, now(0));
                local.retention.retain(
                    cx,
                    &service(n),
                    client_key(slot),
                    crate::message::RetainReason::SlowRedo,
                );
            }
            4 => {
                publish(&mut peer, n, slot, 10_000 + step as i64);
                apply(&mut local, take_changes(&mut peer));
            }
            _ => file.extend(read_all_pages(&mut local, |_| Request::Edits)),
        }
    }
    file.extend(read_all_pages(&mut local, |_| Request::Edits));
    let (mut compacted, mut expected) = (unsaved::compact_items(&file), snapshot(&mut local));
    compacted.sort();
    expected.sort();
    assert_eq!(compacted, expected);
    let mut older = new_cluster_node();
    execute(&mut older, Request::Departed { peer: PeerId::PREVIOUS_RUN, is_departed: true });
    execute(&mut older, Request::Apply { peer: PeerId::PREVIOUS_RUN, items: file, digests: None });
    for n in 0..4 {
        let [loaded, live] =
            [&older, &local].map(|owner| HashSet::<i32>::from_iter(ports(owner, n)));
        assert_eq!(loaded, live);
    }
}

#[test]
fn too_many_unsaved_changes_require_a_snapshot() {
    let mut local = new_cluster_node();
    assert_eq!(execute(&mut local, Request::Edits), Reply::Done);
    for (count, is_recorded) in [(UNSAVED_CHANGES_MIN + 1, false), (UNSAVED_CHANGES_MIN, true)] {
        execute(&mut local, Request::Published { from: 0 });
        (1..=count).for_each(|port| publish(&mut local, 1, 1, port as i64));
        match execute(&mut local, Request::Edits) {
            Reply::Slots { items, next: None } => assert!(is_recorded && items.len() == 1),
            other => assert!(!is_recorded && other == Reply::Done, "{other:?}"),
        }
    }
}

#[test]
fn redirect_grace_period_is_extended_when_many_clients_are_redirected() {
    let listed_after = |clients: u32, ms: u64| {
        let rules = NamingSettings { redirect_grace_ms: 100, ..NamingSettings::default() };
        let mut owner = OwnerState::new(Core(0), CORES, 7, rules);
        for n in 0..clients {
            publish(&mut owner, n, n, 80);
            let cx = &mut context!(owner, now(0));
            owner.retention.retain(
                cx,
                &service(n),
                client_key(n),
                crate::message::RetainReason::Disconnected,
            );
        }
        (100..=ms).step_by(100).for_each(|ms| _ = owner.handle_timers(now(ms)));
        owner.service_counts().instances
    };
    assert_eq!(listed_after(10, 100), 0);
    assert_eq!(listed_after(1_000, 900), 1_000);
    assert_eq!(listed_after(1_000, 4_000), 0);
}
