//! Notifies the clients of linked configs when a source, an export or a link changes.
//!
//! Listeners stay registered under the name that they requested. Each home core maps changes of
//! source configs to those names, in order and in bounded slices. A spurious notification is
//! harmless, because the client compares MD5s.

use crate::config::sharing::record::Kind;
use crate::config::sharing::rules::RuleSet;
use crate::config::table::Tables;
use crate::config::table::linked::config_name;
use crate::durable::state::ConfigChange;
use crate::home::HomeState;
use crate::key::ConfigKey;
use crate::naming::fuzzy::{MatchableName, NameChange};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

/// Maximum names visited per event loop iteration, about a millisecond of work.
const NAMES_PER_TURN: usize = 2_048;

/// How many namespaces can be checked for a link in the time that visiting one name takes.
const LOOKUPS_PER_NAME: usize = 4;

#[derive(Debug)]
enum NotifyJob {
    Source(ConfigKey),
    /// Switches the notifier to the latest sharing rules. At most one such job is queued.
    Rules,
    /// Rechecks listened and polled configs from this index on, after the sharing rules changed.
    Listeners {
        previous_epoch: u64,
        next: u32,
    },
    /// Notifies a namespace's fuzzy watchers of names that new sharing rules added or removed.
    Watches(String),
}

#[derive(Debug, Default)]
pub(crate) struct LinkNotifier {
    /// The sharing rules that the last [`NotifyJob::Rules`] job applied.
    rules: Arc<RuleSet>,
    has_queued_rules: bool,
    jobs: VecDeque<NotifyJob>,
    /// The source configs that have a queued job, each with whether it was created or deleted.
    sources: BTreeMap<ConfigKey, bool>,
}

impl LinkNotifier {
    pub fn has_work(&self) -> bool {
        !self.jobs.is_empty()
    }

    /// Queues jobs for changed exported configs and for changed sharing rules. Returns `changes`
    /// adjusted for links: a deleted config still exists for clients if a source has it.
    pub fn queue_changes(
        &mut self,
        home: &mut HomeState,
        mut changes: Arc<[ConfigChange]>,
    ) -> Arc<[ConfigChange]> {
        let tables = &home.cx.env.tables;
        if tables.sharing().version() == 0 {
            return changes;
        }
        let current = tables.sharing().rules();
        for change in changes.iter() {
            let name = change.key.parts();
            let exports = |rules: &RuleSet| {
                rules.is_exported(Kind::Config, name) || rules.may_export_dubbo_config(name)
            };
            if exports(&current) || exports(&self.rules) {
                *self.sources.entry(change.key.clone()).or_insert_with(|| {
                    self.jobs.push_back(NotifyJob::Source(change.key.clone()));
                    false
                }) |= change.presence.is_some();
            }
        }
        if current.epoch() != self.rules.epoch() && !self.has_queued_rules {
            self.has_queued_rules = true;
            self.jobs.push_back(NotifyJob::Rules);
        }
        for at in 0..changes.len() {
            let ConfigChange { key, presence, .. } = &changes[at];
            let served = || home.cx.env.tables.config_for_default_client(key.name());
            if *presence == Some(NameChange::Deleted) && served().is_some_and(|it| it.key != *key) {
                Arc::make_mut(&mut changes)[at].presence = Some(NameChange::Added);
                record_watched_names(home, &changes[at..=at]);
            }
        }
        changes
    }

    pub fn run_next_jobs(&mut self, home: &mut HomeState) {
        let (tables, mut visits) = (home.cx.env.tables.clone(), 0);
        let mut consumers = None;
        while visits < NAMES_PER_TURN
            && let Some(job) = self.jobs.pop_front()
        {
            visits += if matches!(job, NotifyJob::Source(_)) { 8 } else { NAMES_PER_TURN / 2 };
            let changes = match job {
                NotifyJob::Source(key) => {
                    let consumers = consumers.get_or_insert_with(|| namespaces_in_use(home));
                    visits += consumers.len() / LOOKUPS_PER_NAME;
                    self.changes_from_source(&tables, &key, consumers)
                }
                NotifyJob::Rules => {
                    self.switch_to_current_rules(home);
                    continue;
                }
                NotifyJob::Listeners { previous_epoch, next } => {
                    self.configs_with_changed_sources(home, previous_epoch, next)
                }
                NotifyJob::Watches(namespace) => self.watched_name_changes(home, &namespace),
            };
            record_watched_names(home, &changes);
            visits += changes.len();
            home.on_configs_changed(&changes);
        }
    }

    fn changes_from_source(
        &mut self,
        tables: &Tables,
        source: &ConfigKey,
        consumers: &BTreeSet<String>,
    ) -> Vec<ConfigChange> {
        let exists = tables.has_formal_content(source.name());
        let presence = if exists { NameChange::Added } else { NameChange::Deleted };
        let presence = (self.sources.remove(source) == Some(true)).then_some(presence);
        let change = |key| {
            let presence = presence.and_then(|presence| change_if_current(tables, &key, presence));
            ConfigChange { key, notifies: true, presence }
        };
        let (rules, source) = (&*self.rules, source.parts());
        let names = consumers.iter().flat_map(|it| rules.dependents_in(Kind::Config, source, it));
        let linked = tables.names_resolving_to(rules, source, names.collect());

        // Fuzzy watches omit shared Dubbo metadata, so its changes have no presence.
        let dubbo = consumers.iter().filter_map(|consumer| {
            let name = [consumer.as_str(), source[1], source[2]];
            rules.dubbo_candidates(name).find(|(_, candidate)| *candidate == source)?;
            let key = ConfigKey::from_valid(config_name(name));
            Some(ConfigChange { key, notifies: true, presence: None })
        });
        linked.into_iter().map(change).chain(dubbo).collect()
    }

    fn watched_name_changes(&self, home: &HomeState, namespace: &str) -> Vec<ConfigChange> {
        let tables = &home.cx.env.tables;
        let current = tables
            .linked_configs(&self.rules, namespace)
            .into_iter()
            .map(|key| (key, NameChange::Added));
        let known = home.scans.linked.iter().filter(|key| key.name().namespace == namespace);
        let change = |(key, presence)| ConfigChange {
            presence: change_if_current(tables, &key, presence),
            key,
            notifies: false,
        };
        current.chain(known.map(|key| (key.clone(), NameChange::Deleted))).map(change).collect()
    }

    fn switch_to_current_rules(&mut self, home: &HomeState) {
        let current = home.cx.env.tables.sharing().rules();
        let previous = std::mem::replace(&mut self.rules, current);
        self.has_queued_rules = false;
        let watched: BTreeSet<_> = home.config_watches.patterns().namespaces().collect();
        for namespace in watched {
            if self.rules.config_sources_changed_since(namespace, previous.epoch()) {
                self.jobs.push_front(NotifyJob::Watches(namespace.to_owned()));
            }
        }
        self.jobs.push_front(NotifyJob::Listeners { previous_epoch: previous.epoch(), next: 0 });
    }

    fn configs_with_changed_sources(
        &mut self,
        home: &HomeState,
        previous_epoch: u64,
        from: u32,
    ) -> Vec<ConfigChange> {
        let (topics, polls) = (home.listeners.subscriptions().topics(), &home.listeners.polls);
        let end = topics.index_bound().max(polls.config_index_end());
        let next = end.min(from + NAMES_PER_TURN as u32);
        if next < end {
            self.jobs.push_front(NotifyJob::Listeners { previous_epoch, next });
        }
        (from..next)
            .flat_map(|at| [topics.get(at).map(|topic| &topic.key), polls.config_at(at)])
            .flatten()
            .filter(|key| {
                self.rules.config_sources_changed_since(key.name().namespace, previous_epoch)
            })
            .filter(|key| !home.cx.env.tables.has_formal_content(key.name()))
            .map(|key| ConfigChange { key: key.clone(), notifies: true, presence: None })
            .collect()
    }
}

/// The namespaces in which clients of this core listen, poll or watch. Others need no notification.
fn namespaces_in_use(home: &mut HomeState) -> BTreeSet<String> {
    let watched = home.config_watches.patterns().namespaces().chain(home.scans.namespaces());
    let ledgers = home.listeners.budget_ledgers();
    let listened = ledgers.iter().flat_map(|ledger| ledger.namespaces());
    watched.chain(listened).map(str::to_owned).collect()
}

/// Records the linked names sent to fuzzy watchers, to recheck them when sharing rules change.
fn record_watched_names(home: &mut HomeState, changes: &[ConfigChange]) {
    let watched: BTreeSet<_> = home.config_watches.patterns().namespaces().collect();
    for ConfigChange { key, presence, .. } in changes {
        match presence {
            Some(NameChange::Added) if watched.contains(key.name().namespace) => {
                home.scans.linked.insert(key.clone());
            }
            Some(NameChange::Deleted) => _ = home.scans.linked.remove(key),
            _ => {}
        }
    }
}

/// Returns `change`, or `None` if a later creation or deletion of the config has undone it.
fn change_if_current(tables: &Tables, key: &ConfigKey, change: NameChange) -> Option<NameChange> {
    let exists = tables.config_for_default_client(key.name()).is_some();
    (exists == (change == NameChange::Added)).then_some(change)
}
