//! Liveness and safety checks.

use super::{ExplorerRun, Outcome};
use crate::explorer::action::Fault;
use crate::explorer::history::{DATA_ID, INITIAL_CONTENT};
use crate::explorer::registry::{PROVIDERS, provider_service};
use crate::explorer::violation::Invariant;
use nacre_testkit::testbed::disk::DiskFault;
use nacre_testkit::testbed::{DEADLINE, POLL_INTERVAL};
use rustix::process::Signal;
use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;
use std::time::{Duration, Instant};

/// Longer than the testbed's poll interval, because some checks start a process for each node.
const RETRY_INTERVAL: Duration = Duration::from_millis(250);

impl ExplorerRun {
    /// Fails if a client has observed a violation, or a node has exited unexpectedly.
    pub(super) fn check_violations(&mut self) -> Outcome {
        let history = self.writers.history().violation.clone();
        let locks = self.contenders.history().violation.clone();
        if let Some(violation) = history.or(locks).or(self.clients.registry().violation.clone()) {
            return Err(violation);
        }
        for node in 0..self.bed.nodes.len() {
            let Some(status) = self.bed[node].try_wait() else { continue };
            self.record_journal(&format!("  node {node} exited: {status}"));
            self.writers.stop_writer(node);
            self.check_no_crash(node, status)?;
            let fault = self.bed[node].disk.fault();
            if matches!(fault, Some(DiskFault::SyncError | DiskFault::NoSpace)) {
                self.stopped_by_fault.insert(node);
            } else if !self.may_exit.contains(&node) {
                let detail = format!("member {node} exited by itself: {status}");
                return Err(Invariant::OneHistory.violation(detail));
            }
        }
        Ok(())
    }

    pub(super) fn check_no_crash(&self, node: usize, status: ExitStatus) -> Outcome {
        // Our own SIGTERM also kills a process if it has not installed its handler yet.
        let is_ours = |signal| [Signal::KILL, Signal::TERM].map(Signal::as_raw).contains(&signal);
        if status.signal().is_none_or(is_ours) && !self.bed[node].log().contains("panicked") {
            return Ok(());
        }
        Err(Invariant::Availability.violation(format!("node {node} crashed: {status}")))
    }

    pub(super) fn sleep(&mut self, period: Duration) -> Outcome {
        let end = Instant::now() + period;
        while let Some(left) = end.checked_duration_since(Instant::now()) {
            std::thread::sleep(left.min(POLL_INTERVAL));
            self.check_violations()?;
        }
        Ok(())
    }

    /// Retries `attempt` until it succeeds. A timeout violates `invariant`.
    pub(super) fn retry<T>(
        &mut self,
        invariant: Invariant,
        attempt: impl FnMut(&mut Self) -> Result<T, String>,
    ) -> Outcome<T> {
        self.retry_within(DEADLINE, invariant, attempt)
    }

    pub(super) fn retry_within<T>(
        &mut self,
        timeout: Duration,
        invariant: Invariant,
        mut attempt: impl FnMut(&mut Self) -> Result<T, String>,
    ) -> Outcome<T> {
        let started_at = Instant::now();
        loop {
            match attempt(self) {
                Ok(value) => return Ok(value),
                Err(error) if started_at.elapsed() > timeout => {
                    self.record_node_statuses();
                    return Err(invariant.violation(format!("after {timeout:?}, {error}")));
                }
                Err(_) => self.sleep(RETRY_INTERVAL)?,
            }
        }
    }

    fn record_node_statuses(&mut self) {
        for node in 0..self.bed.nodes.len() {
            if self.bed[node].is_started() && !self.faults.contains(&Fault::Paused(node)) {
                let store = &self.bed[node].status().json["store"];
                self.record_journal(&format!("  node {node}: {store}"));
            }
        }
    }

    pub(super) fn await_readiness(&mut self, node: usize, is_ready: bool) -> Outcome {
        let invariant = if is_ready { Invariant::Availability } else { Invariant::HealthSignals };
        self.retry(invariant, |run| {
            let (status, _) = run.bed[node].endpoint().get("/nacos/v3/console/health/readiness")?;
            ((status == 200) == is_ready).then_some(()).ok_or(format!("readiness is {status}"))
        })
    }

    pub(super) fn await_status_alert(&mut self, node: usize) -> Outcome {
        self.retry(Invariant::HealthSignals, |run| match run.bed[node].status().code {
            Some(1) => Ok(()),
            code => Err(format!("`nacre status` on node {node} exits with {code:?}")),
        })
    }

    pub(super) fn await_refusal(&mut self, node: usize) -> Outcome {
        self.retry(Invariant::HealthSignals, |run| {
            let is_reported = run.bed[node].status().json["alerts"]["duplicate-node"].is_string();
            is_reported.then_some(()).ok_or(format!("node {node} reports no duplicate"))
        })?;

        match self.bed[node].endpoint().publish("probe", "x") {
            Ok(()) => Err(Invariant::OneHistory.violation(format!("clone {node} accepts writes"))),
            Err(_) => Ok(()),
        }
    }

    pub(super) fn await_exit(&mut self, node: usize) -> Outcome {
        self.retry(Invariant::OneHistory, |run| match run.bed[node].is_started() {
            true => Err(format!("node {node} is not a member, but still runs")),
            false => Ok(()),
        })
    }

    pub(super) fn await_writable(&mut self, nodes: &[usize]) -> Outcome {
        let is_slow = self.faults.contains(&Fault::SlowNetwork);
        let invariant = if is_slow { Invariant::Progress } else { Invariant::Availability };
        let committed = self.writers.history().committed_content().to_owned();
        for &node in nodes {
            // An acknowledged probe write proves that the node has applied all earlier writes.
            let content = self.retry(invariant, |run| {
                let endpoint = run.bed[node].endpoint();
                let read =
                    endpoint.publish("probe", "x").and_then(|()| endpoint.read_config(DATA_ID));
                read.map_err(|error| format!("node {node} fails a write: {error}"))
            })?;
            let content = content.unwrap_or_default();
            self.writers.history().record_content(node, &content)?;
            if content.len() < committed.len() {
                let lost = &committed[content.len()..];
                let detail = format!("node {node} accepts writes, but lacks the writes {lost:.60}");
                return Err(Invariant::OneHistory.violation(detail));
            }
        }
        Ok(())
    }

    /// Waits until the lock has been granted more than `before` times. Returns the grant count.
    pub(super) fn await_lock_grant(&mut self, before: u64) -> Outcome<u64> {
        self.retry(Invariant::Availability, |run| {
            let history = run.contenders.history();
            let error = || format!("the lock is not granted; last error: {}", history.last_error);
            (history.granted > before).then_some(history.granted).ok_or_else(error)
        })
    }

    pub(super) fn expect_old_cluster_version(&mut self, node: usize) -> Outcome {
        match self.bed[node].endpoint().metric("nacre_cluster_version") {
            Some(version) if version <= self.old_version => Ok(()),
            version => Err(Invariant::Versions.violation(format!(
                "node {node} has cluster version {version:?} with old members"
            ))),
        }
    }

    pub(super) fn await_new_version(&mut self, node: usize) -> Outcome {
        self.retry(Invariant::Versions, |run| {
            let [version, supported] = ["nacre_cluster_version", "nacre_cluster_version_supported"]
                .map(|name| run.bed[node].endpoint().metric(name));
            let is_raised = version.is_some() && version == supported;
            is_raised.then_some(()).ok_or(format!("the version is {version:?} of {supported:?}"))
        })
    }

    pub(super) fn await_healthy_cluster(&mut self, members: &[usize]) -> Outcome {
        let is_first = self.members.is_empty();
        self.members = members.to_vec();
        self.update_server_lists();
        let id = self.retry(Invariant::Availability, |run| run.bed.check_health(members))?;
        if self.earlier_cluster_ids.contains(&id)
            || *self.cluster_id.get_or_insert(id.clone()) != id
        {
            return Err(Invariant::OneHistory.violation(format!("unexpected cluster id {id}")));
        }
        if is_first {
            let supported = self.bed[0].endpoint().metric("nacre_cluster_version_supported");
            self.old_version = supported.unwrap_or(1.0);
            self.begin_workload()?;
        }
        self.await_writable(members)?;
        for &node in members {
            let mismatches = self.bed[node].endpoint().metric("nacre_cluster_state_mismatch");
            if mismatches > Some(0.0) {
                let detail = format!("node {node} reports a state hash mismatch");
                return Err(Invariant::OneHistory.violation(detail));
            }
            self.retry(Invariant::LiveProviders, |run| run.check_lists_all_instances(node))?;
            if self.has_partial_faults {
                self.check_revision_is_monotonic(node)?;
            }
        }
        self.clients.registry().is_checked = true;
        Ok(())
    }

    fn begin_workload(&mut self) -> Outcome {
        self.clients.start();
        self.contenders.start();
        // The probe write lets earlier attempts settle, so a retry cannot overwrite the history.
        self.retry(Invariant::Availability, |run| {
            let endpoint = run.bed[0].endpoint();
            endpoint.publish("probe", "x")?;
            match endpoint.read_config(DATA_ID)? {
                Some(_) => Ok(()),
                None => endpoint.publish(DATA_ID, INITIAL_CONTENT),
            }
        })?;
        self.writers.history().record_content(0, INITIAL_CONTENT)
    }

    fn check_lists_all_instances(&self, node: usize) -> Result<(), String> {
        for name in (0..PROVIDERS).map(provider_service) {
            if self.bed[node].endpoint().instance_count(&name)? != 1 {
                return Err(format!("node {node} does not list one instance of {name}"));
            }
        }
        Ok(())
    }

    /// Whether a node has written all instances to its data directory. It does so periodically.
    pub(super) fn has_saved_instances(&self, node: usize) -> bool {
        let saved = std::fs::read(self.bed[node].data.join("instances")).unwrap_or_default();
        let saved = String::from_utf8_lossy(&saved);
        (0..PROVIDERS).all(|provider| saved.contains(&provider_service(provider)))
    }
}
