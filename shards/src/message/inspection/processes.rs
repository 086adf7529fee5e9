//! Inspection queries for the clients and instances from which processes are derived.

use super::clients::Address;
use super::rollout::Publisher;
use crate::config::change::selection::ClientId;
use crate::config::config_use::Start;
use crate::config::fingerprint::Fingerprint;
use crate::key::{ConfigKey, ConnKey, ServiceKey};
use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

/// Selects the clients that use one of the namespaces, and the unnamed ones at one of the hosts.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Scope {
    pub namespaces: BTreeSet<String>,
    pub hosts: BTreeSet<IpAddr>,
    /// If it is not empty, also selects the clients that may give an application a name with this
    /// text: by their label, a service that they register, or their Dubbo migration rule.
    pub name_part: String,
    /// The configs for which the clients' copies are reported.
    pub configs: BTreeSet<ConfigKey>,
}

#[derive(Debug, Clone, PartialEq)]
pub struct ProcessQuery {
    pub scope: Arc<Scope>,
    pub table: Table,
    /// A slot of the table, and for instances an index in that service.
    pub from: (u32, u32),
}

#[derive(Debug, Clone, PartialEq)]
pub enum Table {
    Connections,
    LongPolls,
    Pollers,
    /// The ephemeral instances of `conns`. `with_others` adds all others in the scope.
    Instances {
        conns: Arc<BTreeSet<ConnKey>>,
        with_others: bool,
    },
}

#[derive(Debug, Clone, Default, PartialEq)]
pub struct ProcessPage {
    pub connections: Vec<ConnectionUsage>,
    /// The address, the configs and the copies of each long poll.
    pub long_polls: Vec<(String, Vec<ConfigKey>, Vec<ConfigCopy>)>,
    /// The UDP address, the SDK and the service of each subscription of a 1.x client.
    pub pollers: Vec<(SocketAddr, String, ServiceKey)>,
    pub instances: Vec<RegisteredInstance>,
    /// For how much longer a new connection may turn out to be a listener that has reconnected.
    pub relisten_ms: u64,
    pub next: Option<(u32, u32)>,
}

/// What a listener or a reader has of one of [`Scope::configs`].
#[derive(Debug, Clone, PartialEq)]
pub struct ConfigCopy {
    pub key: ConfigKey,
    /// The first content that it has read on this connection, if any.
    pub first: Option<Fingerprint>,
    /// Its latest content, if it listens.
    pub latest: Option<Fingerprint>,
}

#[derive(Debug, Clone, PartialEq)]
pub struct ConnectionUsage {
    pub conn: ConnKey,
    pub id: String,
    pub host: ClientId,
    pub is_naming: bool,
    pub sdk: String,
    pub reported_name: Option<String>,
    pub user: String,
    /// In Unix milliseconds.
    pub connected_ms: u64,
    pub start: Start,
    /// It may have read one of [`Scope::configs`] without this node's knowledge.
    pub has_unknown_reads: bool,
    /// The service that it has deregistered, if it has registered none since.
    pub former_service: Option<ServiceKey>,
    pub subscribes: Vec<ServiceKey>,
    pub listens: Vec<ConfigKey>,
    pub copies: Vec<ConfigCopy>,
}

#[derive(Debug, Clone, PartialEq)]
pub struct RegisteredInstance {
    pub service: ServiceKey,
    pub address: Address,
    pub publisher: Publisher,
    /// `None` if it is available.
    pub exclusion: Option<Exclusion>,
    /// Only on the first instance of each client and address in a page.
    pub dubbo_application: Option<String>,
}

/// Why callers do not use an instance.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Exclusion {
    Drained,
    Disabled,
    Unhealthy,
    ZeroWeight,
}
