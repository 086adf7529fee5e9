use super::*;
use crate::distro::message::encode;
use crate::limits::{GREET_AGAIN_MS, UNREACHABLE_RETENTION_MS};

const MAP: Map = Map { cores: 1 };

/// Delivers an empty message. Returns whether it was accepted.
fn is_taken(peers: &mut Peers, incarnation: u64, connection: u64) -> bool {
    let from =
        Caller { run: Run { node: 2, incarnation }, address: "other".to_owned(), connection };
    let message = encode(vec![item::pack(&Vec::new()).into()], &[]);
    peers.delivered(0, &from, 9, message);
    let mut answers = std::iter::from_fn(|| peers.next_act()).filter_map(|act| match act {
        Act::Answer { number: 9, answer } => Some(answer),
        _ => None,
    });
    answers.next().is_some_and(|answer| !answer.is_empty())
}

#[test]
fn what_arrives_on_an_older_connection_is_not_taken() {
    let mut peers = Peers::new(MAP, 0, UNREACHABLE_RETENTION_MS);
    assert!(is_taken(&mut peers, 1, 4));
    assert!(is_taken(&mut peers, 1, 5));
    assert!(!is_taken(&mut peers, 1, 4));
    assert!(is_taken(&mut peers, 2, 7), "the node has started again");
    assert!(!is_taken(&mut peers, 3, 6), "nor that of another run");
    assert!(!is_taken(&mut peers, 1, 5), "nor that of one that was heard before");
}

/// Clients may have moved meanwhile, and the cores may not have noticed.
#[test]
fn after_a_stall_all_nodes_are_met_again() {
    let mut peers = Peers::new(MAP, 0, UNREACHABLE_RETENTION_MS);
    peers.send_to(0, &["other".to_owned()]);
    let greeted = |peers: &mut Peers| {
        let mut acts = std::iter::from_fn(|| peers.next_act());
        acts.find_map(|act| if let Act::Greet { feed, .. } = act { Some(feed) } else { None })
    };
    let first = greeted(&mut peers).expect("a greeting");
    let met = PeerIdentity { run: Run { node: 2, incarnation: 1 }, is_settled: true, serves: true };
    let late_ms = 10 * STALL_MS;
    peers.greeted(late_ms, first, Some(met));
    assert_eq!(greeted(&mut peers), None);
    assert!(peers.differences() == [("other".to_owned(), None)], "the answer does not count");
    peers.tick(late_ms + GREET_AGAIN_MS);
    let second = greeted(&mut peers).expect("another greeting");
    peers.greeted(late_ms + GREET_AGAIN_MS, second, Some(met));
    assert!(peers.differences() == [("other".to_owned(), Some(0))]);
}

const OTHER: Run = Run { node: 2, incarnation: 1 };
const ALL: SlotRange = SlotRange { first: 0, end: SLOTS as u16 };

/// Replies to the requests to the core. Returns them, and the other actions.
fn execute(peers: &mut Peers) -> (Vec<Request>, Vec<Act>) {
    let (mut requests, mut others) = (Vec::new(), Vec::new());
    while let Some(act) = peers.next_act() {
        match act {
            Act::Ask { job, core, request } => {
                requests.push(request);
                peers.replied(0, job, core, Reply::Done);
            }
            other => others.push(other),
        }
    }
    (requests, others)
}

#[test]
fn links_open_only_after_the_control_connection_has_delivered_its_changes() {
    let mut peers = Peers::new(MAP, 0, UNREACHABLE_RETENTION_MS);
    peers.send_to(0, &["other".to_owned()]);
    let feed = peers.feeds["other"].number;
    peers.greeted(0, feed, Some(PeerIdentity { run: OTHER, is_settled: true, serves: true }));
    let change = |slot| {
        let items = vec![(slot, Bytes::from_static(b"\x01"))];
        Reply::Changes { items, digests: None, calls: Vec::new() }
    };
    peers.gathered(0, Core(0), change(7));
    peers.enable_links();
    peers.gathered(0, Core(0), change(8));
    peers.tick(0);
    let opens = |request: &&Request| matches!(request, Request::Link(LinkRequest::Open { .. }));
    let held_all = Control::HeldAll(Some(crate::distro::control::HeldEnd {
        is_complete: false,
        is_relay: false,
    }));
    for (item, response) in [
        (held_all.to_item(0), Differences::default().encode()),
        ((7, Bytes::from_static(b"\x01")), Differences::default().encode()),
        (Control::CoreLinks.to_item(0), link::encode_cores(Map { cores: 3 })),
    ] {
        let (requests, acts) = execute(&mut peers);
        assert_eq!(requests.iter().filter(opens).count(), 0);
        let Some(Act::Send { message, .. }) = acts.last() else { panic!("{acts:?}") };
        assert_eq!(message::decode(message.clone()), Some((vec![item], None)));
        peers.sent(0, feed, Some((response, OTHER.incarnation)));
    }
    assert_eq!(execute(&mut peers).0.iter().filter(opens).count(), 3);
}

#[test]
fn links_are_revoked_before_their_node_departs_and_admitted_after_it_returns() {
    let mut peers = Peers::new(MAP, 0, UNREACHABLE_RETENTION_MS);
    let announce = |peers: &mut Peers, connection| {
        let from = Caller { run: OTHER, address: "other".to_owned(), connection };
        peers.delivered(0, &from, 9, item::pack(&vec![Control::CoreLinks.to_item(0)]).into());
    };
    let is_rejected = |peers: &mut Peers| {
        peers.link_requested(0, OTHER, 20, ALL);
        matches!(execute(peers).1[..], [Act::Admit { connection: 20, core: None }])
    };
    assert!(is_rejected(&mut peers), "before the announcement");
    announce(&mut peers, 1);
    execute(&mut peers);
    assert!(!is_rejected(&mut peers));
    peers.left(OTHER, 1);
    let (peer, (mut requests, _)) = (Peer(1), execute(&mut peers));
    requests.retain(|request| !matches!(request, Request::Forget { .. }));
    let revoke = Request::Link(LinkRequest::Revoke { peer });
    assert_eq!(requests, [revoke, Request::Departed { peer, is_gone: true }]);
    assert!(is_rejected(&mut peers), "while it is gone");
    announce(&mut peers, 2);
    peers.link_requested(0, OTHER, 21, ALL);
    let admit = Request::Link(LinkRequest::Admit { peer, connection: 21, slots: ALL });
    assert_eq!(execute(&mut peers).0, [Request::Departed { peer, is_gone: false }, admit]);
}
