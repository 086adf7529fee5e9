//! Resource usage accounting per namespace.
//!
//! Each core and the replicated state have a [`Ledger`] with one account for each namespace.
//! An account has one writer, so cores do not contend. Readers add up a namespace's accounts, which
//! only happens if it has a quota or memory is low.

use crate::key::slot_of;
use ahash::RandomState;
use arc_swap::ArcSwap;
use std::collections::HashMap;
use std::iter::Sum;
use std::ops::{Add, Neg, Sub};
use std::sync::atomic::{AtomicI64, Ordering::Relaxed};
use std::sync::{Arc, Weak};

/// Number of hash buckets for accounts. Adding an account copies only its bucket.
const BUCKETS: usize = 256;

/// A ledger updates the shared total only when its usage has changed by this many bytes.
const REPORT_BYTES: u64 = 64 << 10;

/// The resource usage of a namespace, or a change in that usage.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Amount {
    /// Ephemeral and persistent instances.
    pub instances: i64,
    /// Configs, including those that only have gray variants.
    pub configs: i64,
    /// Bytes of configs, gray variants, persistent instances, service settings and overrides.
    pub stored_bytes: i64,
    /// Bytes of memory used by instances and by the instance lists that contain them.
    pub instance_bytes: i64,
    /// Memory of the config history index. No quota applies, because tenants cannot free it.
    pub history_bytes: i64,
    /// Number of subscriptions, config listeners, and configs watched by pending long polls.
    pub watches: i64,
}

impl Amount {
    pub fn stored(bytes: usize) -> Self {
        Self { stored_bytes: bytes as i64, ..Self::default() }
    }

    pub fn from_watches(from_watches: i64) -> Self {
        Self { watches: from_watches, ..Self::default() }
    }

    pub fn total_bytes(self) -> i64 {
        self.stored_bytes + self.instance_bytes
    }

    pub fn without_decreases(self) -> Self {
        Self::from_fields(self.to_fields().map(|field| field.max(0)))
    }

    fn to_fields(self) -> [i64; 6] {
        let Self { instances, configs, stored_bytes, instance_bytes, history_bytes, watches } =
            self;
        [instances, configs, stored_bytes, instance_bytes, history_bytes, watches]
    }

    fn from_fields(fields: [i64; 6]) -> Self {
        let [instances, configs, stored_bytes, instance_bytes, history_bytes, watches] = fields;
        Self { instances, configs, stored_bytes, instance_bytes, history_bytes, watches }
    }
}

impl Add for Amount {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        let (left, other) = (self.to_fields(), other.to_fields());
        Self::from_fields(std::array::from_fn(|at| left[at] + other[at]))
    }
}

impl Neg for Amount {
    type Output = Self;

    fn neg(self) -> Self {
        Self::from_fields(self.to_fields().map(Neg::neg))
    }
}

impl Sub for Amount {
    type Output = Self;

    fn sub(self, other: Self) -> Self {
        self + -other
    }
}

impl Sum for Amount {
    fn sum<I: Iterator<Item = Self>>(amounts: I) -> Self {
        amounts.fold(Self::default(), Add::add)
    }
}

#[derive(Debug)]
struct NamespaceAccount {
    namespace: Arc<str>,
    fields: [AtomicI64; 6],
}

impl NamespaceAccount {
    fn amount(&self) -> Amount {
        Amount::from_fields(self.fields.each_ref().map(|field| field.load(Relaxed)))
    }
}

/// The resource usage of each namespace on this node, summed over all [`Ledger`]s.
#[derive(Debug)]
pub struct Usage {
    buckets: Box<[ArcSwap<Vec<Weak<NamespaceAccount>>>]>,
    total_bytes: AtomicI64,
}

impl Default for Usage {
    fn default() -> Self {
        let empty = Arc::new(Vec::new());
        let buckets = (0..BUCKETS).map(|_| ArcSwap::new(empty.clone())).collect();
        Self { buckets, total_bytes: AtomicI64::new(0) }
    }
}

impl Usage {
    pub fn get(&self, namespace: &str) -> Amount {
        let bucket = self.bucket(namespace).load();
        let accounts = bucket.iter().filter_map(Weak::upgrade);
        accounts.filter(|of| *of.namespace == *namespace).map(|account| account.amount()).sum()
    }

    /// The namespaces with usage on this node, even if never created. May contain duplicates.
    pub fn namespaces(&self) -> Vec<Arc<str>> {
        let mut all = Vec::new();
        for bucket in &self.buckets {
            let accounts = bucket.load();
            all.extend(accounts.iter().filter_map(|it| Some(it.upgrade()?.namespace.clone())));
        }
        all
    }

    pub fn total_bytes(&self) -> u64 {
        self.total_bytes.load(Relaxed).try_into().unwrap_or(0)
    }

    fn bucket(&self, namespace: &str) -> &ArcSwap<Vec<Weak<NamespaceAccount>>> {
        &self.buckets[slot_of(namespace) as usize % BUCKETS]
    }

    fn open_account(&self, namespace: &str) -> Arc<NamespaceAccount> {
        let account =
            Arc::new(NamespaceAccount { namespace: namespace.into(), fields: Default::default() });
        self.bucket(namespace).rcu(|accounts| {
            let open = accounts.iter().filter(|account| account.strong_count() > 0).cloned();
            open.chain([Arc::downgrade(&account)]).collect::<Vec<_>>()
        });
        account
    }
}

/// One writer's usage counters by namespace. Dropping it removes them from the [`Usage`].
#[derive(Debug, Default)]
pub struct Ledger {
    usage: Arc<Usage>,
    accounts: HashMap<Arc<str>, Arc<NamespaceAccount>, RandomState>,
    unreported_bytes: i64,
    has_empty_account: bool,
}

impl Ledger {
    pub fn new(usage: Arc<Usage>) -> Self {
        Self { usage, accounts: HashMap::default(), unreported_bytes: 0, has_empty_account: false }
    }

    pub fn belongs_to(&self, usage: &Arc<Usage>) -> bool {
        Arc::ptr_eq(&self.usage, usage)
    }

    /// The namespaces with usage, and those whose usage has ended since the last flush.
    pub(crate) fn namespaces(&self) -> impl Iterator<Item = &str> {
        self.accounts.keys().map(|namespace| &**namespace)
    }

    pub fn add(&mut self, namespace: &str, change: Amount) {
        if change == Amount::default() {
            return;
        }
        let account = match self.accounts.get(namespace) {
            Some(account) => account,
            None => {
                let account = self.usage.open_account(namespace);
                self.accounts.entry(account.namespace.clone()).or_insert(account)
            }
        };
        let amount = account.amount() + change;
        for (field, value) in account.fields.iter().zip(amount.to_fields()) {
            field.store(value, Relaxed);
        }
        self.has_empty_account |= amount == Amount::default();
        self.unreported_bytes += change.total_bytes();
        if self.unreported_bytes.unsigned_abs() >= REPORT_BYTES {
            self.update_shared_total();
        }
    }

    /// Closes empty accounts and updates the shared total. Must be called periodically.
    pub fn flush(&mut self) {
        if std::mem::take(&mut self.has_empty_account) {
            self.accounts.retain(|_, account| account.amount() != Amount::default());
        }
        self.update_shared_total();
    }

    pub fn clear(&mut self) {
        let accounts = self.accounts.drain();
        self.unreported_bytes -=
            accounts.map(|(_, account)| account.amount().total_bytes()).sum::<i64>();
        self.update_shared_total();
    }

    fn update_shared_total(&mut self) {
        if self.unreported_bytes != 0 {
            self.usage.total_bytes.fetch_add(std::mem::take(&mut self.unreported_bytes), Relaxed);
        }
    }
}

impl Drop for Ledger {
    fn drop(&mut self) {
        self.clear();
    }
}
