//! What a drain needs to know about the instances at an address, and about their consumers.

use crate::durable::drain::Target;
use crate::key::ServiceKey;
use crate::naming::host::Host;
use crate::naming::maintenance::canonical_host;
use crate::naming::replicated::Drain;
use std::net::IpAddr;

/// Maximum subscribers, and maximum pollers, that one reply names.
pub const NAMED_MAX: usize = 20;

/// An IP address or a host name, with one port or all.
#[derive(Debug, Clone, PartialEq)]
pub struct DrainAddress {
    pub ip: String,
    pub port: Option<u16>,
}

impl DrainAddress {
    /// IPv6 addresses match in any notation.
    pub fn matches(&self, ip: &str, port: i32) -> bool {
        self.port.is_none_or(|own| i32::from(own) == port)
            && (self.ip == ip || ip.contains(':') && canonical_host(ip) == canonical_host(&self.ip))
    }

    pub fn has(&self, host: &Host) -> bool {
        self.matches(host.ip(), host.port())
    }
}

#[derive(Debug, Clone, PartialEq)]
pub struct ServiceAtAddress {
    pub key: ServiceKey,
    pub instances: Vec<Target>,
    /// Whether one of `instances` is available.
    pub is_serving: bool,
    /// Some of the available instances at other addresses; empty only if there are none.
    pub remaining: Vec<Target>,
}

/// A registered instance that a drain keeps out.
#[derive(Debug, Clone, PartialEq)]
pub struct DrainedRow {
    pub key: ServiceKey,
    pub target: Target,
    pub drain: Drain,
    /// Whether it would be healthy and enabled without the drain.
    pub is_running: bool,
}

/// The list that clients get for one name.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct ListState {
    pub revision: u64,
    /// Whether it has an instance of the drained service at the address.
    pub has_address: bool,
    pub is_reconnecting: bool,
    pub is_watched: bool,
    /// Whether subscribers have just left, and may be about to return.
    pub has_lost_subscribers: bool,
    pub pollers: Vec<IpAddr>,
    pub poll_interval_ms: u64,
}

#[derive(Debug, Clone, Default, PartialEq)]
pub struct Acknowledgements {
    pub subscribers: usize,
    pub pending: usize,
    /// The address and the application of some pending subscribers.
    pub named: Vec<(String, String)>,
    /// Whether DNS, xDS, the Consul API, the typed API or the console watches the service.
    pub has_watchers: bool,
    pub departed: Departed,
}

/// The subscribers that have left during a wait, without acknowledging.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Departed {
    pub count: usize,
    /// Those that were disconnected because they did not respond, and so may still be running.
    pub unresponsive: usize,
    pub named: Vec<(String, String)>,
}
