//! Redirects clients to other nodes because this node is degraded.

use crate::startup::cluster::Node;
use nacre_node::cluster::hello::Hello;
use nacre_node::cluster::redirect_backoff::{ROUND_SECONDS, RedirectBackoff};
use nacre_node::reactor::replica::Replica;
use nacre_node::telemetry::counter::Gauge;
use nacre_node::telemetry::health::ReadinessState;
use nacre_runtime::executor::sleep;
use nacre_shards::key::Core;
use nacre_shards::message::call::Call;
use nacre_shards::message::reset::{Destination, Redirect, RedirectScope};
use nacre_shards::message::result::CallResult;
use nacre_storage::raft::Group;
use std::rc::Rc;
use std::time::Duration;

pub async fn run_redirect_loop(node: Rc<Node>, group: Group<Replica>) {
    let mut backoff = RedirectBackoff::default();
    loop {
        sleep(Duration::from_secs(ROUND_SECONDS)).await;
        let (status, observations) = (group.status(), node.prober.observations());
        let (cluster, assessment) =
            (node.cluster_survey(&status, &observations), node.assessment());
        // Clients are sent only to nodes that serve every module that this node serves.
        let mode = node.shared.tables.modules().local();
        let is_eligible = |hello: &&Hello| {
            hello.accepts_clients(&assessment.late) && hello.view.function_mode.includes(mode)
        };
        let has_alternative =
            cluster.peers().chain(cluster.nodes_of_other_clusters()).any(|it| is_eligible(&it));
        let (own, readiness) = (node.local_node.clients.get(), &node.shared.readiness);
        match readiness.reported_state() {
            ReadinessState::Starting | ReadinessState::Stopping => {}
            _ if readiness.has_stale_store() && has_alternative => {
                redirect_clients(
                    &node,
                    |_| RedirectScope::Any(own as usize),
                    Destination::NEXT_SERVER,
                )
                .await;
            }
            ReadinessState::Impaired if let Some(replacement) = readiness.replacement_node() => {
                // Always redirect subscribers: only they are affected by incomplete instance lists.
                redirect_clients(&node, |_| RedirectScope::Subscribers, replacement.clone()).await;
                if backoff.should_redirect(own) {
                    redirect_clients(&node, |_| RedirectScope::Optional, replacement).await;
                }
            }
            _ if assessment.is_in_minority => {
                if backoff.should_redirect(own + node.shared.metrics.gauge(Gauge::XdsStreams)) {
                    if readiness.is_isolated() {
                        readiness.redirect_streams();
                    }
                    redirect_clients(&node, |_| RedirectScope::Optional, Destination::NEXT_SERVER)
                        .await;
                }
            }
            _ => backoff = RedirectBackoff::default(),
        }
    }
}

/// Asks clients of each core to reconnect. Returns their number.
pub async fn redirect_clients(
    node: &Node,
    scope_for_core: impl Fn(u16) -> RedirectScope,
    to: Destination,
) -> u64 {
    let mut redirected = 0;
    for core in 0..node.shared.cores {
        let reset = Box::new(Redirect { clients: scope_for_core(core), to: to.clone() });
        let result = node.shared.shard_client.call(Call::Reset { core: Core(core), reset }).await;
        // Ignore failures: a busy core's clients are redirected in the next round.
        if let CallResult::Redirected { count } = result {
            redirected += count;
        }
    }
    redirected
}
