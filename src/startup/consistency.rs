//! Starts the tasks of [`nacre_node::consistency`] on the Raft core, and stops a halted node.

use crate::settings::Settings;
use nacre_node::consistency::{state_check, upgrade};
use nacre_node::reactor::replica::Durable;
use nacre_node::telemetry::health::Readiness;
use nacre_node::telemetry::members::Members;
use nacre_node::telemetry::metrics;
use nacre_runtime::executor::{self, sleep};
use nacre_runtime::process::failure::{Failure, exit};
use nacre_runtime::process::stop::{Phase, Stop};
use nacre_storage::raft;
use std::rc::Rc;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

/// Interval of checking whether the node has halted.
const HALT_POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Why the node must not continue with its data. Set on the Raft core, read by the main thread.
#[derive(Debug, Clone, Default)]
pub struct Halt(Arc<OnceLock<String>>);

impl Halt {
    /// Stops the node when it meets a command or snapshot that needs a newer binary.
    pub async fn watch(self, durable: Rc<Durable>, stop: Stop) {
        loop {
            sleep(HALT_POLL_INTERVAL).await;
            if let Some(fault) = durable.group().and_then(|group| group.unsupported()) {
                self.set(fault.to_string());
                return stop.ask(Phase::Drain);
            }
        }
    }

    /// Makes the process exit with this error when it stops.
    pub fn set(&self, reason: String) {
        self.0.get_or_init(|| reason);
    }

    /// The failure with which the process exits, if the node has halted.
    pub fn failure(&self) -> Option<Failure> {
        self.0.get().map(|reason| Failure::new(exit::DATA, reason))
    }
}

/// Call it when the group is open, before the node reports that it is ready.
///
/// # Errors
/// It cannot be determined whether this node has diverged.
pub fn start(
    durable: &Rc<Durable>,
    settings: &Settings,
    (readiness, members, metrics): (Readiness, Members, metrics::Core),
) -> Result<(), Failure> {
    let Some(group) = durable.group() else { return Ok(()) };
    group.set_max_version(settings.consistency.max_version);
    // A standalone node raises its version only for a command that needs it, which keeps rollback
    // possible.
    if settings.cluster.is_none() {
        return Ok(());
    }
    executor::spawn(upgrade::raise_version(durable.clone(), group.clone())).detach();
    let interval = settings.consistency.check_interval;
    if let Some(interval) = interval {
        executor::spawn(state_check::propose_checks(durable.clone(), group.clone(), interval))
            .detach();
    }
    let folder = settings.data.join(raft::FOLDER);
    let checker = state_check::Checker { group, folder, readiness, members, metrics };
    let is_diverged = checker
        .restore()
        .map_err(|error| Failure::new(exit::DATA, format!("cannot read raft/diverged: {error}")))?;
    executor::spawn(checker.run(interval, is_diverged)).detach();
    Ok(())
}
