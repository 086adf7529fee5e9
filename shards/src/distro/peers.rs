//! Replication with all other nodes: an outgoing `PeerFeed` and an incoming `Sender` record for
//! each.
//!
//! Like a shard, this is a pure function from (time, event) to [`PeerAction`]s. `src/node/cluster`
//! executes them over TLS; the simulation uses a network that loses and delays messages.
//!
//! - Changes are encoded once and queued for each node. An unreachable node has no queue: a later
//!   digest comparison shows which slots must be sent again.
//! - A starting node first receives the publications that the others retain for departed nodes,
//!   including its own previous run, because those clients may not have reconnected yet.
//! - The cores send changes and repairs themselves: see `links`.
//! - A node that keeps serving without a member's changes fetches its slots: see `polling`.
//! - The publications of a departed node stay listed for a limited time: see `retention`.

mod feed;
mod job;
mod links;
mod polling;
mod retention;
mod sender;
mod take_over;

pub use feed::PeerIdentity;

use super::control::Control;
use super::item::{self, Items, RunId};
use super::late_members::LateMembers;
use super::limits::STALE_QUEUE_MS;
use super::link::{self, LinkRequest, SlotRange};
use super::message::{self, EncodedDigests, PolledPage, SyncResponse};
use super::queue::QueueEntry;
use super::{ForwardedCall, LiveNodes, Reachability, Reply, Request};
use crate::key::{Core, CoreMap, PeerId, SLOTS};
use crate::limits::PEERS_MAX;
use crate::settings::PlantedBug;
use bytes::{Buf, Bytes};
use feed::PeerFeed;
use job::{Job, JobKind};
use links::OutLink;
use sender::{Sender, Sweeps};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use take_over::RetainedTransfer;

/// A longer gap between two ticks means that the process stalled.
const STALL_MS: u64 = 1_000;

#[derive(Debug)]
pub enum PeerAction {
    /// Send a request to an owner core, retrying while it is busy; then call [`Peers::on_reply`].
    Request {
        job: u32,
        core: Core,
        request: Request,
    },
    /// Request the identity of the node at this address; then call [`Peers::on_hello`].
    Hello {
        feed: u32,
        to: String,
    },
    /// Send a message to the node at this address; then call [`Peers::on_sent`].
    Send {
        feed: u32,
        to: String,
        message: Bytes,
    },
    /// Forward a core's call to the node at this address; then call [`Peers::on_call_response`].
    Call {
        to: String,
        core: Core,
        call: ForwardedCall,
    },
    Respond {
        number: u64,
        response: Bytes,
    },
    /// Connect `core` directly to this peer, then call [`Peers::on_link_connected`].
    Connect {
        link: u32,
        to: String,
        run: RunId,
        core: Core,
        slots: SlotRange,
    },
    /// Hand a peer's incoming link connection to `core`; `None` rejects the connection.
    Admit {
        connection: u64,
        core: Option<Core>,
    },
    /// Log that the connection to a peer was closed because its send queue was full.
    Overflowed {
        to: String,
    },
    /// Log that a departed node's retention was extended because clients are still reconnecting.
    Returning {
        node: u64,
        outstanding: u32,
    },
    /// Log that a node's instances are kept longer, as `services` would lose too many at once.
    Deferred {
        node: u64,
        services: u32,
    },
    /// Log that a node's publications were removed, and how many services lost many instances.
    Dropped {
        node: u64,
        services: u32,
    },
}

#[derive(Debug, Clone)]
pub struct MessageSource {
    pub run: RunId,
    pub address: String,
    /// The connection's serial number, which increases with each connection that this node accepts.
    pub connection: u64,
}

/// Whether a starting node has all ephemeral instances.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SyncStatus {
    /// Every other node has sent its instances, and has been up long enough to know all of them.
    Complete,
    /// Some instances may be missing.
    Partial,
}

#[derive(Debug)]
pub struct Peers {
    local_node: u64,
    map: CoreMap,
    /// Outgoing queues by node address.
    feeds: BTreeMap<String, PeerFeed>,
    senders: BTreeMap<PeerId, Sender>,
    /// True if the cores send changes on their own connections, not on the control connection.
    uses_core_links: bool,
    uses_link_calls: bool,
    links: BTreeMap<u32, OutLink>,
    jobs: BTreeMap<u32, Job>,
    last_id: u32,
    /// The job that sends notifications to the cores, in order.
    notify_job: Option<u32>,
    members: LiveNodes,
    reachability: Reachability,
    /// The nodes that must not run health checks.
    excluded: Vec<u64>,
    late: LateMembers,
    /// The nodes whose instances this node polls.
    polled: Vec<u64>,
    /// How long to keep unreachable nodes' instances (`nacre.naming.unreachable-retention-ms`).
    retention_ms: u64,
    /// True if this node received every instance from its peers at startup.
    is_complete: bool,
    first_tick_ms: Option<u64>,
    /// True until this node serves. Meanwhile it accepts publications retained for departed nodes.
    is_starting: bool,
    expects_quorum: bool,
    is_stopping: bool,
    last_tick_ms: u64,
    actions: VecDeque<PeerAction>,
    #[cfg(any(test, feature = "sim"))]
    pub planted_bug: Option<PlantedBug>,
}

impl Peers {
    /// Creates the replication state, which accepts peer messages even before [`Peers::start`].
    pub fn new(map: CoreMap, now_ms: u64, retention_ms: u64) -> Self {
        Self {
            local_node: 0,
            map,
            feeds: BTreeMap::new(),
            senders: BTreeMap::new(),
            uses_core_links: false,
            uses_link_calls: false,
            links: BTreeMap::new(),
            jobs: BTreeMap::new(),
            last_id: 0,
            notify_job: None,
            members: LiveNodes::default(),
            reachability: Reachability::default(),
            excluded: Vec::new(),
            late: LateMembers::default(),
            polled: Vec::new(),
            retention_ms,
            is_complete: false,
            first_tick_ms: None,
            is_starting: true,
            expects_quorum: false,
            is_stopping: false,
            last_tick_ms: now_ms,
            actions: VecDeque::new(),
            #[cfg(any(test, feature = "sim"))]
            planted_bug: None,
        }
    }

    /// Starts collecting changes from the cores. `local` is the ID of this node.
    pub fn start(&mut self, local: u64) {
        self.local_node = local;
        for core in (0..self.map.cores).map(Core) {
            self.start_job(JobKind::CollectChanges, [(core, Request::Changes)]);
        }
    }

    /// Returns the next action to execute. Drain all actions after calling any other method.
    pub fn next_action(&mut self) -> Option<PeerAction> {
        self.actions.pop_front()
    }

    pub fn set_addresses(&mut self, now_ms: u64, addresses: &[String]) {
        self.reset_if_stalled(now_ms);
        let mut parked = Vec::new();
        self.feeds.retain(|address, feed| {
            let stays = addresses.contains(address);
            if !stays {
                parked.append(&mut feed.waiting_jobs);
            }
            stays
        });
        self.resume_jobs(parked);
        for address in addresses {
            if !self.feeds.contains_key(address) {
                let number = self.next_id();
                self.feeds.insert(address.clone(), PeerFeed::new(number));
            }
        }
        self.send_hellos(now_ms);
    }

    /// Runs timeouts, handshakes and sweeps. Must be called ten times a second, from startup on.
    pub fn tick(&mut self, now_ms: u64) {
        self.reset_if_stalled(now_ms);
        self.last_tick_ms = now_ms;
        self.update_links(now_ms);
        self.send_hellos(now_ms);
        self.detect_peer_failures(now_ms);
        self.update_reachable_members(now_ms);
        self.request_relayed_publications(now_ms);
        self.send_polls(now_ms);
        self.sweep_departed(now_ms);
    }

    /// After a process stall, postpones the peers' timeouts. After a long one, also drops all
    /// queues and repeats the handshakes. Clients may have moved to other nodes and deregistered
    /// meanwhile; stale changes, queued here or still in the cores, would list them again.
    fn reset_if_stalled(&mut self, now_ms: u64) {
        let gap_ms = now_ms - self.last_tick_ms;
        if gap_ms <= STALL_MS {
            return;
        }
        self.last_tick_ms = now_ms;
        self.senders.values_mut().for_each(|sender| sender.postpone_timers(gap_ms));
        if gap_ms < STALE_QUEUE_MS {
            return;
        }

        let mut parked = Vec::new();
        for feed in self.feeds.values_mut() {
            parked.append(&mut feed.waiting_jobs);
            feed.mark_down(now_ms);
            // Assign a new queue ID, which invalidates pending responses and any running repair.
            self.last_id = self.last_id.wrapping_add(1);
            (feed.number, feed.is_repairing) = (self.last_id, false);
        }
        self.resume_jobs(parked);
    }

    /// Handles a peer's handshake response; `identity` is `None` if the request failed.
    pub fn on_hello(&mut self, now_ms: u64, feed: u32, identity: Option<PeerIdentity>) {
        self.reset_if_stalled(now_ms);
        let Some(state) = self.feed_mut(feed) else { return };
        match identity {
            Some(identity) => {
                state.on_response();
                self.set_identity(feed, identity);
                self.send_next_message(feed);
                self.update_links(now_ms);
            }
            None => state.mark_down(now_ms),
        }
    }

    /// Handles the response to a [`PeerAction::Send`] (`None` if it failed). If its incarnation
    /// number shows that the node has restarted, the handshake is repeated.
    pub fn on_sent(&mut self, now_ms: u64, feed: u32, response: Option<(Bytes, u64)>) {
        self.reset_if_stalled(now_ms);
        let Some(state) = self.feed_mut(feed) else { return };
        let expected = state.identity.map(|expected| expected.run.incarnation);
        match response.filter(|(_, incarnation)| expected == Some(*incarnation)) {
            Some((response, _)) => {
                if let Some(page) = PolledPage::decode(&response) {
                    state.on_response();
                    self.on_poll_response(now_ms, feed, page);
                    return self.send_next_message(feed);
                }
                let cores = link::decode_core_count(&response);
                let accepts_short_forms = link::accepts_short_forms(&response);
                let response = SyncResponse::decode(response);
                state.on_response();
                if state.record_comparison(&response) {
                    self.start_repair(feed, response.slots);
                }
                self.send_next_message(feed);
                match cores.filter(|_| self.uses_core_links) {
                    Some(cores) => self.on_links_accepted(now_ms, feed, cores, accepts_short_forms),
                    None => self.send_heartbeat(now_ms, feed),
                }
            }
            None => {
                state.mark_down(now_ms);
                // The node is unreachable, so resume the jobs that wait for it and let them finish.
                let parked = std::mem::take(&mut state.waiting_jobs);
                self.resume_jobs(parked);
            }
        }
    }

    /// Handles the response to a [`PeerAction::Call`]; `None` if it failed.
    pub fn on_call_response(&mut self, core: Core, call: u32, response: Option<Bytes>) {
        self.start_job(JobKind::Notify, [(core, Request::CallResponse { call, response })]);
    }

    /// Handles a peer's message. The response follows in a [`PeerAction::Respond`] with `number`.
    pub fn on_message(&mut self, now_ms: u64, from: &MessageSource, number: u64, message: Bytes) {
        self.reset_if_stalled(now_ms);
        let message = message::decode(message);
        let Some((peer, (items, digests))) = self.resolve_peer(now_ms, from).zip(message) else {
            return self.actions.push_back(PeerAction::Respond { number, response: Bytes::new() });
        };
        if let [(_, item)] = &items[..]
            && let Some(Control::Poll { first }) = Control::decode(item)
        {
            return self.on_poll_request(number, first);
        }
        let is_heartbeat = items == [Control::CoreLinks.to_item(0)];
        let mut steps = VecDeque::new();
        let items = self.apply_control_items(now_ms, peer, items, &mut steps);
        if is_heartbeat {
            let response = link::encode_core_count(self.map);
            return self.actions.push_back(PeerAction::Respond { number, response });
        }
        for (core, items, digests) in message::split_by_core(self.map, items, digests.as_ref()) {
            steps.push_back((core, Request::Apply { peer, items, digests }));
        }
        self.start_job(JobKind::Apply { number, peer, digests, mismatched: Vec::new() }, steps);
    }

    /// Handles a forwarded call. The response follows in a [`PeerAction::Respond`] with `number`.
    pub fn on_call(&mut self, from: u64, number: u64, mut call: Bytes) {
        let slot = u32::from(call.try_get_u16_le().unwrap_or(0)).min(SLOTS - 1);
        let step = (self.map.core_of_slot(slot), Request::Execute { from, call });
        self.start_job(JobKind::Execute { number }, [step]);
    }

    /// Handles the end of another node's incoming connection. The node may reconnect soon.
    pub fn on_disconnect(&mut self, run: RunId, connection: u64) {
        let is_match =
            |sender: &Sender| sender.run == run && sender.is_current_connection(connection);
        self.revoke_links(is_match);
        self.mark_departed(is_match);
    }

    /// Begins the shutdown. Instances stay published until their clients have moved to other nodes.
    /// Only starting nodes still get repairs, since a repair could restore a deregistered instance.
    pub fn begin_shutdown(&mut self) {
        if !std::mem::replace(&mut self.is_stopping, true) {
            self.notify_cores(|| Request::Link(LinkRequest::Stop));
            for number in self.feeds.values().map(|feed| feed.number).collect::<Vec<_>>() {
                self.send_control(number, &Control::Shutdown);
            }
        }
    }

    /// For each peer, the number of slots that differed at the last comparison; `None` if down.
    pub fn mismatch_counts(&self) -> Vec<(String, Option<usize>)> {
        self.feeds
            .iter()
            .map(|(address, feed)| (address.clone(), feed.mismatched_slots()))
            .collect()
    }

    #[cfg(any(test, feature = "sim"))]
    fn has_bug(&self, bug: PlantedBug) -> bool {
        self.planted_bug == Some(bug)
    }

    #[cfg(not(any(test, feature = "sim")))]
    const fn has_bug(&self, _: PlantedBug) -> bool {
        false
    }

    fn next_id(&mut self) -> u32 {
        self.last_id = self.last_id.wrapping_add(1);
        self.last_id
    }

    fn feed_mut(&mut self, feed_id: u32) -> Option<&mut PeerFeed> {
        self.feeds.values_mut().find(|feed| feed.number == feed_id)
    }

    fn send_hellos(&mut self, now_ms: u64) {
        for (address, feed) in &mut self.feeds {
            if feed.start_handshake_if_due(now_ms) {
                self.actions
                    .push_back(PeerAction::Hello { feed: feed.number, to: address.clone() });
            }
        }
    }

    /// Records a node's identity. If the node has restarted, marks its previous run as departed.
    fn set_identity(&mut self, feed_id: u32, identity: PeerIdentity) {
        let Some(feed) = self.feed_mut(feed_id) else { return };
        feed.identity = Some(identity);
        feed.serving_run = identity.serves.then_some(identity.run);
        let has_sent_retained = feed.retained_sent_to == Some(identity.run);
        if self.is_stopping {
            self.send_control(feed_id, &Control::Shutdown);
        }
        if has_sent_retained {
            return self.request_digests();
        }
        self.mark_departed(|sender| {
            sender.run.node == identity.run.node && sender.run != identity.run
        });
        let is_absent = |sender: &Sender| sender.is_departed && sender.run != identity.run;
        let departed = self.senders.iter().filter(|(_, sender)| is_absent(sender));
        let rest = departed.map(|(peer, _)| *peer).collect();
        self.send_retained_publications(RetainedTransfer {
            feed: feed_id,
            to: identity.run,
            remaining: rest,
            is_relay: false,
        });
    }

    /// Sends the next queued message to a node. At most one message per node is in flight.
    fn send_next_message(&mut self, feed_id: u32) {
        let found = self.feeds.iter_mut().find(|(_, feed)| feed.number == feed_id);
        let Some((address, feed)) = found else { return };
        if let Some(message) = feed.next_message() {
            self.actions.push_back(PeerAction::Send {
                feed: feed_id,
                to: address.clone(),
                message,
            });
        }
        if !feed.is_full() {
            let parked = std::mem::take(&mut feed.waiting_jobs);
            self.resume_jobs(parked);
        }
    }

    fn resume_jobs(&mut self, jobs: Vec<u32>) {
        for job in jobs {
            self.advance_job(self.last_tick_ms, job);
        }
    }

    fn request_digests(&mut self) {
        self.notify_cores(|| Request::Compare);
    }

    /// Sends a request to all cores, after all earlier notifications.
    fn notify_cores(&mut self, request: impl Fn() -> Request) {
        self.enqueue((0..self.map.cores).map(|core| (Core(core), request())));
    }

    fn enqueue(&mut self, steps: impl Iterator<Item = (Core, Request)>) {
        match self.notify_job.and_then(|job| self.jobs.get_mut(&job)) {
            Some(job) => job.steps.extend(steps),
            None => {
                let steps: Vec<_> = steps.collect();
                self.notify_job = Some(self.start_job(JobKind::Notify, steps));
            }
        }
    }

    fn update_reachable_members(&mut self, now_ms: u64) {
        let is_reachable = |sender: &&Sender| {
            let feed = self.feeds.get(&sender.address);
            feed.is_some_and(|feed| !feed.is_down()) && sender.is_responsive(now_ms)
        };
        let senders = self.senders.values().filter(is_reachable);
        let mut nodes: Vec<u64> = senders.map(|sender| sender.run.node).collect();
        nodes.push(self.local_node);
        nodes.retain(|node| !self.excluded.contains(node));
        nodes.sort_unstable();
        nodes.dedup();
        let members = LiveNodes { local: self.local_node, nodes };
        if members != self.members {
            self.members = members.clone();
            self.notify_cores(|| Request::Members(members.clone()));
        }
    }

    /// Starts a job that resends the mismatched `slots` after the messages that are already queued.
    fn start_repair(&mut self, feed_id: u32, slots: Vec<u16>) {
        let (is_skipped, is_stopping) =
            (self.has_bug(PlantedBug::RepairIsSkipped) || self.uses_core_links, self.is_stopping);
        let Some(feed) = self.feed_mut(feed_id) else { return };
        let serves = feed.identity.is_some_and(|identity| identity.serves);
        let is_skipped = is_skipped || is_stopping && (feed.was_synced || serves);
        if slots.is_empty() || is_skipped || std::mem::replace(&mut feed.is_repairing, true) {
            return;
        }
        let mut steps = Vec::new();
        for core in (0..self.map.cores).map(Core) {
            let slots = self.slots_owned_by(core, &slots);
            if !slots.is_empty() {
                steps.push((core, Request::Slots { slots, after: 0 }));
            }
        }
        self.start_job(JobKind::Repair { feed: feed_id, slots }, steps);
    }

    fn slots_owned_by(&self, core: Core, slots: &[u16]) -> Vec<u16> {
        let is_owned = |slot: &u16| self.map.core_of_slot(u32::from(*slot)) == core;
        slots.iter().copied().filter(is_owned).collect()
    }

    /// Marks matching nodes as departed, so their clients' new registrations replace the old ones.
    fn mark_departed(&mut self, is_match: impl Fn(&Sender) -> bool) {
        // Keep the connections of a stopping node, because it still sends its clients' changes.
        self.revoke_links(|sender| is_match(sender) && !sender.is_stopping);
        let senders =
            self.senders.iter_mut().filter(|(_, sender)| is_match(sender) && !sender.is_departed);
        let mut departed = Vec::new();
        for (peer, sender) in senders {
            (sender.is_departed, sender.sweeps) = (true, Sweeps::default());
            departed.push(*peer);
        }
        for peer in departed {
            self.notify_cores(|| Request::Departed { peer, is_departed: true });
        }
    }

    /// Returns the sender's [`PeerId`], assigned at its first message after each restart. `None` if
    /// the message is stale or there are too many nodes.
    fn resolve_peer(&mut self, now_ms: u64, from: &MessageSource) -> Option<PeerId> {
        let accepts_stale = self.has_bug(PlantedBug::OldLinkCounts);
        // A message sent before the node restarted may still arrive long afterwards.
        let is_outdated = |sender: &Sender| {
            sender.run.node == from.run.node && !sender.is_current_connection(from.connection)
        };
        if self.senders.values().any(is_outdated) && !accepts_stale {
            return None;
        }
        // A new control connection invalidates the core links admitted under the old one.
        self.revoke_links(|other| {
            other.run.node == from.run.node && other.has_reconnected(from.connection)
        });
        let mut senders = self.senders.iter_mut();
        let same = senders.find(|(_, sender)| sender.run == from.run && !sender.is_dropped);
        if let Some((peer, sender)) = same {
            let peer = *peer;
            sender.on_message(from.connection, now_ms);
            sender.address.clone_from(&from.address);
            if !sender.is_stopping && std::mem::take(&mut sender.is_departed) {
                self.notify_cores(|| Request::Departed { peer, is_departed: false });
            }
            return Some(peer);
        }
        let peer = self.unused_peer_id()?;
        let mut sender = Sender::new(from.run, from.address.clone(), now_ms);
        sender.on_message(from.connection, now_ms);
        self.senders.insert(peer, sender);
        self.mark_departed(|sender| sender.run.node == from.run.node && sender.run != from.run);
        Some(peer)
    }

    /// Whether the cores are still applying changes that the peer `run` sent on a control
    /// connection.
    fn is_applying_control_items(&self, run: RunId) -> bool {
        self.jobs.values().any(|job| match job.kind {
            JobKind::Apply { peer, .. } | JobKind::ApplyPolled { peer } => {
                self.senders.get(&peer).is_some_and(|sender| sender.run == run)
            }
            _ => false,
        })
    }

    fn unused_peer_id(&self) -> Option<PeerId> {
        (1..PEERS_MAX).map(PeerId).find(|peer| !self.senders.contains_key(peer))
    }

    /// Starts a job, which sends its requests to the cores one at a time.
    fn start_job(
        &mut self,
        kind: JobKind,
        steps: impl IntoIterator<Item = (Core, Request)>,
    ) -> u32 {
        let number = self.next_id();
        self.jobs.insert(number, Job { kind, steps: steps.into_iter().collect() });
        self.advance_job(self.last_tick_ms, number);
        number
    }

    fn advance_job(&mut self, now_ms: u64, job_id: u32) {
        let Some(job) = self.jobs.get_mut(&job_id) else { return };
        if let Some((core, request)) = job.steps.pop_front() {
            return self.actions.push_back(PeerAction::Request { job: job_id, core, request });
        }
        if let Some(job) = self.jobs.remove(&job_id) {
            self.finish_job(now_ms, job.kind);
        }
    }

    pub fn on_reply(&mut self, now_ms: u64, number: u32, core: Core, reply: Reply) {
        self.reset_if_stalled(now_ms);
        let Some(mut job) = self.jobs.remove(&number) else { return };
        let mut waits = false;
        match (&mut job.kind, reply) {
            (JobKind::CollectChanges, reply) => {
                self.on_changes(now_ms, core, reply);
                job.steps.push_back((core, Request::Changes));
            }
            (JobKind::Notify, Reply::Link(reply)) => self.on_link_reply(core, reply),
            // Abort the repair: once the cores replicate on their own links, no page may be sent
            // here.
            (JobKind::Repair { .. }, _) if self.uses_core_links => job.steps.clear(),
            (JobKind::Apply { mismatched, .. }, Reply::Applied { mismatched: slots_found }) => {
                mismatched.extend(slots_found)
            }
            (JobKind::Execute { number }, Reply::Executed { response }) => {
                self.actions.push_back(PeerAction::Respond { number: *number, response });
            }
            (JobKind::Poll { number, slots }, Reply::Slots { items, next }) => {
                self.respond_to_poll(*number, *slots, (items, next));
            }
            (JobKind::SendRetained { retained_transfer, source }, Reply::Slots { items, next }) => {
                let wrap = |(slot, item): (u16, Bytes)| {
                    Control::Retained { run: source.1, item }.to_item(slot)
                };
                let items: Items = items.into_iter().map(wrap).collect();
                let rest = next.map(|from| (core, Request::Retained { peer: source.0, from }));
                waits =
                    self.queue_page(retained_transfer.feed, &items, rest, &mut job.steps, number);
            }
            (JobKind::Repair { feed, slots }, Reply::Slots { items, next }) => {
                let slots = self.slots_owned_by(core, slots);
                let rest = next.map(|after| (core, Request::Slots { slots, after }));
                waits = self.queue_page(*feed, &items, rest, &mut job.steps, number);
            }
            (JobKind::Sweep { sweep, report }, Reply::Swept(page)) => {
                report.add(page);
                if page.has_more {
                    job.steps.push_front((core, Request::Sweep(*sweep)));
                }
            }
            (&mut JobKind::Purge { peer, slots, removal }, Reply::Purged { next: Some(from) }) => {
                job.steps.push_front((core, Request::Purge { peer, slots, from, removal }));
            }
            _ => {}
        }
        self.jobs.insert(number, job);
        if !waits {
            self.advance_job(now_ms, number);
        }
    }

    /// Queues one page of a repair or transfer job for a node; ends the job if the node is
    /// unreachable. Returns true if the job must wait for queue capacity.
    fn queue_page(
        &mut self,
        feed_id: u32,
        items: &Items,
        rest: Option<(Core, Request)>,
        steps: &mut VecDeque<(Core, Request)>,
        job: u32,
    ) -> bool {
        let Some(feed) = self.feed_mut(feed_id).filter(|feed| !feed.is_down()) else {
            steps.clear();
            return false;
        };
        if !items.is_empty() {
            feed.queue_entry(QueueEntry::page(items));
        }
        if let Some(step) = rest {
            steps.push_front(step);
        }
        self.send_next_message(feed_id);
        let full = self.feed_mut(feed_id).filter(|feed| feed.is_full());
        full.is_some_and(|feed| {
            feed.waiting_jobs.push(job);
            true
        })
    }

    fn on_changes(&mut self, now_ms: u64, core: Core, reply: Reply) {
        let (items, digests, calls) = match reply {
            Reply::Changes { items, digests, calls } => (items, digests, calls),
            Reply::Reports { reports, calls } => {
                reports.into_iter().for_each(|report| self.on_link_report(now_ms, report));
                (Vec::new(), None, calls)
            }
            _ => return,
        };
        for call in calls {
            let to = self.senders.values().find(|sender| {
                sender.run.node == call.to && !sender.is_departed && !sender.address.is_empty()
            });
            match to.map(|sender| sender.address.clone()) {
                Some(to) => self.actions.push_back(PeerAction::Call { to, core, call }),
                None => self.on_call_response(core, call.call, None),
            }
        }
        if self.uses_core_links || items.is_empty() && digests.is_none() {
            return;
        }
        let is_dropped = digests.is_none() && self.has_bug(PlantedBug::DeltaIsDropped);
        let (items, digests) =
            (item::pack(&items).into(), digests.as_ref().map(EncodedDigests::new));
        let changes = QueueEntry::Changes { core, items, digests };
        let feeds: Vec<u32> = self.feeds.values().map(|feed| feed.number).collect();
        for number in feeds.into_iter().skip(usize::from(is_dropped)) {
            if let Some(feed) = self.feed_mut(number) {
                feed.queue_changes(changes.clone());
            }
            self.send_next_message(number);
        }
    }

    fn finish_job(&mut self, now_ms: u64, kind: JobKind) {
        match kind {
            JobKind::CollectChanges
            | JobKind::Notify
            | JobKind::Execute { .. }
            | JobKind::Poll { .. }
            | JobKind::ApplyPolled { .. } => {}
            JobKind::Apply { number, peer, digests, mismatched } => {
                if let (Some(digests), Some(sender)) = (&digests, self.senders.get_mut(&peer)) {
                    sender.on_digests_compared(digests, &mismatched);
                }
                let response = SyncResponse { has_compared: digests.is_some(), slots: mismatched };
                self.actions.push_back(PeerAction::Respond { number, response: response.encode() });
            }
            JobKind::SendRetained { retained_transfer, .. } => {
                self.send_retained_publications(retained_transfer)
            }
            JobKind::Repair { feed, slots } => {
                if self.feed_mut(feed).is_some_and(|feed| !feed.end_repair(now_ms)) {
                    return;
                }
                let map = self.map;
                let owner = |slot: &u16| map.core_of_slot(u32::from(*slot)).0;
                let cores: BTreeSet<u16> = slots.iter().map(owner).collect();
                self.enqueue(cores.into_iter().map(|core| (Core(core), Request::Compare)));
            }
            JobKind::Sweep { sweep, report } => self.on_swept(now_ms, sweep, report),
            JobKind::Purge { peer, slots, .. } => self.on_purged(peer, slots),
        }
    }
}

#[cfg(test)]
mod tests;

#[cfg(test)]
mod retention_tests;
