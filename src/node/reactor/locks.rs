//! The lock service (`docs/locks.md`), which runs on the Raft core. It turns requests into Raft
//! commands, notifies this node's waiters, and on the leader proposes lease expiries.

mod maintenance;
mod renewal;
mod restore;
mod sessions;
mod timers;

use super::replica::ReplicaHandle;
use crate::telemetry::counter::{Counter, Gauge};
use crate::telemetry::metrics;
use maintenance::LockOffer;
use nacre_runtime::clock::Epoch;
use nacre_runtime::executor::{self, with_timeout};
use nacre_shards::budget::BudgetRejection;
use nacre_shards::durable::answer::{CommandReply as Decision, CommitError};
use nacre_shards::durable::command::Command;
use nacre_shards::durable::locks::change::{
    Acquire, LockChange, LockOperation, LockOutcome, LockTarget,
};
use nacre_shards::durable::locks::claim::{Claim, Lock, LockApi, LockKey, LockSession};
use nacre_shards::durable::locks::{LockEvent, Locks};
use nacre_shards::limits::{
    LOCK_CLAIMS_MAX, LOCK_NAME_BYTES_MAX, LOCK_OWNER_BYTES_MAX, LOCK_WAITERS_MAX,
};
use nacre_shards::message::Message;
use nacre_shards::message::lock::{LockAction, LockCall, LockError, LockReply, LockRequest};
use nacre_shards::message::result::CallResult;
use nacre_shards::message::waiter::Waiter;
use nacre_shards::presence::Delay;
use nacre_storage::raft::runtime::oneshot_channel;
use sessions::LockSessions;
use std::cell::{Cell, RefCell};
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

/// How long a typed API client stays in a lock's wait queue without a refresh from its node.
const QUEUE_MS: u32 = 6_000;

const REFRESH_INTERVAL: Duration = Duration::from_secs(2);

/// Number of lock claims that are admitted even when the state memory limit is exceeded.
const RESERVED_CLAIMS: usize = 1_000;

const STARTING: LockError = LockError::Uncommitted(CommitError::Starting);

pub struct LockService {
    replica: Rc<ReplicaHandle>,
    epoch: Epoch,
    metrics: metrics::CoreMetricsHandle,
    sessions: RefCell<LockSessions>,
    /// Pending notifications to this node's clients that a lock is reserved for them.
    offers: RefCell<Vec<LockOffer>>,
    has_maintenance_task: Cell<bool>,
    peer_delay: Cell<Delay>,
}

impl LockService {
    /// Creates the lock service. Must be called before the Raft group is opened.
    pub fn new(
        replica: Rc<ReplicaHandle>,
        epoch: Epoch,
        metrics: metrics::CoreMetricsHandle,
    ) -> Rc<Self> {
        let (sessions, offers, is_maintained) = Default::default();
        let service = Rc::new(Self {
            replica,
            epoch,
            metrics,
            sessions,
            offers,
            has_maintenance_task: is_maintained,
            peer_delay: Cell::default(),
        });
        let weak = Rc::downgrade(&service);
        service.replica.watch_locks(move |locks, events| {
            if let Some(service) = weak.upgrade() {
                service.on_applied(locks, events);
            }
        });
        service
    }

    /// While another member is late, renewals may be waiting there, so leases are extended.
    pub fn set_peer_delay(&self, delay: Delay) {
        self.peer_delay.set(delay);
    }

    /// Handles a lock call and sends exactly one reply to `waiter`.
    pub fn handle(self: &Rc<Self>, waiter: Waiter, call: LockCall) {
        let (ended, release) = match call {
            LockCall::Request(request) => return self.handle_request(waiter, request),
            LockCall::Search(text) => {
                let reply = self.read_locks(|locks| {
                    let keys = locks.table().iter().map(|(key, _)| key);
                    LockReply::Keys(keys.filter(|key| key.name.contains(&*text)).cloned().collect())
                });
                return self.reply(waiter, reply.unwrap_or_else(LockReply::Failed));
            }
            LockCall::Describe { keys, waiters_max } => {
                let reply = self.read_locks(|locks| {
                    LockReply::Locks(
                        keys.iter().map(|it| describe_lock(locks, it, waiters_max)).collect(),
                    )
                });
                return self.reply(waiter, reply.unwrap_or_else(LockReply::Failed));
            }
            LockCall::Disconnected { connection, release } => {
                (self.sessions.borrow_mut().remove_connection(connection), release)
            }
            LockCall::Cancelled { release } => {
                (self.sessions.borrow_mut().remove_call(waiter), release)
            }
        };
        if let Some(session) = ended.filter(|_| release) {
            // If this command is not committed, the session's claims expire anyway.
            self.propose_then(LockOperation::EndSession { session }, |_| {});
        }
        self.reply(waiter, LockReply::Pending);
    }

    fn handle_request(self: &Rc<Self>, waiter: Waiter, request: LockRequest) {
        let action = request.action;
        let cluster = match self.validate_request(&request) {
            Ok(cluster) => cluster,
            Err(error) => return self.reply(waiter, self.count_and_reply(action, Err(error))),
        };
        let session = match (&request.connection, action) {
            (Some(connection), _) => {
                self.sessions.borrow_mut().add_connection(connection.id, waiter)
            }
            (None, LockAction::Acquire { wait_ms: wait_ms @ 1.., .. }) => {
                return self.start_blocking_acquire(waiter, request, cluster, wait_ms);
            }
            (None, _) => LockSession::NONE,
        };
        let predecessor = self.find_previous_claim(&request, session);
        let service = self.clone();
        let command = to_lock_operation(&request, predecessor.as_ref(), session, cluster);
        if !matches!(action, LockAction::Renew { .. }) {
            return self.propose_then(command, move |result| {
                service.reply(waiter, service.count_and_reply(action, result));
            });
        }
        // Propose before spawning the task, so that a later request cannot overtake this one.
        let first = self.propose(command);
        let task = async move {
            let renewal = to_lock_operation(&request, predecessor.as_ref(), session, cluster);
            let result = service.renew_with_retries(renewal, first).await;
            service.reply(waiter, service.count_and_reply(action, result));
        };
        executor::spawn(task).detach();
    }

    /// Validates a request before it is proposed. Returns the cluster ID for [`Acquire::cluster`].
    fn validate_request(&self, request: &LockRequest) -> Result<u64, LockError> {
        if request.key.name.trim().is_empty() || request.key.name.len() > LOCK_NAME_BYTES_MAX {
            return Err(LockError::Name);
        }
        if request.owner.is_empty() || request.owner.len() > LOCK_OWNER_BYTES_MAX {
            return Err(LockError::Owner);
        }
        let cluster = self.cluster_id()?;
        if matches!(request.action, LockAction::Release { .. } | LockAction::CancelWait) {
            return Ok(cluster);
        }
        if let Some(seconds @ 1..) = self.blocked_seconds()? {
            return Err(LockError::Restored { seconds });
        }
        let claims = self.read_locks(|locks| locks.table().claim_count())?;
        let budget = self.replica.tables.budget();
        let is_acquire = matches!(request.action, LockAction::Acquire { .. });
        if is_acquire && claims >= RESERVED_CLAIMS && budget.used() > budget.state_limit() {
            let rejection = budget.count_rejection(BudgetRejection::Memory);
            return Err(LockError::Uncommitted(CommitError::Rejected(rejection)));
        }
        Ok(cluster)
    }

    /// The lock's holder, if it appears to be an earlier connection of the same client. Clients
    /// before Nacos 3.3 send no owner, so only their address identifies them after a reconnect.
    fn find_previous_claim(&self, request: &LockRequest, session: LockSession) -> Option<Claim> {
        let connection = request.connection.as_ref().filter(|it| !it.address.is_empty())?;
        if !matches!(request.action, LockAction::Renew { .. } | LockAction::Release { .. }) {
            return None;
        }
        let holder =
            self.read_locks(|locks| locks.table().holder(&request.key).cloned()).ok()??;
        let is_earlier = holder.number < connection.first_token
            && self.sessions.borrow().connection_waiter(holder.session).is_none();
        (holder.address == connection.address && (is_earlier || holder.session == session))
            .then_some(holder)
    }

    /// Starts a blocking acquisition. If it has to wait, the result is sent as a notification,
    /// because a pending reply would occupy a slot in the inter-core queue.
    fn start_blocking_acquire(
        self: &Rc<Self>,
        waiter: Waiter,
        request: LockRequest,
        cluster: u64,
        wait_ms: u32,
    ) {
        let deadline = executor::now() + Duration::from_millis(wait_ms.into());
        let (session, granted) = self.sessions.borrow_mut().add_call(waiter);
        // Propose before spawning the task, so that a cancellation cannot overtake the proposal.
        let first = self.propose(to_lock_operation(&request, None, session, cluster));
        let service = self.clone();
        let task = async move {
            let mut result = first.await;
            let (mut granted, mut is_replied) = (pin!(granted), false);
            while let Ok(LockOutcome::Queued { .. }) = result {
                if !std::mem::replace(&mut is_replied, true) {
                    service.reply(waiter, LockReply::Pending);
                }
                let remaining = deadline.saturating_duration_since(executor::now());
                result = match with_timeout(remaining.min(REFRESH_INTERVAL), &mut granted).await {
                    Some(Ok(grant)) => Ok(grant),
                    Some(Err(_cancelled)) => return,
                    // Ending the session also releases a grant committed just before the timeout.
                    None if remaining <= REFRESH_INTERVAL => service
                        .propose(LockOperation::EndSession { session })
                        .await
                        .and(Ok(LockOutcome::Busy)),
                    None => service.refresh_waiter(&request, session, cluster).await,
                };
            }
            let reply = match service.sessions.borrow_mut().finish_call(waiter, session) {
                true => service.count_and_reply(request.action, result),
                false => LockReply::Pending,
            };
            if is_replied { service.notify(waiter, reply) } else { service.reply(waiter, reply) }
        };
        executor::spawn(task).detach();
    }

    /// Extends a waiter's time in the lock queue. Also detects a grant received in a Raft snapshot.
    async fn refresh_waiter(
        &self,
        request: &LockRequest,
        session: LockSession,
        cluster: u64,
    ) -> Result<LockOutcome, LockError> {
        let mut refresh = to_lock_operation(request, None, session, cluster);
        if let LockOperation::Acquire(acquire) = &mut refresh {
            acquire.is_retry = true;
        }
        match self.propose(refresh).await? {
            LockOutcome::NotFound => Err(LockError::Dequeued),
            outcome => Ok(outcome),
        }
    }

    fn count_and_reply(
        &self,
        action: LockAction,
        result: Result<LockOutcome, LockError>,
    ) -> LockReply {
        let counter = match (action, result) {
            (_, Err(LockError::Name | LockError::Owner)) => Some(Counter::LockInvalid),
            (_, Err(_)) => Some(Counter::LockUnavailable),
            (_, Ok(LockOutcome::TooManyClaims)) => Some(Counter::LimitLockClaims),
            (_, Ok(LockOutcome::TooManyWaiters)) => Some(Counter::LimitLockWaiters),
            (LockAction::CancelWait, _) | (_, Ok(LockOutcome::Removed)) => None,
            (LockAction::Renew { .. }, Ok(LockOutcome::Held { .. })) => Some(Counter::LockRenewed),
            (_, Ok(LockOutcome::Held { .. })) => Some(Counter::LockAcquired),
            (_, Ok(LockOutcome::Queued { .. } | LockOutcome::Busy)) => Some(Counter::LockBusy),
            (_, Ok(LockOutcome::Released { .. })) => Some(Counter::LockReleased),
            (_, Ok(LockOutcome::NotFound)) => Some(Counter::LockNotHeld),
        };
        counter.inspect(|counter| self.metrics.inc(*counter));
        result.map_or_else(LockReply::Failed, LockReply::Outcome)
    }

    /// Delivers the lock events of applied commands, before the proposers get their results.
    fn on_applied(self: &Rc<Self>, locks: &Locks, events: Vec<LockEvent>) {
        for event in events {
            match event {
                LockEvent::Granted { session, outcome } => {
                    self.sessions.borrow_mut().deliver_grant(session, outcome);
                }
                LockEvent::Offered { session, key, owner, version } => {
                    let offer = LockOffer { session, key, owner, version, age: 0 };
                    if self.push_offer(&offer, locks) {
                        self.offers.borrow_mut().push(offer);
                    }
                }
            }
        }
        let (claims, holders) = (locks.table().claim_count(), locks.table().holder_count());
        self.metrics.set_gauge(Gauge::LocksHeld, holders as u64);
        self.metrics.set_gauge(Gauge::LockWaiters, (claims - holders) as u64);
        if claims > 0 && !self.has_maintenance_task.replace(true) {
            executor::spawn(self.clone().run_maintenance()).detach();
        }
    }

    fn read_locks<T>(&self, read: impl FnOnce(&Locks) -> T) -> Result<T, LockError> {
        let group = self.replica.raft_group().ok_or(STARTING)?;
        group.try_with_machine(|replica| read(replica.state().locks())).ok_or(STARTING)
    }

    fn propose_then(
        &self,
        operation: LockOperation<'_>,
        then: impl FnOnce(Result<LockOutcome, LockError>) + 'static,
    ) {
        let command = Command::Lock(LockChange { at_ms: self.epoch.unix_ms(), operation }).encode();
        self.replica.admit_and_propose(command, move |result| {
            then(match result {
                Ok(Decision::Lock(outcome)) => Ok(outcome),
                Ok(_) => Err(LockError::Uncommitted(CommitError::Unknown)),
                Err(reason) => Err(LockError::Uncommitted(reason)),
            });
        });
    }

    /// Proposes `operation` to Raft immediately, not when the returned future is first polled.
    fn propose(
        &self,
        operation: LockOperation<'_>,
    ) -> impl Future<Output = Result<LockOutcome, LockError>> + use<> {
        let (sender, receiver) = oneshot_channel();
        self.propose_then(operation, move |result| {
            // Ignore the error: the waiting task may have ended.
            let _ = sender.try_send(result);
        });
        async { receiver.await.unwrap_or(Err(LockError::Uncommitted(CommitError::Stopping))) }
    }

    fn reply(&self, waiter: Waiter, reply: LockReply) {
        let result = CallResult::Lock(Box::new(reply));
        self.replica.send_to_shard(Message::StateRead { to: waiter.conn.home.0, waiter, result });
    }

    fn notify(&self, waiter: Waiter, reply: LockReply) {
        self.replica.send_to_shard(Message::LockNotice { waiter, reply: Box::new(reply) });
    }
}

/// Builds the lock operation for a request. With a `predecessor` (the claim of the client's earlier
/// connection), the operation uses that claim's owner and token.
fn to_lock_operation<'a>(
    request: &'a LockRequest,
    predecessor: Option<&'a Claim>,
    session: LockSession,
    cluster: u64,
) -> LockOperation<'a> {
    let owner = predecessor.map_or(&request.owner, |holder| &holder.owner);
    let target = LockTarget { lock_type: request.key.lock_type, name: &request.key.name, owner };
    let token_or = |token| predecessor.map_or(token, |holder| holder.number);
    let api = if request.connection.is_some() { LockApi::Nacos } else { LockApi::Typed };
    match request.action {
        LockAction::Acquire { lease_ms, wait_ms, is_retry } => LockOperation::Acquire(Acquire {
            target,
            address: request.connection.as_ref().map_or("", |connection| &connection.address),
            api,
            session,
            lease_ms,
            queue_ms: if api == LockApi::Typed && wait_ms > 0 { QUEUE_MS } else { wait_ms },
            is_retry,
            cluster,
            claims_max: LOCK_CLAIMS_MAX,
            waiters_max: LOCK_WAITERS_MAX,
        }),
        LockAction::Renew { token, lease_ms } => {
            LockOperation::Renew { target, token: token_or(token), lease_ms, session }
        }
        LockAction::Release { token } => {
            LockOperation::Release { target, token: token_or(token), api }
        }
        LockAction::CancelWait => LockOperation::CancelWait { target },
    }
}

fn describe_lock(locks: &Locks, key: &LockKey, waiters_max: usize) -> (Lock, usize) {
    let Some(Lock { holder, waiters }) = locks.table().get(key) else { return Default::default() };
    let first = waiters.iter().take(waiters_max).cloned().collect();
    (Lock { holder: holder.clone(), waiters: first }, waiters.len())
}
