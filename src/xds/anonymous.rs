//! Read access for clients that cannot authenticate. istiod sends neither credentials nor a client
//! certificate to a config source.

use nacre_shards::health::policy::Network;
use std::net::IpAddr;
use std::rc::Rc;

/// The namespaces that streams without credentials may read, and the networks they may come from.
pub struct AnonymousAccess {
    networks: Vec<Network>,
    readable_namespaces: Rc<[String]>,
}

impl AnonymousAccess {
    pub fn new(networks: &[Network], namespaces: &[String]) -> Self {
        Self { networks: networks.to_vec(), readable_namespaces: namespaces.into() }
    }

    /// Returns the namespaces that `peer` may read anonymously; `None` if its network is not
    /// listed. Loopback is not implied, because a sidecar proxy forwards every client from there.
    pub(crate) fn readable_namespaces(&self, peer: IpAddr) -> Option<Rc<[String]>> {
        let is_listed = self.networks.iter().any(|network| network.contains(peer.to_canonical()));
        is_listed.then(|| Rc::clone(&self.readable_namespaces))
    }
}
