//! Takes the changes from the cores, and hands them to the writer.

use super::nodes::NodeWatcher;
use super::outages::leader::{Leader, Leadership};
use super::outages::state::{has_complete_lists, has_quorum};
use super::outages::witness;
use super::state::{Round, Timeline};
use super::sync::send_copies;
use crate::context::Context;
use crate::query::local_address;
use futures_channel::mpsc::{Receiver, Sender, channel};
use futures_lite::StreamExt;
use futures_lite::future::{self, BoxedLocal};
use nacre_node::hooks::webhook::Webhooks;
use nacre_node::telemetry::health::ReadinessState;
use nacre_runtime::executor::tick;
use nacre_shards::key::Core;
use nacre_shards::limits::HISTORY_PENDING_MAX;
use nacre_shards::message::call::Call;
use nacre_shards::message::inspection::history::{CoreChanges, HistoryQuery, HistoryReply};
use nacre_shards::message::inspection::{Inspection, InspectionReply};
use nacre_shards::message::result::CallResult;
use nacre_timeline::outages::OUTAGES_MAX;
use nacre_timeline::record::{Kind, Record};
use nacre_types::ResourceName;
use std::cell::RefCell;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

/// A crash loses the changes of this time.
const INTERVAL: Duration = Duration::from_secs(1);

/// The interval while the cores' buffers fill quickly, and while the node is about to stop.
const SHORT_INTERVAL: Duration = Duration::from_millis(200);

/// The most pages of changed services that are taken from a core in one round.
const PAGES_MAX: usize = 64;

struct Collector {
    cx: Context,
    timeline: Arc<Timeline>,
    nodes: RefCell<NodeWatcher>,
    leader_term: Box<dyn Fn() -> Option<u64>>,
    /// The dead services that have returned since the leader's last round.
    recovered: RefCell<Vec<ResourceName>>,
}

impl Collector {
    /// The term, if this node leads a quorum.
    fn confirmed_term(&self) -> Option<u64> {
        if has_quorum(&self.cx) { (self.leader_term)() } else { None }
    }

    async fn note_evidence(&self, round: &Round) {
        let recovered = witness::note_round(&self.cx, round).await;

        // The next review covers what does not fit.
        let mut all = self.recovered.borrow_mut();
        all.extend(recovered);
        all.truncate(OUTAGES_MAX);
    }
}

impl Leadership for Collector {
    fn deciding_term(&self) -> Option<u64> {
        let is_informed = self.timeline.is_loaded() && has_complete_lists(&self.cx);
        if is_informed { self.confirmed_term() } else { None }
    }

    fn update_members(&self, unreachable: &mut BTreeSet<String>) -> Vec<Record> {
        self.nodes.borrow().evaluate(&self.cx, unreachable)
    }
}

/// Feeds the timeline and tracks outages. Run it on the Raft core. `leader_term` is `Some` while
/// this node is the leader, and `has_crashed` tells how the previous run ended.
pub fn record_timeline(
    cx: Context,
    webhooks: Arc<Webhooks>,
    has_crashed: bool,
    leader_term: Box<dyn Fn() -> Option<u64>>,
) -> BoxedLocal<()> {
    Box::pin(async move {
        let collector = Collector {
            timeline: cx.state(),
            nodes: RefCell::new(NodeWatcher::new(cx.epoch.unix_ms(), has_crashed)),
            cx,
            leader_term,
            recovered: RefCell::default(),
        };

        if collector.timeline.tracks_outages() {
            let (sender, rounds) = channel(0);
            future::zip(
                collect_rounds(&collector, sender),
                sync_rounds(&collector, webhooks, rounds),
            )
            .await;
        }
    })
}

/// Runs once after each round. It is a task of its own, because other nodes may respond slowly.
async fn sync_rounds(collector: &Collector, webhooks: Arc<Webhooks>, mut rounds: Receiver<()>) {
    let Collector { cx, timeline, .. } = collector;
    let mut leader: Option<Leader> = None;

    while rounds.next().await.is_some() {
        let recovered = collector.recovered.take();
        let previous = leader.take();
        if let Some(term) = collector.deciding_term() {
            let current = previous.filter(|it| it.term == term);
            let current = current.unwrap_or_else(|| Leader::new(cx, webhooks.clone(), term));
            leader = current.run_round(cx, collector, recovered).await;
        }

        send_copies(cx, timeline).await;
    }
}

async fn collect_rounds(collector: &Collector, mut rounds: Sender<()>) {
    let Collector { cx, timeline, .. } = collector;
    let mut is_stopping = false;
    let mut is_busy = false;
    let mut levels_due_ms = 0;

    loop {
        if is_stopping || is_busy {
            tick(SHORT_INTERVAL).await;
        } else {
            future::or(tick(INTERVAL), wait_for_stop(timeline)).await;
        }
        collector.nodes.borrow_mut().observe(cx, timeline, (collector.leader_term)());

        let confirmation = timeline.stop.confirmation.get().filter(|_| !is_stopping);
        if confirmation.is_some() {
            is_stopping = true;
            timeline.publish(Record::for_node(
                cx.epoch.unix_ms(),
                Kind::NodeStopped,
                &local_address(cx),
            ));
        }

        // Counting instances is the costly part, so the short rounds leave it out.
        let now_ms = cx.epoch.elapsed_ms();
        let with_levels = !is_busy || now_ms >= levels_due_ms;
        if with_levels {
            levels_due_ms = now_ms + INTERVAL.as_millis() as u64;
        }

        let round = collect_round(collector, with_levels).await;
        is_busy = round.cores.iter().any(|it| it.instances.len() > HISTORY_PENDING_MAX / 16);
        collector.note_evidence(&round).await;
        timeline.submit(round);

        // If a channel is full, its receiver is already awake.
        let _ = rounds.try_send(());
        let _ = confirmation.map(|sender| sender.try_send(()));
    }
}

async fn wait_for_stop(timeline: &Timeline) {
    future::poll_fn(|task| {
        timeline.stop.waker.register(task.waker());
        timeline.stop.confirmation.get().map_or(Poll::Pending, |_| Poll::Ready(()))
    })
    .await;
}

/// Takes the changes of configs before the notes about their listeners, so that none is missed:
/// first the queued records, then the Raft core, which is the last.
async fn collect_round(collector: &Collector, with_levels: bool) -> Round {
    let Collector { cx, timeline, .. } = collector;
    let records = (0..timeline.inbox.len()).map_while(|_| timeline.inbox.pop()).collect();
    let mut round =
        Round { records, is_leader: collector.confirmed_term().is_some(), ..Round::default() };
    if matches!(cx.readiness.state(), ReadinessState::Starting | ReadinessState::Stopping) {
        return round;
    }

    for core in (0..cx.core_query.core_map().cores).rev().map(Core) {
        let changes = if cx.tables.local().changed_cores().remove(core) {
            collect_core(collector, core, with_levels).await
        } else {
            CoreChanges::default()
        };
        timeline.metrics.unnoted_exits.add(changes.unnoted_exits);
        round.cores.push(changes);
    }
    round
}

async fn collect_core(collector: &Collector, core: Core, with_levels: bool) -> CoreChanges {
    let mut all = CoreChanges::default();
    for _ in 0..PAGES_MAX {
        // Without a quorum, the node retains the instances of the others, so its losses are real.
        let has_valid_counts = has_complete_lists(&collector.cx) || !has_quorum(&collector.cx);
        let with_levels = with_levels && has_valid_counts;
        let page = take_changes(&collector.cx, core, with_levels).await.unwrap_or_default();

        append(&mut all, *page);
        if !all.has_more_levels {
            break;
        }
    }
    all
}

/// There is no timeout, because the reply has the only copy of the changes.
async fn take_changes(cx: &Context, core: Core, with_levels: bool) -> Option<Box<CoreChanges>> {
    let query = Box::new(Inspection::History(HistoryQuery::Changes { with_levels }));
    let result = cx.shard_client.call(Call::Inspection { core, query }).await;

    let CallResult::InspectionReply(reply) = result else { return None };
    let InspectionReply::History(HistoryReply::Changes(changes)) = *reply else { return None };
    Some(changes)
}

fn append(all: &mut CoreChanges, page: CoreChanges) {
    if !all.has_more_levels {
        *all = page;
        return;
    }

    all.instances.extend(page.instances);
    all.levels.extend(page.levels);
    all.configs.extend(page.configs);
    all.audiences.extend(page.audiences);
    all.departures.extend(page.departures);
    all.unnoted_exits += page.unnoted_exits;
    all.dropped += page.dropped;
    all.suppressed += page.suppressed;
    all.has_more_levels = page.has_more_levels;
}
