//! Collects the health of all members.

use super::retention::PeerRetention;
use super::{HealthState, NodeHealth};
use crate::context::Context;
use crate::node_checks::{NodeChecks, credentials};
use crate::query::{NodeQuery, local_address, query_node};
use futures_lite::future;
use futures_util::future::join_all;
use nacre_messages::expiry::{self, Expiry};
use nacre_messages::health::{Check, ClusterHealth, HealthFinding};
use nacre_node::telemetry::common_settings::FingerprintKey;
use nacre_node::telemetry::members::{Member, MemberStatus};
use nacre_runtime::executor::{now, sleep, spawn};
use nacre_shards::message::result::CallError;
use serde::{Deserialize, Serialize};
use std::rc::Rc;
use std::time::Duration;

/// The shortest time between two assessments, however many requests ask for one.
const INTERVAL_MIN: Duration = Duration::from_millis(50);

/// A starting member assesses this often until it knows the retention settings of all its peers,
/// for at most [`LEARNING_PERIOD`].
const LEARNING_INTERVAL: Duration = Duration::from_millis(200);
const LEARNING_PERIOD: Duration = Duration::from_secs(10);

/// Allows for the running assessment and the next, each with a query to a frozen member.
const TIMEOUT: Duration = Duration::from_secs(9);

/// Starts to assess the cluster's health. Call it once, on the Raft core, and let the returned
/// context handle the queries of other nodes.
pub fn monitor_health(cx: Context, checks: NodeChecks) -> Context {
    let cx = Context { checks: Some(Rc::new(checks)), ..cx };
    spawn(assess_continuously(cx.clone())).detach();
    cx
}

async fn assess_continuously(cx: Context) {
    let mut peer_retention = PeerRetention::default();
    let learning_ends_at = now() + LEARNING_PERIOD;
    loop {
        let started_at = now();
        let key = rand::random();
        let members = cx.members.snapshot();
        let peers = members.iter().filter(|member| member.status != MemberStatus::Local);
        let peers = peers.map(async |it| (it.address.clone(), peer_health(&cx, it, key).await));
        let local = local_health(&cx, (members.len() > 1).then_some(&key));
        let (mut reports, mut local) = future::zip(join_all(peers), local).await;

        let retention = cx.tables.retention();
        peer_retention.update(&members, &reports, retention);
        local.findings.extend(peer_retention.remembered_differences(&reports, retention.local()));

        reports.insert(0, (local_address(&cx), local));
        cx.state::<HealthState>().publish(started_at, &reports, merge_expiry(&cx, &reports));

        let is_member = !retention.local().is_empty();
        if is_member && now() < learning_ends_at && !peer_retention.knows_all(&members) {
            sleep(LEARNING_INTERVAL).await;
            continue;
        }

        sleep(INTERVAL_MIN).await;
        cx.state::<HealthState>().wait_until_due().await;
    }
}

fn merge_expiry(cx: &Context, reports: &[(String, NodeHealth)]) -> Vec<Expiry> {
    let lists = reports.iter().filter_map(|(node, it)| Some((&**node, it.expiry.as_deref()?)));
    let merged = expiry::merge(&lists.collect::<Vec<_>>());
    match &cx.checks {
        Some(checks) => credentials::with_api_tokens(merged, &checks.expiries),
        None => merged,
    }
}

/// Reads the node's findings about itself, and the fingerprints of its settings.
#[derive(Serialize, Deserialize)]
pub struct NodeHealthQuery {
    key: FingerprintKey,
}

impl NodeQuery for NodeHealthQuery {
    const NAME: &str = "NodeHealth";
    type State = Context;
    type Reply = NodeHealth;

    async fn run_locally(&self, cx: &Context) -> Result<Self::Reply, CallError> {
        Ok(local_health(cx, Some(&self.key)).await)
    }
}

/// Without a `key`, it omits the settings, which only peers compare.
async fn local_health(cx: &Context, key: Option<&FingerprintKey>) -> NodeHealth {
    let findings = match &cx.checks {
        Some(checks) => checks.run().await,
        None => vec![HealthFinding::unreadable("the node has not started its checks")],
    };
    NodeHealth {
        findings,
        settings: key.map(|key| cx.members.common_settings().fingerprints(key)).unwrap_or_default(),
        webhooks: key
            .map(|key| cx.members.webhook_settings().fingerprints(key))
            .unwrap_or_default(),
        expiry: cx.checks.as_ref().map(|it| credentials::list_certificates(&it.expiries)),
        retention: Some(cx.tables.retention().local().clone()),
    }
}

async fn peer_health(cx: &Context, member: &Member, key: FingerprintKey) -> NodeHealth {
    if let Some(health) = query_node(cx, member, &NodeHealthQuery { key }).await {
        return health;
    }

    let finding = match member.is_late {
        true => HealthFinding::new(
            Check::Overloaded,
            "the node responds too late to report its health; check its CPU",
        ),
        false => HealthFinding::unreadable("the node does not report its health"),
    };
    NodeHealth { findings: vec![finding], ..NodeHealth::default() }
}

/// Waits for a new assessment. If none arrives in time, the verdict is unknown.
pub async fn current_health(cx: &Context) -> ClusterHealth {
    match cx.state::<HealthState>().refresh(TIMEOUT).await {
        Some(assessment) => assessment.cluster.clone(),
        None => ClusterHealth::new(vec![HealthFinding::unreadable("the assessment timed out")]),
    }
}
