//! Prepares everything that a node needs before its cores start, or reports why it cannot start.

use crate::settings::Settings;
use crate::startup::data::DataDirectory;
use crate::startup::dns::DnsSockets;
use crate::startup::host::Host;
use crate::startup::ports::ReservedPorts;
use crate::startup::{address_server, host_check};
use nacre_node::telemetry::{log, process};
use nacre_runtime::process::failure::{Failure, exit};
use nacre_runtime::process::signals::Signals;

/// Everything that a node needs before its first core starts.
#[derive(Debug)]
pub struct Ready {
    pub settings: Settings,
    /// Locked as long as the node runs.
    pub data: DataDirectory,
    pub signals: Signals,
    /// Reserved as long as the node runs.
    pub ports: ReservedPorts,
}

/// Checks the host, locks the data directory, initializes logging, reserves the ports and installs
/// signal handling.
///
/// # Errors
/// The first problem found, with a suggested fix.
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
    let ports = ReservedPorts::acquire(&settings, data.was_killed())?;
    DnsSockets::check_udp_free(&settings)?;
    let signals = Signals::take().map_err(|error| {
        Failure::new(exit::FAILED, format!("failed to install signal handling: {error}"))
    })?;
    for warning in settings.warnings.iter().chain(&verdict.warnings) {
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
    Ok(Ready { settings, data, signals, ports })
}
