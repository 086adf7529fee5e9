//! Long polls of 1.x clients (`http-api.md` 2.3), held on the core that received them.
//!
//! A poll is compared with the tables and registered in the same turn, and cores are notified of a
//! change only after the tables were swapped. So no change is missed between the two steps. When a
//! config changes, its polls are checked in bounded slices, one per turn. A poll completes, with
//! that one config, only if the variant its client would receive differs from the client's copy. A
//! held poll costs one record, one more for each config, and an entry in the timer wheel: no task
//! and no timer of its own.

mod receipts;
pub mod respond;

use crate::budget::usage::{Amount, Ledger};
use crate::config::entry::Entry;
use crate::config::gray::Labels;
use crate::config::md5::{Md5, md5_string};
use crate::config::table::Tables;
use crate::containers::index::Index;
use crate::containers::slab::{END, Slab};
use crate::key::ConfigKey;
use crate::limits::{POLL_KEYS_PER_CORE_MAX, POLLS_PER_CORE_MAX};
use crate::message::config::{ChangedConfig, Poll, PollItem};
use crate::message::inspection::PollReceipt;
use crate::wheel::{NO_TICK, Tick};
use ahash::RandomState;
use receipts::{PollEvent, Receipts};
use std::collections::VecDeque;
use std::sync::Arc;

/// A held poll.
#[derive(Debug)]
struct HeldPoll {
    client_ip: Box<str>,
    tag: Option<Box<str>>,
    ticket: u32,
    /// First of its [`PollLink`]s.
    first: u32,
    /// When the hold time ends; wraps.
    deadline: u32,
    /// Tick of its valid entry in the timer wheel.
    timer: Tick,
    /// It is held only for a verification round.
    is_urgent: bool,
}

impl HeldPoll {
    fn labels(&self) -> Labels<'_> {
        Labels::new(&self.client_ip, self.tag.as_deref())
    }
}

/// Links a held poll to one of its configs.
#[derive(Debug)]
struct PollLink {
    md5: Option<Md5>,
    poll: u32,
    config: u32,
    /// Index in the config's list of waits.
    position: u32,
    /// Next wait of the same poll.
    next: u32,
    with_tenant: bool,
    /// The copy may be newer than the tables, so no change is reported.
    is_unverified: bool,
    /// The copy was the one in the tables when the poll arrived.
    was_current: bool,
}

const _: () = assert!(Slab::<HeldPoll>::ENTRY_BYTES <= 64, "15,000 of them a core");
const _: () = assert!(Slab::<PollLink>::ENTRY_BYTES <= 48, "a million of them a core");

/// A config with held polls.
#[derive(Debug)]
struct PolledConfig {
    key: ConfigKey,
    waits: Vec<u32>,
    /// Its polls are being checked: it is in [`Polls::fanning`].
    fanning: bool,
    /// It changed during the current round, so another round follows.
    again: bool,
    /// Waits below this index have not been checked in this round.
    cursor: u32,
}

/// All held polls of one core.
#[derive(Debug)]
pub struct Polls {
    held: Slab<HeldPoll>,
    waits: Slab<PollLink>,
    configs: Slab<PolledConfig>,
    /// Index of `configs`.
    by_key: Index,
    /// Index of `held`.
    by_ticket: Index,
    /// Configs whose polls are being checked, round-robin. May contain numbers of removed configs.
    fanning: VecDeque<u32>,
    pub(crate) receipts: Receipts,
    pub(crate) ledger: Ledger,
}

impl Polls {
    pub fn new(hasher: RandomState) -> Self {
        Self {
            held: Slab::default(),
            waits: Slab::default(),
            configs: Slab::default(),
            by_key: Index::new(hasher.clone()),
            by_ticket: Index::new(hasher.clone()),
            receipts: Receipts::new(hasher),
            fanning: VecDeque::new(),
            ledger: Ledger::default(),
        }
    }

    /// Number of held polls.
    pub fn len(&self) -> usize {
        self.held.len()
    }

    pub fn is_empty(&self) -> bool {
        self.held.is_empty()
    }

    /// Whether polls are ready to complete.
    pub fn has_work(&self) -> bool {
        !self.fanning.is_empty()
    }

    fn has_capacity(&self, keys: usize) -> bool {
        self.held.len() < POLLS_PER_CORE_MAX && self.waits.len() + keys <= POLL_KEYS_PER_CORE_MAX
    }

    /// Holds a poll. Returns its number.
    fn insert(&mut self, ticket: u32, poll: Poll, deadline: u64) -> u32 {
        let Poll { items: wants, client_ip, tag, hold_ms: _ } = poll;
        let held = HeldPoll {
            client_ip,
            tag,
            ticket,
            first: END,
            deadline: deadline as u32,
            timer: NO_TICK,
            is_urgent: false,
        };
        let poll = self.held.insert(held);
        self.by_ticket.insert(&ticket, poll);
        for PollItem { key, md5, with_tenant } in wants {
            self.ledger.add(key.name().namespace, Amount::watches(1));
            let config = self.config_or_insert(key);
            let waits = &mut self.configs[config].waits;
            let position = waits.len() as u32;
            let next = self.held[poll].first;
            let md5 = Md5::parse(&md5);
            let (is_unverified, was_current) = (false, true);
            let link = PollLink {
                md5,
                poll,
                config,
                position,
                next,
                with_tenant,
                is_unverified,
                was_current,
            };
            let wait = self.waits.insert(link);
            waits.push(wait);
            self.held[poll].first = wait;
        }
        poll
    }

    /// The number of a config, if polls wait for it.
    fn config(&self, key: &ConfigKey) -> Option<u32> {
        self.by_key.find(key, |at| self.configs[at].key == *key)
    }

    fn config_or_insert(&mut self, key: ConfigKey) -> u32 {
        if let Some(config) = self.config(&key) {
            return config;
        }
        let (waits, fanning, again, cursor) = (Vec::new(), false, false, 0);
        let config = self.configs.insert(PolledConfig { key, waits, fanning, again, cursor });
        self.by_key.insert(&self.configs[config].key, config);
        config
    }

    /// Removes a poll. Returns the ticket of its HTTP call.
    fn end(&mut self, poll: u32, is_completed: bool, tables: &Tables) -> Option<u32> {
        let held = self.held.remove(poll)?;
        self.by_ticket.remove(&held.ticket, poll);
        let mut next = held.first;
        while let Some(wait) = self.waits.remove(next) {
            next = wait.next;
            let awaited = &mut self.configs[wait.config];
            let event = match is_completed {
                true => PollEvent::Completed { was_current: wait.was_current },
                false => PollEvent::Disconnected,
            };
            self.receipts.record(tables, (&awaited.key, wait.md5), held.labels(), event);
            self.ledger.add(awaited.key.name().namespace, Amount::watches(-1));
            awaited.waits.swap_remove(wait.position as usize);
            if let Some(moved) = awaited.waits.get(wait.position as usize) {
                self.waits[*moved].position = wait.position;
            }
            if awaited.waits.is_empty() {
                let awaited = self.configs.remove(wait.config).expect("looked at above");
                self.by_key.remove(&awaited.key, wait.config);
            }
        }
        Some(held.ticket)
    }

    /// The HTTP client disconnected: removes its poll without a response.
    pub(crate) fn cancel(&mut self, ticket: u32, tables: &Tables) {
        let is_match = |at| self.held[at].ticket == ticket;
        if let Some(poll) = self.by_ticket.find(&ticket, is_match) {
            self.end(poll, false, tables);
        }
    }

    /// A config changed; the tables already contain the new state.
    pub(crate) fn config_changed(&mut self, key: &ConfigKey) {
        let Some(config) = self.config(key) else { return };
        let awaited = &mut self.configs[config];
        // Waits that this round has already checked must be checked again.
        if std::mem::replace(&mut awaited.fanning, true) {
            awaited.again = true;
        } else {
            awaited.cursor = awaited.waits.len() as u32;
            self.fanning.push_back(config);
        }
    }

    /// Number of polls that wait for a config.
    pub(crate) fn count(&self, key: &ConfigKey) -> usize {
        self.config(key).map_or(0, |config| self.configs[config].waits.len())
    }

    /// The counts of the polls since each recent change of a config.
    pub(crate) fn read_receipts(
        &self,
        key: &ConfigKey,
        tables: &Tables,
        run_time_ms: u64,
    ) -> Vec<PollReceipt> {
        let waits = self.config(key).into_iter().flat_map(|config| &self.configs[config].waits);
        let links = waits.map(|wait| &self.waits[*wait]);
        let held = links.map(|link| (self.held[link.poll].labels(), link.md5));
        self.receipts.read(tables, key, run_time_ms, held)
    }

    /// Client addresses of the polls that wait for a config, with the clients' MD5.
    pub(crate) fn waiting_for(&self, key: &ConfigKey, mut visit: impl FnMut(&str, String)) {
        let Some(config) = self.config(key) else { return };
        for wait in &self.configs[config].waits {
            let wait = &self.waits[*wait];
            visit(&self.held[wait.poll].client_ip, md5_string(wait.md5));
        }
    }

    /// Configs that polls of a client address wait for, with the client's MD5.
    pub(crate) fn polled_by(&self, client_ip: &str, mut visit: impl FnMut(&ConfigKey, String)) {
        for (_, held) in self.held.iter().filter(|(_, held)| *held.client_ip == *client_ip) {
            let mut next = held.first;
            while let Some(wait) = self.waits.get(next) {
                next = wait.next;
                visit(&self.configs[wait.config].key, md5_string(wait.md5));
            }
        }
    }

    /// The config's next wait to check in this round; `None` when the round has ended.
    fn next_wait(&mut self, config: u32) -> Option<u32> {
        let awaited = self.configs.get_mut(config)?;
        if !awaited.fanning {
            return None;
        }
        awaited.cursor = awaited.cursor.min(awaited.waits.len() as u32);
        if awaited.cursor == 0 {
            awaited.fanning = std::mem::take(&mut awaited.again);
            if !awaited.fanning {
                return None;
            }
            awaited.cursor = awaited.waits.len() as u32;
        }
        awaited.cursor -= 1;
        Some(awaited.waits[awaited.cursor as usize])
    }

    /// The change to respond with, if the client's variant differs from its copy.
    fn change_for(&self, wait: u32, entry: Option<&Arc<Entry>>) -> Option<ChangedConfig> {
        let wait = &self.waits[wait];
        let labels = self.held[wait.poll].labels();
        let seen = entry.and_then(|entry| entry.variant_for(labels)).map(|seen| seen.md5);
        let key = self.configs[wait.config].key.clone();
        (seen != wait.md5 && !wait.is_unverified)
            .then_some(ChangedConfig { key, with_tenant: wait.with_tenant })
    }
}

#[cfg(test)]
mod tests;
