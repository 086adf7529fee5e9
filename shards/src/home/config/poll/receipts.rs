//! Tracks which long-polling clients were notified of a recent change, and which have polled again.
//!
//! Only a client's next poll shows that it has the new content. That poll may reach another core or
//! node, and nothing identifies the client but its address and tag. So each core only counts, and
//! the reader of the counts adds up those of all cores and nodes.
//!
//! A poll of a linked name is counted under the change of its source, which every core records.

use crate::config::entry::Variant;
use crate::config::gray::Labels;
use crate::config::md5::Md5;
use crate::config::recent::ChangeCursor;
use crate::config::table::Tables;
use crate::key::ConfigKey;
use crate::limits::{POLL_RECEIPT_CHANGES_MAX, POLL_RECEIPT_MS, POLL_RECEIPTS_MAX};
use crate::message::inspection::PollReceipt;
use ahash::RandomState;
use std::collections::{BTreeMap, HashMap, VecDeque};

/// A version that is older than this at its change was uncovered by a deletion, not written.
const REPLICATION_LAG_MS_MAX: u64 = 10_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum PollEvent {
    CompletedImmediately,
    Held,
    /// The poll got a response. `was_current` is true if it arrived with the latest content's MD5.
    Completed {
        was_current: bool,
        arrived_ms: u64,
    },
    Disconnected,
}

#[derive(Debug, Clone, Default)]
struct PollCounts {
    version: u64,
    notified: u32,
    has_outdated_poll: bool,
    /// `held` counts the waiting polls that have the current content, and `returned` is the peak of
    /// `held`, so that consecutive polls of one client count once.
    held: u32,
    returned: u32,
}

/// Poll counts by the polled name, the client address and the tag.
type ClientCounts = BTreeMap<(ConfigKey, Box<str>, Box<str>), PollCounts>;

#[derive(Debug)]
struct RecentConfigChange {
    key: ConfigKey,
    unix_ms: u64,
    run_time_ms: u64,
    clients: ClientCounts,
}

impl RecentConfigChange {
    fn clients_of(&self, key: &ConfigKey) -> ClientCounts {
        let rest = self.clients.range((key.clone(), Box::default(), Box::default())..);
        let clients = rest.take_while(|((polled, ..), _)| polled == key);
        clients.map(|(id, counts)| (id.clone(), counts.clone())).collect()
    }
}

/// Long-poll delivery counts for the recent config changes on one core, oldest first.
#[derive(Debug)]
pub struct PollReceipts {
    /// The node's changes after this position are not tracked yet.
    pub(crate) cursor: ChangeCursor,
    changes: VecDeque<RecentConfigChange>,
    /// The sequence number of `changes[0]`.
    first_sequence: usize,
    /// The sequence number of each config's latest change.
    latest: HashMap<ConfigKey, usize, RandomState>,
    entries: usize,
    /// The number of entries evicted by a limit before they expired.
    pub evicted: u64,
}

struct ServedConfigVersion {
    md5: Option<Md5>,
    /// The modification time of the served content. It is the same on all nodes.
    version: u64,
}

impl ServedConfigVersion {
    fn new(tables: &Tables, key: &ConfigKey, client: Labels<'_>) -> Self {
        let entry = tables.served_config(key.name(), client);
        let variant: Option<&Variant> = entry.as_ref().and_then(|entry| entry.variant_for(client));
        Self { md5: variant.map(|it| it.md5), version: variant.map_or(0, |it| it.modified_ms) }
    }

    fn counts_for_client<'a>(
        &self,
        clients: &'a mut ClientCounts,
        key: &ConfigKey,
        client: Labels<'_>,
    ) -> &'a mut PollCounts {
        let id = (key.clone(), client.client_ip.into(), client.tag.unwrap_or_default().into());
        clients.entry(id).or_insert(PollCounts { version: self.version, ..PollCounts::default() })
    }
}

impl PollReceipts {
    pub(super) fn new(hasher: RandomState, cursor: ChangeCursor) -> Self {
        let latest = HashMap::with_hasher(hasher);
        Self { cursor, changes: VecDeque::new(), first_sequence: 0, latest, entries: 0, evicted: 0 }
    }

    pub(crate) fn track_recent_changes(&mut self, run_time_ms: u64) {
        while let Some(batch) = self.cursor.advance() {
            for key in &batch.keys {
                self.start_tracking(key, batch.unix_ms, run_time_ms);
            }
        }
    }

    fn start_tracking(&mut self, key: &ConfigKey, unix_ms: u64, run_time_ms: u64) {
        self.expire(run_time_ms);
        self.latest.insert(key.clone(), self.first_sequence + self.changes.len());
        self.changes.push_back(RecentConfigChange {
            key: key.clone(),
            unix_ms,
            run_time_ms,
            clients: ClientCounts::new(),
        });
        self.evict_over_limits();
    }

    pub(super) fn expire(&mut self, run_time_ms: u64) {
        while self.changes.front().is_some_and(|it| it.run_time_ms + POLL_RECEIPT_MS <= run_time_ms)
        {
            self.remove_oldest();
        }
    }

    /// Evicts whole changes, oldest first, until the limits hold. Evicting single polls could drop
    /// a client's confirmation and make its notification look unconfirmed.
    fn evict_over_limits(&mut self) {
        while self.changes.len() > POLL_RECEIPT_CHANGES_MAX || self.entries > POLL_RECEIPTS_MAX {
            self.evicted += self.remove_oldest() as u64;
        }
    }

    fn remove_oldest(&mut self) -> usize {
        let Some(oldest) = self.changes.pop_front() else { return 0 };
        if self.latest.get(&oldest.key) == Some(&self.first_sequence) {
            self.latest.remove(&oldest.key);
        }
        self.first_sequence += 1;
        self.entries -= oldest.clients.len();
        oldest.clients.len()
    }

    /// Counts a poll event of a client whose copy has `md5`, if the config changed recently.
    pub(super) fn record_poll_event(
        &mut self,
        tables: &Tables,
        (key, md5): (&ConfigKey, Option<Md5>),
        client: Labels<'_>,
        event: PollEvent,
    ) {
        if self.latest.is_empty() {
            return;
        }
        let sources = tables.effective_sources(key);
        let numbers = sources.iter().chain([key]).filter_map(|it| self.latest.get(it));
        let Some(number) = numbers.max() else { return };
        let RecentConfigChange { clients, unix_ms, .. } =
            &mut self.changes[number - self.first_sequence];
        let (served, before) = (ServedConfigVersion::new(tables, key, client), clients.len());
        let counts = served.counts_for_client(clients, key, client);
        // A poll that arrived between a write and its replication to this node may be from a client
        // that another node has already notified, and counted.
        let is_new_version = *unix_ms < served.version + REPLICATION_LAG_MS_MAX;
        let may_be_counted = |arrived_ms| is_new_version && arrived_ms > served.version;
        match (served.md5 == md5, event) {
            (true, PollEvent::Held | PollEvent::CompletedImmediately) => {
                counts.returned = counts.returned.max(counts.held + 1);
                counts.held += u32::from(event == PollEvent::Held);
            }
            (true, PollEvent::Completed { .. } | PollEvent::Disconnected) => {
                counts.returned = counts.returned.max(1);
                counts.held = counts.held.saturating_sub(1);
            }
            (false, PollEvent::Completed { was_current: true, arrived_ms })
                if !may_be_counted(arrived_ms) =>
            {
                counts.notified += 1
            }
            (false, PollEvent::Disconnected) => {}
            (false, _) => counts.has_outdated_poll = true,
        }
        self.entries += clients.len() - before;
        self.evict_over_limits();
    }

    /// Returns the delivery counts for a config's recent changes. `held` lists its waiting polls,
    /// which may have arrived before this core learned of a change, or may not have completed yet.
    pub(super) fn delivery_counts<'a>(
        &self,
        tables: &Tables,
        key: &ConfigKey,
        run_time_ms: u64,
        held: impl Iterator<Item = (Labels<'a>, Option<Md5>)>,
    ) -> Vec<PollReceipt> {
        let sources = tables.effective_sources(key);
        let is_valid = |it: &&RecentConfigChange| {
            (it.key == *key || sources.contains(&it.key))
                && run_time_ms < it.run_time_ms + POLL_RECEIPT_MS
        };
        let changes = self.changes.iter().filter(is_valid);
        let mut changes: Vec<_> = changes.map(|it| (it.unix_ms, it.clients_of(key))).collect();
        changes.iter_mut().flat_map(|(_, all)| all.values_mut()).for_each(|counts| counts.held = 0);
        let Some((_, latest)) = changes.last_mut() else { return Vec::new() };
        for (client, md5) in held {
            let served = ServedConfigVersion::new(tables, key, client);
            let counts = served.counts_for_client(latest, key, client);
            if served.md5 == md5 {
                counts.held += 1;
                counts.returned = counts.returned.max(counts.held);
            } else {
                counts.notified += 1;
            }
        }
        let receipts = changes.into_iter().flat_map(|(changed_ms, clients)| {
            clients.into_iter().map(move |((_, ip, tag), counts)| {
                let PollCounts { version, notified, has_outdated_poll, returned, held } = counts;
                PollReceipt {
                    ip,
                    tag,
                    version,
                    changed_ms,
                    notified,
                    returned,
                    held,
                    has_outdated_poll,
                }
            })
        });
        receipts.collect()
    }
}
