//! Maintenance, once a second: checks free space, reopens the files after a full disk, writes
//! checkpoints that are due by time, and purges old log entries.

use super::{Inner, OpenRaft, State};
use crate::raft::error::StoreError;
use crate::raft::limits::{
    CHECKPOINT_INTERVAL, LOG_KEEP_BYTES, LOG_KEEP_CATCH_UP_BYTES, LOG_KEEP_ENTRIES,
    LOG_KEEP_STANDALONE_BYTES, MAINTENANCE_INTERVAL, MEMORY_SHARE_DIVISOR, RELEASE_MEMORY_COMMANDS,
    REOPEN_FREE_BYTES_MIN,
};
use crate::raft::machine::Machine;
use crate::raft::runtime::CoreRuntime;
use nacre_runtime::process::memory;
use openraft::LogIdOptionExt;
use openraft::async_runtime::{AsyncRuntime, WatchReceiver};
use std::rc::Rc;

impl<M: Machine> Inner<M> {
    pub(super) async fn run_maintenance(self: Rc<Self>) {
        let ticks_per_checkpoint =
            CHECKPOINT_INTERVAL.as_millis() / MAINTENANCE_INTERVAL.as_millis();
        let mut ticks = 0;
        let mut released_at = 0;
        loop {
            CoreRuntime::sleep(MAINTENANCE_INTERVAL).await;
            if *self.state.borrow() == State::Stopped {
                return;
            }
            self.update_writability();
            if self.must_reopen.get() {
                self.recover_from_full_disk().await;
                continue;
            }
            ticks += 1;
            if ticks >= ticks_per_checkpoint {
                ticks = 0;
                if self.applied.has_unsaved_entries() && self.store.first_error().is_none() {
                    // A checkpoint error is handled by the next call of `update_writability`.
                    let _ = self.applied.checkpoint_now().await;
                }
            }
            self.trim_log().await;
            self.release_memory(&mut released_at);
        }
    }

    /// Returns unused memory to the system after a burst of commands has been checkpointed.
    /// `released_at` is the command count at the last release.
    fn release_memory(&self, released_at: &mut u64) {
        let commands = self.store.shared.counters.commands.get();
        if commands - *released_at >= RELEASE_MEMORY_COMMANDS && !self.applied.has_unsaved_entries()
        {
            *released_at = commands;
            memory::release_free_pages();
        }
    }

    pub(super) fn update_writability(&self) {
        let state = self.state.borrow().clone();
        if matches!(state, State::Stopped | State::Latched(_)) {
            return;
        }
        let free = self.store.shared.counters.free_bytes.get();
        let reserve = self.settings.reserve_bytes;
        match self.store.first_error().or_else(|| self.raft_fatal_error()) {
            Some(StoreError::Full(reason)) => {
                if !self.must_reopen.replace(true) {
                    tracing::error!(
                        target: "nacre::raft::group",
                        %reason,
                        "the disk is full; this node's log is stopped until space is freed"
                    );
                }
                self.set_state(State::ReadOnly(reason.into()));
            }
            Some(error) => self.set_state(State::Latched(error.message().into())),
            None if state == State::Starting || self.must_reopen.get() => {}
            None if free < reserve => {
                let reason = format!(
                    "{free} bytes are free, less than the reserve of {reserve} \
                     (nacre.store.reserve-bytes)"
                );
                self.set_state(State::ReadOnly(reason.into()));
            }
            None if free >= reserve + reserve / 4 => self.set_state(State::Ok),
            None => {}
        }
    }

    /// The fatal error, if openraft has stopped for a reason other than a storage error.
    fn raft_fatal_error(&self) -> Option<StoreError> {
        let raft = self.raft.borrow();
        let metrics = raft.as_ref()?.metrics();
        let running = metrics.borrow_watched().running_state.clone();
        let fatal = running.err()?;
        Some(StoreError::Latched(format!("the replicated log has stopped: {fatal}; restart nacre")))
    }

    /// Reopens the files and restarts openraft once the disk has space. In-memory state is kept.
    async fn recover_from_full_disk(&self) {
        let reserve = self.settings.reserve_bytes;
        let enough = (reserve + reserve / 4).max(REOPEN_FREE_BYTES_MIN);
        let is_read_only = matches!(*self.state.borrow(), State::ReadOnly(_));
        if !is_read_only || self.store.shared.counters.free_bytes.get() < enough {
            return;
        }
        match self.reopen_store().await {
            Ok(()) => {
                self.store.shared.counters.reopened.add(1);
                self.must_reopen.set(false);
                if *self.state.borrow() != State::Stopped {
                    self.set_state(State::Ok);
                }
            }
            Err(StoreError::Full(reason)) => self.set_state(State::ReadOnly(reason.into())),
            Err(error) => self.set_state(State::Latched(error.message().into())),
        }
    }

    async fn reopen_store(&self) -> Result<(), StoreError> {
        self.reported_checkpoint.set(None);
        let raft = self.raft.borrow_mut().take();
        if let Some(raft) = raft {
            // Ignore errors, because openraft may have stopped already.
            let _ = raft.shutdown().await;
        }
        let opened = self.applied.without_checkpoints(async {
            self.store.clear_first_error();
            let head = self.store.run_state_job(|file| file.reopen()).await?;
            let opened = self.store.run_log_job(|file| file.reopen()).await?;
            self.applied.set_last_checkpointed_id(head.applied);
            Ok(opened)
        });
        self.log.reload_from_file(opened.await?, self.applied.last_applied())?;
        self.start_raft().await
    }

    /// Reports a new checkpoint to openraft, and purges log entries beyond the retention limits.
    pub(super) async fn trim_log(&self) {
        let raft = self.raft.borrow().clone();
        let Some(raft) = raft.filter(|_| !self.is_trimming.replace(true)) else { return };
        let checkpointed = self.applied.checkpoint_id();
        if checkpointed > self.reported_checkpoint.get() && raft.trigger().snapshot().await.is_ok()
        {
            self.reported_checkpoint.set(checkpointed);
            let wait = raft.wait(Some(MAINTENANCE_INTERVAL));
            let reported = wait.metrics(
                |metrics| metrics.snapshot >= checkpointed || metrics.running_state.is_err(),
                "checkpoint completed",
            );
            // If the wait times out, the next call of `trim_log` purges the log instead.
            let _ = reported.await;
        }
        if let Some(upto) = self.max_purge_index(&raft) {
            // If openraft has stopped, the next call of `update_writability` detects it.
            let _ = raft.trigger().purge_log(upto).await;
        }
        self.is_trimming.set(false);
    }

    fn max_purge_index(&self, raft: &OpenRaft<M>) -> Option<u64> {
        let checkpointed = raft.metrics().borrow_watched().snapshot.index()?;
        let members = Self::effective_membership(raft);
        let others = || members.nodes().map(|(id, _)| *id).filter(|id| *id != self.identity.node);
        let keep =
            if others().next().is_none() { LOG_KEEP_STANDALONE_BYTES } else { LOG_KEEP_BYTES };
        let share = self.settings.memory_limit / MEMORY_SHARE_DIVISOR;
        let usual = self
            .log
            .purge_index_to_fit(keep.min(share))
            .max(checkpointed.checked_sub(LOG_KEEP_ENTRIES));
        let timeout = self.settings.timing.quorum_timeout();
        let responding = others().filter(|node| self.has_responded(*node, timeout));
        let upto = match responding.map(|node| Self::matched_index(raft, node)).min() {
            Some(slowest) if slowest < usual => {
                slowest.max(self.log.purge_index_to_fit(LOG_KEEP_CATCH_UP_BYTES.min(2 * share)))
            }
            _ => usual,
        };
        Some(upto?.min(checkpointed))
            .filter(|upto| Some(*upto) > self.log.bounds_and_vote().1.index())
    }
}
