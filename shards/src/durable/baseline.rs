//! Baselines: for each config, the content that a source, such as a Git directory, last applied or
//! confirmed. Only config batches write baselines, so other edits and deletions leave them intact.

use crate::budget::usage::Amount;
use crate::codec::{DecodeError, Reader};
use crate::config::md5::Md5;
use crate::durable::answer::CommandReply;
use crate::durable::applies::{ApplyLogEntry, NamespaceApplies};
use crate::durable::footprint::OBJECT_BYTES;
use crate::durable::kind::ApplyContext;
use crate::durable::{Table, record};
use crate::key::{ConfigKey, ConfigName};
use crate::limits::{APPLIES_PER_SOURCE_MAX, BASELINES_PER_CONFIG_MAX};
use bytes::Bytes;
use nacre_proto::code::Code;
use std::collections::BTreeMap;
use std::sync::Arc;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Baseline {
    pub source: Box<str>,
    pub md5: Md5,
    /// Whether this source was the last to apply the config. A config has at most one owner.
    pub is_owner: bool,
}

/// The baselines of one namespace by config, each list oldest first.
pub type NamespaceBaselines = BTreeMap<ConfigKey, Arc<[Baseline]>>;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SourceState {
    pub baselines: Arc<NamespaceBaselines>,
    pub applies: Arc<NamespaceApplies>,
}

/// Baselines by namespace. A namespace's map is shared with queries and copied on write.
#[derive(Debug, Default)]
pub(super) struct Baselines(BTreeMap<Box<str>, Arc<NamespaceBaselines>>);

/// The amount that a baseline counts against the memory budget and the storage quota.
pub(super) fn baseline_footprint(name: ConfigName<'_>, source: &str) -> Amount {
    Amount::stored(OBJECT_BYTES + name.group.len() + name.data_id.len() + source.len())
}

impl Baselines {
    pub fn in_namespace(&self, namespace: &str) -> Arc<NamespaceBaselines> {
        self.0.get(namespace).cloned().unwrap_or_default()
    }

    /// Sets a source's baseline; `None` removes it. `claims` makes the source the config's owner.
    pub fn set_baseline(
        &mut self,
        name: ConfigName<'_>,
        source: &str,
        md5: Option<Md5>,
        claims: bool,
        cx: &mut ApplyContext,
    ) {
        let key = ConfigKey::from_valid(name);
        let old = self.0.get(name.namespace).and_then(|all| all.get(&key));
        let mut all = old.map_or_else(Vec::new, |old| old.to_vec());
        let previous = all.iter().position(|it| *it.source == *source).map(|at| all.remove(at));
        if let Some(md5) = md5 {
            all.iter_mut().for_each(|other| other.is_owner &= !claims);
            if all.len() >= BASELINES_PER_CONFIG_MAX {
                // Evict the oldest baseline, except that of the source which owns the config.
                all.remove(usize::from(all[0].is_owner));
            }
            let is_owner = claims || previous.is_some_and(|previous| previous.is_owner);
            all.push(Baseline { source: source.into(), md5, is_owner });
        }
        if old.map_or(&[][..], |old| old) == all {
            return;
        }
        let mut writer = record::value_writer(128);
        for baseline in &all {
            writer.text(&baseline.source);
            writer.raw(&baseline.md5.0);
            writer.u8(baseline.is_owner.into());
        }
        cx.records.push(match all.is_empty() {
            true => record::delete_record(Table::Baseline, record::config_key(name)),
            false => record::put(Table::Baseline, record::config_key(name), writer),
        });
        self.replace_entry(key, all, cx);
    }

    pub fn load(
        &mut self,
        key: &[u8],
        value: &[u8],
        cx: &mut ApplyContext,
    ) -> Result<(), DecodeError> {
        let name = record::read_config_key(key)?;
        let (mut reader, mut all) = (record::open_value(value)?, Vec::new());
        while !reader.rest().is_empty() {
            let (source, md5) = (reader.text()?.into(), Md5(reader.array()?));
            all.push(Baseline { source, md5, is_owner: reader.u8()? != 0 });
        }
        self.replace_entry(ConfigKey::from_valid(name), all, cx);
        Ok(())
    }

    pub fn remove_namespace(&mut self, namespace: &str, cx: &mut ApplyContext) {
        for key in self.in_namespace(namespace).keys() {
            cx.records.push(record::delete_record(Table::Baseline, record::config_key(key.name())));
            self.replace_entry(key.clone(), Vec::new(), cx);
        }
    }

    fn replace_entry(&mut self, key: ConfigKey, new: Vec<Baseline>, cx: &mut ApplyContext) {
        let name = key.name();
        let amount = |all: &[Baseline]| {
            all.iter().map(|it| baseline_footprint(name, &it.source)).sum::<Amount>()
        };
        let added = amount(&new);
        let all = Arc::make_mut(self.0.entry(name.namespace.into()).or_default());
        let old = match new.is_empty() {
            true => all.remove(&key),
            false => all.insert(key.clone(), new.into()),
        };
        if all.is_empty() {
            self.0.remove(name.namespace);
        }
        if cx.scope.includes::<super::configs::Configs>() {
            cx.ledger.add(name.namespace, added - amount(old.as_deref().unwrap_or_default()));
        }
    }
}

/// The `config apply` logs by namespace. Copied on write and stored like [`Baselines`].
#[derive(Debug, Default)]
pub(super) struct ApplyLogs(BTreeMap<Box<str>, Arc<NamespaceApplies>>);

impl ApplyLogs {
    pub fn in_namespace(&self, namespace: &str) -> Arc<NamespaceApplies> {
        self.0.get(namespace).cloned().unwrap_or_default()
    }

    fn entries_of_source(&self, namespace: &str, source: &str) -> &[ApplyLogEntry<String>] {
        self.0.get(namespace).and_then(|all| all.get(source)).map_or(&[], |log| log)
    }

    /// Rejects an apply if the source has applied different files since the client read the log.
    pub fn check_no_newer_apply(
        &self,
        namespace: &str,
        source: &str,
        new: ApplyLogEntry<&str>,
    ) -> Result<(), CommandReply> {
        let unseen =
            self.entries_of_source(namespace, source).iter().filter(|it| it.number > new.number);
        if unseen.filter(|it| it.overlaps(new.group)).all(|it| it.digest == new.digest) {
            return Ok(());
        }
        let text = "nothing was changed: the same source has applied other files meanwhile";
        Err(CommandReply::rejected(Code::ResourceConflict, text))
    }

    pub fn append(
        &mut self,
        namespace: &str,
        source: &str,
        new: ApplyLogEntry<&str>,
        cx: &mut ApplyContext,
    ) {
        let old = self.entries_of_source(namespace, source);
        let number = old.last().map_or(1, |last| last.number + 1);
        let mut log = old[(old.len() + 1).saturating_sub(APPLIES_PER_SOURCE_MAX)..].to_vec();
        log.push(ApplyLogEntry { number, ..new }.to_stored());
        let mut writer = record::value_writer(128 * log.len());
        log.iter().for_each(|apply| apply.write(&mut writer));
        cx.records.push(record::put(Table::Baseline, Self::log_key(namespace, source), writer));
        self.replace_log(namespace, source, log, cx);
    }

    pub fn remove_namespace(&mut self, namespace: &str, cx: &mut ApplyContext) {
        for source in self.in_namespace(namespace).keys() {
            let key = Self::log_key(namespace, source);
            cx.records.push(record::delete_record(Table::Baseline, key));
            self.replace_log(namespace, source, Vec::new(), cx);
        }
        self.0.remove(namespace);
    }

    fn log_key(namespace: &str, source: &str) -> Bytes {
        record::config_key(ConfigName { data_id: "", group: source, namespace })
    }

    /// Whether a [`Table::Baseline`] key belongs to an apply log, which has an empty data ID.
    pub fn is_log_key(key: &[u8]) -> bool {
        Reader::new(key).text() == Ok("")
    }

    pub fn load(
        &mut self,
        key: &[u8],
        value: &[u8],
        cx: &mut ApplyContext,
    ) -> Result<(), DecodeError> {
        let mut key = Reader::new(key);
        let (_, source, namespace) = (key.text()?, key.text()?, key.text()?);
        let (mut reader, mut log) = (record::open_value(value)?, Vec::new());
        while !reader.rest().is_empty() {
            log.push(ApplyLogEntry::read(&mut reader)?.to_stored());
        }
        self.replace_log(namespace, source, log, cx);
        Ok(())
    }

    fn replace_log(
        &mut self,
        namespace: &str,
        source: &str,
        log: Vec<ApplyLogEntry<String>>,
        cx: &mut ApplyContext,
    ) {
        let amount =
            |log: &[ApplyLogEntry<String>]| log.iter().map(|it| it.footprint(source)).sum();
        let [new, old]: [Amount; 2] =
            [amount(&log), amount(self.entries_of_source(namespace, source))];
        if cx.scope.includes::<super::configs::Configs>() {
            cx.ledger.add(namespace, new - old);
        }
        Arc::make_mut(self.0.entry(namespace.into()).or_default())
            .insert(source.into(), log.into());
    }
}
