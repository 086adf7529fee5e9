//! Blocking HTTP/1.1 requests.

use super::TrustRoots;
use super::proxy::HttpProxy;
use nacre_runtime::executor::{now, resolve_blocking};
use std::fmt;
use std::io::{self, ErrorKind};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};
use ureq::Timeout;
use ureq::config::{Config, ConfigBuilder};
use ureq::http::Uri;
use ureq::tls::{Certificate, RootCerts, TlsConfig};
use ureq::typestate::AgentScope;
use ureq::unversioned::resolver::{ResolvedSocketAddrs, Resolver};
use ureq::unversioned::transport::{
    Buffers, ConnectProxyConnector, ConnectionDetails, Connector, NextTimeout, RustlsConnector,
    TcpConnector, Transport,
};

pub use super::request_error::RequestError;
pub use ureq::http::Response;
pub use ureq::{Agent, Body, Error};

/// Capacity of [`ResolvedSocketAddrs`].
const ADDRESSES_MAX: usize = 16;

/// The base configuration of all clients: no redirects, no proxy, and HTTP error statuses are not
/// errors. Without `trust`, HTTPS requests fail.
pub fn base_config(trust: Option<&TrustRoots>) -> ConfigBuilder<AgentScope> {
    let roots = trust.map(TrustRoots::roots).unwrap_or_default();
    let roots: Vec<_> = roots.iter().map(|root| Certificate::from_der(root).to_owned()).collect();
    let tls = TlsConfig::builder()
        .root_certs(RootCerts::new_with_certs(&roots))
        .unversioned_rustls_crypto_provider(Arc::new(crate::tls::crypto_provider()));
    Agent::config_builder()
        .http_status_as_error(false)
        .max_redirects(0)
        .proxy(None)
        .tls_config(tls.build())
        .user_agent("nacre")
}

/// A client that resolves the host and opens a new connection for each request. `io_timeout`
/// limits connecting and each read and write; `exchange_timeout` limits the TLS handshake, the
/// request and the response together.
pub fn single_use_agent(
    trust: Option<&TrustRoots>,
    io_timeout: Duration,
    exchange_timeout: Duration,
) -> Agent {
    restricted_single_use_agent(trust, io_timeout, exchange_timeout, |_| true)
}

/// Like [`single_use_agent`], for user-supplied URLs: connects only to addresses accepted by
/// `is_allowed`. The check applies to the resolved addresses that the connection then uses. If none
/// is allowed, the request fails with [`ErrorKind::PermissionDenied`].
pub fn restricted_single_use_agent(
    trust: Option<&TrustRoots>,
    io_timeout: Duration,
    exchange_timeout: Duration,
    is_allowed: impl Fn(IpAddr) -> bool + Send + Sync + 'static,
) -> Agent {
    new_agent(
        base_config(trust),
        io_timeout,
        exchange_timeout,
        BoundedResolver(Box::new(is_allowed)),
    )
}

/// Like [`single_use_agent`], but connects only to `proxy`, which resolves the host. TLS still ends
/// at the host.
pub fn proxied_single_use_agent(
    trust: Option<&TrustRoots>,
    io_timeout: Duration,
    exchange_timeout: Duration,
    proxy: &HttpProxy,
) -> Agent {
    let config = base_config(trust).proxy(Some(proxy.0.clone()));
    new_agent(config, io_timeout, exchange_timeout, BoundedResolver(Box::new(|_| true)))
}

fn new_agent(
    config: ConfigBuilder<AgentScope>,
    io_timeout: Duration,
    exchange_timeout: Duration,
    resolver: BoundedResolver,
) -> Agent {
    let config = config
        .max_idle_connections(0)
        .timeout_connect(Some(io_timeout))
        .timeout_per_read(Some(io_timeout))
        .timeout_per_write(Some(io_timeout));
    let connector =
        ().chain(ConnectProxyConnector::default())
            .chain(TcpConnector::default())
            .chain(DeadlineConnector(exchange_timeout))
            .chain(RustlsConnector::default());
    Agent::with_parts(config.build(), connector, resolver)
}

pub fn read_body(response: Response<Body>, bytes_max: u64) -> Result<Vec<u8>, Error> {
    response.into_body().into_with_config().limit(bytes_max).read_to_vec()
}

/// Resolves names with bounded duration and concurrency, and keeps only allowed addresses.
struct BoundedResolver(Box<dyn Fn(IpAddr) -> bool + Send + Sync>);

impl fmt::Debug for BoundedResolver {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("BoundedResolver")
    }
}

impl Resolver for BoundedResolver {
    fn resolve(&self, uri: &Uri, _: &Config, _: NextTimeout) -> Result<ResolvedSocketAddrs, Error> {
        let host = uri.host().unwrap_or_default().trim_matches(['[', ']']);
        let default_port = if uri.scheme_str() == Some("https") { 443 } else { 80 };
        let mut addresses = resolve_blocking(host, uri.port_u16().unwrap_or(default_port))?;
        if addresses.is_empty() {
            return Err(Error::HostNotFound);
        }
        addresses.retain(|address| self.0(address.ip()));
        if addresses.is_empty() {
            let reason = format!("{host} has no allowed address");
            return Err(io::Error::new(ErrorKind::PermissionDenied, reason).into());
        }
        let mut resolved = self.empty();
        addresses.into_iter().take(ADDRESSES_MAX).for_each(|address| resolved.push(address));
        Ok(resolved)
    }
}

/// A connector that limits the lifetime of each connection to this duration.
#[derive(Debug)]
struct DeadlineConnector(Duration);

impl<T: Transport> Connector<T> for DeadlineConnector {
    type Out = DeadlineTransport<T>;

    fn connect(&self, _: &ConnectionDetails, inner: Option<T>) -> Result<Option<Self::Out>, Error> {
        Ok(inner.map(|inner| DeadlineTransport { inner, deadline: now() + self.0 }))
    }
}

#[derive(Debug)]
struct DeadlineTransport<T> {
    inner: T,
    deadline: Instant,
}

impl<T> DeadlineTransport<T> {
    fn clamp_timeout(&self, mut timeout: NextTimeout) -> Result<NextTimeout, Error> {
        let left = self.deadline.saturating_duration_since(now());
        if left.is_zero() {
            return Err(Error::Timeout(Timeout::Global));
        }
        if left < *timeout.after {
            (timeout.after, timeout.reason) = (left.into(), Timeout::Global);
        }
        Ok(timeout)
    }
}

impl<T: Transport> Transport for DeadlineTransport<T> {
    fn buffers(&mut self) -> &mut dyn Buffers {
        self.inner.buffers()
    }

    fn transmit_output(&mut self, amount: usize, timeout: NextTimeout) -> Result<(), Error> {
        let timeout = self.clamp_timeout(timeout)?;
        self.inner.transmit_output(amount, timeout)
    }

    fn await_input(&mut self, timeout: NextTimeout) -> Result<bool, Error> {
        let timeout = self.clamp_timeout(timeout)?;
        self.inner.await_input(timeout).map_err(|error| match error {
            // `ureq` would treat a reset as the end of a body that has no declared length.
            Error::Io(error) if error.kind() == ErrorKind::ConnectionReset => {
                io::Error::other(error).into()
            }
            error => error,
        })
    }

    fn is_open(&mut self) -> bool {
        self.inner.is_open()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Write;
    use std::net::TcpListener;

    #[test]
    fn a_slow_peer_cannot_extend_the_deadline() {
        // The peer trickles endless 1xx responses, or the start of a long TLS record.
        let interim = b"HTTP/1.1 102 Processing\r\n\r\n";
        for (scheme, start, repeated) in
            [("http", &b""[..], &interim[..]), ("https", b"\x16\x03\x03\x40\x00", b"\0")]
        {
            let listener = TcpListener::bind("127.0.0.1:0").unwrap();
            let url = format!("{scheme}://{}/", listener.local_addr().unwrap());
            std::thread::scope(|scope| {
                scope.spawn(|| {
                    let (mut stream, _) = listener.accept().unwrap();
                    let mut bytes = start;
                    while stream.write_all(bytes).is_ok() {
                        bytes = repeated;
                        std::thread::sleep(Duration::from_millis(10));
                    }
                });
                let agent =
                    single_use_agent(None, Duration::from_secs(60), Duration::from_millis(200));
                let error = agent.get(&url).call().unwrap_err();
                assert!(matches!(error, Error::Timeout(Timeout::Global)), "{scheme}: {error}");
            });
        }
    }
}
