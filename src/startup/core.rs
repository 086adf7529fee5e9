//! Creates a core's I/O engine, shard and event loop, on that core's thread.

use crate::settings::Settings;
use nacre_auth::{AuthPolicy, Authenticator, worker};
use nacre_node::probe::Prober;
use nacre_node::reactor::core_state::{CoreHandles, CoreState};
use nacre_node::reactor::datagram::DatagramSocket;
use nacre_node::reactor::deferred::DeferredCalls;
use nacre_node::reactor::limits::PUSH_BURST_MAX;
use nacre_node::reactor::locks::LockService;
use nacre_node::reactor::moderation::WakeModerator;
use nacre_node::reactor::node::NodeState;
use nacre_node::reactor::parker::Parker;
use nacre_node::reactor::read_barrier::ReadBarrier;
use nacre_node::reactor::replica::ReplicaHandle;
use nacre_node::reactor::report::MetricsReporter;
use nacre_node::reactor::shard_client::ShardClient;
use nacre_node::reactor::task_calls::TaskCalls;
use nacre_node::reactor::turn::Reactor;
use nacre_node::telemetry::health::Readiness;
use nacre_node::telemetry::metrics::CoreMetricsHandle as CoreMetrics;
use nacre_runtime::channels::{ChannelSizes, CoreWaker, Port, create_ports};
use nacre_runtime::clock::{Clock, Epoch};
use nacre_runtime::engine::{Engine, EngineConfig, EngineError, listen};
use nacre_runtime::process::stop::Stop;
use nacre_shards::config::table::Tables;
use nacre_shards::key::{Core, CoreMap, Home};
use nacre_shards::limits::QueueLimits;
use nacre_shards::message::{CoreReply, CoreRequest};
use nacre_shards::shard::Shard;
use nacre_transport::grpc;
use std::hash::{BuildHasher, RandomState};
use std::io;
use std::net::TcpListener;
use std::sync::Arc;
use std::time::Duration;

/// One core's end of the inter-core queues, before it is moved to the core's thread.
pub type ChannelPort = Port<CoreRequest, CoreReply>;

/// The spare connection slots that each core has beyond the node's connection limit.
const EXTRA_SLOTS: u32 = 64;

/// Creates the message queues between all cores. They must exist before any listener does.
pub fn create_channels(cores: usize) -> io::Result<Vec<ChannelPort>> {
    let limits = QueueLimits::for_cores(cores);
    let sizes = ChannelSizes {
        requests_max: limits.request_capacity(),
        replies_max: limits.reply_capacity(),
    };
    let core_wakers = (0..cores)
        .map(|_| Ok(Arc::new(CoreWaker::new(nacre_runtime::engine::event_fd()?))))
        .collect::<io::Result<Vec<_>>>()?;
    Ok(create_ports(&core_wakers, sizes))
}

pub struct CoreInputs {
    pub core: usize,
    pub tables: Arc<Tables>,
    pub port: ChannelPort,
    pub node: Arc<NodeState>,
    pub epoch: Epoch,
    pub metrics: CoreMetrics,
    pub readiness: Readiness,
    pub stop: Stop,
    pub policy: Arc<AuthPolicy>,
    pub passwords: worker::JobSender,
}

/// Creates a core's engine, shard and event loop, without listeners. Call it on that core's thread.
///
/// The reactor is boxed, because each move of it would leave more of the thread's stack resident.
pub fn create_reactor(parts: CoreInputs, settings: &Settings) -> Result<Box<Reactor>, EngineError> {
    let CoreInputs { core, tables, port, node, epoch, metrics, readiness, stop, .. } = parts;
    let CoreInputs { policy, passwords, .. } = parts;
    let core_waker = Arc::clone(port.core_waker());
    let mut engine = Engine::new(&engine_config(settings), &*core_waker)?;
    let shard_client = ShardClient::new(Arc::clone(&core_waker));
    let authenticator =
        Authenticator::new(policy, Arc::clone(&tables), passwords, Arc::clone(&core_waker), epoch);
    // A standalone node needs no read barrier: its reads are always linearizable.
    let read_barrier = settings.cluster.as_ref().map(|_| {
        let is_linearizable = settings.consistency.linearizable_reads;
        ReadBarrier::new(shard_client.clone(), metrics.clone(), readiness, is_linearizable)
    });
    let deferred = DeferredCalls::new(Arc::clone(&core_waker), read_barrier);
    let prober = Prober::new(Arc::clone(&core_waker), epoch);
    let task_calls = TaskCalls::new(Arc::clone(&core_waker));
    let replica = (core + 1 == usize::from(node.cores))
        .then(|| ReplicaHandle::new(core_waker.clone(), tables.clone()));
    let parker = Parker::new(core_waker, epoch, &mut engine)
        .map_err(|source| EngineError::Kernel { what: "wait on the wake-up descriptor", source })?;
    let core = Core(core as u16);
    let map = CoreMap { cores: node.cores };
    let seed = RandomState::new().hash_one(core);
    let shard = Shard::with_tables(core, map, settings.shard.clone(), seed, tables.clone())
        .with_revisions_above(epoch.revision_floor());
    let clock = Clock::new(epoch);
    let codec = grpc::Codec::new(settings.grpc_limits.clone());
    let capacity = vec![0; usize::from(node.cores)];
    let queue_limits = QueueLimits::for_cores(usize::from(node.cores));
    let mut core_state = CoreState::new(
        Home(core),
        shard,
        codec,
        CoreHandles { shard_client, authenticator, deferred, prober, task_calls },
        clock,
        metrics,
        node,
    );
    core_state.datagrams = settings.http.first().and_then(|at| DatagramSocket::bind(at.ip()).ok());
    core_state.moderator = WakeModerator::new(Duration::from_micros(settings.batch_us.into()));
    let drain_ms = u64::from(settings.drain_ms);
    let (epoch, metrics) = (core_state.clock.epoch(), core_state.metrics.clone());
    let locks = replica.clone().map(|replica| LockService::new(replica, epoch, metrics));
    let report = MetricsReporter::default();
    Ok(Box::new(Reactor {
        engine,
        core_state,
        port,
        queue_limits,
        parker,
        stop,
        drain_ms,
        reporter: report,
        capacity,
        push_budget: PUSH_BURST_MAX,
        stopping_since_ms: None,
        tables,
        replica,
        locks,
        started: None,
    }))
}

/// Applies `nacre.connection.incoming-cpu` to a core's gRPC listeners and to its `http` listeners.
pub fn set_incoming_cpu(
    reactor: &mut Reactor,
    http: &[TcpListener],
    settings: &Settings,
) -> io::Result<()> {
    if !(settings.uses_incoming_cpu && settings.cores.is_pinned) {
        return Ok(());
    }

    let cpu = settings.cores.cpus[usize::from(reactor.port.core().0)];
    http.iter().try_for_each(|listener| listen::set_incoming_cpu(listener, cpu))?;
    reactor.engine.set_incoming_cpu(cpu)
}

/// How often a busy core that does not nap polls its further rings.
const RING_POLL_INTERVAL: Duration = Duration::from_micros(900);

fn engine_config(settings: &Settings) -> EngineConfig {
    // The kernel distributes connections unevenly, by a hash. So each core has slots for the node's
    // whole limit plus a margin, and the node's limit is always reached first.
    let connections_max = settings.grpc_connections_max.saturating_add(EXTRA_SLOTS);
    let batch_delay = Duration::from_micros(settings.batch_us.into()).min(RING_POLL_INTERVAL);
    EngineConfig {
        kind: settings.engine.kind,
        connections_max,
        batch_delay,
        ..EngineConfig::default()
    }
}
