//! Inspection queries for the gate of a rollout: who listens, and who has registered what.

use super::clients::Address;
use crate::config::change::observation::Signal;
use crate::config::change::selection::ClientId;
use crate::config::md5::Md5;
use crate::key::{ConfigKey, ConnKey, ServiceKey};
use std::net::IpAddr;

#[derive(Debug, Clone, PartialEq)]
pub enum RolloutQuery {
    /// A page of this core's listeners of a config. The last page also has the long polls.
    Listeners { config: ConfigKey, from: u32 },
    /// A page of this core's services, starting at `from`: (service slot, instance index).
    Instances { namespace: Option<String>, from: (u32, u32) },
    /// The clients of these connections of this core.
    Clients { conns: Vec<ConnKey> },
    /// The sources of the last HTTP requests that this core has received for these instances.
    Origins { instances: Vec<Address> },
    /// The signals of this core's clients that are recent at this time.
    Signals { unix_ms: u64 },
}

/// The response to the [`RolloutQuery`] with the same name. Lists are in the order of the query.
#[derive(Debug, Clone, PartialEq)]
pub enum RolloutReply {
    Listeners {
        rows: Vec<Listener>,
        next: Option<u32>,
    },
    /// Each service with its healthy, enabled instances, also the drained ones. A large service
    /// may span several pages.
    Instances {
        rows: Vec<(ServiceKey, Vec<(Address, Publisher)>)>,
        next: Option<(u32, u32)>,
    },
    /// `None` for a closed connection.
    Clients(Vec<Option<ClientId>>),
    /// Each source with the Unix time of the request, in milliseconds.
    Origins(Vec<Option<(IpAddr, u64)>>),
    Signals(Vec<Signal>),
}

#[derive(Debug, Clone, PartialEq)]
pub struct Listener {
    pub client: ClientId,
    /// The MD5 of the client's copy.
    pub md5: Option<Md5>,
    /// The Unix time at which the client connected, in milliseconds. `None` for a long poll.
    pub connected_ms: Option<u64>,
    /// Whether its process was already running before this connection.
    pub is_resumed: bool,
    /// Whether its SDK takes long to register its instances again after a reconnect.
    pub is_slow_sdk: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Publisher {
    Connection(ConnKey),
    /// A connection of another node.
    Remote,
    /// A client with heartbeats, or a persistent instance.
    Connectionless,
}
