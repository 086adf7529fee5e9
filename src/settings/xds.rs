//! xDS, by the keys of Nacos' Istio module (`ecosystem.md` 1.1). The gRPC port always has it; the
//! module's own port is opened if both of its switches are on.

use super::{Module, Reader, Settings};
use crate::settings::keys;
use std::net::SocketAddr;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct XdsSettings {
    /// Of the module's own port, on the hosts of the gRPC port; empty if it is off.
    pub addresses: Vec<SocketAddr>,
    /// What the names of hosts end with.
    pub domain: String,
}

pub(super) fn read(reader: &mut Reader<'_>, settings: &Settings) -> XdsSettings {
    let (domain, origin) = reader.text(&keys::XDS_DOMAIN);
    let is_label = |label: &str| {
        let fits = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'-';
        !label.is_empty() && label.bytes().all(fits)
    };
    if !domain.split('.').all(is_label) {
        let why = keys::XDS_DOMAIN.shape.invalid();
        reader.refuse(&keys::XDS_DOMAIN, &domain, origin, why);
    }
    let is_on = settings.serves(Module::Naming)
        && reader.flag(&keys::XDS_MODULE)
        && reader.flag(&keys::XDS_SERVER);
    let (text, origin) = reader.text(&keys::XDS_PORT);
    let port = reader.whole(&keys::XDS_PORT) as u16;
    let mut others = settings.http.iter().chain(&settings.grpc);
    if is_on && others.any(|at| at.port() == port) {
        let why = "conflicts with another port of this node; allowed: any other port".to_owned();
        reader.refuse(&keys::XDS_PORT, &text, origin, why);
    }
    if !is_on {
        reader.layers.deactivate(&[&keys::XDS_MODULE, &keys::XDS_SERVER, &keys::XDS_PORT]);
    }
    let hosts = settings.grpc.iter().filter(|_| is_on);
    let addresses = hosts.map(|at| SocketAddr::new(at.ip(), port)).collect();
    XdsSettings { addresses, domain }
}
