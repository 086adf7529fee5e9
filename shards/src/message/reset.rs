//! Making clients reconnect to another server.

use crate::key::ConnKey;

/// A request to redirect some connections of one home core to another server.
#[derive(Debug, Clone, PartialEq)]
pub struct Reset {
    pub clients: ResetScope,
    /// The target; `None`: the next server in the client's own list.
    pub to: Option<ServerAddr>,
}

/// The connections of a [`Reset`].
#[derive(Debug, Clone, PartialEq)]
pub enum ResetScope {
    Listed(Vec<ConnKey>),
    /// This many connections, chosen round-robin.
    Any(usize),
    /// As many subscribers of services as one request may reach.
    Subscribers,
    /// As many clients as one request may reach. Unlike the others, those that stay are not closed.
    Optional,
}

/// The address of a server to connect to.
#[derive(Debug, Clone, PartialEq)]
pub struct ServerAddr {
    pub ip: Box<str>,
    pub port: Box<str>,
}

impl ServerAddr {
    /// From a member's address, `HOST:PORT`.
    pub fn from_member(address: &str) -> Option<Self> {
        address.rsplit_once(':').map(|(ip, port)| Self { ip: ip.into(), port: port.into() })
    }
}
