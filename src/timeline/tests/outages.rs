use crate::outages::evidence::{Evidence, Loss};
use crate::outages::observation::{Clients, Observation, Subscribers};
use crate::outages::tracker::{CONFIRMATION_MS, Decision, Tracker, UNNEEDED_MAX};
use crate::outages::*;
use crate::record::Kind;
use nacre_types::{Now, ResourceName};

const DOWN: (Kind, u64) = (Kind::ServiceDown, 100);

fn name(number: usize) -> ResourceName {
    ResourceName::new("prod", "G", &number.to_string())
}

fn subscribed(count: u64) -> Clients {
    Clients { connected: Subscribers { count, names: Vec::new() }, ..Clients::default() }
}

fn vanished() -> Clients {
    Clients { vanished: subscribed(1).connected, ..Clients::default() }
}

#[derive(Default)]
struct Node {
    tracker: Tracker,
    table: Outages,
    evidence: Evidence,
    available: u32,
}

impl Node {
    fn with_losses(count: usize, is_withdrawn: bool) -> Self {
        let loss =
            Loss { since_ms: 100, previous: 3, providers: 7, is_withdrawn, ..Loss::default() };
        let mut node = Self::default();
        (0..count).for_each(|it| node.evidence.add_loss(name(it), loss.clone()));
        node
    }

    fn decide(&mut self, now_ms: u64, clients: Clients) -> Decision {
        let evidence = std::mem::take(&mut self.evidence);
        let seen = Observation { available: self.available, up_since_ms: 500, clients };
        let services = self.table.records().map(|it| &it.service).chain(evidence.services());
        let observations = services.map(|it| (it.clone(), seen.clone())).collect();

        let now = Now { tick_ms: now_ms, unix_ms: now_ms };
        self.tracker.evaluate(&mut self.table, &evidence, &observations, now)
    }

    fn events(&mut self, now_ms: u64, clients: Clients) -> Vec<(Kind, u64)> {
        self.decide(now_ms, clients).events.iter().map(|it| (it.kind, it.time)).collect()
    }
}

#[test]
fn an_outage_outlasts_its_leader() {
    let mut first = Node::with_losses(1, false);
    assert_eq!(first.events(300, subscribed(1)), [DOWN]);

    let mut second = Node { table: first.table, ..Node::with_losses(1, false) };
    assert_eq!(second.events(400, subscribed(1)), []);
    second.available = 1;
    assert_eq!(second.events(600, subscribed(0)), [(Kind::ServiceRecovered, 500)]);
    assert_eq!(second.table, Outages::default());
}

#[test]
fn a_crash_of_everything_is_an_outage_for_a_day() {
    let mut node = Node::with_losses(1, false);
    assert_eq!(node.events(200, vanished()), [DOWN]);
    assert_eq!(node.events(60_000, subscribed(1)), []);
    assert_eq!(node.events(70_000, Clients { has_clean_exit: true, ..subscribed(0) }), []);
    assert_eq!(node.events(EXPIRY_MS, subscribed(0)), []);
    assert_eq!(node.events(2 * EXPIRY_MS, subscribed(0)), [(Kind::ServiceRetired, 2 * EXPIRY_MS)]);
    assert_eq!(node.table, Outages::default());
}

#[test]
fn a_subscriber_counts_if_it_has_vanished_while_the_provider_hung() {
    let earlier = Clients { vanished_earlier: subscribed(1).connected, ..Clients::default() };
    assert_eq!(Node::with_losses(1, false).events(200, earlier.clone()), []);

    let hung = Clients { has_timed_out: true, ..earlier };
    assert_eq!(Node::with_losses(1, false).events(200, hung), [DOWN]);
}

#[test]
fn falling_back_to_a_link_is_an_outage_only_after_a_crash() {
    let supplied = || Clients { is_supplied: true, ..subscribed(1) };
    assert_eq!(Node::with_losses(1, false).events(200, supplied()), [DOWN]);

    let mut node = Node::with_losses(1, true);
    assert_eq!([200, 5_000].map(|time| node.events(time, supplied())).concat(), []);
}

#[test]
fn a_clean_shutdown_of_everything_is_no_outage() {
    let mut node = Node::with_losses(1, true);
    assert_eq!(node.events(200, subscribed(1)), []);
    assert_eq!(node.events(200 + CONFIRMATION_MS, vanished()), []);
}

#[test]
fn an_outage_ends_when_its_subscribers_leave_on_purpose() {
    let clean_exit = Clients { has_clean_exit: true, ..Clients::default() };
    for (is_withdrawn, exit) in [(true, vanished()), (false, clean_exit)] {
        let mut node = Node::with_losses(1, is_withdrawn);
        assert_eq!([200, 5_000].map(|time| node.events(time, subscribed(1))).concat(), [DOWN]);
        assert_eq!(node.events(10_000, exit), []);
        assert_eq!(node.events(30_000, subscribed(0)), [(Kind::ServiceRetired, 30_000)]);
    }
}

#[test]
fn a_dead_service_is_down_once_a_subscriber_stays() {
    let mut node = Node::with_losses(1, false);
    for (time, clients) in [(200, subscribed(0)), (1_000, subscribed(1)), (9_000, vanished())] {
        assert_eq!(node.events(time, clients), []);
    }

    assert_eq!(node.events(7_200_000, subscribed(1)), []);
    assert_eq!(node.events(7_205_000, subscribed(1)), [(Kind::ServiceDown, 7_200_000)]);
}

#[test]
fn a_poller_keeps_an_outage_open_between_its_requests() {
    let poller = || Clients { has_poller: true, ..subscribed(1) };
    let mut node = Node::with_losses(1, true);
    assert_eq!([200, 5_000].map(|time| node.events(time, poller())).concat(), [DOWN]);
    assert_eq!(node.events(70_000, subscribed(0)), []);
}

#[test]
fn a_deleted_namespace_ends_its_outages_despite_a_slow_clock() {
    let mut node = Node::with_losses(2, false);
    node.decide(200, subscribed(1));

    let dismissal = Dismissal { time: 1, user: "lead".to_owned() };
    node.evidence.add_dismissal(&ResourceName::new("test", "", ""), &dismissal, &node.table);
    assert_eq!(node.events(300, subscribed(1)), []);
    node.evidence.add_dismissal(&ResourceName::new("prod", "", ""), &dismissal, &node.table);
    assert_eq!(node.events(400, subscribed(1)), [(Kind::ServiceRetired, 100); 2]);

    node.evidence = Node::with_losses(2, false).evidence;
    assert_eq!(node.events(2 * EXPIRY_MS, subscribed(1)), []);
    assert!(node.table.is_dismissed(name(1).parts()));
}

#[test]
fn records_are_limited_and_those_of_one_process_are_one_row() {
    let mut node = Node::with_losses(OUTAGES_MAX + 2, false);
    assert_eq!(node.evidence.clone().enforce_limits(200), 2);

    let decision = node.decide(200, subscribed(1));
    assert_eq!((decision.events.len(), decision.omitted), (OUTAGES_MAX, 2));
    assert_eq!(node.table.to_rows(&|_| true, true).len(), 1);

    let mut unneeded = Node::with_losses(UNNEEDED_MAX + 3, false);
    assert_eq!(unneeded.decide(200, subscribed(0)).forgotten, 3);
}

#[test]
fn a_namespace_that_fills_the_table_hides_no_outage_of_another() {
    let other = ResourceName::new("shop", "G", "orders");
    let mut node = Node::with_losses(OUTAGES_MAX + 1, false);
    node.evidence.add_loss(other.clone(), Loss::default());

    let mut limited = node.evidence.clone();
    limited.enforce_limits(200);
    assert!(limited.contains(&other));

    assert_eq!(node.decide(200, subscribed(1)).omitted, 1);
    assert!(node.table.find(other.parts()).is_some());
}

#[test]
fn the_table_and_the_evidence_keep_their_json() {
    let fixture = include_str!("outages-2.json");
    let (table, evidence): (Outages, Evidence) = serde_json::from_str(fixture).unwrap();
    assert!(table.is_dismissed(["prod", "G", "legacy"]));

    let expected: serde_json::Value = fixture.parse().unwrap();
    assert_eq!(serde_json::to_value((table, evidence)).unwrap(), expected);
}
