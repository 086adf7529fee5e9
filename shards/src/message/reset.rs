//! Requests that redirect clients to another server.

use crate::key::ConnKey;

#[derive(Debug, Clone, PartialEq)]
pub struct Redirect {
    pub clients: RedirectScope,
    pub to: Destination,
}

#[derive(Debug, Clone, PartialEq)]
pub enum Destination {
    /// The members that the clients are divided among. Without any, and if none may be named to a
    /// client, it picks the next server of its own list.
    Members(Vec<Target>),
    /// The address that an operator has given. It is named to every client.
    Address(ServerAddr),
}

impl Destination {
    pub const NEXT_SERVER: Self = Self::Members(Vec::new());
}

/// A member that redirected clients are sent to.
#[derive(Debug, Clone, PartialEq)]
pub struct Target {
    pub address: ServerAddr,
    /// Its part of the clients' work, relative to the other targets. It is not 0.
    pub share: u64,
}

impl From<ServerAddr> for Target {
    fn from(address: ServerAddr) -> Self {
        Self { address, share: 1 }
    }
}

#[derive(Debug, Clone, PartialEq)]
pub enum RedirectScope {
    Listed(Vec<ConnKey>),
    /// This many connections, chosen round-robin.
    Any(usize),
    /// A random sample of the clients. Its work reaches `wanted` if it can do so without exceeding
    /// `max`. Lock clients stay.
    Work {
        wanted: u64,
        max: u64,
    },
    /// Subscribers and fuzzy watchers of services, up to the per-request limit.
    Subscribers,
    /// Any clients, up to the per-request limit. Clients that ignore the redirect stay connected.
    Optional,
}

#[derive(Debug, Clone, PartialEq)]
pub struct ServerAddr {
    pub ip: Box<str>,
    pub port: Box<str>,
}

impl ServerAddr {
    pub fn from_member(address: &str) -> Option<Self> {
        address.rsplit_once(':').map(|(ip, port)| Self { ip: ip.into(), port: port.into() })
    }
}
