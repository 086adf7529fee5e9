//! How long the publications of departed nodes stay listed.
//!
//! A member is *down* if it has announced its shutdown or refuses connections: it has no clients. A
//! member that is neither down nor in contact is *unreachable*: it may be serving its own clients,
//! and any client that has left another node. So nothing expires while a member is unreachable,
//! until that has lasted for the retention time and this node is in contact with a quorum.

use super::job::JobKind;
use super::sender::Sender;
use super::{Act, Peers};
use crate::distro::control::Stage;
use crate::distro::limits::LINKS_DOWN_REPORT_MS;
use crate::distro::link::LinkRequest;
use crate::distro::{NodeSet, Part, Reachability, Request};
use crate::key::{Core, Peer};
use crate::limits::{DISTRO_FORGET_MS, SENDERS_RETAINED_MAX, SYNC_MS_MAX};
use crate::settings::PlantedBug;

impl Peers {
    /// Whether a member is unreachable, so that retained instances do not expire.
    pub fn is_partitioned(&self) -> bool {
        self.reachability.is_partitioned()
    }

    /// Whether many clients of a departed node have yet to return.
    pub fn awaits_clients(&self) -> bool {
        self.reachability.awaits_clients
    }

    /// The addresses of connected members whose links have been down or failing for a while. They
    /// count as unreachable without a time limit, because they may be serving any client.
    pub fn links_down(&self) -> Vec<String> {
        let is_overdue = |since_ms| self.ticked_ms >= since_ms + LINKS_DOWN_REPORT_MS;
        let down = self.feeds.iter().filter(|(_, feed)| feed.links_down_ms.is_some_and(is_overdue));
        down.map(|(address, _)| address.clone()).collect()
    }

    /// The node of a feed has refused a connection.
    pub fn refused(&mut self, feed: u32) {
        if let Some(feed) = self.feed(feed) {
            feed.is_down = true;
        }
    }

    /// A node has announced its shutdown.
    pub(super) fn announced_shutdown(&mut self, peer: Peer) {
        let Some(sender) = self.senders.get_mut(&peer) else { return };
        sender.is_stopping = true;
        if let Some(feed) = self.feeds.get_mut(&sender.address) {
            feed.is_down = true;
        }
        self.depart(|sender| sender.is_stopping);
    }

    /// Determines the unreachable members, and notifies the cores of a change.
    pub(super) fn update_reachability(&mut self, now_ms: u64) {
        // The kernel of a frozen process keeps its connections open.
        self.depart(|sender| !sender.answers(now_ms));
        let needs_links = !self.has_bug(PlantedBug::BrokenLinkIsIgnored);
        let mut missing = Vec::new();
        let (members, mut in_contact) = (self.feeds.len() + 1, 1);
        for (address, feed) in &mut self.feeds {
            let is_it = |of: &&Sender| of.address == *address && !of.is_gone;
            let connected = self.senders.values().find(is_it);
            if let Some(sender) = connected {
                feed.retained_until_ms = now_ms + self.retention_ms;
                // A restarted member may serve clients although its links do not connect.
                let is_late = |since_ms| now_ms >= since_ms + SYNC_MS_MAX;
                feed.is_down &= !sender.links_since_ms.is_some_and(is_late);
            }
            let is_complete =
                |of: &&Sender| of.is_in_contact(now_ms) && !(needs_links && of.lacks_links());
            let lacks_links =
                connected.is_some_and(|of| of.links_since_ms.is_some() && !is_complete(&of));
            feed.links_down_ms = lacks_links.then(|| feed.links_down_ms.unwrap_or(now_ms));
            if let Some(sender) = connected.filter(is_complete) {
                (feed.node, feed.is_down) = (Some(sender.run.node), false);
                in_contact += 1;
            } else if !feed.is_down {
                missing.push((address, feed));
            }
        }
        let has_quorum = in_contact * 2 > members;
        let (mut unreachable, mut addresses) = (NodeSet::EMPTY, Vec::new());
        for (address, feed) in missing {
            if !has_quorum {
                // When a partition heals, the links return one after the other.
                feed.retained_until_ms = feed.retained_until_ms.max(now_ms + DISTRO_FORGET_MS);
                unreachable = NodeSet::ALL;
            }
            if now_ms < feed.retained_until_ms {
                unreachable.extend(feed.node.map_or(NodeSet::ANY_PEER, NodeSet::from_node));
                addresses.push(address.clone());
            }
        }
        if self.has_bug(PlantedBug::UnreachableIsDown) {
            unreachable = NodeSet::EMPTY;
        }
        let awaits_clients = self.senders.values().any(|of| of.is_gone && of.returns.are_many());
        let reachability =
            Reachability { has_started: !self.is_starting, unreachable, awaits_clients };
        let before = std::mem::replace(&mut self.reachability, reachability);
        if before != reachability {
            self.tell(|| Request::Reachability(reachability));
        }
        if before.is_partitioned() != reachability.is_partitioned() && !self.is_starting {
            self.acts.push_back(Act::Unreachable { addresses });
        }
    }

    /// Drops what nodes have sent that are gone, once their clients had time to connect elsewhere.
    pub(super) fn forget_lost(&mut self, now_ms: u64) {
        let is_retained = self.is_starting || self.is_partitioned();
        if is_retained && self.senders.len() <= SENDERS_RETAINED_MAX {
            return;
        }
        let lost = self.senders.iter_mut().filter(|(_, sender)| sender.is_lost(now_ms));
        let mut forgotten = Vec::new();
        for (peer, sender) in lost {
            let part = match sender.stage {
                Stage::All | Stage::Spared if sender.returns.may_continue() => Part::Moved,
                Stage::All => Part::Bearable,
                Stage::Spared => Part::PromptRedo,
                Stage::SlowRedo => Part::All,
            };
            (sender.is_counted, sender.is_dropped) = (part == Part::Moved, part != Part::Moved);
            forgotten.push((*peer, part));
        }
        self.revoke_links(|sender| sender.is_dropped);
        for (peer, part) in forgotten {
            self.forget(peer, part);
        }
    }

    pub(super) fn forget(&mut self, peer: Peer, part: Part) {
        let has_links = self.senders.get(&peer).is_some_and(|of| of.links_since_ms.is_some());
        let step = |core| (Core(core), Request::Forget { peer, from: 0, part });
        let mut steps = Vec::new();
        for core in 0..self.map.cores {
            // No link may add to what is being dropped.
            let revoke = (Core(core), Request::Link(LinkRequest::Revoke { peer }));
            steps.extend((has_links && part != Part::Moved).then_some(revoke));
            steps.push(step(core));
        }
        self.begin(JobKind::Forget { peer, part, halved: 0, kept: 0 }, steps);
    }

    /// All cores have dropped a part. `services` lose too much at once; `kept` publications remain.
    pub(super) fn forgotten(
        &mut self,
        now_ms: u64,
        (peer, part): (Peer, Part),
        services: u32,
        kept: u32,
    ) {
        let Some(sender) = self.senders.get_mut(&peer) else { return };
        let node = sender.run.node;
        match part {
            Part::Moved => {
                if sender.counted(now_ms, kept) {
                    self.acts.push_back(Act::Returning { node, outstanding: kept });
                }
            }
            Part::Bearable if services > 0 => {
                sender.spare(now_ms);
                self.acts.push_back(Act::Spared { node, services });
            }
            Part::Bearable | Part::PromptRedo => {
                self.acts.push_back(Act::Dropped { node, services });
                if kept > 0 {
                    sender.await_slow_redo();
                } else {
                    // Nothing is left but its number.
                    self.forget(peer, Part::All);
                }
            }
            Part::All => {
                self.senders.remove(&peer);
                if services > 0 {
                    self.acts.push_back(Act::Dropped { node, services });
                }
            }
        }
    }
}
