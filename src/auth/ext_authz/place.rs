//! Where the policy service is.

use crate::tls::Trust;
use http::Uri;
use nacre_runtime::executor::{self, Pollable};
use rustix::net::{AddressFamily, SocketAddrUnix, SocketFlags, SocketType, connect, socket_with};
use std::io;
use std::net::{IpAddr, TcpStream};
use std::os::unix::net::UnixStream;
use std::path::PathBuf;

/// A Unix socket or a TCP endpoint. TLS is required except on loopback.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Place {
    Unix(PathBuf),
    Tcp {
        host: String,
        port: u16,
        /// `None`: plain text.
        trust: Option<Trust>,
    },
}

impl Place {
    /// Reads an address such as `http://127.0.0.1:9191` or `unix:/run/opa.sock`. `trust` is called
    /// for the authorities that may vouch for the host, if it is asked over TLS.
    ///
    /// # Errors
    /// What is wrong with it.
    pub fn parse(
        text: &str,
        trust: impl FnOnce() -> Result<Trust, String>,
    ) -> Result<Self, String> {
        const EXPECTED: &str = "allowed: unix:/path, http://127.0.0.1:port or https://host:port";
        if let Some(path) = text.strip_prefix("unix:") {
            let path = path.strip_prefix("//").unwrap_or(path);
            return match path.starts_with('/') && SocketAddrUnix::new(path).is_ok() {
                true => Ok(Place::Unix(path.into())),
                false => Err(format!(
                    "a socket path must be absolute and shorter than 108 bytes; {EXPECTED}"
                )),
            };
        }
        let uri: Uri = text.parse().map_err(|error| format!("{error}; {EXPECTED}"))?;
        let host = uri.host().unwrap_or_default();
        let host = host.trim_start_matches('[').trim_end_matches(']').to_owned();
        let has_path = !matches!(uri.path(), "" | "/") || uri.query().is_some();
        let (Some(port), false, false) = (uri.port_u16(), host.is_empty(), has_path) else {
            return Err(EXPECTED.to_owned());
        };
        let is_here = host == "localhost"
            || host.parse::<IpAddr>().is_ok_and(|address| address.to_canonical().is_loopback());
        match uri.scheme_str() {
            Some("http") if is_here => Ok(Place::Tcp { host, port, trust: None }),
            Some("http") => Err(format!(
                "plain HTTP to {host} is not allowed: responses could be forged; {EXPECTED}"
            )),
            Some("https") => Ok(Place::Tcp { host, port, trust: Some(trust()?) }),
            _ => Err(EXPECTED.to_owned()),
        }
    }

    /// What calls name as the host, and logs as the place.
    pub fn authority(&self) -> String {
        match self {
            Place::Unix(_) => "localhost".to_owned(),
            Place::Tcp { host, port, .. } if host.contains(':') => format!("[{host}]:{port}"),
            Place::Tcp { host, port, .. } => format!("{host}:{port}"),
        }
    }
}

/// Connects to a Unix socket without blocking the thread.
pub(super) fn unix(path: &PathBuf) -> io::Result<Pollable<UnixStream>> {
    let flags = SocketFlags::NONBLOCK | SocketFlags::CLOEXEC;
    let socket = socket_with(AddressFamily::UNIX, SocketType::STREAM, flags, None)?;
    // It succeeds or fails at once: also if too many others wait for the service.
    connect(&socket, &SocketAddrUnix::new(path)?)?;
    Pollable::new(UnixStream::from(socket))
}

/// Connects to the first address of a host that answers. The name is resolved each time.
pub(super) async fn tcp(host: &str, port: u16) -> io::Result<Pollable<TcpStream>> {
    let name = (host.to_owned(), port);
    let addresses = match host.parse::<IpAddr>() {
        Ok(address) => vec![(address, port).into()],
        Err(_) => executor::resolve(name).await?,
    };
    let mut last = io::Error::other("the host name has no address");
    for address in addresses {
        match executor::connect(address).await {
            Ok(stream) => {
                stream.get_ref().set_nodelay(true)?;
                return Ok(stream);
            }
            Err(error) => last = error,
        }
    }
    Err(last)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plain_text_stays_on_this_machine() {
        let trust = || Trust::of_machine().map_err(|_| "none".to_owned());
        let read = |text: &str| Place::parse(text, trust);
        let tcp = |host: &str, port| Ok(Place::Tcp { host: host.to_owned(), port, trust: None });
        assert_eq!(read("http://127.0.0.1:9191"), tcp("127.0.0.1", 9191));
        assert_eq!(read("http://[::1]:9191/"), tcp("::1", 9191));
        assert_eq!(read("http://localhost:1"), tcp("localhost", 1));
        for socket in ["unix:/run/opa.sock", "unix:///run/opa.sock"] {
            assert_eq!(read(socket), Ok(Place::Unix("/run/opa.sock".into())));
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
        assert!(read(&long).unwrap_err().contains("short"));
    }
}
