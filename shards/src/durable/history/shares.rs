//! How much history each namespace and config holds, ordered for eviction.
//!
//! Every order is total and depends only on the stored rows, so a member that has loaded a snapshot
//! evicts the same rows as one that has applied the log.

use ahash::RandomState;
use std::cmp::{Ordering, Reverse};
use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

/// Which config of a namespace loses a row, once none has repeats. Only a lower cluster version
/// selects another order than the default.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::durable) enum Order {
    /// The oldest row of all namespaces, unless the command asks for [`Self::Largest`].
    OldestFirst,
    Largest,
    /// The largest of those with more than their last different content; then the oldest.
    LastContents,
    /// The same, but a recent version outlasts the rows that are older than a day.
    #[default]
    RecentVersions,
}

/// The history of one config. The greatest holding is the first to lose a row.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(Rust, packed)]
pub(super) struct Holding {
    pub has_repeats: bool,
    /// The next row to go is the config's last different content. From [`Order::LastContents`] on.
    pub is_last_content: bool,
    pub bytes: u64,
    /// The number of the oldest row. It is unique, so no two holdings have the same rank.
    pub oldest: Reverse<u64>,
    pub rows: u32,
    pub config: u32,
}

impl Holding {
    /// Orders holdings by `amount`, and the last contents after all others, by their age.
    pub fn rank_by(self, amount: u64) -> (Option<u64>, Reverse<u64>) {
        ((!self.is_last_content).then_some(amount), self.oldest)
    }
}

impl Ord for Holding {
    fn cmp(&self, other: &Self) -> Ordering {
        let rank = |it: Self| (it.has_repeats, it.rank_by(it.bytes));
        rank(*self).cmp(&rank(*other))
    }
}

impl PartialOrd for Holding {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

#[derive(Debug, Default)]
struct NamespaceShare {
    name: Arc<str>,
    bytes: u64,
    rows: u64,
    configs: BTreeSet<Holding>,
    /// The number of each config's oldest row.
    oldest_rows: BTreeSet<u64>,
}

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct NamespaceRank {
    has_repeats: bool,
    bytes: u64,
    name: Arc<str>,
}

impl NamespaceShare {
    fn rank(&self) -> Option<NamespaceRank> {
        let has_repeats = self.configs.last()?.has_repeats;
        Some(NamespaceRank { has_repeats, bytes: self.bytes, name: self.name.clone() })
    }
}

#[derive(Debug, Default)]
pub(super) struct Shares {
    namespaces: HashMap<Arc<str>, NamespaceShare, RandomState>,
    ranks: BTreeSet<NamespaceRank>,
}

impl Shares {
    /// The approximate memory of a namespace's share, without its configs.
    const NAMESPACE_BYTES: u64 = 512;

    /// Replaces the holding of one config. `None` stands for a config without rows.
    pub fn replace(&mut self, namespace: &str, old: Option<Holding>, new: Option<Holding>) {
        let share = match self.namespaces.get_mut(namespace) {
            Some(share) => share,
            None => self.namespaces.entry(namespace.into()).or_insert_with_key(|name| {
                NamespaceShare { name: name.clone(), ..NamespaceShare::default() }
            }),
        };
        if let Some(rank) = share.rank() {
            self.ranks.remove(&rank);
        }

        if let Some(old) = old {
            share.configs.remove(&old);
            share.oldest_rows.remove(&{ old.oldest }.0);
            share.bytes -= old.bytes;
            share.rows -= u64::from(old.rows);
        }
        if let Some(new) = new {
            share.configs.insert(new);
            share.oldest_rows.insert({ new.oldest }.0);
            share.bytes += new.bytes;
            share.rows += u64::from(new.rows);
        }

        match share.rank() {
            Some(rank) => _ = self.ranks.insert(rank),
            None => _ = self.namespaces.remove(namespace),
        }
    }

    /// The config that loses a row at the size limit: the greatest of the largest namespace. While
    /// any config has repeats, only such configs are considered.
    pub fn largest(&self) -> Option<Holding> {
        self.namespaces[&self.ranks.last()?.name].configs.last().copied()
    }

    pub fn oldest_row(&self, namespace: &str) -> Option<u64> {
        self.namespaces.get(namespace)?.oldest_rows.first().copied()
    }

    /// Each namespace's number of rows, and its name.
    pub fn rows_by_namespace(&self) -> impl Iterator<Item = (u64, Arc<str>)> {
        self.namespaces.values().map(|share| (share.rows, share.name.clone()))
    }

    pub fn configs(&self, namespace: &str) -> impl Iterator<Item = Holding> {
        self.namespaces[namespace].configs.iter().copied()
    }

    pub fn memory_bytes(&self) -> u64 {
        self.namespaces.len() as u64 * Self::NAMESPACE_BYTES
    }
}
