//! Runs one core: opens its ports, and starts its tasks.

use crate::startup::budget;
use crate::startup::cluster::{self, ConsoleHandler};
use crate::startup::consistency;
use crate::startup::core::{self, ChannelPort};
use crate::startup::dns::DnsSockets;
use crate::startup::durable::{self, StoreThreads};
use crate::startup::hooks;
use crate::startup::kubernetes::Kubernetes;
use crate::startup::retention;
use crate::startup::saved_instances::SavedInstances;
use crate::startup::shared::NodeContext;
use crate::startup::{
    ai, first_admin, listen, long_retentions, overload, passwords, rescue, shortages,
};
use futures_lite::future;
use nacre_admin::commands::handler::{self, AdminHandler};
use nacre_admin::commands::{remote, socket};
use nacre_admin::controllers::{attach, control};
use nacre_admin::node_queries::handle_node_query;
use nacre_api::http_api::{Api, consul};
use nacre_api::typed_api::{self, ListCache, ServiceFeeds, TypedApi};
use nacre_control::admin_channel::AdminChannel;
use nacre_control::alerts::watch_services;
use nacre_control::context::Context;
use nacre_control::health::monitor::monitor_health;
use nacre_control::node_checks::NodeChecks;
use nacre_control::rollout::controller::drive_rollouts;
use nacre_control::timeline::collector::record_timeline;
use nacre_control::{history_limits, verified_passwords};
use nacre_node::reactor::core_query::CoreQuery;
use nacre_node::reactor::locks::LockService;
use nacre_node::reactor::replica::ReplicaHandle;
use nacre_node::reactor::shard_client::ShardClient;
use nacre_node::reactor::turn::{Reactor, StartupSender};
use nacre_node::telemetry::counter::{Counter, Gauge};
use nacre_node::telemetry::health::ReadinessState;
use nacre_node::telemetry::history;
use nacre_node::telemetry::metrics::CoreMetricsHandle;
use nacre_runtime::channels::CoreWaker;
use nacre_runtime::executor;
use nacre_runtime::process::failure::{FatalError, exit};
use nacre_runtime::process::stop::{Stop, StopPhase};
use nacre_shards::message::result::CallError;
use nacre_transport::http1::server::Server;
use std::io;
use std::net::{SocketAddr, TcpListener};
use std::os::unix::net::UnixListener;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

const GAUGE_INTERVAL: Duration = Duration::from_millis(100);
const IDLE_GAUGE_INTERVAL: Duration = Duration::from_secs(1);

pub(super) struct CoreResources {
    pub core: usize,
    pub port: ChannelPort,
    /// The storage threads. Only the core that runs Raft has them.
    pub disk: Option<StoreThreads>,
    /// The admin socket. Only the Raft core has it.
    pub socket: Option<UnixListener>,
    /// Listeners of the console's separate port. Only the first core has them.
    pub console: Vec<TcpListener>,
    /// Listeners for connections from other nodes. Only the Raft core has them.
    pub peers: Vec<TcpListener>,
    /// The Kubernetes sync, which runs only on the Raft core.
    pub kubernetes: Kubernetes,
}

pub(super) async fn run_core(
    resources: CoreResources,
    shared: NodeContext,
    started: StartupSender,
) -> io::Result<()> {
    let CoreResources { core, port, disk, socket, console, peers, kubernetes } = resources;
    let (mut reactor_state, listeners, dns_sockets) = match open_core_io(core, port, &shared) {
        Ok(opened) => opened,
        Err(error) => {
            let _ = started.send(Err(FatalError::new(exit::FAILED, error.clone())));
            return Err(io::Error::other(error));
        }
    };
    let (core_waker, state) = (reactor_state.core_waker(), &reactor_state.core_state);
    let shard_client = state.shard_client.clone();
    let api = create_api(&reactor_state, &shared, core);
    register_grpc_services(&reactor_state, &api, &shared, core);
    passwords::spawn_baseline_task(&state.authenticator, reactor_state.replica.as_ref());
    dns_sockets.serve(&reactor_state, &shared);
    shared.core_links.start(core, shard_client.clone());
    if let Some(datagrams) = &reactor_state.core_state.datagrams {
        executor::spawn(datagrams.ack_receiver_task(shard_client.clone())?).detach();
    }
    let (replica, peer_client) = (reactor_state.replica.clone(), shard_client);
    let raft_core = replica.clone().zip(reactor_state.locks.clone());
    if let (Some(socket), Some(raft_core)) = (socket, raft_core) {
        serve_admin_socket(socket, &shared, core, control(&api), raft_core, &kubernetes);
    }
    spawn_lock_monitor(&reactor_state, &shared);
    let server = Server::with_connection_limit(shared.settings.http_connections_max as usize)
        .with_protocols(Arc::clone(&shared.http_proxy), shared.http_tls.clone());
    if core == 0 {
        start_node_tasks(&shared, &api);
    }
    if let Some(replica) = &replica {
        if !shared.webhooks.0.is_empty() {
            replica.set_webhook(Arc::clone(&shared.webhooks));
        }
        kubernetes.serve(replica, &peer_client, &shared.info.members)?;
    }
    reactor_state.started = Some(started.clone());
    let reactor = reactor_state.spawn();
    spawn_background_tasks(&server, &api, &shared, core, core_waker);
    let mut serving = Vec::new();
    for (listener, api) in pair_listeners_with_apis(&api, &shared, listeners, console) {
        let (server, stop) = (server.clone(), shared.stop.clone());
        serving.push(executor::spawn(serve_http(server, listener, api, stop, core)));
    }
    if let (Some(disk), Some(replica)) = (disk, &replica)
        && let Err(error) = open_store(disk, (peers, peer_client, api), &shared, replica).await
    {
        let _ = started.send(Err(error));
    }
    drop(started);
    for task in serving {
        task.await;
    }
    reactor.await;

    // The shard no longer responds, so a further request on an open connection would hang.
    let close_http = future::or(server.close(), wait_for_forced_stop(&shared.stop));
    let stop_raft = async {
        if let Some(replica) = &replica {
            durable::stop_raft_group(replica, &shared.settings).await;
        }
    };
    future::zip(close_http, stop_raft).await;
    Ok(())
}

/// Creates a core's HTTP API, with the context of the controllers.
fn create_api(reactor: &Reactor, shared: &NodeContext, core: usize) -> Api {
    let state = &reactor.core_state;
    let info = &shared.info;
    let cx = Context {
        tables: Arc::clone(&shared.tables),
        shard_client: state.shard_client.clone(),
        core_query: CoreQuery::new(state.shard_client.clone(), info.cores),
        authenticator: state.authenticator.clone(),
        members: info.members.clone(),
        readiness: info.readiness.clone(),
        metrics: shared.metrics.handle(core),
        epoch: shared.epoch,
        plugins: Arc::clone(&info.plugins),
        cluster_id: Arc::clone(&info.cluster_id),
        sites: shared.sites.replication(),
        checks: None,
        states: Arc::clone(&shared.states),
    };

    let clients = (state.shard_client.clone(), state.authenticator.clone());
    let metrics = shared.metrics.handle(core);
    let api =
        Api::new(Arc::clone(info), Arc::clone(&shared.tables), clients, metrics, shared.epoch)
            .with_read_barrier(state.deferred.read_barrier());
    attach(api, cx)
}

fn register_grpc_services(reactor: &Reactor, api: &Api, shared: &NodeContext, core: usize) {
    register_typed_api(reactor, shared);
    ai::serve_grpc(reactor, api);
    #[cfg(feature = "xds")]
    register_xds(reactor, shared, core);
    shared.sites.serve(reactor, control(api), shared, core);
}

/// On the Raft core: drives staged rollouts and sends service alerts while this node is the leader.
fn spawn_leader_tasks(cx: &Context, shared: &NodeContext, replica: Rc<ReplicaHandle>) {
    let leader_term =
        move || replica.raft_group()?.leader_term().filter(|_| replica.tables.is_ready());
    let webhooks = shared.webhooks.clone();
    executor::spawn(watch_services(cx.clone())).detach();
    let timeline =
        record_timeline(cx.clone(), webhooks, shared.was_killed, Box::new(leader_term.clone()));
    executor::spawn(timeline).detach();
    executor::spawn(drive_rollouts(cx.clone(), Box::new(leader_term))).detach();
}

/// On the Raft core, starts the tasks that keep the config history within its limits.
fn spawn_history_tasks(cx: Context, shared: &NodeContext, replica: Rc<ReplicaHandle>) {
    let config = &shared.info.config;
    if retention::prunes_history(&shared.settings) {
        let task =
            history_limits::delete_expired(cx.clone(), replica.clone(), config.retention_days);
        executor::spawn(task).detach();
    }
    executor::spawn(history_limits::trim(cx, replica, config.clone())).detach();
}

/// On the Raft core, starts the task that reports locks left blocked by a restore from backup.
fn spawn_lock_monitor(reactor: &Reactor, shared: &NodeContext) {
    if let Some(locks) = reactor.locks.clone() {
        executor::spawn(locks.monitor_blocked_locks(shared.info.members.clone())).detach();
    }
}

/// Pairs each listener with its API. `listeners` has the main port first, then the registry port.
fn pair_listeners_with_apis(
    api: &Api,
    shared: &NodeContext,
    listeners: Vec<TcpListener>,
    console: Vec<TcpListener>,
) -> Vec<(TcpListener, Api)> {
    let main = std::iter::repeat_n(api.clone(), shared.settings.http.len());
    let apis = main.chain(std::iter::repeat_with(|| api.for_registry_port()));
    let console_api = shared.settings.console.as_ref().map(|it| api.for_console(&it.context_path));
    let console_listeners = console.into_iter().zip(console_api.into_iter().cycle());
    listeners.into_iter().zip(apis).chain(console_listeners).collect()
}

fn spawn_background_tasks(
    server: &Server,
    api: &Api,
    shared: &NodeContext,
    core: usize,
    core_waker: Arc<CoreWaker>,
) {
    static DRAIN_LOGGED: std::sync::OnceLock<()> = std::sync::OnceLock::new();
    let metrics = shared.metrics.handle(core);
    let deadlines = server.clone();
    executor::spawn(async move { deadlines.enforce_deadlines().await }).detach();
    let (gauge_server, gauge_api) = (server.clone(), api.clone());
    executor::spawn(async move { update_gauges(&gauge_server, &gauge_api, &metrics).await })
        .detach();
    let (stop, readiness) = (shared.stop.clone(), shared.readiness.clone());
    let (node, timeout_ms) = (Arc::clone(&shared.node), shared.settings.drain_ms);
    executor::spawn(async move {
        if stop.wait_for_request(core).await.is_ok() {
            readiness.set_state(ReadinessState::Stopping);
            let clients = node.connections();
            core_waker.wake();
            // Whichever core comes first logs this, since an idle core may exit before it could.
            if clients > 0 && stop.phase() == StopPhase::Drain && DRAIN_LOGGED.set(()).is_ok() {
                tracing::info!(
                    target: "nacre::start",
                    clients,
                    timeout_ms,
                    "shutting down; waiting for clients to disconnect. A second Ctrl-C or SIGTERM \
                     stops the node immediately"
                );
            }
        }
    })
    .detach();
}

/// In a cluster, calls `shed` to close this core's streams while instance lists are incomplete.
fn close_streams_while_incomplete(shared: &NodeContext, shed: impl Fn(CallError) + 'static) {
    if shared.settings.cluster.is_some() {
        executor::spawn(shared.readiness.clone().shed_streams_while_incomplete(shed)).detach();
    }
}

fn register_typed_api(reactor: &Reactor, shared: &NodeContext) {
    let typed = TypedApi {
        shard_client: reactor.core_state.shard_client.clone(),
        authenticator: reactor.core_state.authenticator.clone(),
        tables: Arc::clone(&shared.tables),
        config_settings: shared.info.config.clone(),
        plugins: Arc::clone(&shared.info.plugins),
        limits: Arc::clone(&shared.info.limits),
        readiness: shared.readiness.clone(),
        read_barrier: reactor.core_state.deferred.read_barrier(),
        lists: ListCache::default(),
        feeds: ServiceFeeds::new(reactor.core_state.shard_client.clone()),
        metrics: reactor.core_state.metrics.clone(),
        epoch: shared.epoch,
        redo_window: shared.redo.clone(),
        cores: shared.settings.cores.len() as u16,
        cluster_id: Arc::clone(&shared.info.cluster_id),
    };
    let feeds = typed.feeds.clone();
    close_streams_while_incomplete(shared, move |error| feeds.fail_all_streams(&error));
    reactor.core_state.task_calls.add_handler(typed_api::FIRST_METHOD_ID, Rc::new(typed));
}

/// Registers the xDS service on this core, for proxies, proxyless gRPC clients and istiod.
#[cfg(feature = "xds")]
fn register_xds(reactor: &Reactor, shared: &NodeContext, core: usize) {
    if !shared.settings.serves(nacre_shards::config::function_mode::Module::Naming) {
        return;
    }
    let xds = &shared.settings.xds;
    let parts = nacre_xds::XdsParams {
        anonymous: nacre_xds::AnonymousAccess::new(&xds.networks, &xds.namespaces),
        shard_client: reactor.core_state.shard_client.clone(),
        authenticator: reactor.core_state.authenticator.clone(),
        tables: Arc::clone(&shared.tables),
        cores: shared.settings.cores.len() as u16,
        domain: &xds.domain,
        entry_options: nacre_xds::EntryOptions {
            keeps_host_case: xds.keeps_host_case,
            declares_http: xds.declares_http,
        },
        metrics: shared.metrics.handle(core),
        reregistration: shared.redo.clone(),
        readiness: shared.readiness.clone(),
        epoch: shared.epoch,
    };
    let xds = nacre_xds::XdsServer::new(parts);
    reactor.core_state.task_calls.add_handler(nacre_xds::FIRST_METHOD_ID, xds.clone());
    if shared.settings.cluster.is_some() {
        executor::spawn(xds.clone().wake_on_isolation_change()).detach();
    }
    close_streams_while_incomplete(shared, move |_| xds.wake_streams());
}

/// Starts the tasks that run on only one core of the node.
fn start_node_tasks(shared: &NodeContext, api: &Api) {
    executor::spawn(consul::remove_dead_instances(api.clone())).detach();
    let (budget, members) = (shared.tables.budget().clone(), shared.info.members.clone());
    executor::spawn(budget::monitor_budget(budget, shared.node.clone(), members)).detach();
    let members = shared.info.members.clone();
    executor::spawn(shortages::monitor_shortages(shared.metrics.handle(0), members)).detach();
    executor::spawn(overload::monitor_overload(shared.info.members.clone())).detach();
    let (metrics, members) = (Arc::clone(&shared.metrics), shared.info.members.clone());
    executor::spawn(long_retentions::monitor_retentions(metrics, members)).detach();
    executor::spawn(history::sample_periodically(Arc::clone(&shared.metrics), shared.epoch))
        .detach();
    hooks::watch_rate_limit_rules(
        &shared.settings,
        &shared.info.limits,
        shared.info.members.clone(),
    );
    let tls = &shared.settings.tls;
    for (certificates, port) in [(&tls.grpc, &shared.node.tls), (&tls.http, &shared.http_tls)] {
        if let (Some(certificates), Some(port)) = (certificates, port) {
            executor::spawn(
                certificates
                    .clone()
                    .reload_on_change(Arc::clone(port), shared.info.members.clone()),
            )
            .detach();
        }
    }
}

async fn serve_http(server: Server, listener: TcpListener, api: Api, stop: Stop, core: usize) {
    let stopped = Box::pin(async move { drop(stop.wait_for_request(core).await) });
    if let Err(error) = api.listen(server, listener, stopped).await {
        tracing::error!(target: "nacre::boot::run", core, %error, "failed to accept HTTP connections");
    }
}

fn node_checks(
    shared: &NodeContext,
    replica: &Rc<ReplicaHandle>,
    shard_client: &ShardClient,
) -> NodeChecks {
    NodeChecks {
        readiness: shared.readiness.clone(),
        members: shared.info.members.clone(),
        auth: shared.policy.clone(),
        expiries: shared.expiries.clone(),
        replica: replica.clone(),
        cores: CoreQuery::new(shard_client.clone(), shared.info.cores),
        shard_client: shard_client.clone(),
        webhooks: shared.webhooks.clone(),
        history: shared.states.get(),
    }
}

fn serve_admin_socket(
    socket: UnixListener,
    shared: &NodeContext,
    core: usize,
    cx: &Context,
    (replica, locks): (Rc<ReplicaHandle>, Rc<LockService>),
    kubernetes: &Kubernetes,
) {
    let settings = &shared.settings;
    let configured = handler::StatusSettings {
        data: settings.data.clone(),
        http: settings.http.clone(),
        grpc: settings.grpc.clone(),
        engine: settings.engine.kind.name(),
        engine_reason: settings.engine.fallback_reason.clone(),
        max_cluster_version: settings.consistency.max_version,
        auth: shared.policy.clone(),
        expiries: Arc::clone(&shared.expiries),
        known_passwords: shared.policy.known_passwords.clone(),
        http_connections_max: u64::from(settings.http_connections_max)
            * settings.cores.len() as u64,
        reserve_bytes: settings.reserve_bytes,
    };
    let parts = handler::AdminContext {
        settings: configured,
        checks: node_checks(shared, &replica, &cx.shard_client),
        control: cx.clone(),
        health: shared.states.get(),
        readiness: shared.readiness.clone(),
        members: shared.info.members.clone(),
        metrics: Arc::clone(&shared.metrics),
        core_metrics: shared.metrics.handle(core),
        node: Arc::clone(&shared.node),
        shard_client: cx.shard_client.clone(),
        replica,
        locks,
        confirm_deletions: kubernetes.deletion_confirmation(),
        sites: shared.sites.replication(),
    };
    let Ok(handler) = AdminHandler::new(parts) else { return };

    executor::spawn(rescue::keep_admin_socket(handler.clone())).detach();

    let calls = shared.states.get::<AdminChannel>().open();
    let remote_handler = handler.clone();
    let stop = shared.stop.clone();
    executor::spawn(async move {
        remote::serve(calls, remote_handler, stop.wait_for_request(core)).await;
    })
    .detach();

    let stop = shared.stop.clone();
    executor::spawn(async move {
        socket::serve(socket, handler, stop.wait_for_request(core)).await;
    })
    .detach();
}

fn cluster_context(shared: &NodeContext, shard_client: ShardClient) -> cluster::ClusterContext {
    cluster::ClusterContext {
        epoch: shared.epoch,
        halt: shared.halt.clone(),
        stop: shared.stop.clone(),
        readiness: shared.readiness.clone(),
        members: shared.info.members.clone(),
        transfers: shared.info.transfers.clone(),
        metrics: shared.metrics.clone(),
        tables: shared.tables.clone(),
        shard_client,
        cores: shared.settings.cores.len() as u16,
        core_links: shared.core_links.clone(),
        stop_delay: Duration::from_millis(shared.settings.stop_delay_ms.into()),
        drain_timeout: Duration::from_millis(shared.settings.drain_ms.into()),
    }
}

/// Replays the log while the cores report "starting", then starts the store's maintenance tasks.
async fn open_store(
    disk: StoreThreads,
    (peers, shard_client, api): (Vec<TcpListener>, ShardClient, Api),
    shared: &NodeContext,
    replica: &Rc<ReplicaHandle>,
) -> Result<(), FatalError> {
    let cores = shared.settings.cores.len() as u16;
    let (data, cipher) = (&shared.settings.data, disk.cipher.clone());
    let core = shared.settings.cores.len() - 1;
    let metrics = shared.metrics.handle(core);
    let saved_instances =
        SavedInstances::new(data, cipher, &shard_client, &shared.tables, metrics, cores);
    let cx = monitor_health(control(&api).clone(), node_checks(shared, replica, &shard_client));
    let tasks_cx = cx.clone();
    let it = shared.settings.cluster.as_ref();
    let node = cluster_context(shared, shard_client);
    spawn_leader_tasks(&cx, shared, replica.clone());
    let console: ConsoleHandler =
        Rc::new(move |request| handle_node_query(api.clone(), cx.clone(), request));
    let cluster = it.map(|it| cluster::Node::new(it, node, peers, console)).transpose();
    let cluster = cluster.map_err(|error| FatalError::new(exit::MACHINE, error.to_string()))?;
    if let Some(local_node) = cluster.as_ref().map(|node| node.local_node.clone()) {
        replica.set_version_listener(move |version| local_node.cluster_version.set(version));
    }
    let others = (cluster, saved_instances, &shared.stop);
    let (stop, it) = (shared.stop.clone(), replica.clone());
    executor::spawn(async move {
        if stop.wait_for_request(core).await.is_ok()
            && let Some(database) = it.database()
        {
            database.stop();
        }
    })
    .detach();
    executor::spawn(shared.halt.clone().watch(replica.clone(), shared.stop.clone())).detach();
    let mirrors = shared.sites.wait_for_mirrors(shared);
    let opened =
        durable::open_raft_group(disk, &shared.settings, &shared.policy, replica, others, mirrors);
    opened.await.map_err(|store_error| FatalError::new(exit::DATA, store_error.message()))?;
    if !shared.tables.is_ready() {
        // The node was stopped before it found the other members.
        return Ok(());
    }
    let health =
        (shared.readiness.clone(), shared.info.members.clone(), shared.metrics.handle(core));
    consistency::start(replica, &shared.settings, health)?;
    if let Some(group) = replica.raft_group() {
        shared.info.cluster_id.get_or_init(|| nacre_reconcile::ClusterId(group.identity().cluster));
    }
    // Wake the cores, so that each opens its gRPC port.
    shared.core_wakers.iter().for_each(|core_waker| core_waker.wake());
    if shared.settings.cluster.is_some() {
        executor::spawn(verified_passwords::learn_from_peers(tasks_cx.clone())).detach();
        executor::spawn(verified_passwords::share_with_peers(tasks_cx.clone())).detach();
    }
    spawn_history_tasks(tasks_cx, shared, replica.clone());
    first_admin::start(shared, replica).await;
    Ok(())
}

/// Creates the core's reactor, binds its gRPC ports, and opens its HTTP and DNS sockets. Enters the
/// startup barrier twice even after an error, because the other cores would block otherwise.
fn open_core_io(
    core: usize,
    port: ChannelPort,
    shared: &NodeContext,
) -> Result<(Box<Reactor>, Vec<TcpListener>, DnsSockets), String> {
    let parts = core::CoreInputs {
        core,
        tables: Arc::clone(&shared.tables),
        port,
        node: Arc::clone(&shared.node),
        epoch: shared.epoch,
        metrics: shared.metrics.handle(core),
        readiness: shared.readiness.clone(),
        stop: shared.stop.clone(),
        policy: Arc::clone(&shared.policy),
        passwords: shared.passwords.clone(),
    };
    let created = core::create_reactor(parts, &shared.settings).map_err(|error| error.to_string());
    let all_created = shared.barrier.wait(created.is_ok());
    let opened = created.and_then(|mut reactor| {
        if !all_created {
            return Err("another core failed to start".to_owned());
        }
        reactor.engine.bind(&shared.settings.grpc_addrs()).map_err(|error| error.to_string())?;
        let listen = |address: &SocketAddr| {
            listen::open_listener(*address)
                .map_err(|error| format!("cannot listen on {address}: {error}"))
        };
        let addresses = shared.settings.http.iter().chain(shared.settings.ai_registry_addresses());
        let listeners: Vec<_> = addresses.map(listen).collect::<Result<_, _>>()?;
        core::set_incoming_cpu(&mut reactor, &listeners, &shared.settings)
            .map_err(|error| format!("cannot apply nacre.connection.incoming-cpu: {error}"))?;
        Ok((reactor, listeners, DnsSockets::open(&shared.settings)?))
    });
    let all_open = shared.barrier.wait(opened.is_ok());
    opened.and_then(
        |created| if all_open { Ok(created) } else { Err("another core failed".to_owned()) },
    )
}

async fn wait_for_forced_stop(stop: &Stop) {
    while stop.phase() != StopPhase::Now {
        executor::tick(GAUGE_INTERVAL).await;
    }
}

async fn update_gauges(server: &Server, api: &Api, metrics: &CoreMetricsHandle) {
    loop {
        // Without connections, the values can wait for the wake-up that all periodic tasks share.
        let active = async {
            server.wait_until_in_use().await;
            executor::tick(GAUGE_INTERVAL).await;
        };
        future::or(active, executor::tick(IDLE_GAUGE_INTERVAL)).await;

        let counters = server.counters();
        for (counter, cell) in [
            (Counter::HttpAccepted, &counters.accepted),
            (Counter::HttpRefused, &counters.refused),
            (Counter::HttpSlowHead, &counters.slow_heads),
            (Counter::HttpSlowAnswer, &counters.slow_responses),
            (Counter::HttpIdle, &counters.idle_closed),
            (Counter::HttpHeadBytes, &counters.heads_rejected),
            (Counter::HttpBroken, &counters.protocol_errors),
            (Counter::HttpAcceptErrors, &counters.accept_errors),
            (Counter::HttpRequests, &counters.requests),
            (Counter::HttpSuccess, &counters.status_2xx),
            (Counter::HttpRefusals, &counters.status_4xx),
            (Counter::HttpFailures, &counters.status_5xx),
        ] {
            metrics.set_counter(counter, cell.get());
        }
        metrics.set_gauge(Gauge::HttpConnections, server.connection_count() as u64);
        metrics.set_gauge(Gauge::HttpHeadsHeld, server.unfinished_head_bytes() as u64);
        metrics.set_gauge(Gauge::HttpBodiesHeld, api.buffered_body_bytes() as u64);
        metrics.set_gauge(Gauge::ConfigExports, api.active_export_count() as u64);
    }
}
