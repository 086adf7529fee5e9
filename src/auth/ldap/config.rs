//! The settings of the LDAP directory.

use super::PREFIX;
use crate::password::Password;
use crate::tls::Trust;
use std::fmt;
use std::time::Duration;

const PORT: u16 = 389;
const TLS_PORT: u16 = 636;

/// The servers of the directory, and how to find users in it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LdapConfig {
    /// Replicas of the same directory; at least one.
    pub servers: Vec<Server>,
    /// The servers that referrals may lead to.
    pub referral_servers: Vec<Server>,
    /// Whether connections to `ldap://` servers are upgraded with StartTLS.
    pub start_tls: bool,
    /// The trusted CAs; `None` if no connection uses TLS.
    pub trust: Option<Trust>,
    /// A user's DN with `{0}` for the name. With a template there is no search.
    pub template: Option<String>,
    pub base: String,
    /// The search account; empty for an anonymous search.
    pub bind_dn: String,
    pub bind_password: Password,
    /// The attribute that contains the user name.
    pub attribute: String,
    /// Whether `Bob` and `bob` are different users.
    pub case_sensitive: bool,
    /// Timeout of each connection attempt and operation.
    pub timeout: Duration,
}

impl LdapConfig {
    /// The local name of a user who is called `name` in the directory.
    pub fn name_of(&self, name: &str) -> String {
        match self.case_sensitive {
            true => format!("{PREFIX}{name}"),
            false => format!("{PREFIX}{}", name.to_lowercase()),
        }
    }
}

/// The address of an LDAP server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Server {
    /// In lower case; an IPv6 address has no brackets.
    pub host: String,
    pub port: u16,
    pub is_ldaps: bool,
}

impl Server {
    /// Parses `ldap://host:port` or `ldaps://host:port`. An IPv6 address must be in brackets.
    pub fn parse(url: &str) -> Option<Self> {
        let url = url.to_ascii_lowercase();
        let (rest, is_ldaps) = match url.strip_prefix("ldaps://") {
            Some(rest) => (rest, true),
            None => (url.strip_prefix("ldap://")?, false),
        };
        let rest = rest.strip_suffix('/').unwrap_or(rest);
        let (host, port) = match rest.rsplit_once(':').filter(|(_, port)| !port.ends_with(']')) {
            Some((host, port)) => (host, port.parse().ok()?),
            None => (rest, if is_ldaps { TLS_PORT } else { PORT }),
        };
        let host = host.strip_prefix('[').and_then(|host| host.strip_suffix(']')).unwrap_or(host);
        let is_valid = |byte: u8| byte.is_ascii_alphanumeric() || b".-_:".contains(&byte);
        let server = Self { host: host.to_owned(), port, is_ldaps };
        (!host.is_empty() && host.bytes().all(is_valid)).then_some(server)
    }
}

impl fmt::Display for Server {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { host, port, is_ldaps } = self;
        let scheme = if *is_ldaps { "ldaps" } else { "ldap" };
        match host.contains(':') {
            true => write!(f, "{scheme}://[{host}]:{port}"),
            false => write!(f, "{scheme}://{host}:{port}"),
        }
    }
}
