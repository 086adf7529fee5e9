//! What a service remembers for the timeline.

use crate::naming::host::Host;
use std::net::IpAddr;

/// Losses of instances that are closer together belong to one decline.
const DECLINE_PAUSE_MS: u64 = 30_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LossCause {
    Request,
    Disconnect,
    /// The instance has failed some time before that was detected.
    Timeout,
}

#[derive(Debug, Default)]
pub struct ServiceHistory {
    /// The sorted hashes of the ephemeral instances' addresses, once for each publisher.
    addresses: Vec<u32>,
    distinct: u32,
    /// The available instances at the last report.
    pub reported: Option<u32>,
    /// The highest hash of an address that has failed since then; 0 if none has.
    pub failed: u32,
    /// The available instances before the current decline, and the Unix time at which that ends.
    peak: u32,
    decline_until_ms: u64,
    pub is_queued: bool,
    /// Whether an available instance was removed since the last report.
    pub has_lost_instance: bool,
    /// Why the latest instance became unavailable; `None` if only another node knows that.
    pub loss_cause: Option<LossCause>,
    /// The Unix times of the last change, and of the last rise from no available instance.
    pub changed_ms: u64,
    pub up_since_ms: u64,
}

impl ServiceHistory {
    /// The number of addresses of ephemeral instances.
    pub fn address_count(&self) -> u32 {
        self.distinct
    }

    /// Notes a new number of available instances. Returns the number before the current decline.
    pub fn update_peak(&mut self, previous: u32, available: u32) -> u32 {
        if self.changed_ms >= self.decline_until_ms {
            self.peak = previous;
        }
        self.decline_until_ms =
            if available < previous { self.changed_ms + DECLINE_PAUSE_MS } else { 0 };
        self.peak
    }

    /// Returns whether no other publisher has the address.
    pub fn insert(&mut self, hash: u32) -> bool {
        let found = self.addresses.binary_search(&hash);
        self.addresses.insert(found.unwrap_or_else(|at| at), hash);
        self.distinct += u32::from(found.is_err());
        found.is_err()
    }

    /// Returns whether no other publisher has the address.
    pub fn remove(&mut self, hash: u32) -> bool {
        let Ok(at) = self.addresses.binary_search(&hash) else { return false };
        self.addresses.remove(at);
        if self.addresses.capacity() > 4 * self.addresses.len() + 4 {
            self.addresses.shrink_to_fit();
        }

        let is_last = self.addresses.binary_search(&hash).is_err();
        self.distinct -= u32::from(is_last);
        is_last
    }
}

/// FNV-1a. Its results are stored, so it must never change.
fn hash_bytes(bytes: impl IntoIterator<Item = u8>) -> u32 {
    bytes
        .into_iter()
        .fold(0x811c_9dc5, |hash, byte| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193))
}

pub(crate) fn hash_address(host: &Host) -> u32 {
    hash_bytes(host.ip().bytes().chain(host.port().to_le_bytes()))
}

pub(crate) fn hash_ip(ip: IpAddr) -> u32 {
    match ip.to_canonical() {
        IpAddr::V4(ip) => ip.to_bits(),
        IpAddr::V6(ip) => hash_bytes(ip.octets()),
    }
}

/// Identifies a host, however its IP address is spelt.
pub fn hash_host(host: &str) -> u32 {
    host.parse().map_or_else(|_| hash_bytes(host.bytes()), hash_ip)
}
