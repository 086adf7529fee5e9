//! Service names for lists and fuzzy watches. Each namespace is assigned to one "directory core".
//!
//! Owner cores report each name that appears or vanishes (`CoreRequest::UpdateName`), so a list
//! needs no other core. A changed name is stored with the home cores yet to be notified. If it
//! changes again before that, only the latest change is sent, as in Nacos.

mod linked;
pub mod pages;

use crate::auth::private::may_be_private;
use crate::config::sharing::Sharing;
use crate::key::{ConnKey, Core, Home, ServiceKey};
use crate::limits::{CHANGES_PER_TURN_MAX, FUZZY_PATTERNS_PER_CORE_MAX};
use crate::message::CoreReply;
use crate::message::call::{CaseSensitivity, Page};
use crate::message::effect::Effect;
use crate::message::waiter::Waiter;
use crate::naming::cores::CoreSet;
use crate::naming::fuzzy::{NameChange, Pattern, PatternPart, Watch, parse_service_key};
use crate::naming::labels::LabelIndex;
use crate::naming::names::ServiceNames;
use crate::naming::rules::NamingSettings;
use crate::response;
use crate::time::Now;
use ahash::RandomState;
use memchr::memmem::Finder;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet, VecDeque};
use std::sync::Arc;

/// How long a fuzzy watch pattern without watchers is kept for reconnecting clients, as in Nacos.
const PATTERN_IDLE_MS: u64 = 30_000;

/// Maximum number of name blocks that one search re-indexes, which keeps it to a few milliseconds.
const BLOCKS_JOINED_MAX: usize = 128;

#[derive(Debug)]
pub struct Directory {
    namespaces: HashMap<Box<str>, BTreeMap<Box<str>, ServiceNames>, RandomState>,
    names: usize,
    pages: pages::PageCache,
    /// The index of services by DNS label; `None` if such lookups are disabled.
    labels: Option<LabelIndex>,
    patterns: Vec<WatchedPattern>,
    /// Names whose latest change has not been sent to every home core.
    changes: HashMap<ServiceKey, PendingNameChange, RandomState>,
    /// For each home core, the keys of `changes` that it has yet to be sent, without duplicates.
    queues: Vec<VecDeque<ServiceKey>>,
    sharing: Arc<Sharing>,
    patterns_max: usize,
    matches_max: usize,
}

#[derive(Debug)]
struct PendingNameChange {
    change: NameChange,
    home_cores: CoreSet,
}

/// A fuzzy watch pattern, its watchers, and the service names that were reported to them.
#[derive(Debug)]
struct WatchedPattern {
    text: Box<str>,
    pattern: Pattern,
    /// The matching names, sorted so that notifications have a deterministic order.
    matched: BTreeSet<ServiceKey>,
    /// The matching names that are links to services in another namespace.
    linked: BTreeSet<ServiceKey>,
    watchers: HashSet<ConnKey, RandomState>,
    /// Number of watchers per home core.
    home_cores: Vec<usize>,
    /// Tick time at which the last watcher left.
    idle_since_ms: u64,
}

impl Directory {
    pub fn new(cores: usize, hasher: RandomState, rules: &NamingSettings) -> Self {
        Self {
            namespaces: HashMap::with_hasher(hasher.clone()),
            names: 0,
            pages: pages::PageCache::default(),
            labels: rules.index_dns_labels.then(|| LabelIndex::new(hasher.clone())),
            patterns: Vec::new(),
            changes: HashMap::with_hasher(hasher),
            queues: vec![VecDeque::new(); cores],
            sharing: Arc::default(),
            patterns_max: rules.fuzzy_patterns_max,
            matches_max: rules.fuzzy_matches_max,
        }
    }

    pub fn name_count(&self) -> usize {
        self.names
    }

    pub fn pattern_count(&self) -> usize {
        self.patterns.len()
    }

    /// Returns the total and one page of the services whose group and name contain these strings.
    /// A non-empty `service` scans every name, which is acceptable for this admin-only call.
    pub fn search(
        &mut self,
        namespace: &str,
        service: &str,
        group: &str,
        case: CaseSensitivity,
        page: Page,
    ) -> (usize, Vec<ServiceKey>) {
        let groups = self.namespaces.get_mut(namespace).into_iter().flatten();
        let groups = groups.filter(|(name, _)| case.contains(name, group));
        let (start, items) = page.offset_and_count();
        let (mut count, mut found) = (0, Vec::new());
        if service.is_empty() {
            for (_, names) in groups {
                let skipped = start.saturating_sub(count);
                let remaining = items - found.len();
                if skipped < names.len() && remaining > 0 {
                    found.extend(names.iter_from(skipped).take(remaining).cloned());
                }
                count += names.len();
            }
            return (count, found);
        }
        let folded = service.to_ascii_lowercase();
        let (text, mut joins) = (Finder::new(&folded), BLOCKS_JOINED_MAX);
        for (_, names) in groups {
            names.search(&text, &mut joins, |key| {
                if case == CaseSensitivity::Sensitive && !key.service().contains(service) {
                    return;
                }
                if count >= start && found.len() < items {
                    found.push(key.clone());
                }
                count += 1;
            });
        }
        (count, found)
    }

    /// Finds up to two services by the DNS labels of their group and name. If `service` is empty,
    /// it looks for the group instead; if `group` is empty too, it looks for the namespace.
    pub fn find_by_labels(&self, namespace: &str, group: &str, service: &str) -> Vec<ServiceKey> {
        let labels = self.labels.as_ref();
        labels.map_or(Vec::new(), |labels| labels.lookup(namespace, group, service))
    }

    /// Applies a service's new state: `listed` in service lists, and `published` to fuzzy watches.
    pub fn update_service_name(&mut self, service: ServiceKey, listed: bool, published: bool) {
        if listed {
            self.insert_service_name(&service);
        } else {
            self.remove_service_name(&service);
        }
        let change = if published { NameChange::Added } else { NameChange::Deleted };
        let mut matching = vec![];
        let mut has_changed = false;
        for at in 0..self.patterns.len() {
            if self.patterns[at].pattern.matches(&service) {
                has_changed |= self.update_matches(at, &service, change)
                    && !self.patterns[at].linked.contains(&service);
                matching.push(at);
            }
        }
        if has_changed {
            self.notify_watchers(service, change, &matching);
        }
    }

    fn insert_service_name(&mut self, service: &ServiceKey) {
        if !self.namespaces.contains_key(service.namespace()) {
            self.namespaces.insert(service.namespace().into(), BTreeMap::new());
            self.update_label_index(|| ServiceKey::from_valid(service.namespace(), "", ""), true);
        }
        let groups = self.namespaces.get_mut(service.namespace()).expect("just made");
        let is_new = !groups.contains_key(service.group());
        if is_new {
            groups.insert(service.group().into(), ServiceNames::default());
        }
        let names = groups.get_mut(service.group()).expect("just made");
        let is_added = names.insert(service.clone());
        self.names += usize::from(is_added);
        if is_new {
            self.update_label_index(
                || ServiceKey::from_valid(service.namespace(), service.group(), ""),
                true,
            );
        }
        if is_added {
            self.pages.invalidate(service);
            self.update_label_index(|| service.clone(), true);
        }
    }

    fn remove_service_name(&mut self, service: &ServiceKey) {
        let Some(groups) = self.namespaces.get_mut(service.namespace()) else { return };
        let Some(names) = groups.get_mut(service.group()) else { return };
        let is_removed = names.remove(service.service());
        self.names -= usize::from(is_removed);
        let is_group_empty = names.is_empty();
        if is_group_empty {
            groups.remove(service.group());
        }
        let is_namespace_empty = groups.is_empty();
        if is_namespace_empty {
            self.namespaces.remove(service.namespace());
        }
        if is_removed {
            self.pages.invalidate(service);
            self.update_label_index(|| service.clone(), false);
        }
        if is_group_empty {
            self.update_label_index(
                || ServiceKey::from_valid(service.namespace(), service.group(), ""),
                false,
            );
        }
        if is_namespace_empty {
            self.update_label_index(|| ServiceKey::from_valid(service.namespace(), "", ""), false);
        }
    }

    fn update_label_index(&mut self, key: impl FnOnce() -> ServiceKey, is_present: bool) {
        match &mut self.labels {
            Some(labels) if is_present => labels.insert(key()),
            Some(labels) => labels.remove(&key()),
            None => {}
        }
    }

    /// Updates one pattern's matched names, and returns whether they changed. A full set ignores
    /// new names; when a name leaves it, another is added without a notification (`naming.md` 8.4).
    fn update_matches(&mut self, at: usize, service: &ServiceKey, change: NameChange) -> bool {
        let watched = &mut self.patterns[at];
        let full = watched.matched.len() >= self.matches_max;
        match change {
            NameChange::Added => !full && watched.matched.insert(service.clone()),
            NameChange::Deleted => {
                let removed = watched.matched.remove(service);
                if removed && full {
                    let mut matched = std::mem::take(&mut self.patterns[at].matched);
                    self.add_matches(&self.patterns[at].pattern, &mut matched, Some(service));
                    self.patterns[at].matched = matched;
                }
                removed
            }
        }
    }

    /// Adds matching names in order until the set is full. As in Nacos, services without instances
    /// match too. A prefix pattern visits only its matches; a suffix pattern scans all names.
    fn add_matches(
        &self,
        pattern: &Pattern,
        matched: &mut BTreeSet<ServiceKey>,
        except: Option<&ServiceKey>,
    ) {
        let Some(groups) = self.namespaces.get(pattern.namespace()) else { return };
        let one = match &pattern.group {
            PatternPart::Exact(group) => groups.get_key_value(group),
            _ => None,
        };
        let all = match &pattern.group {
            PatternPart::Exact(_) => None,
            _ => Some(groups.iter().filter(|(group, _)| pattern.group.matches(group))),
        };
        for (_, names) in one.into_iter().chain(all.into_iter().flatten()) {
            for name in candidate_names(names, &pattern.service) {
                if matched.len() >= self.matches_max {
                    return;
                }
                if pattern.service.matches(name.service()) && Some(name) != except {
                    matched.insert(name.clone());
                }
            }
        }
    }

    fn notify_watchers(&mut self, service: ServiceKey, change: NameChange, patterns: &[usize]) {
        for home in 0..self.queues.len() {
            if !patterns.iter().any(|at| self.patterns[*at].home_cores[home] > 0) {
                continue;
            }
            let pending = self.changes.entry(service.clone());
            let pending =
                pending.or_insert(PendingNameChange { change, home_cores: CoreSet::default() });
            if pending.home_cores.insert(Core(home as u16)) {
                self.queues[home].push_back(service.clone());
            }
        }
        // Home cores that still wait for an older change of this name get the new one instead.
        if let Some(pending) = self.changes.get_mut(&service) {
            pending.change = change;
        }
    }

    /// Adds a fuzzy watcher. The reply lists the names that the client must add or delete.
    pub fn watch(&mut self, now: Now, from: Core, waiter: Waiter, watch: Box<Watch>) -> CoreReply {
        let at = self.patterns.iter().position(|watched| watched.text == watch.pattern);
        let Some(at) = at.or_else(|| self.add_watch_pattern(now, &watch.pattern)) else {
            return CoreReply::Response {
                waiter,
                body: response::naming::fuzzy_pattern_limit_error(),
            };
        };
        let watched = &mut self.patterns[at];
        if watched.watchers.insert(waiter.conn) {
            watched.home_cores[usize::from(from.0)] += 1;
        }
        let full = watched.matched.len().max(watched.linked.len()) >= self.matches_max;
        let body = if full {
            response::naming::fuzzy_match_limit_error()
        } else {
            response::naming::fuzzy_watch_ok_response()
        };
        let differences =
            name_changes_for_client(&(&watched.matched | &watched.linked), &watch.known, full);
        CoreReply::FuzzyWatched { waiter, watch, body, differences }
    }

    /// Adds a fuzzy watch pattern and returns its index. Returns `None` if the pattern limit is
    /// reached or the pattern is invalid (the home core normally rejects those first).
    fn add_watch_pattern(&mut self, now: Now, text: &str) -> Option<usize> {
        let pattern = Pattern::parse(text)?;
        let is_in_namespace =
            |watched: &WatchedPattern| watched.pattern.namespace() == pattern.namespace();
        let is_at_limit =
            self.patterns.iter().filter(|it| is_in_namespace(it)).count() >= self.patterns_max;
        if is_at_limit || self.patterns.len() >= FUZZY_PATTERNS_PER_CORE_MAX.max(self.patterns_max)
        {
            // At the limit, evict an unwatched pattern. Nacos rejects until its cleaner has run.
            let is_idle = |it: &WatchedPattern| {
                it.watchers.is_empty() && (!is_at_limit || is_in_namespace(it))
            };
            let idle = self.patterns.iter().position(is_idle)?;
            self.patterns.remove(idle);
        }
        let mut matched = BTreeSet::new();
        self.add_matches(&pattern, &mut matched, None);
        self.patterns.push(WatchedPattern {
            text: text.into(),
            linked: self.matching_linked(&pattern),
            pattern,
            matched,
            watchers: HashSet::with_hasher(self.changes.hasher().clone()),
            home_cores: vec![0; self.queues.len()],
            idle_since_ms: now.tick_ms,
        });
        Some(self.patterns.len() - 1)
    }

    /// Removes a fuzzy watcher. Its pattern is kept for `PATTERN_IDLE_MS`.
    pub fn unwatch(&mut self, now: Now, conn: ConnKey, pattern: &str) {
        let watched = self.patterns.iter_mut().find(|watched| *watched.text == *pattern);
        let Some(watched) = watched else { return };
        if watched.watchers.remove(&conn) {
            watched.home_cores[usize::from(conn.home.0.0)] -= 1;
            watched.idle_since_ms = now.tick_ms;
        }
    }

    pub fn tick(&mut self, now: Now) {
        self.pages.expire(now.tick_ms);
        self.patterns.retain(|watched| {
            !watched.watchers.is_empty() || now.tick_ms < watched.idle_since_ms + PATTERN_IDLE_MS
        });
    }

    /// Emits name change notices while there is `credit`, at most [`CHANGES_PER_TURN_MAX`] per
    /// core. Returns true if a notice must wait for credit.
    pub fn drain(&mut self, credit: &mut [usize], out: &mut Vec<Effect>) -> bool {
        let mut blocked = false;
        for (home, queue) in self.queues.iter_mut().enumerate() {
            let core = Core(home as u16);
            for _ in 0..CHANGES_PER_TURN_MAX.min(credit[home]) {
                let Some(service) = queue.pop_front() else { break };
                let Some(pending) = self.changes.get_mut(&service) else { continue };
                let change = pending.change;
                pending.home_cores.remove(core);
                if pending.home_cores.is_empty() {
                    self.changes.remove(&service);
                }
                credit[home] -= 1;
                let core_reply = CoreReply::NameChanged { service, change };
                out.push(Effect::CoreReply { to: Home(core), core_reply });
            }
            blocked |= credit[home] == 0 && !queue.is_empty();
        }
        blocked
    }

    pub fn has_pending_changes(&self) -> bool {
        !self.changes.is_empty()
    }
}

/// The names that may match `part`. Exact and prefix patterns avoid a full scan.
fn candidate_names<'a>(
    names: &'a ServiceNames,
    part: &'a PatternPart,
) -> Box<dyn Iterator<Item = &'a ServiceKey> + 'a> {
    match part {
        PatternPart::Exact(text) => Box::new(names.iter_from_name(text).take(1)),
        PatternPart::Prefix(text) => {
            let begins = move |name: &&ServiceKey| name.service().starts_with(&**text);
            Box::new(names.iter_from_name(text).take_while(begins))
        }
        PatternPart::All | PatternPart::Suffix(_) | PatternPart::Contains(_) => {
            Box::new(names.iter())
        }
        PatternPart::Never => Box::new(std::iter::empty()),
    }
}

/// Returns the changes to send to a client: names that it lacks, then names that no longer exist. A
/// `full` set may be incomplete, so then no name is reported as deleted (`naming.md` 8.3). Names
/// that may be private are always included; the home core filters them by permission.
fn name_changes_for_client(
    matched: &BTreeSet<ServiceKey>,
    known: &[Box<str>],
    full: bool,
) -> Vec<(ServiceKey, NameChange)> {
    let known: BTreeSet<&str> = known.iter().map(|key| &**key).collect();
    let missing = matched.iter().filter(|key| !known.contains(key.text()) || may_be_private(key));
    let mut list: Vec<_> = missing.map(|key| (key.clone(), NameChange::Added)).collect();
    if !full {
        let deleted = known.iter().filter_map(|text| parse_service_key(text));
        let deleted = deleted.filter(|key| !matched.contains(key));
        list.extend(deleted.map(|key| (key, NameChange::Deleted)));
    }
    list
}

#[cfg(test)]
mod tests;
