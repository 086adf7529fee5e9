//! Spreads clients over enough source addresses to avoid running out of ephemeral ports.

use crate::engine::RawSocketAddr;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

/// The kernel's default port range, used when the actual one cannot be read.
const DEFAULT_PORT_RANGE: (usize, usize) = (32_768, 60_999);

/// The local addresses that clients connect from. On loopback, all of 127/8 can be used.
#[derive(Default)]
pub(crate) struct SourceAddresses {
    addresses: Vec<RawSocketAddr>,
    clients_per_address: usize,
}

impl SourceAddresses {
    /// Distributes clients evenly over the `bind` addresses. Without any, addresses are generated
    /// only if one source has too few ports and the target is on loopback.
    pub(crate) fn new(target: IpAddr, clients: usize, bind: &[IpAddr]) -> Self {
        Self::with_ports(target, clients, bind, 1)
    }

    /// Like [`Self::new`], for clients that each need several `ports`.
    pub(crate) fn with_ports(
        target: IpAddr,
        clients: usize,
        bind: &[IpAddr],
        ports: usize,
    ) -> Self {
        let address = |ip: IpAddr| RawSocketAddr::from(SocketAddr::new(ip, 0));
        if !bind.is_empty() {
            let addresses = bind.iter().copied().map(address).collect();
            return Self { addresses, clients_per_address: clients.div_ceil(bind.len()).max(1) };
        }
        let clients_each = clients_per_source_ip().div_ceil(ports);
        if clients <= clients_each || !matches!(target, IpAddr::V4(ip) if ip.is_loopback()) {
            return Self::default();
        }
        let source = |at: usize| Ipv4Addr::new(127, 1, (at >> 8) as u8, (at & 0xff) as u8);
        let addresses = (1..=clients.div_ceil(clients_each)).map(|at| address(source(at).into()));
        Self { addresses: addresses.collect(), clients_per_address: clients_each }
    }

    pub(crate) fn for_client(&self, client: usize) -> Option<RawSocketAddr> {
        self.addresses.get(client.checked_div(self.clients_per_address)?).copied()
    }
}

/// Returns the number of clients per source address: a third of the ephemeral port range. The
/// kernel searches the even ports first, so connects become slow once half the range is in use.
fn clients_per_source_ip() -> usize {
    let text = std::fs::read_to_string("/proc/sys/net/ipv4/ip_local_port_range");
    let text = text.unwrap_or_default();
    let mut bounds = text.split_whitespace().map(|bound| bound.parse::<usize>().ok());
    let (low, high) = match (bounds.next().flatten(), bounds.next().flatten()) {
        (Some(low), Some(high)) if low < high => (low, high),
        _ => DEFAULT_PORT_RANGE,
    };
    ((high - low) / 2 * 2 / 3).max(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn source_addresses_are_added_when_ports_run_out() {
        let loopback = IpAddr::V4(Ipv4Addr::LOCALHOST);
        let each = clients_per_source_ip();
        assert!(each > 0 && each < 32_768 / 2, "{each}");
        assert!(SourceAddresses::new(loopback, each, &[]).for_client(0).is_none());
        let many = SourceAddresses::new(loopback, 10 * each, &[]);
        assert_eq!(many.addresses.len(), 10);
        assert!((0..10 * each).all(|client| many.for_client(client).is_some()));
        let elsewhere = Ipv4Addr::new(192, 0, 2, 1).into();
        assert!(SourceAddresses::new(elsewhere, 10 * each, &[]).for_client(0).is_none());
    }

    #[test]
    fn bind_addresses_are_shared_evenly() {
        let bind: Vec<IpAddr> = (1..=3).map(|at| Ipv4Addr::new(127, 2, 0, at).into()).collect();
        let sources = SourceAddresses::new(bind[0], 10, &bind);
        assert_eq!((sources.addresses.len(), sources.clients_per_address), (3, 4));
        assert!((0..10).all(|client| sources.for_client(client).is_some()));
    }
}
