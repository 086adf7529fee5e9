//! Applies commands on reviewed config changes. All checks run before the state is modified.

mod checks;

use super::contents;
use super::request::{ChangeCommand, ChangeOperation, ChangeRef, ChangeRequest};
use super::writes::TransitionCause;
use crate::config::change::evidence::Evidence;
use crate::config::change::limits::{OPEN_MAX, PARTICIPANTS_MAX, POLICIES_MAX, ROLLOUTS_MAX};
use crate::config::change::plan::Plan;
use crate::config::change::policy::{ActionError, Policy, Review};
use crate::config::change::step::Step;
use crate::config::change::table::StoredChange;
use crate::config::change::{
    Approval, Change, ChangeAction, ChangeState, Digest, EventKind, ProviderUser, Reason,
};
use crate::durable::answer::CommandReply;
use crate::durable::batch::Batch;
use crate::durable::configs::Configs;
use crate::durable::kind::ApplyContext;
use crate::limits::BATCH_BYTES_MAX;
use bytes::Bytes;
use nacre_proto::code::Code;

type CheckResult<T = ()> = Result<T, CommandReply>;

impl Configs {
    pub(in crate::durable) fn apply_change(
        &mut self,
        command: &ChangeCommand<'_>,
        cx: &mut ApplyContext,
    ) -> CommandReply {
        let request = &command.decode_request();
        let mut transaction = Transaction { configs: self, cx, request, modified: Vec::new() };
        let result = match &request.operation {
            ChangeOperation::SetPolicy { policy } => {
                transaction.set_policy(&policy.name, Some(policy))
            }
            ChangeOperation::DeletePolicy { name } => transaction.set_policy(name, None),
            ChangeOperation::Save { replaces, digest, plan } => {
                transaction.save_draft(*replaces, *digest, plan, command.batch)
            }
            ChangeOperation::Act { target, action, stage } => {
                transaction.apply_action(*target, *action, *stage)
            }
            ChangeOperation::Step { id, revision, step } => {
                transaction.apply_rollout_step(*id, *revision, step)
            }
            ChangeOperation::Check { target, report } => transaction.apply_check(*target, report),
        };
        let modified = transaction.modified;
        if let Err(rejection) = result {
            return rejection;
        }
        self.changes.commit(modified, cx);
        self.changes.evict_closed(&request.namespace, request.closed_bytes_max, cx);
        cx.done_reply()
    }
}

struct Transaction<'a> {
    configs: &'a mut Configs,
    cx: &'a mut ApplyContext,
    request: &'a ChangeRequest,
    modified: Vec<StoredChange>,
}

fn conflict<T>(text: String) -> CheckResult<T> {
    Err(CommandReply::rejected(Code::ResourceConflict, text))
}

fn invalid<T>(text: impl Into<String>) -> CheckResult<T> {
    Err(CommandReply::rejected(Code::ParameterValidateError, text.into()))
}

fn check_limit(count: usize, max: usize, unit: &str) -> CheckResult {
    if count <= max {
        return Ok(());
    }
    Err(CommandReply::rejected(Code::OverThreshold, format!("the limit is {max} {unit}")))
}

fn action_rejection(verb: &str, id: u64, error: &ActionError) -> CommandReply {
    let code = match error {
        ActionError::State(_) | ActionError::AlreadyApproved => Code::ResourceConflict,
        _ => Code::AccessDenied,
    };
    CommandReply::rejected(code, format!("cannot {verb} change {id}: {error}"))
}

fn decode(batch: &[u8]) -> CheckResult<Batch<'_>> {
    contents::decode_batch(batch)
        .map_or_else(|| invalid("the items of the change are malformed"), Ok)
}

impl<'a> Transaction<'a> {
    fn transition_cause(&self, reason: Reason) -> TransitionCause<'a> {
        let ChangeRequest { at_ms, actor, comment, finding, .. } = self.request;
        TransitionCause {
            at_ms: *at_ms,
            user: &actor.user,
            reason,
            text: comment,
            finding: finding.as_ref(),
        }
    }

    fn review<'c>(&'c self, change: &'c Change) -> Review<'c> {
        let has_version_5_rules = self.request.cluster == 0;
        Review { has_version_5_rules, ..self.configs.changes.table.review(change) }
    }

    /// Records the caller as an editor. An API token is an editor of its own, not its creator.
    fn add_editor(&self, change: &mut Change) {
        let actor = &self.request.actor;
        if !change.editors.contains(&actor.user) {
            change.editors.push(actor.user.clone());
        }

        let editor =
            ProviderUser { user: actor.user.clone(), provider_id: actor.provider_id.clone() };
        let is_identified = !actor.provider_id.is_empty() && actor.token_creator.is_none();
        if is_identified && !change.provider_editors.contains(&editor) {
            change.provider_editors.push(editor);
        }
    }

    fn changes(&self) -> impl Iterator<Item = &Change> {
        self.configs.changes.table.in_namespace(&self.request.namespace).map(|it| &it.change)
    }

    fn find_change(&self, id: u64) -> CheckResult<StoredChange> {
        let stored = self.configs.changes.table.get(&self.request.namespace, id);
        stored.map(|stored| StoredChange::clone(stored)).ok_or_else(|| {
            CommandReply::rejected(Code::ResourceNotFound, format!("change {id} does not exist"))
        })
    }

    fn find_by_digest(&self, ChangeRef { id, digest }: ChangeRef) -> CheckResult<StoredChange> {
        match self.find_change(id)? {
            stored if stored.change.digest == digest => Ok(stored),
            _ => conflict(format!("change {id} was edited meanwhile: review it again")),
        }
    }

    fn set_policy(&mut self, name: &str, policy: Option<&Policy>) -> CheckResult {
        let namespace = &self.request.namespace;
        let old = self.configs.changes.table.policies(namespace);
        let others = old.iter().filter(|policy| policy.name != name);
        let mut policies: Vec<_> = others.chain(policy).cloned().collect();
        if policy.is_none() && policies.len() == old.len() {
            let text = format!("policy {name} does not exist in namespace {namespace}");
            return Err(CommandReply::rejected(Code::ResourceNotFound, text));
        }
        check_limit(policies.len(), POLICIES_MAX, "policies per namespace")?;
        policies.sort_by(|a, b| a.name.cmp(&b.name));

        // Reject the new policy if a running rollout lacks approvals that the policy requires.
        let new = policy.map(std::slice::from_ref).unwrap_or_default();
        let unapproved = self.changes().find(|change| {
            let draft = || Change { state: ChangeState::Draft, ..(*change).clone() };
            change.state.in_rollout() && Review::new(&draft(), new).approvals_missing() > 0
        });
        if let Some(change) = unapproved {
            return conflict(format!(
                "change {} is rolling out without the approvals that this policy requires: \
                 complete it or roll it back first",
                change.id
            ));
        }

        self.configs.changes.set_policies(namespace, policies, self.cx);
        Ok(())
    }

    fn new_change(&self) -> Change {
        let ChangeRequest { namespace, actor, comment, .. } = self.request;
        let mut change = Change {
            id: self.configs.changes.next_id(),
            namespace: namespace.clone(),
            author: actor.user.clone(),
            author_ip: actor.ip.clone(),
            comment: comment.clone(),
            ..Change::default()
        };
        self.add_editor(&mut change);
        change
    }

    fn check_open_change_limit(&self) -> CheckResult {
        let open = self.changes().filter(|change| change.state.is_open()).count();
        check_limit(open + 1, OPEN_MAX, "open changes per namespace")
    }

    fn check_may_edit(&self, change: &Change) -> CheckResult {
        let checked = self.configs.changes.table.review(change).check_edit(&self.request.actor);
        checked.map_err(|error| action_rejection("edit", change.id, &error))
    }

    fn check_bases_unchanged(&self, change: &Change) -> CheckResult {
        let Some(item) = self.configs.stale_item(change) else { return Ok(()) };
        conflict(format!("{} differs from its base: merge the current content", item.label()))
    }

    fn save_draft(
        &mut self,
        replaces: Option<ChangeRef>,
        digest: Digest,
        plan: &Option<Plan>,
        encoded: &[u8],
    ) -> CheckResult {
        let (old, kind) = match replaces {
            Some(target) => (self.find_by_digest(target)?.change, EventKind::Edited),
            None => {
                (self.check_open_change_limit().map(|()| self.new_change())?, EventKind::Created)
            }
        };
        self.check_may_edit(&old)?;
        let batch = decode(encoded)?;
        if batch.namespace != old.namespace || batch.items().any(|it| it.command().is_none()) {
            return invalid("each item must publish a config, or delete one that exists");
        }
        let (items, plan) = (batch.items().map(contents::summarize_item).collect(), plan.clone());
        let (comment, source) = (self.request.comment.clone(), batch.source.to_owned());
        let mut change = Change { digest, plan, items, comment, source, reverts: None, ..old };
        change.extras.overrides.clone_from(&self.request.extras.overrides);
        change.extras.check.clone_from(&self.request.extras.check);
        self.check_may_edit(&change)?;
        self.add_editor(&mut change);
        let editors = change.editors.len().max(change.provider_editors.len());
        check_limit(editors, PARTICIPANTS_MAX, "editors per change")?;
        if change.plan.is_some() && change.staged_items().next().is_none() {
            return invalid("a rollout needs an item that modifies an existing config's content");
        }
        self.configs.check_batch(&batch)?;
        let bases: Vec<_> =
            change.configs().map(|name| self.configs.formal_variant(name)).collect();
        let replaced = bases.iter().flatten().map(|it| it.escaped.len() + it.details().byte_len());
        check_limit(replaced.sum(), BATCH_BYTES_MAX, "bytes of replaced content per change")?;
        let undo = contents::undo_batch(&batch, &bases);
        self.configs.append_to_apply_log(&batch, self.cx)?;
        change.transition(kind, self.transition_cause(Reason::User));
        self.modified.push(StoredChange { change, batch: Bytes::copy_from_slice(encoded), undo });
        Ok(())
    }

    fn apply_action(&mut self, target: ChangeRef, action: ChangeAction, stage: u32) -> CheckResult {
        let ChangeRequest { actor, at_ms, namespace, comment, .. } = self.request;
        let mut stored = self.find_by_digest(target)?;
        let change = &mut stored.change;
        let checked = self.review(change).check_action(action, actor);
        checked.map_err(|error| action_rejection(action.name(), target.id, &error))?;
        let kind = match action {
            ChangeAction::Approve => {
                self.check_bases_unchanged(change)?;
                change.approvals.push(Approval { approver: actor.clone(), at_ms: *at_ms });
                check_limit(change.approvals.len(), PARTICIPANTS_MAX, "approvals per change")?;
                EventKind::Approved
            }
            ChangeAction::Publish => return self.publish_change(stored),
            ChangeAction::Bypass if comment.trim().is_empty() => {
                return invalid("a bypass needs a comment with its reason");
            }
            ChangeAction::Bypass => return self.complete_change(stored, Reason::Bypass),
            ChangeAction::Withdraw => EventKind::Withdrawn,
            ChangeAction::Pause => EventKind::Paused,
            ChangeAction::Resume => {
                self.adopt_rollout(change);
                EventKind::Resumed
            }
            ChangeAction::Advance if stage != change.progress.stage => {
                return conflict(format!("change {} is no longer in stage {stage}", change.id));
            }
            ChangeAction::Advance => return self.request_advance(stored),
            ChangeAction::Reject | ChangeAction::Comment if comment.trim().is_empty() => {
                return invalid(format!("to {} needs a comment", action.name()));
            }
            ChangeAction::Reject => {
                self.reject_identical_changes(change);
                EventKind::Rejected
            }
            ChangeAction::Comment => EventKind::Commented,
            ChangeAction::Retry => {
                self.check_bases_unchanged(change)?;
                self.check_open_change_limit()?;
                if !change.has_current_approvals {
                    change.approvals.clear();
                }
                EventKind::Retried
            }
            ChangeAction::Rollback => EventKind::RolledBack,
            ChangeAction::Revert => return self.revert(stored),
            ChangeAction::Delete => {
                self.cx.revision += 1;
                self.configs.changes.remove(namespace, target.id, self.cx);
                return Ok(());
            }
        };
        self.record_transition(stored, kind, Reason::User);
        Ok(())
    }

    /// Ties a rollout to this cluster. The baselines of a restored one describe other clients.
    fn adopt_rollout(&self, change: &mut Change) {
        let progress = &mut change.progress;
        if self.request.cluster != 0 && progress.cluster != self.request.cluster {
            progress.cluster = self.request.cluster;
            progress.baselines.clear();
        }
    }

    fn request_advance(&mut self, mut stored: StoredChange) -> CheckResult {
        let is_bypass = self.review(&stored.change).requires_stages();
        if is_bypass && self.request.comment.trim().is_empty() {
            return invalid(
                "skipping a required stage is a bypass, and needs a comment with its reason",
            );
        }

        self.adopt_rollout(&mut stored.change);
        let reason = if is_bypass { Reason::Bypass } else { Reason::User };
        self.record_transition(stored, EventKind::AdvanceRequested, reason);
        Ok(())
    }

    /// Rejects the rolled-back changes with the digest of `change`, so that none can be retried.
    fn reject_identical_changes(&mut self, change: &Change) {
        let all = self.configs.changes.table.in_namespace(&self.request.namespace);
        let identical = all.filter(|stored| {
            let other = &stored.change;
            other.state == ChangeState::RolledBack
                && other.digest == change.digest
                && other.id != change.id
        });
        for stored in identical.map(|it| StoredChange::clone(it)).collect::<Vec<_>>() {
            self.record_transition(stored, EventKind::Rejected, Reason::User);
        }
    }

    /// Records a change's state transition, and adds or removes its rollout's gray releases.
    fn record_transition(&mut self, mut stored: StoredChange, kind: EventKind, reason: Reason) {
        stored.change.transition(kind, self.transition_cause(reason));
        match kind {
            EventKind::Started | EventKind::StageStarted => {
                self.configs.put_rollout_variants(&stored, self.request.at_ms, self.cx);
            }
            EventKind::Completed | EventKind::RolledBack | EventKind::Rejected => {
                self.configs.remove_rollout_variants(&stored.change, self.cx);
            }
            _ => {}
        }
        self.modified.push(stored);
    }

    fn publish_change(&mut self, mut stored: StoredChange) -> CheckResult {
        let rollouts: Vec<_> = self.changes().filter(|it| it.state.in_rollout()).collect();
        if let Some(other) = rollouts.iter().find(|other| other.overlaps(&stored.change)) {
            return conflict(format!("change {} is rolling out one of these configs", other.id));
        }
        if stored.change.plan.is_none() {
            return self.complete_change(stored, Reason::User);
        }
        check_limit(rollouts.len() + 1, ROLLOUTS_MAX, "rollouts per namespace")?;
        self.configs.check_batch(&decode(&stored.batch)?)?;

        self.adopt_rollout(&mut stored.change);
        stored.change.has_current_approvals = self.request.cluster != 0;
        self.record_transition(stored, EventKind::Started, Reason::User);
        Ok(())
    }

    fn complete_change(&mut self, mut stored: StoredChange, reason: Reason) -> CheckResult {
        let ChangeRequest { at_ms, namespace, .. } = self.request;
        self.check_bases_unchanged(&stored.change)?;
        let bases: Vec<_> =
            stored.change.configs().map(|name| self.configs.formal_variant(name)).collect();
        contents::merge_attributes(&mut stored, &bases);
        let batch = contents::batch_to_apply(&stored, *at_ms, &self.configs.history);
        let reply = self.configs.apply_batch(&decode(&batch)?, self.cx);
        if matches!(reply, CommandReply::Rejected(_)) {
            return Err(reply);
        }
        let (names, writer) = (stored.change.configs().collect(), Some(stored.change.id));
        self.modified.extend(
            self.configs.invalidate_pending_changes(namespace, &names, writer, *at_ms, self.cx),
        );
        self.record_transition(stored, EventKind::Completed, reason);
        Ok(())
    }

    /// Creates a change that undoes `original`. It needs no approval if no later change has touched
    /// any config of `original`.
    fn revert(&mut self, original: StoredChange) -> CheckResult {
        let StoredChange { change: original, batch, undo } = original;

        if let Some(revert) = self.configs.changes.table.reverted_by(&original) {
            return conflict(format!("change {revert} already reverts change {}", original.id));
        }
        let mut change = Change {
            digest: contents::revert_digest(&original.digest),
            items: contents::items(&undo).map(contents::summarize_item).collect(),
            reverts: Some(original.id),
            ..self.new_change()
        };
        if change.comment.is_empty() {
            change.comment = format!("Revert change {}", original.id);
        }
        change.transition(EventKind::Created, self.transition_cause(Reason::User));
        let later = || self.changes().filter(|it| it.revision() > original.revision());
        let is_latest = self.configs.stale_item(&change).is_none()
            && !later().any(|it| it.state == ChangeState::Completed && it.overlaps(&original));

        // Undoing a revert would republish rejected content, so it needs a new approval.
        let needs_review = original.reverts.is_some()
            && self.configs.changes.table.review(&change).approvals_missing() > 0;
        let mut stored = StoredChange { change, batch: undo, undo: batch };
        if is_latest && !needs_review {
            return self.complete_change(stored, Reason::User);
        }

        let required = self.review(&stored.change).unmet_minimum_plan();
        let stages = required.map(|policy| policy.minimum_stages.clone());
        stored.change.plan = stages.map(|stages| Plan { stages, ..Plan::default() });
        self.check_open_change_limit().map(|()| self.modified.push(stored))
    }

    fn apply_rollout_step(&mut self, id: u64, revision: u64, step: &Step) -> CheckResult {
        let mut stored = self.find_change(id)?;
        if stored.change.revision() != revision || !stored.change.state.in_rollout() {
            return conflict(format!("change {id} is no longer at revision {revision}"));
        }
        if let Some(record) = &self.request.extras.gate {
            stored.change.extras.gate = Some(record.clone());
        }
        if let Some(known) = &self.request.extras.known_problems {
            stored.change.extras.known_problems = Some(known.clone());
        }
        let dated = |it: &Evidence| Evidence { at_ms: self.request.at_ms, ..it.clone() };
        stored.change.extras.evidence.extend(self.request.extras.evidence.iter().map(dated));

        // Requiring a check is no event, so the leader may have chosen the step before that.
        if step.ends_stage()
            && stored.change.awaits_check()
            && !stored.change.progress.is_advance_requested
        {
            return conflict(format!("the check of change {id} has not passed"));
        }

        let progress = &mut stored.change.progress;
        let passed = if progress.is_advance_requested { Reason::User } else { Reason::GatesPassed };
        let (kind, reason) = match step {
            Step::StartStage { threshold, baseline } => {
                progress.stage = progress.stage.saturating_add(1);
                progress.address_threshold = progress.address_threshold.max(*threshold);
                progress.address_baseline = baseline.clone();
                (EventKind::StageStarted, passed)
            }
            Step::Select { selection, baselines, starts_stage } => {
                let previous = progress.selection.replace(selection.clone());
                progress.baselines = baselines.clone();
                progress.address_baseline = Default::default();
                progress.cluster = self.request.cluster;
                if !starts_stage {
                    // This is no transition, and has no event: a deployment causes many.
                    if previous.as_ref() != Some(selection) {
                        self.configs.put_rollout_variants(&stored, self.request.at_ms, self.cx);
                    }
                    self.modified.push(stored);
                    return Ok(());
                }
                progress.stage = progress.stage.saturating_add(1);
                (EventKind::StageStarted, passed)
            }
            Step::Complete => return self.complete_change(stored, passed),
            Step::Pause { reason } => (EventKind::Paused, *reason),
            Step::Resume => (EventKind::Resumed, Reason::GatesPassed),
            Step::RollBack => (EventKind::RolledBack, Reason::InstancesLost),
            Step::RollBackOnCondition => (EventKind::RolledBack, Reason::ConditionViolated),
        };
        self.record_transition(stored, kind, reason);
        Ok(())
    }
}
