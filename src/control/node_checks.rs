//! What a node checks about itself.

pub mod credentials;
mod webhooks;

use crate::history_report::HistoryMonitor;
use nacre_auth::AuthPolicy;
use nacre_messages::health::{Check, HealthFinding};
use nacre_node::hooks::webhook::Webhooks;
use nacre_node::reactor::core_query::CoreQuery;
use nacre_node::reactor::replica::ReplicaHandle;
use nacre_node::reactor::scan;
use nacre_node::reactor::shard_client::ShardClient;
use nacre_node::telemetry::expiry::Expiries;
use nacre_node::telemetry::health::{Readiness, ReadinessState};
use nacre_node::telemetry::members::Members;
use nacre_shards::durable::version::OLDEST;
use nacre_storage::raft::State;
use std::fmt;
use std::rc::Rc;
use std::sync::Arc;

/// The sources of a node's findings. Only the Raft core has them.
pub struct NodeChecks {
    pub readiness: Readiness,
    pub members: Members,
    pub expiries: Arc<Expiries>,
    pub auth: Arc<AuthPolicy>,
    pub replica: Rc<ReplicaHandle>,
    pub cores: CoreQuery,
    pub shard_client: ShardClient,
    pub webhooks: Arc<Webhooks>,
    pub history: Arc<HistoryMonitor>,
}

impl fmt::Debug for NodeChecks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("NodeChecks")
    }
}

impl NodeChecks {
    /// Returns a finding for each check that fails.
    pub async fn run(&self) -> Vec<HealthFinding> {
        let mut findings = Vec::new();
        let mut fail = |check, message: &str| findings.push(HealthFinding::new(check, message));

        for core in self.cores.cores() {
            if self.cores.read(core, scan::Ids { conns: Vec::new() }).await.is_err() {
                fail(Check::Cores, &format!("core {} does not respond", core.0));
            }
        }
        for (name, message) in self.members.alerts().iter() {
            fail(*name, message);
        }

        match self.readiness.reported_state() {
            ReadinessState::Up => {}
            ReadinessState::Starting => fail(Check::Readiness, "the node is starting"),
            ReadinessState::Stopping => fail(Check::Readiness, "the node is stopping"),
            ReadinessState::Impaired => fail(Check::Readiness, "the node is not ready"),
        }
        match self.replica.raft_group().map(|group| group.status().state) {
            Some(State::Ok) => {}
            Some(State::ReadOnly(reason)) => fail(Check::DiskFull, &reason),
            Some(State::Latched(reason)) => {
                fail(Check::DiskFailed, &format!("writes are rejected: {reason}"))
            }
            Some(State::Starting | State::Stopped) | None => {
                fail(Check::Store, "the store is not open")
            }
        }
        let version = self.replica.cluster_version();
        if version < OLDEST && self.replica.tables.is_ready() {
            let message = format!(
                "writes are rejected, because the cluster version is {version}, and this node \
                 needs {OLDEST}; it rises with a quorum, unless a node sets a lower \
                 nacre.cluster.max-version"
            );
            fail(Check::ClusterVersion, &message);
        }
        if let Some(database) = self.replica.database()
            && (!database.accepts_writes() || database.problem_count() > 0)
        {
            fail(Check::Database, &database.status().to_string());
        }

        findings.extend(credentials::check(&self.auth, &self.expiries));
        findings.extend(self.history.finding(&self.replica));
        findings.extend(
            webhooks::check(&self.webhooks, &self.replica.tables, &self.shard_client).await,
        );
        findings
    }
}
