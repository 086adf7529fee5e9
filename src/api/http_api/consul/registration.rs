use super::instance::RESERVED_PREFIX;
use http::Uri;
use nacre_node::probe::PREFER_MINIMAL;
use nacre_shards::health::policy::Policy;
use nacre_shards::health::probe::{Probe, ProbeError};
use nacre_shards::naming::replicated::Checker;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};

const ID_BYTES_MAX: usize = 256;

#[derive(Debug, thiserror::Error)]
pub enum RegistrationError {
    #[error("invalid registration: {0}")]
    Json(#[from] serde_json::Error),
    #[error("Name is required")]
    Name,
    #[error("ID must be at most {ID_BYTES_MAX} printable ASCII characters, without \" and \\")]
    Id,
    #[error("Address must be an IP address: health checks do not resolve host names")]
    Address,
    #[error("health checks may not probe {0}; for loopback, see nacre.health.allow-targets")]
    ForbiddenAddress(IpAddr),
    #[error("Port must be between 1 and 65535")]
    Port,
    #[error("Meta keys must not start with '{RESERVED_PREFIX}'")]
    ReservedMeta,
    #[error("expected exactly one health check, found {0}")]
    CheckCount(usize),
    #[error("the check must be either TCP, or an HTTP GET without Header and Body")]
    CheckKind,
    #[error("the check must be http://IP:PORT/PATH or IP:PORT, where IP is the Address {0}")]
    CheckTarget(IpAddr),
    #[error(transparent)]
    Probe(#[from] ProbeError),
}

/// Consul's `AgentServiceRegistration`. Other fields are ignored.
#[derive(Deserialize, Default)]
#[serde(default, rename_all = "PascalCase", expecting = "struct Body")]
struct RegistrationBody {
    #[serde(rename = "ID")]
    id: String,
    name: String,
    address: String,
    port: i64,
    meta: Option<BTreeMap<String, String>>,
    tags: Option<Vec<String>>,
    check: Option<Check>,
    checks: Option<Vec<Check>>,
}

/// Consul's `AgentServiceCheck`.
#[derive(Deserialize, Default)]
#[serde(default, rename_all = "PascalCase")]
struct Check {
    #[serde(rename = "HTTP")]
    http: String,
    #[serde(rename = "TCP")]
    tcp: String,
    method: String,
    header: Option<BTreeMap<String, Vec<String>>>,
    body: String,
    status: String,
}

#[derive(Debug)]
pub struct Registration {
    pub id: String,
    pub service: String,
    pub address: SocketAddr,
    pub meta: BTreeMap<String, String>,
    pub tags: Vec<String>,
    /// The health check in a Nacos cluster's format. It probes `check_port` at the instance's IP.
    pub checker: String,
    pub check_port: u16,
    /// Whether the instance is healthy before its first probe.
    pub is_passing: bool,
}

impl Registration {
    pub fn parse(body: &[u8], probes: &Policy) -> Result<Self, RegistrationError> {
        let RegistrationBody { id, name, address, port, meta, tags, check, checks } =
            serde_json::from_slice(body)?;
        if name.trim().is_empty() {
            return Err(RegistrationError::Name);
        }
        let id = if id.is_empty() { name.clone() } else { id };
        let is_plain = |byte: u8| byte.is_ascii_graphic() && !matches!(byte, b'"' | b'\\');
        if id.len() > ID_BYTES_MAX || !id.bytes().all(is_plain) {
            return Err(RegistrationError::Id);
        }
        let ip: IpAddr = address.parse().map_err(|_| RegistrationError::Address)?;
        if !probes.allows(ip) {
            return Err(RegistrationError::ForbiddenAddress(ip));
        }
        let port = u16::try_from(port).ok().filter(|port| *port > 0);
        let address = SocketAddr::new(ip, port.ok_or(RegistrationError::Port)?);
        let meta = meta.unwrap_or_default();
        if meta.keys().any(|key| key.starts_with(RESERVED_PREFIX)) {
            return Err(RegistrationError::ReservedMeta);
        }
        let checks: Vec<Check> = check.into_iter().chain(checks.unwrap_or_default()).collect();
        let [check] = &checks[..] else { return Err(RegistrationError::CheckCount(checks.len())) };
        let (checker, check_port) = check.to_checker(ip)?;
        let (checker, is_passing) = (checker.to_json(), check.status == "passing");
        let tags = tags.unwrap_or_default();
        Ok(Self { id, service: name, address, meta, tags, checker, check_port, is_passing })
    }
}

impl Check {
    /// Converts the check to a checker and its port. Only the instance's own `ip` may be probed.
    fn to_checker(&self, ip: IpAddr) -> Result<(Checker, u16), RegistrationError> {
        let is_plain_get = matches!(&*self.method, "" | "GET")
            && self.header.as_ref().is_none_or(BTreeMap::is_empty)
            && self.body.is_empty();
        if self.http.is_empty() == self.tcp.is_empty() || !is_plain_get {
            return Err(RegistrationError::CheckKind);
        }
        let port = |authority: &str| {
            let target = authority.parse::<SocketAddr>().ok();
            let target = target.filter(|target| target.ip() == ip && target.port() > 0);
            target.map(|target| target.port()).ok_or(RegistrationError::CheckTarget(ip))
        };
        if self.http.is_empty() {
            return Ok((Checker::Tcp, port(&self.tcp)?));
        }
        let url = self.http.parse::<Uri>().ok().filter(|url| url.scheme_str() == Some("http"));
        let url = url.ok_or(RegistrationError::CheckTarget(ip))?;
        let port = port(url.authority().map_or("", |authority| authority.as_str()))?;
        let path = url.path_and_query().map_or("/", |path| path.as_str());
        // Dapr's sidecar responds with 204, which the probe accepts only if it sends this header.
        Probe::http(path, PREFER_MINIMAL)?;
        let headers = PREFER_MINIMAL.into();
        Ok((Checker::Http { path: path.into(), headers, expected_code: 200 }, port))
    }
}
