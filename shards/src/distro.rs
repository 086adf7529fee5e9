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
pub mod control;
pub mod core_links;
pub mod digests;
pub mod item;
pub mod limits;
pub mod link;
pub mod message;
pub mod peers;
mod queue;
pub mod registration;
pub mod retention;
mod returns;

use crate::distro::item::Items;
use crate::distro::link::{LinkReply, LinkReport, LinkRequest};
use crate::distro::retention::Conditions;
pub use crate::key::Peer;
use crate::key::mix;
use bytes::Bytes;

/// A request of the cluster's links to an owner core.
#[derive(Debug, Clone, PartialEq)]
pub enum Request {
    /// The changes since the last request. The reply is deferred until there are some, or digests
    /// are due.
    Changes,
    /// Compare digests soon.
    Compare,
    /// Everything that clients of this node publish in these slots, all of this core, from the
    /// `after`th service on.
    Slots { slots: Vec<u16>, after: u32 },
    /// A page of the publications that changed since the last such request, for the `instances`
    /// file. The reply is [`Reply::Done`] if they were not recorded, and a snapshot is required.
    Edits,
    /// A page of a snapshot: what clients publish, those of other nodes too, in services from this
    /// position on. The first page restarts the recording for [`Request::Edits`].
    Published { from: u32 },
    /// The publications of another node's clients, in services from this position on.
    Retained { peer: Peer, from: u32 },
    /// Apply another node's items, and compare digests if present.
    Apply { peer: Peer, items: Items, digests: Option<Digests> },
    /// The nodes that are currently reachable.
    Members(Members),
    /// The conclusions of this node's assessment.
    Reachability(Reachability),
    /// The conditions for retention.
    Conditions,
    /// Execute a call that the node `from` has forwarded.
    Execute { from: u64, call: Bytes },
    /// Forward a query to another node.
    Query { to: u64, query: Bytes },
    /// The response to a forwarded call; `None` if forwarding failed.
    CallResponse { call: u32, response: Option<Bytes> },
    /// Another node has departed or returned. While it is away, a client's registration replaces
    /// that node's instance at the same address.
    Departed { peer: Peer, is_departed: bool },
    /// Remove another node's publications, in services from this position on.
    Purge { peer: Peer, from: u32, scope: PurgeScope },
    /// A request about one of this core's links.
    Link(LinkRequest),
}

/// Which of another node's instances to remove.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PurgeScope {
    /// Those that clients of other nodes publish too: they have moved.
    Moved,
    /// Those of HTTP clients that can use other nodes, and have been idle for this time.
    Idle {
        idle_ms: u64,
    },
    /// Those of [`PurgeScope::PromptRedo`], but not in services that would lose too much at once
    /// ([`crate::naming::rules::Rules::sudden_loss`]).
    WithinLossLimit,
    /// All but those with [`crate::naming::version::Flags::SLOW_REDO`].
    PromptRedo,
    All,
}

/// The response to a [`Request`].
#[derive(Debug, Clone, PartialEq)]
pub enum Reply {
    /// The items, the digests after them if a comparison is due, and calls to forward.
    Changes {
        items: Items,
        digests: Option<Digests>,
        calls: Vec<ForwardedCall>,
    },
    /// For [`Request::Changes`]: the state of links, and calls to forward.
    Reports {
        reports: Vec<LinkReport>,
        calls: Vec<ForwardedCall>,
    },
    Link(LinkReply),
    /// Items, and where to continue; for [`Request::Slots`], [`Request::Published`] and
    /// [`Request::Retained`].
    Slots {
        items: Items,
        next: Option<u32>,
    },
    /// The slots that differ.
    Applied {
        mismatched: Vec<u16>,
    },
    /// Where to continue, how many services would lose too much at once, and how many publications
    /// are outside the scope.
    Purged {
        next: Option<u32>,
        over_limit: u32,
        kept: u32,
    },
    Conditions(Conditions),
    /// The response to a call that another node forwarded.
    Executed {
        response: Bytes,
    },
    /// Another node's response to a query.
    QueryResponse {
        response: Bytes,
    },
    /// An acknowledgement without data.
    Done,
}

/// A call that another node must execute.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ForwardedCall {
    pub to: u64,
    /// Its number on this core.
    pub call: u32,
    /// The slot of its service, or [`QUERY_SLOT`] for a query to the whole node.
    pub slot: u16,
    pub bytes: Bytes,
}

/// Takes the place of the service's slot in a query to the whole node.
pub const QUERY_SLOT: u16 = u16::MAX;
impl ForwardedCall {
    /// The call as it is sent to another node.
    pub fn encode(&self) -> Bytes {
        [&self.slot.to_le_bytes()[..], &self.bytes].concat().into()
    }
}

/// Digests of successive slots.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Digests {
    pub first: u16,
    pub digests: Vec<u64>,
}

/// Bytes of items in one reply, unless a single one is larger.
pub const REPLY_BYTES: usize = 256 << 10;

/// One encoded item and its slot.
pub type Item = (u16, Bytes);

/// The reachable nodes, including this one.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Members {
    pub local: u64,
    pub nodes: Vec<u64>,
}

impl Members {
    /// The node responsible for a client, if it is not this one. Uses rendezvous hashing: when a
    /// node joins or leaves, only the clients that it gains or loses move.
    pub fn remote_owner(&self, ip: &str, port: i32) -> Option<u64> {
        let client = address_hash(ip, port);
        let node = *self.nodes.iter().max_by_key(|node| mix(client ^ mix(**node)))?;
        (node != self.local).then_some(node)
    }
}

/// What an owner core needs to know of the [`assessment`]. The default suits a standalone node.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Reachability {
    /// This node has finished its take-over.
    pub has_started: bool,
    pub conditions: Conditions,
    /// The members whose instances do not arrive.
    pub unreachable: Vec<Route>,
    /// Nodes with a complete view receive the heartbeats of all live HTTP clients from now on.
    pub is_excluded: bool,
    /// Many clients of a departed node are returning, and others may be waiting behind them.
    pub awaits_clients: bool,
    /// This node must not propose to delete the settings of absent instances and services.
    pub blocks_cleanup: bool,
}

/// The nodes to which an HTTP client has sent its requests, in 16 bits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Route(u16);

impl Route {
    pub const NONE: Self = Self(0);
    /// Only this node.
    pub const DIRECT: Self = Self(1);
    /// Several nodes.
    pub const ROAMING: Self = Self(u16::MAX);

    /// Only this other node.
    pub fn via(node: u64) -> Self {
        Self(2 + (mix(node) % u64::from(u16::MAX - 2)) as u16)
    }

    /// The route of a client that has used both.
    pub fn merge(self, other: Self) -> Self {
        if self == Self::NONE || self == other { other } else { Self::ROAMING }
    }
}

/// A hash of an address that is the same on all nodes.
pub fn address_hash(ip: &str, port: i32) -> u64 {
    ip.bytes().fold(mix(port as u64), |hash, byte| mix(hash ^ u64::from(byte)))
}
