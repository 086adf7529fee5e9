//! The address and credentials of a forward proxy for HTTP requests.

use super::Endpoint;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use std::fmt;
use ureq::Proxy;

/// The message omits the URL, which may contain a password.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "expected http://HOST:PORT or http://USER:PASSWORD@HOST:PORT, with special characters in the \
     user and the password percent-encoded"
)]
pub struct ProxyUrlError;

/// The address of a proxy, and its credentials, which `Debug` omits.
#[derive(Clone, PartialEq, Eq)]
pub struct HttpProxy(pub(super) Proxy);

impl fmt::Debug for HttpProxy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "HttpProxy({})", self.authority())
    }
}

impl HttpProxy {
    /// Parses `http://[USER:PASSWORD@]HOST[:PORT]`.
    pub fn parse(url: &str) -> Result<Self, ProxyUrlError> {
        let endpoint = Endpoint::parse(url).map_err(|_| ProxyUrlError)?;

        // An unescaped `/`, `?` or `#` in a password would turn the credentials into the address.
        if endpoint.scheme != "http" || endpoint.target != "/" || url.contains('#') {
            return Err(ProxyUrlError);
        }
        Proxy::new(url).map(Self).map_err(|_| ProxyUrlError)
    }

    /// The host and port, which are safe to log.
    pub fn authority(&self) -> String {
        format!("{}:{}", self.0.host(), self.0.port())
    }

    /// The forms in which an error page of the proxy may repeat its credentials.
    pub fn secrets(&self) -> impl Iterator<Item = String> {
        self.0.password().map(str::to_owned).into_iter().chain(basic_credentials(&self.0))
    }
}

fn basic_credentials(proxy: &Proxy) -> Option<String> {
    let user = proxy.username()?;
    let password = proxy.password().unwrap_or_default();
    Some(STANDARD.encode(format!("{user}:{password}")))
}
