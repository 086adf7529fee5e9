//! Calls that wait for a password check, the policy service or the read barrier. Each cause has its
//! own limits, so that one cannot block the others.

use super::limits::{
    PASSWORD_CALL_BYTES_MAX, PASSWORD_CALLS_MAX, POLICY_CALL_BYTES_MAX, POLICY_CALLS_MAX,
    READS_WAITING_BYTES_MAX, READS_WAITING_MAX,
};
use super::read_barrier::{ReadBarrier, ReadError};
use crate::grpc_api::unary::AuthGate;
use nacre_auth::Authenticator;
use nacre_auth::credentials::OwnedCredentials;
use nacre_auth::ext_authz::AuthzCheck;
use nacre_proto::request::Kind;
use nacre_runtime::channels::CoreWaker;
use nacre_runtime::executor;
use nacre_shards::auth::Denial;
use nacre_shards::key::ConnKey;
use nacre_shards::limits::REJECTION_DELAY_MS;
use nacre_shards::message::Message;
use nacre_shards::message::effect::Effect;
use nacre_shards::response;
use nacre_shards::time::Now;
use std::cell::RefCell;
use std::collections::VecDeque;
use std::net::IpAddr;
use std::rc::Rc;
use std::sync::Arc;

#[derive(Debug)]
pub struct DeferredCall {
    pub conn: ConnKey,
    pub stream: u32,
    pub bytes: Vec<u8>,
}

#[derive(Debug)]
pub enum DeferredOutcome {
    Authenticated,
    /// The external policy service's decisions, in the order of the requested checks.
    PolicyChecked(Box<[bool]>),
    Denied(Denial),
    /// The read barrier has passed. Holds the policy service's earlier decision, if there was one.
    Linearized(Option<Box<[bool]>>),
    ReadFailed(ReadError),
}

impl DeferredOutcome {
    /// How the resumed call is authorized. Fails if it cannot be resumed.
    pub fn gate<'a>(
        &'a self,
        authenticator: &'a Authenticator,
        from: IpAddr,
        now: Now,
    ) -> Result<AuthGate<'a>, ReadError> {
        Ok(match self {
            Self::ReadFailed(error) => return Err(*error),
            Self::Authenticated | Self::Linearized(None) => {
                AuthGate::Authenticator(authenticator, from, now)
            }
            Self::PolicyChecked(decisions) | Self::Linearized(Some(decisions)) => {
                AuthGate::PolicyChecked(authenticator, from, now, decisions)
            }
            Self::Denied(denial) => AuthGate::Denied(*denial),
        })
    }
}

#[derive(Debug, Clone, Copy)]
enum WaitCause {
    Passwords,
    Policy,
    ReadIndex,
}

impl WaitCause {
    /// Returns the limits on the number of deferred calls and on their total bytes.
    const fn limits(self) -> (usize, usize) {
        match self {
            WaitCause::Passwords => (PASSWORD_CALLS_MAX, PASSWORD_CALL_BYTES_MAX),
            WaitCause::Policy => (POLICY_CALLS_MAX, POLICY_CALL_BYTES_MAX),
            WaitCause::ReadIndex => (READS_WAITING_MAX, READS_WAITING_BYTES_MAX),
        }
    }
}

pub fn failed_read_reply(conn: ConnKey, stream: u32, error: ReadError) -> Effect {
    let body = response::naming::typed_error(Kind::ConfigQuery, 503, error.text());
    Effect::Reply { conn, stream, body, delay_ms: REJECTION_DELAY_MS }
}

/// The deferred calls of one core; cheap to clone.
#[derive(Debug, Clone)]
pub struct DeferredCalls(Rc<DeferredState>);

#[derive(Debug)]
struct DeferredState {
    core_waker: Arc<CoreWaker>,
    read_barrier: Option<ReadBarrier>,
    inner: RefCell<DeferredQueue>,
}

#[derive(Debug, Default)]
struct DeferredQueue {
    ready: VecDeque<(WaitCause, DeferredCall, DeferredOutcome)>,
    /// The number of waiting calls and their total bytes, indexed by [`WaitCause`].
    waiting: [(usize, usize); 3],
}

impl DeferredCalls {
    /// Creates the queue. `read_barrier` is `None` on a standalone node.
    pub fn new(core_waker: Arc<CoreWaker>, read_barrier: Option<ReadBarrier>) -> Self {
        Self(Rc::new(DeferredState { core_waker, read_barrier, inner: RefCell::default() }))
    }

    pub fn read_barrier(&self) -> Option<ReadBarrier> {
        self.0.read_barrier.clone()
    }

    /// The read barrier that this message must pass before the shard handles it, if any.
    #[inline]
    pub fn barrier_for(&self, kind: Kind, message: &Message<'_>) -> Option<ReadBarrier> {
        let is_read = kind == Kind::ConfigQuery && matches!(message, Message::Call { .. });
        self.0.read_barrier.as_ref().filter(|barrier| is_read && barrier.is_active()).cloned()
    }

    /// Rejects an instance list request while this node's instance lists are incomplete. The reply
    /// is delayed, so that the SDK switches to another node before it retries.
    pub fn reject_listing(&self, conn: ConnKey, stream: u32, kind: Kind) -> Option<Effect> {
        let barrier = self.0.read_barrier.as_ref().filter(|_| kind.reads_service_state())?;
        let body =
            response::naming::typed_error(kind, 503, &barrier.check_can_serve(conn).err()?.text);
        Some(Effect::Reply { conn, stream, body, delay_ms: REJECTION_DELAY_MS })
    }

    /// Defers a config query until the read barrier passes. Returns a rejection if too many wait.
    pub fn defer_linearizable_read(
        &self,
        barrier: &ReadBarrier,
        call: DeferredCall,
        policy_decisions: Option<Box<[bool]>>,
    ) -> Option<Effect> {
        let (conn, stream, read_barrier) = (call.conn, call.stream, barrier.clone());
        let is_deferred = self.defer(WaitCause::ReadIndex, call, async move {
            read_barrier.wait().await.map_or_else(DeferredOutcome::ReadFailed, |()| {
                DeferredOutcome::Linearized(policy_decisions)
            })
        });
        (!is_deferred)
            .then(|| failed_read_reply(conn, stream, barrier.count_rejection(ReadError::QueueFull)))
    }

    /// Defers a call while its password is verified. Returns false if too many calls are waiting.
    pub fn defer_password_check(
        &self,
        authenticator: &Authenticator,
        credentials: OwnedCredentials,
        from: IpAddr,
        call: DeferredCall,
    ) -> bool {
        let authenticator = authenticator.clone();
        self.defer(WaitCause::Passwords, call, async move {
            match authenticator.verify_credentials(&credentials.as_credentials(), from).await {
                Ok(_) => DeferredOutcome::Authenticated,
                Err(denial) => DeferredOutcome::Denied(denial),
            }
        })
    }

    /// Defers a call while the policy service is queried. Returns false if too many calls wait.
    pub fn defer_policy_check(
        &self,
        authenticator: &Authenticator,
        checks: Vec<Option<AuthzCheck>>,
        from: IpAddr,
        call: DeferredCall,
    ) -> bool {
        let authenticator = authenticator.clone();
        self.defer(WaitCause::Policy, call, async move {
            match authenticator.run_policy_checks(&checks, from).await {
                Ok(decisions) => DeferredOutcome::PolicyChecked(decisions),
                Err(denial) => DeferredOutcome::Denied(denial),
            }
        })
    }

    fn defer(
        &self,
        kind: WaitCause,
        call: DeferredCall,
        decision: impl Future<Output = DeferredOutcome> + 'static,
    ) -> bool {
        {
            let mut inner = self.0.inner.borrow_mut();
            let (calls, bytes) = &mut inner.waiting[kind as usize];
            let (calls_max, bytes_max) = kind.limits();
            if *calls >= calls_max || *bytes + call.bytes.len() > bytes_max {
                return false;
            }
            *calls += 1;
            *bytes += call.bytes.len();
        }
        let calls = self.clone();
        executor::spawn(async move {
            let decision = decision.await;
            calls.0.inner.borrow_mut().ready.push_back((kind, call, decision));
            calls.0.core_waker.wake_if_asleep();
        })
        .detach();
        true
    }

    pub fn pop_ready(&self) -> Option<(DeferredCall, DeferredOutcome)> {
        let mut inner = self.0.inner.borrow_mut();
        let (kind, call, decision) = inner.ready.pop_front()?;
        let (calls, bytes) = &mut inner.waiting[kind as usize];
        *calls -= 1;
        *bytes -= call.bytes.len();
        Some((call, decision))
    }

    pub fn has_no_ready_calls(&self) -> bool {
        self.0.inner.borrow().ready.is_empty()
    }
}
