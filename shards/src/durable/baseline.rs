//! Baselines: the content that each source, such as a directory in Git, last had in common with a
//! config. Only batches write them, so they outlive other writers' edits and deletions.

use crate::budget::usage::Amount;
use crate::codec::DecodeError;
use crate::config::md5::Md5;
use crate::durable::applies::NamespaceApplies;
use crate::durable::footprint::OBJECT_BYTES;
use crate::durable::kind::Context;
use crate::durable::{Table, record};
use crate::key::{ConfigKey, ConfigName};
use crate::limits::BASELINES_PER_CONFIG_MAX;
use std::collections::BTreeMap;
use std::sync::Arc;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Baseline {
    pub source: Box<str>,
    pub md5: Md5,
    /// This source applied the config last. A config has at most one owner.
    pub is_owner: bool,
}

/// The baselines of one namespace. Those of each config are in the order of recording.
pub type NamespaceBaselines = BTreeMap<ConfigKey, Arc<[Baseline]>>;

/// What the sources of one namespace have recorded.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Sources {
    pub baselines: Arc<NamespaceBaselines>,
    pub applies: Arc<NamespaceApplies>,
}

/// Why a store keeps no baselines.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Unsupported {
    /// Nacos' schema has no place for them.
    Database,
    /// The cluster version is too low for batches.
    ClusterVersion,
}

/// By namespace. Queries share a namespace's map, which is copied if it changes meanwhile.
#[derive(Debug, Default)]
pub(super) struct Baselines(BTreeMap<Box<str>, Arc<NamespaceBaselines>>);

/// What a baseline counts against the memory budget and the storage quota.
pub(super) fn footprint(name: ConfigName<'_>, source: &str) -> Amount {
    Amount::stored(OBJECT_BYTES + name.group.len() + name.data_id.len() + source.len())
}

impl Baselines {
    pub fn in_namespace(&self, namespace: &str) -> Arc<NamespaceBaselines> {
        self.0.get(namespace).cloned().unwrap_or_default()
    }

    /// Sets a source's baseline, or removes it if `md5` is `None`. An owner stays one until another
    /// source `claims` the config.
    pub fn record(
        &mut self,
        name: ConfigName<'_>,
        source: &str,
        md5: Option<Md5>,
        claims: bool,
        cx: &mut Context,
    ) {
        let key = ConfigKey::from_valid(name);
        let old = self.0.get(name.namespace).and_then(|all| all.get(&key));
        let mut all = old.map_or_else(Vec::new, |old| old.to_vec());
        let own = all.iter().position(|it| *it.source == *source).map(|at| all.remove(at));
        if let Some(md5) = md5 {
            all.iter_mut().for_each(|other| other.is_owner &= !claims);
            if all.len() >= BASELINES_PER_CONFIG_MAX {
                // The oldest one that is not the owner's.
                all.remove(usize::from(all[0].is_owner));
            }
            let is_owner = claims || own.is_some_and(|own| own.is_owner);
            all.push(Baseline { source: source.into(), md5, is_owner });
        }
        if old.map_or(&[][..], |old| old) == all {
            return;
        }
        let mut writer = record::value(128);
        for baseline in &all {
            writer.text(&baseline.source);
            writer.raw(&baseline.md5.0);
            writer.u8(baseline.is_owner.into());
        }
        cx.records.push(match all.is_empty() {
            true => record::gone(Table::Baseline, record::config_key(name)),
            false => record::there(Table::Baseline, record::config_key(name), writer),
        });
        self.store(key, all, cx);
    }

    pub fn load(&mut self, key: &[u8], value: &[u8], cx: &mut Context) -> Result<(), DecodeError> {
        let name = record::read_config_key(key)?;
        let (mut reader, mut all) = (record::read_value(value)?, Vec::new());
        while !reader.rest().is_empty() {
            let (source, md5) = (reader.text()?.into(), Md5(reader.array()?));
            all.push(Baseline { source, md5, is_owner: reader.u8()? != 0 });
        }
        self.store(ConfigKey::from_valid(name), all, cx);
        Ok(())
    }

    fn store(&mut self, key: ConfigKey, new: Vec<Baseline>, cx: &mut Context) {
        let name = key.name();
        let amount =
            |all: &[Baseline]| all.iter().map(|it| footprint(name, &it.source)).sum::<Amount>();
        let added = amount(&new);
        let all = Arc::make_mut(self.0.entry(name.namespace.into()).or_default());
        let old = match new.is_empty() {
            true => all.remove(&key),
            false => all.insert(key.clone(), new.into()),
        };
        if all.is_empty() {
            self.0.remove(name.namespace);
        }
        if cx.part.includes::<super::configs::Configs>() {
            cx.ledger.add(name.namespace, added - amount(old.as_deref().unwrap_or_default()));
        }
    }
}
