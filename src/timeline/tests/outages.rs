use crate::outages::*;
use crate::record::Kind;
use nacre_types::ResourceName;

const LOSS: Loss = Loss { since_ms: 100, previous: 3, providers: 7 };

fn name(number: usize) -> ResourceName {
    ResourceName::new("prod", "G", &number.to_string())
}

#[derive(Default)]
struct Node {
    tracker: OutageTracker,
    outages: Outages,
}

impl Node {
    fn with_losses(count: usize) -> Self {
        let mut node = Self::default();
        node.tracker.add_losses((0..count).map(|it| (name(it), LOSS)).collect());
        node
    }

    fn lead(&mut self, now_ms: u64, available: u32, count: u64) -> Vec<(Kind, u64)> {
        let subscribers = Subscribers { count, names: Vec::new() };
        let seen = Observation { available, up_since_ms: 500, subscribers };
        let all = self.tracker.suspects(&self.outages).into_iter().map(|it| (it, seen.clone()));
        let records = self.tracker.evaluate(&mut self.outages, all.collect(), now_ms);
        records.iter().map(|it| (it.kind, it.time)).collect()
    }
}

#[test]
fn an_outage_needs_a_subscriber_and_outlasts_its_leader() {
    let mut first = Node::with_losses(1);
    assert_eq!(first.lead(200, 0, 0), []);
    assert_eq!(first.lead(300, 0, 1), [(Kind::ServiceDown, 100)]);

    let mut second = Node { outages: first.outages, ..Node::with_losses(1) };
    assert_eq!(second.lead(400, 0, 1), []);
    assert_eq!(second.lead(600, 1, 0), [(Kind::ServiceRecovered, 500)]);
    assert_eq!(second.lead(700, 1, 1), []);
}

#[test]
fn a_service_that_nobody_uses_any_more_is_retired() {
    let mut node = Node::with_losses(1);
    node.lead(200, 0, 1);
    assert_eq!(node.lead(UNUSED_MS * 2, 0, 0), []);
    assert_eq!(node.lead(UNUSED_MS * 3, 0, 0), [(Kind::ServiceRetired, UNUSED_MS * 3)]);
}

#[test]
fn outages_are_limited_and_those_of_one_process_are_one_row() {
    let mut node = Node::with_losses(OUTAGES_MAX + 2);
    assert_eq!(node.lead(200, 0, 1).len(), OUTAGES_MAX);

    node.tracker.add_losses(vec![(name(usize::MAX), LOSS)]);
    assert_eq!(node.lead(300, 0, 1), []);
    assert_eq!(node.tracker.omitted, 3);
    assert_eq!(node.outages.to_rows(&|_| true).len(), 1);
}
