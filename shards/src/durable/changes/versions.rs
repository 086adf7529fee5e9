//! The cluster version that a change request needs.

use super::request::{ChangeOperation, ChangeRequest};
use crate::codec::fields::has_extension;
use crate::config::change::finding::{Finding, FindingCode};
use crate::config::change::step::Step;
use crate::config::change::{Actor, ChangeAction, Extras, Reason};
use crate::durable::version;

fn is_in_version_6(finding: &Finding) -> bool {
    finding.code as u8 <= FindingCode::Restarting as u8
}

impl ChangeRequest {
    fn concerns_check(&self) -> bool {
        self.extras.check.is_some()
            || matches!(
                self.operation,
                ChangeOperation::Check { .. }
                    | ChangeOperation::Step { step: Step::Pause { reason: Reason::NoCheck }, .. }
            )
    }

    pub fn required_version(&self) -> u16 {
        if self.concerns_check() || self.extras.needs_version_10() {
            return version::CHECKS;
        }
        if self.finding.as_ref().is_some_and(|it| it.code == FindingCode::MostStopped) {
            return version::MOST_STOPPED;
        }
        if self.extras != Extras::default() || !self.finding.iter().all(is_in_version_6) {
            return version::GATE_RECORDS;
        }

        let is_new_operation = match &self.operation {
            ChangeOperation::Act { action, .. } => {
                matches!(action, ChangeAction::Reject | ChangeAction::Comment | ChangeAction::Retry)
            }
            ChangeOperation::Step { step: Step::Pause { reason }, .. } => matches!(
                reason,
                Reason::NoEvidence
                    | Reason::SharedAddress
                    | Reason::ConditionViolated
                    | Reason::NoMetrics
                    | Reason::Restored
            ),
            ChangeOperation::Step { step, .. } => {
                matches!(step, Step::Select { .. } | Step::RollBackOnCondition)
            }
            _ => false,
        };
        if is_new_operation || has_extension(self) { version::EXTENSIONS } else { version::CHANGES }
    }

    /// The same request in the previous format, unless it needs a new feature.
    pub fn downgrade(self) -> Option<Self> {
        if self.concerns_check() {
            return None;
        }
        if self.extras.needs_version_10() {
            let extras = Extras { evidence: Vec::new(), known_problems: None, ..self.extras };
            return Some(Self { extras, ..self });
        }
        if self.required_version() == version::MOST_STOPPED {
            // The comment has the finding's text.
            return Some(Self { finding: None, ..self });
        }
        if self.required_version() == version::GATE_RECORDS {
            let finding = self.finding.filter(is_in_version_6);
            let is_possible = self.extras.overrides.is_empty();
            return is_possible.then_some(Self { finding, extras: Extras::default(), ..self });
        }
        if self.required_version() == version::CHANGES {
            return None;
        }

        let actor = Actor { provider_id: String::new(), ..self.actor };
        let request = Self { actor, cluster: 0, finding: None, ..self };
        (request.required_version() == version::CHANGES).then_some(request)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::codec::Reader;
    use crate::codec::fields::read_extended;

    #[test]
    fn stored_finding_of_version_9_is_read() {
        let code: FindingCode = read_extended(Reader::new(&[23])).unwrap();
        assert_eq!(code, FindingCode::MostStopped);
    }

    #[test]
    fn pause_for_stopped_applications_keeps_its_text_in_an_older_cluster() {
        let finding = Finding::new(FindingCode::MostStopped, &[&4, &6, &"orders"]);
        let step = Step::Pause { reason: finding.code.pause_reason() };
        let request = ChangeRequest {
            namespace: "prod".into(),
            at_ms: 1,
            closed_bytes_max: 1,
            actor: Actor::default(),
            comment: finding.to_string(),
            operation: ChangeOperation::Step { id: 1, revision: 1, step },
            cluster: 1,
            finding: Some(finding),
            extras: Extras { gate: Some(Default::default()), ..Extras::default() },
        };
        assert_eq!(request.required_version(), 9);

        let older = request.downgrade().unwrap();
        assert_eq!(older.required_version(), version::GATE_RECORDS);
        assert!(older.comment.starts_with("4 of 6 applications") && older.extras.gate.is_some());
    }
}
