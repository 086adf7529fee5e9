//! The virtual address of each `ServiceEntry`. Without one, sidecars would listen on the entry's
//! port on all addresses, and take connections that are meant for other servers.
//!
//! An address is a hash of the service's name, so all nodes agree on it without storing it.

use nacre_shards::config::md5::Md5;
use nacre_shards::key::ServiceKey;
use std::collections::{BTreeSet, HashSet};
use std::net::Ipv4Addr;

/// The first byte of a service's candidate addresses, in order of preference. These networks are
/// reserved (RFC 1112), and outside 240.240.0.0/16, from which Istio allocates.
const NETWORKS: [u8; 4] = [244, 245, 246, 247];

/// Gives each service its first candidate address that no other service claims. A contested address
/// stays unused, so a client that has cached it does not reach the wrong service.
#[derive(Debug)]
pub struct EntryAddresses {
    contested: HashSet<Ipv4Addr>,
}

impl EntryAddresses {
    pub fn new(services: &BTreeSet<ServiceKey>) -> Self {
        let mut contested = HashSet::new();
        let mut pending: Vec<_> = services.iter().map(candidates).collect();

        for index in 0..NETWORKS.len() {
            let mut claimed = HashSet::new();
            let claims = pending.iter().map(|candidates| candidates[index]);
            contested.extend(claims.filter(|address| !claimed.insert(*address)));
            pending.retain(|candidates| contested.contains(&candidates[index]));
        }
        Self { contested }
    }

    /// `None` if all candidates of the service are contested.
    pub fn get(&self, key: &ServiceKey) -> Option<Ipv4Addr> {
        candidates(key).into_iter().find(|address| !self.contested.contains(address))
    }
}

/// Clients may have stored the result, so it must be the same in every release.
fn candidates(key: &ServiceKey) -> [Ipv4Addr; NETWORKS.len()] {
    let hash = service_hash(key).0;
    std::array::from_fn(|index| {
        let host = &hash[3 * index..];
        Ipv4Addr::new(NETWORKS[index], host[0], host[1], host[2])
    })
}

pub fn service_hash(key: &ServiceKey) -> Md5 {
    Md5::digest(&format!("{}/{}/{}", key.namespace(), key.group(), key.service()))
}
