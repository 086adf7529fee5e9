//! Distributed locks in the replicated state (`docs/locks.md`).
//!
//! Applying a command never compares times. Each holder and waiter (a "claim") has a timeout and a
//! version; the leader tracks the timeout on its monotonic clock and proposes the version's expiry.

pub mod change;
pub mod claim;
#[cfg(any(test, feature = "sim"))]
mod examples;
mod record;
pub mod table;

use crate::codec::DecodeError;
use crate::durable::answer::CommandReply;
use crate::durable::command::{Command, opcode};
use crate::durable::kind::{self, ApplyContext, ResourceKind};
use crate::durable::record::{open_value, put, value_writer};
use crate::durable::{Record, Table};
use bytes::Bytes;
use change::{Acquire, LockOperation, LockOutcome, LockTarget};
use claim::{Claim, LockApi, LockKey, LockSession, LockType};
use table::{ClaimSelector, LockTable};

/// How long a free lock is reserved for a waiting Nacos client. Java's `LockService` polls every 2
/// s. This affects how commands apply, so changing it needs a new cluster version.
pub const WAITER_RESERVATION_MS: u32 = 5_000;

/// The key of the [`LockHeader`]. Keys of claims begin with their lock type, which is never 0.
const HEADER_KEY: &[u8] = &[0];

/// Caps the timestamp that seeds fencing tokens, so that tokens stay exact as JSON numbers.
const TOKEN_CLOCK_MS_MAX: u64 = 1 << 43;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct LockHeader {
    /// The last value issued as a fencing token, waiter number or claim version.
    pub counter: u64,
    /// The cluster ID sent with the last acquisition ([`Acquire::cluster`]); 0 before the first.
    pub cluster: u64,
    /// The longest lease that was ever granted.
    pub longest_lease_ms: u32,
}

/// An event for a waiter, delivered by the node that serves the waiter's session.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LockEvent {
    /// A client of the typed API that waited for the lock has acquired it.
    Granted { session: LockSession, outcome: LockOutcome },
    /// The lock is reserved for a waiting Nacos client. `version` identifies its queue entry.
    Offered { session: LockSession, key: LockKey, owner: Box<str>, version: u64 },
}

#[derive(Debug, Default)]
pub struct Locks {
    header: LockHeader,
    table: LockTable,
    /// The lock events that have occurred since the last [`ResourceKind::swap_tables`].
    pub(super) events: Vec<LockEvent>,
}

impl Locks {
    pub fn header(&self) -> LockHeader {
        self.header
    }

    pub fn table(&self) -> &LockTable {
        &self.table
    }
}

struct Transaction<'a> {
    locks: &'a mut Locks,
    records: &'a mut Vec<Record>,
    at_ms: u64,
}

impl Transaction<'_> {
    fn apply(&mut self, operation: &LockOperation<'_>) -> LockOutcome {
        match *operation {
            LockOperation::Acquire(ref acquire) => self.acquire(acquire),
            LockOperation::Renew { target, token, lease_ms, session } => {
                let key = target.key();
                match self.take_holder(&key, target.owner, token) {
                    Some(holder) => self.store_holder(&key, Claim { session, ..holder }, lease_ms),
                    None => LockOutcome::NotFound,
                }
            }
            LockOperation::Release { target, token, api } => self.release(target, token, api),
            LockOperation::CancelWait { target } => {
                self.remove_claim(&target.key(), ClaimSelector::Waiter { owner: target.owner })
            }
            LockOperation::EndSession { session } => self.end_session(session),
            LockOperation::Expire { version } => {
                match self.locks.table.key_by_version(version).cloned() {
                    Some(key) => self.remove_claim(&key, ClaimSelector::Version(version)),
                    None => LockOutcome::NotFound,
                }
            }
        }
    }

    fn acquire(&mut self, acquire: &Acquire<'_>) -> LockOutcome {
        let (key, owner) = (acquire.target.key(), acquire.target.owner);
        self.locks.header.cluster = acquire.cluster;
        let lock = self.locks.table.get(&key);
        let is_free = lock.is_none_or(|lock| lock.holder.is_none());
        let waiters = lock.map_or(0, |lock| lock.waiters.len());
        let position = lock.and_then(|lock| lock.waiters.iter().position(|it| *it.owner == *owner));
        if let Some(outcome) = self.reacquire(&key, acquire, position.is_some()) {
            return outcome;
        }
        let is_next = is_free && (waiters == 0 || position == Some(0));
        match position {
            None if acquire.is_refresh() => return LockOutcome::NotFound,
            _ if !is_next && acquire.queue_ms == 0 => return LockOutcome::Busy,
            None if self.locks.table.claim_count() >= acquire.claims_max as usize => {
                return LockOutcome::TooManyClaims;
            }
            None if !is_next && waiters >= acquire.waiters_max as usize => {
                return LockOutcome::TooManyWaiters;
            }
            _ => {}
        }
        let queued = self.take_claim(&key, ClaimSelector::Waiter { owner });
        let (number, since_ms) =
            queued.map_or_else(|| (self.next_counter(), self.at_ms), |it| (it.number, it.since_ms));
        let claim = Claim {
            owner: owner.into(),
            address: acquire.address.into(),
            api: acquire.api,
            session: acquire.session,
            number,
            hold_count: 0,
            lease_ms: acquire.lease_ms,
            timeout_ms: acquire.queue_ms,
            version: 0,
            is_offered: false,
            since_ms,
            renewed_ms: 0,
        };
        match is_next {
            true => self.grant(&key, claim),
            false => LockOutcome::Queued { position: self.put_claim(&key, claim) as u32 },
        }
    }

    /// Handles an acquire request from the current holder: a duplicate, or a reentrant acquisition.
    fn reacquire(
        &mut self,
        key: &LockKey,
        acquire: &Acquire<'_>,
        is_queued: bool,
    ) -> Option<LockOutcome> {
        let holder =
            self.locks.table.holder(key).filter(|it| *it.owner == *acquire.target.owner)?;
        let (is_duplicate, session) = match acquire.api {
            // The holder repeated its call. Detach the lock from the session, so that cancelling
            // one call does not release a lock that the other call has granted to the client.
            LockApi::Typed => (true, LockSession::NONE),
            // A waiter that lost its connection before the response may not know it is the holder.
            LockApi::Nacos => {
                let has_reconnected = holder.session != acquire.session;
                (acquire.is_retry && !is_queued && has_reconnected, acquire.session)
            }
        };
        if !is_duplicate && key.lock_type != LockType::Reentrant {
            return None;
        }
        let holder = self.take_claim(key, ClaimSelector::Holder)?;
        let hold_count = holder.hold_count.saturating_add((!is_duplicate).into());
        Some(self.store_holder(key, Claim { session, hold_count, ..holder }, acquire.lease_ms))
    }

    fn release(&mut self, target: LockTarget<'_>, token: u64, api: LockApi) -> LockOutcome {
        let key = target.key();
        let Some(holder) = self.take_holder(&key, target.owner, token) else {
            if api == LockApi::Typed && token == 0 {
                self.remove_claim(&key, ClaimSelector::Waiter { owner: target.owner });
            }
            return LockOutcome::NotFound;
        };
        let hold_count = if api == LockApi::Nacos { holder.hold_count - 1 } else { 0 };
        if hold_count > 0 {
            // Keep the claim's version, so that the lease does not restart.
            self.locks.table.put(&key, Claim { hold_count, ..holder }, self.records);
        }
        self.pass_to_first_waiter(&key);
        LockOutcome::Released { hold_count }
    }

    fn end_session(&mut self, session: LockSession) -> LockOutcome {
        // Remove all claims first, or a freed lock could pass to the session that is ending.
        let mut keys = Vec::new();
        for version in self.locks.table.claim_versions_of_session(session) {
            if let Some(key) = self.locks.table.key_by_version(version).cloned() {
                self.take_claim(&key, ClaimSelector::Version(version));
                keys.push(key);
            }
        }
        keys.iter().for_each(|key| self.pass_to_first_waiter(key));
        if keys.is_empty() { LockOutcome::NotFound } else { LockOutcome::Removed }
    }

    fn remove_claim(&mut self, key: &LockKey, select: ClaimSelector<'_>) -> LockOutcome {
        if self.take_claim(key, select).is_none() {
            return LockOutcome::NotFound;
        }
        self.pass_to_first_waiter(key);
        LockOutcome::Removed
    }

    /// Passes a free lock to its first waiter: grants it, or reserves it for a Nacos client.
    fn pass_to_first_waiter(&mut self, key: &LockKey) {
        let free = self.locks.table.get(key).filter(|lock| lock.holder.is_none());
        if free.and_then(|lock| lock.waiters.front()).is_none_or(|first| first.is_offered) {
            return;
        }
        let Some(first) = self.take_claim(key, ClaimSelector::FirstWaiter) else { return };
        let session = first.session;
        let event = match first.api {
            LockApi::Typed => LockEvent::Granted { session, outcome: self.grant(key, first) },
            LockApi::Nacos => {
                let owner = first.owner.clone();
                self.put_claim(
                    key,
                    Claim { is_offered: true, timeout_ms: WAITER_RESERVATION_MS, ..first },
                );
                let version = self.locks.header.counter;
                LockEvent::Offered { session, key: key.clone(), owner, version }
            }
        };
        self.locks.events.push(event);
    }

    fn grant(&mut self, key: &LockKey, waiter: Claim) -> LockOutcome {
        // The clock is a lower bound for tokens, because restoring a backup rewinds the counter.
        let floor = self.at_ms.min(TOKEN_CLOCK_MS_MAX) * 1_000;
        self.locks.header.counter = self.locks.header.counter.max(floor);
        let (number, since_ms) = (self.next_counter(), self.at_ms);
        self.store_holder(
            key,
            Claim { number, since_ms, hold_count: 1, is_offered: false, ..waiter },
            0,
        )
    }

    /// Stores the lock's holder and restarts its lease. The lease is never shortened, so that a
    /// delayed request cannot end it earlier than a newer response has promised.
    fn store_holder(&mut self, key: &LockKey, holder: Claim, lease_ms: u32) -> LockOutcome {
        let lease_ms = holder.lease_ms.max(lease_ms);
        let header = &mut self.locks.header;
        header.longest_lease_ms = header.longest_lease_ms.max(lease_ms);
        let (token, hold_count) = (holder.number, holder.hold_count);
        self.put_claim(key, Claim { lease_ms, timeout_ms: lease_ms, ..holder });
        LockOutcome::Held { token, hold_count, lease_ms }
    }

    fn take_holder(&mut self, key: &LockKey, owner: &str, token: u64) -> Option<Claim> {
        let holder = self.locks.table.holder(key)?;
        let is_match = *holder.owner == *owner && (token == 0 || token == holder.number);
        is_match.then(|| self.take_claim(key, ClaimSelector::Holder))?
    }

    fn take_claim(&mut self, key: &LockKey, select: ClaimSelector<'_>) -> Option<Claim> {
        self.locks.table.take(key, select, self.records)
    }

    /// Stores a claim under a new version, which restarts its timeout.
    fn put_claim(&mut self, key: &LockKey, claim: Claim) -> usize {
        let claim = Claim { version: self.next_counter(), renewed_ms: self.at_ms, ..claim };
        self.locks.table.put(key, claim, self.records)
    }

    fn next_counter(&mut self) -> u64 {
        self.locks.header.counter += 1;
        self.locks.header.counter
    }
}

impl LockHeader {
    fn to_record(self) -> Record {
        let mut writer = value_writer(24);
        writer.u64(self.counter);
        writer.u64(self.cluster);
        writer.u64(self.longest_lease_ms.into());
        put(Table::Lock, Bytes::from_static(HEADER_KEY), writer)
    }

    fn read_record(value: &[u8]) -> Result<Self, DecodeError> {
        let mut reader = open_value(value)?;
        let header = Self {
            counter: reader.u64()?,
            cluster: reader.u64()?,
            longest_lease_ms: reader.u32()?,
        };
        reader.finish()?;
        Ok(header)
    }
}

impl ResourceKind for Locks {
    const TABLES: &[Table] = &[Table::Lock];
    const OPCODES: &[u8] = &[opcode::LOCK];
    const IN_DATABASE: bool = false;

    fn apply(&mut self, command: &Command<'_>, cx: &mut ApplyContext) -> CommandReply {
        let Command::Lock(change) = command else { return kind::unhandled_reply() };
        let header = self.header;
        let records = &mut cx.records;
        let outcome =
            Transaction { locks: self, records, at_ms: change.at_ms }.apply(&change.operation);
        if self.header != header {
            cx.records.push(self.header.to_record());
        }
        CommandReply::Lock(outcome)
    }

    fn load(
        &mut self,
        _: Table,
        key: &[u8],
        value: &[u8],
        _: &mut ApplyContext,
    ) -> Result<(), DecodeError> {
        if key == HEADER_KEY {
            self.header = LockHeader::read_record(value)?;
        } else {
            let (key, claim) = Claim::read_record(key, value)?;
            self.table.insert(&key, claim);
        }
        Ok(())
    }

    fn clear(&mut self) {
        *self = Self::default();
    }

    /// Publishes only the token counter to other cores, because only the Raft core reads locks.
    fn swap_tables(&mut self, cx: &mut ApplyContext) {
        self.events.clear();
        cx.tables.set_lock_counter(self.header.counter);
    }

    #[cfg(any(test, feature = "sim"))]
    fn examples() -> Vec<Bytes> {
        examples::example_commands()
    }

    #[cfg(any(test, feature = "sim"))]
    fn dump(&self, _: &crate::config::table::Tables) -> String {
        format!("{:?} {:?}", self.header, self.table)
    }
}

#[cfg(test)]
mod tests;
