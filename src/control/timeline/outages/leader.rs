//! On the leader: updates the table of outages, notifies the webhooks, and copies the table.
//!
//! A round covers what this node has just seen. Every few seconds, a round is a *review*, which
//! also covers the other nodes' evidence and all records. A round writes the table at most once.

use super::observe::{Subject, observe_services};
use super::state::OutageState;
use super::subscribers::replace_addresses;
use crate::context::Context;
use crate::query::local_address;
use crate::timeline::state::{Round, Timeline};
use crate::timeline::sync::{COPIES_PER_MESSAGE, SyncQuery, exchange};
use nacre_node::hooks::webhook::Webhooks;
use nacre_node::hooks::webhook::event::ServiceAlert;
use nacre_node::telemetry::members::MemberStatus;
use nacre_runtime::executor::run_blocking;
use nacre_shards::key::ServiceKey;
use nacre_timeline::members::TimelineId;
use nacre_timeline::outages::evidence::{Evidence, Receipt};
use nacre_timeline::outages::notifier::{Notification, Notifier, Shortfalls};
use nacre_timeline::outages::tracker::{Decision, Observations, Tracker};
use nacre_timeline::outages::{Outages, Status};
use nacre_timeline::record::{Category, Kind, Record};
use nacre_types::{Now, ResourceName};
use std::collections::BTreeSet;
use std::sync::Arc;

const REVIEW_INTERVAL_MS: u64 = 5_000;

/// The most outages and recoveries that are logged at a time.
const LOGGED_MAX: usize = 100;

/// What the leader needs from the task that runs it.
pub trait Leadership {
    /// The Raft term, while this node leads a quorum and has complete lists.
    fn deciding_term(&self) -> Option<u64>;

    /// Updates the set of unreachable members, and returns the records of the changes.
    fn update_members(&self, unreachable: &mut BTreeSet<String>) -> Vec<Record>;
}

/// The state of one term.
pub struct Leader {
    pub term: u64,
    webhooks: Arc<Webhooks>,
    tracker: Tracker,
    /// `None` unless a webhook selects the events of services.
    notifier: Option<Notifier>,
    review_due_ms: u64,
}

/// What only a review covers.
struct Review {
    evidence: Vec<Arc<Evidence>>,
    shortfalls: Arc<Shortfalls>,
    members: Vec<String>,
    timelines: Vec<(String, Option<TimelineId>)>,
}

/// The input of one round.
struct Agenda {
    table: Arc<Outages>,
    evidence: Evidence,
    receipts: Vec<Receipt>,
    review: Option<Review>,
}

/// The output of one round.
struct Outcome {
    /// `None` if the table has not changed.
    table: Option<Outages>,
    decision: Decision,
    notifications: Vec<Notification>,
}

impl Leader {
    pub fn new(cx: &Context, webhooks: Arc<Webhooks>, term: u64) -> Self {
        let mut notifier = None;
        if let Some(settings) = cx.plugins.service_alerts
            && cx.plugins.webhooks.iter().any(|it| it.events.selects_service_alerts())
        {
            notifier = Some(Notifier::new(settings.delay_ms, settings.loss_percent));
        }
        Self { term, webhooks, tracker: Tracker::default(), notifier, review_due_ms: 0 }
    }

    /// Runs one round. Returns `None` if that has failed; the next one then starts from the table.
    pub async fn run_round(
        mut self,
        cx: &Context,
        leadership: &dyn Leadership,
        recovered: Vec<ResourceName>,
    ) -> Option<Self> {
        let state = cx.state::<OutageState>();
        let mut review = None;
        if self.is_review_due(cx, &state.table()) {
            review = Some(self.start_review(cx).await?);
        }

        let table = state.table();
        let evidence = state.evidence();
        let mut unreachable = table.nodes.clone();
        let node_events = leadership.update_members(&mut unreachable);
        let changed = Vec::from_iter(self.tracker.undecided().cloned().chain(recovered));
        if review.is_none() && evidence.is_empty() && changed.is_empty() && node_events.is_empty() {
            return Some(self);
        }

        let version = table.version;
        let (mut agenda, subjects) =
            run_blocking(move || Agenda::new(table, &evidence, review, &changed)).await;
        let receipts = std::mem::take(&mut agenda.receipts);
        let observations = observe_cluster(cx, subjects).await?;

        let now = cx.now();
        let (mut outcome, leader) =
            run_blocking(move || (self.decide(&agenda, &observations, unreachable, now), self))
                .await;
        if let Some(table) = &mut outcome.table {
            replace_addresses(cx, table, &mut outcome.decision.events).await;
        }
        if leadership.deciding_term() != Some(leader.term) || state.table().version != version {
            return None;
        }

        outcome.decision.events.extend(node_events);
        leader.commit(cx, outcome, receipts).await.then_some(leader)
    }

    fn is_review_due(&self, cx: &Context, table: &Outages) -> bool {
        let members = cx.members.snapshot();
        let mut peers = members.iter().filter(|it| it.status == MemberStatus::Up);
        cx.epoch.elapsed_ms() >= self.review_due_ms
            || peers.any(|it| !table.timelines.contains(&it.address))
    }

    /// Fetches the latest table and the other nodes' evidence. Returns `None` without a quorum.
    async fn start_review(&mut self, cx: &Context) -> Option<Review> {
        let interval_ms =
            cx.plugins.service_alerts.map_or(REVIEW_INTERVAL_MS, |it| it.interval_ms());
        self.review_due_ms = (cx.epoch.elapsed_ms() + 1).next_multiple_of(interval_ms.max(1));

        let peers = exchange(cx, SyncQuery { is_review: true, ..SyncQuery::default() }).await;
        if !peers.has_quorum {
            return None;
        }

        let mut review = Review {
            evidence: Vec::new(),
            shortfalls: cx.state::<OutageState>().shortfalls.load_full(),
            members: cx.members.snapshot().iter().map(|it| it.address.clone()).collect(),
            timelines: vec![(local_address(cx), cx.state::<Timeline>().id())],
        };
        for (node, reply) in peers.replies {
            review.evidence.extend(reply.evidence);
            review.timelines.push((node, reply.timeline_id));
        }
        Some(review)
    }

    fn decide(
        &mut self,
        agenda: &Agenda,
        observations: &Observations,
        unreachable: BTreeSet<String>,
        now: Now,
    ) -> Outcome {
        let mut table = Outages { nodes: unreachable, ..Outages::clone(&agenda.table) };
        let decision = self.tracker.evaluate(&mut table, &agenda.evidence, observations, now);

        let mut notifications = Vec::new();
        if let Some(review) = &agenda.review {
            table.timelines.update(&review.members, &review.timelines, now.unix_ms);
            if let Some(notifier) = &mut self.notifier {
                notifications =
                    notifier.evaluate(&mut table, &review.shortfalls, observations, now);
            }
        }

        let has_changed = table != *agenda.table;
        table.raise_version(self.term, now.tick_ms);
        Outcome { table: has_changed.then_some(table), decision, notifications }
    }

    /// Returns false unless a quorum has the new table. Only then is the evidence forgotten.
    async fn commit(&self, cx: &Context, outcome: Outcome, receipts: Vec<Receipt>) -> bool {
        let state = cx.state::<OutageState>();
        let timeline = cx.state::<Timeline>();
        let Outcome { table, decision, notifications } = outcome;
        timeline.metrics.omitted_outages.add(decision.omitted);
        timeline.metrics.forgotten_services.add(decision.forgotten);

        if let Some(table) = table.map(Arc::new) {
            // If the leader fails after this step, an alert is repeated instead of lost.
            let webhooks = self.webhooks.clone();
            let now_ms = cx.epoch.unix_ms();
            run_blocking(move || notify(&webhooks, &notifications, now_ms)).await;

            if !replicate(cx, table, decision.events).await {
                return false;
            }
        }

        if !receipts.is_empty() {
            state.confirm(receipts.clone()).await;
            exchange(cx, SyncQuery { receipts, ..SyncQuery::default() }).await;
        }
        true
    }
}

impl Agenda {
    /// Also returns the services to observe.
    fn new(
        table: Arc<Outages>,
        own: &Evidence,
        review: Option<Review>,
        changed: &[ResourceName],
    ) -> (Self, Vec<Subject>) {
        let mut evidence = own.clone();
        let mut receipts = Vec::from_iter(own.receipts());
        for other in review.iter().flat_map(|it| &it.evidence) {
            evidence.merge(other);
            receipts.extend(other.receipts());
        }

        let mut services = BTreeSet::from_iter(evidence.services().chain(changed));
        if let Some(review) = &review {
            services.extend(table.records().map(|it| &it.service).chain(review.shortfalls.keys()));
        }

        let needs_names = |service: &ResourceName| table.find(service.parts()).is_none();
        let subjects = services.into_iter().map(|it| (it.clone(), needs_names(it))).collect();
        (Self { table, evidence, receipts, review }, subjects)
    }
}

/// Returns this node's instances with the clients of all nodes; `None` without a quorum.
async fn observe_cluster(cx: &Context, subjects: Vec<Subject>) -> Option<Observations> {
    if subjects.is_empty() {
        return Some(Observations::new());
    }

    let peers =
        exchange(cx, SyncQuery { services: subjects.clone(), ..SyncQuery::default() }).await;
    if !peers.has_quorum {
        return None;
    }

    let mut observations = observe_services(cx, &subjects).await.ok()?;
    run_blocking(move || {
        for (_, reply) in peers.replies {
            let pairs = observations.iter_mut().zip(&reply.subscribers);
            pairs.for_each(|(sum, clients)| sum.clients.add(clients));
        }
        Some(subjects.into_iter().map(|(service, _)| service).zip(observations).collect())
    })
    .await
}

fn notify(webhooks: &Webhooks, notifications: &[Notification], now_ms: u64) {
    let to_alert = |it: &Notification| {
        let ResourceName { namespace, group, name } = &it.service;
        Some(ServiceAlert {
            event: match it.status {
                Status::Up => "service.recovered",
                Status::Degraded => "service.degraded",
                Status::Down => "service.down",
            },
            service: ServiceKey::new(namespace, group, name).ok()?,
            available: it.available,
            expected: it.expected,
            subscribers: it.subscribers,
        })
    };

    if !notifications.is_empty() {
        webhooks.record_alerts(&Vec::from_iter(notifications.iter().filter_map(to_alert)), now_ms);
    }
}

/// Sends a table together with its events, and stores both once a quorum would have them. So the
/// timeline shows no outage that the next leader does not know.
async fn replicate(cx: &Context, table: Arc<Outages>, mut records: Vec<Record>) -> bool {
    let timeline = cx.state::<Timeline>();
    for record in &mut records {
        timeline.assign_id(record);
        record.is_shared = true;
    }

    let copies = records.iter().take(COPIES_PER_MESSAGE).cloned().collect();
    let query = SyncQuery { outages: Some(table.clone()), copies, ..SyncQuery::default() };
    if !exchange(cx, query).await.has_quorum {
        return false;
    }

    let state = cx.state::<OutageState>();
    run_blocking(move || {
        state.keep_newer(table);
        log_outages(&records);
        records.iter_mut().skip(COPIES_PER_MESSAGE).for_each(|record| timeline.share(record));
        // The writer also saves the table when it gets these records.
        timeline.submit(Round { records, ..Round::default() });
    })
    .await;
    true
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
