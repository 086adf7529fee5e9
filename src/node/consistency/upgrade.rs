//! The leader raises the cluster version once all voters and learners support a higher one. A
//! standalone node follows the same rule.

use crate::reactor::replica::{Replica, ReplicaHandle};
use nacre_runtime::executor::sleep;
use nacre_shards::durable::command::Command;
use nacre_shards::durable::version::OLDEST;
use nacre_storage::raft::group::MemberList;
use nacre_storage::raft::{Group, RaftRole};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Raises the cluster version until it reaches the highest that this node allows.
pub async fn raise_cluster_version(replica: Rc<ReplicaHandle>, group: Group<Replica>) {
    let mut reported = Vec::new();
    while replica.cluster_version() < group.max_supported_version() {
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
    group.commit_while_forming(Command::RaiseVersion { version }.encode()).await
}

/// Tries to raise the cluster version. Returns the addresses of the members that prevent it.
pub async fn try_raise_version(group: &Group<Replica>, current: u16) -> Vec<String> {
    let (roster, status) = (group.member_list(), group.status());
    // A sole member's proposal waits for its election.
    let leads = status.role == RaftRole::Leader || roster.peers.is_empty();
    if current >= group.max_supported_version() || !leads {
        return Vec::new();
    }

    let reported = group.query_max_versions(&roster.peers).await;
    let version = match next_version(current, group.max_supported_version(), &roster, &reported) {
        Ok(version) => version,
        Err(blocking) => return blocking,
    };

    // Require unchanged membership: a member added during the query has not reported its version.
    if !roster.voters.is_empty()
        && group.member_list() == roster
        && let Err(error) = group.propose_and_wait(Command::RaiseVersion { version }.encode()).await
    {
        tracing::info!(
            target: "nacre::consistency::upgrade",
            version,
            %error,
            "failed to raise the cluster version; retrying"
        );
    }
    Vec::new()
}

/// The version to which the cluster can rise, or the addresses of the members that prevent a rise.
/// `allowed` is this node's limit, and `reported` has those of the peers that have responded.
fn next_version(
    current: u16,
    allowed: u16,
    roster: &MemberList,
    reported: &BTreeMap<u64, u16>,
) -> Result<u16, Vec<String>> {
    let allowed_by = |node: &u64| reported.get(node).copied().unwrap_or(0);
    let lowest_useful = OLDEST.max(current + 1);

    let blocking = roster.peers.iter().filter(|(node, _)| allowed_by(node) < lowest_useful);
    let blocking: Vec<_> = blocking.map(|(_, address)| address.clone()).collect();
    match blocking.is_empty() {
        true => Ok(roster.peers.keys().map(allowed_by).fold(allowed, u16::min)),
        false => Err(blocking),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn version_rises_to_what_every_member_allows() {
        const NEXT: u16 = OLDEST + 1;
        let peers = [(1, "a".to_owned()), (2, "b".to_owned())].into();
        let roster = MemberList { peers, voters: Vec::new() };
        let blocked = || Err(vec!["b".to_owned()]);

        for (current, limit_of_b, expected) in [
            (OLDEST, Some(NEXT), Ok(NEXT)),
            (OLDEST, Some(OLDEST), blocked()),
            (OLDEST, None, blocked()),
            (1, Some(NEXT), Ok(NEXT)),
            (1, Some(OLDEST), Ok(OLDEST)),
            (1, None, blocked()),
            (1, Some(OLDEST - 1), blocked()),
        ] {
            let reported = [(1, NEXT)].into_iter().chain(limit_of_b.map(|it| (2, it))).collect();
            let next = next_version(current, NEXT, &roster, &reported);
            assert_eq!(next, expected, "{current}, {limit_of_b:?}");
        }
    }
}
