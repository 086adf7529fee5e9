//! On the leader, observes each staged rollout and proposes the step that its gate selects.

use super::conditions::ConditionWatch;
use super::gate::{GateInput, RolloutGate};
use super::local_survey::RolloutStatuses;
use super::{problems, survey};
use crate::context::Context;
use futures_lite::future::BoxedLocal;
use futures_util::{StreamExt, stream};
use nacre_node::reactor::proposal::{cluster_number, propose};
use nacre_node::telemetry::counter::Counter;
use nacre_runtime::executor::{run_blocking, sleep};
use nacre_shards::config::change::evidence::Evidence;
use nacre_shards::config::change::finding::Finding;
use nacre_shards::config::change::limits::closed_bytes_max;
use nacre_shards::config::change::step::Step;
use nacre_shards::config::change::table::StoredChange;
use nacre_shards::config::change::{Actor, Change, Extras, Reason};
use nacre_shards::durable::answer::CommitError;
use nacre_shards::durable::changes::request::{ChangeOperation, ChangeRequest};
use nacre_shards::message::result::{CallError, ErrorKind, UnavailableCause};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

const INTERVAL: Duration = Duration::from_secs(1);

/// The maximum number of rollouts whose health is evaluated concurrently.
const CONCURRENCY: usize = 16;

/// What the leader remembers of one rollout.
struct Watch {
    gate: RolloutGate,
    conditions: ConditionWatch,
    stage: u32,
}

/// Drives all rollouts while this node is the leader, which is while `leader_term` is `Some`.
pub fn drive_rollouts(cx: Context, leader_term: Box<dyn Fn() -> Option<u64>>) -> BoxedLocal<()> {
    Box::pin(async move {
        let mut watches = BTreeMap::new();
        loop {
            sleep(INTERVAL).await;
            let term = leader_term();
            let has_rollout =
                |it: &&Arc<StoredChange>| term.is_some() && it.change.state.in_rollout();
            let all: Vec<_> = cx.tables.changes().all().filter(has_rollout).cloned().collect();
            if all.is_empty() && watches.is_empty() {
                continue;
            }

            let evaluations = all.into_iter().map(|stored| {
                let key = (term, stored.change.id);
                let watch = watches.remove(&key);
                let cx = &cx;
                async move { (key, evaluate_rollout(cx, stored, watch).await) }
            });
            watches = stream::iter(evaluations).buffer_unordered(CONCURRENCY).collect().await;

            let statuses = watches.iter().map(|((_, id), watch): (_, &Watch)| {
                ((*id, watch.stage), watch.gate.status().clone())
            });
            cx.state::<RolloutStatuses>().0.store(Arc::new(statuses.collect()));
        }
    })
}

async fn evaluate_rollout(cx: &Context, stored: Arc<StoredChange>, watch: Option<Watch>) -> Watch {
    let change = &stored.change;
    let stage = change.progress.stage;
    let (observed, _) = survey::observe(cx, change).await;
    let now_ms = cx.now().tick_ms;

    // A lower stage means that the change was rolled back and retried since the last evaluation.
    let (mut gate, mut conditions) = match watch.filter(|watch| watch.stage <= stage) {
        Some(watch) => (watch.gate, watch.conditions),
        None => (RolloutGate::new(change, now_ms), ConditionWatch::default()),
    };
    let metrics = conditions.poll(cx, change, &observed, now_ms).await;

    let cluster = cluster_number(cx.cluster_id.get().map(|id| id.0));
    let evaluated = stored.clone();
    let (gate, decision, first_clients) = run_blocking(move || {
        let change = &evaluated.change;
        let input =
            GateInput { change, observed: &observed, metrics: metrics.as_ref(), cluster, now_ms };
        let decision = gate.next_step(&input);
        let begins = stage == 0 && decision.as_ref().is_some_and(|(step, _)| step.ends_stage());
        (gate, decision, begins.then_some(observed))
    })
    .await;

    if let Some((step, finding)) = decision {
        let mut extras = Extras { gate: gate.record(), ..Extras::default() };
        if let Some(observed) = first_clients {
            extras.known_problems = problems::snapshot(cx, change, &observed).await;
        } else if step.ends_stage() {
            extras.evidence.push(Evidence { at_ms: 0, stage, facts: gate.status().facts.clone() });
        }
        commit_step(cx, change, step, finding, extras).await;
    }
    Watch { gate, conditions, stage }
}

/// Proposes a step. Pauses the rollout instead if the step would only be rejected again.
async fn commit_step(
    cx: &Context,
    change: &Change,
    step: Step,
    finding: Option<Finding>,
    extras: Extras,
) {
    let is_last = matches!(step, Step::Complete | Step::RollBack | Step::RollBackOnCondition);
    let failed = extras.gate.iter().filter(|_| is_last);
    let failed = failed.map(|it| format!("failed applications: {}", it.failed_applications));
    let text = finding.iter().map(Finding::to_string).chain(failed).collect::<Vec<_>>().join("; ");
    let mut result = propose_step(cx, change, step, text, finding, extras).await;

    if let Err(error) = &result {
        let is_rejected = error.reason == ErrorKind::Invalid
            || matches!(error.cause, Some(UnavailableCause::Write(CommitError::Rejected(_))));
        if is_rejected && change.progress.pause_reason != Some(Reason::WriteRejected) {
            let pause = Step::Pause { reason: Reason::WriteRejected };
            result =
                propose_step(cx, change, pause, error.text.to_string(), None, Extras::default())
                    .await;
        }
    }

    if let Err(error) = result {
        tracing::info!(
            target: "nacre::changes",
            namespace = change.namespace,
            id = change.id,
            error = %error.text,
            "failed to commit a rollout step; evaluating the rollout again"
        );
    }
}

async fn propose_step(
    cx: &Context,
    change: &Change,
    step: Step,
    text: String,
    finding: Option<Finding>,
    extras: Extras,
) -> Result<(), CallError> {
    let alert = match step {
        Step::RollBack | Step::RollBackOnCondition => {
            Some((Counter::RolloutsRolledBack, "rolled back"))
        }
        Step::Pause { .. } => Some((Counter::RolloutsPaused, "paused")),
        _ => None,
    };
    let request = ChangeRequest {
        namespace: change.namespace.clone(),
        at_ms: cx.now().unix_ms,
        closed_bytes_max: closed_bytes_max(&cx.tables, &change.namespace),
        actor: Actor::default(),
        comment: text.clone(),
        operation: ChangeOperation::Step { id: change.id, revision: change.revision(), step },
        cluster: cluster_number(cx.cluster_id.get().map(|id| id.0)),
        finding,
        extras,
    };
    propose(&cx.shard_client, &cx.metrics, request.encode(&[])).await?;

    if let Some((counter, outcome)) = alert {
        cx.metrics.inc(counter);
        tracing::warn!(
            target: "nacre::changes",
            namespace = change.namespace,
            id = change.id,
            outcome,
            reason = ?text,
            "a rollout failed its gate"
        );
    }
    Ok(())
}
