//! Registration ids of HTTP clients, whose instances are kept alive by heartbeats.
//!
//! A client may register one address at several nodes, and during a partition each may keep it
//! alive. The ids let all nodes agree on the latest registration, which is the only valid one.

use super::address_hash;
use super::item::Origin;
use crate::key::{ClientKey, splitmix64};

/// Identifies one registration of an address. For the same address, later ones compare greater.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Registration(u64);

/// Set in every registration id, and never in the id of a saved instance.
const MARKER_BIT: u64 = 1 << 63;

/// The number of low bits below the timestamp. They hold a tie-breaker for two nodes that register
/// an address at the same time, and part of the address hash.
const TIME_SHIFT: u32 = 20;
const ADDRESS_MASK: u64 = 0xfff;

impl Registration {
    /// The latest timestamp that fits in an id, in the year 2248.
    pub const MS_MAX: u64 = (MARKER_BIT - 1) >> TIME_SHIFT;

    pub fn new(at_ms: u64, ip: &str, port: i32, node: u64) -> Self {
        let address = address_hash(ip, port);
        let time = (at_ms << TIME_SHIFT) & !MARKER_BIT;
        let low = splitmix64(address ^ splitmix64(node ^ at_ms))
            & ((1 << TIME_SHIFT) - 1)
            & !ADDRESS_MASK;
        Self(MARKER_BIT | time | low | address & ADDRESS_MASK)
    }

    /// Extracts an HTTP client's registration id; `None` for gRPC clients and saved instances.
    pub fn from_client(client: ClientKey) -> Option<Self> {
        let (slot, generation) = match client {
            ClientKey::Heartbeats { slot, generation } => (slot, generation),
            ClientKey::Remote { core, slot, generation, .. } => {
                let origin = Origin { core, slot, generation };
                origin.connection().is_none().then_some((slot, generation))?
            }
            ClientKey::Connection { .. } => return None,
        };
        Self::from_u64(u64::from(slot) << 32 | u64::from(generation))
    }

    pub fn from_u64(number: u64) -> Option<Self> {
        (number & MARKER_BIT != 0).then_some(Self(number))
    }

    pub fn to_u64(self) -> u64 {
        self.0
    }

    /// The `ClientKey` of this registration on the node that accepted it.
    pub fn client_key(self) -> ClientKey {
        ClientKey::Heartbeats { slot: (self.0 >> 32) as u32, generation: self.0 as u32 }
    }

    /// The time of the registration in milliseconds, by the cluster-wide clock.
    pub fn time_ms(self) -> u64 {
        (self.0 & !MARKER_BIT) >> TIME_SHIFT
    }

    /// The smallest id greater than this one; no later registration sorts before it.
    pub fn successor(self) -> Self {
        Self(self.0 + 1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::key::{Core, PeerId};

    #[test]
    fn registration_ids_sort_by_time_and_match_on_every_node() {
        let at = |at_ms, node| Registration::new(at_ms, "10.0.0.1", 80, node);
        let ms = 1_800_000_000_000;
        assert!(at(ms, 1) < at(ms + 1, 2) && at(ms, 2) < at(ms + 1, 1) && at(0, 1) < at(1, 1));
        assert_ne!(at(ms, 1), at(ms, 2));
        assert_eq!(at(ms, 1).time_ms(), ms);
        let client = at(ms, 1).client_key();
        let Origin { core, slot, generation } =
            Origin::from_client(client, Core(3)).expect("a local client");
        let remote = ClientKey::Remote { peer: PeerId(1), core, slot, generation };
        assert_eq!([client, remote].map(Registration::from_client), [Some(at(ms, 1)); 2]);
        let older = ClientKey::Remote { peer: PeerId(1), core, slot: 70_000, generation };
        assert_eq!(Registration::from_client(older), None);
    }
}
