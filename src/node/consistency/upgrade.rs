//! The leader raises the cluster version once all voters and learners support a higher one.

use crate::reactor::replica::{Replica, ReplicaHandle};
use nacre_runtime::executor::sleep;
use nacre_shards::durable::command::Command;
use nacre_shards::durable::version::INITIAL;
use nacre_storage::raft::{Group, RaftRole};
use std::rc::Rc;
use std::time::Duration;

const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Raises the cluster version until it reaches the highest that this node allows.
pub async fn raise_cluster_version(replica: Rc<ReplicaHandle>, group: Group<Replica>) {
    let mut reported = Vec::new();
    while replica.cluster_version() < group.max_supported_version() {
        if group.status().role == RaftRole::Leader {
            let blocking = try_raise_version(&group, replica.cluster_version()).await;
            if !blocking.is_empty() && blocking != reported {
                tracing::info!(
                    target: "nacre::consistency::upgrade",
                    members = ?blocking,
                    "the cluster version cannot rise yet: members are unreachable, run an older \
                     release or set nacre.cluster.max-version"
                );
            }
            reported = blocking;
        }
        sleep(RETRY_INTERVAL).await;
    }
}

/// Gives a forming cluster the highest version that its first member and all learners allow.
/// Returns false if it has to be repeated, because a learner did not respond or the write failed.
pub async fn try_set_initial_version(group: &Group<Replica>) -> bool {
    let roster = group.member_list();
    let versions = group.query_max_versions(&roster.peers).await;
    if versions.len() < roster.peers.len() || group.member_list() != roster {
        return false;
    }

    let version = versions.into_values().fold(group.max_supported_version(), u16::min);
    version == INITIAL
        || group.commit_while_forming(Command::RaiseVersion { version }.encode()).await
}

/// Tries to raise the cluster version. Returns the addresses of the members that prevent it.
async fn try_raise_version(group: &Group<Replica>, current: u16) -> Vec<String> {
    let roster = group.member_list();
    let versions = group.query_max_versions(&roster.peers).await;
    let is_blocking = |node| versions.get(node).is_none_or(|version| *version <= current);
    let blocking = roster.peers.iter().filter(|(node, _)| is_blocking(*node));
    let blocking: Vec<String> = blocking.map(|(_, address)| address.clone()).collect();
    // Require unchanged membership: a member added during the query has not reported its version.
    if blocking.is_empty() && !roster.voters.is_empty() && group.member_list() == roster {
        let version = versions.into_values().fold(group.max_supported_version(), u16::min);
        if let Err(error) = group.propose_and_wait(Command::RaiseVersion { version }.encode()).await
        {
            tracing::info!(target: "nacre::consistency::upgrade", version, %error, "failed to raise the cluster version; retrying");
        }
    }
    blocking
}
