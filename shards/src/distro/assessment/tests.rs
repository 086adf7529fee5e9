//! Tests the nodes' assessment of readiness and visibility in a simulated cluster with bad links.

use super::*;
use crate::distro::limits::{LATE_HANDOVER_MS, LATE_HOLD_MS};

const STEP_MS: u64 = 500;

/// A simulated cluster. Node 0 is the leader while it reaches a quorum.
#[derive(Default)]
struct Cluster {
    nodes: Vec<Assessment>,
    now_ms: u64,
    /// The (from, to) node pairs that cannot connect.
    blocked: Vec<(u64, u64)>,
    /// (from, to) pairs whose core links fail while probes still succeed.
    failing_links: Vec<(u64, u64)>,
    repairing_links: Vec<(u64, u64)>,
    shut_down: Vec<u64>,
    behind: Vec<u64>,
    late: Vec<u64>,
}

impl Cluster {
    fn new(size: usize) -> Self {
        let nodes = vec![Assessment::default(); size];
        let mut cluster = Self { nodes, ..Self::default() };
        cluster.run_for(2_000);
        cluster
    }

    fn can_reach(&self, from: u64, to: u64) -> bool {
        !self.blocked.contains(&(from, to))
            && !self.shut_down.iter().any(|node| [from, to].contains(node))
    }

    fn isolate(&mut self, node: u64) {
        let all = 0..self.nodes.len() as u64;
        self.blocked.extend(all.flat_map(|other| [(node, other), (other, node)]));
    }

    fn assess(&self, node: u64) -> Assessment {
        let voter = |other: u64| Voter {
            node: other,
            inbound: match () {
                () if self.shut_down.contains(&other) => Inbound::ShutDown,
                () if !self.can_reach(other, node) => Inbound::Disconnected,
                () if self.failing_links.contains(&(other, node)) => Inbound::Failing,
                () if self.repairing_links.contains(&(other, node)) => Inbound::Syncing,
                () => Inbound::Synced,
            },
            response: self.can_reach(node, other).then(|| ProbeResponse {
                is_serving: true,
                report: Some(&self.nodes[other as usize].report),
            }),
            pace: match () {
                () if self.shut_down.contains(&other) => Pace::NotLate,
                () if !self.can_reach(node, other) => Pace::Unknown,
                () if self.late.contains(&other) => Pace::Late,
                () => Pace::NotLate,
            },
        };
        let size = self.nodes.len() as u64;
        let voters: Vec<_> = (0..size).filter(|other| *other != node).map(voter).collect();
        let followers = (1..size).filter(|other| self.can_reach(0, *other)).count() as u64;
        let has_leader = (followers + 1) * 2 > size && (node == 0 || self.can_reach(0, node));
        let inputs = AssessmentInputs {
            node,
            is_serving: true,
            is_running: true,
            has_stale_store: self.behind.contains(&node),
            is_late: self.late.contains(&node),
            leader: has_leader.then_some(0),
            voters: &voters,
            retention_ms: 180_000,
        };
        self.nodes[node as usize].reassess(self.now_ms, &inputs)
    }

    fn run_for(&mut self, ms: u64) {
        for _ in 0..ms / STEP_MS {
            self.now_ms += STEP_MS;
            self.nodes = (0..self.nodes.len() as u64).map(|node| self.assess(node)).collect();
        }
    }

    fn map_nodes<T>(&self, read: impl Fn(&Assessment) -> T) -> Vec<T> {
        self.nodes.iter().map(read).collect()
    }

    fn readiness(&self) -> Vec<bool> {
        self.map_nodes(|node| node.replacements.is_empty())
    }
}

#[test]
fn only_the_leader_of_a_healthy_cluster_may_run_cleanup() {
    let cluster = Cluster::new(3);
    assert_eq!(cluster.map_nodes(|node| node.may_clean_up), [true, false, false]);
    assert_eq!(cluster.map_nodes(|node| node.report.lists), [ListState::Complete; 3]);
    assert_eq!(cluster.map_nodes(|node| node.visibility), [Reach::Complete; 3]);
}

#[test]
fn followers_partitioned_from_each_other_become_unready_after_delay() {
    let mut cluster = Cluster::new(3);
    cluster.blocked = vec![(1, 2), (2, 1)];
    cluster.run_for(INCOMPLETE_UNREADY_MS - STEP_MS);
    assert_eq!(cluster.readiness(), [true; 3]);
    assert_eq!(cluster.nodes[0].excluded, [1, 2]);
    cluster.run_for(2 * STEP_MS);
    assert_eq!(cluster.readiness(), [true, false, false]);
    assert_eq!(cluster.nodes[1].missing, [2]);
    assert_eq!(cluster.nodes[1].voters_to_poll(), [0; 0], "a complete node takes over its clients");
    assert_eq!(cluster.nodes[0].better_leader, None);
    cluster.blocked.clear();
    cluster.run_for(STEP_MS);
    assert_eq!(cluster.readiness(), [true; 3]);
}

#[test]
fn peers_may_differ_is_true_only_during_and_just_after_a_network_fault() {
    let faults: [fn(&mut Cluster); 2] =
        [|cluster| cluster.blocked = vec![(1, 2), (2, 1)], |cluster| cluster.isolate(1)];
    for fault in faults {
        let mut cluster = Cluster::new(3);
        cluster.run_for(INTERRUPTION_MS_MAX);
        assert_eq!(cluster.map_nodes(Assessment::peer_lists_may_differ), [false; 3]);
        fault(&mut cluster);
        cluster.run_for(INCOMPLETE_UNREADY_MS);
        assert!(cluster.nodes[0].peer_lists_may_differ());
        cluster.blocked.clear();
        cluster.run_for(INTERRUPTION_MS_MAX - STEP_MS);
        assert!(cluster.nodes[0].peer_lists_may_differ(), "redirected clients are still arriving");
        cluster.run_for(2 * INTERRUPTION_MS_MAX);
        assert_eq!(cluster.map_nodes(Assessment::peer_lists_may_differ), [false; 3]);
    }
}

/// Otherwise a subscriber that arrives from that voter ignores the better list, which is older.
#[test]
fn lists_of_a_voter_that_is_late_or_repairs_a_link_may_differ() {
    let faults: [fn(&mut Cluster); 3] = [
        |cluster| cluster.repairing_links = vec![(0, 1)],
        |cluster| cluster.repairing_links = vec![(2, 1)],
        |cluster| cluster.late = vec![1],
    ];
    for fault in faults {
        let mut cluster = Cluster::new(3);
        cluster.run_for(INTERRUPTION_MS_MAX);
        assert!(!cluster.nodes[0].peer_lists_may_differ());

        fault(&mut cluster);
        cluster.run_for(2 * STEP_MS);
        assert_eq!(cluster.nodes[1].report.lists, ListState::Complete);
        assert!(cluster.nodes[0].peer_lists_may_differ());
    }
}

#[test]
fn lagging_node_owns_no_health_checks_unless_all_nodes_lag() {
    let mut cluster = Cluster::new(3);
    cluster.behind = vec![1];
    cluster.run_for(REPLACEMENT_STABLE_MS);
    assert_eq!(cluster.map_nodes(|node| node.excluded.clone()), [[1]; 3]);
    cluster.behind = vec![0, 1, 2];
    cluster.run_for(2 * INTERRUPTION_MS_MAX);
    assert_eq!(cluster.map_nodes(|node| node.excluded.len()), [0; 3]);
}

#[test]
fn failing_core_links_make_a_node_unready_only_if_a_peer_has_complete_lists() {
    let mut cluster = Cluster::new(3);
    cluster.failing_links = vec![(2, 1)];
    cluster.run_for(2 * INCOMPLETE_UNREADY_MS);
    assert_eq!(cluster.readiness(), [true, false, true]);
    cluster.failing_links = vec![(2, 1), (1, 0), (0, 2)];
    cluster.run_for(2 * INCOMPLETE_UNREADY_MS);
    assert_eq!(cluster.readiness(), [true; 3]);
    assert_eq!(cluster.map_nodes(|node| node.excluded.len()), [0; 3]);
    assert!(!cluster.nodes[0].may_clean_up);
}

#[test]
fn unready_node_stays_unready_during_brief_isolation() {
    let mut cluster = Cluster::new(3);
    cluster.failing_links = vec![(2, 1)];
    cluster.run_for(2 * INCOMPLETE_UNREADY_MS);
    for step in 0..20 {
        match step {
            0 => cluster.isolate(1),
            2 => cluster.blocked.clear(),
            _ => {}
        }
        cluster.run_for(STEP_MS);
        assert_eq!(cluster.readiness(), [true, false, true], "step {step}");
    }
    cluster.isolate(1);
    cluster.run_for(INTERRUPTION_MS_MAX + STEP_MS);
    assert_eq!(cluster.readiness(), [true; 3]);
}

#[test]
fn brief_isolation_suspends_expiry_only_briefly() {
    let mut cluster = Cluster::new(3);
    cluster.isolate(1);
    cluster.run_for(2 * STEP_MS);
    cluster.blocked.clear();
    cluster.run_for((RECONNECT_GRACE_FACTOR - 1) * STEP_MS);
    assert_eq!(cluster.nodes[1].visibility, Reach::Isolated);
    cluster.run_for(STEP_MS);
    assert_eq!(cluster.nodes[1].visibility, Reach::Complete);
}

#[test]
fn node_that_receives_no_instances_from_peers_is_excluded_by_all_nodes() {
    let mut cluster = Cluster::new(3);
    cluster.failing_links = vec![(1, 0), (2, 0)];
    cluster.run_for(INCOMPLETE_UNREADY_MS);
    assert_eq!(cluster.map_nodes(|node| node.excluded.clone()), [[0]; 3]);
}

#[test]
fn leadership_is_transferred_when_any_leader_link_fails() {
    for size in [3, 5] {
        let inbound = (1..size).map(|node| (node, 0)).collect();
        for cut in [vec![(0, 1)], vec![(1, 0)], vec![(0, 1), (1, 0)], inbound] {
            let mut cluster = Cluster::new(size as usize);
            cluster.blocked.clone_from(&cut);
            cluster.run_for(LEADER_TRANSFER_MS + 4 * STEP_MS);
            assert_eq!(cluster.nodes[0].better_leader, Some(size - 1), "{cut:?} of {size}");
        }
    }
}

#[test]
fn isolated_node_stays_ready_and_its_absence_blocks_cleanup_on_other_nodes() {
    let mut cluster = Cluster::new(3);
    cluster.isolate(2);
    cluster.run_for(179_000);
    assert_eq!(cluster.readiness(), [true; 3]);
    assert_eq!(cluster.map_nodes(|node| node.is_in_minority), [false, false, true]);
    let visibility = |cluster: &Cluster| [0, 2].map(|node| cluster.nodes[node].visibility);
    assert_eq!(visibility(&cluster), [Reach::MemberUnreachable, Reach::Isolated]);
    cluster.run_for(2_000);
    assert_eq!(visibility(&cluster), [Reach::Complete, Reach::Isolated]);
    assert!(!cluster.nodes[0].may_clean_up);
    cluster.blocked.clear();
    cluster.run_for(RECONNECT_GRACE_MS - STEP_MS);
    assert_eq!(visibility(&cluster), [Reach::Complete, Reach::Isolated]);
    cluster.run_for(STEP_MS);
    assert_eq!(visibility(&cluster), [Reach::Complete; 2]);
}

#[test]
fn node_that_cannot_send_leaves_other_nodes_ready() {
    let mut cluster = Cluster::new(3);
    cluster.blocked = vec![(2, 0), (2, 1)];
    cluster.run_for(2 * INCOMPLETE_UNREADY_MS);
    assert_eq!(cluster.readiness(), [true; 3]);
    assert_eq!(cluster.map_nodes(|node| node.is_in_minority), [false, false, true]);
    assert_eq!(cluster.nodes[0].visibility, Reach::MemberUnreachable);
}

#[test]
fn last_node_after_graceful_shutdowns_is_not_isolated() {
    let mut cluster = Cluster::new(3);
    cluster.shut_down = vec![0, 1];
    cluster.run_for(STEP_MS);
    let survivor = &cluster.nodes[2];
    assert!(!survivor.has_quorum && !survivor.is_in_minority);
    assert_eq!(survivor.visibility, Reach::Complete);
}

#[test]
fn nodes_with_incomplete_lists_stay_ready_briefly_after_a_peer_recovers() {
    let mut cluster = Cluster::new(3);
    cluster.failing_links = vec![(2, 1), (1, 0), (0, 2)];
    cluster.run_for(2 * INCOMPLETE_UNREADY_MS);
    cluster.failing_links.pop();
    cluster.run_for(REPLACEMENT_STABLE_MS);
    assert_eq!(cluster.readiness(), [true; 3]);
    cluster.run_for(2 * STEP_MS);
    assert_eq!(cluster.readiness(), [false, false, true]);
}

#[test]
fn a_node_that_starts_with_a_missing_member_is_unready_immediately() {
    let mut cluster = Cluster::new(3);
    cluster.blocked = vec![(2, 1)];
    cluster.nodes[1] = Assessment::default();
    cluster.run_for(STEP_MS);
    assert_eq!(cluster.readiness(), [true, false, true]);
}

#[test]
fn nodes_in_ring_of_one_way_links_stop_being_isolated_after_grace_period() {
    let mut cluster = Cluster::new(3);
    (0..3).for_each(|node| cluster.isolate(node));
    cluster.run_for(RECONNECT_GRACE_MS);
    for (blocked, during_grace, afterwards) in [
        (vec![(0, 1), (1, 2), (2, 0)], Reach::Isolated, Reach::Fragmented),
        (vec![], Reach::Fragmented, Reach::Complete),
    ] {
        cluster.blocked = blocked;
        cluster.run_for(RECONNECT_GRACE_MS - STEP_MS);
        assert_eq!(cluster.map_nodes(|node| node.visibility), [during_grace; 3]);
        cluster.run_for(STEP_MS);
        assert_eq!(cluster.map_nodes(|node| node.visibility), [afterwards; 3]);
        assert_eq!(cluster.readiness(), [true; 3]);
    }
}

#[test]
fn ring_of_one_way_partitions_reports_missing_members() {
    let mut cluster = Cluster::new(3);
    assert_eq!(cluster.map_nodes(Assessment::has_complete_lists), [true; 3]);
    cluster.blocked = vec![(0, 1), (1, 2), (2, 0)];
    cluster.run_for(2 * INCOMPLETE_UNREADY_MS);
    assert_eq!(cluster.map_nodes(|node| node.missing.clone()), [[2], [0], [1]]);
    assert_eq!(cluster.map_nodes(|node| node.voters_to_poll().to_vec()), [[2], [0], [1]]);
    assert_eq!(cluster.map_nodes(Assessment::has_complete_lists), [false; 3]);
}

/// Covers every combination of working, blocked and failing links between three nodes.
#[test]
fn node_is_isolated_only_if_all_its_connections_are_blocked() {
    let links = [(0, 1), (0, 2), (1, 0), (1, 2), (2, 0), (2, 1)];
    for combination in 0..3_u32.pow(6) {
        let in_state = |state| {
            let all = (0..).zip(links);
            let selected = all.filter(|(digit, _)| combination / 3_u32.pow(*digit) % 3 == state);
            selected.map(|(_, link)| link).collect::<Vec<_>>()
        };
        let mut cluster = Cluster::new(3);
        (cluster.blocked, cluster.failing_links) = (in_state(1), in_state(2));
        cluster.run_for(RECONNECT_GRACE_MS);
        for (node, assessment) in (0..).zip(&cluster.nodes) {
            let cuts = cluster.blocked.iter().filter(|(from, to)| node == *from || node == *to);
            assert_eq!(
                assessment.visibility == Reach::Isolated,
                cuts.count() == 4,
                "node {node}, blocked {:?}, failing {:?}",
                cluster.blocked,
                cluster.failing_links
            );
        }
    }
}

#[test]
fn follower_reaching_only_a_leader_with_incomplete_lists_is_not_isolated() {
    let mut cluster = Cluster::new(5);
    cluster.blocked = (2..5).flat_map(|node| [(1, node), (node, 1)]).collect();
    cluster.failing_links = vec![(2, 0)];
    cluster.run_for(RECONNECT_GRACE_MS);
    assert_eq!(cluster.nodes[1].visibility, Reach::Fragmented);
}

#[test]
fn voter_is_vacated_once_its_clients_have_had_time_to_move() {
    let mut stopped = Cluster::new(3);
    stopped.shut_down.push(2);
    let mut isolated = Cluster::new(3);
    isolated.isolate(2);

    for (mut cluster, needed_ms) in [(stopped, RESUBSCRIBE_MS), (isolated, FAILOVER_MS)] {
        cluster.run_for(needed_ms);
        assert!(cluster.nodes[0].vacated.is_empty());

        cluster.run_for(2_000);
        assert_eq!(cluster.map_nodes(|it| it.vacated.clone()), [vec![2], vec![2], vec![]]);
    }
}

#[test]
fn voter_that_a_peer_reaches_keeps_its_clients() {
    let mut cluster = Cluster::new(3);
    cluster.blocked.extend([(1, 2), (2, 1)]);
    cluster.run_for(2 * FAILOVER_MS);
    assert!(cluster.nodes.iter().all(|it| it.vacated.is_empty()));
}

#[test]
fn late_sender_takes_no_receiver_out_of_service() {
    for failing_links in [vec![(2, 0), (2, 1)], vec![(2, 1)]] {
        let mut cluster = Cluster::new(3);
        cluster.late = vec![2];
        cluster.failing_links = failing_links;
        cluster.run_for(60_000);
        assert_eq!(cluster.readiness(), [true; 3]);
        assert_eq!(cluster.map_nodes(|node| node.missing.len()), [0; 3]);
        assert_eq!(cluster.map_nodes(|node| node.excluded.clone()), [[2]; 3]);
        assert!(!cluster.nodes[1].has_complete_lists() && !cluster.nodes[0].may_clean_up);

        cluster.late.clear();
        cluster.run_for(LATE_HOLD_MS + INCOMPLETE_UNREADY_MS + STEP_MS);
        assert!(!cluster.readiness()[1], "a link that stays down is a fault of its own");
    }
}

#[test]
fn incomplete_nodes_return_to_service_when_their_replacement_becomes_late() {
    let mut cluster = Cluster::new(3);
    cluster.blocked = vec![(1, 2), (2, 1)];
    cluster.run_for(2 * INCOMPLETE_UNREADY_MS);
    assert_eq!(cluster.readiness(), [true, false, false]);

    cluster.late = vec![0];
    cluster.run_for(STEP_MS);
    assert_eq!(cluster.readiness(), [true; 3]);
}

#[test]
fn health_checks_leave_a_late_node_only_for_a_lasting_reason_and_a_better_node() {
    let mut cluster = Cluster::new(3);
    cluster.late = vec![1];
    cluster.run_for(LATE_HANDOVER_MS);
    assert_eq!(cluster.map_nodes(|node| node.excluded.len()), [0; 3]);

    cluster.run_for(STEP_MS);
    assert_eq!(cluster.map_nodes(|node| node.excluded.clone()), [[1]; 3]);

    cluster.late = vec![0, 1, 2];
    cluster.run_for(2 * LATE_HANDOVER_MS);
    assert_eq!(cluster.map_nodes(|node| node.excluded.len()), [0; 3]);
}

#[test]
fn late_member_that_stops_responding_stays_late_for_the_retention_time() {
    let mut cluster = Cluster::new(3);
    cluster.late = vec![0];
    cluster.run_for(STEP_MS);
    cluster.isolate(0);
    cluster.run_for(180_000);
    assert!(cluster.nodes[1].late.contains(0));
    assert!(!cluster.nodes[1].is_in_minority, "its clients would move to the late leader");

    cluster.run_for(LATE_HOLD_MS);
    assert!(cluster.nodes[1].late.is_empty());
}

#[test]
fn late_leader_hands_over_only_after_a_burst_and_to_a_member_that_is_on_time() {
    let mut cluster = Cluster::new(3);
    cluster.late = vec![0, 2];
    cluster.run_for(LATE_LEADER_MS);
    assert_eq!(cluster.nodes[0].better_leader, None);

    cluster.run_for(STEP_MS);
    assert_eq!(cluster.map_nodes(|node| node.better_leader), [Some(1), None, None]);

    cluster.late.push(1);
    cluster.run_for(STEP_MS);
    assert_eq!(cluster.nodes[0].better_leader, None);
}

#[test]
fn late_survivors_do_not_send_their_clients_to_each_other() {
    let mut cluster = Cluster::new(3);
    cluster.isolate(0);
    cluster.run_for(4 * STEP_MS);
    assert!(cluster.nodes[1].is_in_minority);

    cluster.late = vec![1, 2];
    cluster.run_for(STEP_MS);
    assert!(!cluster.nodes[1].is_in_minority && !cluster.nodes[2].is_in_minority);
}
