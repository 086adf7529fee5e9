//! State shared by the cores of a running node.

use crate::settings::Settings;
use crate::startup::consistency::HaltSignal;
use crate::startup::sites::Sites;
use nacre_api::http_api::NodeInfo;
use nacre_auth::{AuthPolicy, worker};
use nacre_control::context::SharedStates;
use nacre_control::timeline::writer::WriterThread;
use nacre_node::cluster::CoreLinks;
use nacre_node::cluster::limits::PROBE_INTERVAL;
use nacre_node::hooks::webhook::Webhooks;
use nacre_node::reactor::node::NodeState;
use nacre_node::telemetry::counter::Gauge;
use nacre_node::telemetry::expiry::Expiries;
use nacre_node::telemetry::health::{Readiness, ReadinessState};
use nacre_node::telemetry::metrics::Metrics;
use nacre_runtime::channels::CoreWaker;
use nacre_runtime::clock::Epoch;
use nacre_runtime::clock::redo::ReregistrationPeriod;
use nacre_runtime::process::stop::Stop;
use nacre_shards::config::table::Tables;
use nacre_transport::proxy_protocol::ProxyProtocol;
use nacre_transport::tls;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Barrier};
use std::time::Duration;

#[derive(Debug, Clone)]
pub(super) struct NodeContext {
    pub settings: Arc<Settings>,
    pub stop: Stop,
    pub metrics: Arc<Metrics>,
    pub readiness: Readiness,
    pub info: Arc<NodeInfo>,
    /// The states of the controllers.
    pub states: Arc<SharedStates>,
    pub node: Arc<NodeState>,
    pub epoch: Epoch,
    pub redo: ReregistrationPeriod,
    pub expiries: Arc<Expiries>,
    pub http_tls: Option<Arc<tls::TlsPort>>,
    pub http_proxy: Arc<ProxyProtocol>,
    pub barrier: Arc<StartupBarrier>,
    pub tables: Arc<Tables>,
    pub policy: Arc<AuthPolicy>,
    pub passwords: worker::JobSender,
    pub core_wakers: Arc<[Arc<CoreWaker>]>,
    pub webhooks: Arc<Webhooks>,
    pub halt: HaltSignal,
    pub core_links: CoreLinks,
    pub sites: Sites,
    /// Whether the previous run did not shut down cleanly.
    pub was_killed: bool,
}

impl NodeContext {
    pub fn set_ready(&self) {
        self.redo.begin();
        self.readiness.set_state(ReadinessState::Up);
    }

    /// Fails the node's health checks, and returns how long it keeps serving before it stops.
    pub fn announce_stop(&self, timeline: Option<&WriterThread>) -> Duration {
        self.readiness.announce_stop();
        timeline.inspect(|writer| writer.announce_stop());

        let delay_ms = self.settings.cluster.as_ref().map_or(0, |_| self.settings.stop_delay_ms);
        if delay_ms > 0 {
            tracing::info!(
                target: "nacre::start",
                delay_ms,
                "shutting down after a delay, in which load balancers notice that the node is not \
                 ready. A second Ctrl-C or SIGTERM stops the node immediately"
            );
        }

        // In a rolling restart, the previous node may have become ready since its last probe.
        let has_clients = self.metrics.gauge(Gauge::ClientWork) > 0;
        let awaits_probe = has_clients && self.readiness.stop_targets().are_incomplete;
        let probe_delay = if awaits_probe { 2 * PROBE_INTERVAL } else { Duration::ZERO };
        Duration::from_millis(delay_ms.into()).max(probe_delay)
    }
}

/// A barrier at which all cores wait twice during startup: they open their ports once every core
/// has been created, and serve once every port is open.
#[derive(Debug)]
pub(super) struct StartupBarrier {
    pub barrier: Barrier,
    pub failed: AtomicBool,
}

impl StartupBarrier {
    /// Blocks the thread until all cores arrive. Returns false if any core failed to start.
    pub fn wait(&self, succeeded: bool) -> bool {
        if !succeeded {
            self.failed.store(true, Ordering::SeqCst);
        }
        self.barrier.wait();
        !self.failed.load(Ordering::SeqCst)
    }
}
