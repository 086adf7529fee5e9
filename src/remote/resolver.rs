//! A DNS resolver that pins a server's addresses at the first lookup.
//!
//! Operators move clients by repointing the old server's DNS name. A bridge that followed the name
//! would lose the clients that are still connected to the old server.

use arc_swap::ArcSwap;
use std::io;
use std::net::{SocketAddr, ToSocketAddrs};
use std::sync::Arc;
use ureq::Error;
use ureq::config::Config;
use ureq::http::Uri;
use ureq::unversioned::resolver::{DefaultResolver, ResolvedSocketAddrs, Resolver};
use ureq::unversioned::transport::NextTimeout;

/// Capacity of [`ResolvedSocketAddrs`].
const ADDRESSES_MAX: usize = 16;

/// Resolves the host of one server. Clones share the addresses.
#[derive(Debug, Clone)]
pub struct PinnedResolver {
    /// `host:port`; empty if the URL is invalid, which the first request reports.
    authority: String,
    addresses: Arc<ArcSwap<Vec<SocketAddr>>>,
}

impl PinnedResolver {
    pub fn new(base: &str) -> Self {
        let authority = base.parse().ok().as_ref().and_then(authority).unwrap_or_default();
        Self { authority, addresses: Arc::default() }
    }

    /// The pinned addresses; resolves the name if there are none.
    pub fn addresses(&self) -> io::Result<Arc<Vec<SocketAddr>>> {
        if self.addresses.load().is_empty() {
            self.refresh()?;
        }
        Ok(self.addresses.load_full())
    }

    pub fn pin(&self, addresses: Vec<SocketAddr>) {
        self.addresses.store(Arc::new(addresses));
    }

    /// Resolves the name again and pins the result. On failure the previous addresses are kept.
    pub fn refresh(&self) -> io::Result<()> {
        self.pin(self.authority.to_socket_addrs()?.collect());
        Ok(())
    }
}

fn authority(uri: &Uri) -> Option<String> {
    DefaultResolver::host_and_port(uri.scheme()?, uri.authority()?)
}

impl Resolver for PinnedResolver {
    fn resolve(
        &self,
        uri: &Uri,
        config: &Config,
        timeout: NextTimeout,
    ) -> Result<ResolvedSocketAddrs, Error> {
        if authority(uri).as_ref() != Some(&self.authority) {
            // Any other host is a proxy, which is resolved normally.
            return DefaultResolver::default().resolve(uri, config, timeout);
        }
        let mut resolved = self.empty();
        for address in self.addresses()?.iter().take(ADDRESSES_MAX) {
            resolved.push(*address);
        }
        if resolved.is_empty() { Err(Error::HostNotFound) } else { Ok(resolved) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pinned_dns_addresses_are_kept_until_refresh_is_called() {
        let resolver = PinnedResolver::new("http://127.0.0.1:8848/nacos");
        let [first, second] = ["127.0.0.2:8848", "127.0.0.1:8848"].map(|it| it.parse().unwrap());
        resolver.pin(vec![first]);
        assert_eq!(*resolver.clone().addresses().unwrap(), [first]);
        resolver.refresh().unwrap();
        assert_eq!(*resolver.addresses().unwrap(), [second]);
    }
}
