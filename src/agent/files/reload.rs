//! Runs a reload command for all files that share it.
//!
//! A marker file exists from just before a file is replaced until the reload succeeds. Without the
//! marker, an agent killed in between would find the file up to date after its restart, and the
//! application would keep the old content.

use crate::atomic;
use crate::context::{Context, wait_for};
use crate::report::{Component, Event};
use crate::settings::value::CommandLine;
use nacre_transport::outbound::Backoff;
use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::timeout;

/// How long a reload waits for other files' updates to finish, so that one reload covers them all.
const GATHER_TIMEOUT: Duration = Duration::from_secs(2);

pub struct Reloader {
    pub command: CommandLine,
    /// The name used in reports: the first file's path, because the command may contain a secret.
    subject: String,
    state: watch::Sender<ReloadState>,
}

#[derive(Default)]
struct ReloadState {
    /// The files that were replaced since the last successful reload began.
    due: BTreeSet<PathBuf>,
    active_updates: usize,
    is_running: bool,
}

pub fn marker_path(path: &Path) -> PathBuf {
    atomic::sibling_path(path, ".nacre-reload.")
}

/// Whether an earlier run left the marker file of a pending reload.
pub fn has_reload_marker(path: &Path) -> bool {
    marker_path(path).exists()
}

/// A guard that delays the reload command while a file is being updated.
pub struct UpdateGuard<'a>(&'a Reloader);

impl Drop for UpdateGuard<'_> {
    fn drop(&mut self) {
        self.0.state.send_modify(|state| state.active_updates -= 1);
    }
}

impl Reloader {
    pub fn new(command: CommandLine, subject: String) -> Self {
        Self { command, subject, state: watch::Sender::default() }
    }

    pub fn begin_update(&self) -> UpdateGuard<'_> {
        self.state.send_modify(|state| state.active_updates += 1);
        UpdateGuard(self)
    }

    pub fn request_reload(&self, path: &Path) {
        self.state.send_if_modified(|state| state.due.insert(path.to_owned()));
    }

    pub async fn wait_until_idle(&self) {
        wait_for(&self.state, |state| state.due.is_empty() && !state.is_running).await;
    }

    pub async fn run_reloads(self: Rc<Self>, context: Rc<Context>) {
        let (report, mut backoff) = (&context.report, Backoff::long());
        loop {
            wait_for(&self.state, |state| !state.due.is_empty()).await;
            let _ =
                timeout(GATHER_TIMEOUT, wait_for(&self.state, |state| state.active_updates == 0))
                    .await;
            let mut due = BTreeSet::new();
            self.state.send_modify(|state| {
                (due, state.is_running) = (std::mem::take(&mut state.due), true);
            });
            let limit = context.settings.command_timeout;
            while let Err(error) =
                context.processes.run(&mut self.command.to_command(), limit, report).await
            {
                report.failure(Component::Reload, &self.subject, error);
                let replaced = wait_for(&self.state, |state| !state.due.is_empty());
                let _ = timeout(backoff.next_delay(), replaced).await;
                self.state.send_modify(|state| due.append(&mut state.due));
            }
            report.mark_recovered(Component::Reload, &self.subject);
            report.record_event(Event::Reloaded, &self.subject);
            backoff = Backoff::long();
            self.state.send_modify(|state| {
                state.is_running = false;
                for path in due.difference(&state.due) {
                    let _ = fs::remove_file(marker_path(path));
                }
            });
        }
    }
}
