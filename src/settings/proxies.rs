//! The proxies that may report client addresses, in a PROXY header or in `X-Forwarded-For`.

use super::Reader;
use crate::settings::keys::{self, Key};
use nacre_proto::list::words;
use nacre_shards::health::policy::Network;
use nacre_transport::proxy_protocol::ProxyProtocol;
use std::net::IpAddr;

#[derive(Debug, Clone, Default)]
pub struct ProxyProtocolSettings {
    /// The trusted proxies of each kind of port; empty if the protocol is disabled there.
    grpc: Vec<Network>,
    http: Vec<Network>,
    is_optional: bool,
}

impl ProxyProtocolSettings {
    pub fn build_for_grpc(&self) -> ProxyProtocol {
        self.build(self.grpc.clone())
    }

    pub fn build_for_http(&self) -> ProxyProtocol {
        self.build(self.http.clone())
    }

    fn build(&self, trusted: Vec<Network>) -> ProxyProtocol {
        if trusted.is_empty() {
            return ProxyProtocol::default();
        }

        ProxyProtocol::new(move |ip| trusted.iter().any(|it| it.contains(ip)), self.is_optional)
    }
}

pub(super) fn read_proxy_protocol(reader: &mut Reader<'_>) -> ProxyProtocolSettings {
    let common = read_networks(reader, &keys::PROXY_PROTOCOL_TRUSTED);
    let [grpc, http] = [&keys::PROXY_PROTOCOL_GRPC, &keys::PROXY_PROTOCOL_HTTP]
        .map(|key| [common.clone(), read_networks(reader, key)].concat());

    let is_optional = reader.flag(&keys::PROXY_PROTOCOL_OPTIONAL);
    if grpc.is_empty() && http.is_empty() {
        reader.layers.mark_keys_unused(&[&keys::PROXY_PROTOCOL_OPTIONAL]);
    }
    ProxyProtocolSettings { grpc, http, is_optional }
}

pub(super) fn read_networks(reader: &mut Reader<'_>, key: &Key) -> Vec<Network> {
    // Peers are compared in their canonical form, so an IPv4-mapped entry must be converted too.
    let parse = |entry: &str| match entry.parse::<IpAddr>() {
        Ok(ip) => Network::parse(&ip.to_canonical().to_string()),
        Err(_) => Network::parse(entry),
    };

    let (value, origin) = reader.text(key);
    for entry in words(&value).filter(|entry| is_too_wide(entry)) {
        let key = key.name;
        reader.warnings.push(format!("{key}: every host in {entry} can claim any client address"));
    }

    match words(&value).map(|entry| parse(entry).ok_or(entry)).collect() {
        Ok(networks) => networks,
        Err(entry) => {
            let reason = format!("invalid entry '{entry}'; allowed: {}", key.value_type.describe());
            reader.reject(key, &value, origin, reason);
            Vec::new()
        }
    }
}

/// Whether a range is wider than any private network, and so probably a typing mistake.
fn is_too_wide(entry: &str) -> bool {
    let bits = entry.rsplit_once('/').and_then(|(_, bits)| bits.parse::<u8>().ok());
    bits.is_some_and(|bits| bits < 7)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_ranges_beyond_private_networks_are_too_wide() {
        assert!(["0.0.0.0/0", "10.0.0.8/2", "::/0"].into_iter().all(is_too_wide));
        assert!(!["10.0.0.0/8", "10.0.0.8", "fc00::/7"].into_iter().any(is_too_wide));
    }
}
