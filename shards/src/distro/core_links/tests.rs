use super::*;
use crate::distro::changes::Change;
use crate::distro::limits::MOVES_HELD_MAX;
use crate::distro::{SlotItem, message};
use crate::key::{ClientKey, CoreMap, ServiceKey};
use crate::naming::host::Publication;
use ahash::RandomState;
use std::sync::Arc;

const LOW_SLOTS: SlotRange = SlotRange { first: 0, end: 2 };
const HIGH_SLOTS: SlotRange = SlotRange { first: 2, end: 4 };

/// Opens link 1 for [`LOW_SLOTS`] and link 2 for [`HIGH_SLOTS`]. A task's id is its link number.
fn open_two_links() -> CoreLinks<u32> {
    let mut links = CoreLinks::new(Core(0));
    for (link, slots) in [(1, LOW_SLOTS), (2, HIGH_SLOTS)] {
        let peer = LinkPeer { node: link.into(), is_synced: true, accepts_short_forms: true };
        links.open_outgoing(link, peer, slots);
        links.wait_for_message(link, None, link);
    }
    links
}

/// The same links after their first comparison.
fn open_two_idle_links() -> CoreLinks<u32> {
    let mut links = open_two_links();
    for (link, _) in replies(&mut links) {
        links.wait_for_message(link, None, link);
    }
    links
}

fn replies(links: &mut CoreLinks<u32>) -> Vec<(u32, LinkReply)> {
    replies_at(links, 0)
}

fn replies_at(links: &mut CoreLinks<u32>, now_ms: u64) -> Vec<(u32, LinkReply)> {
    let state = LocalState {
        services: &Services::new(RandomState::new()),
        digests: &SlotDigests::new(CoreMap { cores: 1 }, Core(0)),
        served_revision: 7,
        clock_ms: 8,
    };
    links.encode_for_idle_links(now_ms, &state);

    let mut replies = Vec::new();
    links.take_replies(0, |task, reply| replies.push((task, reply)));
    replies
}

fn change_item(slot: u16, bytes: usize) -> SlotItem {
    (slot, vec![1; bytes].into())
}

fn queue_items(links: &mut CoreLinks<u32>, slot: u16, count: usize) {
    queue_changes(links, slot, count, &Change::Item(change_item(slot, 1).1));
}

fn queue_changes(links: &mut CoreLinks<u32>, slot: u16, count: usize, change: &Change) {
    let mut services = (0..).map(|n| ServiceKey::from_valid("public", "g", &format!("s{n}")));
    let service = services.find(|it| it.slot() == u32::from(slot)).unwrap();

    let mut changes = ChangeQueue::default();
    (0..count).for_each(|_| changes.push(&service, change.clone()));
    links.queue_changes(&changes, false);
}

#[test]
fn link_sends_only_digests_and_changes_of_its_slots() {
    let mut links = open_two_links();
    queue_items(&mut links, 3, 1);

    let sent = replies(&mut links).into_iter().map(|(_, reply)| {
        let LinkReply::Send(sent) = reply else { panic!("{reply:?}") };
        let (items, digests) = message::decode(sent).unwrap();
        (items, digests.map(|it| (it.first, it.digests.len())))
    });

    let low = item::encode_preamble(0, 7, 8).to_vec();
    let high = [&item::encode_preamble(2, 7, 8)[..], &[change_item(3, 1)]].concat();
    assert_eq!(Vec::from_iter(sent), [(low, Some((0, 2))), (high, Some((2, 2)))]);
    assert!(!links.has_work());
}

#[test]
fn moves_that_follow_another_are_collected_but_delay_no_other_change() {
    let mut links = open_two_idle_links();
    let client = ClientKey::Heartbeats { slot: 0, generation: 0 };
    let publication = Arc::new(Publication::Batch([].into()));
    let moved = Change::Moved { client, version: 1, publication };

    // Queues changes, and returns how many are sent and when the others are due.
    let mut send = |now_ms, count, change: &Change| {
        queue_changes(&mut links, 0, count, change);
        let mut sent = 0;
        if let Some((link, LinkReply::Send(bytes))) = replies_at(&mut links, now_ms).pop() {
            sent = message::decode(bytes).unwrap().0.len() - item::encode_preamble(0, 0, 0).len();
            links.wait_for_message(link, None, link);
        }
        (sent, links.held_moves_due_ms())
    };

    let due_ms = 100 + MOVE_BATCH_MS;
    assert_eq!(send(100, 1, &moved), (1, None));
    assert_eq!(send(101, 2, &moved), (0, Some(due_ms)));
    assert_eq!(send(102, 1, &Change::Removed { client }), (3, None));
    assert_eq!(send(103, MOVES_HELD_MAX, &moved), (MOVES_HELD_MAX, None));

    assert_eq!(send(104, 2, &moved), (0, Some(due_ms)));
    assert_eq!(send(due_ms, 0, &moved), (2, None));
}

#[test]
fn too_many_waiting_changes_close_only_their_own_link() {
    let mut links = open_two_idle_links();
    queue_items(&mut links, 0, LINK_CHANGES_MIN);
    queue_items(&mut links, 2, 1);
    assert_eq!(links.take_reports(), []);

    queue_items(&mut links, 0, 1);
    assert_eq!(links.take_reports(), [LinkReport::Closed { link: 1, is_overflow: true }]);
    let replies = replies(&mut links);
    assert!(matches!(replies[..], [(1, LinkReply::Closed), (2, LinkReply::Send(_))]));
}

#[test]
fn core_stall_closes_links_and_discards_queued_changes() {
    let mut links = open_two_idle_links();
    queue_items(&mut links, 0, 1);
    links.close_if_stalled(2_000);
    assert_eq!(replies(&mut links), [(1, LinkReply::Closed), (2, LinkReply::Closed)]);
}

#[test]
fn short_stalls_keep_links_open() {
    let mut links = open_two_idle_links();
    for stalls in 1..5 {
        links.close_if_stalled(stalls * (STALE_QUEUE_MS - 1));
        assert_eq!(replies(&mut links), []);
    }
}

#[test]
fn repair_is_paged_and_skipped_on_a_stopping_node() {
    let mut links = open_two_links();
    let differ = |slots| Some(SyncResponse { has_compared: true, slots }.encode());
    replies(&mut links);
    links.wait_for_message(1, differ(vec![0, 1, 3]), 1);
    queue_items(&mut links, 0, 1);
    assert_eq!(links.next_link_to_repair(), None, "the changes come first");
    replies(&mut links);
    links.wait_for_message(1, None, 1);
    assert_eq!(links.next_link_to_repair(), Some((1, &[0, 1][..], 0)));
    links.queue_repair_page(0, 1, &vec![change_item(0, 1)], Some(1));
    assert_eq!(links.next_link_to_repair(), None);
    replies(&mut links);
    links.wait_for_message(1, None, 1);
    assert_eq!(links.next_link_to_repair(), Some((1, &[0, 1][..], 1)));
    links.queue_repair_page(0, 1, &vec![change_item(1, 1)], None);
    links.begin_shutdown();
    links.wait_for_message(2, differ(vec![2]), 2);
    assert_eq!(links.next_link_to_repair(), None);
}

#[test]
fn only_the_latest_connection_of_a_peer_is_admitted() {
    let mut links = open_two_links();
    for (peer, connection, slots) in
        [(1, 5, LOW_SLOTS), (1, 6, HIGH_SLOTS), (2, 7, LOW_SLOTS), (1, 8, LOW_SLOTS)]
    {
        links.admit_connection(PeerId(peer), connection, slots);
    }
    let admitted = |links: &CoreLinks<u32>| {
        [5, 6, 7, 8].map(|connection| links.admitted_peer(connection).is_some())
    };
    assert_eq!(admitted(&links), [false, true, true, true]);
    links.revoke_peer(PeerId(1));
    assert_eq!(admitted(&links), [false, false, true, false]);
}

#[test]
fn repaired_slot_is_not_reported_as_mismatched() {
    let mut links = open_two_links();
    let report_mismatches = |links: &mut CoreLinks<u32>, connection| {
        links.on_digests_compared(connection, vec![0, 1]);
        let Some(LinkReport::Verified { mismatched: differ, .. }) = links.take_reports().pop()
        else {
            panic!("a report")
        };
        differ
    };
    links.admit_connection(PeerId(1), 7, LOW_SLOTS);
    links.record_repaired_slots(7, &vec![change_item(0, 1), (1, item::encode_full_slot(0).into())]);
    assert_eq!(report_mismatches(&mut links, 7), [0]);
    links.admit_connection(PeerId(1), 8, LOW_SLOTS);
    assert_eq!(report_mismatches(&mut links, 8), [0, 1]);
}
