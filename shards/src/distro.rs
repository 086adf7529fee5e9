//! Distro: replication of ephemeral instances between the nodes of a cluster.
//!
//! Each node is responsible for what its own clients publish, and sends every change to all others.
//! An owner core collects the changes of its services (`exchange`), and the peer's owner core
//! applies them ([`OwnerState`](crate::owner::OwnerState)). Both keep a digest for each slot of
//! services ([`digests`]). Where the digests of two nodes differ, the responsible node sends that
//! slot in full, so a lost message costs seconds, not correctness. [`peers`] makes the decisions
//! about other nodes. Changes and repairs travel on each core's own [`link`]s or, before cluster
//! version 3, through [`peers`].

pub mod assessment;
pub mod changes;
pub mod control;
pub mod core_links;
pub mod digests;
pub mod item;
pub mod late_members;
pub mod limits;
pub mod link;
pub mod link_calls;
pub mod message;
pub mod peers;
mod queue;
pub mod registration;
pub mod sweep;

use crate::distro::item::Items;
use crate::distro::link::{LinkReply, LinkReport, LinkRequest, SlotRange};
use crate::distro::sweep::{Sweep, SweepReport};
pub use crate::key::PeerId;
use crate::key::splitmix64;
use crate::presence::{Claim, ClusterState, Delay, Evidence, Removal, judge};
use bytes::Bytes;

/// A request from the cluster replication tasks to an owner core.
#[derive(Debug, Clone, PartialEq)]
pub enum Request {
    /// Fetch the changes since the last request. Waits for a change or a due digest comparison.
    Changes,
    Compare,
    /// Fetch local clients' publications in `slots`, skipping the first `after` of those slots.
    Slots {
        slots: Vec<u16>,
        after: u32,
    },
    /// Fetch a page of the publications changed since the last such request, for the `instances`
    /// file. The reply is [`Reply::Done`] if changes were not recorded, so a snapshot is required.
    Edits,
    /// Fetch a snapshot page with the publications of all nodes' clients, from service position
    /// `from` on. The first page restarts the recording for [`Request::Edits`].
    Published {
        from: u32,
    },
    /// Fetch the publications of another node's clients, from service position `from` on.
    Retained {
        peer: PeerId,
        from: u32,
    },
    Apply {
        peer: PeerId,
        items: Items,
        digests: Option<DigestSpan>,
    },
    Members(LiveNodes),
    /// Update this core's copy of the node's assessment of cluster reachability.
    Reachability(Reachability),
    Execute {
        from: u64,
        call: Bytes,
    },
    Query {
        to: u64,
        query: Bytes,
    },
    /// The response to a forwarded call; `None` if forwarding failed.
    CallResponse {
        call: u32,
        response: Option<Bytes>,
    },
    /// Another node has departed or returned. While that node is gone, a client's registration
    /// replaces the node's instance with the same address.
    Departed {
        peer: PeerId,
        is_departed: bool,
    },
    /// Remove the publications of a departed node that have expired.
    Sweep(Sweep),
    /// Remove another node's publications from service position `from` on: those in `slots`, whose
    /// link is down, or else all. The core then forgets the node.
    Purge {
        peer: PeerId,
        slots: Option<SlotRange>,
        from: u32,
        removal: Removal,
    },
    Link(LinkRequest),
}

impl Request {
    /// Forgets this node's previous run, once the peers have sent all that they list, or none of
    /// its instances is left.
    pub fn purge_previous_run(from: u32) -> Self {
        let peer = PeerId::PREVIOUS_RUN;
        let verdict = judge(Claim::of_departed(peer), Evidence::Resynced, &ClusterState::default());
        let removal = verdict.removal().expect("nothing outlasts a resync");
        Self::Purge { peer, slots: None, from, removal }
    }
}

#[derive(Debug, Clone, PartialEq)]
pub enum Reply {
    /// Changed items, the slot digests if a comparison is due, and calls to forward to other nodes.
    Changes {
        items: Items,
        digests: Option<DigestSpan>,
        calls: Vec<ForwardedCall>,
    },
    /// Reply to [`Request::Changes`] when core links are in use: link states, and calls to forward.
    Reports {
        reports: Vec<LinkReport>,
        calls: Vec<ForwardedCall>,
    },
    Link(LinkReply),
    /// A page of items and the position of the next page. Reply to [`Request::Slots`],
    /// [`Request::Published`] and [`Request::Retained`].
    Slots {
        items: Items,
        next: Option<u32>,
    },
    /// Reply to [`Request::Apply`], with the slots whose digests differ.
    Applied {
        mismatched: Vec<u16>,
    },
    Swept(SweepReport),
    /// Reply to [`Request::Purge`], with the position to continue from.
    Purged {
        next: Option<u32>,
    },
    Executed {
        response: Bytes,
    },
    QueryResponse {
        response: Bytes,
    },
    Done,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ForwardedCall {
    pub to: u64,
    /// The ID of the forwarded call, unique on this core.
    pub call: u32,
    /// The hash slot of the call's service, or [`QUERY_SLOT`] for a node-wide query.
    pub slot: u16,
    pub bytes: Bytes,
}

pub const QUERY_SLOT: u16 = u16::MAX;
impl ForwardedCall {
    pub fn encode(&self) -> Bytes {
        [&self.slot.to_le_bytes()[..], &self.bytes].concat().into()
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DigestSpan {
    pub first: u16,
    pub digests: Vec<u64>,
}

/// Maximum bytes of items in one reply, unless a single item is larger.
pub const REPLY_BYTES: usize = 256 << 10;

pub type SlotItem = (u16, Bytes);

/// The reachable nodes, including this one.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LiveNodes {
    pub local: u64,
    pub nodes: Vec<u64>,
}

impl LiveNodes {
    /// The node responsible for an HTTP client; `None` if it is this node. With rendezvous hashing,
    /// a joining or leaving node moves only the clients that it gains or loses.
    pub fn remote_owner(&self, ip: &str, port: i32) -> Option<u64> {
        let client = address_hash(ip, port);
        let node = *self.nodes.iter().max_by_key(|node| splitmix64(client ^ splitmix64(**node)))?;
        (node != self.local).then_some(node)
    }
}

/// The part of the [`assessment`] that an owner core needs. The default suits a standalone node.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Reachability {
    pub conditions: ClusterState,
    /// The delay of the slowest other member.
    pub peer_delay: Delay,
    /// The members from which this node receives no instances.
    pub unreachable: Vec<Route>,
    /// This node must not propose to delete the settings of absent instances and services.
    pub blocks_cleanup: bool,
    /// A new subscriber may already hold another node's instance list with a higher revision.
    pub peers_may_differ: bool,
    /// This node is not part of a quorum, while other nodes may be.
    pub is_in_minority: bool,
}

/// A 16-bit summary of the nodes that an HTTP client has contacted: this one, another, or several.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Route(u16);

impl Route {
    pub const NONE: Self = Self(0);
    /// The HTTP client has contacted only this node.
    pub const DIRECT: Self = Self(1);
    /// The HTTP client has contacted several nodes.
    pub const MULTIPLE_NODES: Self = Self(u16::MAX);

    /// The route of a client that has used only the other node `node`.
    pub fn via(node: u64) -> Self {
        Self(2 + (splitmix64(node) % u64::from(u16::MAX - 2)) as u16)
    }

    /// Combines two routes of one client; different routes give [`Self::MULTIPLE_NODES`].
    pub fn merge(self, other: Self) -> Self {
        if self == Self::NONE || self == other { other } else { Self::MULTIPLE_NODES }
    }
}

/// Hashes an instance address. The result is the same on every node.
pub fn address_hash(ip: &str, port: i32) -> u64 {
    ip.bytes().fold(splitmix64(port as u64), |hash, byte| splitmix64(hash ^ u64::from(byte)))
}
