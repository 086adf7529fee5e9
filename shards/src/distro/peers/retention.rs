//! Reports each member's replication state to the cluster health assessment. Purges the instances
//! received from departed nodes or over failed core links once their retention time ends.

use super::job::JobKind;
use super::sender::Sender;
use super::{PeerAction, Peers};
use crate::distro::assessment::{Assessment, Inbound};
use crate::distro::limits::LINKS_OPEN_MS;
use crate::distro::link::LinkRequest;
use crate::distro::retention::{ClusterState, Reach};
use crate::distro::{PurgeScope, Reachability, Request, Route};
use crate::key::{Core, PeerId};
use crate::limits::SENDERS_RETAINED_MAX;
use crate::settings::PlantedBug;

impl Peers {
    /// Whether many clients of a departed node have yet to register again.
    pub fn awaits_reconnecting_clients(&self) -> bool {
        self.senders
            .values()
            .any(|sender| sender.is_departed && sender.departure.has_many_clients())
    }

    /// The retention conditions that were last sent to the cores.
    pub fn retention_conditions(&self) -> ClusterState {
        self.reachability.conditions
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
        let awaits_clients = self.awaits_reconnecting_clients();
        let reachability = Reachability {
            has_started: !self.is_starting,
            conditions: ClusterState {
                visibility,
                is_synced: assessment.is_synced && !is_repairing,
                is_late: !assessment.late.is_empty(),
                has_silent_member: assessment.has_silent_member,
                retention_ms: self.retention_ms,
            },
            unreachable: assessment.unreachable.iter().map(|node| Route::via(*node)).collect(),
            is_excluded: assessment.excluded.contains(&self.local_node),
            awaits_clients,
            blocks_cleanup: !assessment.may_clean_up || awaits_clients,
            peers_may_differ: assessment.peer_lists_may_differ(),
            is_in_minority: assessment.is_in_minority,
            has_late_peer: assessment.late.contains_other_than(self.local_node),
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
            let is_down = !sender.is_departed
                && !is_late
                && sender.links_since_ms.is_some()
                && (sender.lacks_core_links() || !sender.is_in_contact(now_ms));
            sender.links_down_ms = is_down.then(|| sender.links_down_ms.unwrap_or(now_ms));
            if let Some(feed) = self.feeds.get_mut(&sender.address).filter(|_| !sender.is_departed)
            {
                feed.shut_down = None;
            }
        }
    }

    /// Starts the due purges of instances from departed nodes and from core links that stay down.
    pub(super) fn sweep_departed(&mut self, now_ms: u64) {
        let conditions = match () {
            () if self.senders.len() > SENDERS_RETAINED_MAX => ClusterState::default(),
            // The cores have not been notified of this node's start yet.
            () if !self.reachability.has_started => return,
            () => self.reachability.conditions,
        };
        let mut due = Vec::new();
        for (peer, sender) in &mut self.senders {
            if sender.is_departed
                && sender.running_purges == 0
                && let Some(scope) =
                    sender.departure.due_sweep(sender.ms_since_last_message(now_ms), conditions)
            {
                sender.is_dropped = !matches!(scope, PurgeScope::Moved | PurgeScope::Idle { .. });
                due.push((*peer, scope));
            }
            let slots = sender.take_expired_slots(now_ms, self.reachability.conditions);
            due.extend(slots.map(|slots| (*peer, PurgeScope::Slots(slots))));
        }
        self.revoke_links(|sender| sender.is_dropped);
        for (peer, scope) in due {
            self.start_purge(peer, scope);
        }
    }

    pub(super) fn start_purge(&mut self, peer: PeerId, scope: PurgeScope) {
        let Some(sender) = self.senders.get_mut(&peer) else { return };
        sender.running_purges += 1;
        // Revoke the peer's links first, so that they cannot add publications during the purge.
        let revokes = sender.is_dropped && sender.links_since_ms.is_some();
        let mut steps = Vec::new();
        for core in (0..self.map.cores).map(Core) {
            steps.extend(revokes.then_some((core, Request::Link(LinkRequest::Revoke { peer }))));
            steps.push((core, Request::Purge { peer, from: 0, scope }));
        }
        self.start_job(JobKind::Purge { peer, scope, over_limit: 0, kept: 0 }, steps);
    }

    /// Called when all cores have purged a departed peer's publications. `services` counts the
    /// services over the sudden-loss limit, and `kept` the publications that remain.
    pub(super) fn on_purged(
        &mut self,
        now_ms: u64,
        (peer, scope): (PeerId, PurgeScope),
        services: u32,
        kept: u32,
    ) {
        let Some(sender) = self.senders.get_mut(&peer) else { return };
        sender.running_purges = sender.running_purges.saturating_sub(1);
        let node = sender.run.node;
        if sender.departure.on_swept(sender.ms_since_last_message(now_ms), scope, services, kept) {
            self.actions.push_back(PeerAction::Returning { node, outstanding: kept });
        }
        match scope {
            PurgeScope::Moved | PurgeScope::Idle { .. } => {}
            PurgeScope::WithinLossLimit if services > 0 => {
                sender.is_dropped = false;
                self.actions.push_back(PeerAction::Deferred { node, services });
            }
            // The peer has no publications left, so run a final purge to release its peer ID.
            PurgeScope::WithinLossLimit | PurgeScope::ExceptSlowRedo
                if kept == 0 && services == 0 =>
            {
                self.start_purge(peer, PurgeScope::All);
            }
            PurgeScope::WithinLossLimit | PurgeScope::ExceptSlowRedo => {
                sender.is_dropped = false;
                self.actions.push_back(PeerAction::Dropped { node, services });
            }
            PurgeScope::Slots(_) => self.actions.push_back(PeerAction::Dropped { node, services }),
            PurgeScope::All => {
                self.senders.remove(&peer);
                self.actions.push_back(PeerAction::Dropped { node, services });
            }
        }
    }
}
