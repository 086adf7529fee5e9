use super::*;
use crate::distro::message::encode;
use crate::limits::{HELLO_RETRY_MS, UNREACHABLE_RETENTION_MS};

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
    let retained_end = Control::RetainedEnd(Some(crate::distro::control::RetainedEnd {
        is_complete: false,
        is_relay: false,
    }));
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
