//! Reports each member's replication state to the cluster health assessment. Has the cores
//! expire the instances of departed nodes, and those received over failed core links.

use super::job::JobKind;
use super::sender::Sender;
use super::{PeerAction, Peers};
use crate::distro::assessment::{Assessment, Inbound};
use crate::distro::limits::LINKS_OPEN_MS;
use crate::distro::link::{LinkRequest, SlotRange};
use crate::distro::sweep::{SWEEP_INTERVAL_MS, Sweep, SweepReport};
use crate::distro::{Reachability, Request, Route};
use crate::key::{Core, PeerId};
use crate::limits::{DISTRO_EXPIRY_MS, SENDERS_RETAINED_MAX};
use crate::presence::{
    Absence, Claim, ClusterState, Elapsed, Evidence, Reach, Removal, Wait, judge,
};
use crate::settings::PlantedBug;

/// Judges all publications of a peer alike, by the time since their last confirmation.
fn judge_all(peer: PeerId, elapsed: Elapsed, cluster: &ClusterState) -> Option<Removal> {
    let wait = Wait::new(Absence::NodeDeparted { is_sudden: false }, elapsed);
    judge(Claim::of_departed(peer), Evidence::Waited(wait), cluster).removal()
}

impl Peers {
    /// Whether many clients of a departed node have yet to register again.
    pub fn awaits_reconnecting_clients(&self) -> bool {
        self.senders.values().any(|sender| {
            sender.is_departed && sender.sweeps.last.is_some_and(|it| it.awaits_clients)
        })
    }

    /// The addresses of connected members whose links have been down or failing for a while.
    pub fn down_peers(&self) -> Vec<String> {
        let down = self.senders.values().filter(|peer| peer.has_links_down(self.last_tick_ms));
        down.map(|sender| sender.address.clone()).collect()
    }

    /// The state of replication from a member. `incarnation` is from its last probe response.
    pub fn inbound_replication_state(&self, node: u64, incarnation: Option<u64>) -> Inbound {
        let Some(sender) =
            self.senders.values().find(|other| other.run.node == node && !other.is_departed)
        else {
            let mut stopped = self.feeds.values().filter_map(|feed| feed.shut_down);
            let is_stopped = stopped.any(|run| {
                run.node == node && incarnation.is_none_or(|other| other == run.incarnation)
            });
            return if is_stopped { Inbound::ShutDown } else { Inbound::Disconnected };
        };
        let is_opening =
            sender.links_since_ms.is_some_and(|at| self.last_tick_ms < at + LINKS_OPEN_MS);
        match sender.is_in_contact(self.last_tick_ms) {
            _ if self.has_bug(PlantedBug::BrokenLinkIsIgnored) => Inbound::Synced,
            _ if sender.lacks_core_links() && is_opening => Inbound::Syncing,
            _ if sender.lacks_core_links() => Inbound::Failing,
            true => Inbound::Synced,
            false if sender.has_links_down(self.last_tick_ms) => Inbound::Failing,
            false => Inbound::Syncing,
        }
    }

    /// Notifies the cores if the cluster assessment changes which instances they may delete.
    pub fn set_assessment(&mut self, assessment: &Assessment) {
        // The assessment waits only `SYNC_MS_MAX` for a repair, so that a long one is no fault.
        let is_repairing = self.senders.values().any(Sender::is_being_repaired);
        let visibility = match assessment.visibility {
            _ if self.has_bug(PlantedBug::UnreachableIsDown) => Reach::Complete,
            Reach::Complete | Reach::MemberUnreachable if is_repairing => Reach::Incomplete,
            visibility => visibility,
        };
        let reachability = Reachability {
            conditions: ClusterState {
                has_started: !self.is_starting,
                visibility,
                is_synced: assessment.is_synced && !is_repairing,
                is_excluded: assessment.excluded.contains(&self.local_node),
                is_late: !assessment.late.is_empty(),
                has_late_peer: assessment.late.contains_other_than(self.local_node),
                silent_members: assessment.delays.silent_count(),
                retention_ms: self.retention_ms,
            },
            unreachable: assessment.unreachable.iter().map(|node| Route::via(*node)).collect(),
            peer_delay: assessment.delays.longest(),
            blocks_cleanup: !assessment.may_clean_up || self.awaits_reconnecting_clients(),
            peers_may_differ: assessment.peer_lists_may_differ(),
            is_in_minority: assessment.is_in_minority,
        };
        self.late.clone_from(&assessment.late);
        self.excluded.clone_from(&assessment.excluded);
        self.polled =
            if self.uses_core_links { assessment.voters_to_poll().to_vec() } else { Vec::new() };
        if self.reachability != reachability {
            self.notify_cores(|| Request::Reachability(reachability.clone()));
            self.reachability = reachability;
        }
    }

    pub(super) fn on_shutdown_announced(&mut self, peer: PeerId) {
        let Some(sender) = self.senders.get_mut(&peer) else { return };
        sender.is_stopping = true;
        if let Some(feed) = self.feeds.get_mut(&sender.address) {
            feed.shut_down = Some(sender.run);
        }
        self.mark_departed(|sender| sender.is_stopping);
    }

    pub(super) fn detect_peer_failures(&mut self, now_ms: u64) {
        // Use a timeout, because the kernel keeps a frozen process's connections open.
        self.mark_departed(|sender| !sender.is_responsive(now_ms));
        for sender in self.senders.values_mut() {
            let is_late =
                self.late.contains(self.local_node) || self.late.contains(sender.run.node);
            let is_down = !is_late && sender.has_failing_links(now_ms);
            sender.links_down_ms = is_down.then(|| sender.links_down_ms.unwrap_or(now_ms));
            if let Some(feed) = self.feeds.get_mut(&sender.address).filter(|_| !sender.is_departed)
            {
                feed.shut_down = None;
            }
        }
    }

    /// Starts the due sweeps of departed nodes, and the purges of core links that stay down.
    pub(super) fn sweep_departed(&mut self, now_ms: u64) {
        let cluster = self.reachability.conditions;
        let (mut sweeps, mut purges) = (Vec::new(), Vec::new());
        for (&peer, sender) in self.senders.iter_mut().filter(|(_, it)| it.running_jobs == 0) {
            if sender.is_departed && now_ms >= sender.sweeps.due_ms {
                let absent_ms = sender.ms_since_last_message(now_ms);
                let absent_ms = if cluster.has_started { absent_ms } else { 0 };
                sweeps.push((peer, absent_ms, sender.sweeps.last.map(|it| it.left)));
            } else if cluster.has_started && sender.has_failing_links(now_ms) {
                // Links that are not reported as down fail because a node is late.
                let is_excused = !sender.has_links_down(now_ms);
                let slots = sender.take_expired_slots(now_ms, |real_ms| {
                    let own_long_ms = if is_excused { real_ms } else { 0 };
                    judge_all(peer, Elapsed { own_long_ms, ..Elapsed::on_time(real_ms) }, &cluster)
                });
                purges.extend(slots.map(|(slots, removal)| (peer, slots, removal)));
            }
        }

        for (peer, absent_ms, left) in sweeps {
            // The first round counts the instances, and ends no wait.
            let absent_ms = if left.is_some() { absent_ms } else { 0 };
            self.start_sweep(Sweep { peer, absent_ms, outstanding: left.unwrap_or(0) });
        }
        for (peer, slots, removal) in purges {
            self.start_purge(peer, Some(slots), removal);
        }
    }

    fn start_sweep(&mut self, sweep: Sweep) {
        let Some(sender) = self.senders.get_mut(&sweep.peer) else { return };
        sender.running_jobs += 1;

        let steps = (0..self.map.cores).map(|core| (Core(core), Request::Sweep(sweep)));
        self.start_job(JobKind::Sweep { sweep, report: SweepReport::default() }, steps);
    }

    pub(super) fn on_swept(&mut self, now_ms: u64, sweep: Sweep, report: SweepReport) {
        let is_crowded = self.senders.len() > SENDERS_RETAINED_MAX;
        let Some(sender) = self.senders.get_mut(&sweep.peer) else { return };
        sender.running_jobs -= 1;
        if !sender.is_departed {
            return;
        }

        let (node, sweeps) = (sender.run.node, &mut sender.sweeps);
        // A starting node relays the time that it has been told, until it counts that itself.
        let counted_ms = sweeps.last.map_or(0, |it| it.counted_ms).max(sender.relayed_ms);
        let counted_ms = if sweep.absent_ms == 0 { counted_ms } else { report.counted_ms };
        sweeps.last = Some(SweepReport { counted_ms, ..report });
        sweeps.due_ms = now_ms + SWEEP_INTERVAL_MS;

        let is_extended = report.awaits_clients && report.counted_ms >= DISTRO_EXPIRY_MS;
        if is_extended && !std::mem::replace(&mut sweeps.has_logged_returns, true) {
            self.actions.push_back(PeerAction::Returning { node, outstanding: report.left });
        }
        if report.deferred_losses > 0 {
            self.actions.push_back(PeerAction::Deferred { node, services: report.deferred_losses });
        }
        if report.has_expired {
            self.actions.push_back(PeerAction::Dropped { node, services: report.sudden_losses });
        }

        // Release the peer's ID, unless it may still send something.
        let absent = Elapsed::on_time(sweep.absent_ms.min(sender.ms_since_last_message(now_ms)));
        if (report.left == 0 || is_crowded)
            && let Some(removal) = judge_all(sweep.peer, absent, &ClusterState::default())
        {
            sender.is_dropped = true;
            self.revoke_links(|sender| sender.is_dropped);
            self.start_purge(sweep.peer, None, removal);
        }
    }

    fn start_purge(&mut self, peer: PeerId, slots: Option<SlotRange>, removal: Removal) {
        let Some(sender) = self.senders.get_mut(&peer) else { return };
        sender.running_jobs += 1;
        // Revoke the peer's links first, so that they cannot add publications during the purge.
        let revokes = sender.is_dropped && sender.links_since_ms.is_some();
        let mut steps = Vec::new();
        for core in (0..self.map.cores).map(Core) {
            steps.extend(revokes.then_some((core, Request::Link(LinkRequest::Revoke { peer }))));
            steps.push((core, Request::Purge { peer, slots, from: 0, removal }));
        }
        self.start_job(JobKind::Purge { peer, slots, removal }, steps);
    }

    pub(super) fn on_purged(&mut self, peer: PeerId, slots: Option<SlotRange>) {
        let Some(sender) = self.senders.get_mut(&peer) else { return };
        sender.running_jobs -= 1;
        match slots {
            Some(_) => {
                self.actions.push_back(PeerAction::Dropped { node: sender.run.node, services: 0 });
            }
            None => _ = self.senders.remove(&peer),
        }
    }
}
