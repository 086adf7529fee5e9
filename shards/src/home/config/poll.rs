//! Long polls of 1.x clients (`http-api.md` 2.3), held on the core that received them.
//!
//! A poll is compared with the tables and registered in the same turn, and cores are notified of a
//! change only after the tables were swapped, so no change is missed. When a config changes, its
//! polls are checked in bounded slices, one per turn. A poll completes, with that one config, only
//! if the variant its client would receive differs from the client's copy. A held poll costs one
//! record, one more per config, and a timer wheel entry; it needs no task.

mod receipts;
pub mod respond;

use crate::budget::usage::{Amount, Ledger};
use crate::config::config_use::NameHash;
use crate::config::entry::Entry;
use crate::config::gray::Labels;
use crate::config::interest::CoreInterest;
use crate::config::md5::Md5;
use crate::config::table::Tables;
use crate::containers::index::RecordIndex;
use crate::containers::slab::{END, Slab};
use crate::key::{ConfigKey, Core};
use crate::limits::{POLL_KEYS_PER_CORE_MAX, POLLS_PER_CORE_MAX};
use crate::message::config::{ChangedConfig, Poll, PollItem};
use crate::message::inspection::PollReceipt;
use crate::wheel::{NO_TICK, Tick};
use ahash::RandomState;
use receipts::{PollEvent, PollReceipts};
use std::collections::VecDeque;
use std::sync::Arc;

#[derive(Debug)]
struct HeldPoll {
    client_ip: Box<str>,
    tag: Option<Box<str>>,
    ticket: u32,
    first_entry: u32,
    /// When the long poll's hold time ends, in milliseconds. The value wraps around.
    deadline: u32,
    /// The Unix time at which the poll arrived, in milliseconds.
    arrived_ms: u64,
    /// Tick of the poll's current entry in the timer wheel.
    timer: Tick,
    /// True if the poll must complete as soon as this node's configs are verified as current.
    is_urgent: bool,
}

impl HeldPoll {
    fn labels(&self) -> Labels<'_> {
        Labels::new(&self.client_ip, self.tag.as_deref())
    }
}

/// One config of a held long poll, with the MD5 of the client's copy.
#[derive(Debug)]
struct PollEntry {
    md5: Option<Md5>,
    poll: u32,
    config: u32,
    /// The index of this entry in [`PolledConfig::entries`].
    position: u32,
    next: u32,
    with_tenant: bool,
    /// True if the client's config may be newer than this node's, so no change is reported.
    is_unverified: bool,
    /// True if the client's copy of the config was up to date when the poll arrived.
    was_current: bool,
}

const _: () = assert!(Slab::<HeldPoll>::ENTRY_BYTES <= 64, "15,000 of them a core");
const _: () = assert!(Slab::<PollEntry>::ENTRY_BYTES <= 48, "a million of them a core");

#[derive(Debug)]
struct PolledConfig {
    key: ConfigKey,
    entries: Vec<u32>,
    is_queued: bool,
    /// True if the config changed again while its polls were being checked.
    needs_recheck: bool,
    /// The poll entries below this index have not been checked since the config last changed.
    cursor: u32,
}

#[derive(Debug)]
pub struct PollTable {
    held: Slab<HeldPoll>,
    entries: Slab<PollEntry>,
    configs: Slab<PolledConfig>,
    by_key: RecordIndex,
    by_ticket: RecordIndex,
    /// A round-robin queue of configs whose polls need a check. It may include removed configs.
    check_queue: VecDeque<u32>,
    pub(crate) receipts: PollReceipts,
    pub(crate) ledger: Ledger,
    pub(super) interest: Arc<CoreInterest>,
}

impl PollTable {
    pub fn new(hasher: RandomState, core: Core, tables: &Tables) -> Self {
        Self {
            held: Slab::default(),
            entries: Slab::default(),
            configs: Slab::default(),
            by_key: RecordIndex::new(hasher.clone()),
            by_ticket: RecordIndex::new(hasher.clone()),
            receipts: PollReceipts::new(hasher, tables.local().recent_changes().cursor()),
            check_queue: VecDeque::new(),
            ledger: Ledger::default(),
            interest: Arc::clone(tables.local().interests().of(core)),
        }
    }

    pub fn len(&self) -> usize {
        self.held.len()
    }

    pub fn is_empty(&self) -> bool {
        self.held.is_empty()
    }

    pub fn has_pending_checks(&self) -> bool {
        !self.check_queue.is_empty()
    }

    fn has_capacity(&self, keys: usize) -> bool {
        self.held.len() < POLLS_PER_CORE_MAX && self.entries.len() + keys <= POLL_KEYS_PER_CORE_MAX
    }

    fn insert(&mut self, ticket: u32, poll: Poll, deadline: u64, arrived_ms: u64) -> u32 {
        let Poll { items, client_ip, tag, hold_ms: _ } = poll;
        let held = HeldPoll {
            client_ip,
            tag,
            ticket,
            first_entry: END,
            deadline: deadline as u32,
            arrived_ms,
            timer: NO_TICK,
            is_urgent: false,
        };
        let poll = self.held.insert(held);
        self.by_ticket.insert(&ticket, poll);
        for PollItem { key, md5, with_tenant } in items {
            self.ledger.add(key.name().namespace, Amount::from_watches(1));
            let config = self.find_or_insert_config(key);
            let links = &mut self.configs[config].entries;
            let position = links.len() as u32;
            let next = self.held[poll].first_entry;
            let md5 = Md5::parse(&md5);
            let (is_unverified, was_current) = (false, true);
            let link = PollEntry {
                md5,
                poll,
                config,
                position,
                next,
                with_tenant,
                is_unverified,
                was_current,
            };
            let link_index = self.entries.insert(link);
            links.push(link_index);
            self.held[poll].first_entry = link_index;
        }
        poll
    }

    fn find_config(&self, key: &ConfigKey) -> Option<u32> {
        self.by_key.find(key, |at| self.configs[at].key == *key)
    }

    fn find_or_insert_config(&mut self, key: ConfigKey) -> u32 {
        if let Some(config) = self.find_config(&key) {
            return config;
        }
        self.interest.add(key.name().hash());
        let (links, is_queued, needs_recheck, cursor) = (Vec::new(), false, false, 0);
        let config = self.configs.insert(PolledConfig {
            key,
            entries: links,
            is_queued,
            needs_recheck,
            cursor,
        });
        self.by_key.insert(&self.configs[config].key, config);
        config
    }

    /// Removes a long poll and returns the ticket that identifies its HTTP call. `completed_ms` is
    /// the time of its response, if it gets one.
    fn remove_poll(
        &mut self,
        poll: u32,
        completed_ms: Option<u64>,
        tables: &Tables,
    ) -> Option<u32> {
        let held = self.held.remove(poll)?;
        self.by_ticket.remove(&held.ticket, poll);
        let mut next = held.first_entry;
        while let Some(link) = self.entries.remove(next) {
            next = link.next;
            let polled = &mut self.configs[link.config];
            if let Some(tick_ms) = completed_ms {
                tables
                    .local()
                    .absences()
                    .record_poll_gap(NameHash::new(polled.key.name()), tick_ms);
            }
            let event = match completed_ms.is_some() {
                true => PollEvent::Completed {
                    was_current: link.was_current,
                    arrived_ms: held.arrived_ms,
                },
                false => PollEvent::Disconnected,
            };
            self.receipts.record_poll_event(tables, (&polled.key, link.md5), held.labels(), event);
            self.ledger.add(polled.key.name().namespace, Amount::from_watches(-1));
            polled.entries.swap_remove(link.position as usize);
            if let Some(moved) = polled.entries.get(link.position as usize) {
                self.entries[*moved].position = link.position;
            }
            if polled.entries.is_empty() {
                let polled = self.configs.remove(link.config).expect("looked at above");
                self.by_key.remove(&polled.key, link.config);
                self.interest.remove(polled.key.name().hash());
            }
        }
        Some(held.ticket)
    }

    /// The address of the client whose poll has this ticket, if it is still held.
    pub(crate) fn client_ip(&self, ticket: u32) -> Option<&str> {
        let poll = self.by_ticket.find(&ticket, |at| self.held[at].ticket == ticket)?;
        Some(&self.held[poll].client_ip)
    }

    /// Removes a poll without a response, because its HTTP client has disconnected.
    pub(crate) fn cancel(&mut self, ticket: u32, tables: &Tables) {
        let is_match = |at| self.held[at].ticket == ticket;
        if let Some(poll) = self.by_ticket.find(&ticket, is_match) {
            self.remove_poll(poll, None, tables);
        }
    }

    /// Schedules a check of a changed config's polls. The tables must already hold the new content.
    pub(crate) fn on_config_changed(&mut self, key: &ConfigKey) {
        let Some(config) = self.find_config(key) else { return };
        let polled = &mut self.configs[config];
        // The polls that were already checked for the previous change must be checked again.
        if std::mem::replace(&mut polled.is_queued, true) {
            polled.needs_recheck = true;
        } else {
            polled.cursor = polled.entries.len() as u32;
            self.check_queue.push_back(config);
        }
    }

    /// The exclusive upper bound of the indexes of polled configs.
    pub(crate) fn config_index_end(&self) -> u32 {
        self.configs.index_bound()
    }

    pub(crate) fn config_at(&self, index: u32) -> Option<&ConfigKey> {
        self.configs.get(index).map(|config| &config.key)
    }

    pub(crate) fn poll_count(&self, key: &ConfigKey) -> usize {
        self.find_config(key).map_or(0, |config| self.configs[config].entries.len())
    }

    /// For each recent change of a config, counts the notified clients that have polled again.
    pub(crate) fn count_receipts(
        &self,
        key: &ConfigKey,
        tables: &Tables,
        run_time_ms: u64,
    ) -> Vec<PollReceipt> {
        let indexes =
            self.find_config(key).into_iter().flat_map(|config| &self.configs[config].entries);
        let links = indexes.map(|index| &self.entries[*index]);
        let held = links.map(|link| (self.held[link.poll].labels(), link.md5));
        self.receipts.delivery_counts(tables, key, run_time_ms, held)
    }

    /// The labels and the MD5 of each poll that waits for the config.
    pub(crate) fn pollers(
        &self,
        key: &ConfigKey,
    ) -> impl Iterator<Item = (Labels<'_>, Option<Md5>)> {
        let links = self.find_config(key).into_iter().flat_map(|at| &self.configs[at].entries);
        links.map(|link| &self.entries[*link]).map(|link| (self.held[link.poll].labels(), link.md5))
    }

    /// The client address and all configs of each poll that waits for the config at `index`.
    pub(crate) fn polls_of(
        &self,
        index: u32,
    ) -> impl Iterator<Item = (&str, impl Iterator<Item = &ConfigKey>)> {
        self.configs[index].entries.iter().filter_map(|link| self.poll_at(self.entries[*link].poll))
    }

    pub(crate) fn poll_index_end(&self) -> u32 {
        self.held.index_bound()
    }

    /// The client address and the configs of a poll.
    pub(crate) fn poll_at(&self, index: u32) -> Option<(&str, impl Iterator<Item = &ConfigKey>)> {
        let held = self.held.get(index)?;
        let first = self.entries.get(held.first_entry);
        let links = std::iter::successors(first, |link| self.entries.get(link.next));
        Some((&*held.client_ip, links.map(|link| &self.configs[link.config].key)))
    }

    /// The configs of the poll at `index`, each with the client's MD5.
    pub(crate) fn copies_at(&self, index: u32) -> impl Iterator<Item = (&ConfigKey, Option<Md5>)> {
        let first = self.held.get(index).and_then(|held| self.entries.get(held.first_entry));
        let links = std::iter::successors(first, |link| self.entries.get(link.next));
        links.map(|link| (&self.configs[link.config].key, link.md5))
    }

    /// Calls `visit` with each config that `client_ip` is polling, and the client's MD5.
    pub(crate) fn for_each_polled_config(
        &self,
        client_ip: &str,
        mut visit: impl FnMut(&ConfigKey, Option<Md5>),
    ) {
        for (_, held) in self.held.iter().filter(|(_, held)| *held.client_ip == *client_ip) {
            let mut next = held.first_entry;
            while let Some(link) = self.entries.get(next) {
                next = link.next;
                visit(&self.configs[link.config].key, link.md5);
            }
        }
    }

    fn next_entry_to_check(&mut self, config: u32) -> Option<u32> {
        let polled = self.configs.get_mut(config)?;
        if !polled.is_queued {
            return None;
        }
        polled.cursor = polled.cursor.min(polled.entries.len() as u32);
        if polled.cursor == 0 {
            polled.is_queued = std::mem::take(&mut polled.needs_recheck);
            if !polled.is_queued {
                return None;
            }
            polled.cursor = polled.entries.len() as u32;
        }
        polled.cursor -= 1;
        Some(polled.entries[polled.cursor as usize])
    }

    /// Returns the config as changed if the content served to this client differs from its copy.
    fn detect_change(&self, link: u32, candidates: &[Arc<Entry>]) -> Option<ChangedConfig> {
        let link = &self.entries[link];
        let labels = self.held[link.poll].labels();
        let served = candidates.iter().find_map(|entry| Some(entry.variant_for(labels)?.md5));
        let key = self.configs[link.config].key.clone();
        (served != link.md5 && !link.is_unverified)
            .then_some(ChangedConfig { key, with_tenant: link.with_tenant })
    }
}

#[cfg(test)]
mod tests;
