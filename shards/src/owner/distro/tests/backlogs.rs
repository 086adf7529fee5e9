//! What a core link sends after changes have waited for it.

use super::*;
use crate::distro::item::ReplicatedChange;
use crate::distro::link::{LinkPeer, LinkReply, LinkRequest};
use crate::distro::message;
use crate::message::RetainReason;

const CURRENT: u32 = 1;
const PREVIOUS_RELEASE: u32 = 2;

fn node_with_two_links() -> OwnerState {
    let mut owner = new_cluster_node();
    execute(&mut owner, Request::Link(LinkRequest::Enable));
    for link in [CURRENT, PREVIOUS_RELEASE] {
        let peer =
            LinkPeer { node: link.into(), is_synced: true, accepts_short_forms: link == CURRENT };
        let slots = SlotRange::split_between(CORES, CORES)[0];
        execute(&mut owner, Request::Link(LinkRequest::Open { link, peer, slots }));
    }
    owner
}

fn next_items(owner: &mut OwnerState, link: u32) -> Items {
    let (waiter, mut out) = (Waiter::for_internal_request(Home(Core(0))), Vec::new());
    let next = Request::Link(LinkRequest::Next { link, response: None });
    assert!(owner.handle_distro(now(0), Core(0), waiter, next, &mut out).is_none());
    owner.drain_distro(now(0), &mut out);

    let Some(Effect::CoreReply { core_reply: CoreReply::ApiReply { result, .. }, .. }) = out.pop()
    else {
        panic!("the link has no message")
    };
    let CallResult::Distro(reply) = result else { panic!("{result:?}") };
    let Reply::Link(LinkReply::Send(sent)) = *reply else { panic!("{reply:?}") };
    let (mut items, _) = message::decode(sent).unwrap();
    items.retain(|(_, item)| !item::is_broadcast(item));
    items
}

fn redirect(owner: &mut OwnerState) {
    let reason = RetainReason::Redirected;
    owner.retention.retain(&mut context!(owner, now(0)), &service(1), client_key(1), reason);
}

#[test]
fn a_flag_is_sent_alone_except_to_the_previous_release() {
    let mut local = node_with_two_links();
    publish(&mut local, 1, 1, 80);
    let mut peers = [CURRENT, PREVIOUS_RELEASE].map(|link| {
        let mut peer = new_cluster_node();
        apply(&mut peer, (next_items(&mut local, link), None));
        (link, peer)
    });

    redirect(&mut local);

    for (link, peer) in &mut peers {
        let items = next_items(&mut local, *link);
        let [(_, item)] = &items[..] else { panic!("{items:?}") };
        let is_alone = matches!(item::decode(item), Ok(ReplicatedChange::Flags { .. }));
        assert_eq!(is_alone, *link == CURRENT);

        let digests = local.services.distro().unwrap().local_digests().to_digests();
        assert!(apply(peer, (items, Some(digests))).is_empty());
        assert_eq!((ports(peer, 1), peer.service_counts().retained), (vec![80], 1));
    }
}

#[test]
fn a_flag_does_not_apply_to_another_content() {
    let (mut local, mut peer) = (node_with_two_links(), new_cluster_node());
    publish(&mut local, 1, 1, 80);
    apply(&mut peer, (next_items(&mut local, CURRENT), None));
    publish(&mut local, 1, 1, 81);
    let _lost = next_items(&mut local, CURRENT);

    redirect(&mut local);

    let items = next_items(&mut local, CURRENT);
    let digests = local.services.distro().unwrap().local_digests().to_digests();
    assert_eq!(apply(&mut peer, (items, Some(digests))), [service(1).slot() as u16]);
}

#[test]
fn a_slow_link_sends_the_latest_state_once_and_delays_no_other() {
    let (mut local, mut peer) = (node_with_two_links(), new_cluster_node());
    for port in 1..=1_000 {
        publish(&mut local, 1, 1, port);
        assert_eq!(next_items(&mut local, PREVIOUS_RELEASE).len(), 1);
    }

    let items = next_items(&mut local, CURRENT);

    assert_eq!(items.len(), 1);
    apply(&mut peer, (items, None));
    assert_eq!(ports(&peer, 1), [1_000]);
}
