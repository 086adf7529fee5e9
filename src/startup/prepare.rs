//! Prepares everything that a node needs before its cores start, or says why it cannot start.

use crate::settings::Settings;
use crate::startup::data::DataDirectory;
use crate::startup::dns::DnsSockets;
use crate::startup::host::Host;
use crate::startup::{address_server, host_check, listen};
use nacre_node::telemetry::{log, process};
use nacre_runtime::process::failure::{Failure, exit};
use nacre_runtime::process::signals::Signals;
use std::io;
use std::net::{SocketAddr, TcpListener};
use std::time::Duration;

/// Everything that a node needs before its first core.
#[derive(Debug)]
pub struct Ready {
    pub settings: Settings,
    /// Locked as long as the node runs.
    pub data: DataDirectory,
    pub signals: Signals,
    /// Listeners of the console's own port, one for each host; empty if it has none.
    pub console: Vec<TcpListener>,
}

/// Checks the machine, locks the data directory, takes over the signals and opens the log.
///
/// # Errors
/// The first problem, and how to solve it.
pub fn prepare(mut settings: Settings) -> Result<Ready, Failure> {
    process::program_begins();
    let verdict = host_check::judge(&Host::ask(), settings.cores.len(), &mut settings.engine);
    if !verdict.lacks.is_empty() {
        let lines: Vec<_> = verdict.lacks.iter().map(ToString::to_string).collect();
        return Err(Failure::new(exit::MACHINE, lines.join("\n")));
    }
    let data = DataDirectory::open_to_serve(&settings.data)
        .map_err(|unusable| Failure::new(exit::DATA, unusable.0))?;
    if let Some(list) = &settings.listed {
        address_server::keep(list, &settings.data).map_err(|error| {
            Failure::new(exit::DATA, format!("failed to save the member list: {error}"))
        })?;
    }
    log::init(settings.log.filter.as_deref(), settings.log.json)
        .map_err(|error| Failure::new(exit::FAILED, error.to_string()))?;
    let registry = settings.registry_addresses();
    for address in settings.http.iter().chain(registry).chain(&settings.grpc_ports()) {
        listen::check_free(*address, data.was_killed()).map_err(|error| taken(*address, &error))?;
    }
    DnsSockets::check_free(&settings)?;
    let (console, left_out) = console_port(&settings)?;
    let signals = Signals::take().map_err(|error| {
        Failure::new(exit::FAILED, format!("failed to install signal handling: {error}"))
    })?;
    for warning in settings.warnings.iter().chain(&verdict.warnings).chain(&left_out) {
        tracing::warn!(target: "nacre::start", "{warning}");
    }
    let ignored = settings.inventory.not_applicable();
    if !ignored.is_empty() {
        tracing::info!(
            target: "nacre::start",
            settings = ignored.join(", "),
            "ignoring settings that apply only to Nacos; `nacre check-config` lists them"
        );
    }
    Ok(Ready { settings, data, signals, console })
}

/// How long to wait for the console's port if it is only the default. Enough for a restart to get
/// it again, but no noticeable delay if another program uses it.
const CONSOLE_PATIENCE: Duration = Duration::from_millis(200);

/// Listens on the console's own port, or says why there is none.
///
/// # Errors
/// The port was configured and is in use.
fn console_port(settings: &Settings) -> Result<(Vec<TcpListener>, Option<String>), Failure> {
    let Some(console) = &settings.console else { return Ok((Vec::new(), None)) };
    let patience = if console.is_asked { listen::RELEASE } else { CONSOLE_PATIENCE };
    let mut taken = Vec::new();
    for address in &console.addresses {
        match listen::take(*address, patience) {
            Ok(listener) => taken.push(listener),
            Err(error) if console.is_asked => {
                let text = format!(
                    "cannot listen on the console port {address}: {error}; choose another \
                     nacos.console.port, or disable it with nacos.deployment.type=server"
                );
                return Err(Failure::new(exit::ADDRESS, text));
            }
            Err(error) => {
                let text = format!(
                    "the console port is disabled: cannot listen on {address}: {error}; the \
                     console remains available on the HTTP port. Set nacos.console.port to \
                     another port, or nacos.deployment.type=server to silence this warning"
                );
                return Ok((Vec::new(), Some(text)));
            }
        }
    }
    Ok((taken, None))
}

fn taken(address: SocketAddr, error: &io::Error) -> Failure {
    let hint = match error.raw_os_error() {
        Some(libc::EADDRINUSE) => {
            "another process listens on this port, or an outgoing connection uses it (reserve it \
             with sysctl net.ipv4.ip_local_reserved_ports); choose another with --port"
        }
        Some(libc::EADDRNOTAVAIL) => "no network interface has this address; see `ip address`",
        Some(libc::EACCES) => "ports below 1024 need CAP_NET_BIND_SERVICE; choose one with --port",
        _ => "choose another with --host and --port",
    };
    Failure::new(exit::ADDRESS, format!("cannot listen on {address}: {error}; {hint}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_that_is_taken() {
        let held = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = held.local_addr().unwrap();
        let failure = taken(address, &listen::check_free(address, false).unwrap_err());
        assert_eq!(failure.exit, exit::ADDRESS);
        assert!(failure.text.contains("another process listens on this port"), "{}", failure.text);
        drop(held);
        assert!(listen::check_free(address, false).is_ok());
    }
}
