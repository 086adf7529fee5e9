//! The table of all exports and sharing links, which resolves a linked name to its sources.
//!
//! A name is borrowed as namespace, group, and service name or data ID.

use crate::config::class::{ConfigClass, MCP_SERVICE_GROUP};
use crate::config::sharing::pattern::{intersects, matches, specificity};
use crate::config::sharing::record::{Export, Header, Kind, Link, LinkSource};
use crate::config::sharing::sites::{Mirror, Sites};
use crate::key::slot_of;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::hash::BuildHasherDefault;
use std::sync::Arc;

/// The records of each namespace, sorted by name. No list is empty.
pub(crate) type ByNamespace<T> = HashMap<String, Vec<Arc<T>>, BuildHasherDefault<ahash::AHasher>>;

#[derive(Debug, Clone, Default)]
pub struct RuleSet {
    pub(crate) exports: ByNamespace<Export>,
    pub(crate) sharing_links: ByNamespace<Link>,
    pub sites: Arc<Sites>,
    /// Increases with each change on this node.
    epoch: u64,
    /// Per namespace hash slot, the last epoch in which its configs' sources may have changed.
    config_epochs: BTreeMap<u32, u64>,
    /// The namespaces that external authorization controls on this node.
    pub(super) controlled: Arc<[String]>,
    /// Per namespace, the last epoch in which it may have gained an externally authorized source.
    authorization_epochs: BTreeMap<String, u64>,
}

/// Whether a name may belong to the AI registry, which has its own access control and is never
/// shared. Depends only on the name, so it also covers deleted resources.
pub fn is_ai_registry_name(kind: Kind, group: &str, name: &str) -> bool {
    let (group, name) = (group.trim(), name.trim());
    match kind {
        Kind::Service => [MCP_SERVICE_GROUP, "agent-endpoints"].contains(&group),
        Kind::Config => {
            ["agent", "agent-version"].contains(&group)
                || !ConfigClass::from_key(group, name).is_user()
        }
    }
}

impl RuleSet {
    pub fn epoch(&self) -> u64 {
        self.epoch
    }

    /// The mirror that owns a namespace.
    pub fn mirror(&self, namespace: &str) -> Option<&Arc<Mirror>> {
        self.sites.mirrors.get(namespace)
    }

    pub fn exports_of(&self, namespace: &str) -> &[Arc<Export>] {
        self.exports.get(namespace).map_or(&[], Vec::as_slice)
    }

    pub fn links_of(&self, namespace: &str) -> &[Arc<Link>] {
        self.sharing_links.get(namespace).map_or(&[], Vec::as_slice)
    }

    pub fn exports(&self) -> impl Iterator<Item = &Arc<Export>> {
        self.exports.values().flatten()
    }

    pub fn linking_namespaces(&self) -> impl Iterator<Item = &str> {
        self.sharing_links.keys().map(String::as_str)
    }

    pub(crate) fn export(&self, namespace: &str, name: &str) -> Option<&Arc<Export>> {
        self.exports_of(namespace).iter().find(|export| export.header.name == name)
    }

    /// The namespaces that an export lists, and those with links that match one of its patterns.
    fn consumers_of<'a>(&'a self, export: &'a Export) -> BTreeSet<&'a str> {
        let listed = export.consumers.iter().map(String::as_str).filter(|it| !it.contains('*'));
        let matching = |pattern| self.linking_namespaces().filter(move |id| matches(pattern, id));
        listed.chain(export.consumer_patterns().flat_map(matching)).collect()
    }

    /// Whether every name of `consumer` has the same sources as in `other`. May miss an equality.
    pub(crate) fn has_same_sources(&self, other: &Self, consumer: &str) -> bool {
        let links = self.links_of(consumer);
        let is_covered = |one: &Self, other: &Self, source: &str| {
            one.exports_of(source).iter().filter(|it| it.allows(consumer)).all(|export| {
                let mut others = other.exports_of(source).iter();
                others.any(|it| it.header.has_same_patterns(&export.header) && it.allows(consumer))
            })
        };
        self.epoch == other.epoch
            || links == other.links_of(consumer)
                && links.iter().flat_map(|link| &link.sources).all(|it| {
                    is_covered(self, other, &it.namespace) && is_covered(other, self, &it.namespace)
                })
    }

    /// The most specific sharing link that matches a config or service name.
    pub fn find_link(&self, kind: Kind, [namespace, group, name]: [&str; 3]) -> Option<&Link> {
        let links = self.links_of(namespace).iter().map(|link| &**link);
        links
            .filter(|link| link.header.covers_resource(kind, group, name))
            .min_by_key(|it| {
                Reverse([&it.header.pattern, &it.header.group].map(|it| specificity(it)))
            })
            .filter(|_| !is_ai_registry_name(kind, group, name))
    }

    pub fn matching_exports<'a>(
        &'a self,
        kind: Kind,
        [namespace, group, name]: [&'a str; 3],
    ) -> impl Iterator<Item = &'a Arc<Export>> {
        self.exports_of(namespace).iter().filter(move |export| {
            export.header.covers_resource(kind, group, name)
                && !is_ai_registry_name(kind, group, name)
        })
    }

    pub fn is_exported(&self, kind: Kind, name: [&str; 3]) -> bool {
        self.matching_exports(kind, name).next().is_some()
    }

    /// Whether the clients of `consumer` count in a rollout of the exported config `source`.
    pub fn counts_in_rollouts(&self, source: [&str; 3], consumer: &str) -> bool {
        let mut exports = self.matching_exports(Kind::Config, source);
        exports.any(|export| export.allows(consumer) && !export.rollouts_ignore_consumers)
    }

    /// The exported source names to which a sharing link resolves `name`, highest priority first.
    pub fn sources<'a>(
        &'a self,
        kind: Kind,
        name: [&'a str; 3],
    ) -> impl Iterator<Item = [&'a str; 3]> {
        let [consumer, group, item] = name;
        let sources = self.find_link(kind, name).into_iter().flat_map(|link| &link.sources);
        sources.map(move |source| [&*source.namespace, source.group_for(group), item]).filter(
            move |source| self.matching_exports(kind, *source).any(|it| it.allows(consumer)),
        )
    }

    /// The names in the namespace `consumer` that a sharing link resolves to the name `source`.
    pub fn dependents_in<'a>(
        &'a self,
        kind: Kind,
        source: [&'a str; 3],
        consumer: &'a str,
    ) -> Vec<[&'a str; 3]> {
        let mut found = Vec::new();
        for link in self.links_of(consumer) {
            let group =
                if link.header.group.contains('*') { source[1] } else { &link.header.group };
            let name = [consumer, group, source[2]];
            if link.header.covers_resource(kind, group, source[2])
                && !found.contains(&name)
                && self.sources(kind, name).any(|other| other == source)
            {
                found.push(name);
            }
        }
        found
    }

    /// The names, in any namespace, that a sharing link resolves to the name `source`.
    pub fn dependents<'a>(&'a self, kind: Kind, source: [&'a str; 3]) -> Vec<[&'a str; 3]> {
        let exports = self.matching_exports(kind, source);
        let consumers: BTreeSet<_> = exports.flat_map(|export| self.consumers_of(export)).collect();
        consumers.into_iter().flat_map(|it| self.dependents_in(kind, source, it)).collect()
    }

    /// The namespaces that export services or configs to `consumer` through one of its links.
    pub fn source_namespaces(&self, kind: Kind, consumer: &str) -> BTreeSet<&str> {
        let links = self.links_of(consumer).iter().filter(|link| link.header.kind == kind);
        links
            .flat_map(|link| {
                link.sources.iter().filter(|source| self.is_exported_for_link(link, source))
            })
            .map(|source| &*source.namespace)
            .collect()
    }

    /// Whether the namespace of `source` exports any name that the sharing link matches.
    pub fn is_exported_for_link(&self, link: &Link, source: &LinkSource) -> bool {
        self.exports_of(&source.namespace).iter().any(|export| covers_source(export, link, source))
    }

    pub fn dependent_links<'a>(
        &'a self,
        export: &'a Export,
    ) -> impl Iterator<Item = &'a Arc<Link>> {
        let links =
            self.consumers_of(export).into_iter().flat_map(|consumer| self.links_of(consumer));
        links.filter(|link| link.sources.iter().any(|source| covers_source(export, link, source)))
    }

    /// Whether the sharing sources of a namespace's linked configs may have changed after `epoch`.
    pub(crate) fn config_sources_changed_since(&self, namespace: &str, epoch: u64) -> bool {
        self.config_epochs.get(&slot_of(namespace)).is_some_and(|changed| *changed > epoch)
    }

    /// Whether `namespace` may have been linked, after `epoch`, to a source namespace that needs
    /// external authorization. Older subscriptions were not authorized for that source.
    pub(crate) fn needs_reauthorization(&self, namespace: &str, epoch: u64) -> bool {
        self.authorization_epochs.get(namespace).is_some_and(|changed| *changed > epoch)
    }

    fn ext_authz_exports<'a>(&'a self, consumer: &'a str) -> Vec<&'a Header> {
        let exports = self.controlled.iter().flat_map(|source| self.exports_of(source));
        let uses =
            |link: &Link, export| link.sources.iter().any(|it| covers_source(export, link, it));
        exports
            .filter(|export| self.links_of(consumer).iter().any(|link| uses(link, export)))
            .map(|export| &export.header)
            .collect()
    }

    /// Computes the `authorization_epochs` entry of the namespace `consumer`. Any change of its
    /// sharing links advances that epoch, because removing a link can activate a less specific one.
    fn authorization_epoch(&self, previous: &Self, consumer: &str) -> Option<u64> {
        let (old, new) = (previous.ext_authz_exports(consumer), self.ext_authz_exports(consumer));
        let is_old = |new: &&Header| {
            old.iter().any(|old| old.namespace == new.namespace && old.has_same_patterns(new))
        };
        let has_same_links = || self.links_of(consumer) == previous.links_of(consumer);
        if new.is_empty() || has_same_links() && new.iter().all(is_old) {
            return previous.authorization_epochs.get(consumer).copied();
        }
        Some(self.epoch)
    }

    /// Returns a copy of these rules whose epoch follows that of `previous`.
    pub(crate) fn with_next_epoch(&self, previous: &Self) -> Self {
        let (epoch, mut config_epochs) = (previous.epoch + 1, previous.config_epochs.clone());
        for (one, other) in [(self, previous), (previous, self)] {
            let links = one.sharing_links.values().flatten();
            for link in links.filter(|it| it.header.kind == Kind::Config || it.includes_dubbo) {
                if !other.links_of(&link.header.namespace).contains(link) {
                    config_epochs.insert(slot_of(&link.header.namespace), epoch);
                }
            }
            for export in
                one.exports().filter(|it| it.header.kind == Kind::Config || it.includes_dubbo.0)
            {
                let others = other.exports_of(&export.header.namespace);
                if others.contains(export) {
                    continue;
                }
                let same = others.iter().find(|it| {
                    it.header.has_same_patterns(&export.header)
                        && it.includes_dubbo == export.includes_dubbo
                        && it.dubbo_interfaces == export.dubbo_interfaces
                });
                let consumers = one.consumers_of(export).into_iter();
                let changed = consumers.filter(|it| same.is_none_or(|same| !same.allows(it)));
                config_epochs.extend(changed.map(|consumer| (slot_of(consumer), epoch)));
            }
        }
        let controlled = previous.controlled.clone();
        let next = Self { epoch, config_epochs, controlled, ..self.clone() };
        let entry = |id: &str| next.authorization_epoch(previous, id).map(|it| (id.to_owned(), it));
        Self { authorization_epochs: next.linking_namespaces().filter_map(entry).collect(), ..next }
    }
}

pub(super) fn covers_source(export: &Export, link: &Link, source: &LinkSource) -> bool {
    export.header.namespace == source.namespace
        && export.header.kind == link.header.kind
        && export.allows(&link.header.namespace)
        && intersects(&export.header.group, source.group_for(&link.header.group))
        && intersects(&export.header.pattern, &link.header.pattern)
}
