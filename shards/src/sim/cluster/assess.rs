//! Simulates each node's assessment of the cluster. Probes between nodes are instantaneous.

use crate::distro::assessment::{AssessmentInputs, ProbeResponse, Voter};
use crate::distro::late_members::Pace;
use crate::limits::UNREACHABLE_RETENTION_MS;
use crate::settings::PlantedBug;
use crate::sim::cluster::node::NodePhase;
use crate::sim::cluster::world::World;

impl World {
    pub(super) fn assess_cluster(&mut self, host: usize) {
        let now_ms = self.clock.now_ms;
        let Some(node) = &self.hosts[host].node else { return };
        let ignores_peer_lag =
            matches!(self.bug, Some(PlantedBug::PeerLagIsIgnored | PlantedBug::SlowReturnExpires));
        let voter = |other: usize| {
            let is_cut = self.control_links[host][other].is_cut(now_ms)
                || self.control_links[other][host].is_cut(now_ms);
            let other_host = &self.hosts[other];
            let peer =
                other_host.node.as_ref().filter(|_| !is_cut && self.is_probe_on_time(host, other));
            Voter {
                node: other_host.id,
                inbound: node.peers.inbound_replication_state(
                    other_host.id,
                    peer.map(|peer| peer.run.incarnation),
                ),
                response: peer.map(|peer| ProbeResponse {
                    is_serving: matches!(peer.phase, NodePhase::Serving | NodePhase::Stopping),
                    report: Some(&peer.assessment.report),
                }),
                pace: match peer {
                    _ if ignores_peer_lag => Pace::NotLate,
                    Some(peer) if peer.lateness().is_overloaded() && peer.is_serving() => {
                        Pace::Overloaded
                    }
                    Some(peer) if peer.is_late() && peer.is_serving() => Pace::Late,
                    None if other_host.node.is_some() || is_cut => Pace::Unknown,
                    _ => Pace::NotLate,
                },
            }
        };
        let voters: Vec<_> =
            (0..self.hosts.len()).filter(|other_host| *other_host != host).map(voter).collect();
        let responding = voters.iter().filter(|voter| voter.response.is_some()).count();
        let inputs = AssessmentInputs {
            node: node.run.node,
            is_serving: matches!(node.phase, NodePhase::Serving | NodePhase::Stopping),
            is_running: node.is_serving(),
            has_stale_store: false,
            is_late: node.is_late(),
            // Raft is not simulated: any node that reaches a majority could be the leader.
            leader: ((responding + 1) * 2 > self.hosts.len()).then_some(node.run.node),
            voters: &voters,
            retention_ms: UNREACHABLE_RETENTION_MS,
        };
        let assessment = node.assessment.reassess(node.tick_ms(now_ms), &inputs);
        if assessment.visibility != node.assessment.visibility {
            self.log(|_| format!("node {host} assesses {assessment:?}"));
        }
        if let Some(node) = self.node(host) {
            node.peers.set_assessment(&assessment);
            node.assessment = assessment;
        }
    }
}
