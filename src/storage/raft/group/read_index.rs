//! Read index (Ongaro's dissertation, 6.4): the leader confirms its commit index with a quorum, and
//! this member waits until it has applied that index.

use super::{Group, Inner, OpenRaft};
use crate::raft::limits::{LEADER_RETRY, READ_INDEX_TIMEOUT};
use crate::raft::machine::Machine;
use crate::raft::messages::{Request, Response};
use crate::raft::network::PeerChannel;
use futures_lite::future;
use nacre_runtime::executor::{sleep, with_timeout};
use openraft::ReadPolicy;

impl<M: Machine> Group<M> {
    /// Waits until readers on this node see every write that was committed before the call. False
    /// if that cannot be confirmed within [`READ_INDEX_TIMEOUT`].
    pub async fn wait_for_read_index(&self) -> bool {
        let linearized = async {
            loop {
                match self.0.fetch_read_index().await {
                    Some(index) => return self.0.applied.wait_until_visible(index).await,
                    // An election may be in progress.
                    None => sleep(LEADER_RETRY).await,
                }
            }
        };
        with_timeout(READ_INDEX_TIMEOUT, linearized).await.is_some()
    }
}

impl<M: Machine> Inner<M> {
    async fn fetch_read_index(&self) -> Option<u64> {
        let raft = self.raft.borrow().clone()?;
        let (leader, peer) = self.live_leader(&raft)?;
        if leader == self.identity.node {
            return confirm_read_index(&raft).await;
        }
        let requested = async {
            match peer.call(PeerChannel::Control, &Request::ReadIndex, READ_INDEX_TIMEOUT).await {
                Ok(Response::ReadIndex(index)) => Some(index),
                _ => None,
            }
        };
        let leader_changed = async {
            self.wait_for_leader_loss(&raft, leader, 0).await;
            None
        };
        future::or(requested, leader_changed).await
    }

    pub(super) async fn handle_read_index(&self, raft: &OpenRaft<M>) -> Response {
        confirm_read_index(raft).await.map_or(Response::NotLeader(None), Response::ReadIndex)
    }
}

/// The read index, if a quorum confirms this member's leadership. Needs no lease or clock.
async fn confirm_read_index<M: Machine>(raft: &OpenRaft<M>) -> Option<u64> {
    let linearizer = raft.get_read_linearizer(ReadPolicy::ReadIndex).await.ok()?;
    Some(linearizer.read_log_id().index())
}
