//! xDS settings, with the keys of Nacos' Istio module (`ecosystem.md` 1.1). The gRPC port always
//! serves xDS; the dedicated xDS port opens only if both settings that enable it are true.

use super::{Module, Reader, Settings};
use crate::settings::keys::{self, Key};
use nacre_proto::list::words;
use nacre_shards::health::policy::Network;
use std::net::SocketAddr;

#[derive(Debug, Clone, Default)]
pub struct XdsSettings {
    /// Addresses of the dedicated xDS port, on the same IPs as the gRPC port; empty if disabled.
    pub(crate) addresses: Vec<SocketAddr>,
    pub(crate) domain: String,
    pub(crate) keeps_host_case: bool,
    pub(crate) declares_http: bool,
    /// Streams without credentials from these networks may read `namespaces`.
    pub(crate) networks: Vec<Network>,
    pub(crate) namespaces: Vec<String>,
}

pub(super) fn read(reader: &mut Reader<'_>, settings: &Settings) -> XdsSettings {
    let (domain, origin) = reader.text(&keys::XDS_DOMAIN);
    let is_label = |label: &str| {
        let fits = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'-';
        !label.is_empty() && label.bytes().all(fits)
    };
    if !domain.split('.').all(is_label) {
        let reason = keys::XDS_DOMAIN.value_type.error_message();
        reader.reject(&keys::XDS_DOMAIN, &domain, origin, reason);
    }
    let is_on = settings.serves(Module::Naming)
        && reader.flag(&keys::XDS_MODULE)
        && reader.flag(&keys::XDS_SERVER);
    let (text, origin) = reader.text(&keys::XDS_PORT);
    let port = reader.integer(&keys::XDS_PORT) as u16;
    let mut others = settings.http.iter().chain(&settings.grpc);
    if is_on && others.any(|at| at.port() == port) {
        let reason = "conflicts with another port of this node; allowed: any other port".to_owned();
        reader.reject(&keys::XDS_PORT, &text, origin, reason);
    }
    if !is_on {
        reader.layers.mark_keys_unused(&[&keys::XDS_MODULE, &keys::XDS_SERVER, &keys::XDS_PORT]);
    }
    let hosts = settings.grpc.iter().filter(|_| is_on);
    let addresses = hosts.map(|at| SocketAddr::new(at.ip(), port)).collect();
    let (networks_key, namespaces_key) = (&keys::XDS_NETWORKS, &keys::XDS_NAMESPACES);
    let namespace = |id: &str| (!id.contains('*')).then(|| id.to_owned());
    let networks = read_list_requiring_key(reader, networks_key, namespaces_key, Network::parse);
    let namespaces = read_list_requiring_key(reader, namespaces_key, networks_key, namespace);
    let keeps_host_case = reader.flag(&keys::XDS_KEEP_HOST_CASE);
    let declares_http = reader.flag(&keys::XDS_DECLARE_HTTP);
    XdsSettings { addresses, domain, keeps_host_case, declares_http, networks, namespaces }
}

fn read_list_requiring_key<T>(
    reader: &mut Reader<'_>,
    key: &Key,
    required: &Key,
    parse: impl Fn(&str) -> Option<T>,
) -> Vec<T> {
    let (value, origin) = reader.text(key);
    let is_alone = words(&reader.text(required).0).next().is_none();
    let parsed: Result<Vec<T>, &str> =
        words(&value).map(|entry| parse(entry).ok_or(entry)).collect();
    let reason = match parsed {
        Ok(list) if list.is_empty() || !is_alone => return list,
        Ok(_) => format!("requires {}; allowed: both keys, or neither", required.name),
        Err(entry) => format!("invalid entry '{entry}'; allowed: {}", key.value_type.describe()),
    };
    reader.reject(key, &value, origin, reason);
    Vec::new()
}
