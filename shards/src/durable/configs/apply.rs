//! Commands that publish and remove configs (`config.md` 3, 8, 11, 12).

use crate::config::class::is_internal_group;
use crate::config::details::Details;
use crate::config::entry;
use crate::config::entry::{Draft, Entry, Gray, Variant};
use crate::config::gray::TAG_PREFIX;
use crate::config::rules::Limits;
use crate::durable::answer::Answer;
use crate::durable::batch::{self, Batch};
use crate::durable::capacity::{self, Counts};
use crate::durable::command::{GrayDraft, Publish, Remove};
use crate::durable::configs::{Author, Configs, Removal, Touched};
use crate::durable::history::{Operation, Row};
use crate::durable::kind::Context;
use crate::durable::{Table, record, version};
use crate::key::{ConfigKey, ConfigName};
use nacre_proto::code::Code;

/// The attribution and limits of a history row.
#[derive(Clone, Copy)]
struct By<'a> {
    at_ms: u64,
    user: &'a str,
    ip: &'a str,
    comment: &'a str,
    limits: &'a Limits,
}

impl Configs {
    pub(super) fn publish_config(&mut self, publish: &Publish<'_>, cx: &mut Context) -> Answer {
        let there = self.entries.get(publish.name).cloned();
        let there = there.as_deref();
        if let Err(refused) = self.check_publish(publish, there) {
            return refused;
        }
        cx.revision += 1;
        let Details { source_user: user, source_ip: ip, .. } = publish.details;
        let by = By {
            at_ms: publish.at_ms,
            user,
            ip,
            comment: publish.comment,
            limits: &publish.limits,
        };
        match &publish.gray {
            None => self.publish_formal(publish, there, by, cx),
            Some(gray) => self.publish_gray(publish, gray, there, by, cx),
        }
        cx.done()
    }

    /// Checks everything first, so that no write can fail.
    pub(super) fn apply_batch(&mut self, batch: &Batch<'_>, cx: &mut Context) -> Answer {
        let current = |name: ConfigName<'_>| Some(self.entries.get(name)?.formal.as_ref()?.md5);
        let counts =
            Counts { total: self.census.total, of_namespace: self.census.of(batch.namespace) };
        let checked = batch
            .check_bases(&current)
            .and_then(|()| batch.check_capacity(&self.capacities, counts, batch.net_creations()));
        if let Err(refused) = checked {
            return refused;
        }
        if let Some(apply) = batch.apply {
            if let Err(refused) = self.applies.check(batch.namespace, batch.source, apply) {
                return refused;
            }
            self.applies.record(batch.namespace, batch.source, apply, cx);
        }
        for item in batch.items() {
            let (answer, md5, claims) = match item.operation {
                batch::Operation::Publish(mut publish) => {
                    // A quota may be exceeded until a later item has deleted its config.
                    publish.limits.quotas = None;
                    (self.publish_config(&publish, cx), Some(publish.md5), true)
                }
                batch::Operation::Remove(remove) => (self.remove(&remove, cx), None, true),
                batch::Operation::Keep { claims, .. } => (cx.done(), item.base, claims),
            };
            debug_assert!(matches!(answer, Answer::Done { .. }), "{answer:?}");
            if !batch.source.is_empty() {
                self.baselines.record(item.name(), batch.source, md5, claims, cx);
            }
        }
        cx.done()
    }

    /// Checks that depend on the replicated state: CAS, the number of gray variants, capacity.
    fn check_publish(&self, publish: &Publish<'_>, entry: Option<&Entry>) -> Result<(), Answer> {
        let formal = entry.and_then(|entry| entry.formal.as_ref());
        let cas = Some(publish.cas_md5).filter(|md5| !md5.trim().is_empty());
        // If there is no config, any md5 is accepted (`config.md` 18).
        let differs = |there: Option<&Variant>| {
            cas.is_some_and(|cas| there.is_some_and(|there| !there.md5.is(cas)))
        };
        let Some(draft) = &publish.gray else {
            if differs(formal) {
                let text = "Cas publish fail, server md5 may have changed.";
                return Err(Answer::refused(Code::ResourceConflict, text));
            }
            let (total, of_namespace) = (self.census.total, self.census.of(publish.name.namespace));
            let counts = formal.is_none().then_some(Counts { total, of_namespace });
            return capacity::check(&self.capacities, publish, counts);
        };
        let grays = entry.map_or(&[][..], |entry| &entry.grays);
        let there = grays.iter().find(|gray| *gray.name == *draft.name);
        if differs(there.map(|gray| &gray.variant)) {
            let text = "Cas publish gray config fail, server md5 may have changed.";
            return Err(Answer::refused(Code::ResourceConflict, text));
        }
        let max = publish.limits.grays_max;
        if there.is_none() && grays.len() >= max as usize {
            let text = format!("gray config version is over max count :{max}");
            return Err(Answer::refused(Code::GrayOverMaxVersion, text));
        }
        Ok(())
    }

    fn publish_formal(
        &mut self,
        publish: &Publish<'_>,
        there: Option<&Entry>,
        by: By<'_>,
        cx: &mut Context,
    ) {
        let old = there.and_then(|there| there.formal.as_ref());
        let key = key_of(there, publish.name);
        let draft = draft(publish, old, cx.revision);
        let told = old.is_none_or(|old| old.md5 != publish.md5);
        match old {
            Some(old) => self.remember(Operation::Update, &key, None, old, by, cx),
            None => {
                let row = Row {
                    operation: Operation::Insert,
                    at_ms: by.at_ms,
                    name: publish.name,
                    source_user: by.user,
                    source_ip: by.ip,
                    comment: by.comment,
                    gray: None,
                    draft: Draft { id: 0, ..draft },
                };
                self.write_row(&row, &key, by.limits, cx);
                self.census.appeared(publish.name.namespace);
            }
        }
        cx.records.push(record::config(publish.name, &draft));
        let formal = Some(Variant::new(&draft, None));
        let grays = there.map_or_else(Default::default, |there| there.grays.clone());
        self.put(Entry { key, formal, grays }, old.is_some(), told, cx);
    }

    fn publish_gray(
        &mut self,
        publish: &Publish<'_>,
        gray: &GrayDraft<'_>,
        there: Option<&Entry>,
        by: By<'_>,
        cx: &mut Context,
    ) {
        let key = key_of(there, publish.name);
        let mut grays = there.map_or_else(Vec::new, |there| there.grays.to_vec());
        let at = grays.iter().position(|known| *known.name == *gray.name);
        let old = at.map(|at| grays.swap_remove(at));
        let draft = draft(publish, old.as_ref().map(|old| &old.variant), cx.revision);
        let same = |old: &Gray| old.variant.md5 == publish.md5 && old.rule() == gray.rule;
        let told = !old.as_ref().is_some_and(same);
        match &old {
            Some(old) => {
                self.remember(Operation::Update, &key, Some(old), &old.variant, by, cx);
            }
            None => {
                let row = Row {
                    operation: Operation::Insert,
                    at_ms: by.at_ms,
                    name: publish.name,
                    source_user: by.user,
                    source_ip: by.ip,
                    comment: by.comment,
                    gray: Some((gray.name, gray.rule)),
                    draft: Draft { id: 0, ..draft },
                };
                self.write_row(&row, &key, by.limits, cx);
            }
        }
        cx.records.push(record::gray(publish.name, gray.name, gray.rule, &draft));
        grays.push(Gray::new(gray.name, gray.rule, &draft));
        entry::sort(&mut grays);
        let formal = there.and_then(|there| there.formal.clone());
        let existed = formal.is_some();
        self.put(Entry { key, formal, grays: grays.into() }, existed, told, cx);
    }

    /// Removing a config that does not exist succeeds and changes nothing.
    pub(super) fn remove(&mut self, remove: &Remove<'_>, cx: &mut Context) -> Answer {
        let Some(there) = self.entries.get(remove.name).cloned() else { return cx.done() };
        let key = &there.key;
        let (mut formal, mut grays) = (there.formal.clone(), there.grays.to_vec());
        let by = By {
            at_ms: remove.at_ms,
            user: remove.source_user,
            ip: remove.source_ip,
            comment: "",
            limits: &remove.limits,
        };
        let mut removed = "";
        if remove.gray.trim().is_empty() {
            let Some(old) = formal.take() else { return cx.done() };
            cx.revision += 1;
            self.remember(Operation::Delete, key, None, &old, by, cx);
            cx.records.push(record::gone(Table::Config, record::config_key(remove.name)));
            self.census.vanished(remove.name.namespace);
        } else {
            // Nacos uses the tag as the variant's name. Both are accepted (`config.md` 18).
            let of_tag = |gray: &Gray| gray.name.strip_prefix(TAG_PREFIX) == Some(remove.gray);
            let exact = grays.iter().position(|gray| *gray.name == *remove.gray);
            let at = exact.or_else(|| grays.iter().position(of_tag));
            let Some(at) = at else { return cx.done() };
            removed = &there.grays[at].name;
            let old = grays.remove(at);
            cx.revision += 1;
            self.remember(Operation::Delete, key, Some(&old), &old.variant, by, cx);
            let key = record::gray_key(remove.name, &old.name);
            cx.records.push(record::gone(Table::Gray, key));
        }
        self.removals.extend((!is_internal_group(remove.name.group)).then(|| Removal {
            key: key.clone(),
            gray: removed.into(),
            at_ms: by.at_ms,
            author: Author { user: by.user.into(), ip: by.ip.into() },
        }));
        let entry = Entry { key: key.clone(), formal, grays: grays.into() };
        self.put(entry, there.formal.is_some(), true, cx);
        cx.done()
    }

    /// Writes a history row with the content that an update or removal replaces.
    fn remember(
        &mut self,
        operation: Operation,
        key: &ConfigKey,
        gray: Option<&Gray>,
        old: &Variant,
        by: By<'_>,
        cx: &mut Context,
    ) {
        let content = old.content();
        let row = Row {
            operation,
            at_ms: by.at_ms,
            name: key.name(),
            source_user: by.user,
            source_ip: by.ip,
            comment: by.comment,
            gray: gray.map(|gray| (&*gray.name, gray.rule())),
            draft: Draft {
                content: &content,
                md5: old.md5,
                id: old.id,
                created_ms: old.created_ms,
                modified_ms: old.modified_ms,
                details: old.details(),
            },
        };
        self.write_row(&row, key, by.limits, cx);
    }

    fn write_row(&mut self, row: &Row<'_>, key: &ConfigKey, limits: &Limits, cx: &mut Context) {
        if limits.history_entries_max == Limits::NO_HISTORY
            && cx.cluster_version >= version::NO_HISTORY
        {
            // The row of an insert takes its content from the next one, so there must be no gap.
            return self.history.remove_all(key, &mut cx.records);
        }
        let number = cx.revision;
        let (record, past, weight) = record::history(number, row);
        cx.records.push(record);
        cx.records.extend(past);
        self.history.account_to(cx.tables.budget().usage());
        let config = self.history.add(number, row.at_ms, weight, key);
        let Limits { history_entries_max, history_bytes_max, .. } = *limits;
        self.history.bound(config, history_entries_max, history_bytes_max, &mut cx.records);
    }

    /// `existed`: whether the formal config existed before.
    pub fn put(&mut self, entry: Entry, existed: bool, told: bool, cx: &mut Context) {
        self.touched.push(Touched { key: entry.key.clone(), existed, told });
        self.store(entry, cx);
    }
}

/// The new data of the config. Its modification time never decreases, even if the proposers' clocks
/// differ.
fn draft<'a>(publish: &Publish<'a>, old: Option<&Variant>, revision: u64) -> Draft<'a> {
    Draft {
        content: publish.content,
        md5: publish.md5,
        id: old.map_or(revision, |old| old.id),
        created_ms: old.map_or(publish.at_ms, |old| old.created_ms),
        modified_ms: old.map_or(0, |old| old.modified_ms).max(publish.at_ms),
        details: publish.details,
    }
}

/// The key of the entry, or a new one if there is no entry.
fn key_of(there: Option<&Entry>, name: ConfigName<'_>) -> ConfigKey {
    there.map_or_else(|| ConfigKey::from_valid(name), |there| there.key.clone())
}
