//! A linked service also lists the instances of *sources*: services in other namespaces. This
//! module selects the sources and merges their instances with the service's own.

use crate::key::ServiceKey;
use crate::naming::host::Host;
use crate::naming::sources::{Provenance, SourceCopy};
use std::borrow::{Borrow, Cow};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Maximum sources of one link.
pub const SOURCES_MAX: usize = 4;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Fallback {
    pub min_available: usize,
    pub stable_ms: u64,
}

#[derive(Debug, Clone, PartialEq)]
pub struct LinkedSource {
    pub key: ServiceKey,
    /// A copy of the source service's instances; `None` while it has none, or is on standby.
    pub copy: Option<Arc<SourceCopy>>,
    /// The copy of a stale mirror, while another source has an available instance.
    standby: Option<Arc<SourceCopy>>,
}

impl LinkedSource {
    pub fn new(copy: Option<Arc<SourceCopy>>, key: ServiceKey) -> Self {
        Self { key, copy, standby: None }
    }

    /// The source's copy, even if it is on standby.
    pub fn any_copy(&self) -> Option<&Arc<SourceCopy>> {
        self.copy.as_ref().or(self.standby.as_ref())
    }

    pub fn is_stale(&self) -> bool {
        self.any_copy().is_some_and(|copy| copy.provenance == Provenance::StaleMirror)
    }

    pub fn hosts(&self) -> &[Host] {
        self.copy.as_ref().map_or(&[], |copy| &copy.hosts)
    }
}

/// The source services that a linked service draws instances from, and how many it now includes.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct SourceSelection {
    pub sources: Vec<LinkedSource>,
    /// When to include sources as a fallback; `None` always includes all of them.
    pub fallback: Option<Fallback>,
    included: usize,
    /// Number of sources whose instances clients have received. Only their removal is delayed, so a
    /// source included briefly while a starting node loads its instances is dropped immediately.
    served: usize,
    /// A pending removal of fallback sources: the lower count now needed, and since when (ms).
    recovery: Option<(usize, u64)>,
}

impl SourceSelection {
    pub fn new(sources: Vec<LinkedSource>, fallback: Option<Fallback>) -> Self {
        Self { sources, fallback, ..Self::default() }
    }

    pub fn has_same_definition(&self, other: &Self) -> bool {
        let others = other.sources.iter().map(|source| &source.key);
        self.fallback == other.fallback && self.sources.iter().map(|it| &it.key).eq(others)
    }

    pub fn included_sources(&self) -> &[LinkedSource] {
        &self.sources[..self.included]
    }

    pub fn uses_sources(&self) -> bool {
        self.included_sources().iter().any(|source| source.copy.is_some())
    }

    /// How long other nodes may keep listing sources excluded here; `None` if none is excluded.
    pub fn removal_delay_ms(&self) -> Option<u64> {
        let fallback = self.fallback.filter(|_| self.included < self.sources.len());
        fallback.map(|fallback| fallback.stable_ms)
    }

    pub fn is_failback_pending(&self) -> bool {
        self.recovery.is_some()
    }

    pub fn mark_sources_served(&mut self) {
        let last = self.included_sources().iter().rposition(|source| source.copy.is_some());
        self.served = last.map_or(0, |at| at + 1);
    }

    /// Puts stale mirrors on standby if `own` or a current source has an available instance, and
    /// otherwise uses them. Returns true if that changes an included source.
    pub fn update_standby<'a>(&mut self, mut own: impl Iterator<Item = Cow<'a, Host>>) -> bool {
        if !self.sources.iter().any(LinkedSource::is_stale) {
            return false;
        }

        let mut current = self.sources.iter().filter(|it| !it.is_stale()).flat_map(|it| it.hosts());
        let has_other = own.any(|host| host.is_available()) || current.any(Host::is_available);

        let mut is_changed = false;
        for (at, source) in self.sources.iter_mut().enumerate() {
            if source.is_stale() && source.standby.is_some() != has_other {
                std::mem::swap(&mut source.copy, &mut source.standby);
                is_changed |= at < self.included;
            }
        }
        is_changed
    }

    /// How many sources the service needs besides `own` to have enough available addresses.
    pub fn sources_needed<'a>(&self, own: impl Iterator<Item = Cow<'a, Host>>) -> usize {
        let Some(Fallback { min_available, .. }) = self.fallback else { return self.sources.len() };
        let mut addresses = BTreeSet::new();
        let mut suffices = |host: &Host| {
            host.is_available()
                && (min_available == 1
                    || (addresses.insert((host.ip().to_owned(), host.port()))
                        && addresses.len() >= min_available))
        };
        if own.into_iter().any(|host| suffices(&host)) {
            return 0;
        }
        let last = self.sources.iter().position(|it| it.hosts().iter().any(&mut suffices));
        last.map_or(self.sources.len(), |at| at + 1)
    }

    /// Sets the number of included sources to `needed`; returns true on a change. Additions apply
    /// immediately, but sources that clients have seen are removed only once `needed` is stable.
    pub fn update_included_count(&mut self, now_ms: u64, needed: usize) -> bool {
        let unchanged = self.recovery.take().filter(|(count, _)| *count == needed);
        let since_ms = unchanged.map_or(now_ms, |(_, since_ms)| since_ms);
        let stable_ms = self.fallback.map_or(0, |fallback| fallback.stable_ms);
        if needed < self.served && now_ms < since_ms + stable_ms {
            self.recovery = Some((needed, since_ms));
        } else {
            self.served = self.served.min(needed);
        }
        let included = needed.max(self.served);
        std::mem::replace(&mut self.included, included) != included
    }

    /// Merges `own` with the included sources' instances, each paired with its source's index
    /// (`None` for `own`). A duplicate address is taken from the first source in which it is
    /// available.
    pub fn merge<'a>(&'a self, own: &'a [impl Borrow<Host>]) -> Vec<(Option<usize>, &'a Host)> {
        let mut all: Vec<(_, &Host)> = own.iter().map(|host| (None, host.borrow())).collect();
        for (at, source) in self.included_sources().iter().enumerate() {
            all.extend(source.hosts().iter().map(|host| (Some(at), host)));
        }
        if all.first().map(|first| first.0) != all.last().map(|last| last.0) {
            let mut best = BTreeMap::new();
            for &(source, host) in &all {
                let rank = (!host.is_available(), source);
                let best = best.entry((host.port(), host.ip())).or_insert(rank);
                *best = rank.min(*best);
            }
            all.retain(|(source, host)| best[&(host.port(), host.ip())].1 == *source);
        }
        all
    }
}

#[derive(Debug, Clone, PartialEq)]
pub struct ServiceSources {
    pub own: Vec<Host>,
    pub selection: SourceSelection,
}
