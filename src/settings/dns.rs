//! Settings of DNS.

use super::{Reader, Settings};
use crate::settings::keys::{self, Key};
use nacre_dns::Zone;
use nacre_dns::limits::UPSTREAMS_MAX;
use nacre_shards::health::policy::Network;
use nacre_shards::naming::labels::LABEL_BYTES_MAX;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

/// The port of DNS servers that are named without one.
const UPSTREAM_PORT: u16 = 53;

/// Reads the settings. `None` if there is no port.
pub(super) fn read(reader: &mut Reader<'_>, settings: &Settings) -> Option<nacre_dns::Settings> {
    let (value, origin) = reader.given(&keys::DNS_PORT)?;
    let port = reader.whole(&keys::DNS_PORT) as u16;
    let listen: Vec<_> = settings.http.iter().map(|at| SocketAddr::new(at.ip(), port)).collect();
    let console = settings.console.iter().flat_map(|console| &console.addresses);
    let peers = settings.cluster.iter().flat_map(|cluster| &cluster.listen);
    let mut others = settings.http.iter().chain(&settings.grpc).chain(console).chain(peers);
    if others.any(|other| other.port() == port) {
        let why = "conflicts with another port of this node; allowed: any other port".to_owned();
        reader.refuse(&keys::DNS_PORT, &value, origin, why);
        return None;
    }
    Some(nacre_dns::Settings {
        zone: zone(reader)?,
        networks: list(reader, &keys::DNS_NETWORKS, Network::parse),
        namespaces: namespaces(reader, settings),
        upstreams: upstreams(reader, &listen),
        own_ip: own_ip(reader, &listen),
        listen,
    })
}

fn zone(reader: &mut Reader<'_>) -> Option<Zone> {
    let (value, origin) = reader.text(&keys::DNS_ZONE);
    let zone = Zone::parse(&value);
    if zone.is_none() {
        let why = "allowed: labels of letters, digits and hyphens, separated by dots, such as \
                   nacos.example.com; 126 characters at most";
        reader.refuse(&keys::DNS_ZONE, &value, origin, why.to_owned());
    }
    zone
}

/// The parts of a list; a wrong one is refused.
fn list<T>(reader: &mut Reader<'_>, key: &Key, read: impl Fn(&str) -> Option<T>) -> Vec<T> {
    let (value, origin) = reader.text(key);
    let parts = value.split(',').map(str::trim).filter(|part| !part.is_empty());
    match parts.map(|part| read(part).ok_or(part)).collect() {
        Ok(list) => list,
        Err(part) => {
            let why = format!("invalid entry '{part}'; allowed: {}", key.shape.allowed());
            reader.refuse(key, &value, origin, why);
            Vec::new()
        }
    }
}

/// DNS has no logins. So where clients must log in, or a policy service decides, it serves what is
/// listed and nothing else.
fn namespaces(reader: &mut Reader<'_>, settings: &Settings) -> Option<Vec<String>> {
    let fits = |name: &str| name.len() <= LABEL_BYTES_MAX;
    let listed = list(reader, &keys::DNS_NAMESPACES, |name| fits(name).then(|| name.to_owned()));
    if !listed.is_empty() {
        return Some(listed);
    }
    if (settings.auth.clients || settings.auth.ext_authz.is_some())
        && let Some((value, origin)) = reader.given(&keys::DNS_PORT)
    {
        let why = "access control is enabled, but DNS has no authentication: list the namespaces \
                   that all DNS clients may read, such as nacre.dns.namespaces=public";
        reader.refuse(&keys::DNS_PORT, &value, origin, why.to_owned());
    }
    None
}

fn upstreams(reader: &mut Reader<'_>, listen: &[SocketAddr]) -> Vec<SocketAddr> {
    let read = |part: &str| {
        let ip = part.parse().map(|ip: IpAddr| SocketAddr::new(ip, UPSTREAM_PORT));
        ip.or_else(|_| part.parse()).ok()
    };
    let upstreams = list(reader, &keys::DNS_UPSTREAM, read);
    let is_own = |at: &SocketAddr| {
        let own = |own: &SocketAddr| {
            own.ip() == at.ip() || own.ip().is_unspecified() && at.ip().is_loopback()
        };
        listen.iter().any(|listened| listened.port() == at.port() && own(listened))
    };
    let why = match upstreams.len() {
        _ if upstreams.iter().any(is_own) => "the upstream server is this node itself".to_owned(),
        count if count > UPSTREAMS_MAX => {
            format!("{count} servers; allowed: at most {UPSTREAMS_MAX}")
        }
        _ => return upstreams,
    };
    let (value, origin) = reader.text(&keys::DNS_UPSTREAM);
    reader.refuse(&keys::DNS_UPSTREAM, &value, origin, why);
    Vec::new()
}

/// The address by which others know this node.
fn own_ip(reader: &mut Reader<'_>, listen: &[SocketAddr]) -> IpAddr {
    let listened = listen.iter().map(SocketAddr::ip).find(|ip| !ip.is_unspecified());
    let named = || reader.given(&keys::OWN_ADDRESS).and_then(|(value, _)| value.parse().ok());
    listened.or_else(named).unwrap_or(Ipv4Addr::LOCALHOST.into())
}
