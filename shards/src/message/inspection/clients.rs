//! Inspection queries about clients: connections, publishers, subscribers.

use crate::key::{ConnKey, ServiceKey};
use crate::message::profile::{Abilities, ClientSource};
use crate::naming::host::Host;

/// A pagination cursor, valid only on the core that returned it. The default is the first page.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Cursor {
    pub(crate) part: u8,
    pub(crate) slot: u32,
    pub(crate) offset: u32,
    pub(crate) skip: u32,
}

impl Cursor {
    pub fn skipping_rows(rows: u32) -> Self {
        Self { skip: rows, ..Self::default() }
    }

    /// The record at which a [`crate::message::inspection::Inspection::Subscribed`] query resumes.
    pub fn resume_slot(self) -> u32 {
        self.slot
    }

    pub(crate) fn start_next_part(&mut self) {
        *self = Self { part: self.part + 1, slot: 0, offset: 0, skip: self.skip };
    }
}

/// The address of an HTTP client, which has no connection to identify it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Address {
    pub ip: Box<str>,
    pub port: i32,
}

impl From<&Host> for Address {
    fn from(host: &Host) -> Self {
        Self { ip: host.ip().into(), port: host.port() }
    }
}

impl std::fmt::Display for Address {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { ip, port } = self;
        match ip.contains(':') && !ip.starts_with('[') {
            true => write!(f, "[{ip}]:{port}"),
            false => write!(f, "{ip}:{port}"),
        }
    }
}

#[derive(Debug, Clone, PartialEq)]
pub enum ServiceFilter {
    One(ServiceKey),
    /// Services of a namespace whose group and name contain these substrings.
    Like {
        namespace: Box<str>,
        group: Box<str>,
        service: Box<str>,
    },
}

impl ServiceFilter {
    pub(crate) fn matches(&self, key: &ServiceKey) -> bool {
        match self {
            ServiceFilter::One(one) => one == key,
            ServiceFilter::Like { namespace, group, service } => {
                key.namespace() == &**namespace
                    && key.group().contains(&**group)
                    && key.service().contains(&**service)
            }
        }
    }
}

#[derive(Debug, Clone, PartialEq)]
pub struct ConnectionRow {
    pub conn: ConnKey,
    pub id: String,
    /// The address that the client reported in its setup.
    pub client_ip: String,
    pub remote_ip: String,
    pub remote_port: u16,
    pub version: Box<str>,
    pub app: Box<str>,
    pub tenant: Box<str>,
    pub source: ClientSource,
    pub is_naming: bool,
    pub labels: Box<[(Box<str>, Box<str>)]>,
    pub abilities: Option<Abilities>,
    /// `created_ms` and `active_ms` are Unix times.
    pub created_ms: u64,
    pub active_ms: u64,
    /// True if the client's unread output exceeds the limit.
    pub congested: bool,
}

#[derive(Debug, Clone, PartialEq)]
pub struct PublisherRow {
    pub service: ServiceKey,
    pub client: Client,
    pub ip: Box<str>,
    pub port: i32,
    pub cluster: Box<str>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Client {
    Connection(ConnKey),
    /// A client without a connection that sends heartbeats: `ip:port#true`.
    Heartbeats,
    /// The client of a persistent instance: `ip:port#false`.
    Persistent,
}

/// One service that a client without a connection publishes or polls.
#[derive(Debug, Clone, PartialEq)]
pub struct AddressRow {
    pub service: ServiceKey,
    pub address: Address,
    pub role: HttpClientRole,
    /// Time of the client's last heartbeat or poll, in Unix ms.
    pub active_ms: u64,
}

#[derive(Debug, Clone, PartialEq)]
pub enum HttpClientRole {
    Publishes { cluster: Box<str> },
    Polls { agent: Box<str> },
}

#[derive(Debug, Clone, PartialEq)]
pub struct SubscriberRow {
    pub service: ServiceKey,
    pub id: String,
    pub ip: String,
    /// The UDP port for pushes; 0 for a gRPC connection.
    pub port: u16,
    pub agent: Box<str>,
    pub app: Box<str>,
    pub clusters: Box<str>,
}
