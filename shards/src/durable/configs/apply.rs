//! Commands that publish and remove configs (`config.md` 3, 8, 11, 12).

use crate::config::class::is_internal_group;
use crate::config::details::Details;
use crate::config::entry;
use crate::config::entry::{Entry, Gray, Variant, VariantParams};
use crate::config::gray::{Rule, TAG_PREFIX};
use crate::config::rules::Limits;
use crate::config::sharing::sites::MIRROR_SOURCE;
use crate::durable::answer::CommandReply;
use crate::durable::batch::{self, Batch};
use crate::durable::capacity::{self, ConfigCounts};
use crate::durable::command::{Command, GrayDraft, Publish, Remove};
use crate::durable::configs::{Author, Configs, DirtyConfig, Removal};
use crate::durable::history::{NewRow, Operation, Row, RowKind};
use crate::durable::kind::{ApplyContext, StateScope};
use crate::durable::{Table, record, version};
use crate::key::{ConfigKey, ConfigName};
use nacre_proto::code::Code;

#[derive(Clone, Copy)]
struct HistoryWriteInfo<'a> {
    at_ms: u64,
    user: &'a str,
    ip: &'a str,
    comment: &'a str,
    limits: &'a Limits,
    kind: RowKind,
}

impl<'a> HistoryWriteInfo<'a> {
    fn row(
        self,
        operation: Operation,
        name: ConfigName<'a>,
        gray: Option<(&'a str, Rule<'a>)>,
        draft: VariantParams<'a>,
    ) -> Row<'a> {
        let Self { at_ms, user: source_user, ip: source_ip, comment, .. } = self;
        Row { operation, at_ms, name, source_user, source_ip, comment, gray, draft }
    }
}

/// An external database gets a row for every write, because other servers detect changes by them.
fn omits_history(limits: &Limits, cx: &ApplyContext) -> bool {
    limits.history_entries_max == Limits::NO_HISTORY && cx.scope != StateScope::Database
}

impl Configs {
    pub(super) fn publish_config(
        &mut self,
        publish: &Publish<'_>,
        cx: &mut ApplyContext,
    ) -> CommandReply {
        let current = self.entries.get(publish.name).cloned();
        let current = current.as_deref();
        if let Err(rejection) = self.check_publish(publish, current) {
            return rejection;
        }
        cx.revision += 1;
        let Details { source_user: user, source_ip: ip, .. } = publish.details;
        let info = HistoryWriteInfo {
            at_ms: publish.at_ms,
            user,
            ip,
            comment: publish.comment,
            limits: &publish.limits,
            kind: self.row_kind(publish, current),
        };
        match &publish.gray {
            None => self.publish_formal(publish, current, info, cx),
            Some(gray) => self.publish_gray(publish, gray, current, info, cx),
        }
        cx.done_reply()
    }

    fn row_kind(&self, publish: &Publish<'_>, current: Option<&Entry>) -> RowKind {
        let replaced = current.and_then(|entry| match &publish.gray {
            None => entry.formal.as_ref().map(|formal| (formal, None)),
            Some(draft) => entry.gray(draft.name).map(|gray| (&gray.variant, Some(gray.rule()))),
        });
        let Some((old, old_rule)) = replaced else {
            return if publish.gray.is_some() { RowKind::Gray } else { RowKind::Creation };
        };

        let new_rule = publish.gray.map(|gray| gray.rule);
        RowKind::from_update(
            self.history.fingerprint(old.md5, old_rule, old.details()),
            self.history.fingerprint(publish.md5, new_rule, publish.details),
        )
    }

    pub fn check_batch(&self, batch: &Batch<'_>) -> Result<(), CommandReply> {
        batch.check_base_md5s(&|name| Some(self.entries.get(name)?.formal.as_ref()?.md5))?;
        let counts = ConfigCounts {
            total: self.counts.total,
            in_namespace: self.counts.get(batch.namespace),
        };
        batch.check_capacity(&self.capacities, counts, batch.net_config_count_change())
    }

    /// Logs the batch in the apply log of its source (e.g. Git). Fails if a newer apply is logged.
    pub fn append_to_apply_log(
        &mut self,
        batch: &Batch<'_>,
        cx: &mut ApplyContext,
    ) -> Result<(), CommandReply> {
        let Some(apply) = batch.apply else { return Ok(()) };
        self.applies.check_no_newer_apply(batch.namespace, batch.source, apply)?;
        self.applies.append(batch.namespace, batch.source, apply, cx);
        Ok(())
    }

    /// Applies a batch atomically: all checks run first, so that no write can fail.
    pub fn apply_batch(&mut self, batch: &Batch<'_>, cx: &mut ApplyContext) -> CommandReply {
        if let Err(rejection) =
            self.check_batch(batch).and_then(|()| self.append_to_apply_log(batch, cx))
        {
            return rejection;
        }
        // They go first, because the items' revisions are derived from that of the reply.
        if cx.version >= version::WHOLE_DELETIONS {
            self.end_gray_releases(batch, cx);
        }
        for item in batch.items() {
            let (reply, md5, claims) = match item.operation {
                batch::ItemOperation::Publish(mut publish) => {
                    // Skip the quotas here: a later item of the batch may free up the excess.
                    publish.limits.quotas = None;
                    (self.publish_config(&publish, cx), Some(publish.md5), true)
                }
                batch::ItemOperation::Remove(remove) => (self.remove(&remove, cx), None, true),
                batch::ItemOperation::Keep { claims, .. } => (cx.done_reply(), item.base, claims),
            };
            debug_assert!(matches!(reply, CommandReply::Done { .. }), "{reply:?}");
            if !batch.source.is_empty() && batch.source != MIRROR_SOURCE {
                self.baselines.set_baseline(item.name(), batch.source, md5, claims, cx);
            }
        }
        cx.done_reply()
    }

    /// Removes the gray releases of the configs that a batch deletes.
    fn end_gray_releases(&mut self, batch: &Batch<'_>, cx: &mut ApplyContext) {
        for command in batch.commands() {
            let Command::Remove(remove) = command else { continue };
            let Some(entry) = self.entries.get(remove.name).cloned() else { continue };

            for gray in entry.gray_releases() {
                self.remove(&Remove { gray: &gray.name, ..remove }, cx);
            }
        }
    }

    /// Runs the checks that depend on the replicated state: CAS, gray variant count and capacity.
    fn check_publish(
        &self,
        publish: &Publish<'_>,
        entry: Option<&Entry>,
    ) -> Result<(), CommandReply> {
        let formal = entry.and_then(|entry| entry.formal.as_ref());
        let cas = Some(publish.cas_md5).filter(|md5| !md5.trim().is_empty());
        // The compare-and-swap accepts any MD5 if the config does not exist (`config.md` 18).
        let differs = |current: Option<&Variant>| {
            cas.is_some_and(|cas| current.is_some_and(|current| !current.md5.eq_hex(cas)))
        };
        let Some(draft) = &publish.gray else {
            if differs(formal) {
                let text = "Cas publish fail, server md5 may have changed.";
                return Err(CommandReply::rejected(Code::ResourceConflict, text));
            }
            let (total, in_namespace) =
                (self.counts.total, self.counts.get(publish.name.namespace));
            let counts = formal.is_none().then_some(ConfigCounts { total, in_namespace });
            return capacity::check_quotas(&self.capacities, publish, counts);
        };
        let grays = entry.map_or(&[][..], Entry::gray_releases);
        let current = grays.iter().find(|gray| *gray.name == *draft.name);
        if differs(current.map(|gray| &gray.variant)) {
            let text = "Cas publish gray config fail, server md5 may have changed.";
            return Err(CommandReply::rejected(Code::ResourceConflict, text));
        }
        let max = publish.limits.grays_max;
        if current.is_none() && grays.len() >= max as usize {
            let text = format!("gray config version is over max count :{max}");
            return Err(CommandReply::rejected(Code::GrayOverMaxVersion, text));
        }
        Ok(())
    }

    fn publish_formal(
        &mut self,
        publish: &Publish<'_>,
        current: Option<&Entry>,
        info: HistoryWriteInfo<'_>,
        cx: &mut ApplyContext,
    ) {
        let old = current.and_then(|current| current.formal.as_ref());
        let key = reuse_or_create_key(current, publish.name);
        let draft = new_variant_params(publish, old, cx.revision);
        let notifies = old.is_none_or(|old| old.md5 != publish.md5);
        match old {
            Some(old) => self.write_history(Operation::Update, &key, None, old, info, cx),
            None => {
                let draft = VariantParams { id: 0, ..draft };
                let row = info.row(Operation::Insert, publish.name, None, draft);
                self.write_history_row(&row, &key, info, cx);
                self.counts.increment(publish.name.namespace);
            }
        }
        cx.records.push(record::config_record(publish.name, &draft));
        let formal = Some(Variant::new(&draft, None));
        let grays = current.map_or_else(Default::default, |current| current.grays.clone());
        self.upsert(Entry { key, formal, grays }, old.is_some(), notifies, cx);
    }

    fn publish_gray(
        &mut self,
        publish: &Publish<'_>,
        gray: &GrayDraft<'_>,
        current: Option<&Entry>,
        info: HistoryWriteInfo<'_>,
        cx: &mut ApplyContext,
    ) {
        let key = reuse_or_create_key(current, publish.name);
        let mut grays = current.map_or_else(Vec::new, |current| current.grays.to_vec());
        let at = grays.iter().position(|other| *other.name == *gray.name);
        let old = at.map(|at| grays.swap_remove(at));
        let draft = new_variant_params(publish, old.as_ref().map(|old| &old.variant), cx.revision);
        let same = |old: &Gray| old.variant.md5 == publish.md5 && old.rule() == gray.rule;
        let notifies = !old.as_ref().is_some_and(same);
        match &old {
            Some(old) => {
                self.write_history(Operation::Update, &key, Some(old), &old.variant, info, cx);
            }
            None => {
                let draft = VariantParams { id: 0, ..draft };
                let row =
                    info.row(Operation::Insert, publish.name, Some((gray.name, gray.rule)), draft);
                self.write_history_row(&row, &key, info, cx);
            }
        }
        cx.records.push(record::gray(publish.name, gray.name, gray.rule, &draft));
        grays.push(Gray::new(gray.name, gray.rule, &draft));
        entry::sort_grays(&mut grays);
        let formal = current.and_then(|current| current.formal.clone());
        let existed = formal.is_some();
        self.upsert(Entry { key, formal, grays: grays.into() }, existed, notifies, cx);
    }

    /// Removes a config or one of its gray (canary) releases. Succeeds if it does not exist.
    pub(super) fn remove(&mut self, remove: &Remove<'_>, cx: &mut ApplyContext) -> CommandReply {
        let Some(current) = self.entries.get(remove.name).cloned() else { return cx.done_reply() };
        let key = &current.key;
        let (mut formal, mut grays) = (current.formal.clone(), current.grays.to_vec());
        let is_formal = remove.gray.trim().is_empty();
        let info = HistoryWriteInfo {
            at_ms: remove.at_ms,
            user: remove.source_user,
            ip: remove.source_ip,
            comment: "",
            limits: &remove.limits,
            kind: if is_formal { RowKind::Deletion } else { RowKind::Gray },
        };
        let mut removed = "";
        if is_formal {
            let Some(old) = formal.take() else { return cx.done_reply() };
            cx.revision += 1;
            self.write_history(Operation::Delete, key, None, &old, info, cx);
            cx.records.push(record::delete_record(Table::Config, record::config_key(remove.name)));
            self.counts.decrement(remove.name.namespace);
        } else {
            // Nacos names a gray release by its tag, so accept name or tag (`config.md` 18).
            let has_tag = |gray: &Gray| gray.name.strip_prefix(TAG_PREFIX) == Some(remove.gray);
            let exact = grays.iter().position(|gray| *gray.name == *remove.gray);
            let at = exact.or_else(|| grays.iter().position(has_tag));
            let Some(at) = at else { return cx.done_reply() };
            removed = &current.grays[at].name;
            let old = grays.remove(at);
            cx.revision += 1;
            self.write_history(Operation::Delete, key, Some(&old), &old.variant, info, cx);
            let key = record::gray_key(remove.name, &old.name);
            cx.records.push(record::delete_record(Table::Gray, key));
        }
        self.removals.extend((!is_internal_group(remove.name.group)).then(|| Removal {
            key: key.clone(),
            gray: removed.into(),
            at_ms: info.at_ms,
            author: Author { user: info.user.into(), ip: info.ip.into() },
        }));
        let entry = Entry { key: key.clone(), formal, grays: grays.into() };
        self.upsert(entry, current.formal.is_some(), true, cx);
        cx.done_reply()
    }

    /// Writes a history row with the content that an update or removal replaces.
    fn write_history(
        &mut self,
        operation: Operation,
        key: &ConfigKey,
        gray: Option<&Gray>,
        old: &Variant,
        info: HistoryWriteInfo<'_>,
        cx: &mut ApplyContext,
    ) {
        let content = if omits_history(info.limits, cx) { "".into() } else { old.content() };
        let draft = VariantParams {
            content: &content,
            md5: old.md5,
            id: old.id,
            created_ms: old.created_ms,
            modified_ms: old.modified_ms,
            details: old.details(),
        };
        let gray = gray.map(|gray| (&*gray.name, gray.rule()));
        let row = info.row(operation, key.name(), gray, draft);
        self.write_history_row(&row, key, info, cx);
    }

    fn write_history_row(
        &mut self,
        row: &Row<'_>,
        key: &ConfigKey,
        info: HistoryWriteInfo<'_>,
        cx: &mut ApplyContext,
    ) {
        if omits_history(info.limits, cx) {
            // Drop the config's whole history instead of leaving a gap: an insert's history row
            // stores no content and reads it from the next row.
            return self.history.remove_rows_of_config(key, &mut cx.records);
        }
        let number = cx.revision;
        let (record, content_record, size) = record::history_records(number, row);
        cx.records.push(record);
        cx.records.extend(content_record);

        let row = NewRow { key, number, at_ms: row.at_ms, size, kind: info.kind };
        self.history.set_usage_accounting(cx.tables.budget().usage());
        self.history.append(row, info.limits, &mut cx.records);
    }

    /// Stores a config entry. `existed` is whether its formal (non-gray) config existed before.
    pub fn upsert(&mut self, entry: Entry, existed: bool, notifies: bool, cx: &mut ApplyContext) {
        self.dirty.push(DirtyConfig { key: entry.key.clone(), existed, notifies });
        self.store_entry(entry, cx);
    }
}

/// Builds a config's new version. Its modification time never decreases, despite clock skew.
fn new_variant_params<'a>(
    publish: &Publish<'a>,
    old: Option<&Variant>,
    revision: u64,
) -> VariantParams<'a> {
    VariantParams {
        content: publish.content,
        md5: publish.md5,
        id: old.map_or(revision, |old| old.id),
        created_ms: old.map_or(publish.at_ms, |old| old.created_ms),
        modified_ms: old.map_or(0, |old| old.modified_ms).max(publish.at_ms),
        details: publish.details,
    }
}

fn reuse_or_create_key(current: Option<&Entry>, name: ConfigName<'_>) -> ConfigKey {
    current.map_or_else(|| ConfigKey::from_valid(name), |current| current.key.clone())
}
