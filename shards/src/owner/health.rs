//! How the owner core applies health checks and switches.

use crate::config::function_mode::Module;
use crate::health::check::{Outcome, Tally, Ticket};
use crate::health::probe::Probe;
use crate::key::ServiceKey;
use crate::limits::{CHECK_CHANGES_PER_TICK_MAX, FLIPS_PER_COMMAND_MAX};
use crate::message::effect::{Effect, Effects};
use crate::naming::host::Beats;
use crate::naming::replicated::{Checked, Checker};
use crate::owner::OwnerState;
use crate::owner::checker::{CheckContext, CheckedInstance, Checks};
use crate::owner::checks::CheckChange;
use crate::owner::replicated::Log;
use crate::time::Now;

/// Health changes found within this time are proposed in one command.
const FLIPS_PACE_MS: u64 = 50;

impl Log {
    /// Whether changes are pushed. While they are not, the latest state of each changed service
    /// waits.
    pub(super) fn is_push_enabled(&self) -> bool {
        self.tables.switches().now().push_enabled
    }

    pub(super) fn is_health_check_enabled(&self) -> bool {
        self.tables.switches().now().health_check_enabled
    }

    /// The heartbeat interval that a client is told. Its metadata takes precedence over the switch,
    /// but there Nacos' default value counts as not set.
    pub(super) fn beat_interval(&self, interval_ms: u32) -> u32 {
        if i64::from(interval_ms) != Beats::DEFAULT.interval_ms {
            return interval_ms;
        }
        let switched = self.tables.switches().now().client_beat_interval_ms;
        u32::try_from(switched).unwrap_or(u32::MAX)
    }
}

impl OwnerState {
    /// At each tick: copies the switches that replace settings.
    pub(super) fn follow_switches(&mut self) {
        let switches = self.log.tables.switches().now();
        let said = switches.push_cache_ms.and_then(|cache_ms| u64::try_from(cache_ms).ok());
        self.rules.cache_ms = said.unwrap_or(self.set_cache_ms);
    }

    pub(super) fn with_checks<T>(
        &mut self,
        now: Now,
        act: impl FnOnce(&mut Checks, &mut CheckContext<'_>) -> T,
    ) -> T {
        let now_ms = self.run_time_ms(now);
        let shown = self.log.tables.switches().now();
        let mut means = CheckContext {
            now_ms,
            stalled_ms: self.stalled_ms,
            switches: &shown,
            policy: &self.rules.probes,
            wheel: &mut self.wheel,
            members: self.distro.as_ref().map(|distro| &distro.members),
            is_paused: !self.log.tables.modules().is_active(Module::Naming),
        };
        act(&mut self.checks, &mut means)
    }

    /// Takes over changes of checked instances, starts probes that are due, and proposes health
    /// changes; each a bounded number at a time. True if something was proposed.
    pub fn check(&mut self, now: Now, effects: &mut Effects) -> bool {
        if self.stopping {
            return false;
        }
        for _ in 0..CHECK_CHANGES_PER_TICK_MAX {
            let Some((service, changes)) = self.take_checks() else { break };
            for change in &changes {
                self.follow_check(now, &service, change);
            }
        }
        if self.checks.can_start() {
            let mut started = Vec::new();
            self.with_checks(now, |checks, means| checks.start(means, &mut started));
            effects.list.extend(started.into_iter().map(Effect::Check));
        }
        self.propose_flips(now)
    }

    fn follow_check(&mut self, now: Now, service: &ServiceKey, change: &CheckChange) {
        match change {
            CheckChange::Gone { ip, port } => self.checks.remove(service, ip, *port),
            CheckChange::Put(checked) if checked.checker == Checker::None => {
                self.checks.remove(service, &checked.ip, checked.port);
            }
            CheckChange::Put(checked) => {
                let subject = subject(service, checked);
                // Beyond the limit an instance is not checked, and keeps its health.
                self.with_checks(now, |checks, means| checks.put(&subject, means));
            }
        }
    }

    fn propose_flips(&mut self, now: Now) -> bool {
        let lived_ms = self.run_time_ms(now);
        if !self.checks.has_flips() || lived_ms < self.flips_at_ms {
            return false;
        }
        self.flips_at_ms = lived_ms + FLIPS_PACE_MS;
        let flips = self.checks.take_flips(FLIPS_PER_COMMAND_MAX);
        // Without room they are dropped; the next probe results produce them again.
        !flips.is_empty() && self.log.propose_health(&flips)
    }

    /// When [`Self::check`] has something to do, in `tick_ms`.
    pub(super) fn next_check(&self) -> Option<u64> {
        if self.checks.can_start() || self.log.checks.as_ref().is_some_and(|all| !all.is_empty()) {
            return Some(0);
        }
        self.checks.has_flips().then_some(self.flips_at_ms + self.stalled_ms)
    }

    /// A probe ended.
    pub fn probed(&mut self, now: Now, ticket: Ticket, outcome: Outcome) {
        let verdict = self.with_checks(now, |checks, means| checks.done(ticket, outcome, means));
        if let Some(verdict) = verdict {
            self.judged(now, &verdict);
        }
    }

    /// For the metrics.
    pub fn check_tally(&self) -> Tally {
        self.checks.tally()
    }
}

fn subject<'a>(service: &'a ServiceKey, checked: &'a Checked) -> CheckedInstance<'a> {
    let probe = match &checked.checker {
        Checker::Tcp => {
            let asked = checked.grpc_service.clone().map(Probe::Grpc);
            Some(asked.unwrap_or(Probe::Connect))
        }
        // What cannot be sent was refused when it was set.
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
