//! Starts the tasks of [`nacre_node::consistency`] on the Raft core; exits if the node has halted.

use crate::settings::Settings;
use nacre_node::consistency::{state_check, upgrade};
use nacre_node::reactor::replica::ReplicaHandle;
use nacre_node::telemetry::health::Readiness;
use nacre_node::telemetry::members::Members;
use nacre_node::telemetry::metrics;
use nacre_runtime::executor::{self, tick};
use nacre_runtime::process::failure::{FatalError, exit};
use nacre_runtime::process::stop::{Stop, StopPhase};
use nacre_storage::raft;
use std::rc::Rc;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

const HALT_POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The reason for a fatal data error. Set on the Raft core, read by the main thread.
#[derive(Debug, Clone, Default)]
pub struct HaltSignal(Arc<OnceLock<String>>);

impl HaltSignal {
    /// Stops the node if the Raft group receives a command or snapshot that needs a newer binary.
    pub async fn watch(self, replica: Rc<ReplicaHandle>, stop: Stop) {
        loop {
            tick(HALT_POLL_INTERVAL).await;
            if let Some(error) =
                replica.raft_group().and_then(|group| group.unsupported_data_error())
            {
                self.raise(error.to_string());
                return stop.request_phase(StopPhase::Drain);
            }
        }
    }

    pub fn raise(&self, reason: String) {
        self.0.get_or_init(|| reason);
    }

    pub fn fatal_error(&self) -> Option<FatalError> {
        self.0.get().map(|reason| FatalError::new(exit::DATA, reason))
    }
}

/// Starts the version upgrade and state check tasks, after the group opens and before readiness.
///
/// # Errors
/// The `raft/diverged` marker cannot be read.
pub fn start(
    replica: &Rc<ReplicaHandle>,
    settings: &Settings,
    (readiness, members, metrics): (Readiness, Members, metrics::CoreMetricsHandle),
) -> Result<(), FatalError> {
    let Some(group) = replica.raft_group() else { return Ok(()) };
    group.set_max_supported_version(settings.consistency.max_version);
    executor::spawn(upgrade::raise_cluster_version(replica.clone(), group.clone())).detach();
    if settings.cluster.is_none() {
        return Ok(());
    }
    let interval = settings.consistency.check_interval;
    if let Some(interval) = interval {
        executor::spawn(state_check::propose_checks(replica.clone(), group.clone(), interval))
            .detach();
    }
    let dir = settings.data.join(raft::DIR);
    let checker = state_check::StateChecker { group, dir, readiness, members, metrics };
    let is_diverged = checker.restore_diverged_state().map_err(|error| {
        FatalError::new(exit::DATA, format!("cannot read raft/diverged: {error}"))
    })?;
    executor::spawn(checker.run(interval, is_diverged)).detach();
    Ok(())
}
