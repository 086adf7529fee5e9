//! Judges a registration by where it comes from: the networks that its namespace accepts, and
//! addresses that only the client's own host can call.

use crate::health::policy::Network;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

/// Maximum networks of one namespace.
pub const NETWORKS_MAX: usize = 256;

/// The longest CIDR notation of an IPv6 network.
const NETWORK_BYTES_MAX: usize = 49;

/// The namespaces that restrict registrations, by ID.
pub type NetworkRules = BTreeMap<Box<str>, Arc<AllowedNetworks>>;

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum NetworksError {
    #[error("invalid network {0:?}: expected an IP address, or a range such as 10.0.0.0/16")]
    Invalid(String),
    #[error("a namespace can have at most {NETWORKS_MAX} networks")]
    TooMany,
}

/// The networks from which a namespace accepts registrations. Without any, it accepts all.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AllowedNetworks(Vec<(Network, Box<str>)>);

impl AllowedNetworks {
    /// Parses a list that is separated by commas. The replicated state uses it, so what it accepts
    /// can change only with a new cluster version.
    pub fn parse(list: &str) -> Result<Self, NetworksError> {
        let mut all = Self::default();
        if list.is_empty() {
            return Ok(all);
        }

        for (index, text) in list.split(',').map(str::trim).enumerate() {
            if index == NETWORKS_MAX {
                return Err(NetworksError::TooMany);
            }

            let invalid = || NetworksError::Invalid(text.chars().take(NETWORK_BYTES_MAX).collect());
            let network = Network::parse(text).filter(|_| text.len() <= NETWORK_BYTES_MAX);
            let network = network.ok_or_else(invalid)?;
            if all.0.iter().all(|(other, _)| *other != network) {
                all.0.push((network, text.into()));
            }
        }
        Ok(all)
    }

    pub fn allows(&self, source: IpAddr) -> bool {
        let source = source.to_canonical();
        self.0.is_empty() || self.0.iter().any(|(network, _)| network.contains(source))
    }

    /// The networks as they were written.
    pub fn to_strings(&self) -> Vec<String> {
        self.0.iter().map(|(_, text)| text.to_string()).collect()
    }
}

/// Whether an instance's host is a loopback or wildcard address, which leads each caller to itself.
pub fn is_local_address(host: &str) -> bool {
    let host = host.trim_matches(['[', ']']);
    if !host.starts_with(['0', ':']) && !host.starts_with("127.") {
        return host.eq_ignore_ascii_case("localhost");
    }

    let address = host.parse::<IpAddr>().map(|it| it.to_canonical());
    address.is_ok_and(|it| it.is_loopback() || it.is_unspecified())
}

/// Whether a client on another host than the node's registers such an address.
pub fn is_uncallable(host: &str, source: IpAddr) -> bool {
    !source.to_canonical().is_loopback() && is_local_address(host)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn networks_match_sources_of_both_ip_versions() {
        let networks = AllowedNetworks::parse("10.0.0.0/8, fd00::/8,10.0.0.0/8").unwrap();
        let allows = |source: &str| networks.allows(source.parse().unwrap());

        assert_eq!(networks.to_strings(), ["10.0.0.0/8", "fd00::/8"]);
        assert_eq!(["10.1.2.3", "::ffff:10.1.2.3", "fd00::1"].map(allows), [true; 3]);
        assert_eq!(["11.0.0.1", "127.0.0.1", "::1"].map(allows), [false; 3]);
    }

    #[test]
    fn invalid_and_long_lists_are_rejected() {
        for list in [",", " ", "10.0.0.0/33", "10.0.*", "10.0.0.1,,10.0.0.2"] {
            assert!(AllowedNetworks::parse(list).is_err(), "{list}");
        }

        let long = ["::1"; NETWORKS_MAX + 1].join(",");
        assert_eq!(AllowedNetworks::parse(&long), Err(NetworksError::TooMany));
    }

    #[test]
    fn loopback_and_wildcard_addresses_are_local_in_every_notation() {
        for host in ["127.0.1.1", "0.0.0.0", "::", "[::1]", "0:0:0:0:0:0:0:1", "LocalHost"] {
            assert!(is_local_address(host), "{host}");
        }
        for host in ["10.0.0.1", "127.example.com", "::ffff:10.0.0.1", ""] {
            assert!(!is_local_address(host), "{host}");
        }
    }
}
