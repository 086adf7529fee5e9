//! Includes linked services, whose instances are in another namespace, in fuzzy watch matches.

use super::Directory;
use crate::config::sharing::record::Kind;
use crate::config::sharing::{Sharing, service_key};
use crate::key::ServiceKey;
use crate::naming::fuzzy::{MatchableName, NameChange, Pattern};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

impl Directory {
    pub(super) fn matching_linked(&self, pattern: &Pattern) -> BTreeSet<ServiceKey> {
        let selects = |name: &str| pattern.service.matches(name);
        let names = self.sharing.linked_services(pattern.namespace(), &selects).into_iter();
        names.filter(|key| pattern.matches(key)).take(self.matches_max).collect()
    }

    /// Applies new sharing rules, and notifies watchers of linked services that appear or vanish.
    pub fn set_sharing(&mut self, new: &Arc<Sharing>) {
        if Arc::ptr_eq(&self.sharing, new) {
            return;
        }
        let old = std::mem::replace(&mut self.sharing, new.clone());
        let mut sources = new.copies.differing_services(&old.copies);
        sources.retain(|(_, is_new_or_gone)| *is_new_or_gone);
        let mut changes = BTreeMap::<_, Vec<usize>>::new();
        for at in 0..self.patterns.len() {
            let state = &self.patterns[at];
            let namespace = state.pattern.namespace();
            let keys: Vec<_> = if new.rules.has_same_sources(&old.rules, namespace) {
                let names = sources.iter().flat_map(|(source, _)| {
                    new.rules.dependents_in(Kind::Service, source.parts(), namespace)
                });
                names.map(service_key).filter(|key| state.pattern.matches(key)).collect()
            } else {
                state.linked.iter().cloned().chain(self.matching_linked(&state.pattern)).collect()
            };
            let state = &mut self.patterns[at];
            for key in keys {
                let exists = new.active_source(&key).is_some();
                let has_changed = match exists {
                    true => {
                        state.linked.len() < self.matches_max && state.linked.insert(key.clone())
                    }
                    false => state.linked.remove(&key),
                };
                if has_changed && !state.matched.contains(&key) {
                    changes.entry((key, exists)).or_default().push(at);
                }
            }
        }
        for ((key, exists), patterns) in changes {
            let change = if exists { NameChange::Added } else { NameChange::Deleted };
            self.notify_watchers(key, change, &patterns);
        }
    }
}
