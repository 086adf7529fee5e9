//! The wire encoding of requests and responses between members. It is independent of openraft's own
//! encoding. All numbers are little-endian, and invalid input never panics.

use super::DecodeError;
use super::encoding::{
    StoredEntry, Totals, decode_log_id, decode_stored_membership, decode_vote, encode_log_id,
    encode_stored_membership, encode_vote,
};
use super::group::ProposeError;
use super::types::{Batch, Entry, LogId, SnapshotMeta, Types, Vote};
use bytes::{Buf, BufMut, Bytes};
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, TransferLeaderRequest, VoteRequest,
    VoteResponse,
};

const VOTE_BYTES: usize = 17;

#[derive(Debug)]
pub enum Request {
    /// From the leader: log entries, or none as a heartbeat.
    Append(AppendEntriesRequest<Types>),
    Vote(VoteRequest<Types>),
    /// Asks whether the member would vote for this candidate. Changes no state.
    PreVote(VoteRequest<Types>),
    /// Starts a snapshot transfer; the chunks follow.
    SnapshotBegin {
        vote: Vote,
        meta: SnapshotMeta,
        totals: Option<Totals>,
    },
    /// To the leader: requests its commit index, confirmed by a quorum.
    ReadIndex,
    /// Queries the highest cluster version that the member supports and allows.
    MaxVersion,
    /// Queries the digest of the member's state after this log entry.
    StateDigest {
        index: u64,
    },
    SnapshotChunk(Bytes),
    /// The snapshot is complete. The response is sent once it is installed.
    SnapshotEnd,
    /// To the leader: commands to write as one entry.
    Propose(Batch),
    /// To the leader: adds the sender to the group, replacing any member with this address.
    Join {
        address: String,
        /// Whether the sender was once a member. If so and it is not one now, it has been removed.
        was_member: bool,
    },
    /// Allows the node at this address to join.
    Invite {
        address: String,
        /// The address of the existing member that the invited node replaces, if any.
        replaces: Option<String>,
    },
    /// To the leader: removes the member with this address or id.
    Remove {
        address: String,
    },
    Revoke {
        address: String,
    },
    /// From the leader: asks whether the member would accept a leadership transfer.
    CanLead,
    /// From the leader: it gives up its lease, and the named member must start an election.
    TransferLeader(TransferLeaderRequest<Types>),
    /// To the leader: transfers leadership to this voter.
    MoveLeader {
        to: u64,
    },
}

/// The response to [`Request::Append`]. It omits the log IDs that the request already has.
#[derive(Debug)]
pub enum AppendResponse {
    Success,
    PartialSuccess(Option<LogId>),
    Conflict,
    HigherVote(Vote),
}

impl From<AppendResult<Types>> for AppendResponse {
    /// A follower accepts all entries of a request, or none.
    fn from(result: AppendResult<Types>) -> Self {
        match result {
            Ok(_) => Self::Success,
            Err(AppendError::Conflict { .. }) => Self::Conflict,
            Err(AppendError::HigherVote(vote)) => Self::HigherVote(vote),
        }
    }
}

#[derive(Debug)]
pub enum Response {
    Appended(AppendResponse),
    Voted(VoteResponse<Types>),
    /// The snapshot receiver's vote. If it is higher than the sender's, nothing was installed.
    Snapshot(Vote),
    ReadIndex(u64),
    MaxVersion(u16),
    /// The digest of the member's state; `None` if it has none for the requested log entry.
    StateDigest(Option<Totals>),
    Done,
    /// The proposed commands are committed as the entry with this id.
    Written(LogId),
    /// The receiver is not the leader. Contains the leader's id, if known.
    NotLeader(Option<u64>),
    /// The proposal failed. With [`ProposeError::Interrupted`], it may still have been written.
    Rejected(ProposeError),
    Failed(String),
    /// The membership committed at this log id excludes the sender.
    Removed(Option<LogId>),
    /// The sender's id belongs to a member that is running at this address.
    Duplicate(String),
}

impl Request {
    pub fn encode(&self) -> Bytes {
        let mut bytes = Vec::new();
        match self {
            Self::Append(request) => {
                bytes.put_u8(1);
                encode_append_entries(&mut bytes, request);
            }
            Self::Vote(request) => {
                bytes.put_u8(2);
                encode_vote_request(&mut bytes, request);
            }
            Self::PreVote(request) => {
                bytes.put_u8(3);
                encode_vote_request(&mut bytes, request);
            }
            Self::SnapshotBegin { vote, meta, totals } => {
                bytes.put_u8(4);
                encode_snapshot_header(&mut bytes, vote, meta, totals.as_ref());
            }
            Self::ReadIndex => bytes.put_u8(22),
            Self::MaxVersion => bytes.put_u8(20),
            Self::StateDigest { index } => {
                bytes.put_u8(21);
                bytes.put_u64_le(*index);
            }
            Self::SnapshotChunk(chunk) => {
                bytes.put_u8(5);
                bytes.put_slice(chunk);
            }
            Self::SnapshotEnd => bytes.put_u8(6),
            Self::Propose(batch) => {
                bytes.put_u8(7);
                bytes.put_slice(&batch.0);
            }
            Self::Join { address, was_member } => {
                bytes.put_u8(8);
                bytes.put_u8(u8::from(*was_member));
                bytes.put_slice(address.as_bytes());
            }
            Self::Invite { address, replaces } => {
                bytes.put_u8(9);
                encode_block(&mut bytes, replaces.as_deref().unwrap_or_default().as_bytes());
                bytes.put_slice(address.as_bytes());
            }
            Self::Remove { address } => {
                bytes.put_u8(10);
                bytes.put_slice(address.as_bytes());
            }
            Self::Revoke { address } => bytes.extend([&[14], address.as_bytes()].concat()),
            Self::CanLead => bytes.put_u8(11),
            Self::TransferLeader(request) => {
                bytes.put_u8(12);
                encode_transfer_leader(&mut bytes, request);
            }
            Self::MoveLeader { to } => {
                bytes.put_u8(13);
                bytes.put_u64_le(*to);
            }
        }
        bytes.into()
    }

    pub fn decode(mut bytes: Bytes) -> Result<Self, DecodeError> {
        let kind = bytes.try_get_u8().map_err(truncated_error)?;
        Ok(match kind {
            1 => Self::Append(decode_append_entries(bytes)?),
            2 => Self::Vote(decode_vote_request(bytes)?),
            3 => Self::PreVote(decode_vote_request(bytes)?),
            4 => {
                let vote = take_vote(&mut bytes)?;
                let last_log_id = decode_log_id(&mut bytes)?;
                let has_totals = bytes.try_get_u8().map_err(truncated_error)? != 0;
                let totals = Totals::decode(decode_length_prefixed(&mut bytes)?)?;
                let last_membership = decode_stored_membership(bytes)?;
                let meta = SnapshotMeta { last_log_id, last_membership };
                Self::SnapshotBegin { vote, meta, totals: has_totals.then_some(totals) }
            }
            20 => Self::MaxVersion,
            22 => Self::ReadIndex,
            21 => Self::StateDigest { index: bytes.try_get_u64_le().map_err(truncated_error)? },
            5 => Self::SnapshotChunk(bytes),
            6 => Self::SnapshotEnd,
            7 => Self::Propose(Batch(bytes)),
            8 => {
                let was_member = bytes.try_get_u8().map_err(truncated_error)? != 0;
                Self::Join { address: decode_text(&bytes)?, was_member }
            }
            9 => {
                let replaces = Some(decode_text(&decode_length_prefixed(&mut bytes)?)?)
                    .filter(|address| !address.is_empty());
                Self::Invite { address: decode_text(&bytes)?, replaces }
            }
            10 => Self::Remove { address: decode_text(&bytes)? },
            14 => Self::Revoke { address: decode_text(&bytes)? },
            11 => Self::CanLead,
            12 => Self::TransferLeader(decode_transfer_leader(bytes)?),
            13 => Self::MoveLeader { to: bytes.try_get_u64_le().map_err(truncated_error)? },
            kind => return Err(DecodeError::UnknownRequest(kind)),
        })
    }
}

impl Response {
    pub fn encode(&self) -> Bytes {
        let mut bytes = Vec::new();
        match self {
            Self::Appended(response) => {
                bytes.put_u8(1);
                match response {
                    AppendResponse::Success => bytes.put_u8(0),
                    AppendResponse::PartialSuccess(id) => {
                        bytes.put_u8(1);
                        encode_log_id(&mut bytes, id.as_ref());
                    }
                    AppendResponse::Conflict => bytes.put_u8(2),
                    AppendResponse::HigherVote(vote) => {
                        bytes.put_u8(3);
                        bytes.put_slice(&encode_vote(vote));
                    }
                }
            }
            Self::Voted(response) => {
                bytes.put_u8(2);
                bytes.put_slice(&encode_vote(&response.vote));
                bytes.put_u8(u8::from(response.vote_granted));
                encode_log_id(&mut bytes, response.last_log_id.as_ref());
            }
            Self::Snapshot(vote) => {
                bytes.put_u8(3);
                bytes.put_slice(&encode_vote(vote));
            }
            Self::MaxVersion(version) => {
                bytes.put_u8(20);
                bytes.put_u16_le(*version);
            }
            Self::ReadIndex(index) => {
                bytes.put_u8(23);
                bytes.put_u64_le(*index);
            }
            Self::StateDigest(None) => bytes.put_u8(21),
            Self::StateDigest(Some(digest)) => {
                bytes.put_u8(22);
                bytes.put_slice(&digest.encode());
            }
            Self::Done => bytes.put_u8(4),
            Self::Written(id) => {
                bytes.put_u8(5);
                encode_log_id(&mut bytes, Some(id));
            }
            Self::NotLeader(leader) => {
                bytes.put_u8(6);
                bytes.put_u64_le(leader.unwrap_or(0));
            }
            Self::Rejected(reason) => {
                bytes.put_u8(7);
                encode_propose_error(&mut bytes, reason);
            }
            Self::Failed(reason) => {
                bytes.put_u8(8);
                bytes.put_slice(reason.as_bytes());
            }
            Self::Removed(membership) => {
                bytes.put_u8(9);
                encode_log_id(&mut bytes, membership.as_ref());
            }
            Self::Duplicate(address) => {
                bytes.put_u8(10);
                bytes.put_slice(address.as_bytes());
            }
        }
        bytes.into()
    }

    pub fn decode(mut bytes: Bytes) -> Result<Self, DecodeError> {
        let kind = bytes.try_get_u8().map_err(truncated_error)?;
        Ok(match kind {
            1 => Self::Appended(match bytes.try_get_u8().map_err(truncated_error)? {
                0 => AppendResponse::Success,
                1 => AppendResponse::PartialSuccess(decode_log_id(&mut bytes)?),
                2 => AppendResponse::Conflict,
                3 => AppendResponse::HigherVote(take_vote(&mut bytes)?),
                other => {
                    return Err(DecodeError::UnknownKind { what: "append response", kind: other });
                }
            }),
            2 => {
                let vote = take_vote(&mut bytes)?;
                let is_granted = bytes.try_get_u8().map_err(truncated_error)? != 0;
                Self::Voted(VoteResponse::new(vote, decode_log_id(&mut bytes)?, is_granted))
            }
            3 => Self::Snapshot(take_vote(&mut bytes)?),
            20 => Self::MaxVersion(bytes.try_get_u16_le().map_err(truncated_error)?),
            21 => Self::StateDigest(None),
            23 => Self::ReadIndex(bytes.try_get_u64_le().map_err(truncated_error)?),
            22 => Self::StateDigest(Some(Totals::decode(bytes)?)),
            4 => Self::Done,
            5 => Self::Written(
                decode_log_id(&mut bytes)?.ok_or(DecodeError::Invalid("empty log id"))?,
            ),
            6 => {
                let leader = bytes.try_get_u64_le().map_err(truncated_error)?;
                Self::NotLeader((leader != 0).then_some(leader))
            }
            7 => Self::Rejected(decode_propose_error(&mut bytes)?),
            8 => Self::Failed(decode_text(&bytes)?),
            9 => Self::Removed(decode_log_id(&mut bytes)?),
            10 => Self::Duplicate(decode_text(&bytes)?),
            kind => return Err(DecodeError::UnknownKind { what: "response", kind }),
        })
    }
}

fn truncated_error(_: bytes::TryGetError) -> DecodeError {
    DecodeError::Truncated("message")
}

fn decode_text(bytes: &Bytes) -> Result<String, DecodeError> {
    String::from_utf8(bytes.to_vec()).map_err(|_| DecodeError::Invalid("UTF-8 in a message"))
}

fn encode_block(into: &mut Vec<u8>, block: &[u8]) {
    into.put_u32_le(block.len() as u32);
    into.put_slice(block);
}

fn decode_length_prefixed(bytes: &mut Bytes) -> Result<Bytes, DecodeError> {
    let length = bytes.try_get_u32_le().map_err(truncated_error)? as usize;
    if length > bytes.len() {
        return Err(DecodeError::Truncated("message"));
    }
    Ok(bytes.split_to(length))
}

fn take_vote(bytes: &mut Bytes) -> Result<Vote, DecodeError> {
    if bytes.len() < VOTE_BYTES {
        return Err(DecodeError::Truncated("vote"));
    }
    decode_vote(&mut bytes.split_to(VOTE_BYTES))
}

fn encode_append_entries(into: &mut Vec<u8>, request: &AppendEntriesRequest<Types>) {
    into.put_slice(&encode_vote(&request.vote));
    encode_log_id(into, request.prev_log_id.as_ref());
    encode_log_id(into, request.leader_commit.as_ref());
    for entry in &request.entries {
        StoredEntry::new(&entry.log_id, &entry.payload).encode_wire(into);
    }
}

fn decode_append_entries(mut bytes: Bytes) -> Result<AppendEntriesRequest<Types>, DecodeError> {
    let vote = take_vote(&mut bytes)?;
    let prev_log_id = decode_log_id(&mut bytes)?;
    let leader_commit = decode_log_id(&mut bytes)?;
    let mut entries = Vec::new();
    while !bytes.is_empty() {
        let stored = StoredEntry::decode_wire(&mut bytes)?;
        entries.push(Entry { log_id: stored.id(), payload: stored.payload()? });
    }
    Ok(AppendEntriesRequest { vote, prev_log_id, entries, leader_commit })
}

fn encode_snapshot_header(
    into: &mut Vec<u8>,
    vote: &Vote,
    meta: &SnapshotMeta,
    totals: Option<&Totals>,
) {
    into.put_slice(&encode_vote(vote));
    encode_log_id(into, meta.last_log_id.as_ref());
    into.put_u8(u8::from(totals.is_some()));
    encode_block(into, &totals.map(Totals::encode).unwrap_or_default());
    into.put_slice(&encode_stored_membership(&meta.last_membership));
}

fn encode_transfer_leader(into: &mut Vec<u8>, request: &TransferLeaderRequest<Types>) {
    into.put_slice(&encode_vote(request.from_leader()));
    into.put_u64_le(*request.to_node_id());
    encode_log_id(into, request.last_log_id());
}

fn decode_transfer_leader(mut bytes: Bytes) -> Result<TransferLeaderRequest<Types>, DecodeError> {
    let from = take_vote(&mut bytes)?;
    let to = bytes.try_get_u64_le().map_err(truncated_error)?;
    Ok(TransferLeaderRequest::new(from, to, decode_log_id(&mut bytes)?))
}

fn encode_vote_request(into: &mut Vec<u8>, request: &VoteRequest<Types>) {
    into.put_slice(&encode_vote(&request.vote));
    into.put_u8(u8::from(request.leadership_transfer_from.is_some()));
    encode_log_id(into, request.last_log_id.as_ref());
}

/// The encoding says only whether a leader has authorized the election. The candidate's vote stands
/// in for that leader's until [`resolve_transfer`] replaces it.
fn decode_vote_request(mut bytes: Bytes) -> Result<VoteRequest<Types>, DecodeError> {
    let vote = take_vote(&mut bytes)?;
    let is_transfer = bytes.try_get_u8().map_err(truncated_error)? != 0;
    let last_log_id = decode_log_id(&mut bytes)?;
    Ok(VoteRequest { vote, last_log_id, leadership_transfer_from: is_transfer.then_some(vote) })
}

/// Names the leader that has authorized a transfer, if that is the one for which `own_vote` is.
/// The target of a transfer campaigns in the next term, and a term has only one leader.
pub(super) fn resolve_transfer(request: VoteRequest<Types>, own_vote: Vote) -> VoteRequest<Types> {
    let is_next_term = own_vote.leader_id.term.checked_add(1) == Some(request.vote.leader_id.term);
    let is_authorized = request.leadership_transfer_from.is_some() && is_next_term;

    VoteRequest { leadership_transfer_from: is_authorized.then_some(own_vote), ..request }
}

fn encode_propose_error(into: &mut Vec<u8>, cause: &ProposeError) {
    let (kind, text) = match cause {
        ProposeError::Full => (1, ""),
        ProposeError::TooLarge(bytes) => {
            into.put_u8(2);
            return into.put_u64_le(*bytes as u64);
        }
        ProposeError::ReadOnly(cause) => (3, &**cause),
        ProposeError::Latched(cause) | ProposeError::FilesLost(cause) => (4, &**cause),
        ProposeError::Starting => (5, ""),
        ProposeError::NoLeader(_) | ProposeError::SplitCluster => (6, ""),
        ProposeError::Interrupted(cause) => (7, &**cause),
        ProposeError::Stopped => (8, ""),
    };
    into.put_u8(kind);
    into.put_slice(text.as_bytes());
}

fn decode_propose_error(bytes: &mut Bytes) -> Result<ProposeError, DecodeError> {
    let kind = bytes.try_get_u8().map_err(truncated_error)?;
    Ok(match kind {
        1 => ProposeError::Full,
        2 => ProposeError::TooLarge(bytes.try_get_u64_le().map_err(truncated_error)? as usize),
        3 => ProposeError::ReadOnly(decode_text(bytes)?.into()),
        4 => ProposeError::Latched(decode_text(bytes)?.into()),
        5 => ProposeError::Starting,
        6 => ProposeError::NoLeader(None),
        7 => ProposeError::Interrupted(decode_text(bytes)?.into()),
        8 => ProposeError::Stopped,
        kind => return Err(DecodeError::UnknownKind { what: "proposal error", kind }),
    })
}

#[cfg(test)]
mod tests;
