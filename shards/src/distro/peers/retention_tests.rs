//! Tests when an absent member's instances expire, depending on why the member is absent.

use super::*;
use crate::distro::DigestSpan;
use crate::distro::assessment::{Assessment, AssessmentInputs, Inbound, ProbeResponse, Voter};
use crate::distro::control::RetainedEnd;
use crate::distro::late_members::Pace;
use crate::distro::sweep::{SWEEP_INTERVAL_MS, Sweep, SweepReport};
use crate::limits::{
    DISTRO_COMPARE_MS, DISTRO_EXPIRY_MS, INITIAL_SYNC_WAIT_MS, RELAY_REQUEST_DELAY_MS, SYNC_MS_MAX,
    UNREACHABLE_RETENTION_MS,
};
use crate::presence::{Absence, Claim, Elapsed, Evidence, Reach, Wait, judge};

const TICK_MS: u64 = 100;

/// The node under test: node 1 of three. It has one core, which never reports changes.
struct Node {
    peers: Peers,
    now_ms: u64,
    /// The peers that respond and send digests.
    live: Vec<RunId>,
    assessment: Assessment,
    /// For each node, the time at which its instances were first dropped.
    dropped_ms: BTreeMap<u64, u64>,
    /// Digests arrive only for this many slots, counted from slot 0.
    compared_slots: usize,
    purged_slots: Vec<SlotRange>,
    /// The first slot requested by each poll that this node has sent to its peer.
    polls: Vec<u16>,
}

fn first_run_id(node: u64) -> RunId {
    RunId { node, incarnation: 1 }
}

impl Node {
    fn starting(live: &[u64]) -> Self {
        let mut peers = Peers::new(CoreMap { cores: 1 }, 0, UNREACHABLE_RETENTION_MS);
        peers.start(1);
        peers.set_addresses(0, &["2".to_owned(), "3".to_owned()]);
        let live = live.iter().copied().map(first_run_id).collect();
        let (assessment, dropped_ms, purged_slots, polls) = Default::default();
        Self {
            peers,
            now_ms: 0,
            live,
            assessment,
            dropped_ms,
            compared_slots: SLOTS as usize,
            purged_slots,
            polls,
        }
    }

    /// A node that has finished startup, and last received a message from both peers at `TICK_MS`.
    fn serving() -> Self {
        let mut node = Self::starting(&[2, 3]);
        node.run_for(TICK_MS);
        node.peers.finish_startup(SyncStatus::Complete);
        node
    }

    fn deliver_message(&mut self, run: RunId, items: &Items, digests: &[EncodedDigests]) {
        let from =
            MessageSource { run, address: run.node.to_string(), connection: run.incarnation };
        let message = message::encode(vec![item::pack(items).into()], digests);
        self.peers.on_message(self.now_ms, &from, 0, message);
        self.execute_actions();
    }

    fn run_for(&mut self, ms: u64) {
        let digests =
            [EncodedDigests::new(&DigestSpan { first: 0, digests: vec![0; self.compared_slots] })];
        for step in 0..ms / TICK_MS {
            self.now_ms += TICK_MS;
            for run in self.live.clone().into_iter().filter(|_| step % 30 == 0) {
                self.deliver_message(run, &Vec::new(), &digests);
            }
            self.assess_members();
            self.peers.tick(self.now_ms);
            self.execute_actions();
        }
    }

    fn assess_members(&mut self) {
        let voter = |address: &String| {
            let node = address.parse().expect("a node");
            let run = self.live.iter().find(|run| run.node == node);
            let response = run.map(|_| ProbeResponse { is_serving: true, report: None });
            Voter {
                node,
                inbound: self
                    .peers
                    .inbound_replication_state(node, run.map(|live| live.incarnation)),
                response,
                pace: Pace::NotLate,
            }
        };
        let inputs = AssessmentInputs {
            node: 1,
            is_serving: !self.peers.is_starting,
            is_running: true,
            has_stale_store: false,
            is_late: false,
            leader: None,
            voters: &self.peers.feeds.keys().map(voter).collect::<Vec<_>>(),
            retention_ms: UNREACHABLE_RETENTION_MS,
        };
        self.assessment = self.assessment.reassess(self.now_ms, &inputs);
        self.peers.set_assessment(&self.assessment);
    }

    fn execute_actions(&mut self) {
        while let Some(action) = self.peers.next_action() {
            match action {
                PeerAction::Request { request: Request::Changes, .. } => {}
                PeerAction::Request { job, core, request: Request::Purge { slots, .. } } => {
                    self.purged_slots.extend(slots);
                    self.peers.on_reply(self.now_ms, job, core, Reply::Purged { next: None })
                }
                PeerAction::Request { job, core, request: Request::Sweep(sweep) } => {
                    let reply = Reply::Swept(self.sweep(sweep));
                    self.peers.on_reply(self.now_ms, job, core, reply)
                }
                PeerAction::Request { job, core, .. } => {
                    self.peers.on_reply(self.now_ms, job, core, Reply::Done)
                }
                PeerAction::Hello { feed, to } => {
                    let node: u64 = to.parse().expect("a node");
                    let run = self.live.iter().find(|run| run.node == node);
                    let identity =
                        run.map(|run| PeerIdentity { run: *run, is_settled: true, serves: true });
                    self.peers.on_hello(self.now_ms, feed, identity);
                }
                PeerAction::Send { feed, message, .. } if self.peers.uses_core_links => {
                    let response = self.respond_to_poll(message);
                    self.peers.on_sent(self.now_ms, feed, Some((response, 1)));
                }
                PeerAction::Dropped { node, .. } => {
                    _ = self.dropped_ms.entry(node).or_insert(self.now_ms)
                }
                _ => {}
            }
        }
    }

    /// Acts as a core that has one instance of each peer.
    fn sweep(&self, sweep: Sweep) -> SweepReport {
        let absence = Absence::NodeDeparted { is_sudden: false };
        let evidence = Evidence::Waited(Wait::new(absence, Elapsed::on_time(sweep.absent_ms)));
        let verdict =
            judge(Claim::of_departed(sweep.peer), evidence, &self.peers.reachability.conditions);

        let has_expired = verdict.removal().is_some();
        SweepReport { left: u32::from(!has_expired), has_expired, ..SweepReport::default() }
    }

    /// Responds to a peer poll with a page that covers half of the slots and has no items.
    fn respond_to_poll(&mut self, message: Bytes) -> Bytes {
        let (items, _) = message::decode(message).expect("a message");
        let Some(Control::Poll { first }) = Control::decode(&items[0].1) else {
            return Bytes::new();
        };
        self.polls.push(first);
        PolledPage { slots: SlotRange { first, end: first + 2_048 }, items: Vec::new() }.encode()
    }

    fn make_unreachable(&mut self, node: u64) {
        self.live.retain(|run| run.node != node);
        let feed = self.peers.feeds[&node.to_string()].number;
        self.peers.on_sent(self.now_ms, feed, None);
    }

    /// Runs for an hour. Returns the time from node 3's last message until its instances expired.
    fn ms_until_member_is_dropped(mut self) -> Option<u64> {
        self.run_for(3_600_000);
        self.dropped_ms
            .get(&3)
            .map(|at_ms| (at_ms - TICK_MS) / SWEEP_INTERVAL_MS * SWEEP_INTERVAL_MS)
    }
}

#[test]
fn an_unreachable_member_is_retained_for_the_retention_time() {
    let mut node = Node::serving();
    node.make_unreachable(3);
    let expiry_ms = node.ms_until_member_is_dropped().expect("the member expires");
    assert_eq!(expiry_ms, UNREACHABLE_RETENTION_MS);
}

#[test]
fn stopped_restarted_or_removed_member_expires_early() {
    let reasons: [fn(&mut Node); 3] = [
        |node| node.deliver_message(first_run_id(3), &vec![Control::Shutdown.to_item(0)], &[]),
        |node| node.peers.set_addresses(node.now_ms, &["2".to_owned()]),
        |node| node.live.push(RunId { node: 3, incarnation: 2 }),
    ];
    for (number, reason) in reasons.into_iter().enumerate() {
        let mut node = Node::serving();
        node.make_unreachable(3);
        reason(&mut node);
        assert_eq!(node.ms_until_member_is_dropped(), Some(DISTRO_EXPIRY_MS), "reason {number}");
    }
}

#[test]
fn expiry_waits_for_quorum_and_grace_period() {
    let mut node = Node::serving();
    node.make_unreachable(2);
    node.make_unreachable(3);
    node.run_for(3_600_000);
    node.live.push(first_run_id(2));
    node.run_for(DISTRO_EXPIRY_MS - 1_000);
    assert_eq!(node.dropped_ms, BTreeMap::new());
    assert!(node.ms_until_member_is_dropped().is_some());
}

#[test]
fn startup_without_quorum_is_partial_after_the_sync_timeout() {
    let mut node = Node::starting(&[]);
    node.run_for(INITIAL_SYNC_WAIT_MS);
    assert_eq!(node.peers.initial_sync_status(INITIAL_SYNC_WAIT_MS - 1), None);
    assert_eq!(node.peers.initial_sync_status(INITIAL_SYNC_WAIT_MS), Some(SyncStatus::Partial));
}

#[test]
fn startup_waits_for_a_slow_quorum_until_the_retention_time() {
    let mut node = Node::starting(&[]);
    node.peers.expect_quorum();
    node.run_for(INITIAL_SYNC_WAIT_MS);

    assert_eq!(node.peers.initial_sync_status(UNREACHABLE_RETENTION_MS - 1), None);
    assert_eq!(node.peers.initial_sync_status(UNREACHABLE_RETENTION_MS), Some(SyncStatus::Partial));
}

#[test]
fn startup_waits_for_relayed_instances() {
    let end = |is_relay| RetainedEnd { is_complete: true, is_relay };
    let mut node = Node::starting(&[2]);
    node.run_for(2 * RELAY_REQUEST_DELAY_MS);
    for (end, expected) in [(end(false), None), (end(true), Some(SyncStatus::Complete))] {
        node.deliver_message(first_run_id(2), &vec![Control::RetainedEnd(end).to_item(0)], &[]);
        assert_eq!(node.peers.initial_sync_status(60_000), expected, "{end:?}");
    }
}

impl Node {
    /// Node 2 announces core-to-core links, and opens one for each given half of the slots.
    fn open_core_links(&mut self, halves: &[u16]) {
        self.deliver_message(first_run_id(2), &vec![Control::CoreLinks.to_item(0)], &[]);
        for half in halves {
            let slots = SlotRange { first: half * 2_048, end: (half + 1) * 2_048 };
            self.peers.on_link_request(self.now_ms, first_run_id(2), 10 + u64::from(*half), slots);
        }
        self.execute_actions();
    }
}

#[test]
fn core_link_that_stays_down_delays_expiry_by_the_retention_time() {
    let mut node = Node::serving();
    node.open_core_links(&[0, 1]);
    node.peers.on_link_report(node.now_ms, link::LinkReport::Ended { connection: 11 });
    node.make_unreachable(3);
    node.compared_slots = 2_048;
    node.run_for(UNREACHABLE_RETENTION_MS - TICK_MS);
    assert_eq!(node.dropped_ms, BTreeMap::new());
    assert_eq!(node.peers.down_peers(), ["2"]);
    assert_eq!(node.peers.inbound_replication_state(2, None), Inbound::Failing);
    node.run_for(TICK_MS);
    assert_eq!(node.dropped_ms.get(&2), Some(&node.now_ms));
    node.run_for(UNREACHABLE_RETENTION_MS);
    assert!(node.dropped_ms.contains_key(&3));
    assert_eq!(node.purged_slots, [SlotRange { first: 2_048, end: 4_096 }]);
}

#[test]
fn member_polled_without_a_core_link_is_not_purged_but_counts_as_failing() {
    let mut node = Node::starting(&[2]);
    node.peers.enable_core_links();
    node.execute_actions();
    node.peers.finish_startup(SyncStatus::Complete);
    node.open_core_links(&[0]);
    node.compared_slots = 2_048;
    node.run_for(2 * UNREACHABLE_RETENTION_MS);
    assert_eq!(node.polls[..3], [0, 2_048, 0]);
    assert!(node.polls.len() as u64 <= 4 * UNREACHABLE_RETENTION_MS / DISTRO_COMPARE_MS);
    assert_eq!(node.purged_slots, []);
    assert_eq!(node.peers.inbound_replication_state(2, None), Inbound::Failing);
}

#[test]
fn unopened_core_link_counts_as_syncing_then_as_failing() {
    let mut node = Node::serving();
    node.open_core_links(&[0]);
    assert_eq!(node.peers.inbound_replication_state(2, None), Inbound::Syncing);
    node.run_for(crate::distro::limits::LINKS_OPEN_MS);
    assert_eq!(node.peers.inbound_replication_state(2, None), Inbound::Failing);
}

#[test]
fn flapping_core_link_is_reported_until_it_stays_open() {
    let mut node = Node::serving();
    node.open_core_links(&[0, 1]);
    for round in 1..=10 {
        // The core link is accepted, but no digest comparison succeeds on it.
        node.open_core_links(&[1]);
        for _ in 0..20 {
            node.now_ms += TICK_MS;
            node.peers.tick(node.now_ms);
            node.execute_actions();
        }
        assert_eq!(node.peers.down_peers().len(), usize::from(round >= 8), "round {round}");
    }
    node.run_for(TICK_MS);
    assert!(node.peers.down_peers().is_empty());
}

#[test]
fn flapping_core_link_delays_startup_for_a_limited_time() {
    let mut node = Node::starting(&[2, 3]);
    node.run_for(TICK_MS);
    node.open_core_links(&[0, 1]);
    assert_eq!(node.peers.initial_sync_status(UNREACHABLE_RETENTION_MS), None);
    assert_eq!(
        node.peers.initial_sync_status(2 * UNREACHABLE_RETENTION_MS),
        Some(SyncStatus::Partial)
    );
}

#[test]
fn startup_waits_for_a_slow_core_link() {
    let mut node = Node::starting(&[2, 3]);
    node.run_for(TICK_MS);
    node.open_core_links(&[0, 1]);
    node.peers.last_tick_ms += 60_000;
    assert_eq!(node.peers.initial_sync_status(60_000), None);
}

#[test]
fn view_for_retention_is_incomplete_until_a_long_repair_has_ended() {
    let mut node = Node::serving();
    node.open_core_links(&[0, 1]);
    node.compared_slots = 3_000;
    node.run_for(6 * SYNC_MS_MAX);

    let conditions = node.peers.reachability.conditions;
    assert_eq!((conditions.visibility, conditions.is_synced), (Reach::Incomplete, false));
    assert_eq!(node.assessment.visibility, Reach::Complete);

    node.compared_slots = SLOTS as usize;
    node.run_for(TICK_MS);

    let conditions = node.peers.reachability.conditions;
    assert_eq!((conditions.visibility, conditions.is_synced), (Reach::Complete, true));
}
