//! What the cores of one node share about its own clients and their work.

use crate::absences::Absences;
use crate::config::interest::ConfigInterests;
use crate::config::recent::RecentChanges;
use crate::naming::cores::SharedCoreSet;
use crate::naming::namespace_revisions::NamespaceRevisions;
use crate::problems::Problems;
use crate::proxies::Proxies;
use crate::storm::StormDetector;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;

/// Nothing here is replicated or stored, so no replicated command may depend on it.
#[derive(Debug, Default)]
pub struct LocalState {
    namespace_revisions: Arc<NamespaceRevisions>,
    config_revisions: Box<NamespaceRevisions>,
    problems: Box<Problems>,
    proxies: Proxies,
    storm: Box<StormDetector>,
    /// The bytes that count against the push windows of all cores.
    pub(crate) unconfirmed_lists: Arc<AtomicUsize>,
    pub(crate) unconfirmed_configs: Arc<AtomicUsize>,
    changed_cores: SharedCoreSet,
    unsaved_cores: SharedCoreSet,
    interests: Box<ConfigInterests>,
    recent_changes: RecentChanges,
    absences: Absences,
}

impl LocalState {
    pub(crate) fn storm(&self) -> &StormDetector {
        &self.storm
    }

    /// The cores that have changes for the timeline, so that the idle ones need not be woken. A
    /// caller that removes a core must take its changes.
    pub fn changed_cores(&self) -> &SharedCoreSet {
        &self.changed_cores
    }

    /// Like [`Self::changed_cores`], for the `instances` file.
    pub fn unsaved_cores(&self) -> &SharedCoreSet {
        &self.unsaved_cores
    }

    pub(crate) fn interests(&self) -> &ConfigInterests {
        &self.interests
    }

    pub(crate) fn recent_changes(&self) -> &RecentChanges {
        &self.recent_changes
    }

    /// The recent problems of this node's clients.
    pub fn problems(&self) -> &Problems {
        &self.problems
    }

    /// A revision counter per namespace, which increases when any of its services changes.
    pub fn namespace_revisions(&self) -> &Arc<NamespaceRevisions> {
        &self.namespace_revisions
    }

    /// A revision counter per namespace, which increases after a change of its configs is visible.
    pub fn config_revisions(&self) -> &NamespaceRevisions {
        &self.config_revisions
    }

    pub fn proxies(&self) -> &Proxies {
        &self.proxies
    }

    pub fn absences(&self) -> &Absences {
        &self.absences
    }
}
