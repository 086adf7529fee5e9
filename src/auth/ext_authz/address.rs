use nacre_runtime::executor::{self, FALLBACK_DELAY, Pollable, connect_any, sleep};
use nacre_transport::outbound::{Endpoint, TrustRoots, UrlError, authority};
use rustix::net::{AddressFamily, SocketAddrUnix, SocketFlags, SocketType, connect, socket_with};
use std::net::{IpAddr, TcpStream};
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::{fmt, io};

/// The policy service's address: a Unix socket or TCP endpoint. TLS is required except on loopback.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PolicyAddress {
    Unix(PathBuf),
    Tcp {
        host: String,
        port: u16,
        /// The CA certificates that verify the host; `None` if the connection does not use TLS.
        trust: Option<TrustRoots>,
    },
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum AddressError {
    #[error("{0}; {EXPECTED}")]
    Url(#[from] UrlError),
    #[error("a socket path must be absolute and shorter than 108 bytes; {EXPECTED}")]
    SocketPath,
    #[error("{EXPECTED}")]
    Unsupported,
    #[error("plain HTTP to {0} is not allowed: responses could be forged; {EXPECTED}")]
    Insecure(String),
    #[error("no CA certificate is available to verify the host")]
    NoTrustRoots,
}

const EXPECTED: &str = "expected unix:/path, http://127.0.0.1:port or https://host:port";

impl PolicyAddress {
    /// Parses an address such as `http://127.0.0.1:9191` or `unix:/run/opa.sock`. `trust` loads the
    /// trust roots, and is called only for HTTPS.
    pub fn parse(
        text: &str,
        trust: impl FnOnce() -> Option<TrustRoots>,
    ) -> Result<Self, AddressError> {
        if let Some(path) = text.strip_prefix("unix:") {
            let path = path.strip_prefix("//").unwrap_or(path);
            return match path.starts_with('/') && SocketAddrUnix::new(path).is_ok() {
                true => Ok(PolicyAddress::Unix(path.into())),
                false => Err(AddressError::SocketPath),
            };
        }
        let endpoint = Endpoint::parse(text)?;
        let port = endpoint.port.filter(|_| endpoint.target == "/");
        let port = port.ok_or(AddressError::Unsupported)?;
        let trust = match &*endpoint.scheme {
            "http" if endpoint.is_loopback() => None,
            "http" => return Err(AddressError::Insecure(endpoint.host)),
            "https" => Some(trust().ok_or(AddressError::NoTrustRoots)?),
            _ => return Err(AddressError::Unsupported),
        };
        Ok(PolicyAddress::Tcp { host: endpoint.host, port, trust })
    }

    pub fn authority(&self) -> String {
        match self {
            PolicyAddress::Unix(_) => "localhost".to_owned(),
            PolicyAddress::Tcp { host, port, .. } => authority(host, Some(*port)),
        }
    }
}

impl fmt::Display for PolicyAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            PolicyAddress::Unix(path) => write!(f, "unix:{}", path.display()),
            PolicyAddress::Tcp { .. } => f.write_str(&self.authority()),
        }
    }
}

/// Connects to a Unix socket without blocking the thread.
pub(super) fn connect_unix(path: &PathBuf) -> io::Result<Pollable<UnixStream>> {
    let flags = SocketFlags::NONBLOCK | SocketFlags::CLOEXEC;
    let socket = socket_with(AddressFamily::UNIX, SocketType::STREAM, flags, None)?;
    // A non-blocking Unix connect never stays pending, even if the service's backlog is full.
    connect(&socket, &SocketAddrUnix::new(path)?)?;
    Pollable::new(UnixStream::from(socket))
}

/// Connects to any address of `host`. The name is resolved again on each call.
pub(super) async fn connect_tcp(host: &str, port: u16) -> io::Result<Pollable<TcpStream>> {
    let name = (host.to_owned(), port);
    let addresses = match host.parse::<IpAddr>() {
        Ok(address) => vec![(address, port).into()],
        Err(_) => executor::resolve(name).await?,
    };
    let stream = connect_any(addresses, executor::connect, || sleep(FALLBACK_DELAY)).await?;
    stream.get_ref().set_nodelay(true)?;
    Ok(stream)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plaintext_is_allowed_only_on_loopback() {
        let read = |text: &str| PolicyAddress::parse(text, || None);
        let tcp =
            |host: &str, port| Ok(PolicyAddress::Tcp { host: host.to_owned(), port, trust: None });
        assert_eq!(read("http://127.0.0.1:9191"), tcp("127.0.0.1", 9191));
        assert_eq!(read("http://[::1]:9191/"), tcp("::1", 9191));
        assert_eq!(read("http://localhost:1"), tcp("localhost", 1));
        for socket in ["unix:/run/opa.sock", "unix:///run/opa.sock"] {
            assert_eq!(read(socket), Ok(PolicyAddress::Unix("/run/opa.sock".into())));
        }
        for bad in [
            "",
            "127.0.0.1:9191",
            "http://10.0.0.1:9191",
            "http://policies.example.org:9191",
            "http://127.0.0.1",
            "http://127.0.0.1:9191/v1",
            "grpc://127.0.0.1:9191",
            "unix:opa.sock",
            "https://:9191",
        ] {
            assert!(read(bad).is_err(), "{bad}");
        }
        let long = format!("unix:/{}", "x".repeat(200));
        assert_eq!(read(&long), Err(AddressError::SocketPath));
    }
}
