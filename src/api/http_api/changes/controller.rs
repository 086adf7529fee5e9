//! On the leader, observes each staged rollout and proposes the step that its health gate selects.

use super::survey;
use crate::changes::propose;
use crate::http_api::{Api, CallError};
use futures_lite::future::BoxedLocal;
use futures_util::{StreamExt, stream};
use nacre_node::telemetry::counter::Counter;
use nacre_runtime::executor::sleep;
use nacre_shards::config::change::gate::{RolloutGate, Step};
use nacre_shards::config::change::limits::closed_bytes_max;
use nacre_shards::config::change::table::StoredChange;
use nacre_shards::config::change::{Actor, Change, Reason};
use nacre_shards::durable::answer::CommitError;
use nacre_shards::durable::changes::request::{ChangeOperation, ChangeRequest};
use nacre_shards::message::result::{ErrorKind, UnavailableCause};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

const INTERVAL: Duration = Duration::from_secs(1);

/// The maximum number of rollouts whose health is evaluated concurrently.
const CONCURRENCY: usize = 16;

impl Api {
    /// Drives all rollouts while this node is the leader, which is while `leader_term` is `Some`.
    pub fn drive_rollouts(self, leader_term: Box<dyn Fn() -> Option<u64>>) -> BoxedLocal<()> {
        Box::pin(async move {
            let mut gates = BTreeMap::new();
            loop {
                sleep(INTERVAL).await;
                let Some(term) = leader_term() else { continue };
                let has_rollout = |it: &&Arc<StoredChange>| it.change.state.in_rollout();
                let all: Vec<_> =
                    self.tables.changes().all().filter(has_rollout).cloned().collect();
                let evaluations = all.iter().map(|stored| {
                    let (api, key) = (&self, (term, stored.change.id));
                    let gate = gates.remove(&key);
                    async move { (key, evaluate_rollout(api, &stored.change, gate).await) }
                });
                gates = stream::iter(evaluations).buffer_unordered(CONCURRENCY).collect().await;
            }
        })
    }
}

async fn evaluate_rollout(api: &Api, change: &Change, gate: Option<RolloutGate>) -> RolloutGate {
    let mut observed = survey::observe_cluster_listeners(api, change).await;
    observed.healthy = survey::count_healthy_instances(api, change).await.ok();
    let now_ms = api.authenticator.now().tick_ms;
    let mut gate = gate.unwrap_or_else(|| RolloutGate::new(change, now_ms));
    let Some((step, text)) = gate.next_step(change, &observed, now_ms) else { return gate };
    let mut result = propose_step(api, change, step, text).await;
    // Pause the rollout if the write was rejected: a quota or memory error would only recur.
    if let Err(error) = &result
        && (error.reason == ErrorKind::Invalid
            || matches!(error.cause, Some(UnavailableCause::Write(CommitError::Rejected(_)))))
    {
        let pause = Step::Pause { reason: Reason::WriteRejected };
        result = propose_step(api, change, pause, error.text.to_string()).await;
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
    gate
}

async fn propose_step(
    api: &Api,
    change: &Change,
    step: Step,
    text: String,
) -> Result<(), CallError> {
    let alert = match step {
        Step::RollBack => Some((Counter::RolloutsRolledBack, "rolled back")),
        Step::Pause { .. } => Some((Counter::RolloutsPaused, "paused")),
        _ => None,
    };
    let request = ChangeRequest {
        namespace: change.namespace.clone(),
        at_ms: api.authenticator.now().unix_ms,
        closed_bytes_max: closed_bytes_max(api.tables.budget(), &change.namespace),
        actor: Actor::default(),
        comment: text,
        operation: ChangeOperation::Step { id: change.id, revision: change.revision(), step },
    };
    propose(&api.shard_client, &api.metrics.0, request.encode(&[])).await?;
    if let Some((counter, outcome)) = alert {
        api.metrics.0.inc(counter);
        tracing::warn!(
            target: "nacre::changes",
            namespace = change.namespace,
            id = change.id,
            outcome,
            reason = request.comment,
            "a rollout failed its gate"
        );
    }
    Ok(())
}
