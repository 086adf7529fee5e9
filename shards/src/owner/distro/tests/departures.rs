//! The clients of a node that has departed, hangs or has restarted.

use super::*;
use crate::message::RetainReason;
use crate::presence::limits::RETENTION_REPORT_MS;

fn heartbeat(port: i32) -> CheckedCall {
    let address = InstanceAddr { ip: "10.0.0.1".into(), port, cluster: "".into() };
    CheckedCall::Heartbeat { service: service(1), address, register: None }
}

fn is_known(owner: &mut OwnerState, port: i32, now_ms: u64) -> bool {
    matches!(owner.execute(now(now_ms), heartbeat(port)), CallResult::Heartbeat { .. })
}

/// Returns the port and health of each instance, in ascending order.
fn health(owner: &OwnerState) -> Vec<(i32, bool)> {
    let hosts = owner.service(&service(1)).into_iter().flat_map(|it| it.publishers.hosts());
    let mut health = Vec::from_iter(hosts.map(|host| (host.port(), host.healthy())));
    health.sort_unstable();
    health
}

fn copy_all(from: &mut OwnerState, to: &mut OwnerState) {
    while let changes @ (_, None) = take_changes(from) {
        apply(to, changes);
    }
    let slots = vec![service(1).slot() as u16];
    let Reply::Slots { items, .. } = execute(from, Request::Slots { slots, after: 0 }) else {
        panic!("expected the slots")
    };
    apply(to, (items, None));
}

#[test]
fn http_clients_of_an_unreachable_node_have_their_own_timeouts_unless_they_used_only_it() {
    let (mut local, mut remote) = (new_cluster_node(), new_cluster_node());
    register_over_http(&mut local, 80, Route::DIRECT);
    register_over_http(&mut local, 81, Route::MULTIPLE_NODES);
    copy_all(&mut local, &mut remote);

    let visibility = Reach::MemberUnreachable;
    remote.env.reachability.conditions =
        ClusterState { visibility, retention_ms: 180_000, ..ClusterState::default() };
    remote.retention.set_departed(PEER, true);
    for (absent_ms, expected) in [
        (19_999, &[(80, true), (81, true)][..]),
        (20_000, &[(80, true), (81, false)]),
        (35_000, &[(80, true)]),
        (180_000, &[]),
    ] {
        sweep(&mut remote, PEER, absent_ms);
        assert_eq!(health(&remote), expected, "after {absent_ms} ms");
    }
}

#[test]
fn a_node_that_returns_repairs_the_health_of_its_http_clients() {
    let (mut local, mut remote) = (new_cluster_node(), new_cluster_node());
    register_over_http(&mut local, 80, Route::MULTIPLE_NODES);
    copy_all(&mut local, &mut remote);
    remote.retention.set_departed(PEER, true);
    sweep(&mut remote, PEER, 20_000);

    remote.retention.set_departed(PEER, false);
    assert_eq!(apply(&mut remote, take_changes(&mut local)).len(), 1);
    copy_all(&mut local, &mut remote);
    assert_eq!(health(&remote), [(80, true)]);
}

#[test]
fn heartbeats_take_over_the_instances_of_a_large_service() {
    let (mut local, mut remote) = (new_cluster_node(), new_cluster_node());
    (1..=2_000).for_each(|port| register_over_http(&mut local, port, Route::MULTIPLE_NODES));
    copy_all(&mut local, &mut remote);

    assert!((1..=2_000).all(|port| is_known(&mut remote, port, 1)));
    assert_eq!((remote.heartbeats().len(), ports(&remote, 1).len()), (2_000, 2_000));
}

#[test]
fn a_heartbeat_or_deregistration_finds_an_instance_of_the_previous_run() {
    let standalone = || OwnerState::new(Core(0), CORES, 7, NamingSettings::default());
    let (mut before, mut restarted) = (standalone(), standalone());
    [80, 81].into_iter().for_each(|port| register_over_http(&mut before, port, Route::DIRECT));
    let items = read_all_pages(&mut before, |from| Request::Published { from });

    let peer = PeerId::PREVIOUS_RUN;
    execute(&mut restarted, Request::Departed { peer, is_departed: true });
    execute(&mut restarted, Request::Apply { peer, items, digests: None });
    assert!(is_known(&mut restarted, 80, 1));

    let address = InstanceAddr { ip: "10.0.0.1".into(), port: 81, cluster: "".into() };
    restarted.execute(now(1), CheckedCall::Deregister { service: service(1), address });
    assert_eq!((ports(&restarted, 1), restarted.service_counts().retained), (vec![80], 0));
}

#[test]
fn a_heartbeat_that_has_waited_for_a_frozen_node_finds_its_instance() {
    let mut owner = new_cluster_node();
    register_over_http(&mut owner, 80, Route::MULTIPLE_NODES);
    owner.on_lag(now(25_000), Lag::stall(25_000));
    assert!(owner.heartbeats().is_empty());

    assert!(is_known(&mut owner, 80, 25_000));
    assert_eq!((ports(&owner, 1), owner.service_counts().retained), (vec![80], 0));
}

#[test]
fn a_heartbeat_that_cannot_be_forwarded_is_recorded_here() {
    let (mut hanging, mut owner) = (new_cluster_node(), new_cluster_node());
    register_over_http(&mut hanging, 80, Route::MULTIPLE_NODES);
    copy_all(&mut hanging, &mut owner);
    execute(&mut owner, Request::Members(LiveNodes { local: 1, nodes: vec![2] }));

    let waiter = Waiter::for_ticket(Home(Core(0)), 5);
    let results = [(1, 80), (2, 81)].map(|(call, port)| {
        assert!(owner.try_forward(now(0), Core(0), waiter, &heartbeat(port)));
        execute(&mut owner, Request::CallResponse { call, response: None });

        let mut out = Vec::new();
        owner.drain_distro(now(0), &mut out);
        match out.pop() {
            Some(Effect::CoreReply { core_reply: CoreReply::ApiReply { result, .. }, .. }) => {
                result
            }
            other => panic!("{other:?}"),
        }
    });

    assert!(matches!(results, [CallResult::Heartbeat { .. }, CallResult::Rejected(_)]));
    assert_eq!(owner.heartbeats().len(), 1);
}

#[test]
fn a_large_fleet_stays_while_its_clients_keep_returning() {
    for (providers, expected_s) in [(99, 15), (101, 55)] {
        let (mut local, mut remote) = (new_cluster_node(), new_cluster_node());
        (1..=providers).for_each(|slot| publish(&mut local, 1, slot, slot.into()));
        (200..400).for_each(|slot| publish(&mut remote, 1, slot, slot.into()));
        copy_all(&mut local, &mut remote);
        remote.retention.set_departed(PEER, true);

        let id = remote.services.find(&service(1)).unwrap();
        let end_s = (0..100).find(|second| {
            if second % 10 == 0 && (10..=40).contains(second) {
                let port = (second / 10) as i32;
                let publishers = &local.service(&service(1)).unwrap().publishers;
                let own = Box::new(publishers.get(client_key(port as u32)).unwrap().clone());
                let cx = &mut context!(remote, now(second * 1_000));
                let stored =
                    remote.retention.store_local(cx, &service(1), client_key(port as u32), own);
                assert_eq!(stored, Ok(id));
            }
            sweep(&mut remote, PEER, second * 1_000).left == 0
        });
        assert_eq!(end_s, Some(expected_s));
    }
}

#[test]
fn every_kind_of_wait_is_reported_after_three_minutes_and_ends_after_fifteen() {
    let (mut peer, mut owner) = (new_cluster_node(), new_cluster_node());
    publish(&mut peer, 1, 1, 80);
    copy_all(&mut peer, &mut owner);
    publish(&mut owner, 1, 1, 81);
    register_over_http(&mut owner, 82, Route::DIRECT);

    owner.retention.set_departed(PEER, true);
    let cx = &mut context!(owner, now(0));
    owner.retention.retain(cx, &service(1), client_key(1), RetainReason::Disconnected);

    for ms in (1_000..=901_000).step_by(1_000) {
        owner.on_lag(now(ms), Lag::behind(5_000));
        owner.handle_timers(now(ms));
        sweep(&mut owner, PEER, ms);

        let counts = owner.service_counts();
        match ms {
            ..RETENTION_REPORT_MS => assert_eq!(counts.retained_too_long, 0),
            230_000..900_000 => assert_eq!((counts.instances, counts.retained_too_long), (3, 3)),
            901_000 => assert_eq!((counts.instances, counts.retained_too_long), (0, 0)),
            _ => {}
        }
    }
}

#[test]
fn while_a_member_hangs_a_heartbeat_of_any_service_keeps_the_others_of_its_address() {
    let mut owner = new_cluster_node();
    [80, 81].into_iter().for_each(|port| register_over_http(&mut owner, port, Route::DIRECT));
    owner.env.reachability.conditions.silent_members = 1;

    for ms in (1_000..=400_000).step_by(1_000) {
        if ms % 50_000 == 0 {
            let address = InstanceAddr { ip: "10.0.0.1".into(), port: 80, cluster: "".into() };
            let call = CheckedCall::Heartbeat { service: service(2), address, register: None };
            owner.execute(now(ms), call);
        }
        owner.handle_timers(now(ms));
    }
    assert_eq!(health(&owner), [(80, true)]);
}

#[test]
fn an_http_client_within_its_own_timeouts_is_not_reported() {
    let rules = NamingSettings {
        client_expired_ms: 600_000,
        expire_instance: false,
        ..NamingSettings::default()
    };
    let (mut peer, mut owner) = (new_cluster_node(), OwnerState::new(Core(0), CORES, 7, rules));
    owner.enable_replication();
    register_over_http(&mut peer, 80, Route::MULTIPLE_NODES);
    copy_all(&mut peer, &mut owner);
    owner.retention.set_departed(PEER, true);

    (0..600_000).step_by(1_000).for_each(|ms| _ = sweep(&mut owner, PEER, ms));
    let counts = owner.service_counts();
    assert_eq!((counts.retained, counts.retained_too_long), (1, 0));
}
