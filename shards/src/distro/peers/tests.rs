use super::*;
use crate::distro::message::encode;
use crate::limits::{GREET_AGAIN_MS, UNREACHABLE_RETENTION_MS};

const MAP: Map = Map { cores: 1 };

/// Hands over an empty message. Returns whether it was taken.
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
