//! Scheduled backups. A thread of the node requests them through the administration socket, as
//! `nacre backup` does, so a slow or hung backup disk never blocks a core.

mod error;
mod job;
mod metrics;
mod series;

pub use metrics::BackupMetrics;

use error::BackupError;
use job::BackupJob;
use nacre_messages::health::Check;
use nacre_node::telemetry::health::{Readiness, ReadinessState};
use nacre_node::telemetry::members::Members;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::mpsc::{RecvTimeoutError, sync_channel};
use std::thread::{self, Builder};
use std::time::Duration;

/// Delay before a failed or stale backup is retried, unless the interval is shorter.
const RETRY_DELAY: Duration = Duration::from_secs(60);

/// A backup that takes longer than this is reported as failing until it completes.
const DURATION_MAX: Duration = Duration::from_secs(600);

const READINESS_POLL: Duration = Duration::from_millis(200);

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BackupSettings {
    pub directory: PathBuf,
    pub interval: Duration,
    /// Number of backups to keep; at least 1.
    pub keep: usize,
}

#[derive(Debug)]
pub struct BackupSchedule {
    pub settings: BackupSettings,
    pub data: PathBuf,
    /// Free space that a backup must leave on the data directory's file system.
    pub reserve_bytes: u64,
    pub readiness: Readiness,
    /// The cluster membership state, where the backup alert is raised.
    pub members: Members,
    pub metrics: Arc<BackupMetrics>,
}

impl BackupSchedule {
    /// Starts the backup thread. It is never joined: a hung backup disk must not delay shutdown,
    /// and the next backup removes the leftovers of an interrupted one.
    pub fn start(self) -> io::Result<()> {
        Builder::new().name("backup".to_owned()).spawn(move || self.run()).map(drop)
    }

    fn run(&self) {
        nacre_transport::http1::lower_thread_priority();
        // Only the first delay is computed from the wall clock; later delays use monotonic time.
        let mut is_resuming = true;
        while self.wait_until_node_is_up() {
            let job = BackupJob { schedule: self, is_resuming };
            let overdue = || self.report_outcome(Some(&BackupError::Overdue(DURATION_MAX)));
            let result = run_with_watchdog(DURATION_MAX, || job.run(), overdue);
            if self.readiness.state() == ReadinessState::Stopping {
                return;
            }
            let result = result.map_err(BackupError::Thread).flatten();
            if result.is_err() {
                self.metrics.failures.inc();
            }
            self.report_outcome(result.as_ref().err());
            let delay = match result {
                Ok(delay) => delay,
                // Only pruning failed; an early retry would just add more unprunable backups.
                Err(BackupError::Retention(_)) => self.settings.interval,
                Err(_) => {
                    thread::sleep(RETRY_DELAY.min(self.settings.interval));
                    continue;
                }
            };
            is_resuming = false;
            thread::sleep(delay);
        }
    }

    /// Waits while the node is starting, as it may have no data yet. Returns false if it is
    /// stopping. An impaired node is still backed up: it may hold the only copy of its data, and a
    /// stale backup never displaces a current one.
    fn wait_until_node_is_up(&self) -> bool {
        loop {
            match self.readiness.state() {
                ReadinessState::Stopping => return false,
                ReadinessState::Up | ReadinessState::Impaired => return true,
                ReadinessState::Starting => thread::sleep(READINESS_POLL),
            }
        }
    }

    fn report_outcome(&self, error: Option<&BackupError>) {
        if let Some(error) = error {
            let directory = self.settings.directory.display();
            tracing::warn!(target: "nacre::local_admin::schedule", %directory, %error, "scheduled backup failed");
        }
        self.members
            .set_alert(Check::Backup, error.map(|error| format!("scheduled backup: {error}")));
        self.metrics.failing.set(u64::from(error.is_some()));
    }
}

/// Runs `work` on another thread and waits for it. Calls `overdue` if `work` exceeds `limit`.
fn run_with_watchdog<T: Send>(
    limit: Duration,
    work: impl FnOnce() -> T + Send,
    overdue: impl FnOnce(),
) -> io::Result<T> {
    thread::scope(|scope| {
        let (running, finished) = sync_channel::<()>(0);
        let worker = Builder::new().name("backup-job".to_owned()).spawn_scoped(scope, || {
            let _running = running;
            work()
        })?;
        if finished.recv_timeout(limit) == Err(RecvTimeoutError::Timeout) {
            overdue();
        }
        worker.join().map_err(|_| io::Error::other("the thread panicked"))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hung_backup_is_reported_while_it_is_still_running() {
        let (release, released) = sync_channel(1);
        let hung = move || released.recv().unwrap();
        let result = run_with_watchdog(Duration::from_millis(1), hung, || release.send(7).unwrap());
        assert_eq!(result.unwrap(), 7);
        assert_eq!(run_with_watchdog(DURATION_MAX, || 8, || panic!("not overdue")).unwrap(), 8);
    }
}
