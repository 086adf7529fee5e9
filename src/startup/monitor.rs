//! Monitors the cluster from the Raft core: member routes, readiness, alerts and the member list.

use crate::startup::cluster::Node;
use crate::startup::{balance, redirect};
use nacre_messages::health::Check;
use nacre_node::cluster::duplicates::Duplicates;
use nacre_node::cluster::hello::{ClusterView, Hello, Usage};
use nacre_node::cluster::lag::LagDetector;
use nacre_node::cluster::limits::LAG_MAX;
use nacre_node::cluster::routes;
use nacre_node::cluster::survey::ClusterSurvey;
use nacre_node::reactor::replica::Replica;
use nacre_node::telemetry::counter::{CONNECTION_GAUGES, Gauge};
use nacre_node::telemetry::health::{Impairment, ReadinessState};
use nacre_node::telemetry::members::{ClusterHealth, Member, MemberStatus};
use nacre_runtime::executor::{lateness, now, tick};
use nacre_runtime::process::stop::StopPhase;
use nacre_shards::config::function_mode::{FunctionMode, Module};
use nacre_shards::distro::assessment::{Assessment, AssessmentInputs};
use nacre_shards::message::reset::{ServerAddr, Target};
use nacre_shards::presence::Reach;
use nacre_storage::raft::runtime::spawn;
use nacre_storage::raft::{Group, RaftRole};
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::{Duration, Instant};

const UPDATE_INTERVAL: Duration = Duration::from_millis(100);

const TRANSFER_INTERVAL: Duration = Duration::from_secs(2);

const BEHIND_ALERT: &str = "this node has not stored or applied committed entries and is not ready; \
                      check its disk and its network";

const LATE_BEHIND_ALERT: &str =
    "this node is too overloaded to apply committed entries in time, and is not ready";

const FORKED_ALERT: &str = "the other members have lost committed entries that this node has applied, \
                      and have continued without them; this node keeps its data and is not ready. \
                      Back it up, then see \"Disaster recovery\" in the manual";

const LINKS_DOWN_ALERT: &str = "replication links keep failing from these members";

const INCOMPLETE_ALERT: &str = "instance lists are incomplete, because the instances of these running \
                          members do not arrive";

pub struct ClusterMonitor {
    node: Rc<Node>,
    group: Group<Replica>,
    lag: LagDetector,
    duplicates: Duplicates,
    started_at: Instant,
    transfer_at: Instant,
    /// When the cluster last had a quorum.
    quorum_at: Option<Instant>,
    /// Members that were up earlier and are now down.
    lost: BTreeSet<u64>,
    /// The alerts whose end must be logged too.
    logged_alerts: RefCell<BTreeSet<Check>>,
    /// The memory limit that each member last reported. A member that is down keeps its entry,
    /// because the state must fit when it returns.
    memory_limits: BTreeMap<u64, u64>,
}

impl ClusterMonitor {
    pub fn new(node: Rc<Node>, group: Group<Replica>) -> Self {
        Self {
            node,
            group,
            lag: LagDetector::default(),
            duplicates: Duplicates::default(),
            started_at: now(),
            transfer_at: now(),
            quorum_at: None,
            lost: BTreeSet::new(),
            logged_alerts: RefCell::default(),
            memory_limits: BTreeMap::new(),
        }
    }

    /// The first update runs immediately, so that a duplicate is known before the node serves.
    pub fn start(mut self) {
        self.update();

        spawn(redirect::run_redirect_loop(self.node.clone(), self.group.clone()));
        spawn(balance::run_rebalance_loop(self.node.clone(), self.group.clone()));
        spawn(async move {
            loop {
                tick(UPDATE_INTERVAL).await;
                self.update();
            }
        });
    }

    fn update(&mut self) {
        let node = self.node.clone();
        let (status, observations) = (self.group.status(), node.prober.observations());
        let cluster = node.cluster_survey(&status, &observations);
        // Probe known members, members that connected from a new address, and reported leaders.
        let members = || status.members.iter().map(|(id, address, _)| (*id, address.as_str()));
        let moved = node
            .port
            .connected_peers()
            .into_iter()
            .filter(|(_, id)| id.is_some_and(|id| members().any(|(member, _)| member == id)));
        let recorded = members().map(|(_, address)| address.to_owned());
        let leaders = cluster.same_cluster_nodes().filter_map(|hello| hello.view.leader.clone());
        let listed = node.settings.members.iter().cloned();
        node.prober
            .set_targets(recorded.chain(moved.map(|(at, _)| at)).chain(leaders).chain(listed));
        let own = (self.group.identity(), node.local_node.address.as_str());
        self.group.set_member_routes(routes::resolve_routes(own, members(), &observations));
        self.update_duplicates(&cluster);
        self.update_roster(&cluster);
        let assessment = self.assess(&cluster);
        self.update_readiness(&cluster, &assessment);
        self.update_leadership(&cluster, &assessment);
        self.update_peer_memory_limit(&cluster);
        // Skip peers that are still starting: they have not reported their function mode yet.
        let serving = cluster.peers().filter(|hello| hello.is_serving);
        node.shared.tables.modules().set_peer_modes(serving.map(|hello| hello.view.function_mode));
        self.raise_alerts(&cluster, &assessment);
        self.publish_cluster_view(&cluster, &assessment);
        self.publish_member_statuses(&cluster);
        if let Some(request) = node.shared.transfers.take() {
            let group = self.group.clone();
            spawn(async move {
                let outcome = group.transfer_leadership(&request.address).await;
                request.outcome.get_or_init(|| outcome);
            });
        }
    }

    fn update_duplicates(&mut self, cluster: &ClusterSurvey<'_>) {
        self.duplicates.update(&self.node.local_node, cluster);

        let alert = self.duplicates.alert();
        self.group.set_has_duplicate(alert.is_some());
        self.set_alert(Check::DuplicateNode, alert);

        let may_differ = self.duplicates.has_any_served() && cluster.status.voter_count() == 1;
        self.node.shared.readiness.set_impairment(Impairment::Duplicate, may_differ);
    }

    fn update_roster(&self, cluster: &ClusterSurvey<'_>) {
        let mut roster = self.node.roster.borrow_mut();
        roster.update(cluster, self.node.local_node.incarnation);

        let alert = roster.alert(cluster.listed).filter(|_| self.node.is_member.get());
        self.set_alert(Check::MembersNotJoined, alert);
    }

    fn assess(&self, cluster: &ClusterSurvey<'_>) -> Rc<Assessment> {
        let node = &self.node;
        let (readiness, previous) = (&node.shared.readiness, node.assessment());
        let inputs = AssessmentInputs {
            node: cluster.status.node,
            is_serving: node.local_node.is_serving(),
            is_running: readiness.state() != ReadinessState::Stopping,
            has_stale_store: readiness.has_stale_store(),
            is_late: lateness().is_late(),
            leader: cluster.leader_with_quorum(),
            voters: &cluster
                .other_voters(|member, incarnation| node.distro.inbound_state(member, incarnation)),
            retention_ms: node.settings.unreachable_retention_ms,
        };
        let assessment =
            Rc::new(previous.reassess((now() - self.started_at).as_millis() as u64, &inputs));
        if inputs.is_serving && assessment.visibility != previous.visibility {
            log_reachability(cluster, &previous, &assessment);
        }
        node.distro.set_cluster_assessment(&assessment);
        node.assessment.replace(assessment.clone());
        assessment
    }

    /// Transfers leadership if another voter is better connected, because followers that cannot
    /// reach the leader cannot write, even if they form a quorum. A late leader delays all writes.
    fn update_leadership(&mut self, cluster: &ClusterSurvey<'_>, assessment: &Assessment) {
        let better = assessment.better_leader.and_then(|node| cluster.address(node));
        let Some(to) = better.filter(|_| now() >= self.transfer_at) else { return };
        self.transfer_at = now() + TRANSFER_INTERVAL;
        let (group, to) = (self.group.clone(), to.to_owned());
        let advantage = match assessment.late.contains(cluster.status.node) {
            true => "that is on time",
            false => "with more working links",
        };
        spawn(async move {
            // The transfer may succeed despite an error, because the reply can be lost.
            let error = group.transfer_leadership(&to).await.err().map(tracing::field::display);
            tracing::warn!(
                target: "nacre::boot::keeper",
                to,
                error,
                "requested a leadership transfer to a member {advantage}"
            );
        });
    }

    fn update_readiness(&mut self, cluster: &ClusterSurvey<'_>, assessment: &Assessment) {
        let readiness = &self.node.shared.readiness;
        let (applied, has_leader) =
            (cluster.status.applied.unwrap_or(0), cluster.status.is_current);
        self.lag.observe(now(), applied, cluster.commit_index(), has_leader);
        // Check the disk too: with a hung disk, a follower still applies some entries from memory.
        let is_stalled = cluster.status.disk_stall >= LAG_MAX
            && (assessment.has_quorum || readiness.has_impairment(Impairment::Behind));
        let is_left_behind = cluster.status.is_log_stopped && cluster.is_led_by_peer();
        let is_behind = self.lag.is_behind() || is_stalled || is_left_behind;
        readiness.set_impairment(Impairment::Behind, is_behind);
        readiness.set_isolated(assessment.visibility == Reach::Isolated);
        readiness.set_impairment(Impairment::Forked, cluster.status.is_forked);
        if let Some(is_superseded) = cluster.is_replaced_by_other_cluster() {
            readiness.set_impairment(Impairment::Foreign, is_superseded);
        }
        // A sole voter is a quorum by itself, so nothing else stops its writes.
        let is_foreign = readiness.has_impairment(Impairment::Foreign);
        self.group.set_has_foreign_peer(is_foreign && cluster.status.voter_count() == 1);
        let mode = self.node.shared.tables.modules().local();
        let complete = assessment.replacements.iter().filter_map(|node| cluster.peer(*node));
        let complete = least_loaded_peer(complete, mode);
        readiness.set_impairment(Impairment::IncompleteView, complete.is_some());
        // A stale store also makes persistent instances and overrides in instance lists stale.
        // Redirect clients only to a ready member, so that at least one node keeps serving lists.
        let ready = cluster.peers().filter(|hello| hello.accepts_clients(&assessment.late));
        let ready = ready.filter(|_| readiness.has_stale_store());
        let replacement = complete.or_else(|| least_loaded_peer(ready, mode));
        let to_target =
            |it: &Hello| Some(Target { address: ServerAddr::from_member(&it.address)?, share: 1 });
        readiness.set_replacement(replacement.and_then(to_target));
        if readiness.state() != ReadinessState::Up {
            let shared = &self.node.shared;
            shared.tables.local().absences().record_closed(shared.epoch.elapsed_ms());
        }
        readiness.set_stop_targets(balance::stop_targets(&self.node, cluster));
        self.group.set_ineligible(match self.node.shared.stop.phase() {
            StopPhase::Running => {
                (readiness.state() == ReadinessState::Impaired).then_some("the node is not ready")
            }
            StopPhase::Drain | StopPhase::Now => Some("the node is stopping"),
        });
    }

    fn update_peer_memory_limit(&mut self, cluster: &ClusterSurvey<'_>) {
        let reported = cluster.peers().filter(|hello| hello.view.memory_limit > 0);
        let limits =
            reported.filter_map(|peer| Some((peer.identity?.node, peer.view.memory_limit)));
        self.memory_limits.extend(limits);
        let members = &cluster.status.members;
        self.memory_limits.retain(|node, _| members.iter().any(|(member, ..)| member == node));
        let smallest = self.memory_limits.values().copied().min();
        self.node.shared.tables.budget().set_peer_limit(smallest);
    }

    fn raise_alerts(&mut self, cluster: &ClusterSurvey<'_>, assessment: &Assessment) {
        let shared = &self.node.shared;
        let is_behind = shared.readiness.has_impairment(Impairment::Behind);
        if assessment.has_quorum {
            self.quorum_at = Some(now());
        }
        // The grace period keeps a leadership transfer from being reported as a loss of quorum.
        let grace = self.node.settings.timing.election_min();
        let has_quorum = self.quorum_at.is_some_and(|at| now() - at < grace);
        let (foreign, unreachable) =
            (cluster.nodes_of_other_clusters(), cluster.unreachable_members());
        let is_forked = cluster.status.is_forked;
        let addresses: Vec<&str> = foreign.iter().map(|hello| &*hello.address).collect();
        let foreign_alert = format!(
            "another cluster was found at the addresses of members [{}]; the clusters do not \
             merge, and each keeps its data. Choose one, and run `nacre cluster reset` on the \
             stopped nodes of the others; see \"Disaster recovery\" in the manual",
            addresses.join(", ")
        );
        let is_foreign =
            !foreign.is_empty() || shared.readiness.has_impairment(Impairment::Foreign);
        let is_late = assessment.late.contains(cluster.status.node);
        let behind_alert = if is_late { LATE_BEHIND_ALERT } else { BEHIND_ALERT };
        for (check, is_raised, message) in [
            (Check::Quorum, !has_quorum && !is_forked, "no quorum; writes are rejected"),
            (Check::Behind, is_behind && !is_forked && self.node.is_member.get(), behind_alert),
            (Check::Forked, is_forked, FORKED_ALERT),
            (Check::ForeignCluster, is_foreign, &foreign_alert),
        ] {
            self.set_alert(check, is_raised.then(|| message.to_owned()));
        }

        // A late member's report may still name a member that has died.
        let is_running = |node: &u64| assessment.late.is_empty() || cluster.peer(*node).is_some();
        let missing = Vec::from_iter(assessment.missing.iter().copied().filter(is_running));
        let missing = format_member_addresses(cluster, &missing);
        let message = || format!("{INCOMPLETE_ALERT}: {missing}");
        self.set_alert(Check::IncompleteView, (!missing.is_empty()).then(message));
        let failing = self.failing_links(cluster, assessment);
        let message = || format!("{LINKS_DOWN_ALERT}: {}", failing.join(", "));
        self.set_alert(Check::LinksDown, (!failing.is_empty()).then(message));
        let message = || format!("unreachable members: {}", unreachable.join(", "));
        shared.members.set_alert(Check::Members, (!unreachable.is_empty()).then(message));
        let unready = cluster.unready_members(now());
        let message = || format!("members are not ready: {}", unready.join(", "));
        shared.members.set_alert(Check::MembersNotReady, (!unready.is_empty()).then(message));
        shared.members.set_health(ClusterHealth {
            has_quorum,
            has_complete_lists: assessment.has_complete_lists(),
            hides_heartbeats: assessment.quorum_may_miss_heartbeats(),
            is_behind,
            is_forked,
            foreign_members: foreign.len() as u64,
            leader_transfers: cluster.status.counters.leader_transfers,
        });
    }

    /// The peers whose links are down, unless lateness at either end explains that.
    fn failing_links(&self, cluster: &ClusterSurvey<'_>, assessment: &Assessment) -> Vec<String> {
        let members = cluster.status.members.iter();
        let late = Vec::from_iter(members.filter(|(node, ..)| assessment.late.contains(*node)));
        let is_explained = |peer: &String| {
            late.iter().any(|(node, address, _)| address == peer || *node == cluster.status.node)
        };

        let mut peers = self.node.distro.peers_with_links_down();
        peers.retain(|peer| !is_explained(peer));
        peers
    }

    fn set_alert(&self, check: Check, alert: Option<String>) {
        let has_changed = self.node.shared.members.set_alert(check, alert.clone());
        // Do not log the quorum alert during startup, which logs its own progress.
        let is_logged = self.node.local_node.is_serving() || check != Check::Quorum;
        let mut logged = self.logged_alerts.borrow_mut();
        match alert {
            Some(message) if has_changed && is_logged => {
                logged.insert(check);
                tracing::warn!(target: "nacre::boot::keeper", alert = check.name(), "{message}")
            }
            None if logged.remove(&check) => {
                tracing::warn!(target: "nacre::boot::keeper", alert = check.name(), "alert resolved")
            }
            _ => {}
        }
    }

    fn publish_cluster_view(&self, cluster: &ClusterSurvey<'_>, assessment: &Assessment) {
        let (node, status) = (&self.node, cluster.status);
        let leader = status.members.iter().find(|(id, ..)| Some(*id) == status.leader);
        node.local_node.view.replace(ClusterView {
            leader: leader.map(|(_, address, _)| address.clone()),
            is_quorum_lost: status.role == RaftRole::Leader && leader.is_none(),
            is_ready: node.shared.readiness.reported_state() == ReadinessState::Up,
            applied: status.applied.unwrap_or(0),
            voters: status.voter_count() as u16,
            membership_index: status.membership_index.unwrap_or(0),
            awaits_clients: node.awaits_clients.get(),
            memory_limit: node.shared.tables.budget().advertised_limit(),
            function_mode: node.shared.tables.modules().local(),
            report: Some(assessment.report.clone()),
            peer_ips: node.local_node.inbound.source_ips(),
            former_members: node.roster.borrow().former_members(cluster),
            usage: Some(Usage {
                work: node.shared.metrics.gauge(Gauge::ClientWork),
                busy_percent: node.busy_percent.get(),
            }),
            ..ClusterView::default()
        });
        let clients = CONNECTION_GAUGES[..5].iter().map(|gauge| node.shared.metrics.gauge(*gauge));
        node.local_node.clients.set(clients.sum());
    }

    fn publish_member_statuses(&mut self, cluster: &ClusterSurvey<'_>) {
        let (node, status) = (self.node.clone(), cluster.status);
        let differences = node.distro.mismatched_slots();
        let mut members = BTreeMap::<&str, Member>::new();
        for (id, address, is_voter) in &status.members {
            let differ = differences.iter().find(|(at, _)| at == address).and_then(|entry| entry.1);
            let (member_status, clients) = match cluster.peer(*id) {
                _ if *id == status.node => {
                    (MemberStatus::Local, Some(node.local_node.clients.get()))
                }
                // Until this node joins, it replicates nothing, so any responding peer is up.
                Some(hello) if differ.is_some() || !node.is_member.get() => {
                    (MemberStatus::Up, Some(hello.clients))
                }
                _ => (MemberStatus::Down, None),
            };
            let member = Member {
                address: address.clone(),
                node: *id,
                status: member_status,
                is_leader: cluster.leader_with_quorum() == Some(*id),
                is_voter: *is_voter,
                lag: status.follower_lag.get(id).copied(),
                differing_slots: differ,
                clients,
                is_vacated: !is_voter || node.assessment().vacated.contains(id),
                is_late: node.assessment().late.contains(*id),
            };
            // A node that lost its data rejoins at its old address, so prefer the entry that is up.
            if member_status != MemberStatus::Down || !members.contains_key(address.as_str()) {
                members.insert(address, member);
            }
        }
        let members: Vec<Member> = members.into_values().collect();
        if node.is_member.get() {
            node.distro.set_peers(&node.peer_addresses(status));
        }
        self.log_reachability_changes(&members);
        node.shared.members.set_members(members);
        node.shared.members.set_rejected_connections(node.port.rejected_count());
        node.shared.members.set_sudden_loss_counts(
            node.distro.sudden_loss_count(),
            node.distro.deferred_loss_count(),
        );
    }

    fn log_reachability_changes(&mut self, members: &[Member]) {
        let before = self.node.shared.members.snapshot();
        for Member { address, node, status, .. } in members {
            let was_up =
                before.iter().any(|old| old.node == *node && old.status == MemberStatus::Up);
            if *status == MemberStatus::Down && was_up && self.node.local_node.is_serving() {
                self.lost.insert(*node);
                tracing::warn!(
                    target: "nacre::boot::keeper",
                    member = address,
                    "a member is unreachable"
                );
            } else if *status == MemberStatus::Up && self.lost.remove(node) {
                tracing::warn!(
                    target: "nacre::boot::keeper",
                    member = address,
                    "a member is reachable again"
                );
            }
        }
    }
}

/// Returns the peer with the fewest clients among those that serve every module of `mode`, as a
/// redirect target for naming clients. `None` if `mode` excludes the naming module.
fn least_loaded_peer<'a>(
    peers: impl Iterator<Item = &'a Hello>,
    mode: FunctionMode,
) -> Option<&'a Hello> {
    let eligible = peers
        .filter(|hello| mode.serves(Module::Naming) && hello.view.function_mode.includes(mode));
    eligible.min_by_key(|hello| hello.clients)
}

fn format_member_addresses(cluster: &ClusterSurvey<'_>, nodes: &[u64]) -> String {
    nodes.iter().filter_map(|node| cluster.address(*node)).collect::<Vec<_>>().join(", ")
}

fn log_reachability(cluster: &ClusterSurvey<'_>, previous: &Assessment, assessment: &Assessment) {
    if assessment.visibility == Reach::Complete {
        tracing::info!(target: "nacre::cluster::distro", "resumed the expiry of retained instances");
    } else if previous.visibility == Reach::Complete && !assessment.unreachable.is_empty() {
        tracing::info!(
            target: "nacre::cluster::distro",
            members = format_member_addresses(cluster, &assessment.unreachable),
            "members are unreachable; retaining their instances"
        );
    }
}
