//! A provider that leaves its new node while another node still lists its old publication.

use super::*;
use crate::message::RetainReason;

const OLD_PEER: PeerId = PeerId(1);
const NEW_PEER: PeerId = PeerId(2);

struct Cluster {
    old: OwnerState,
    new: OwnerState,
    third: OwnerState,
}

impl Cluster {
    /// The provider has registered on the new node, and no node has learned of that.
    fn during_a_move() -> Self {
        let [mut old, mut new, mut third] = [(); 3].map(|()| new_cluster_node());
        set_visibility(&mut third, Reach::Complete);

        publish(&mut old, 1, 1, 80);
        publish(&mut new, 1, 1, 80);
        Self { old, new, third }
    }

    /// The third node has the old publication, and the old node has dropped it without a message.
    fn after_a_move() -> Self {
        let mut cluster = Self::during_a_move();
        replicate(&mut cluster.old, OLD_PEER, &mut cluster.third);
        cluster.close_old_connection();
        cluster
    }

    fn close_old_connection(&mut self) {
        replicate(&mut self.new, NEW_PEER, &mut self.old);
        retain(&mut self.old, RetainReason::Disconnected);
        assert_eq!(self.old.service_counts().instances, 1);
    }

    fn redirect_from_new_node(&mut self) {
        retain(&mut self.new, RetainReason::Redirected);
        replicate(&mut self.new, NEW_PEER, &mut self.third);
    }

    /// The ports that the third node lists after the old node's repair, and after any orphan's end.
    fn ports_after_repair(mut self) -> Vec<i32> {
        set_visibility(&mut self.third, Reach::Complete);
        replicate(&mut self.old, OLD_PEER, &mut self.third);

        let third = &mut self.third;
        third.handle_timers(now(20_000));
        ports(third, 1)
    }
}

fn set_visibility(owner: &mut OwnerState, visibility: Reach) {
    let conditions = ClusterState { has_started: true, visibility, ..ClusterState::default() };
    let reachability = Reachability { conditions, ..Reachability::default() };
    execute(owner, Request::Reachability(reachability));
}

/// The message in which `peer` sends the service's slot in full.
fn repair(from: &mut OwnerState, peer: PeerId) -> Request {
    let slots = vec![service(1).slot() as u16];
    let Reply::Slots { items, .. } = execute(from, Request::Slots { slots, after: 0 }) else {
        panic!("expected the slots")
    };
    Request::Apply { peer, items, digests: None }
}

fn replicate(from: &mut OwnerState, peer: PeerId, to: &mut OwnerState) {
    execute(to, repair(from, peer));
}

fn retain(owner: &mut OwnerState, reason: RetainReason) {
    owner.retention.retain(&mut context!(owner, now(0)), &service(1), client_key(1), reason);
}

#[test]
fn a_redirect_does_not_defer_to_the_old_publication() {
    let mut cluster = Cluster::after_a_move();
    replicate(&mut cluster.new, NEW_PEER, &mut cluster.third);

    cluster.redirect_from_new_node();

    assert_eq!(cluster.ports_after_repair(), [80]);
}

#[test]
fn a_redirect_whose_registration_was_lost_does_not_defer_to_the_old_publication() {
    let mut cluster = Cluster::after_a_move();
    set_visibility(&mut cluster.third, Reach::Incomplete);

    cluster.redirect_from_new_node();

    assert_eq!(cluster.ports_after_repair(), [80]);
}

#[test]
fn a_departure_does_not_defer_to_the_old_publication() {
    let mut cluster = Cluster::after_a_move();
    replicate(&mut cluster.new, NEW_PEER, &mut cluster.third);

    let third = &mut cluster.third;
    third.retention.set_departed(NEW_PEER, true);
    sweep(third, NEW_PEER, 0);

    assert_eq!(cluster.ports_after_repair(), [80]);
}

#[test]
fn a_redirect_does_not_defer_to_an_old_publication_that_arrived_last() {
    let mut cluster = Cluster::during_a_move();
    replicate(&mut cluster.new, NEW_PEER, &mut cluster.third);
    replicate(&mut cluster.old, OLD_PEER, &mut cluster.third);
    cluster.close_old_connection();

    cluster.redirect_from_new_node();

    assert_eq!(cluster.ports_after_repair(), [80]);
}

#[test]
fn a_repeated_old_publication_supersedes_nothing() {
    let mut cluster = Cluster::during_a_move();
    replicate(&mut cluster.old, OLD_PEER, &mut cluster.third);
    replicate(&mut cluster.new, NEW_PEER, &mut cluster.third);
    let delayed = repair(&mut cluster.old, OLD_PEER);
    cluster.close_old_connection();

    cluster.redirect_from_new_node();
    execute(&mut cluster.third, delayed);

    assert_eq!(cluster.ports_after_repair(), [80]);
}

#[test]
fn a_disconnect_during_a_repair_does_not_defer_to_a_peer() {
    let Cluster { mut old, mut new, .. } = Cluster::during_a_move();
    set_visibility(&mut new, Reach::Incomplete);
    replicate(&mut old, OLD_PEER, &mut new);

    retain(&mut new, RetainReason::Disconnected);

    assert_eq!(new.service_counts().retained, 1);
}

#[test]
fn a_second_reconnect_that_has_ended_retains_nothing() {
    let Cluster { mut old, mut new, .. } = Cluster::during_a_move();
    retain(&mut old, RetainReason::Disconnected);
    publish(&mut old, 1, 2, 80);
    replicate(&mut new, NEW_PEER, &mut old);

    let id = old.services.find(&service(1)).unwrap();
    old.retention.on_withdrawn(&mut context!(old, now(0)), id, client_key(2), false);

    let counts = old.service_counts();
    assert_eq!((counts.instances, counts.retained), (1, 0));
}

#[test]
fn a_deregistration_ends_a_retention_that_its_registration_has_overtaken() {
    let Cluster { mut old, mut new, mut third } = Cluster::during_a_move();
    replicate(&mut old, OLD_PEER, &mut third);
    replicate(&mut new, NEW_PEER, &mut third);
    retain(&mut old, RetainReason::Disconnected);
    replicate(&mut old, OLD_PEER, &mut third);

    withdraw_instance(&mut new, 1, 1);
    let (items, digests) = take_changes(&mut new);
    execute(&mut third, Request::Apply { peer: NEW_PEER, items, digests });

    assert_eq!(third.service_counts().instances, 0);
}

#[test]
fn a_thawed_node_drops_a_provider_that_has_stopped_on_its_new_node() {
    for has_stopped in [true, false] {
        let Cluster { mut old, mut new, .. } = Cluster::during_a_move();
        set_visibility(&mut new, Reach::MemberUnreachable);
        withdraw_instance(&mut new, 1, 1);
        if !has_stopped {
            // The other node has never seen the provider, which may be moving to it.
            new = new_cluster_node();
            set_visibility(&mut new, Reach::MemberUnreachable);
        }

        retain(&mut old, RetainReason::Disconnected);
        replicate(&mut old, OLD_PEER, &mut new);
        apply(&mut old, take_changes(&mut new));

        assert_eq!((ports(&old, 1).is_empty(), ports(&new, 1).is_empty()), (has_stopped, true));
    }
}

#[test]
fn a_moved_instance_is_replicated_once() {
    let [mut old, mut new] = [(); 2].map(|()| new_cluster_node());
    publish(&mut old, 1, 1, 80);
    replicate(&mut old, OLD_PEER, &mut new);
    new.retention.set_departed(OLD_PEER, true);

    publish(&mut new, 1, 1, 80);

    assert_eq!(take_changes(&mut new).0.len(), 1);
}
