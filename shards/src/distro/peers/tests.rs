use super::*;
use crate::distro::message::encode;
use crate::limits::{
    DISTRO_EXPIRY_MS, HELLO_RETRY_MS, INITIAL_SYNC_WAIT_MS, UNREACHABLE_RETENTION_MS,
};

const ONE_CORE: CoreMap = CoreMap { cores: 1 };

fn try_deliver_message(peers: &mut Peers, incarnation: u64, connection: u64) -> bool {
    let from = MessageSource {
        run: RunId { node: 2, incarnation },
        address: "other".to_owned(),
        connection,
    };
    let message = encode(vec![item::pack(&Vec::new()).into()], &[]);
    peers.on_message(0, &from, 9, message);
    let mut responses =
        std::iter::from_fn(|| peers.next_action()).filter_map(|action| match action {
            PeerAction::Respond { number: 9, response } => Some(response),
            _ => None,
        });
    responses.next().is_some_and(|response| !response.is_empty())
}

#[test]
fn message_on_older_connection_is_ignored() {
    let mut peers = Peers::new(ONE_CORE, 0, UNREACHABLE_RETENTION_MS);
    assert!(try_deliver_message(&mut peers, 1, 4));
    assert!(try_deliver_message(&mut peers, 1, 5));
    assert!(!try_deliver_message(&mut peers, 1, 4));
    assert!(try_deliver_message(&mut peers, 2, 7), "the node has started again");
    assert!(!try_deliver_message(&mut peers, 3, 6), "old connection, unknown run");
    assert!(!try_deliver_message(&mut peers, 1, 5), "old connection, previous run");
}

/// After a stall, queued changes are stale, because clients may have moved to other nodes.
#[test]
fn stall_repeats_handshake_with_all_nodes() {
    let mut peers = Peers::new(ONE_CORE, 0, UNREACHABLE_RETENTION_MS);
    peers.set_addresses(0, &["other".to_owned()]);
    let next_hello = |peers: &mut Peers| {
        let mut actions = std::iter::from_fn(|| peers.next_action());
        actions.find_map(|action| {
            if let PeerAction::Hello { feed, .. } = action { Some(feed) } else { None }
        })
    };
    let first = next_hello(&mut peers).expect("a Hello action");
    let identity =
        PeerIdentity { run: RunId { node: 2, incarnation: 1 }, is_settled: true, serves: true };
    let late_ms = 10 * STALL_MS;
    peers.on_hello(late_ms, first, Some(identity));
    assert_eq!(next_hello(&mut peers), None);
    assert!(peers.mismatch_counts() == [("other".to_owned(), None)], "late response is ignored");
    peers.tick(late_ms + HELLO_RETRY_MS);
    let second = next_hello(&mut peers).expect("a second Hello action");
    peers.on_hello(late_ms + HELLO_RETRY_MS, second, Some(identity));
    assert!(peers.mismatch_counts() == [("other".to_owned(), Some(0))]);
}

const PEER_RUN: RunId = RunId { node: 2, incarnation: 1 };
const ALL_SLOTS: SlotRange = SlotRange { first: 0, end: SLOTS as u16 };

/// Replies `Done` to all core requests. Returns those requests and the other actions.
fn run_queued(peers: &mut Peers) -> (Vec<Request>, Vec<PeerAction>) {
    let (mut requests, mut others) = (Vec::new(), Vec::new());
    while let Some(action) = peers.next_action() {
        match action {
            PeerAction::Request { job, core, request } => {
                requests.push(request);
                peers.on_reply(0, job, core, Reply::Done);
            }
            other => others.push(other),
        }
    }
    (requests, others)
}

#[test]
fn links_open_only_after_control_connection_is_drained() {
    let mut peers = Peers::new(ONE_CORE, 0, UNREACHABLE_RETENTION_MS);
    peers.set_addresses(0, &["other".to_owned()]);
    let feed = peers.feeds["other"].number;
    peers.on_hello(0, feed, Some(PeerIdentity { run: PEER_RUN, is_settled: true, serves: true }));
    let change = |slot| {
        let items = vec![(slot, Bytes::from_static(b"\x01"))];
        Reply::Changes { items, digests: None, calls: Vec::new() }
    };
    peers.on_changes(0, Core(0), change(7));
    peers.enable_core_links();
    peers.on_changes(0, Core(0), change(8));
    peers.tick(0);
    let opens = |request: &&Request| matches!(request, Request::Link(LinkRequest::Open { .. }));
    let retained_end = Control::RetainedEnd(crate::distro::control::RetainedEnd {
        is_complete: false,
        is_relay: false,
    });
    for (item, response) in [
        (retained_end.to_item(0), SyncResponse::default().encode()),
        ((7, Bytes::from_static(b"\x01")), SyncResponse::default().encode()),
        (Control::CoreLinks.to_item(0), link::encode_core_count(CoreMap { cores: 3 })),
    ] {
        let (requests, actions) = run_queued(&mut peers);
        assert_eq!(requests.iter().filter(opens).count(), 0);
        let Some(PeerAction::Send { message, .. }) = actions.last() else { panic!("{actions:?}") };
        assert_eq!(message::decode(message.clone()), Some((vec![item], None)));
        peers.on_sent(0, feed, Some((response, PEER_RUN.incarnation)));
    }
    assert_eq!(run_queued(&mut peers).0.iter().filter(opens).count(), 3);
}

#[test]
fn links_are_revoked_before_a_peer_departs_and_admitted_after_it_returns() {
    let mut peers = Peers::new(ONE_CORE, 0, UNREACHABLE_RETENTION_MS);
    let announce = |peers: &mut Peers, connection| {
        let from = MessageSource { run: PEER_RUN, address: "other".to_owned(), connection };
        peers.on_message(0, &from, 9, item::pack(&vec![Control::CoreLinks.to_item(0)]).into());
    };
    let is_rejected = |peers: &mut Peers| {
        peers.on_link_request(0, PEER_RUN, 20, ALL_SLOTS);
        matches!(run_queued(peers).1[..], [PeerAction::Admit { connection: 20, core: None }])
    };
    assert!(is_rejected(&mut peers), "before the announcement");
    announce(&mut peers, 1);
    run_queued(&mut peers);
    assert!(!is_rejected(&mut peers));
    peers.on_disconnect(PEER_RUN, 1);
    let (peer, (mut requests, _)) = (PeerId(1), run_queued(&mut peers));
    requests.retain(|request| !matches!(request, Request::Purge { .. }));
    let revoke = Request::Link(LinkRequest::Revoke { peer });
    assert_eq!(requests, [revoke, Request::Departed { peer, is_departed: true }]);
    assert!(is_rejected(&mut peers), "while the peer is departed");
    announce(&mut peers, 2);
    peers.on_link_request(0, PEER_RUN, 21, ALL_SLOTS);
    let admit = Request::Link(LinkRequest::Admit { peer, connection: 21, slots: ALL_SLOTS });
    assert_eq!(run_queued(&mut peers).0, [Request::Departed { peer, is_departed: false }, admit]);
}

/// A starting node that has received `item` from a serving peer every 500 ms, for longer than it
/// waits for a peer that is down. Returns it with the current time.
fn node_in_initial_transfer(item: &Control) -> (Peers, u64) {
    let mut peers = Peers::new(ONE_CORE, 0, UNREACHABLE_RETENTION_MS);
    peers.enable_core_links();
    peers.set_addresses(0, &["other".to_owned()]);
    let feed = peers.feeds["other"].number;
    peers.on_hello(0, feed, Some(PeerIdentity { run: PEER_RUN, is_settled: true, serves: true }));

    let from = MessageSource { run: PEER_RUN, address: "other".to_owned(), connection: 1 };
    let end_ms = 2 * INITIAL_SYNC_WAIT_MS;
    for now_ms in (0..=end_ms).step_by(500) {
        peers.on_message(now_ms, &from, 9, item::pack(&vec![item.to_item(0)]).into());
        if now_ms == 0 {
            peers.senders.values_mut().for_each(|sender| sender.add_link(0, 2, ALL_SLOTS));
        }
        peers.tick(now_ms);
    }
    (peers, end_ms)
}

#[test]
fn starting_node_waits_for_a_long_transfer_of_retained_instances() {
    let run = RunId { node: 3, incarnation: 1 };
    let (peers, now_ms) = node_in_initial_transfer(&Control::Retained { run, item: Bytes::new() });
    assert_eq!(peers.initial_sync_status(now_ms), None);
}

#[test]
fn starting_node_keeps_waiting_for_instances_after_a_stall() {
    let (mut peers, now_ms) = node_in_initial_transfer(&Control::CoreLinks);
    let later_ms = now_ms + 2 * STALL_MS;
    peers.tick(later_ms);
    assert_eq!(peers.initial_sync_status(later_ms), None);
}

#[test]
fn starting_node_waits_for_a_connected_peer_that_has_not_responded_to_its_hello() {
    let (mut peers, now_ms) = node_in_initial_transfer(&Control::CoreLinks);
    peers.feeds.values_mut().for_each(|feed| feed.serving_run = None);

    assert_eq!(peers.initial_sync_status(now_ms), None);
}

#[test]
fn starting_node_waits_a_limited_time_for_an_interrupted_transfer() {
    let (mut peers, start_ms) = node_in_initial_transfer(&Control::CoreLinks);
    peers.on_disconnect(PEER_RUN, 1);

    let end_ms = start_ms + DISTRO_EXPIRY_MS;
    for now_ms in (start_ms..=end_ms).step_by(500) {
        peers.tick(now_ms);
        let expected = (now_ms == end_ms).then_some(SyncStatus::Partial);
        assert_eq!(peers.initial_sync_status(now_ms), expected, "at {now_ms} ms");
    }
}

#[test]
fn starting_node_waits_a_limited_time_for_a_serving_peer_to_connect() {
    let mut peers = Peers::new(ONE_CORE, 0, UNREACHABLE_RETENTION_MS);
    peers.set_addresses(0, &["other".to_owned()]);
    let feed = peers.feeds["other"].number;
    peers.on_hello(0, feed, Some(PeerIdentity { run: PEER_RUN, is_settled: true, serves: true }));

    assert_eq!(peers.initial_sync_status(INITIAL_SYNC_WAIT_MS), None);
    assert_eq!(peers.initial_sync_status(DISTRO_EXPIRY_MS), Some(SyncStatus::Partial));
}

#[test]
fn starting_node_keeps_waiting_for_a_relay_after_a_stall() {
    let end = crate::distro::control::RetainedEnd { is_complete: true, is_relay: false };
    let (mut peers, now_ms) = node_in_initial_transfer(&Control::RetainedEnd(end));
    peers.set_addresses(now_ms, &["other".to_owned(), "stopped".to_owned()]);
    for sender in peers.senders.values_mut() {
        sender.on_link_compared(2, &[]);
        assert!(sender.is_synced());
    }

    let later_ms = now_ms + 2 * STALL_MS;
    peers.tick(later_ms);
    assert_eq!(peers.initial_sync_status(later_ms), None);
}
