//! Retries a lock renewal across a leader change, because the Java client stops renewing after one
//! error. Applying a renewal twice merely restarts the lease. No other lock request is retried.

use super::LockService;
use nacre_runtime::executor::{now, sleep, with_timeout};
use nacre_shards::durable::answer::CommitError;
use nacre_shards::durable::locks::change::{LockOperation, LockOutcome};
use nacre_shards::durable::locks::claim::LockSession;
use nacre_shards::message::lock::LockError;
use std::time::Duration;

/// A lock renewal is retried for this long after it arrives. The Java client waits 15 s for it.
const RETRY_TIMEOUT: Duration = Duration::from_secs(12);

const RETRY_DELAY: Duration = Duration::from_millis(100);

impl LockService {
    /// Retries a lock renewal after its `first` attempt, if needed. The call keeps its slot in the
    /// inter-core queue meanwhile, which bounds the number of pending renewals.
    pub(super) async fn renew_with_retries(
        &self,
        renewal: LockOperation<'_>,
        first: impl Future<Output = Result<LockOutcome, LockError>>,
    ) -> Result<LockOutcome, LockError> {
        let LockOperation::Renew { lease_ms, session, .. } = renewal else { return first.await };
        let is_typed = session == LockSession::NONE;
        // Leave a typed API client enough of its lease to retry on another node.
        let deadline = match is_typed {
            true => now() + RETRY_TIMEOUT.min(Duration::from_millis(lease_ms.into()) / 3),
            false => now() + RETRY_TIMEOUT,
        };
        let mut result = first.await;
        while let Err(LockError::Uncommitted(CommitError::NoLeader | CommitError::Unknown)) = result
            && now() + RETRY_DELAY < deadline
        {
            sleep(RETRY_DELAY).await;
            // Stop if the connection has closed: the client may have a new session by now, and the
            // renewal would move the lock back to the old one.
            if !is_typed && self.sessions.borrow().connection_waiter(session).is_none() {
                break;
            }
            let left = deadline.saturating_duration_since(now());
            result = with_timeout(left, self.propose(renewal)).await.unwrap_or(result);
        }
        result
    }
}
