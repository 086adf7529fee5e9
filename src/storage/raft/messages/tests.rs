use super::*;
use crate::raft::encoding::pack_batch;
use crate::raft::types::{Membership, Payload, StoredMembership, log_id};
use openraft::impls::BasicNode;
use openraft::vote::RaftVote;
use openraft::vote::leader_id_std::LeaderId;
use std::collections::{BTreeMap, BTreeSet};

fn vote() -> Vote {
    Vote::from_leader_id(LeaderId { term: 7, voted_for: 3 }, true)
}

fn sample_membership() -> Membership {
    let node = |port: u16| BasicNode { addr: format!("10.0.0.1:{port}") };
    let nodes = BTreeMap::from([(1, node(1)), (2, node(2)), (3, node(3))]);
    Membership::new(vec![BTreeSet::from([1, 2, 3])], nodes).expect("three members")
}

fn sample_requests() -> Vec<Request> {
    let entries = vec![
        Entry { log_id: log_id(7, 4), payload: Payload::Blank },
        Entry { log_id: log_id(7, 5), payload: Payload::Normal(pack_batch(&[Bytes::from("one")])) },
        Entry { log_id: log_id(7, 6), payload: Payload::Membership(sample_membership()) },
    ];
    let (prev_log_id, leader_commit) = (Some(log_id(6, 3)), None);
    let candidate = || VoteRequest {
        vote: vote(),
        last_log_id: Some(log_id(6, 3)),
        leadership_transfer_from: Some(vote()),
    };
    let meta = SnapshotMeta {
        last_log_id: Some(log_id(7, 5)),
        last_membership: StoredMembership::new(Some(log_id(1, 0)), sample_membership()),
    };
    let mut totals = Totals::default();
    totals.add_record(1, 2, 3);
    vec![
        Request::Append(AppendEntriesRequest { vote: vote(), prev_log_id, entries, leader_commit }),
        Request::Vote(candidate()),
        Request::PreVote(candidate()),
        Request::SnapshotBegin { vote: vote(), meta, totals: Some(totals) },
        Request::SnapshotChunk(Bytes::from("piece")),
        Request::MaxVersion,
        Request::StateDigest { index: 7 },
        Request::ReadIndex,
        Request::SnapshotEnd,
        Request::Propose(pack_batch(&[Bytes::from("two"), Bytes::new()])),
        Request::Join { address: "10.0.0.1:8848".to_owned(), was_member: true },
        Request::Join { address: "10.0.0.1:8848".to_owned(), was_member: false },
        Request::Invite { address: "10.0.0.1:8848".to_owned(), replaces: None },
        Request::Invite { address: "a:1".to_owned(), replaces: Some("b:2".to_owned()) },
        Request::Remove { address: "10.0.0.1:8848".to_owned() },
        Request::Revoke { address: "10.0.0.1:8848".to_owned() },
        Request::CanLead,
        Request::TransferLeader(TransferLeaderRequest::new(vote(), 2, Some(log_id(3, 9)))),
        Request::MoveLeader { to: 2 },
    ]
}

fn sample_responses() -> Vec<Response> {
    let voted = VoteResponse::new(vote(), Some(log_id(7, 5)), true);
    let appended = [
        AppendResponse::Success,
        AppendResponse::PartialSuccess(Some(log_id(7, 5))),
        AppendResponse::Conflict,
        AppendResponse::HigherVote(vote()),
    ];
    let rejected = [
        ProposeError::Full,
        ProposeError::TooLarge(70_000),
        ProposeError::ReadOnly("full".into()),
        ProposeError::Latched("broken".into()),
        ProposeError::Starting,
        ProposeError::NoLeader(None),
        ProposeError::Interrupted("lost".into()),
        ProposeError::Stopped,
    ];
    let mut all: Vec<Response> = appended.into_iter().map(Response::Appended).collect();
    all.extend(rejected.into_iter().map(Response::Rejected));
    all.extend([
        Response::Voted(voted),
        Response::Snapshot(vote()),
        Response::MaxVersion(2),
        Response::StateDigest(None),
        Response::StateDigest(Some(Totals::decode(vec![1; 17].into()).expect("one table"))),
        Response::ReadIndex(7),
        Response::Done,
        Response::Written(log_id(7, 5)),
        Response::NotLeader(Some(3)),
        Response::NotLeader(None),
        Response::Failed("why".to_owned()),
        Response::Removed(None),
        Response::Removed(Some(log_id(3, 9))),
        Response::Duplicate("10.0.0.1:8848".to_owned()),
    ]);
    all
}

#[test]
fn messages_round_trip() {
    for request in sample_requests() {
        let decoded = Request::decode(request.encode()).expect("its own encoding");
        assert_eq!(format!("{decoded:?}"), format!("{request:?}"));
    }
    for response in sample_responses() {
        let decoded = Response::decode(response.encode()).expect("its own encoding");
        assert_eq!(format!("{decoded:?}"), format!("{response:?}"));
    }
}

/// Checks the exact bytes of the messages that cluster version 2 added or extended.
#[test]
fn membership_wire_format_is_stable() {
    assert_eq!(Request::CanLead.encode(), b"\x0b"[..]);
    assert_eq!(Request::MoveLeader { to: 2 }.encode(), b"\x0d\x02\0\0\0\0\0\0\0"[..]);
    let transfer = Request::TransferLeader(TransferLeaderRequest::new(vote(), 2, None)).encode();
    assert_eq!(transfer, [&[12][..], &encode_vote(&vote()), &2_u64.to_le_bytes(), &[0]].concat());
    assert_eq!(Response::Duplicate("a:1".to_owned()).encode(), b"\x0aa:1"[..]);
}

#[test]
fn truncated_and_corrupt_messages_never_panic() {
    let all = sample_requests().into_iter().map(|request| request.encode());
    for encoded in all.chain(sample_responses().into_iter().map(|response| response.encode())) {
        for at in 0..encoded.len() {
            let _ = Request::decode(encoded.slice(..at));
            let _ = Response::decode(encoded.slice(..at));
            let mut changed = encoded.to_vec();
            changed[at] ^= 0xff;
            let _ = Request::decode(changed.clone().into());
            let _ = Response::decode(changed.into());
        }
    }
}

#[test]
fn only_a_transfer_from_the_current_leader_overrides_its_lease() {
    let resolve = |term, is_transfer: bool| {
        let candidate = Vote::from_leader_id(LeaderId { term, voted_for: 2 }, false);
        let leadership_transfer_from = is_transfer.then_some(candidate);
        let request = VoteRequest { vote: candidate, last_log_id: None, leadership_transfer_from };
        resolve_transfer(request, vote()).leadership_transfer_from
    };

    assert_eq!(resolve(8, true), Some(vote()));
    assert_eq!([resolve(8, false), resolve(7, true), resolve(9, true)], [None; 3]);
}
