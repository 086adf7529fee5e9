//! Applies the reports of a check's runner. Each can be repeated if its response is lost.

use super::{CheckResult, Transaction, action_rejection, conflict, invalid};
use crate::config::change::check::{CheckAction, CheckReport};
use crate::config::change::finding::Finding;
use crate::config::change::table::StoredChange;
use crate::config::change::{EventKind, Reason};
use crate::durable::changes::request::ChangeRef;
use crate::durable::changes::writes::TransitionCause;

impl Transaction<'_> {
    pub(super) fn apply_check(&mut self, target: ChangeRef, report: &CheckReport) -> CheckResult {
        let id = target.id;
        let mut stored = self.find_by_digest(target)?;
        let change = &mut stored.change;
        let allowed = self.review(change).check_report(report.action, &self.request.actor);
        allowed.map_err(|error| action_rejection("check", id, &error))?;
        if change.plan.is_none() {
            return invalid(format!("change {id} has no stages in which a check could run"));
        }

        let stage = change.progress.stage;
        let state = change.extras.check.get_or_insert_default();
        if report.action != CheckAction::Require {
            state.reports += 1;
        }

        let mut event = None;
        match report.action {
            CheckAction::Require => {}
            CheckAction::Attach if state.runner != report.runner => {
                state.runner = report.runner;
                state.started_stage = 0;
            }
            _ if state.runner != report.runner => {
                return conflict(format!(
                    "another command has taken over the check of change {id}"
                ));
            }
            CheckAction::Attach | CheckAction::Heartbeat => {}
            _ if stage == 0 || report.stage != stage => {
                return conflict(format!("change {id} is not in stage {}", report.stage));
            }
            CheckAction::Pass if state.passed_stage == stage => {}
            _ if state.passed_stage == stage => {
                return conflict(format!("the check of stage {stage} has already passed"));
            }
            CheckAction::Start if state.started_stage == stage => {}
            CheckAction::Start => {
                state.started_stage = stage;
                state.runs += 1;
                event = Some(EventKind::CheckStarted);
            }
            _ if state.started_stage != stage => {
                return conflict(format!("the check of stage {stage} has not started"));
            }
            CheckAction::Pass => {
                state.passed_stage = stage;
                event = Some(EventKind::CheckPassed);
            }
            CheckAction::Fail => self.roll_back_after_check(&mut stored),
        }

        match event {
            Some(kind) => self.record_transition(stored, kind, Reason::User),
            None => self.modified.push(stored),
        }
        Ok(())
    }

    fn roll_back_after_check(&mut self, stored: &mut StoredChange) {
        let cause = self.transition_cause(Reason::User);
        stored.change.transition(EventKind::CheckFailed, cause);

        // Only the first event has the output.
        let text = &cause.finding.map(Finding::to_string).unwrap_or_default();
        let cause = TransitionCause { reason: Reason::CheckFailed, text, ..cause };
        stored.change.transition(EventKind::RolledBack, cause);
        self.configs.remove_rollout_variants(&stored.change, self.cx);
    }
}
