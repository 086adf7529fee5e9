//! Prepares everything that a node needs before its cores start, or reports why it cannot start.

use crate::settings::Settings;
use crate::startup::data::DataDirectory;
use crate::startup::dns::DnsSockets;
use crate::startup::host::HostCapabilities;
use crate::startup::ports::ReservedPorts;
use crate::startup::store_check::{CheckedStore, check_store};
use crate::startup::{address_server, host_check, old_cluster};
use nacre_node::telemetry::{log, process};
use nacre_runtime::process::failure::{FatalError, exit};
use nacre_runtime::process::signals::Signals;

#[derive(Debug)]
pub struct PreparedNode {
    pub settings: Settings,
    /// The data directory, locked while the node runs.
    pub data: DataDirectory,
    pub store: CheckedStore,
    pub signals: Signals,
    /// The listen addresses, reserved while the node runs.
    pub ports: ReservedPorts,
}

/// Checks the host, locks the data directory, sets up logging, ports and signal handling, and
/// verifies the store.
pub fn prepare(mut settings: Settings) -> Result<PreparedNode, FatalError> {
    process::record_start_time();

    // mimalloc only refrains from requesting huge pages, which does not help on a host that always
    // uses them. With 64 KiB pages, each takes 512 MiB. Linux before 3.15 lacks this option.
    let _ = rustix::thread::disable_transparent_huge_pages(true);

    let report =
        host_check::check(&HostCapabilities::detect(), settings.cores.len(), &mut settings.engine);
    if !report.problems.is_empty() {
        let lines: Vec<_> = report.problems.iter().map(ToString::to_string).collect();
        return Err(FatalError::new(exit::MACHINE, lines.join("\n")));
    }
    let data = DataDirectory::open_to_serve(&settings.data)
        .map_err(|unusable| FatalError::new(exit::DATA, unusable.0))?;
    log::init(settings.log.filter.as_deref(), settings.log.json)
        .map_err(|error| FatalError::new(exit::FAILED, error.to_string()))?;
    let ports = ReservedPorts::acquire(&settings, data.was_killed())?;
    DnsSockets::check_udp_free(&settings)?;
    let signals = Signals::install().map_err(|error| {
        FatalError::new(exit::FAILED, format!("failed to install signal handling: {error}"))
    })?;
    for warning in settings.warnings.iter().chain(&report.warnings) {
        tracing::warn!(target: "nacre::start", "{warning}");
    }
    let ignored = settings.inventory.nacos_only_names();
    if !ignored.is_empty() {
        tracing::info!(
            target: "nacre::start",
            settings = ignored.join(", "),
            "ignoring settings that apply only to Nacos; `nacre check-config` lists them"
        );
    }

    let store = check_store(&settings, &signals)?;
    if let Some(cluster) = &settings.cluster {
        old_cluster::check_peers(cluster, &store)?;
    }

    data.discard_interrupted_exchange().map_err(|error| FatalError::new(exit::DATA, error.0))?;
    if let Some(list) = &settings.address_server_list {
        address_server::save_to_cache(list, &settings.data).map_err(|error| {
            FatalError::new(exit::DATA, format!("failed to save the member list: {error}"))
        })?;
    }
    Ok(PreparedNode { settings, data, store, signals, ports })
}
