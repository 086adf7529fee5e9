//! Requests that redirect clients to another server.

use crate::key::ConnKey;

#[derive(Debug, Clone, PartialEq)]
pub struct Redirect {
    pub clients: RedirectScope,
    /// The server to reconnect to. With `None`, the client picks the next one in its own list.
    pub to: Option<ServerAddr>,
}

#[derive(Debug, Clone, PartialEq)]
pub enum RedirectScope {
    Listed(Vec<ConnKey>),
    /// This many connections, chosen round-robin.
    Any(usize),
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
