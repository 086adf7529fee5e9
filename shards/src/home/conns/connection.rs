//! The record of one client connection, on the core that accepted it.

use crate::config::change::selection::ClientId;
use crate::config::config_use::ConfigUse;
use crate::containers::slab::END;
use crate::home::conns::departure::LastUse;
use crate::home::conns::published::PublishedServices;
use crate::home::fuzzy::delivery::ConnWatches;
use crate::key::{ConfigKey, ConnKey, ServiceKey};
use crate::time::expand_past;
use crate::wheel::{NO_TICK, Tick};
use nacre_proto::quirks::Quirks;
use std::fmt::Write;
use std::net::{IpAddr, Ipv6Addr, SocketAddr};
use std::num::{NonZeroU32, NonZeroU64};

/// The lifecycle stage of a client connection (`grpc-protocol.md` 6.2).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stage {
    /// The transport is connected. Only ServerCheck is served.
    Accepted,
    /// The client uses a service such as gRPC health, so it may stay without a ConnectionSetup.
    WithoutSetup,
    /// The client's ConnectionSetup request was accepted.
    Registered,
    /// Closed by the server, but the transport has not reported its end yet. Calls are rejected.
    Closing,
}

/// The response that the server expects from a registered connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ExpectedResponse {
    Nothing,
    /// A response to a detection request, which checks whether the client is alive.
    Detection,
    /// A response to a reset request (reconnect to another server), followed by a disconnect.
    Reset,
    /// Like `Reset`, but the connection stays open if the client ignores the request.
    OptionalReset,
}

/// The state of one client connection. Kept small, because a node may have a million of them.
#[derive(Debug)]
pub struct Connection {
    /// The millisecond part of the connection id, unique in the process.
    pub id_ms: u64,
    /// Time of the last activity (`grpc-protocol.md` 8), or the accept time before the setup.
    /// Wraps around; see [`Connection::last_active_ms`].
    pub active_ms: u32,
    pub requests_sent: u64,
    /// The peer's address. IPv4 is stored as IPv4-mapped IPv6.
    peer_ip: Ipv6Addr,
    /// The connection's registrations, config listeners and watches; allocated on first use.
    pub resources: Option<Box<ConnectionResources>>,
    /// `clientIp` from the setup request, if it differs from the peer's address.
    pub client_ip: Option<Box<str>>,
    /// When the connection was accepted, in run time. Wraps around.
    pub accepted_ms: u32,
    pub(super) last_use: LastUse,
    /// Deadline for [`Connection::expected`], in milliseconds. Wraps around.
    pub expected_by: u32,
    /// The low 32 bits of the request number whose response the server expects.
    pub expected_number: u32,
    /// When the client stopped reading, if [`Connection::congested`]. Wraps around.
    pub congested_since: u32,
    pub generation: u32,
    /// Index of the interned ConnectionSetup data; [`END`] until the client has sent it.
    pub profile: u32,
    /// Index of the interned authenticated user; [`END`] if authentication is off.
    pub user: u32,
    /// The epoch of the namespace sharing rules at the time when the connection was accepted.
    pub sharing_epoch: u32,
    pub subscriptions: SubscriptionList,
    /// The tick at which the connection's current timer wheel entry fires.
    pub timer: Tick,
    peer_port: u16,
    pub stage: Stage,
    pub expected: ExpectedResponse,
    /// The client's unread output exceeds the limit, so nothing is pushed.
    pub congested: bool,
    /// True if the `module` label in the ConnectionSetup request identifies a naming client.
    pub is_naming: bool,
    /// A registration or subscription had an invalid token, and a reconnect is scheduled.
    pub is_rejected: bool,
    pub quirks: Quirks,
}

const _: () =
    assert!(size_of::<Connection>() <= 120, "the memory budget of a client is 1 KiB in total");

/// The registrations, listeners, watches and lock state of a connection. Allocated on demand.
#[derive(Debug, Default)]
pub struct ConnectionResources {
    pub published: PublishedServices,
    pub service_fuzzy: Option<Box<ConnWatches<ServiceKey>>>,
    pub listeners: SubscriptionList,
    pub config_use: ConfigUse,
    /// When the client last deregistered an instance, in wrapping milliseconds.
    pub deregistered_ms: Option<NonZeroU32>,
    /// The main one of the services that it has deregistered since its last registration.
    pub former_service: Option<Box<ServiceKey>>,
    /// The `Vipserver-Tag` header of the latest config listen request.
    pub listen_tag: Option<Box<str>>,
    pub config_fuzzy: Option<Box<ConnWatches<ConfigKey>>>,
    /// Set only for lock clients: fencing tokens below this were granted before the connection.
    pub first_lock_token: Option<NonZeroU64>,
}

impl Connection {
    /// `None` if it has not used a config, or anything else.
    pub fn config_use(&self) -> Option<&ConfigUse> {
        self.resources.as_ref().map(|it| &it.config_use)
    }

    /// Wraps around after 49 days.
    pub fn age_ms(&self, run_time_ms: u64) -> u64 {
        (run_time_ms as u32).wrapping_sub(self.accepted_ms).into()
    }

    /// The Unix time of its creation. The time in its ID runs ahead while many clients connect, and
    /// its age omits the pauses of the node and wraps around, so the earlier result is taken.
    pub fn connected_ms(&self, unix_ms: u64, run_time_ms: u64) -> u64 {
        self.id_ms.min(unix_ms.saturating_sub(self.age_ms(run_time_ms)))
    }

    pub fn last_active_ms(&self, run_time_ms: u64) -> u64 {
        expand_past(self.active_ms, run_time_ms)
    }

    /// What the client costs its node: 1 for the connection, and 1 for each service that it
    /// publishes or subscribes to, and for each config that it listens to.
    pub fn work(&self) -> u64 {
        let held = self
            .resources
            .as_ref()
            .map_or(0, |it| it.published.len() as u64 + u64::from(it.listeners.count));
        1 + held + u64::from(self.subscriptions.count)
    }

    pub fn is_being_redirected(&self) -> bool {
        matches!(self.expected, ExpectedResponse::Reset | ExpectedResponse::OptionalReset)
    }

    pub fn new(key: ConnKey, peer: SocketAddr, id_ms: u64, run_time_ms: u64) -> Self {
        Self {
            id_ms,
            accepted_ms: run_time_ms as u32,
            active_ms: run_time_ms as u32,
            requests_sent: 0,
            peer_ip: to_ipv6(peer.ip()),
            resources: None,
            client_ip: None,
            last_use: LastUse::default(),
            expected_by: 0,
            expected_number: 0,
            congested_since: 0,
            generation: key.generation,
            profile: END,
            user: END,
            sharing_epoch: 0,
            subscriptions: SubscriptionList::default(),
            timer: NO_TICK,
            peer_port: peer.port(),
            stage: Stage::Accepted,
            expected: ExpectedResponse::Nothing,
            congested: false,
            is_naming: false,
            is_rejected: false,
            quirks: Quirks::default(),
        }
    }

    pub fn set_peer(&mut self, peer: SocketAddr) {
        self.peer_ip = to_ipv6(peer.ip());
        self.peer_port = peer.port();
    }

    /// The peer's address. A mapped IPv4 address is returned as IPv4.
    pub fn peer_ip(&self) -> IpAddr {
        match self.peer_ip.to_ipv4_mapped() {
            Some(ip) => IpAddr::V4(ip),
            None => IpAddr::V6(self.peer_ip),
        }
    }

    /// Prefers the address that the client reports, because the peer may be a load balancer.
    pub fn own_ip(&self) -> IpAddr {
        let reported = self.client_ip.as_ref().and_then(|text| text.parse().ok());
        reported.unwrap_or_else(|| self.peer_ip())
    }

    pub fn peer_port(&self) -> u16 {
        self.peer_port
    }

    /// `<milliseconds>_<ip>_<port>`, as in `ServerCheckResponse` (`grpc-protocol.md` 1.4).
    pub fn id(&self) -> String {
        let mut text = String::with_capacity(40);
        let _ = write!(text, "{}_{}_{}", self.id_ms, self.peer_ip(), self.peer_port);
        text
    }

    /// The IP that the client reported in its ConnectionSetup, otherwise the socket's peer IP.
    pub fn client_ip_text(&self) -> String {
        match &self.client_ip {
            Some(text) => text.to_string(),
            None => self.peer_ip().to_string(),
        }
    }

    /// The socket's peer IP, if the client reported another one.
    pub fn distinct_source_ip(&self) -> Option<IpAddr> {
        self.client_ip.as_ref().map(|_| self.peer_ip())
    }

    pub fn client_id(&self) -> ClientId {
        ClientId { address: self.client_ip_text(), source: self.distinct_source_ip() }
    }

    pub fn next_request_number(&mut self) -> u64 {
        self.requests_sent += 1;
        self.requests_sent
    }
}

fn to_ipv6(ip: IpAddr) -> Ipv6Addr {
    match ip {
        IpAddr::V4(ip) => ip.to_ipv6_mapped(),
        IpAddr::V6(ip) => ip,
    }
}

/// The subscriptions of one connection to topics of one module.
#[derive(Debug, Clone, Copy)]
pub struct SubscriptionList {
    /// Index of the first subscription; [`END`] if there is none.
    pub first: u32,
    pub count: u32,
}

impl Default for SubscriptionList {
    fn default() -> Self {
        Self { first: END, count: 0 }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::key::{Core, Home};

    #[test]
    fn connection_id_matches_nacos_format() {
        let key = ConnKey { home: Home(Core(0)), slot: 0, generation: 1 };
        for (peer, id) in [
            ("10.0.0.7:51514", "1718000000000_10.0.0.7_51514"),
            ("[::1]:9", "1718000000000_::1_9"),
            ("[2001:db8::7]:65535", "1718000000000_2001:db8::7_65535"),
        ] {
            let conn = Connection::new(key, peer.parse().unwrap(), 1_718_000_000_000, 0);
            assert_eq!(conn.id(), id);
        }
    }
}
