//! Forwards commands to the leader. They complete once applied locally, for read-your-writes.

use super::{Inner, OpenRaft, State};
use crate::raft::group::ProposeError;
use crate::raft::limits::LEADER_RETRY;
use crate::raft::machine::{Machine, OutputGuard};
use crate::raft::messages::{Request, Response};
use crate::raft::network::{CallError, PeerChannel, PeerClient};
use crate::raft::timing::write_timeout;
use crate::raft::types::{Batch, LogId};
use futures_lite::future;
use nacre_runtime::executor::{now, sleep, with_timeout};
use std::cell::Cell;
use std::time::{Duration, Instant};

/// Tracks how long writes have found no leader, so that later writes wait less.
#[derive(Debug, Default)]
pub(super) struct NoLeaderTracker {
    /// The times of the first and the last attempt that found no leader.
    attempts: Cell<Option<(Instant, Instant)>>,
}

impl NoLeaderTracker {
    /// Records an attempt that found no leader. Returns true if there has been no leader for
    /// `timeout`. Resets after `timeout` without an attempt.
    fn record_attempt(&self, timeout: Duration) -> bool {
        let now = now();
        let recent = self.attempts.get().filter(|(_, last)| now - *last < timeout);
        let since = recent.map_or(now, |(since, _)| since);
        self.attempts.set(Some((since, now)));
        now - since >= timeout
    }
}

impl<M: Machine> Inner<M> {
    /// Forwards a batch to the leader, awaiting an election if needed. A new leader writes locally.
    pub(super) async fn forward_to_leader(
        &self,
        raft: &OpenRaft<M>,
        batch: Batch,
    ) -> Result<Vec<M::Output>, ProposeError> {
        let awaiting = self.applied.start_retaining_outputs();
        loop {
            let leader = self.live_leader(raft);
            let written = match &leader {
                Some((node, _)) if *node == self.identity.node => {
                    self.write_as_leader(raft, batch.clone()).await?.map(|(id, _)| id)
                }
                Some((node, peer)) => {
                    let lost = async {
                        self.wait_for_leader_loss(raft, *node, batch.0.len()).await;
                        Err(interrupted_error("the leader became unreachable during the request"))
                    };
                    future::or(propose_to_leader(peer, &batch), lost).await?
                }
                None => None,
            };
            if let Some(id) = written {
                self.leaderless.attempts.set(None);
                return self.await_applied(raft, &awaiting, (id, batch.0.len())).await;
            }
            if self.leaderless.record_attempt(self.settings.timing.leader_timeout()) {
                return Err(match (&*self.state.borrow(), leader) {
                    // A leader stays below its reserve only if no other voter has space either.
                    (State::ReadOnly(cause), Some(_)) => ProposeError::ReadOnly(cause.clone()),
                    (_, leader) => ProposeError::NoLeader(leader.map(|(node, _)| node)),
                });
            }
            sleep(LEADER_RETRY).await;
        }
    }

    /// Waits until this member has applied entry `id`. Its size, `bytes`, extends the timeouts.
    async fn await_applied(
        &self,
        raft: &OpenRaft<M>,
        awaiting: &OutputGuard<M::Output>,
        (id, bytes): (LogId, usize),
    ) -> Result<Vec<M::Output>, ProposeError> {
        let timeout = async {
            with_timeout(write_timeout(bytes), self.wait_for_leader_timeout(raft, bytes)).await;
            None
        };
        let results = future::or(awaiting.wait_for_outputs(&id), timeout).await;
        results.ok_or_else(|| {
            interrupted_error("the write was committed but not applied on this member")
        })
    }
}

/// Returns the log id of the batch's entry, or `None` if it was not written and may be retried.
async fn propose_to_leader(
    leader: &PeerClient,
    batch: &Batch,
) -> Result<Option<LogId>, ProposeError> {
    let request = Request::Propose(batch.clone());
    match leader.call(PeerChannel::Control, &request, write_timeout(batch.0.len())).await {
        Ok(Response::Written(id)) => Ok(Some(id)),
        Ok(Response::NotLeader(_)) | Err(CallError::NotSent(_)) => Ok(None),
        Ok(Response::Rejected(error @ ProposeError::Interrupted(_))) => Err(error),
        // A leader that cannot write is about to step down.
        Ok(Response::Rejected(_)) => Ok(None),
        Ok(other) => Err(ProposeError::Interrupted(
            format!("unexpected response from the leader: {other:?}").into(),
        )),
        Err(CallError::NoResponse(error)) => Err(ProposeError::Interrupted(error.into())),
    }
}

fn interrupted_error(reason: &str) -> ProposeError {
    ProposeError::Interrupted(reason.into())
}
