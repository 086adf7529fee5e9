//! Takes the changes from the cores, and hands them to the writer.

use super::nodes::NodeWatcher;
use super::outages::OutageWatcher;
use super::state::{Round, Timeline};
use crate::context::Context;
use crate::query::local_address;
use futures_channel::mpsc::{Sender, channel};
use futures_lite::future::{self, BoxedLocal};
use nacre_node::telemetry::health::ReadinessState;
use nacre_runtime::executor::tick;
use nacre_shards::key::Core;
use nacre_shards::limits::HISTORY_PENDING_MAX;
use nacre_shards::message::call::Call;
use nacre_shards::message::inspection::history::{CoreChanges, HistoryQuery, HistoryReply};
use nacre_shards::message::inspection::{Inspection, InspectionReply};
use nacre_shards::message::result::CallResult;
use nacre_timeline::record::{Kind, Record};
use std::task::Poll;
use std::time::Duration;

/// A crash loses the changes of this time.
const INTERVAL: Duration = Duration::from_secs(1);

/// The interval while the cores' buffers fill quickly, and while the node is about to stop.
const SHORT_INTERVAL: Duration = Duration::from_millis(200);

/// The most pages of changed services that are taken from a core in one round.
const PAGES_MAX: usize = 64;

/// Feeds the timeline, if it is enabled. Run it on the Raft core. `leader_term` is `Some` while
/// this node is the leader, and `has_crashed` tells how the previous run ended.
pub fn record_timeline(
    cx: Context,
    has_crashed: bool,
    leader_term: Box<dyn Fn() -> Option<u64>>,
) -> BoxedLocal<()> {
    Box::pin(async move {
        let nodes = NodeWatcher::new(cx.epoch.unix_ms(), has_crashed);
        let watcher = OutageWatcher::new(cx, nodes, leader_term);
        if watcher.timeline.is_enabled() {
            let (sender, rounds) = channel(0);
            future::zip(collect_rounds(&watcher, sender), watcher.run(rounds)).await;
        }
    })
}

async fn collect_rounds(watcher: &OutageWatcher, mut rounds: Sender<()>) {
    let OutageWatcher { cx, timeline, .. } = watcher;
    let mut is_stopping = false;
    let mut is_busy = false;
    let mut levels_due_ms = 0;

    loop {
        if is_stopping || is_busy {
            tick(SHORT_INTERVAL).await;
        } else {
            future::or(tick(INTERVAL), wait_for_stop(timeline)).await;
        }
        watcher.nodes.borrow_mut().observe(cx, timeline, (watcher.leader_term)());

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

        let round = collect_round(watcher, with_levels).await;
        is_busy = round.cores.iter().any(|it| it.instances.len() > HISTORY_PENDING_MAX / 16);
        watcher.finish_round(&round.records);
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
async fn collect_round(watcher: &OutageWatcher, with_levels: bool) -> Round {
    let OutageWatcher { cx, timeline, .. } = watcher;
    let records = (0..timeline.inbox.len()).map_while(|_| timeline.inbox.pop()).collect();
    let mut round =
        Round { records, is_leader: watcher.confirmed_term().is_some(), ..Round::default() };
    if matches!(cx.readiness.state(), ReadinessState::Starting | ReadinessState::Stopping) {
        return round;
    }

    for core in (0..cx.core_query.core_map().cores).rev().map(Core) {
        let changes = if cx.tables.changed_cores().remove(core) {
            collect_core(watcher, core, with_levels).await
        } else {
            CoreChanges::default()
        };
        round.cores.push(changes);
    }
    round
}

async fn collect_core(watcher: &OutageWatcher, core: Core, with_levels: bool) -> CoreChanges {
    let mut all = CoreChanges::default();
    for _ in 0..PAGES_MAX {
        let with_levels = with_levels && watcher.has_complete_lists();
        let page = take_changes(&watcher.cx, core, with_levels).await.unwrap_or_default();
        watcher.observe(&page.levels);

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
    all.dropped += page.dropped;
    all.suppressed += page.suppressed;
    all.has_more_levels = page.has_more_levels;
}
