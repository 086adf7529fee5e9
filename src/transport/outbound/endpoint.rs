//! The URL of an external service.

use std::net::IpAddr;
use url::{Host, Position, Url};

/// Why a URL is invalid. Messages omit the URL, which may contain a token.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum UrlError {
    #[error("the URL has no scheme")]
    NoScheme,
    #[error("the URL has no valid host")]
    InvalidHost,
    #[error("the URL contains whitespace or control characters")]
    Whitespace,
    #[error("invalid URL: {0}")]
    Syntax(#[from] url::ParseError),
}

/// A parsed URL. Its fragment is discarded, since it is never sent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Endpoint {
    /// The scheme, in lower case.
    pub scheme: String,
    /// The host name or IP address; an IPv6 address is stored without brackets.
    pub host: String,
    /// The explicit port, if any. The scheme's default is not filled in.
    pub port: Option<u16>,
    /// The path and the query; begins with a slash.
    pub target: String,
    pub has_credentials: bool,
}

impl Endpoint {
    pub fn parse(text: &str) -> Result<Self, UrlError> {
        if text.contains(|it: char| it.is_ascii_whitespace() || it.is_control()) {
            return Err(UrlError::Whitespace);
        }
        let (scheme, rest) = text.split_once("://").ok_or(UrlError::NoScheme)?;
        let (rest, zone) = split_ipv6_zone(rest);
        // Parse with a dummy scheme, so that `url` skips the normalization that it does for
        // browsers.
        let url = Url::parse(&format!("generic://{rest}"))?;
        let host = match url.host() {
            Some(Host::Ipv6(address)) => format!("{address}{zone}"),
            Some(host) => host.to_string(),
            None => return Err(UrlError::InvalidHost),
        };
        // A `%` outside a zone ID means that the parser escaped a character invalid in host names.
        if host.is_empty() || zone.is_empty() && host.contains('%') {
            return Err(UrlError::InvalidHost);
        }
        let slash = if url.path().is_empty() { "/" } else { "" };
        Ok(Self {
            scheme: scheme.to_ascii_lowercase(),
            host,
            port: url.port(),
            target: format!("{slash}{}", &url[Position::BeforePath..Position::AfterQuery]),
            has_credentials: !url.username().is_empty() || url.password().is_some(),
        })
    }

    pub fn is_http(&self) -> bool {
        matches!(&*self.scheme, "http" | "https")
    }

    pub fn is_loopback(&self) -> bool {
        self.host == "localhost"
            || self.host.parse::<IpAddr>().is_ok_and(|it| it.to_canonical().is_loopback())
    }

    /// The host and port, which are safe to log.
    pub fn authority(&self) -> String {
        authority(&self.host, self.port)
    }

    /// The URL without its credentials and fragment.
    pub fn url(&self) -> String {
        format!("{}://{}{}", self.scheme, self.authority(), self.target)
    }
}

pub fn authority(host: &str, port: Option<u16>) -> String {
    let port = port.map(|port| format!(":{port}")).unwrap_or_default();
    match host.contains(':') && !host.starts_with('[') {
        true => format!("[{host}]{port}"),
        false => format!("{host}{port}"),
    }
}

/// Splits the IPv6 zone ID off `[fe80::1%eth0]`: the resolver supports it, but `url` does not.
fn split_ipv6_zone(rest: &str) -> (String, &str) {
    match (rest.starts_with('['), rest.find('%'), rest.find(']')) {
        (true, Some(start), Some(end)) if start < end => {
            ([&rest[..start], &rest[end..]].concat(), &rest[start..end])
        }
        _ => (rest.to_owned(), ""),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_valid_urls() {
        for (text, url) in [
            ("HTTP://hooks", "http://hooks/"),
            ("http://hooks?token=a'b", "http://hooks/?token=a'b"),
            ("https://hooks:443/a%2Fb?c#d", "https://hooks:443/a%2Fb?c"),
            ("http://node_a.1:80#d", "http://node_a.1:80/"),
            ("http://[0::1]:81/%41", "http://[::1]:81/%41"),
            ("http://[fe80::1%eth0]:81/", "http://[fe80::1%eth0]:81/"),
            ("ldap://user:secret@directory", "ldap://directory/"),
        ] {
            let endpoint = Endpoint::parse(text).unwrap();
            assert_eq!((&*endpoint.url(), endpoint.has_credentials), (url, text.contains('@')));
        }
    }

    #[test]
    fn rejects_invalid_urls() {
        for text in
            ["", "a:80/b", "http://", "http://:1", "http://a:65536", "http://a\nb", "http://\u{e4}"]
        {
            assert!(Endpoint::parse(text).is_err(), "{text}");
        }
    }
}
