//! The lock table. All changes go through `take` and `put`, which keep indexes and records in sync.

use super::claim::{Claim, Lock, LockKey, LockSession};
use crate::durable::record::{delete_record, put};
use crate::durable::{Record, Table};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug, Default)]
pub struct LockTable {
    locks: BTreeMap<LockKey, Lock>,
    /// Maps the version of each claim (holder or waiter) to its lock key and its timeout.
    by_version: BTreeMap<u64, (LockKey, u32)>,
    /// Index of claims (lock holders and waiters) by session; the `u64` is the claim's version.
    by_session: BTreeSet<(LockSession, u64)>,
    holders: usize,
}

#[derive(Debug, Clone, Copy)]
pub(super) enum ClaimSelector<'a> {
    Holder,
    FirstWaiter,
    Waiter { owner: &'a str },
    Version(u64),
}

impl LockTable {
    pub fn get(&self, key: &LockKey) -> Option<&Lock> {
        self.locks.get(key)
    }

    pub fn holder(&self, key: &LockKey) -> Option<&Claim> {
        self.get(key)?.holder.as_ref()
    }

    pub fn iter(&self) -> impl Iterator<Item = (&LockKey, &Lock)> {
        self.locks.iter()
    }

    pub fn claim_count(&self) -> usize {
        self.by_version.len()
    }

    pub fn holder_count(&self) -> usize {
        self.holders
    }

    /// The key of the lock with this claim version; `None` if the claim was removed or renewed.
    pub fn key_by_version(&self, version: u64) -> Option<&LockKey> {
        self.by_version.get(&version).map(|(key, _)| key)
    }

    /// Iterates over (version, timeout) of all holders and waiters from `version` on, ascending.
    pub fn claim_timeouts_from(&self, version: u64) -> impl Iterator<Item = (u64, u32)> {
        self.by_version.range(version..).map(|(version, (_, timeout_ms))| (*version, *timeout_ms))
    }

    pub(super) fn claim_versions_of_session(&self, session: LockSession) -> Vec<u64> {
        let claims = self.by_session.range((session, 0)..=(session, u64::MAX));
        claims.map(|(_, version)| *version).collect()
    }

    /// Removes a claim (a lock's holder or waiter) and deletes its stored record.
    pub(super) fn take(
        &mut self,
        key: &LockKey,
        select: ClaimSelector<'_>,
        records: &mut Vec<Record>,
    ) -> Option<Claim> {
        let lock = self.locks.get_mut(key)?;
        let mut take_waiter = |is_selected: &dyn Fn(&Claim) -> bool| {
            let position = lock.waiters.iter().position(is_selected)?;
            lock.waiters.remove(position)
        };
        let claim = match select {
            ClaimSelector::Holder => lock.holder.take(),
            ClaimSelector::FirstWaiter => take_waiter(&|_| true),
            ClaimSelector::Waiter { owner } => take_waiter(&|claim| *claim.owner == *owner),
            ClaimSelector::Version(version) => {
                let holder = lock.holder.take_if(|claim| claim.version == version);
                holder.or_else(|| take_waiter(&|claim| claim.version == version))
            }
        }?;
        if lock.holder.is_none() && lock.waiters.is_empty() {
            self.locks.remove(key);
        }
        self.by_version.remove(&claim.version);
        self.by_session.remove(&(claim.session, claim.version));
        self.holders -= usize::from(claim.is_holder());
        records.push(delete_record(Table::Lock, claim.record_key(key)));
        Some(claim)
    }

    /// Adds a claim on a lock and writes its record. Returns the number of waiters ahead of it.
    pub(super) fn put(&mut self, key: &LockKey, claim: Claim, records: &mut Vec<Record>) -> usize {
        records.push(put(Table::Lock, claim.record_key(key), claim.record_value()));
        self.insert(key, claim)
    }

    /// Adds a claim on a lock, but writes no record. Returns the number of waiters ahead of it.
    pub(super) fn insert(&mut self, key: &LockKey, claim: Claim) -> usize {
        self.by_version.insert(claim.version, (key.clone(), claim.timeout_ms));
        if claim.session != LockSession::NONE {
            self.by_session.insert((claim.session, claim.version));
        }
        let lock = self.locks.entry(key.clone()).or_default();
        if claim.is_holder() {
            debug_assert!(lock.holder.is_none(), "a lock has at most one holder");
            self.holders += 1;
            lock.holder = Some(claim);
            return 0;
        }
        let position = lock.waiters.partition_point(|waiter| waiter.number < claim.number);
        lock.waiters.insert(position, claim);
        position
    }
}
