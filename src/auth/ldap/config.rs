use super::PREFIX;
use crate::password::Password;
use nacre_transport::outbound::{Endpoint, TrustRoots, authority};
use std::fmt;
use std::net::Ipv6Addr;
use std::time::Duration;

const PORT: u16 = 389;
const TLS_PORT: u16 = 636;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LdapConfig {
    /// The LDAP servers, which are replicas of one directory; at least one.
    pub servers: Vec<LdapServer>,
    pub referral_servers: Vec<LdapServer>,
    pub start_tls: bool,
    /// The trusted CAs; `None` if no connection uses TLS.
    pub trust: Option<TrustRoots>,
    /// A user's DN, with `{0}` for the user name. If set, the directory is not searched.
    pub template: Option<String>,
    pub base: String,
    /// The DN of the account that searches the directory; empty for an anonymous search.
    pub bind_dn: String,
    pub bind_password: Password,
    pub attribute: String,
    pub case_sensitive: bool,
    /// Timeout of each connection attempt and operation.
    pub timeout: Duration,
}

impl LdapConfig {
    pub fn account_name(&self, name: &str) -> String {
        match self.case_sensitive {
            true => format!("{PREFIX}{name}"),
            false => format!("{PREFIX}{}", name.to_lowercase()),
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LdapServer {
    /// The host in lower case. An IPv6 address has no brackets.
    pub host: String,
    pub port: u16,
    pub is_ldaps: bool,
}

impl LdapServer {
    /// Parses `ldap://host:port` or `ldaps://host:port`.
    pub fn parse(url: &str) -> Option<Self> {
        let url = bracket_ipv6(url).unwrap_or_else(|| url.to_owned());
        let endpoint = Endpoint::parse(&url.to_ascii_lowercase()).ok()?;
        let (is_ldaps, default_port) = match &*endpoint.scheme {
            "ldap" => (false, PORT),
            "ldaps" => (true, TLS_PORT),
            _ => return None,
        };
        let is_valid = |byte: u8| byte.is_ascii_alphanumeric() || b".-_:".contains(&byte);
        let Endpoint { host, port, target, has_credentials, .. } = endpoint;
        let is_server = target == "/" && !has_credentials && host.bytes().all(is_valid);
        is_server.then(|| Self { host, port: port.unwrap_or(default_port), is_ldaps })
    }
}

impl fmt::Display for LdapServer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { host, port, is_ldaps } = self;
        let scheme = if *is_ldaps { "ldaps" } else { "ldap" };
        write!(f, "{scheme}://{}", authority(host, Some(*port)))
    }
}

/// Adds brackets to the IPv6 host of `ldap://::1:389`, an invalid URL that settings accept.
fn bracket_ipv6(url: &str) -> Option<String> {
    let (scheme, rest) = url.split_once("://")?;
    let (host, port) = rest.rsplit_once(':')?;
    Some(format!("{scheme}://[{}]:{port}", host.parse::<Ipv6Addr>().ok()?))
}
