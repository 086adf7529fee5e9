//! Selects the proxy of a request from `HTTP_PROXY`, `HTTPS_PROXY`, `ALL_PROXY` and `NO_PROXY`.

use super::HttpProxy;
use hyper_util::client::proxy::matcher::Matcher;
use std::net::IpAddr;
use ureq::http::{Request, Response, Uri};
use ureq::middleware::{Middleware, MiddlewareNext};
use ureq::{Body, Error, Proxy, ProxyProtocol, RequestExt, SendBody};

/// The proxy variables of the process. As a client's middleware, it selects each request's proxy.
#[derive(Debug)]
pub struct ProxyEnvironment {
    http: Option<HttpProxy>,
    https: Option<HttpProxy>,
    exemptions: Vec<Exemption>,
}

/// An entry of `NO_PROXY`.
#[derive(Debug)]
struct Exemption {
    /// A domain, an address, a network or a pattern, in lower case.
    hosts: String,
    /// `None` stands for all ports.
    port: Option<u16>,
}

impl ProxyEnvironment {
    /// Reads each variable in upper case, or else in lower case. A variable is ignored unless it
    /// names an HTTP or HTTPS proxy.
    pub fn read() -> Self {
        Self::from_variables(&|name| std::env::var(name).ok())
    }

    fn from_variables(lookup: &dyn Fn(&str) -> Option<String>) -> Self {
        let variable = |name: &str| {
            let spellings = [name, &name.to_lowercase()];
            spellings.into_iter().filter_map(lookup).find(|value| !value.is_empty())
        };
        let proxy = |name: &str| variable(name).as_deref().and_then(parse_proxy);
        let no_proxy = variable("NO_PROXY").unwrap_or_default().to_ascii_lowercase();

        Self {
            http: proxy("HTTP_PROXY").or_else(|| proxy("ALL_PROXY")),
            https: proxy("HTTPS_PROXY").or_else(|| proxy("ALL_PROXY")),
            exemptions: no_proxy.split(',').map(Exemption::parse).collect(),
        }
    }

    /// Returns `None` if a request for `url` is sent directly, as any to a loopback address is.
    pub fn proxy_for(&self, url: &Uri) -> Option<&HttpProxy> {
        let (proxy, default_port) = match url.scheme_str()? {
            "https" => (self.https.as_ref()?, 443),
            _ => (self.http.as_ref()?, 80),
        };

        let host = bare_host(url.host()?).to_ascii_lowercase();
        let port = url.port_u16().unwrap_or(default_port);
        let entries = self.exemptions.iter().filter(|it| it.port.is_none_or(|only| only == port));
        let entries = Vec::from_iter(entries.map(|it| it.hosts.as_str()));

        // The matcher only decides on exemptions. It would split a password at its first `@`.
        let matcher = Matcher::builder().all("proxy").no(entries.join(","));
        let is_direct = is_loopback(&host)
            || entries.iter().any(|entry| matches_wildcard(entry, &host))
            || matcher.build_lossy().intercept(url).is_none();
        (!is_direct).then_some(proxy)
    }
}

impl Exemption {
    /// As in Go, an IPv6 address needs brackets before a port.
    fn parse(entry: &str) -> Self {
        let entry = entry.trim();
        let with_port = entry.rsplit_once(':').and_then(|(hosts, port)| {
            let is_complete = hosts.ends_with(']') || !hosts.contains(':');
            Some((hosts, port.parse().ok().filter(|_| is_complete)?))
        });

        let (hosts, port) = with_port.map_or((entry, None), |(hosts, port)| (hosts, Some(port)));
        Self { hosts: hosts.trim_matches(['[', ']']).to_owned(), port }
    }
}

impl Middleware for ProxyEnvironment {
    fn handle(
        &self,
        request: Request<SendBody<'_>>,
        next: MiddlewareNext<'_>,
    ) -> Result<Response<Body>, Error> {
        let Some(HttpProxy(proxy)) = self.proxy_for(request.uri()) else {
            return next.handle(request);
        };

        let config = request.middleware_config().expect("a middleware's request has an agent");
        next.handle(config.proxy(Some(proxy.clone())).build())
    }
}

fn parse_proxy(url: &str) -> Option<HttpProxy> {
    // With one of these characters, a part of the password would become the host, and be printed.
    let address = url.split_once("://").map_or(url, |(_, address)| address);
    if address.rsplit_once('@').is_some_and(|(user, _)| user.contains(['/', '?', '#'])) {
        return None;
    }

    // `ureq` is built without SOCKS, and would panic on such a proxy.
    let proxy = Proxy::new(url).ok()?;
    let is_supported = matches!(proxy.protocol(), ProxyProtocol::Http | ProxyProtocol::Https);
    is_supported.then_some(HttpProxy(proxy))
}

/// Removes the brackets of an IPv6 address, and the final dot of a name.
fn bare_host(host: &str) -> &str {
    host.trim_matches(['[', ']']).trim_end_matches('.')
}

fn is_loopback(host: &str) -> bool {
    host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.to_canonical().is_loopback())
}

/// The matcher knows no patterns that start or end with `*`.
fn matches_wildcard(entry: &str, host: &str) -> bool {
    entry.strip_prefix('*').is_some_and(|suffix| host.ends_with(suffix))
        || entry.strip_suffix('*').is_some_and(|prefix| host.starts_with(prefix))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The host of the proxy for `url`, or `direct`.
    fn route(variables: &[(&str, &str)], url: &str) -> String {
        let environment = ProxyEnvironment::from_variables(&|name| {
            variables.iter().find(|it| it.0 == name).map(|it| it.1.to_owned())
        });
        let proxy = environment.proxy_for(&url.parse().unwrap());
        proxy.map_or("direct", |it| it.0.host()).to_owned()
    }

    #[test]
    fn the_scheme_selects_the_variable() {
        let (plain, tls, all) =
            (("http_proxy", "plain:1"), ("HTTPS_PROXY", "http://tls"), ("ALL_PROXY", "all:1"));

        for (variables, expected) in [
            (&[][..], ["direct", "direct"]),
            (&[plain], ["plain", "direct"]),
            (&[tls], ["direct", "tls"]),
            (&[all], ["all", "all"]),
            (&[all, tls], ["all", "tls"]),
            (&[all, tls, plain, ("HTTP_PROXY", "")], ["plain", "tls"]),
            (&[plain, ("ALL_PROXY", "socks5://all:1080")], ["plain", "direct"]),
        ] {
            let routes = ["http://a.test", "https://a.test"].map(|url| route(variables, url));
            assert_eq!(routes, expected, "{variables:?}");
        }
    }

    #[test]
    fn no_part_of_a_password_becomes_the_host() {
        for (password, expected) in [
            ("a@b", "p"),
            ("a%23b", "p"),
            ("a@b#1", "direct"),
            ("12/b", "direct"),
            ("1?", "direct"),
        ] {
            let proxy = format!("http://user:{password}@p:3128/");
            assert_eq!(route(&[("HTTP_PROXY", &proxy)], "http://a.test"), expected, "{password}");
        }
    }

    #[test]
    fn loopback_addresses_are_never_proxied() {
        for host in ["127.0.0.1", "127.0.1.2", "LocalHost", "[::1]", "[::ffff:127.0.0.1]"] {
            assert_eq!(route(&[("ALL_PROXY", "p")], &format!("http://{host}:8848")), "direct");
        }
    }

    #[test]
    fn no_proxy_has_domains_addresses_networks_and_wildcards() {
        for (entries, exempt, proxied) in [
            ("corp.test", "corp.test", "mycorp.test"),
            ("a, Corp.Test", "nacre.CORP.test.", "corp.test.example"),
            (".corp.test,", "nacre.corp.test", "mycorp.test"),
            ("*.corp.test", "nacre.corp.test", "other.test"),
            ("192.0.2.1,2.2", "192.0.2.1", "192.0.2.2"),
            ("192.0.2.0/25", "192.0.2.127", "192.0.2.128"),
            ("192.0.2.*", "192.0.2.9", "198.51.100.9"),
            ("[2001:db8:0::1]", "[2001:db8::1]", "[2001:db8::2]"),
            ("2001:db8::/64", "[2001:db8::1]", "[2001:db8:1::1]"),
        ] {
            let variables = [("HTTP_PROXY", "p"), ("no_proxy", entries)];
            let routes = [exempt, proxied].map(|it| route(&variables, &format!("http://{it}:1")));
            assert_eq!(routes, ["direct", "p"], "{entries}");
        }
        assert_eq!(route(&[("HTTP_PROXY", "p"), ("NO_PROXY", "*")], "http://a.test"), "direct");
    }

    #[test]
    fn an_entry_with_a_port_matches_only_that_port() {
        for (entries, exempt, proxied) in [
            ("corp.test:8848", "http://nacre.corp.test:8848", "http://nacre.corp.test:8849"),
            ("corp.test:80", "http://corp.test", "https://corp.test"),
            ("corp.test:443", "https://corp.test", "http://corp.test"),
            ("*.corp.test:1", "http://a.corp.test:1", "http://a.corp.test:2"),
            ("192.0.2.1:1", "http://192.0.2.1:1", "http://192.0.2.1:2"),
            ("[2001:db8::1]:1", "http://[2001:db8::1]:1", "http://[2001:db8::1]:2"),
            ("2001:db8::1:1", "http://[2001:db8::1:1]:2", "http://[2001:db8::1]:1"),
        ] {
            let variables = [("ALL_PROXY", "p"), ("NO_PROXY", entries)];
            let routes = [exempt, proxied].map(|url| route(&variables, url));
            assert_eq!(routes, ["direct", "p"], "{entries}");
        }
    }
}
