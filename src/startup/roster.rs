//! Raises an alert for listed nodes that have never been members.
//!
//! A member that was removed or has moved may stay in the lists, which is no fault. The membership
//! has no trace of it, so each node records the addresses that it has seen there. Nodes report
//! them to each other, for those that were down or have joined later.

use crate::startup::cluster::Node;
use nacre_node::cluster::hello::Hello;
use nacre_node::cluster::limits::REPORTED_ADDRESSES_MAX;
use nacre_node::cluster::survey::ClusterSurvey;
use nacre_node::reactor::replica::Replica;
use nacre_runtime::executor::{run_blocking, tick};
use nacre_runtime::file::write_atomic;
use nacre_storage::raft::runtime::spawn;
use nacre_storage::raft::{Group, StoreError};
use std::fs;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::Duration;

/// The name of the file in the store's directory. It has one address per line.
pub const FILE: &str = "roster";

const SAVE_INTERVAL: Duration = Duration::from_millis(100);

const SAVE_RETRY_INTERVAL: Duration = Duration::from_secs(30);

/// The addresses of past and present members, oldest first.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Roster(Vec<String>);

impl Roster {
    /// Adds the current members, and each listed address that is a member's alias or that a peer
    /// reports as a former member's.
    pub fn update(&mut self, cluster: &ClusterSurvey<'_>, incarnation: u64) {
        let is_member = |hello: &Hello| {
            hello.incarnation == incarnation
                || (cluster.peers().any(|peer| peer.incarnation == hello.incarnation)
                    && has_member_at(cluster, &hello.address))
        };
        let is_known = |address: &&String| {
            cluster.observations.get(*address).and_then(|seen| seen.hello()).is_some_and(is_member)
                || cluster.peers().any(|peer| peer.view.former_members.contains(address))
        };

        let members = cluster.status.members.iter().map(|(_, address, _)| address);
        for address in members.chain(cluster.listed.iter().filter(is_known)) {
            if !address.is_empty() && !self.0.contains(address) {
                self.0.push(address.clone());
            }
        }

        self.trim(|address| cluster.listed.contains(address) || has_member_at(cluster, address));
    }

    /// Drops the oldest addresses beyond the limit, except those that are in use.
    fn trim(&mut self, is_in_use: impl Fn(&String) -> bool) {
        let excess = self.0.len().saturating_sub(REPORTED_ADDRESSES_MAX);
        self.0.extract_if(.., |address| !is_in_use(address)).take(excess).for_each(drop);
    }

    pub fn former_members(&self, cluster: &ClusterSurvey<'_>) -> Vec<String> {
        self.0.iter().filter(|address| !has_member_at(cluster, address)).cloned().collect()
    }

    /// Names the listed nodes that have never been members; `None` if there are none.
    pub fn alert(&self, listed: &[String]) -> Option<String> {
        let missing = listed.iter().filter(|address| !self.0.contains(address));
        let missing: Vec<&str> = missing.map(String::as_str).collect();

        (!missing.is_empty()).then(|| {
            format!(
                "these listed nodes have never become members: {}. Start each with an empty data \
                 directory and check its log, or delete it from the member list",
                missing.join(", ")
            )
        })
    }
}

fn has_member_at(cluster: &ClusterSurvey<'_>, address: &str) -> bool {
    cluster.status.members.iter().any(|(_, at, _)| at == address)
}

/// Loads the node's roster from the store's directory `dir`, and keeps saving it there.
pub async fn start(node: &Rc<Node>, group: &Group<Replica>, dir: &Path) -> Result<(), StoreError> {
    let path = dir.join(FILE);
    let addresses = match run_blocking(move || fs::read_to_string(path)).await {
        Ok(text) => text.lines().map(str::to_owned).collect(),
        // Earlier releases recorded no removals, so every listed node may have been a member.
        Err(_) if group.has_other_voters().await? && !group.is_joining() => {
            node.settings.members.clone()
        }
        Err(_) => Vec::new(),
    };

    node.roster.replace(Roster(addresses));
    spawn(save_changes(node.clone(), dir.join(FILE)));
    Ok(())
}

async fn save_changes(node: Rc<Node>, path: PathBuf) {
    let mut saved = None;
    loop {
        if saved.as_ref() == Some(&*node.roster.borrow()) {
            tick(SAVE_INTERVAL).await;
            continue;
        }

        let roster = node.roster.borrow().clone();
        let text = roster.0.join("\n");
        let path = path.clone();
        match run_blocking(move || write_atomic(&path, text.as_bytes())).await {
            Ok(()) => saved = Some(roster),
            Err(error) => {
                tracing::warn!(target: "nacre::boot::keeper", %error, "failed to save raft/roster");
                tick(SAVE_RETRY_INTERVAL).await;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn full_roster_drops_the_oldest_unused_addresses() {
        let mut roster = Roster((0..REPORTED_ADDRESSES_MAX + 2).map(|it| it.to_string()).collect());

        roster.trim(|address| address == "0");

        assert_eq!(roster.0.len(), REPORTED_ADDRESSES_MAX);
        assert_eq!(roster.0[..2], ["0", "3"]);
    }
}
