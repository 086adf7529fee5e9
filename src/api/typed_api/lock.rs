//! Distributed locks.

use super::access::{Caller, StreamGrant};
use super::error::RpcError;
use super::{RpcResult, decode_without_lists, require_field};
use futures_lite::future;
use nacre_proto::standard::Message;
use nacre_proto::typed::lock::{
    self as wire, AcquireLockRequest, AcquireLockResponse, GetLockRequest, GetLockResponse,
    ReleaseLockRequest, ReleaseLockResponse, RenewLockRequest, RenewLockResponse,
};
use nacre_shards::auth::Action;
use nacre_shards::auth::resource::for_lock;
use nacre_shards::durable::answer::CommitError;
use nacre_shards::durable::locks::change::LockOutcome;
use nacre_shards::durable::locks::claim::{LockKey, LockType};
use nacre_shards::limits::{LOCK_LEASE_MS_DEFAULT, LOCK_LEASE_MS_MAX};
use nacre_shards::message::call::Call;
use nacre_shards::message::lock::{LockAction, LockCall, LockError, LockReply, LockRequest};
use nacre_shards::message::result::CallResult;
use nacre_transport::grpc::Status;

pub async fn acquire(caller: &Caller<'_>, message: &[u8]) -> RpcResult<Vec<u8>> {
    let AcquireLockRequest { key, owner, lease_ms, wait_ms } = decode_without_lists(message)?;
    let action =
        LockAction::Acquire { lease_ms: validate_lease(lease_ms)?, wait_ms, is_retry: false };
    let grant = (wait_ms > 0 && caller.api.is_auth_enabled()).then(StreamGrant::default);
    let caller = Caller { grant: grant.as_ref(), ..*caller };
    let response = match caller.request_lock(key, owner, action).await? {
        LockOutcome::Held { token, lease_ms, .. } => {
            AcquireLockResponse { acquired: true, fencing_token: token, lease_ms }
        }
        LockOutcome::TooManyClaims => return Err(LockError::TooManyClaims.into()),
        LockOutcome::TooManyWaiters => return Err(LockError::TooManyWaiters.into()),
        _ => AcquireLockResponse::default(),
    };
    Ok(response.encode_to_vec())
}

pub async fn renew(caller: &Caller<'_>, message: &[u8]) -> RpcResult<Vec<u8>> {
    let RenewLockRequest { key, owner, fencing_token, lease_ms } = decode_without_lists(message)?;
    let action = LockAction::Renew { token: fencing_token, lease_ms: validate_lease(lease_ms)? };
    match caller.request_lock(key, owner, action).await? {
        LockOutcome::Held { token, lease_ms, .. } => {
            Ok(RenewLockResponse { fencing_token: token, lease_ms }.encode_to_vec())
        }
        _ => Err(RpcError::new(Status::NotFound, "the owner does not hold the lock")),
    }
}

pub async fn release(caller: &Caller<'_>, message: &[u8]) -> RpcResult<Vec<u8>> {
    let ReleaseLockRequest { key, owner, fencing_token } = decode_without_lists(message)?;
    let action = LockAction::Release { token: fencing_token };
    let outcome = caller.request_lock(key, owner, action).await?;
    let released = matches!(outcome, LockOutcome::Released { .. });
    Ok(ReleaseLockResponse { released }.encode_to_vec())
}

pub async fn get(caller: &Caller<'_>, message: &[u8]) -> RpcResult<Vec<u8>> {
    let key = caller
        .authorize_lock(Action::Read, decode_without_lists::<GetLockRequest>(message)?.key)
        .await?;
    let call = LockCall::Describe { keys: vec![key], waiters_max: usize::MAX };
    let result = caller.api.shard_client.call(Call::Lock(Box::new(call))).await;
    let LockReply::Locks(mut locks) = lock_reply(result)? else { return Err(unexpected_reply()) };
    let (lock, _) = locks.pop().ok_or_else(unexpected_reply)?;
    let holder = lock.holder.map(|holder| wire::Holder {
        owner: holder.owner.into(),
        fencing_token: holder.number,
        lease_ms: holder.lease_ms,
        hold_count: holder.hold_count,
        acquired_unix_ms: holder.since_ms,
    });
    let waiters = lock.waiters.into_iter();
    let waiters =
        waiters.map(|it| wire::Waiter { owner: it.owner.into(), since_unix_ms: it.since_ms });
    Ok(GetLockResponse { holder, waiters: waiters.collect() }.encode_to_vec())
}

impl Caller<'_> {
    async fn authorize_lock(&self, action: Action, key: Option<wire::Key>) -> RpcResult<LockKey> {
        let key = require_field("key", key)?;
        let lock_type = match wire::LockType::try_from(key.r#type) {
            Ok(wire::LockType::Unspecified | wire::LockType::Mutex) => LockType::Mutex,
            Ok(wire::LockType::Reentrant) => LockType::Reentrant,
            Ok(wire::LockType::NonReentrant) => LockType::NonReentrant,
            Err(_) => return Err(RpcError::invalid("key.type", "unknown lock type")),
        };
        self.authorize(action, &for_lock(&key.name)).await?;
        Ok(LockKey { name: key.name.into(), lock_type })
    }

    async fn request_lock(
        &self,
        key: Option<wire::Key>,
        owner: String,
        action: LockAction,
    ) -> RpcResult<LockOutcome> {
        let key = self.authorize_lock(Action::Write, key).await?;
        let request = LockRequest { key, owner: owner.into(), action, connection: None };
        let call = Call::Lock(Box::new(LockCall::Request(request)));
        let result = match action {
            LockAction::Acquire { wait_ms: 1.., .. } => {
                let cancel = Call::Lock(Box::new(LockCall::Cancelled { release: true }));
                let waited =
                    async { Ok(self.api.shard_client.call_cancellable(call, cancel).await) };
                // Stop waiting if the caller loses access: it could not renew or release the lock.
                let denied = future::or(self.until_revoked(), self.fail_at_token_expiry());
                future::or(waited, denied).await?
            }
            _ => self.api.shard_client.call(call).await,
        };
        match lock_reply(result)? {
            LockReply::Outcome(outcome) => Ok(outcome),
            _ => Err(unexpected_reply()),
        }
    }
}

fn validate_lease(lease_ms: u32) -> RpcResult<u32> {
    match lease_ms {
        0 => Ok(LOCK_LEASE_MS_DEFAULT),
        1..=LOCK_LEASE_MS_MAX => Ok(lease_ms),
        _ => Err(RpcError::invalid("lease_ms", format!("lease_ms exceeds {LOCK_LEASE_MS_MAX}"))),
    }
}

fn lock_reply(result: CallResult) -> RpcResult<LockReply> {
    match result {
        CallResult::Lock(reply) => match *reply {
            LockReply::Failed(error) => Err(error.into()),
            reply => Ok(reply),
        },
        CallResult::Rejected(refused) => Err(refused.into()),
        _ => Err(unexpected_reply()),
    }
}

fn unexpected_reply() -> RpcError {
    RpcError::new(Status::Internal, "internal error: unexpected response type")
}

impl From<LockError> for RpcError {
    fn from(error: LockError) -> Self {
        let status = match error {
            LockError::Name => return Self::invalid("key.name", error.to_string()),
            LockError::Owner => return Self::invalid("owner", error.to_string()),
            LockError::TooManyClaims
            | LockError::TooManyWaiters
            | LockError::Uncommitted(CommitError::Rejected(_)) => Status::ResourceExhausted,
            LockError::Uncommitted(CommitError::ClusterVersion { .. }) => {
                Status::FailedPrecondition
            }
            LockError::Dequeued | LockError::Restored { .. } | LockError::Uncommitted(_) => {
                Status::Unavailable
            }
        };
        Self::new(status, error.to_string())
    }
}
