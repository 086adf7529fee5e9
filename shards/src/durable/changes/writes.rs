//! How direct config writes interact with reviewed changes: policies, rollouts and stale drafts.

use crate::auth::api_token::USER_PREFIX;
use crate::config::change::check::CheckState;
use crate::config::change::finding::Finding;
use crate::config::change::limits::EVENTS_MAX;
use crate::config::change::record::GateRecord;
use crate::config::change::table::{ChangeTable, StoredChange};
use crate::config::change::{
    Actor, Change, ChangeEvent, ChangeItem, ChangeState, EventKind, Reason, RolloutProgress,
};
use crate::config::entry::{self, Entry, Gray, Variant, VariantParams};
use crate::config::gray::{Rule, RuleKind};
use crate::durable::answer::CommandReply;
use crate::durable::changes::contents;
use crate::durable::command::{Command, Publish};
use crate::durable::configs::Configs;
use crate::durable::identity::change::IdentityChange;
use crate::durable::kind::ApplyContext;
use crate::durable::{Table, record};
use crate::key::{ConfigKey, ConfigName};
use nacre_proto::code::Code;
use std::collections::BTreeSet;
use std::sync::Arc;

#[derive(Clone, Copy)]
pub(super) struct TransitionCause<'a> {
    pub at_ms: u64,
    pub user: &'a str,
    pub reason: Reason,
    pub text: &'a str,
    pub finding: Option<&'a Finding>,
}

impl Change {
    pub(super) fn transition(&mut self, kind: EventKind, cause: TransitionCause<'_>) {
        use EventKind::*;
        self.state = match kind {
            Commented | CheckStarted | CheckPassed | CheckFailed => {
                return self.record_event(kind, cause);
            }
            Created | Edited | Approved | ApprovalsVoided | Retried => ChangeState::Draft,
            Started | StageStarted | Resumed | AdvanceRequested => ChangeState::RollingOut,
            Paused => ChangeState::Paused,
            Completed => ChangeState::Completed,
            Withdrawn => ChangeState::Withdrawn,
            RolledBack => ChangeState::RolledBack,
            Rejected => ChangeState::Rejected,
        };

        self.progress.pause_reason = (kind == Paused).then_some(cause.reason);
        self.progress.is_advance_requested = kind == AdvanceRequested;
        if !self.state.in_rollout() {
            let stage = if kind == Retried { 0 } else { self.progress.stage };
            self.progress = RolloutProgress { stage, ..RolloutProgress::default() };

            let record = self.extras.gate.take().filter(|_| kind != Retried);
            self.extras.gate = record.map(|it| GateRecord {
                failed_applications: it.failed_applications,
                ..GateRecord::default()
            });

            // No runner and no result carries over to a retry.
            self.extras.check = self.extras.check.as_ref().map(|_| CheckState::default());
            self.extras.known_problems = None;
        }
        if kind == Retried {
            self.extras.evidence.clear();
        }
        if matches!(kind, Edited | ApprovalsVoided) {
            self.approvals.clear();
        }
        self.record_event(kind, cause);
    }

    fn record_event(&mut self, kind: EventKind, cause: TransitionCause<'_>) {
        if self.events.len() >= EVENTS_MAX {
            self.events.remove(1);
        }
        self.events.push(ChangeEvent {
            revision: 0,
            at_ms: cause.at_ms,
            user: cause.user.to_owned(),
            kind,
            stage: self.progress.stage,
            reason: cause.reason,
            text: cause.text.to_owned(),
            finding: cause.finding.cloned(),
        });
    }
}

impl<'a> Command<'a> {
    /// The config name, time and authenticated user, if this is a single publish or deletion.
    pub fn single_write_details(&self) -> Option<(ConfigName<'a>, u64, &'a str)> {
        match self {
            Self::Publish(it) if it.is_author_verified => {
                Some((it.name, it.at_ms, it.details.source_user))
            }
            Self::Publish(it) => Some((it.name, it.at_ms, "")),
            Self::Remove(it) => Some((it.name, it.at_ms, it.source_user)),
            _ => None,
        }
    }
}

impl ChangeTable {
    /// Rejects a direct write of a config that requires approval.
    pub(in crate::durable) fn check_write(&self, write: &Command<'_>) -> Result<(), CommandReply> {
        let Some((name, _, user)) = write.single_write_details() else { return Ok(()) };
        let Some(policy) = self.policies_covering(name).find(|it| !it.exempts(user)) else {
            return Ok(());
        };
        let ConfigName { data_id, group, namespace } = name;
        let text = format!(
            "{group}/{data_id} in namespace {namespace} requires approval by policy {}: propose a \
             change instead",
            policy.name
        );
        Err(CommandReply::rejected(Code::ApprovalRequired, text))
    }
}

impl Configs {
    /// Calls `write` to apply an unreviewed config write, unless an approval policy forbids it.
    pub(in crate::durable) fn write_directly(
        &mut self,
        command: &Command<'_>,
        namespace: &str,
        cx: &mut ApplyContext,
        write: &dyn Fn(&mut Self, &mut ApplyContext) -> CommandReply,
    ) -> CommandReply {
        if !self.changes.table.namespaces.contains_key(namespace) {
            return write(self, cx);
        }
        let (mut names, mut at_ms) = (BTreeSet::new(), 0);
        for single in command.unbatch() {
            let Some((name, time, _)) = single.single_write_details() else { continue };
            // Only the AI registry writes without history; approval policies skip its configs.
            let is_user_config = self.entries.get(name).is_some_and(|it| it.class().is_user());
            if (single.keeps_history() || is_user_config)
                && let Err(rejection) = self.changes.table.check_write(&single)
            {
                return rejection;
            }
            let is_gray = match single {
                Command::Remove(remove) => !remove.gray.trim().is_empty(),
                _ => matches!(single, Command::Publish(Publish { gray: Some(_), .. })),
            };
            names.extend((!is_gray).then_some(name));
            at_ms = time;
        }
        if let rejection @ CommandReply::Rejected(_) = write(self, cx) {
            return rejection;
        }
        let stale = self.invalidate_pending_changes(namespace, &names, None, at_ms, cx);
        self.changes.commit(stale, cx);
        cx.done_reply()
    }

    /// After a write of the configs `names`, ends their rollouts and revokes the approvals of
    /// drafts based on the old content. `writer` is the ID of the change that made the write.
    pub(super) fn invalidate_pending_changes(
        &mut self,
        namespace: &str,
        names: &BTreeSet<ConfigName<'_>>,
        writer: Option<u64>,
        at_ms: u64,
        cx: &mut ApplyContext,
    ) -> Vec<StoredChange> {
        let is_affected = |change: &Change| {
            let has_approvals = change.state == ChangeState::Draft && !change.approvals.is_empty();
            (has_approvals || change.state.in_rollout())
                && Some(change.id) != writer
                && change.configs().any(|name| names.contains(&name))
        };
        let all = self.changes.table.in_namespace(namespace);
        let affected: Vec<_> = all.filter(|it| is_affected(&it.change)).cloned().collect();
        let mut modified = Vec::new();
        for stored in affected {
            // Republishing the old content also ends a rollout, since the writer wants it served.
            let change = &stored.change;
            let written =
                change.items.iter().find(|item| names.contains(&change.config_name(item)));
            let item = if change.state.in_rollout() { written } else { self.stale_item(change) };
            let Some(item) = item else { continue };
            let text = &format!("another writer has published or deleted {}", item.label());
            let mut stored = StoredChange::clone(&stored);
            let kind = match stored.change.state {
                ChangeState::Draft => EventKind::ApprovalsVoided,
                _ => EventKind::RolledBack,
            };
            let cause = TransitionCause {
                at_ms,
                user: "",
                reason: Reason::BaseChanged,
                text,
                finding: None,
            };
            stored.change.transition(kind, cause);
            self.remove_rollout_variants(&stored.change, cx);
            modified.push(stored);
        }
        modified
    }

    /// Revokes the approvals of each draft with an approver whose access `command` has removed.
    /// A change that is rolling out or was rolled back then needs new approvals for a retry.
    pub(in crate::durable) fn void_revoked_approvals(
        &mut self,
        command: &Command<'_>,
        cx: &mut ApplyContext,
    ) {
        let is_removed = |approver: &Actor| match *command {
            Command::Identity(IdentityChange::DeleteUser { name }) => approver.user == name,
            Command::Identity(IdentityChange::RemoveRole { role, user }) => {
                ["", &approver.user].contains(&user) && approver.roles.iter().any(|it| it == role)
            }
            Command::Identity(IdentityChange::SetAdministrator { name, is_administrator }) => {
                !is_administrator && approver.user == name
            }
            Command::RevokeToken { name } => approver.user.strip_prefix(USER_PREFIX) == Some(name),
            _ => false,
        };
        let drafts = self.changes.table.all().filter(|it| it.change.state == ChangeState::Draft);
        let voided = drafts.filter_map(|stored| {
            let approval = stored.change.approvals.iter().find(|it| is_removed(&it.approver))?;
            let text = &format!("{} can no longer approve", approval.approver.user);
            // Reuse the last event's time, because user and role commands carry no timestamp.
            let at_ms = stored.change.events.last()?.at_ms;
            let mut stored = StoredChange::clone(stored);
            let cause = TransitionCause {
                at_ms,
                user: "",
                reason: Reason::ApproverRemoved,
                text,
                finding: None,
            };
            stored.change.transition(EventKind::ApprovalsVoided, cause);
            Some(stored)
        });

        let retriable = self.changes.table.all().filter(|stored| {
            let Change { state, approvals, has_current_approvals, .. } = &stored.change;
            (state.in_rollout() || *state == ChangeState::RolledBack)
                && *has_current_approvals
                && approvals.iter().any(|approval| is_removed(&approval.approver))
        });
        let outdated = retriable.map(|stored| {
            let mut stored = StoredChange::clone(stored);
            stored.change.has_current_approvals = false;
            stored
        });
        self.changes.commit(voided.chain(outdated).collect(), cx);
    }

    pub(super) fn formal_variant(&self, name: ConfigName<'_>) -> Option<&Variant> {
        self.entries.get(name)?.formal.as_ref()
    }

    /// The first item of `change` whose config has been modified since the draft was saved.
    pub(super) fn stale_item<'c>(&self, change: &'c Change) -> Option<&'c ChangeItem> {
        let md5 = |item| self.formal_variant(change.config_name(item)).map(|formal| formal.md5);
        change.items.iter().find(|item| md5(item) != item.base)
    }

    /// Stores the staged contents as gray variants for the clients that the rollout has selected.
    pub(super) fn put_rollout_variants(
        &mut self,
        stored: &StoredChange,
        at_ms: u64,
        cx: &mut ApplyContext,
    ) {
        let change = &stored.change;
        let expression = &change.rule_expression();
        let rule = Rule { kind: RuleKind::Rollout, expression, priority: i32::MIN };
        let name = variant_name(change);
        let staged: BTreeSet<_> =
            change.staged_items().map(|(_, item)| change.config_name(item)).collect();

        for publish in contents::publish_commands(&stored.batch) {
            if !staged.contains(&publish.name) {
                continue;
            }
            // An override has only this variant, so other clients keep the linked config.
            let old = self.entries.get(publish.name).cloned().unwrap_or_else(|| {
                let key = ConfigKey::from_valid(publish.name);
                Arc::new(Entry { key, formal: None, grays: [].into() })
            });
            let current = old.gray(&name).map(|gray| &gray.variant);
            let base = old.formal.as_ref().or(current);

            let started_ms = current.map_or(at_ms, |variant| variant.modified_ms);
            let draft = VariantParams {
                content: publish.content,
                md5: publish.md5,
                id: base.map_or(cx.revision + 1, |base| base.id),
                created_ms: base.map_or(at_ms, |base| base.created_ms),
                modified_ms: started_ms.max(base.map_or(0, |base| base.modified_ms)),
                details: publish.details,
            };
            cx.records.push(record::gray(publish.name, &name, rule, &draft));
            self.set_rollout_gray(&old, Some(Gray::new(&name, rule, &draft)), cx);
        }
    }

    pub(super) fn remove_rollout_variants(&mut self, change: &Change, cx: &mut ApplyContext) {
        let variant = variant_name(change);
        for name in change.configs() {
            let entry = self.entries.get(name).filter(|entry| entry.gray(&variant).is_some());
            let Some(old) = entry.cloned() else { continue };
            cx.records.push(record::delete_record(Table::Gray, record::gray_key(name, &variant)));
            self.set_rollout_gray(&old, None, cx);
        }
    }

    fn set_rollout_gray(&mut self, old: &Entry, rollout: Option<Gray>, cx: &mut ApplyContext) {
        let mut grays: Vec<_> = old.gray_releases().iter().cloned().chain(rollout).collect();
        entry::sort_grays(&mut grays);
        let entry = Entry { key: old.key.clone(), formal: old.formal.clone(), grays: grays.into() };
        self.upsert(entry, old.formal.is_some(), true, cx);
    }
}

/// The name of a rollout's gray variant. It contains a slash, which is illegal in a gray release's
/// name, so no request can replace the variant.
fn variant_name(change: &Change) -> String {
    format!("change/{}", change.id)
}
