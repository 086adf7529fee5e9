//! Calls of the lock service, which runs on the Raft core, and its replies.

use crate::durable::answer::CommitError;
use crate::durable::locks::change::LockOutcome;
use crate::durable::locks::claim::{Lock, LockKey};

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LockCall {
    Request(LockRequest),
    /// A connection that may hold or await locks ended; `release` is set if the client closed it.
    Disconnected {
        connection: u64,
        release: bool,
    },
    /// The sender's waiting acquire call was dropped. `release` is set if the client cancelled it.
    Cancelled {
        release: bool,
    },
    /// Requests the keys of all locks whose name contains this text.
    Search(Box<str>),
    /// Requests the state of these locks, each with at most `waiters_max` of its waiters.
    Describe {
        keys: Vec<LockKey>,
        waiters_max: usize,
    },
}

/// A client's request. The lock service checks the lengths of its strings.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LockRequest {
    pub key: LockKey,
    pub owner: Box<str>,
    pub action: LockAction,
    /// The client's Nacos connection; `None` for the typed API.
    pub connection: Option<LockConnection>,
}

/// An operation on a lock. A fencing `token` of 0 matches whichever grant is current.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LockAction {
    Acquire { lease_ms: u32, wait_ms: u32, is_retry: bool },
    Renew { token: u64, lease_ms: u32 },
    Release { token: u64 },
    CancelWait,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LockConnection {
    /// The connection id, unique in the process.
    pub id: u64,
    /// The client's address, which identifies it if it sent no lock owner; otherwise empty.
    pub address: Box<str>,
    /// Fencing tokens below this one were granted before the connection was set up.
    pub first_token: u64,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LockReply {
    Outcome(LockOutcome),
    Failed(LockError),
    /// The call has no result yet. If it waits for the lock, a notification brings the result.
    Pending,
    /// Notifies a waiting Nacos client that the lock is reserved for it.
    Offer {
        key: LockKey,
        owner: Box<str>,
    },
    Keys(Vec<LockKey>),
    /// Each requested lock with its total number of waiters. A free lock has no holder.
    Locks(Vec<(Lock, usize)>),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum LockError {
    #[error("The lock name must have 1 to 512 bytes and must not be blank.")]
    Name,
    #[error("The lock owner must have 1 to 256 bytes.")]
    Owner,
    #[error("The cluster has reached its limit of 100000 lock holders and waiters.")]
    TooManyClaims,
    #[error("The lock has reached its limit of 1024 waiters.")]
    TooManyWaiters,
    #[error("The owner is no longer in the lock's queue, please try again.")]
    Dequeued,
    #[error(
        "The cluster was restored from a backup or recovered; locks are unavailable for another \
         {seconds} s, until earlier leases have ended. An operator can end the wait with `nacre \
         cluster unblock-locks`."
    )]
    Restored { seconds: u64 },
    #[error("{}", .0.message())]
    Uncommitted(CommitError),
}
