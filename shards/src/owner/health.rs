//! The health checks of one owner core: which instances are checked, and where the results go.
//!
//! A result for a persistent instance is proposed to the Raft log and changes nothing here. A
//! result for an ephemeral instance changes its publication. `checker` schedules the probes.

pub mod checks;
pub mod opt_in_checks;

use crate::config::function_mode::Module;
use crate::health::check::{ProbeId, ProbeOutcome};
use crate::health::probe::Probe;
use crate::key::ServiceKey;
use crate::limits::{CHECK_CHANGES_PER_TICK_MAX, HEALTH_CHANGES_MAX};
use crate::message::effect::{Effect, Effects};
use crate::naming::replicated::{CheckTarget, Checker};
use crate::naming::services::ServiceId;
use crate::owner::checker::{CheckContext, CheckedInstance, EphemeralCheckResult, Scheduler};
use crate::owner::environment::OwnerEnv;
use crate::owner::health::checks::CheckChange;
use crate::owner::proposals::ProposalQueue;
use crate::owner::table::ServiceTable;
use crate::time::Now;
use crate::wheel::{Tick, Wheel};
use std::collections::VecDeque;

/// Health changes found within this time are proposed in one command.
const HEALTH_BATCH_MS: u64 = 50;

#[derive(Debug)]
pub struct HealthChecks {
    checks: Scheduler,
    /// Services whose check targets changed, without duplicates; `None` until tracking starts.
    changed: Option<VecDeque<ServiceId>>,
    /// Earliest time of the next batch of health changes, in process run time (excluding stalls).
    next_batch_ms: u64,
}

impl HealthChecks {
    pub fn new(env: &OwnerEnv, seed: u64) -> Self {
        Self { checks: Scheduler::new(env.hasher.clone(), seed), changed: None, next_batch_ms: 0 }
    }

    pub fn scheduler(&self) -> &Scheduler {
        &self.checks
    }

    pub fn stop_probing(&mut self) {
        self.checks.stop_checks();
    }

    fn with_scheduler<T>(
        &mut self,
        now: Now,
        env: &OwnerEnv,
        wheel: &mut Wheel,
        action: impl FnOnce(&mut Scheduler, &mut CheckContext<'_>) -> T,
    ) -> T {
        let now_ms = env.run_time_ms(now);
        let switches = env.tables.switches().load();
        let mut context = CheckContext {
            now_ms,
            late_ms: env.lateness.late_ms(),
            switches: &switches,
            policy: &env.rules.probe_policy,
            wheel,
            members: env.members.as_ref(),
            is_paused: !env.tables.modules().is_served(Module::Naming),
        };
        action(&mut self.checks, &mut context)
    }

    pub fn handle_timer(
        &mut self,
        now: Now,
        env: &OwnerEnv,
        wheel: &mut Wheel,
        at: u32,
        tick: Tick,
    ) {
        self.with_scheduler(now, env, wheel, |checks, context| checks.on_timer(at, tick, context));
    }

    /// Updates the check targets, starts due probes and proposes health changes, each in a bounded
    /// batch. Returns true if a command was proposed.
    pub fn run_due_work(
        &mut self,
        now: Now,
        env: &OwnerEnv,
        wheel: &mut Wheel,
        services: &mut ServiceTable,
        proposals: &mut ProposalQueue,
        effects: &mut Effects,
    ) -> bool {
        for _ in 0..CHECK_CHANGES_PER_TICK_MAX {
            let Some((service, changes)) = self.take_changes(services) else { break };
            for change in &changes {
                self.apply_check_change(now, env, wheel, &service, change);
            }
        }
        if self.checks.can_start_probe() {
            let mut started = Vec::new();
            self.with_scheduler(now, env, wheel, |checks, context| {
                checks.start_probes(context, &mut started)
            });
            effects.list.extend(started.into_iter().map(Effect::HealthCheck));
        }
        self.propose_health_updates(env.run_time_ms(now), proposals)
    }

    fn apply_check_change(
        &mut self,
        now: Now,
        env: &OwnerEnv,
        wheel: &mut Wheel,
        service: &ServiceKey,
        change: &CheckChange,
    ) {
        match change {
            CheckChange::Removed { ip, port } => self.checks.remove_instance(service, ip, *port),
            CheckChange::Put(checked) if checked.checker == Checker::None => {
                self.checks.remove_instance(service, &checked.ip, checked.port);
            }
            CheckChange::Put(checked) => {
                let instance = checked_instance(service, checked);
                // Instances above the limit are not checked, and keep their health status.
                self.with_scheduler(now, env, wheel, |checks, context| {
                    checks.upsert(&instance, context)
                });
            }
        }
    }

    fn propose_health_updates(&mut self, run_time_ms: u64, proposals: &mut ProposalQueue) -> bool {
        if !self.checks.has_health_updates() || run_time_ms < self.next_batch_ms {
            return false;
        }
        self.next_batch_ms = run_time_ms + HEALTH_BATCH_MS;
        let updates = self.checks.take_updates(HEALTH_CHANGES_MAX);
        // A full proposal queue drops the updates; later probe results regenerate them.
        !updates.is_empty() && proposals.propose_health(&updates)
    }

    pub fn next_work_ms(&self, env: &OwnerEnv) -> Option<u64> {
        if self.checks.can_start_probe() || self.changed.as_ref().is_some_and(|all| !all.is_empty())
        {
            return Some(0);
        }
        self.checks.has_health_updates().then_some(self.next_batch_ms + env.stalled_ms)
    }

    /// Handles a finished probe. Returns the new status if the instance is ephemeral.
    pub fn on_probe_done(
        &mut self,
        now: Now,
        env: &OwnerEnv,
        wheel: &mut Wheel,
        id: ProbeId,
        outcome: ProbeOutcome,
    ) -> Option<EphemeralCheckResult> {
        self.with_scheduler(now, env, wheel, |checks, context| {
            checks.on_probe_done(id, outcome, context)
        })
    }
}

fn checked_instance<'a>(service: &'a ServiceKey, checked: &'a CheckTarget) -> CheckedInstance<'a> {
    let probe = match &checked.checker {
        Checker::Tcp => {
            let grpc = checked.grpc_service.clone().map(Probe::Grpc);
            Some(grpc.unwrap_or(Probe::Connect))
        }
        // The error can be ignored, because the probe was validated when it was configured.
        Checker::Http { path, headers, .. } => Probe::http(path, headers).ok(),
        Checker::Mysql { user, password, command } => Probe::mysql(user, password, command).ok(),
        Checker::None => None,
    };
    CheckedInstance {
        service,
        ip: &checked.ip,
        port: checked.port,
        check_port: checked.check_port,
        probe,
        healthy: checked.healthy,
        revision: checked.revision,
    }
}

#[cfg(test)]
mod tests;
