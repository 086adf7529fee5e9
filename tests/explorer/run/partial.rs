//! Checks for the seeds with partial network faults and wrong clocks.

use super::{ExplorerRun, Outcome};
use crate::explorer::action::Fault;
use crate::explorer::observer::Observer;
use crate::explorer::registry::provider_service;
use crate::explorer::violation::Invariant;
use nacre_testkit::testbed::endpoint::Endpoint;
use nacre_testkit::testbed::firewall::{ConnectionAge, ConnectionKind, Rule, RuleAction};
use serde_json::Value;
use std::time::{Duration, Instant};

/// Enables console logins only, so that the test's SDK clients still need no token.
pub const AUTH_SETTING: &str = "nacos.core.auth.console.enabled=true";
const LOGIN: &str = "/nacos/v1/auth/login";
const PASSWORD: &str = "explorer-1";
const CLOCK_RECOVERY_MAX: Duration = Duration::from_secs(20);
const CHECK_INTERVAL: Duration = Duration::from_millis(700);

fn drops_probes(fault: &Fault) -> bool {
    match fault {
        Fault::Blocked(rule) | Fault::BlockedBothWays(rule) => {
            rule.action == RuleAction::Drop && rule.kind != Some(ConnectionKind::CoreLink)
        }
        other => matches!(other, Fault::CutDirection(..)),
    }
}

impl ExplorerRun {
    fn endpoints(&self) -> Vec<Endpoint> {
        self.members.iter().map(|&node| self.bed[node].endpoint().clone()).collect()
    }

    pub(super) fn observe_under_faults(&mut self, faults: &[Fault]) -> Outcome {
        self.observations += 1;
        let mut observer = self.retry(Invariant::Availability, |run| {
            Observer::new(format!("observer-{}", run.observations), &run.members, run.endpoints())
        })?;
        self.retry(Invariant::Availability, |_| observer.prepare_workload())?;
        self.record_journal("  the fault begins");
        faults.iter().try_for_each(|&fault| self.inject(fault))?;
        observer.begin_fault().map_err(|error| Invariant::Availability.violation(error))?;
        for fault in faults {
            if let Fault::Blocked(Rule { from, to, age: Some(ConnectionAge::Established), .. }) =
                fault
                && from.is_some() != to.is_some()
            {
                observer.reconnecting.extend(from.or(*to));
            }
        }
        observer.has_silent_member = faults.iter().any(drops_probes);
        let is_total =
            |fault: &_| matches!(fault, Fault::Blocked(Rule { from: None, to: None, .. }));
        let started_at = Instant::now();
        while started_at.elapsed() < observer.fault_duration() {
            let reported = observer.violations.len();
            observer.run_checks(!faults.iter().any(is_total));
            for violation in &observer.violations[reported..] {
                self.record_journal(&format!("  violation of {violation}"));
            }
            self.sleep(CHECK_INTERVAL)?;
        }
        self.record_journal(&format!(
            "  the fault ends; writes paused for {:.1?}",
            observer.write_outage
        ));
        if let Some(violation) = observer.violations.first() {
            return Err(violation.clone());
        }
        self.heal()?;
        self.retry(Invariant::ReadyMeansCorrect, |_| observer.check_nodes_recovered())
    }

    pub(super) fn await_tokens_accepted(&mut self) -> Outcome {
        self.retry_within(CLOCK_RECOVERY_MAX, Invariant::CorrectedClock, |run| {
            let endpoint = |node: usize| run.bed[node].endpoint();
            // Create the administrator. The response is an error code if it already exists.
            let create = format!("/nacos/v3/auth/user/admin?password={PASSWORD}");
            endpoint(run.members[0]).post(&create, &[], "")?;
            for &issuer in &run.members {
                let login = format!("{LOGIN}?username=nacos&password={PASSWORD}");
                let login = endpoint(issuer).send_ok("POST", &login)?;
                let login: Value = serde_json::from_str(&login).unwrap_or_default();
                let headers = [("accessToken", login["accessToken"].as_str().unwrap_or_default())];
                for &node in &run.members {
                    let (status, body) = endpoint(node).post(LOGIN, &headers, "")?;
                    if status != 200 {
                        return Err(format!(
                            "node {node} rejects a token of node {issuer}: {body}"
                        ));
                    }
                }
            }
            Ok(())
        })
    }

    /// Checks that a member's `lastRefTime` has not decreased since the previous convergence.
    pub(super) fn check_revision_is_monotonic(&mut self, node: usize) -> Outcome {
        let revision = self.retry(Invariant::Availability, |run| {
            let list = run.bed[node].endpoint().instance_list(&provider_service(0))?;
            list["lastRefTime"].as_u64().ok_or(format!("a list has no lastRefTime: {list}"))
        })?;
        match self.revisions.insert(node, revision) {
            Some(before) if before > revision => Err(Invariant::NoRollback
                .violation(format!("lastRefTime fell by {} ms on node {node}", before - revision))),
            _ => Ok(()),
        }
    }

    /// Forgets a node's `lastRefTime` if any clock was ahead: wiping the node may then lower it.
    pub(super) fn forget_revision_if_clock_was_ahead(&mut self, node: usize) {
        if self.was_clock_ahead {
            self.revisions.remove(&node);
        }
    }
}
