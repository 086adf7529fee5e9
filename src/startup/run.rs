//! Runs a node: starts one thread for each core, waits, and stops them in order.

use crate::settings::Settings;
use crate::startup::budget::{self, BudgetMetrics};
use crate::startup::consistency::HaltSignal;
use crate::startup::core;
use crate::startup::data_key::{self, DataKey};
use crate::startup::durable;
use crate::startup::hooks::WebhookThreads;
use crate::startup::kubernetes::Kubernetes;
use crate::startup::prepare::PreparedNode;
use crate::startup::protocols::PortProtocols;
use crate::startup::saved_instances::REDO_WINDOW;
use crate::startup::serve::{CoreResources, run_core};
use crate::startup::shared::{NodeContext, StartupBarrier};
use crate::startup::sites::Sites;
use crate::startup::store_check::CheckedStore;
use crate::startup::token_key;
use crate::startup::{
    ai, backups, banner, clock_file, common_settings, passwords, ports, retention, secrets,
    timeline,
};
use nacre_admin::commands::socket;
use nacre_admin::run_console_operation;
use nacre_admin::table::all_routes;
use nacre_api::console::ConsoleFiles;
use nacre_api::http_api::extension::install_routes;
use nacre_api::http_api::{self, NodeInfo, Ports, consul};
use nacre_auth::bootstrap_token::BootstrapToken;
use nacre_auth::{AuthPolicy, worker};
use nacre_control::alerts::ServiceAvailability;
use nacre_control::context::SharedStates;
use nacre_control::health::HealthState;
use nacre_control::history_report::HistoryMonitor;
use nacre_control::timeline::state::Timeline;
use nacre_control::timeline::writer::WriterThread;
use nacre_messages::health::Check;
use nacre_node::cluster::CoreLinks;
use nacre_node::cluster::transfer::LeaderTransferSlot;
use nacre_node::problems::ProblemMetrics;
use nacre_node::rate_limit::RateLimits;
use nacre_node::reactor::node::NodeState;
use nacre_node::reactor::report;
use nacre_node::reactor::turn::StartupSender;
use nacre_node::telemetry::health::Readiness;
use nacre_node::telemetry::members::Members;
use nacre_node::telemetry::metrics::{self, ConfiguredLimits, Metrics};
use nacre_runtime::clock::Epoch;
use nacre_runtime::clock::redo::ReregistrationPeriod;
use nacre_runtime::executor;
use nacre_runtime::process::failure::{FatalError, exit};
use nacre_runtime::process::memory;
use nacre_runtime::process::signals::Signals;
use nacre_runtime::process::stop::{RunningCoreGuard, Stop, StopPhase, StopReason};
use nacre_shards::config::table::Tables;
use std::io;
use std::mem::take;
use std::net::{SocketAddr, TcpListener};
use std::os::unix::net::UnixListener;
use std::path::Path;
use std::sync::mpsc::{Receiver, RecvTimeoutError, sync_channel};
use std::sync::{Arc, Barrier};
use std::time::Duration;

const SIGNAL_POLL_INTERVAL: Duration = Duration::from_millis(50);

const CONSOLE_FILES: ConsoleFiles =
    ConsoleFiles { tag: nacre_console::TAG, pages: nacre_console::PAGES };

/// Runs the node until a stop was requested and all cores have ended.
///
/// # Errors
/// A core failed to start, or exited unexpectedly.
pub fn run(prepared: PreparedNode) -> Result<(), FatalError> {
    // The metrics and the cores need the routes.
    install_routes(all_routes(), ai::install(&prepared.settings));
    run_cores(prepared)
}

fn run_cores(prepared: PreparedNode) -> Result<(), FatalError> {
    let PreparedNode { settings, data, store, signals, ports: mut reserved } = prepared;
    let (settings, has_console) = (Arc::new(settings), !reserved.console.is_empty());
    let count = settings.cores.len();
    let (stop, ports) = create_channels(count)?;
    let tables = Arc::new(new_tables(&settings));
    let time = clock_file::start(&settings.data);
    let redo = ReregistrationPeriod::new(time.epoch, REDO_WINDOW);
    let limits = Arc::<RateLimits>::default();
    let members = Members::default();
    let key = data_key::open(&settings, &signals, &store, &members)?;
    let config = metrics_config(&settings, (&limits, &key), members);
    let (webhook, mut kubernetes) =
        start_integrations(&settings, &tables, (&redo, time.epoch), &config.members, &key)?;
    let policy = Arc::new(auth_policy(&settings, &key, time.epoch));
    let protocols = PortProtocols::new(&settings, &tables, &policy, time.epoch)?;
    let config = kubernetes.add_metrics(webhook.add_metrics(protocols.add_metrics(config)));
    let sites = Sites::new(&tables, &settings.data, key.file_cipher());
    let config = sites.add_metrics(config.with_source(ProblemMetrics::start(&tables)));
    let readiness = config.readiness.clone();
    let (metrics, core_links, states) = start_metrics(&settings, &tables, config)?;
    let passwords = start_auth_threads(&settings, &policy, &tables, time.epoch)?;
    let shared = NodeContext {
        info: Arc::new(new_node_info(&settings, Arc::clone(&metrics), &limits, &sites)),
        states,
        settings: Arc::clone(&settings),
        stop: stop.clone(),
        node: Arc::new(new_node_state(&settings, &protocols, &readiness).with_limits(limits)),
        readiness,
        metrics,
        http_proxy: protocols.http_proxy,
        http_tls: protocols.http_tls,
        expiries: protocols.expiries,
        epoch: time.epoch,
        redo,
        passwords,
        policy,
        core_wakers: ports.iter().map(|port| Arc::clone(port.core_waker())).collect(),
        barrier: Arc::new(StartupBarrier { barrier: Barrier::new(count), failed: false.into() }),
        tables,
        webhooks: webhook.queues.clone(),
        halt: HaltSignal::default(),
        core_links,
        sites,
        was_killed: data.was_killed(),
    };
    let timeline = timeline::start(&shared, &key)?;
    let (disk, secrets) = start_store(&shared, &store, &key).map_err(store_error)?;
    let (mut disk, mut peers) = (Some(disk), open_peer_listeners(&settings)?);
    let (mut socket, (started, starts)) = (open_admin_socket(&settings.data), sync_channel(count));
    let threads = ports.into_iter().enumerate().map(|(core, port)| {
        let is_last = core + 1 == count;
        let (disk, socket) = if is_last { (disk.take(), socket.take()) } else { (None, None) };
        // The console has few users, so one core is enough.
        let console = if core == 0 { take(&mut reserved.console) } else { Vec::new() };
        let peers = if is_last { take(&mut peers) } else { Vec::new() };
        let kubernetes = if is_last { take(&mut kubernetes) } else { Kubernetes::default() };
        let resources = CoreResources { core, port, disk, socket, console, peers, kubernetes };
        spawn_core(resources, &shared, stop.running_guard(), started.clone())
    });
    let threads = threads.collect::<Result<Vec<_>, _>>().map_err(spawn_error)?;
    drop(started);
    let announce = || banner::announce_ready(&shared, data.path(), has_console);
    let start_error = await_start(&shared, (&starts, &signals), announce);
    let reason = wait_for_stop(&shared, &signals, timeline.as_ref())?;
    let ended = join_cores(threads);
    stop_helpers(webhook, &settings.data);
    drop((secrets, timeline, time, key, reserved, data));
    shared.halt.fatal_error().or(start_error).map_or_else(|| exit_result(ended, reason), Err)
}

fn wait_for_stop(
    shared: &NodeContext,
    signals: &Signals,
    timeline: Option<&WriterThread>,
) -> Result<StopReason, FatalError> {
    shared.stop.supervise(signals, || shared.announce_stop(timeline)).map_err(signal_error)
}

fn stop_helpers(webhook: WebhookThreads, data: &Path) {
    webhook.stop();
    socket::remove_socket_file(data);
}

/// Starts the store's threads, and the one that reloads the database's password and other secrets.
fn start_store(
    shared: &NodeContext,
    store: &CheckedStore,
    key: &DataKey,
) -> io::Result<(durable::StoreThreads, secrets::SecretsThread)> {
    let secrets = secrets::start(shared, key.file_cipher())?;
    Ok((durable::start_store_threads(&shared.settings, store, key, &secrets.database)?, secrets))
}

fn auth_policy(settings: &Settings, key: &DataKey, epoch: Epoch) -> AuthPolicy {
    let saved_key = token_key::read_saved_key(&settings.data, &key.file_cipher());
    settings.auth.build_policy(saved_key, epoch)
}

fn signal_error(error: io::Error) -> FatalError {
    startup_error("failed to read signals", &error)
}

fn spawn_error(error: io::Error) -> FatalError {
    startup_error("failed to start a core's thread", &error)
}

/// Makes the node ready and calls `announce` once all cores have started, or else stops it.
fn await_start(
    shared: &NodeContext,
    (starts, signals): (&Receiver<Result<(), FatalError>>, &Signals),
    announce: impl FnOnce(),
) -> Option<FatalError> {
    let (up, start_error) = wait_for_cores(starts, signals, &shared.stop);
    if up == shared.settings.cores.len() && shared.stop.phase() == StopPhase::Running {
        shared.set_ready();
        announce();
        memory::release_program_pages();
    } else {
        shared.stop.request_phase(StopPhase::Now);
    }
    start_error
}

fn create_channels(cores: usize) -> Result<(Stop, Vec<core::ChannelPort>), FatalError> {
    let created = Stop::new(cores).and_then(|stop| Ok((stop, core::create_channels(cores)?)));
    created.map_err(|error| startup_error("cannot create an eventfd", &error))
}

fn new_tables(settings: &Settings) -> Tables {
    let controlled = settings.auth.ext_authz.as_ref().map_or(&[][..], |it| &it.namespaces);
    let budget = budget::create_budget(settings);
    let retention = retention::new_retention(settings, budget.limit());
    Tables::new(budget)
        .with_retention(retention)
        .with_function_mode(settings.function_mode)
        .with_controlled_namespaces(controlled)
}

fn start_metrics(
    settings: &Settings,
    tables: &Tables,
    config: metrics::MetricsConfig,
) -> Result<(Arc<Metrics>, CoreLinks, Arc<SharedStates>), FatalError> {
    common_settings::record(settings, &config.members);
    config.members.set_alert(Check::NacosConflicts, settings.conflict_alert.clone());
    let states = Arc::<SharedStates>::default();
    let config = config
        .with_source(states.get::<HealthState>())
        .with_source(states.get::<HistoryMonitor>())
        .with_source(states.get::<Timeline>())
        .with_source(states.get::<ServiceAvailability>());

    let readiness = config.readiness.clone();
    let config = backups::start(
        settings,
        &readiness,
        config.with_source(BudgetMetrics::new(tables.budget())),
    )?;
    let core_links = CoreLinks::new(settings.cores.len());
    let config = if settings.cluster.is_some() {
        config.with_source(core_links.metric_source())
    } else {
        config
    };
    Ok((Metrics::with_config(settings.cores.len(), config), core_links, states))
}

fn store_error(error: io::Error) -> FatalError {
    FatalError::new(exit::DATA, format!("failed to start the store: {error}"))
}

fn startup_error(what: &str, error: &dyn std::fmt::Display) -> FatalError {
    FatalError::new(exit::FAILED, format!("{what}: {error}"))
}

/// Starts the threads that talk to external systems: the webhook and the Kubernetes sync.
fn start_integrations(
    settings: &Settings,
    tables: &Arc<Tables>,
    (redo, epoch): (&ReregistrationPeriod, Epoch),
    members: &Members,
    key: &DataKey,
) -> Result<(WebhookThreads, Kubernetes), FatalError> {
    let failed = |error: io::Error| {
        FatalError::new(exit::FAILED, format!("failed to start a thread: {error}"))
    };
    let webhook =
        WebhookThreads::start(settings, members, epoch, &key.file_cipher()).map_err(failed)?;
    let kubernetes = Kubernetes::start(settings, tables, redo, epoch).map_err(failed)?;
    Ok((webhook, kubernetes))
}

fn exit_result(ended: Result<(), String>, reason: StopReason) -> Result<(), FatalError> {
    match (ended, reason) {
        (Ok(()), StopReason::Requested) => Ok(()),
        (Ok(()), _) => Err(FatalError::new(exit::FAILED, "a core exited unexpectedly")),
        (Err(error), _) => Err(FatalError::new(exit::FAILED, format!("a core failed: {error}"))),
    }
}

fn open_peer_listeners(settings: &Settings) -> Result<Vec<TcpListener>, FatalError> {
    ports::PEER.open_listeners(settings.cluster.as_ref().map_or(&[], |cluster| &cluster.listen))
}

fn new_node_state(
    settings: &Settings,
    protocols: &PortProtocols,
    readiness: &Readiness,
) -> NodeState {
    let own_ip = settings.grpc.first().map_or("127.0.0.1".into(), |at| at.ip().to_string());
    let connections_max = u64::from(settings.grpc_connections_max);
    NodeState::new(settings.cores.len() as u16, &own_ip, connections_max, settings.grpc_reflection)
        .with_protocols(Arc::clone(&protocols.grpc_proxy), protocols.grpc_tls.clone())
        .with_readiness(readiness.clone())
}

fn metrics_config(
    settings: &Settings,
    (limits, key): (&Arc<RateLimits>, &DataKey),
    members: Members,
) -> metrics::MetricsConfig {
    let config = metrics::MetricsConfig {
        http2_reasons: report::http2_close_reasons(),
        engine: [
            settings.engine.kind.name().to_owned(),
            settings.engine.fallback_reason.clone().unwrap_or_default(),
        ],
        members,
        readiness: Readiness::new(),
        handshakes: Vec::new(),
        paths: http_api::installed_routes()
            .iter()
            .chain(consul::routes())
            .map(|row| row.path)
            .collect(),
        sources: Vec::new(),
        bounds: ConfiguredLimits {
            connections: u64::from(settings.grpc_connections_max),
            http_connections: u64::from(settings.http_connections_max),
            reserve_bytes: settings.reserve_bytes,
        },
    };
    key.add_metrics(ai::add_metrics(settings, config.with_source(limits.clone())))
}

fn start_auth_threads(
    settings: &Settings,
    policy: &Arc<AuthPolicy>,
    tables: &Arc<Tables>,
    epoch: Epoch,
) -> Result<worker::JobSender, FatalError> {
    passwords::start_threads(policy, tables, epoch, settings.cores.usable_cpus)
        .map_err(|error| startup_error("failed to start a password thread", &error))
}

/// Waits until all cores have started or one fails; returns how many started, and the error. A
/// signal during the wait requests a stop, because a node may wait for other members for hours.
fn wait_for_cores(
    starts: &Receiver<Result<(), FatalError>>,
    signals: &Signals,
    stop: &Stop,
) -> (usize, Option<FatalError>) {
    let mut up = 0;
    loop {
        match starts.recv_timeout(SIGNAL_POLL_INTERVAL) {
            Ok(Ok(())) => up += 1,
            Ok(Err(error)) => return (up, Some(error)),
            Err(RecvTimeoutError::Disconnected) => return (up, None),
            Err(RecvTimeoutError::Timeout) if signals.take_pending() => {
                stop.request_phase(StopPhase::Drain)
            }
            Err(RecvTimeoutError::Timeout) => {}
        }
    }
}

fn new_node_info(
    settings: &Settings,
    metrics: Arc<Metrics>,
    limits: &Arc<RateLimits>,
    sites: &Sites,
) -> NodeInfo {
    let port = |addresses: &[SocketAddr]| addresses.first().map_or(0, |at| at.port());
    NodeInfo {
        cores: settings.cores.len() as u16,
        context_path: settings.context_path.as_str().into(),
        ports: Ports { http: port(&settings.http), grpc: port(&settings.grpc) },
        settings: settings.http_api.clone(),
        bootstrap_token: BootstrapToken::load_or_generate(&settings.data),
        readiness: metrics.config().readiness.clone(),
        members: metrics.config().members.clone(),
        transfers: LeaderTransferSlot::default(),
        metrics,
        console: settings.serves_console_pages.then_some(CONSOLE_FILES),
        config: settings.shard.config.clone(),
        plugins: Arc::new(settings.plugins.clone()),
        limits: Arc::clone(limits),
        cluster_id: Arc::default(),
        config_console: run_console_operation,
        has_sites: sites.replication().is_some(),
        database: settings.database.as_ref().map(|database| database.targets[0].platform.name()),
    }
}

type Thread = executor::Thread<io::Result<()>>;

fn spawn_core(
    resources: CoreResources,
    shared: &NodeContext,
    running: RunningCoreGuard,
    started: StartupSender,
) -> io::Result<Thread> {
    let (placement, shared) = (&shared.settings.cores, shared.clone());
    placement.spawn(resources.core, move || async move {
        // The `running` guard is dropped when the core ends, even if its executor fails to start.
        let _running = running;
        Box::pin(run_core(resources, shared, started)).await
    })
}

fn join_cores(threads: Vec<Thread>) -> Result<(), String> {
    let mut ended = Ok(());
    for thread in threads {
        match thread.join() {
            Ok(Ok(())) => {}
            Ok(Err(error)) => ended = Err(error.to_string()),
            Err(error) => ended = Err(error.to_string()),
        }
    }
    ended
}

/// Opens the admin socket. A failure is only logged, because the node can still serve clients.
fn open_admin_socket(data: &Path) -> Option<UnixListener> {
    let opened = socket::open(data);
    opened
        .inspect_err(|error| {
            let file = data.join(socket::FILE);
            let shown = file.display();
            tracing::warn!(target: "nacre::boot::run", path = %shown, %error, "failed to open the admin socket");
        })
        .ok()
}
