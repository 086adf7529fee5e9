//! The health checks of one owner core: which instances are checked, and where the results go.
//!
//! A result for a persistent instance is proposed to the Raft log and changes nothing here. A
//! result for an ephemeral instance changes its publication. `checker` schedules the probes.

pub mod asking;
pub mod checks;

use crate::config::function_mode::Module;
use crate::health::check::{Outcome, Ticket};
use crate::health::probe::Probe;
use crate::key::ServiceKey;
use crate::limits::{CHECK_CHANGES_PER_TICK_MAX, FLIPS_PER_COMMAND_MAX};
use crate::message::effect::{Effect, Effects};
use crate::naming::replicated::{Checked, Checker};
use crate::naming::services::ServiceId;
use crate::owner::checker::{CheckContext, CheckedInstance, Checks, Verdict};
use crate::owner::environment::Environment;
use crate::owner::health::checks::CheckChange;
use crate::owner::proposals::Proposals;
use crate::owner::table::ServiceTable;
use crate::time::Now;
use crate::wheel::{Tick, Wheel};
use std::collections::VecDeque;

/// Health changes found within this time are proposed in one command.
const FLIPS_PACE_MS: u64 = 50;

#[derive(Debug)]
pub struct HealthChecks {
    checks: Checks,
    /// Services with changes for health checks. Each at most once; `None` while there is no
    /// checker.
    changed: Option<VecDeque<ServiceId>>,
    /// Health changes found by checks are proposed together, not before this time; in running time
    /// of the process, ms.
    flips_at_ms: u64,
}

impl HealthChecks {
    pub fn new(env: &Environment, seed: u64) -> Self {
        Self { checks: Checks::new(env.hasher.clone(), seed), changed: None, flips_at_ms: 0 }
    }

    pub fn checks(&self) -> &Checks {
        &self.checks
    }

    pub fn stop(&mut self) {
        self.checks.stop();
    }

    fn with_checks<T>(
        &mut self,
        now: Now,
        env: &Environment,
        wheel: &mut Wheel,
        act: impl FnOnce(&mut Checks, &mut CheckContext<'_>) -> T,
    ) -> T {
        let now_ms = env.run_time_ms(now);
        let shown = env.tables.switches().now();
        let mut means = CheckContext {
            now_ms,
            stalled_ms: env.stalled_ms,
            switches: &shown,
            policy: &env.rules.probes,
            wheel,
            members: env.members.as_ref(),
            is_paused: !env.tables.modules().is_active(Module::Naming),
        };
        act(&mut self.checks, &mut means)
    }

    pub fn handle_timer(
        &mut self,
        now: Now,
        env: &Environment,
        wheel: &mut Wheel,
        at: u32,
        tick: Tick,
    ) {
        self.with_checks(now, env, wheel, |checks, means| checks.look(at, tick, means));
    }

    /// Applies changes of checked instances, starts probes that are due, and proposes health
    /// changes; each a bounded number at a time. True if something was proposed.
    pub fn check(
        &mut self,
        now: Now,
        env: &Environment,
        wheel: &mut Wheel,
        services: &mut ServiceTable,
        proposals: &mut Proposals,
        effects: &mut Effects,
    ) -> bool {
        for _ in 0..CHECK_CHANGES_PER_TICK_MAX {
            let Some((service, changes)) = self.take_checks(services) else { break };
            for change in &changes {
                self.follow_check(now, env, wheel, &service, change);
            }
        }
        if self.checks.can_start() {
            let mut started = Vec::new();
            self.with_checks(now, env, wheel, |checks, means| checks.start(means, &mut started));
            effects.list.extend(started.into_iter().map(Effect::Check));
        }
        self.propose_flips(env.run_time_ms(now), proposals)
    }

    fn follow_check(
        &mut self,
        now: Now,
        env: &Environment,
        wheel: &mut Wheel,
        service: &ServiceKey,
        change: &CheckChange,
    ) {
        match change {
            CheckChange::Gone { ip, port } => self.checks.remove(service, ip, *port),
            CheckChange::Put(checked) if checked.checker == Checker::None => {
                self.checks.remove(service, &checked.ip, checked.port);
            }
            CheckChange::Put(checked) => {
                let subject = subject(service, checked);
                // Beyond the limit an instance is not checked, and keeps its health.
                self.with_checks(now, env, wheel, |checks, means| checks.put(&subject, means));
            }
        }
    }

    fn propose_flips(&mut self, lived_ms: u64, proposals: &mut Proposals) -> bool {
        if !self.checks.has_flips() || lived_ms < self.flips_at_ms {
            return false;
        }
        self.flips_at_ms = lived_ms + FLIPS_PACE_MS;
        let flips = self.checks.take_flips(FLIPS_PER_COMMAND_MAX);
        // If the queue is full they are dropped; the next probe results produce them again.
        !flips.is_empty() && proposals.propose_health(&flips)
    }

    /// When [`Self::check`] has something to do, in `tick_ms`.
    pub fn next_check(&self, env: &Environment) -> Option<u64> {
        if self.checks.can_start() || self.changed.as_ref().is_some_and(|all| !all.is_empty()) {
            return Some(0);
        }
        self.checks.has_flips().then_some(self.flips_at_ms + env.stalled_ms)
    }

    /// A probe ended. Returns its result if the instance is ephemeral.
    pub fn probed(
        &mut self,
        now: Now,
        env: &Environment,
        wheel: &mut Wheel,
        ticket: Ticket,
        outcome: Outcome,
    ) -> Option<Verdict> {
        self.with_checks(now, env, wheel, |checks, means| checks.done(ticket, outcome, means))
    }
}

fn subject<'a>(service: &'a ServiceKey, checked: &'a Checked) -> CheckedInstance<'a> {
    let probe = match &checked.checker {
        Checker::Tcp => {
            let asked = checked.grpc_service.clone().map(Probe::Grpc);
            Some(asked.unwrap_or(Probe::Connect))
        }
        // Invalid probes were rejected when the checker was set.
        Checker::Http { path, headers, .. } => Probe::get(path, headers).ok(),
        Checker::Mysql { user, password, command } => Probe::query(user, password, command).ok(),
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
