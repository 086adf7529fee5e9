//! Config reads that follow sharing links to other namespaces. Other [`Tables`] methods do not.

use super::{Slot, Tables};
use crate::config::entry::Entry;
use crate::config::gray::Labels;
use crate::config::sharing::record::Kind;
use crate::config::sharing::rules::RuleSet;
use crate::key::{ConfigKey, ConfigName, slot_of_hash};
use crate::naming::fuzzy::MatchableName;
use arc_swap::Guard;
use std::collections::BTreeSet;
use std::sync::Arc;

pub fn config_name([namespace, group, data_id]: [&str; 3]) -> ConfigName<'_> {
    ConfigName { data_id, group, namespace }
}

/// A short-lived reference to the config served to a client. Drop it within the loop iteration.
pub struct ServedConfig {
    slot: Guard<Arc<Slot>>,
    entry_index: usize,
    is_own: bool,
}

impl ServedConfig {
    /// The config entry. Its key may be that of a link's source, which clients must not see.
    pub fn entry(&self) -> &Arc<Entry> {
        &self.slot.entries[self.entry_index]
    }

    /// Returns the key that the client requested, which differs from `served`'s key for a link.
    pub fn requested_key(served: Option<&Self>, requested: ConfigName<'_>) -> ConfigKey {
        let own = served.filter(|served| served.is_own);
        own.map_or_else(|| ConfigKey::from_valid(requested), |own| own.entry().key.clone())
    }
}

impl Tables {
    /// The sources of a config by priority: those of its link, and then shared Dubbo metadata.
    pub fn config_sources<'a>(
        &'a self,
        rules: &'a RuleSet,
        name: [&'a str; 3],
    ) -> impl Iterator<Item = [&'a str; 3]> {
        let dubbo = rules.dubbo_candidates(name).filter_map(move |(link, source)| {
            let entry = self.get(config_name(source))?;
            rules.shares_dubbo_config(link, &entry).then_some(source)
        });
        rules.sources(Kind::Config, name).chain(dubbo)
    }

    /// Returns the named config if it has content for the client, else the first linked config that
    /// does. `has_gray` tells whether a config without formal content has a matching gray release.
    pub fn resolve(
        &self,
        name: ConfigName<'_>,
        has_gray: impl Fn(&Entry) -> bool,
    ) -> Option<ServedConfig> {
        let find = |name: ConfigName<'_>, is_own| {
            let hash = name.hash();
            let slot = self.slot(slot_of_hash(hash));
            let entry_index = slot.find(hash, name).ok()?;
            let has_content =
                slot.entries[entry_index].formal.is_some() || has_gray(&slot.entries[entry_index]);
            has_content.then_some(ServedConfig { slot, entry_index, is_own })
        };
        find(name, true).or_else(|| {
            let (sharing, parts) =
                (self.sharing.load(), [name.namespace, name.group, name.data_id]);
            self.config_sources(&sharing.rules, parts).find_map(|it| find(config_name(it), false))
        })
    }

    pub fn served_config(&self, name: ConfigName<'_>, labels: Labels<'_>) -> Option<Arc<Entry>> {
        Some(self.resolve(name, |entry| entry.match_gray(labels).is_some())?.entry().clone())
    }

    /// The config that is served to a client that matches no gray release.
    pub fn config_for_default_client(&self, name: ConfigName<'_>) -> Option<Arc<Entry>> {
        Some(self.resolve(name, |_| false)?.entry().clone())
    }

    /// When the content that a name serves by default was written; `None` if it has none.
    pub fn modify_time(&self, name: ConfigName<'_>) -> Option<u64> {
        Some(self.resolve(name, |_| false)?.entry().formal.as_ref()?.modified_ms)
    }

    /// The configs that may be served for `name`, depending on the client's labels, by precedence.
    pub fn candidate_configs(&self, name: ConfigName<'_>) -> Vec<Arc<Entry>> {
        let (sharing, parts) = (self.sharing.load(), [name.namespace, name.group, name.data_id]);
        let names = std::iter::once(parts).chain(self.config_sources(&sharing.rules, parts));
        let mut found: Vec<_> = names.filter_map(|name| self.get(config_name(name))).collect();
        if let Some(last) = found.iter().position(|entry| entry.formal.is_some()) {
            found.truncate(last + 1);
        }
        found
    }

    pub(crate) fn has_formal_content(&self, name: ConfigName<'_>) -> bool {
        self.slot(name.slot()).get(name).is_some_and(|entry| entry.formal.is_some())
    }

    /// The sources whose changes can reach the clients of `key`: none if it has formal content, and
    /// otherwise those up to the first that has.
    pub(crate) fn effective_sources(&self, key: &ConfigKey) -> Vec<ConfigKey> {
        let mut found = Vec::new();
        if self.sharing.version() == 0 {
            return found;
        }

        let sharing = self.sharing.load();
        let mut previous = key.name();
        for source in self.config_sources(&sharing.rules, key.parts()).map(config_name) {
            if self.has_formal_content(std::mem::replace(&mut previous, source)) {
                break;
            }
            found.push(ConfigKey::from_valid(source));
        }
        found
    }

    /// The linked names that resolve to `source` because no higher-priority formal config exists.
    /// `names` are the candidates, which link to it.
    pub(crate) fn names_resolving_to(
        &self,
        rules: &RuleSet,
        source: [&str; 3],
        mut names: Vec<[&str; 3]>,
    ) -> Vec<ConfigKey> {
        names.retain(|name| {
            let all = std::iter::once(*name).chain(rules.sources(Kind::Config, *name));
            !all.take_while(|it| *it != source).any(|it| self.has_formal_content(config_name(it)))
        });
        names.into_iter().map(|name| ConfigKey::from_valid(config_name(name))).collect()
    }

    /// Returns the config's own name and the names in other namespaces that link to it.
    pub fn served_names(&self, key: ConfigKey) -> Vec<ConfigKey> {
        let rules = self.sharing.rules();
        let dependents = rules.dependents(Kind::Config, key.parts());
        let mut names = self.names_resolving_to(&rules, key.parts(), dependents);
        names.push(key);
        names
    }

    /// The configs linked into `namespace` whose source has formal content. Scans all source names.
    pub fn linked_configs(&self, rules: &RuleSet, namespace: &str) -> BTreeSet<ConfigKey> {
        let (names, mut found) = (self.config_names(), BTreeSet::new());
        for source in rules.source_namespaces(Kind::Config, namespace) {
            let range = names.namespace_range(source);
            let mut scan = names.scan(range.start);
            for key in range.map_while(|_| Some(scan.next_name()?.key())) {
                let linked = rules.dependents_in(Kind::Config, key.parts(), namespace);
                found.extend(linked.into_iter().map(|it| ConfigKey::from_valid(config_name(it))));
            }
        }
        found
    }
}
