//! Providers that register their instances again, one at a time.

use super::*;
use crate::message::RetainReason;

const SERVICES: u32 = 10;

/// The client in slot 1 provides all services, and the one in slot 2 only the first.
fn node_with_providers() -> OwnerState {
    let mut owner = new_cluster_node();
    (0..SERVICES).for_each(|number| publish(&mut owner, number, 1, 80));
    publish(&mut owner, 0, 2, 81);
    owner
}

fn disconnect(owner: &mut OwnerState, number: u32, slot: u32) {
    let cx = &mut context!(owner, now(0));
    owner.retention.retain(cx, &service(number), client_key(slot), RetainReason::Disconnected);
}

fn register_again(owner: &mut OwnerState, number: u32, now_ms: u64) {
    let key = service(number);
    let instance = Instance { ip: Some("10.0.0.1".into()), port: 80, ..Instance::default() };
    let host = Host::new(&instance, &key, &mut IdGenerator::new(Core(0)), now(0));

    let cx = &mut context!(owner, now(now_ms));
    owner.retention.store_local(cx, &key, client_key(3), Box::new(Publication::One(host))).unwrap();
}

/// Registers all services but the last, one every 8 s, and expects the last to outlast that.
fn expect_slow_return(
    owner: &mut OwnerState,
    retention_s: u32,
    mut at_second: impl FnMut(&mut OwnerState, u32),
) {
    for second in 1..=90 {
        let now_ms = u64::from(second) * 1_000;
        if second % 8 == 0 && second / 8 < SERVICES {
            register_again(owner, second / 8 - 1, now_ms);
        }
        at_second(owner, second);
        owner.handle_timers(now(now_ms));

        let is_listed = |number| ports(owner, number).contains(&80);
        assert!(second > 80 || (0..SERVICES).all(is_listed), "after {second} s");
        assert_eq!(
            ports(owner, 0).contains(&81),
            second < retention_s,
            "the dead one after {second} s"
        );
    }

    let counts = owner.service_counts();
    assert_eq!((counts.instances, counts.retained), (SERVICES as usize - 1, 0));
}

#[test]
fn a_provider_that_is_still_registering_keeps_the_rest() {
    let mut owner = node_with_providers();
    (0..SERVICES).for_each(|number| disconnect(&mut owner, number, 1));
    disconnect(&mut owner, 0, 2);
    assert_eq!(owner.service_counts().retained, SERVICES as usize + 1);

    expect_slow_return(&mut owner, 30, |_, _| {});
}

#[test]
fn a_provider_of_a_departed_node_that_is_still_registering_keeps_the_rest() {
    let mut owner = new_cluster_node();
    apply(&mut owner, take_changes(&mut node_with_providers()));
    assert_eq!(owner.service_counts().retained, 0);

    owner.retention.set_departed(PEER, true);
    assert_eq!(owner.service_counts().retained, SERVICES as usize + 1);

    expect_slow_return(&mut owner, 15, |owner, second| {
        _ = sweep(owner, PEER, u64::from(second) * 1_000)
    });
}

#[test]
fn an_old_connection_that_closes_after_the_new_registration_retains_nothing() {
    let (mut old, mut new) = (new_cluster_node(), new_cluster_node());
    publish(&mut old, 1, 1, 80);
    apply(&mut new, take_changes(&mut old));
    publish(&mut new, 1, 1, 80);
    apply(&mut old, take_changes(&mut new));

    // The client also gives up on the new connection, which must not defer to the old one.
    let retained = [old, new].map(|mut owner| {
        disconnect(&mut owner, 1, 1);
        owner.service_counts().retained
    });
    assert_eq!(retained, [0, 1]);
}

/// A client has moved from the first node, which has removed its publication. The second node still
/// lists that one, and has not received the new registration.
fn nodes_after_a_move(is_closed_first: bool) -> (OwnerState, OwnerState) {
    let [mut old, mut new, mut third] = [(); 3].map(|()| new_cluster_node());
    publish(&mut old, 1, 1, 80);
    apply(&mut third, take_changes(&mut old));
    publish(&mut new, 1, 1, 80);

    if is_closed_first {
        disconnect(&mut old, 1, 1);
    }
    apply(&mut old, take_changes(&mut new));
    if !is_closed_first {
        disconnect(&mut old, 1, 1);
    }

    assert_eq!(old.service_counts().instances, 1);
    (old, third)
}

#[test]
fn a_move_sends_no_removal_that_could_overtake_the_new_registration() {
    for is_closed_first in [true, false] {
        let (mut old, mut third) = nodes_after_a_move(is_closed_first);

        apply(&mut third, take_changes(&mut old));
        assert_eq!(ports(&third, 1), [80], "closed first: {is_closed_first}");
    }
}

#[test]
fn a_repair_keeps_a_moved_instance_while_a_member_is_late() {
    for (is_late, expected) in [(true, &[80][..]), (false, &[])] {
        let (mut old, mut third) = nodes_after_a_move(false);
        let mut reachability = Reachability::default();
        reachability.conditions.is_late = is_late;
        execute(&mut third, Request::Reachability(reachability));

        let slots = apply(&mut third, take_changes(&mut old));
        let Reply::Slots { items, .. } = execute(&mut old, Request::Slots { slots, after: 0 })
        else {
            panic!("expected the slots")
        };
        apply(&mut third, (items, None));
        assert_eq!(ports(&third, 1), expected);
    }
}

#[test]
fn two_late_nodes_do_not_each_defer_to_the_other() {
    let mut owners = [new_cluster_node(), new_cluster_node()];
    owners.iter_mut().for_each(|owner| publish(owner, 1, 1, 80));
    let [first, second] = owners.each_mut().map(take_changes);

    for (mut owner, changes) in owners.into_iter().zip([second, first]) {
        let mut reachability = Reachability::default();
        reachability.conditions.has_late_peer = true;
        execute(&mut owner, Request::Reachability(reachability));
        apply(&mut owner, changes);

        disconnect(&mut owner, 1, 1);
        assert_eq!(owner.service_counts().retained, 1);
    }
}
