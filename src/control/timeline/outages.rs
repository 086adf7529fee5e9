//! Records outages while this node is the leader, and sends copies of records to the other nodes.

use super::convert::is_recorded;
use super::nodes::NodeWatcher;
use super::state::{Round, Timeline};
use super::sync::{SyncQuery, SyncReply, observe_services};
use crate::context::Context;
use crate::query::gather_from_peers;
use futures_channel::mpsc::Receiver;
use futures_lite::StreamExt;
use nacre_node::telemetry::health::ReadinessState;
use nacre_shards::message::inspection::history::LevelChange;
use nacre_shards::naming::fuzzy::MatchableName as _;
use nacre_timeline::outages::{Loss, OUTAGES_MAX, OutageTracker, Outages};
use nacre_timeline::record::{Category, Kind, Record};
use nacre_types::ResourceName;
use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// How often the leader checks the services that have not changed, and the other nodes' outages.
const REVIEW_INTERVAL_MS: u64 = 5_000;

const COPIES_PER_MESSAGE: usize = 500;

/// The most outages and recoveries that are logged at a time.
const LOGGED_MAX: usize = 100;

pub struct OutageWatcher {
    pub cx: Context,
    pub timeline: Arc<Timeline>,
    pub nodes: RefCell<NodeWatcher>,
    pub leader_term: Box<dyn Fn() -> Option<u64>>,
    tracker: RefCell<OutageTracker>,
    /// The services that have died or returned since the last evaluation.
    changed: RefCell<BTreeSet<ResourceName>>,
    /// Whether another node lacks the latest outages.
    must_send: Cell<bool>,
}

impl OutageWatcher {
    pub fn new(cx: Context, nodes: NodeWatcher, leader_term: Box<dyn Fn() -> Option<u64>>) -> Self {
        Self {
            timeline: cx.state(),
            cx,
            nodes: RefCell::new(nodes),
            leader_term,
            tracker: RefCell::default(),
            changed: RefCell::default(),
            must_send: Cell::new(false),
        }
    }

    pub fn has_complete_lists(&self) -> bool {
        matches!(self.cx.readiness.state(), ReadinessState::Up | ReadinessState::Impaired)
            && self.cx.members.health().is_none_or(|it| it.has_complete_lists)
    }

    /// The term, if this node leads a quorum.
    pub fn confirmed_term(&self) -> Option<u64> {
        (self.leader_term)().filter(|_| self.cx.members.health().is_none_or(|it| it.has_quorum))
    }

    fn deciding_term(&self) -> Option<u64> {
        let is_loaded = self.timeline.is_loaded.load(Ordering::Acquire);
        self.confirmed_term().filter(|_| is_loaded && self.has_complete_lists())
    }

    /// Notes the services that have lost their last instance, or have one again.
    pub fn observe(&self, levels: &[LevelChange]) {
        let outages = self.timeline.outages();
        let mut tracker = self.tracker.borrow_mut();
        let mut losses = Vec::new();
        let mut recovered = Vec::new();

        for level in levels.iter().filter(|it| is_recorded(&it.service)) {
            let name = || ResourceName::from(level.service.parts());
            match (level.previous.unwrap_or(0), level.available) {
                (1.., 0) => {
                    losses.push((
                        name(),
                        Loss {
                            since_ms: level.unix_ms,
                            previous: level.peak,
                            providers: level.failed,
                        },
                    ));
                }
                (0, 1..) => recovered.push(name()),
                _ => {}
            }
        }
        recovered.retain(|it| tracker.has_loss(it) || outages.find(it.parts()).is_some());

        if self.confirmed_term().is_some() {
            // The next review covers what does not fit.
            let mut changed = self.changed.borrow_mut();
            let room = OUTAGES_MAX - changed.len();
            changed.extend(losses.iter().map(|(name, _)| name.clone()).chain(recovered).take(room));
        } else {
            tracker.follow(&recovered, &outages);
        }
        tracker.add_losses(losses);
    }

    /// Notes the services that operators have removed, on any node, and forgets old losses.
    pub fn finish_round(&self, records: &[Record]) {
        let mut tracker = self.tracker.borrow_mut();
        let mut changed = self.changed.borrow_mut();
        for record in records.iter().filter(|it| it.action().retires_service) {
            tracker.dismiss(record.name.clone(), record.time);
            if changed.len() < OUTAGES_MAX {
                changed.insert(record.name.clone());
            }
        }

        if self.confirmed_term().is_none() {
            changed.clear();
            tracker.follow(&[], &self.timeline.outages());
        }
        tracker.expire_losses(self.cx.epoch.unix_ms());
        self.timeline.metrics.omitted_outages.raise_to(tracker.omitted);
    }

    /// Runs once after each round. It is a task of its own, because other nodes may respond slowly.
    pub async fn run(&self, mut rounds: Receiver<()>) {
        let mut last_term = None;
        let mut review_ms = 0;
        while rounds.next().await.is_some() {
            let term = self.deciding_term();
            if term.is_some() && term != last_term {
                // Continue from the previous leader's outages.
                self.exchange(SyncQuery::default()).await;
                review_ms = 0;
            }
            last_term = term;

            if let Some(term) = term {
                let now_ms = self.cx.epoch.elapsed_ms();
                let is_review = now_ms >= review_ms;
                if is_review {
                    review_ms = now_ms + REVIEW_INTERVAL_MS;
                }
                self.evaluate(term, is_review).await;
            }
            self.send_copies().await;
        }
    }

    async fn evaluate(&self, term: u64, is_review: bool) {
        let mut names = self.changed.take();
        if is_review {
            names = self.tracker.borrow().suspects(&self.timeline.outages());
        }
        let is_new = |name| self.tracker.borrow().has_loss(name);
        let services = Vec::from_iter(names.iter().map(|name| (name.clone(), is_new(name))));

        let mut replies = Vec::new();
        if is_review || !services.is_empty() {
            replies = self
                .exchange(SyncQuery { services: services.clone(), ..SyncQuery::default() })
                .await;
        }
        let Ok(mut observations) = observe_services(&self.cx, &services).await else { return };
        for reply in replies {
            let pairs = observations.iter_mut().zip(&reply.subscribers);
            pairs.for_each(|(sum, subscribers)| sum.subscribers.add(subscribers));
        }

        let known = self.timeline.outages();
        let mut nodes = known.nodes.clone();
        let mut records = self.nodes.borrow().evaluate(&self.cx, &mut nodes);
        if self.deciding_term() != Some(term) || names.is_empty() && records.is_empty() {
            return;
        }

        let version = (term.max(known.version.0), known.version.1.saturating_add(1));
        let mut outages = Outages { version, services: known.services.clone(), nodes };
        let observations = names.into_iter().zip(observations).collect();
        let now_ms = self.cx.epoch.unix_ms();
        records.extend(self.tracker.borrow_mut().evaluate(&mut outages, observations, now_ms));
        if !records.is_empty() {
            self.commit(outages, records);
        }
    }

    fn commit(&self, outages: Outages, mut records: Vec<Record>) {
        log_outages(&records);
        for record in &mut records {
            self.timeline.assign_id(record);
            self.timeline.share(record);
        }

        self.timeline.keep_newer(outages);
        self.timeline.submit(Round { records, ..Round::default() });
        self.must_send.set(true);
    }

    /// A copy is sent once. If that fails, queries still get the record from this node.
    async fn send_copies(&self) {
        let outbox = &self.timeline.outbox;
        let messages = outbox.len().div_ceil(COPIES_PER_MESSAGE).max(self.must_send.get().into());
        for _ in 0..messages {
            let outages = self.must_send.take().then(|| Outages::clone(&self.timeline.outages()));
            let copies = std::iter::from_fn(|| outbox.pop()).take(COPIES_PER_MESSAGE).collect();
            self.exchange(SyncQuery { outages, copies, ..SyncQuery::default() }).await;
        }
    }

    async fn exchange(&self, query: SyncQuery) -> Vec<SyncReply> {
        let query = SyncQuery { version: self.timeline.outages().version, ..query };
        let (replies, _) = gather_from_peers(&self.cx, &query).await.into_parts();

        let mut replies = Vec::from_iter(replies.into_iter().map(|(_, reply)| reply));
        for reply in &mut replies {
            self.must_send.set(self.must_send.get() || reply.is_behind);
            reply.newer.take().into_iter().for_each(|newer| self.timeline.keep_newer(newer));
        }
        replies
    }
}

fn log_outages(records: &[Record]) {
    let mut outages = records.iter().filter(|it| it.kind.category() == Category::Outage);
    for Record { kind, name: ResourceName { namespace, group, name: service }, details, .. } in
        outages.by_ref().take(LOGGED_MAX)
    {
        let message = match kind {
            Kind::ServiceDown => "a subscribed service has no available instance",
            Kind::ServiceRecovered => "a service has recovered",
            _ => "a service without an available instance is no longer needed",
        };
        tracing::info!(
            target: "nacre::outage",
            namespace,
            group,
            service,
            subscribers = details.count,
            duration_ms = details.duration_ms,
            "{message}"
        );
    }

    let count = outages.count();
    if count > 0 {
        tracing::info!(target: "nacre::outage", count, "further outages have begun or ended");
    }
}
