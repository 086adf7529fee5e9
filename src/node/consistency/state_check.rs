//! Periodically compares the members' state digests at the same log index.

use crate::reactor::replica::{Replica, ReplicaHandle};
use crate::telemetry::counter::{Counter, Gauge};
use crate::telemetry::health::{Impairment, Readiness};
use crate::telemetry::members::Members;
use crate::telemetry::metrics;
use nacre_runtime::executor::sleep;
use nacre_shards::durable::Table;
use nacre_shards::durable::command::Command;
use nacre_storage::raft::encoding::Totals;
use nacre_storage::raft::group::MemberList;
use nacre_storage::raft::store::redb_file::Identity;
use nacre_storage::raft::{Group, RaftRole};
use nacre_types::check::Check;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::Duration;

/// The file in the Raft directory that keeps a diverged node out of service across restarts.
pub const MARKER_FILE: &str = "diverged";

const QUERY_INTERVAL: Duration = Duration::from_secs(1);

const DIVERGED_MESSAGE: &str = "this node's state differs from that of a quorum, so it is out of service; \
                        back it up, then start it with an empty data directory";

pub async fn propose_checks(replica: Rc<ReplicaHandle>, group: Group<Replica>, interval: Duration) {
    let command = Command::CheckState;
    loop {
        sleep(interval).await;
        if group.status().role == RaftRole::Leader
            && let Err(error) = replica.execute(command.encode()).await
        {
            tracing::debug!(target: "nacre::consistency::state_check", %error, "failed to propose a state check");
        }
    }
}

pub struct StateChecker {
    pub group: Group<Replica>,
    pub dir: PathBuf,
    pub readiness: Readiness,
    pub members: Members,
    pub metrics: metrics::CoreMetricsHandle,
}

#[derive(Debug)]
struct DigestComparison {
    index: u64,
    local: Totals,
    peer_digests: BTreeMap<u64, Totals>,
}

impl DigestComparison {
    fn quorum_disagrees(&self, roster: &MemberList) -> bool {
        self.peer_digests.values().filter(|digest| **digest != self.local).any(|digest| {
            let agreeing = self.peer_digests.iter().filter(|(_, other)| *other == digest);
            roster.is_quorum(&agreeing.map(|(node, _)| *node).collect())
        })
    }
}

impl StateChecker {
    /// Takes the node out of service, and returns true, if an earlier run marked it as diverged.
    pub fn restore_diverged_state(&self) -> io::Result<bool> {
        let is_marked = is_marked_diverged(&self.dir, self.group.identity())?;
        if is_marked {
            self.stop_serving();
        }
        Ok(is_marked)
    }

    /// Compares digests until shutdown. `interval` is set if this node proposes checks.
    pub async fn run(self, interval: Option<Duration>, mut is_diverged: bool) {
        let pause = interval.map_or(QUERY_INTERVAL, |interval| QUERY_INTERVAL.min(interval / 2));
        let mut current: Option<DigestComparison> = None;
        // Members stay in this set, even if unreachable, until their digest matches or they leave.
        let mut mismatched = BTreeSet::new();
        loop {
            sleep(pause).await;
            let Some((index, own)) = self.group.latest_digest() else { continue };
            current.take_if(|round| round.index != index);
            let round = current.get_or_insert(DigestComparison {
                index,
                local: own,
                peer_digests: BTreeMap::new(),
            });
            self.collect_digests(round, &mut mismatched).await;
            let roster = self.group.member_list();
            mismatched.retain(|node| roster.peers.contains_key(node));
            self.report_mismatches(&mismatched, &roster);
            if !is_diverged && round.quorum_disagrees(&roster) {
                is_diverged = true;
                if let Err(error) = write_diverged_marker(&self.dir, self.group.identity()) {
                    tracing::error!(target: "nacre::consistency::state_check", %error, "failed to persist that this node has diverged");
                }
                self.stop_serving();
            }
        }
    }

    /// Requests the state digests that are still missing from this comparison from their members.
    async fn collect_digests(&self, round: &mut DigestComparison, mismatched: &mut BTreeSet<u64>) {
        let mut missing = self.group.member_list().peers;
        missing.retain(|node, _| !round.peer_digests.contains_key(node));
        for (node, digest) in self.group.query_digests(&missing, round.index).await {
            if round.peer_digests.is_empty() {
                self.metrics.inc(Counter::StateChecks);
            }
            if digest == round.local {
                mismatched.remove(&node);
            } else if mismatched.insert(node) {
                let differs = |table: &Table| {
                    digest.0.get(&(*table as u8)) != round.local.0.get(&(*table as u8))
                };
                tracing::error!(
                    target: "nacre::consistency::state_check",
                    member = missing[&node],
                    index = round.index,
                    tables = ?Table::ALL.into_iter().filter(differs).collect::<Vec<_>>(),
                    "state mismatch: a member's state differs from this node's at the same index"
                );
            }
            round.peer_digests.insert(node, digest);
        }
    }

    fn report_mismatches(&self, mismatched: &BTreeSet<u64>, roster: &MemberList) {
        self.metrics.set_gauge(Gauge::StateMismatch, mismatched.len() as u64);
        let addresses: Vec<&str> = mismatched.iter().map(|node| &*roster.peers[node]).collect();
        let alert = (!addresses.is_empty())
            .then(|| format!("the state of {} differs from this node's", addresses.join(", ")));
        self.members.set_alert(Check::StateMismatch, alert);
    }

    fn stop_serving(&self) {
        tracing::error!(target: "nacre::consistency::state_check", "{DIVERGED_MESSAGE}");
        self.metrics.set_gauge(Gauge::StateDiverged, 1);
        self.members.set_alert(Check::Diverged, Some(DIVERGED_MESSAGE.to_owned()));
        self.readiness.set_impairment(Impairment::Diverged, true);
    }
}

pub fn is_marked_diverged(dir: &Path, identity: Identity) -> io::Result<bool> {
    match fs::read(dir.join(MARKER_FILE)) {
        // Ignore a marker with another cluster ID: it predates a recovery, which made this data
        // authoritative. A partially written marker still counts.
        Ok(bytes) => Ok(marker_text(identity).as_bytes().starts_with(&bytes)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
        Err(error) => Err(error),
    }
}

fn marker_text(identity: Identity) -> String {
    format!("{:032x}\n", identity.cluster)
}

/// Writes the file that marks this node as diverged. Blocks the core once, for two fsyncs.
fn write_diverged_marker(dir: &Path, identity: Identity) -> io::Result<()> {
    let mut file = File::create(dir.join(MARKER_FILE))?;
    file.write_all(marker_text(identity).as_bytes())?;
    file.sync_all()?;
    File::open(dir)?.sync_all()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn quorum_disagrees(voters: &[&[u64]], peer_digests: &[(u64, u32)]) -> bool {
        let digest = |checksum| {
            let mut totals = Totals::default();
            totals.add_record(Table::Config as u8, checksum, 1);
            totals
        };
        let peer_digests =
            peer_digests.iter().map(|(node, checksum)| (*node, digest(*checksum))).collect();
        let voters = voters.iter().map(|set| set.iter().copied().collect()).collect();
        let roster = MemberList { peers: BTreeMap::new(), voters };
        DigestComparison { index: 1, local: digest(0), peer_digests }.quorum_disagrees(&roster)
    }

    #[test]
    fn node_diverges_only_if_a_quorum_agrees_on_another_digest() {
        let three: &[&[u64]] = &[&[0, 1, 2]];
        assert!(quorum_disagrees(three, &[(1, 7), (2, 7)]));
        assert!(!quorum_disagrees(three, &[(1, 0), (2, 0)]));
        assert!(!quorum_disagrees(three, &[(1, 7)]), "one member is unreachable");
        assert!(!quorum_disagrees(three, &[(1, 7), (2, 8)]), "all three differ");
        assert!(!quorum_disagrees(three, &[(1, 7), (2, 0), (9, 7)]), "learners do not count");
        assert!(!quorum_disagrees(&[&[0, 1]], &[(1, 7)]), "one of two is no quorum");
        assert!(!quorum_disagrees(&[&[0, 1, 2], &[0, 3, 4]], &[(1, 7), (2, 7)]), "joint consensus");
        assert!(!quorum_disagrees(&[], &[(1, 7)]));
    }
}
