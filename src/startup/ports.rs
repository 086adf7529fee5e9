//! Reserves all ports of a node before anything listens on them.

use crate::settings::Settings;
use crate::startup::listen::{self, PortReservation};
use nacre_runtime::process::failure::{FatalError, exit};
use std::io;
use std::net::{SocketAddr, TcpListener};
use std::time::Duration;

/// How long to wait for an address that is in use. The kernel destroys a process's io_uring
/// instances only after it exits, and until then a pending accept keeps its listener open.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(2);

/// How long to wait for an address after a node was killed. With a million connections, the kernel
/// needs many seconds to close them, and it closes the listeners last.
const RELEASE_TIMEOUT_AFTER_KILL: Duration = Duration::from_secs(60);

/// How long to wait for the console's default port: enough for a restart, but not noticeable.
const DEFAULT_CONSOLE_TIMEOUT: Duration = Duration::from_millis(200);

/// The name of a port and the setting that changes it, for error messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct PortRole {
    name: &'static str,
    setting: &'static str,
}

const HTTP: PortRole = PortRole { name: "HTTP", setting: "--port" };
const GRPC: PortRole = PortRole { name: "gRPC", setting: "--port (gRPC uses that port + 1000)" };
pub(super) const PEER: PortRole =
    PortRole { name: "peer", setting: "--port (peers use that port + 1001)" };
const XDS: PortRole = PortRole { name: "xDS", setting: "nacos.istio.mcp.server.port" };
const REGISTRY: PortRole = PortRole { name: "AI registry", setting: "nacos.ai.registry.port" };
pub(super) const DNS: PortRole =
    PortRole { name: "DNS", setting: "nacre.dns.port or nacos.naming.dns.port" };
const CONSOLE: PortRole = PortRole {
    name: "console",
    setting: "nacos.console.port, or disable it with nacos.deployment.type=server",
};

impl PortRole {
    pub fn open_listeners(self, addresses: &[SocketAddr]) -> Result<Vec<TcpListener>, FatalError> {
        let open = |&address| {
            listen::open_listener(address).map_err(|error| self.listen_error(address, &error))
        };
        addresses.iter().map(open).collect()
    }

    pub fn listen_error(self, address: SocketAddr, error: &io::Error) -> FatalError {
        let Self { name, setting } = self;
        let remedy = match error.kind() {
            io::ErrorKind::AddrInUse => format!(
                "another process listens on this port, or an outgoing connection uses it. Stop \
                 that process, or choose another port with {setting}"
            ),
            io::ErrorKind::PermissionDenied => format!(
                "ports below 1024 need CAP_NET_BIND_SERVICE. Choose another port with {setting}"
            ),
            io::ErrorKind::AddrNotAvailable => {
                "no network interface has this address; see `ip address`".to_owned()
            }
            _ => "choose another address with --host".to_owned(),
        };
        let text = format!("cannot listen on {address} ({name} port): {error}; {remedy}");
        FatalError::new(exit::ADDRESS, text)
    }
}

#[derive(Debug)]
pub struct ReservedPorts {
    _reservations: Vec<PortReservation>,
    /// Listeners on the console's separate port, one per host; empty if there is no such port.
    pub console: Vec<TcpListener>,
}

impl ReservedPorts {
    /// Reserves every TCP address of the node. `after_kill` is true if the previous process on this
    /// data directory did not shut down cleanly.
    pub fn acquire(settings: &Settings, after_kill: bool) -> Result<Self, FatalError> {
        let mut reservations = Vec::new();
        for (address, role) in required_addresses(settings) {
            let reservation = reserve_address(address, after_kill);
            reservations.push(reservation.map_err(|error| role.listen_error(address, &error))?);
        }
        let console = match &settings.console {
            Some(console) if console.is_explicit => CONSOLE.open_listeners(&console.addresses)?,
            Some(console) => match reserve_default_console(&console.addresses) {
                Some(more) => {
                    reservations.extend(more);
                    CONSOLE.open_listeners(&console.addresses)?
                }
                None => Vec::new(),
            },
            None => Vec::new(),
        };
        Ok(Self { _reservations: reservations, console })
    }
}

/// Reserves the console's default port. Warns and returns `None` if an address is unavailable.
fn reserve_default_console(addresses: &[SocketAddr]) -> Option<Vec<PortReservation>> {
    let reserve = |&address| {
        let reservation = PortReservation::acquire(address, DEFAULT_CONSOLE_TIMEOUT);
        let warn = |error: &io::Error| {
            tracing::warn!(
                target: "nacre::start",
                %address,
                %error,
                "the console port is disabled, because the node cannot listen on it; the console \
                 remains available on the HTTP port. Set nacos.console.port to another port, or \
                 nacos.deployment.type=server to silence this warning"
            );
        };
        reservation.inspect_err(warn).ok()
    };
    addresses.iter().map(reserve).collect()
}

/// Returns the addresses that the node needs in order to start. All nodes reserve them in ascending
/// order, so that two competing nodes cannot deadlock and one succeeds.
fn required_addresses(settings: &Settings) -> Vec<(SocketAddr, PortRole)> {
    let console = settings.console.as_ref().filter(|console| console.is_explicit);
    let roles: [(&[SocketAddr], PortRole); 7] = [
        (&settings.http, HTTP),
        (&settings.grpc, GRPC),
        (settings.cluster.as_ref().map_or(&[], |cluster| &cluster.listen), PEER),
        (&settings.xds.addresses, XDS),
        (settings.ai_registry_addresses(), REGISTRY),
        (settings.dns_addresses(), DNS),
        (console.map_or(&[], |console| &console.addresses), CONSOLE),
    ];
    let mut all = Vec::new();
    for (addresses, role) in roles {
        all.extend(addresses.iter().map(|address| (*address, role)));
    }
    all.sort_by_key(|(address, _)| (address.port(), address.ip()));
    // A wildcard address sorts first. Reserving it covers all addresses of its IP family.
    all.dedup_by(|(next, next_role), (kept, role)| {
        let is_covered = kept.ip().is_unspecified() && kept.is_ipv4() == next.is_ipv4();
        role == next_role && (kept == next || is_covered && kept.port() == next.port())
    });
    all
}

fn reserve_address(address: SocketAddr, after_kill: bool) -> io::Result<PortReservation> {
    match PortReservation::acquire(address, RELEASE_TIMEOUT) {
        Err(error) if error.kind() == io::ErrorKind::AddrInUse && after_kill => {
            tracing::warn!(
                target: "nacre::start",
                %address,
                timeout_s = RELEASE_TIMEOUT_AFTER_KILL.as_secs(),
                "address is in use; the previous process was killed, so waiting for the kernel to \
                 close its connections"
            );
            PortReservation::acquire(address, RELEASE_TIMEOUT_AFTER_KILL)
        }
        result => result,
    }
}
