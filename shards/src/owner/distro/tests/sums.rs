//! Comparisons on a core link, which send a sum while the slots agree.

use super::*;
use crate::distro::link::{LinkPeer, LinkReply, LinkRequest};
use crate::distro::message::{self, SyncResponse};
use crate::limits::DISTRO_COMPARE_MS;
use bytes::Bytes;

struct Link {
    sender: OwnerState,
    receiver: OwnerState,
    response: Option<Bytes>,
    now_ms: u64,
}

impl Link {
    fn open(accepts_short_forms: bool) -> Self {
        let (mut sender, mut receiver) = (new_cluster_node(), new_cluster_node());
        let slots = SlotRange::split_between(CORES, CORES)[0];
        let peer = LinkPeer { node: 1, is_synced: true, accepts_short_forms };
        execute(&mut sender, Request::Link(LinkRequest::Enable));
        execute(&mut sender, Request::Link(LinkRequest::Open { link: 1, peer, slots }));
        let admit = LinkRequest::Admit { peer: PEER, connection: 1, slots };
        execute(&mut receiver, Request::Link(admit));
        Self { sender, receiver, response: None, now_ms: 0 }
    }

    fn next_message(&mut self) -> Bytes {
        let (waiter, mut out) = (Waiter::for_internal_request(Home(Core(0))), Vec::new());
        let next = Request::Link(LinkRequest::Next { link: 1, response: self.response.take() });
        self.sender.handle_distro(now(self.now_ms), Core(0), waiter, next, &mut out);
        self.sender.drain_distro(now(self.now_ms), &mut out);

        let result = out.into_iter().find_map(|effect| match effect {
            Effect::CoreReply { core_reply: CoreReply::ApiReply { result, .. }, .. } => {
                Some(result)
            }
            _ => None,
        });
        let Some(CallResult::Distro(reply)) = result else { panic!("{result:?}") };
        let Reply::Link(LinkReply::Send(sent)) = *reply else { panic!("{reply:?}") };
        sent
    }

    /// Delivers a message after `wait_ms`. Returns its number of digests, and the differing slots.
    fn compare(&mut self, wait_ms: u64) -> (usize, Vec<u16>) {
        self.now_ms += wait_ms;
        self.sender.services.distro_mut().unwrap().tick(self.now_ms);
        let message = self.next_message();
        let digests = message::decode(message.clone()).unwrap().1.map_or(0, |it| it.digests.len());

        let receive = Request::Link(LinkRequest::Receive { connection: 1, message });
        let reply = execute(&mut self.receiver, receive);
        let Reply::Link(LinkReply::Send(response)) = reply else { panic!("{reply:?}") };
        self.response = Some(response.clone());
        (digests, SyncResponse::decode(response).slots)
    }
}

#[test]
fn a_sum_is_sent_until_it_differs_and_then_the_slots_follow_at_once() {
    let mut link = Link::open(true);
    publish(&mut link.sender, 1, 1, 80);
    let (slots, _) = link.compare(0);
    assert_eq!(link.compare(DISTRO_COMPARE_MS), (1, vec![]));

    publish(&mut link.sender, 1, 1, 81);
    let _lost = link.next_message();

    assert_eq!(link.compare(DISTRO_COMPARE_MS), (1, vec![]));
    assert_eq!(link.compare(0), (slots, vec![service(1).slot() as u16]));
}

#[test]
fn the_previous_release_gets_no_sum() {
    let mut link = Link::open(false);
    let (slots, _) = link.compare(0);

    assert!(slots > 1);
    assert_eq!(link.compare(DISTRO_COMPARE_MS), (slots, vec![]));
}
