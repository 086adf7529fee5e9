//! The periodic work of the lock service, while any lock has a holder or a waiter.

use super::LockService;
use super::timers::{Leadership, LeaseTimers};
use crate::telemetry::counter::Counter;
use nacre_runtime::executor::{lateness, sleep};
use nacre_shards::durable::locks::Locks;
use nacre_shards::durable::locks::change::{LockOperation, LockOutcome};
use nacre_shards::durable::locks::claim::{LockKey, LockSession};
use nacre_shards::message::lock::LockReply;
use nacre_storage::raft::group::State;
use std::rc::Rc;
use std::time::Duration;

const TICK: Duration = Duration::from_millis(50);

/// A notification to a waiting Nacos client that a lock is reserved for it.
pub(super) struct LockOffer {
    pub session: LockSession,
    pub key: LockKey,
    pub owner: Box<str>,
    /// The version of the waiter's entry in the lock table.
    pub version: u64,
    /// Maintenance ticks since the offer was first sent.
    pub age: u64,
}

impl LockService {
    /// Resends lock offers and, on the leader, expires leases. Returns once no locks are left.
    pub(super) async fn run_maintenance(self: Rc<Self>) {
        let mut timers = LeaseTimers::default();
        loop {
            sleep(TICK).await;
            if self.read_locks(|locks| locks.table().claim_count()) == Ok(0) {
                break;
            }
            timers.advance(&lateness(), self.peer_delay.get(), self.leadership());
            let expired = self.read_locks(|locks| {
                // Resend lock offers with exponential backoff, because the Java client drops a
                // notification that arrives before it starts waiting.
                self.offers.borrow_mut().retain_mut(|offer| {
                    offer.age += 1;
                    !offer.age.is_power_of_two() || self.push_offer(offer, locks)
                });
                timers.take_expired(locks.table())
            });
            for version in expired.unwrap_or_default() {
                let metrics = self.metrics.clone();
                self.propose_then(LockOperation::Expire { version }, move |result| {
                    if result == Ok(LockOutcome::Removed) {
                        metrics.inc(Counter::LockExpired);
                    }
                });
            }
        }
        self.offers.take();
        self.has_maintenance_task.set(false);
    }

    fn leadership(&self) -> Leadership {
        let follows = || {
            let status = self.replica.raft_group().map(|group| group.status());
            status.is_some_and(|it| {
                it.state == State::Ok && it.leader.is_some_and(|id| id != it.node)
            })
        };
        match self.leader_term() {
            Some(term) => Leadership::Local { term },
            None if follows() => Leadership::Remote,
            None => Leadership::None,
        }
    }

    /// The Raft term, if this node is the leader, has a quorum and accepts renewals.
    pub(super) fn leader_term(&self) -> Option<u64> {
        let status = self.replica.raft_group()?.status();
        let accepts_writes = status.state == State::Ok;
        let is_serving = accepts_writes && self.replica.tables.is_ready();
        (is_serving && status.leader == Some(status.node)).then_some(status.term)
    }

    /// Pushes a lock offer to its waiter. Returns false if it has ended or the waiter is remote.
    pub(super) fn push_offer(&self, offer: &LockOffer, locks: &Locks) -> bool {
        let waiter = self.sessions.borrow().connection_waiter(offer.session);
        let Some(waiter) = waiter.filter(|_| locks.table().key_by_version(offer.version).is_some())
        else {
            return false;
        };
        self.notify(
            waiter,
            LockReply::Offer { key: offer.key.clone(), owner: offer.owner.clone() },
        );
        true
    }
}
