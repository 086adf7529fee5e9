//! Syncs services and configs with a Kubernetes cluster. See `src/kubernetes/README.md`.
//!
//! [`start()`] takes the [`SyncSettings`] and spawns one thread for all I/O with the API server and
//! one per reconciler. They reach the shards through [`RaftCoreSyncServer`], and work only while
//! this node is the Raft leader. Reconciliation compares the current states of nacre and
//! Kubernetes.

#![cfg_attr(not(test), warn(unused_crate_dependencies))]

mod access;
mod api;
mod api_error;
mod baseline;
mod configs;
mod configurations;
mod connection;
mod counts;
mod credentials;
mod data_objects;
mod deletion_guard;
mod discoveries;
mod exec_plugin;
mod export;
mod exporter;
mod history;
mod importer;
mod informer_cache;
mod leader_term;
mod limits;
mod namespaces;
mod object_cache;
mod objects;
mod plan;
mod problems;
mod publication;
mod reporter;
mod runtime;
mod shard_calls;
mod start;
mod steps;
mod sync_pass;
mod sync_status;
mod syncer;
mod watch;
mod watch_event;

pub use access::{AccessError, ApiAccess};
pub use counts::SyncCounters;
pub use namespaces::{NamespaceMap, NamespacesError};
pub use publication::{ImportRules, SETTINGS_MARK};
pub use start::start;

use leader_term::LogPosition;
use nacre_node::reactor::replica::ReplicaHandle;
use nacre_node::reactor::shard_client::ShardClient;
use nacre_node::telemetry::members::Members;
use nacre_runtime::clock::Epoch;
use nacre_runtime::clock::redo::ReregistrationPeriod;
use nacre_runtime::executor;
use nacre_shards::config::table::Tables;
use shard_calls::CallReceiver;
use std::cell::Cell;
use std::collections::BTreeMap;
use std::io;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

const TERM_POLL_INTERVAL: Duration = Duration::from_millis(100);

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SyncSettings {
    pub access: ApiAccess,
    pub import: Option<ImportSettings>,
    pub export: Option<ExportSettings>,
    /// The namespaces in which the custom resources of `nacos-controller` are reconciled.
    pub resources: Option<NamespaceMap>,
    /// Maximum size of an instance's metadata, in UTF-16 units.
    pub metadata_units_max: usize,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ImportSettings {
    pub rules: ImportRules,
    /// A label selector for the Services, as for `kubectl -l`; all if empty.
    pub selector: String,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ExportSettings {
    /// Maps nacre namespaces to Kubernetes namespaces.
    pub namespaces: BTreeMap<String, String>,
    pub owner: String,
}

pub struct SyncContext {
    pub tables: Arc<Tables>,
    /// Whether private AI resources are hidden, which is the case if authentication is enabled.
    pub hides_private: bool,
    pub cores: u16,
    pub epoch: Epoch,
    pub redo: ReregistrationPeriod,
    pub counts: Arc<SyncCounters>,
}

pub struct RaftCoreSyncServer {
    pub counts: Arc<SyncCounters>,
    receivers: Vec<CallReceiver>,
}

impl RaftCoreSyncServer {
    /// Serves the sync threads' shard calls and tracks leadership. Call it once on the Raft core.
    ///
    /// # Errors
    /// The open-files limit is reached.
    pub fn serve(
        self,
        replica: Rc<ReplicaHandle>,
        shard_client: ShardClient,
        members: Members,
    ) -> io::Result<()> {
        let (counts, session, election) = (self.counts, rand::random(), Cell::new(None));
        let leader = counts.problems.leader.clone();
        let refresh_term: Rc<dyn Fn()> = Rc::new(move || {
            // A leader without a quorum must stop syncing, because another leader may exist.
            let status = replica.raft_group().map(|group| group.status());
            let Some(status) = status.filter(|status| status.leader == Some(status.node)) else {
                return leader.set_term(None);
            };
            let current = election.get().filter(|(term, _)| *term == status.term);
            let (term, applied_at_election) =
                current.unwrap_or((status.term, status.last_log.unwrap_or(0)));
            election.set(Some((term, applied_at_election)));
            let (cluster, applied) = (status.cluster, status.applied.unwrap_or(0));
            leader.set_position(LogPosition { cluster, session, applied_at_election, applied });
            // A new leader first applies its log, or recent configs would look deleted or reverted.
            leader.set_term(
                (replica.tables.is_ready() && applied >= applied_at_election).then_some(term),
            );
        });
        for receiver in self.receivers {
            receiver.serve(shard_client.clone(), refresh_term.clone())?;
        }
        executor::spawn(async move {
            loop {
                refresh_term();
                for (name, message) in counts.problems.alerts() {
                    members.set_alert(name, message);
                }
                executor::sleep(TERM_POLL_INTERVAL).await;
            }
        })
        .detach();
        Ok(())
    }
}
