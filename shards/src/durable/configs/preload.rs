//! Replaces the visible configs one by one before a snapshot is loaded, if memory is short.
//!
//! Loading a snapshot keeps the old state visible until the new one is complete, and shares equal
//! contents between the two. After the preload, every visible config equals the snapshot's, so no
//! content is held twice. To free memory before allocating it, the first pass applies deletions and
//! the replacements that do not grow, and the second pass the rest. Listeners are notified when the
//! load completes.

use super::{Configs, DirtyConfig};
use crate::codec::DecodeError;
use crate::config::entry::{self, Entry};
use crate::config::table::Tables;
use crate::durable::{Table, footprint, record};
use crate::key::ConfigKey;
use std::collections::BTreeSet;
use std::sync::Arc;

#[derive(Debug, Default)]
pub(super) struct PreloadState {
    pass: Option<PreloadPass>,
    /// The served config versions that the snapshot also has, by gray name (`None`: the base one).
    present: BTreeSet<(ConfigKey, Option<Box<str>>)>,
    /// Configs that grow. Their deleted gray releases stay until the second pass; otherwise clients
    /// of a gray release that was promoted would briefly read the old base content again.
    deferred: BTreeSet<ConfigKey>,
    pub dirty: Vec<DirtyConfig>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum PreloadPass {
    Shrink,
    Grow,
}

impl Configs {
    pub fn advance_preload_pass(&mut self, tables: &Tables) -> bool {
        self.preload.pass = match self.preload.pass {
            None => {
                let budget = tables.budget();
                // Preload only above half of the state limit; below it, the old state and the
                // largest possible new one fit in memory together.
                (budget.used() > budget.state_limit() / 2).then_some(PreloadPass::Shrink)
            }
            Some(PreloadPass::Shrink) => {
                self.remove_absent_variants(tables);
                (!self.preload.deferred.is_empty()).then_some(PreloadPass::Grow)
            }
            Some(PreloadPass::Grow) => {
                self.preload.deferred.clear();
                self.remove_absent_variants(tables);
                None
            }
        };
        if self.preload.pass.is_none() {
            self.preload.present.clear();
        }
        self.preload.pass.is_some()
    }

    /// Applies a config or gray record of the snapshot, if the config exists in the current state.
    pub fn preload_record(
        &mut self,
        table: Table,
        (key, value): (&[u8], &[u8]),
        tables: &Tables,
    ) -> Result<(), DecodeError> {
        let (name, gray) = match table {
            Table::Config => (record::read_config_key(key)?, None),
            Table::Gray => record::read_gray_key(key).map(|(name, gray)| (name, Some(gray)))?,
            _ => return Ok(()),
        };
        let Some(old) = self.entries.get(name).cloned() else { return Ok(()) };
        let mut new =
            Entry { key: old.key.clone(), formal: old.formal.clone(), grays: old.grays.clone() };
        if let Some(gray) = gray {
            let others = old.grays.iter().filter(|other| *other.name != *gray).cloned();
            new.grays = others.chain([record::read_gray(gray, value)?]).collect();
            entry::sort_grays(&mut new.grays);
        } else {
            new.formal = Some(record::read_config(value)?);
        }
        new.inherit_types();
        self.preload.present.insert((old.key.clone(), gray.map(Into::into)));
        let grows = footprint::estimate_config(&new).total_bytes()
            > footprint::estimate_config(&old).total_bytes();
        if grows && self.preload.pass == Some(PreloadPass::Shrink) {
            self.preload.deferred.insert(new.key);
        } else if new != *old {
            self.replace_with_preloaded(&old, new);
            self.entries.flush_to(tables);
        }
        Ok(())
    }

    fn remove_absent_variants(&mut self, tables: &Tables) {
        let entries: Vec<_> = self.entries.iter().cloned().collect();
        for old in entries {
            if self.preload.deferred.contains(&old.key) {
                continue;
            }
            let is_present = |gray| self.preload.present.contains(&(old.key.clone(), gray));
            let grays = old.grays.iter().filter(|gray| is_present(Some(gray.name.clone())));
            let mut new = Entry {
                key: old.key.clone(),
                formal: old.formal.clone().filter(|_| is_present(None)),
                grays: grays.cloned().collect(),
            };
            if new.formal.is_some() != old.formal.is_some() || new.grays.len() != old.grays.len() {
                new.inherit_types();
                self.replace_with_preloaded(&old, new);
            }
        }
        self.entries.flush_to(tables);
    }

    fn replace_with_preloaded(&mut self, old: &Entry, new: Entry) {
        let existed = old.formal.is_some();
        self.preload.dirty.push(DirtyConfig { key: old.key.clone(), existed, notifies: true });
        if new.formal.is_none() && new.grays.is_empty() {
            self.entries.remove(old.key.name());
        } else {
            self.entries.insert(Arc::new(new));
        }
    }
}
