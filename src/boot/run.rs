//! Runs a node: starts one pinned thread for each core, waits, and stops them in order.

use crate::at_rest::Texts;
use crate::auth::first::FirstToken;
use crate::auth::{Policy, worker};
use crate::boot::budget::{self, BudgetMetrics};
use crate::boot::certificates::Certificates;
use crate::boot::cluster::{self, Answering};
use crate::boot::consistency::{self, Halt};
use crate::boot::core::{self, MeshPort};
use crate::boot::durable::{self, Stores};
use crate::boot::kubernetes::Kubernetes;
use crate::boot::plugins::{self, Webhook};
use crate::boot::remembered::{REDO, Remembered};
use crate::boot::settings::Settings;
use crate::boot::start::Ready;
use crate::boot::token_key::{self, KeyFiles};
use crate::boot::vault::{self, OpenVault};
use crate::boot::{backups, clock_file, listen, passwords, version};
use crate::clock::Epoch;
use crate::clock::redo::Redo;
use crate::cluster::transfer::TransferSlot;
use crate::dns::{self, Dns};
use crate::executor;
use crate::http_api::{self, Api, Facts, Ports, Switches, ops};
use crate::http1::server::Server;
use crate::http1::{Ends, Request};
use crate::kubernetes::CoreSide;
use crate::local_admin::handler::{self, AdminHandler};
use crate::local_admin::socket;
use crate::mesh::CoreWaker;
use crate::plugins::limits::Limits;
use crate::plugins::webhook::Queue;
use crate::process::cores::spawn_core;
use crate::process::failure::{Failure, exit};
use crate::process::memory;
use crate::process::signals::Signals;
use crate::process::stop::{Ending, Phase, RunningCore, Stop};
use crate::reactor::node::Node;
use crate::reactor::replica::Durable;
use crate::reactor::report;
use crate::reactor::shard_client::ShardClient;
use crate::reactor::turn::{Started, Turn};
use crate::telemetry::counter::{Counter, Gauge};
use crate::telemetry::health::{Readiness, State};
use crate::telemetry::members::Members;
use crate::telemetry::metrics::{self, Bounds, Core, Metrics};
use crate::tls;
use crate::tls::handshakes::Handshakes;
use crate::typed_api::{self, Feeds, Lists, TypedApi};
use crate::xds::{self, Xds};
use futures_lite::future;
use nacre_shards::config::table::Tables;
use std::io;
use std::net::{SocketAddr, TcpListener};
use std::os::unix::net::UnixListener;
use std::path::Path;
use std::rc::Rc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, sync_channel};
use std::sync::{Arc, Barrier};
use std::time::Duration;

/// Interval of updating a core's gauges.
const GAUGES_EVERY: Duration = Duration::from_millis(100);

/// Interval of looking for signals while the cores start.
const SIGNALS_EVERY: Duration = Duration::from_millis(50);

/// Interval of checking whether the first administrator exists.
const FIRST_LOOK_EVERY: Duration = Duration::from_millis(200);

/// Shared by all cores.
#[derive(Debug, Clone)]
struct Shared {
    settings: Arc<Settings>,
    stop: Stop,
    metrics: Arc<Metrics>,
    readiness: Readiness,
    facts: Arc<Facts>,
    node: Arc<Node>,
    epoch: Epoch,
    redo: Redo,
    /// TLS of the HTTP ports.
    http_tls: Option<Arc<tls::Port>>,
    gate: Arc<Gate>,
    tables: Arc<Tables>,
    policy: Arc<Policy>,
    passwords: worker::Counter,
    /// Of all cores.
    core_wakers: Arc<[Arc<CoreWaker>]>,
    webhook: Option<Arc<Queue>>,
    halt: Halt,
}

impl Shared {
    /// The node takes clients from now on.
    fn up(&self) {
        self.redo.begin();
        self.readiness.set(State::Up);
    }
}

/// A barrier that all cores pass twice at the start: they open their ports when every core was
/// created, and serve when every port is open.
#[derive(Debug)]
struct Gate {
    all: Barrier,
    failed: AtomicBool,
}

impl Gate {
    /// Waits for all cores. Returns false if one of them failed. Blocks the thread, which has
    /// nothing else to do yet.
    fn pass(&self, fine: bool) -> bool {
        if !fine {
            self.failed.store(true, Ordering::SeqCst);
        }
        self.all.wait();
        !self.failed.load(Ordering::SeqCst)
    }
}

/// Runs the node until a stop was requested and all cores have ended.
///
/// # Errors
/// A core could not start, or ended by itself.
pub fn run(ready: Ready) -> Result<(), Failure> {
    let Ready { settings, data, signals, mut console } = ready;
    durable::check_restore(&settings)?;
    let (settings, has_console) = (Arc::new(settings), !console.is_empty());
    let count = settings.cores.len();
    let stop = Stop::new(count).map_err(|error| failed("cannot create an eventfd", &error))?;
    let ports = core::mesh(count).map_err(|error| failed("cannot create an eventfd", &error))?;
    let tls = tls_ports(&settings)?;
    let tables = Arc::new(Tables::new(budget::create(&settings)));
    let time = clock_file::start(&settings.data);
    let (redo, limits) = (Redo::new(time.epoch, REDO), Arc::<Limits>::default());
    let vault = vault::open(&settings, &signals)?;
    let (webhook, mut kubernetes) = outside(&settings, &tables, (&redo, time.epoch), &vault)?;
    let shape = kubernetes.counted(webhook.counted(counted(&settings, &tls, (&limits, &vault))));
    let (readiness, shape) =
        (shape.readiness.clone(), shape.with(BudgetMetrics::new(tables.budget())));
    let metrics = Metrics::of(count, backups::start(&settings, &readiness, shape)?);
    let policy = Arc::new(settings.auth.policy(token_key::kept(&settings.data, &vault.texts())));
    let shared = Shared {
        facts: Arc::new(facts(&settings, readiness.clone(), Arc::clone(&metrics), &limits)),
        settings: Arc::clone(&settings),
        stop: stop.clone(),
        readiness: readiness.clone(),
        metrics,
        node: Arc::new(node(&settings).with_tls(tls[0].clone()).with_limits(limits)),
        http_tls: tls[1].clone(),
        epoch: time.epoch,
        redo,
        passwords: passwords(&settings, &policy, &tables, (time.epoch, vault.texts()))
            .map_err(|error| failed("failed to start the password thread", &error))?,
        policy,
        core_wakers: ports.iter().map(|port| Arc::clone(port.core_waker())).collect(),
        gate: Arc::new(Gate { all: Barrier::new(count), failed: AtomicBool::new(false) }),
        tables,
        webhook: webhook.queue(),
        halt: Halt::default(),
    };
    let disk = durable::start(&settings, &vault)
        .map_err(|error| Failure::new(exit::DATA, format!("failed to start the store: {error}")))?;
    let (mut disk, mut peers) = (Some(disk), peer_port(&settings)?);
    let (mut socket, (started, starts)) = (open_socket(&settings.data), sync_channel(count));
    let threads: Vec<_> = ports
        .into_iter()
        .enumerate()
        .map(|(core, port)| {
            let is_last = core + 1 == count;
            let (disk, socket) = if is_last { (disk.take(), socket.take()) } else { (None, None) };
            // The console has few users, so one core is enough.
            let console = if core == 0 { std::mem::take(&mut console) } else { Vec::new() };
            let peers = if is_last { std::mem::take(&mut peers) } else { Vec::new() };
            let kubernetes = kubernetes.core_side.take_if(|_| is_last);
            let seat = Seat { core, port, disk, socket, console, peers, kubernetes };
            spawn(seat, &shared, stop.running(), started.clone())
        })
        .collect::<Result<_, _>>()
        .map_err(|error| failed("failed to start a core's thread", &error))?;
    drop(started);
    let (up, why) = first_words(&starts, &signals, &stop);
    if up == count && stop.phase() == Phase::Running {
        shared.up();
        log_start(&settings, has_console);
        memory::give_back_program();
    } else {
        stop.ask(Phase::Now);
    }
    let ending = stop.watch(&signals).map_err(|error| failed("failed to read signals", &error))?;
    let ended = join(threads);
    webhook.stop();
    socket::close(&settings.data);
    drop((time, vault, data));
    shared.halt.failure().or(why).map_or_else(|| outcome(ended, ending), Err)
}

fn failed(what: &str, error: &dyn std::fmt::Display) -> Failure {
    Failure::new(exit::FAILED, format!("{what}: {error}"))
}

/// Starts the threads that talk to what is outside.
fn outside(
    settings: &Settings,
    tables: &Arc<Tables>,
    (redo, epoch): (&Redo, Epoch),
    vault: &OpenVault,
) -> Result<(Webhook, Kubernetes), Failure> {
    let failed =
        |error: io::Error| Failure::new(exit::FAILED, format!("failed to start a thread: {error}"));
    let webhook = Webhook::start(settings, epoch, vault.texts()).map_err(failed)?;
    let kubernetes = Kubernetes::start(settings, tables, redo, epoch).map_err(failed)?;
    Ok((webhook, kubernetes))
}

/// How a node that had started ended.
fn outcome(ended: Result<(), String>, ending: Ending) -> Result<(), Failure> {
    match (ended, ending) {
        (Ok(()), Ending::Asked) => Ok(()),
        (Ok(()), _) => Err(Failure::new(exit::FAILED, "a core exited unexpectedly")),
        (Err(error), _) => Err(Failure::new(exit::FAILED, format!("a core failed: {error}"))),
    }
}

/// What the gRPC port and the HTTP ports need for TLS; `None` for those that speak in the clear.
fn tls_ports(settings: &Settings) -> Result<[Option<Arc<tls::Port>>; 2], Failure> {
    let port = |name, certificates: &Option<Certificates>| {
        let Some(certificates) = certificates else { return Ok(None) };
        let config = certificates.read().and_then(|files| certificates.config(&files));
        let config = config.map_err(|why| Failure::new(exit::SETTINGS, why))?;
        let plain_too = certificates.plain_too;
        Ok(Some(Arc::new(tls::Port::new(config, plain_too, Handshakes::new(name)))))
    };
    Ok([port("grpc", &settings.tls.grpc)?, port("http", &settings.tls.http)?])
}

/// Listens on the port for other nodes, if there are any.
fn peer_port(settings: &Settings) -> Result<Vec<TcpListener>, Failure> {
    let addresses = settings.cluster.iter().flat_map(|cluster| &cluster.listen);
    let listen = |address: &SocketAddr| {
        listen::take(*address, listen::RELEASE).map_err(|error| {
            let text = format!("cannot listen on the peer port {address}: {error}");
            Failure::new(exit::ADDRESS, text)
        })
    };
    addresses.map(listen).collect()
}

fn node(settings: &Settings) -> Node {
    let own_ip = settings.grpc.first().map_or("127.0.0.1".into(), |at| at.ip().to_string());
    let transport = &settings.transport;
    let connections_max = u64::from(transport.connections_max);
    Node::new(settings.cores.len() as u16, &own_ip, connections_max, transport.reflection)
}

/// Names and limits that the metrics need from other modules and from the settings.
fn counted(
    settings: &Settings,
    tls: &[Option<Arc<tls::Port>>],
    (limits, vault): (&Arc<Limits>, &OpenVault),
) -> metrics::Shape {
    let shape = metrics::Shape {
        http2_reasons: report::http2_reasons(),
        engine: [
            settings.engine.kind.name().to_owned(),
            settings.engine.why.clone().unwrap_or_default(),
        ],
        members: Members::default(),
        readiness: Readiness::new(),
        handshakes: tls.iter().flatten().map(|port| port.handshakes.clone()).collect(),
        paths: http_api::rows().iter().map(|row| row.path).collect(),
        tallied: Vec::new(),
        bounds: Bounds {
            connections: u64::from(settings.transport.connections_max),
            http_connections: u64::from(settings.open.connections_max),
            reserve_bytes: settings.config.reserve_bytes,
        },
    };
    vault.counted(shape.with(limits.clone()))
}

/// Logs the line at the start: version, build, formats of the store, addresses, cores, engine, data
/// directory, settings file and authentication.
fn log_start(settings: &Settings, has_console: bool) {
    let console = settings.console.as_ref().filter(|_| has_console);
    tracing::info!(
        target: "nacre::start",
        version = env!("CARGO_PKG_VERSION"),
        build = version::BUILD,
        store = version::Formats.to_string(),
        http = %joined(&settings.http),
        grpc = %joined(&settings.grpc),
        console = %console.map_or("none".into(), |console| joined(&console.addresses)),
        dns = %settings.dns.as_ref().map_or("none".into(), |dns| joined(&dns.listen)),
        cores = ?settings.cores,
        engine = settings.engine.kind.name(),
        data = %settings.data.display(),
        config = %settings.file.as_ref().map_or("none".into(), |path| path.display().to_string()),
        auth = if settings.auth.clients { "on" } else { "off" },
        "nacre serves"
    );
}

fn joined(addresses: &[SocketAddr]) -> String {
    addresses.iter().map(SocketAddr::to_string).collect::<Vec<_>>().join(",")
}

/// Starts the thread for work that would block a core.
fn passwords(
    settings: &Settings,
    policy: &Arc<Policy>,
    tables: &Arc<Tables>,
    (epoch, texts): (Epoch, Texts),
) -> io::Result<worker::Counter> {
    let files = KeyFiles::new(settings, &policy.keys, tables, epoch, texts);
    passwords::start(files, policy, tables, epoch)
}

/// The number of cores that have started, or the first error. After an error the others are not
/// waited for. A signal meanwhile requests a stop: a node may wait for other members for hours.
fn first_words(
    starts: &Receiver<Result<(), Failure>>,
    signals: &Signals,
    stop: &Stop,
) -> (usize, Option<Failure>) {
    let mut up = 0;
    loop {
        match starts.recv_timeout(SIGNALS_EVERY) {
            Ok(Ok(())) => up += 1,
            Ok(Err(error)) => return (up, Some(error)),
            Err(RecvTimeoutError::Disconnected) => return (up, None),
            Err(RecvTimeoutError::Timeout) if signals.is_pending() => stop.ask(Phase::Drain),
            Err(RecvTimeoutError::Timeout) => {}
        }
    }
}

fn facts(
    settings: &Settings,
    readiness: Readiness,
    metrics: Arc<Metrics>,
    limits: &Arc<Limits>,
) -> Facts {
    let port = |addresses: &[SocketAddr]| addresses.first().map_or(0, |at| at.port());
    let open = &settings.open;
    let is_guarded = settings.auth.clients || settings.is_reachable();
    Facts {
        cores: settings.cores.len() as u16,
        context_path: settings.context_path.as_str().into(),
        ports: Ports { http: port(&settings.http), grpc: port(&settings.grpc) },
        switches: Switches { client: open.client, admin: open.admin, console: open.console },
        trusted_proxies: open.trusted_proxies.clone(),
        first: FirstToken::of(&settings.data),
        readiness,
        members: metrics.shape().members.clone(),
        transfers: TransferSlot::default(),
        metrics,
        discovery: open.discovery,
        pages: open.pages,
        hosts: (!is_guarded).then(|| open.hosts.clone()),
        troubles: http_api::Kept::default(),
        push_base: ops::PushBase::default(),
        config: core::config_rules(settings),
        plugins: Arc::new(settings.plugins.clone()),
        limits: Arc::clone(limits),
        cluster_id: std::sync::OnceLock::new(),
        has_database: settings.database.is_some(),
    }
}

type Thread = executor::Thread<io::Result<()>>;

/// What belongs to a single core.
struct Seat {
    core: usize,
    port: MeshPort,
    /// The storage threads, only for the Raft core.
    disk: Option<Stores>,
    /// The operators' socket, only for the Raft core.
    socket: Option<UnixListener>,
    /// Listeners of the console's own port, only for the first core.
    console: Vec<TcpListener>,
    /// Listeners of the port for other nodes, only for the Raft core.
    peers: Vec<TcpListener>,
    /// What threads for Kubernetes need, only for the Raft core.
    kubernetes: Option<CoreSide>,
}

fn spawn(
    seat: Seat,
    shared: &Shared,
    running: RunningCore,
    started: Started,
) -> io::Result<Thread> {
    let cpu = usize::from(shared.settings.cores[seat.core]);
    let shared = shared.clone();
    spawn_core(cpu, move || async move {
        // Dropped last, also if the executor cannot be created.
        let _running = running;
        serve(seat, shared, started).await
    })
}

fn join(threads: Vec<Thread>) -> Result<(), String> {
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

/// Runs one core.
async fn serve(seat: Seat, shared: Shared, started: Started) -> io::Result<()> {
    let Seat { core, port, disk, socket, console, peers, kubernetes } = seat;
    let (mut turn, listeners, of_dns) = match open_all(core, port, &shared) {
        Ok(made) => made,
        Err(error) => {
            let _ = started.send(Err(Failure::new(exit::FAILED, error.clone())));
            return Err(io::Error::other(error));
        }
    };
    let core_waker = turn.core_waker();
    let (shard_client, authenticator) =
        (turn.core_state.shard_client.clone(), turn.core_state.authenticator.clone());
    let counted = (shared.metrics.core(core), shared.epoch);
    let api = Api::new(
        Arc::clone(&shared.facts),
        Arc::clone(&shared.tables),
        (shard_client.clone(), authenticator),
        counted,
    )
    .with_read_barrier(turn.core_state.held.read_barrier());
    offer_typed_api(&turn, &shared);
    offer_xds(&turn, &shared, core);
    passwords::maintain_baselines(&turn.core_state.authenticator, turn.durable.as_ref());
    serve_dns(of_dns, &turn, &shared);
    if let Some(datagrams) = &turn.core_state.datagrams {
        executor::spawn(datagrams.receive(shard_client.clone())?).detach();
    }
    let (durable, of_peers) = (turn.durable.clone(), shard_client.clone());
    if let (Some(socket), Some(durable)) = (socket, &durable) {
        serve_operators(socket, &shared, core, shard_client, durable.clone(), kubernetes.as_ref());
    }
    let server = Server::with_places(shared.settings.open.connections_max as usize)
        .with_tls(shared.http_tls.clone());
    if core == 0 {
        let (budget, members) = (shared.tables.budget().clone(), shared.facts.members.clone());
        executor::spawn(budget::monitor(budget, shared.node.clone(), members)).detach();
        follow_certificates(&shared);
        plugins::follow_rules(&shared.settings, &shared.facts.limits);
    }
    if let (Some(durable), Some(webhook)) = (&durable, &shared.webhook) {
        durable.tell(Arc::clone(webhook));
    }
    if let (Some(durable), Some(kubernetes)) = (&durable, kubernetes) {
        let client = of_peers.for_component("kubernetes");
        kubernetes.serve(durable.clone(), client, shared.facts.members.clone())?;
    }
    turn.started = Some(started.clone());
    let reactor = executor::spawn(turn.run());
    look_after(&server, &api, &shared, core, core_waker);
    let mut serving = Vec::new();
    let console_api = shared.settings.console.as_ref().map(|of| api.of_console(&of.context_path));
    let of_console = console.into_iter().zip(console_api.into_iter().cycle());
    for (listener, api) in listeners.into_iter().map(|it| (it, api.clone())).chain(of_console) {
        let (server, stop) = (server.clone(), shared.stop.clone());
        serving.push(executor::spawn(serve_http(server, listener, api, stop, core)));
    }
    if let (Some(disk), Some(durable)) = (disk, &durable)
        && let Err(error) = open_store(disk, (peers, of_peers, api), &shared, durable).await
    {
        let _ = started.send(Err(error));
    }
    drop(started);
    for task in serving {
        task.await;
    }
    reactor.await;
    if let Some(durable) = &durable {
        durable::stop(durable).await;
    }
    future::or(server.close(), until_now(&shared.stop)).await;
    Ok(())
}

/// Keeps deadlines and gauges of a core's HTTP connections, and passes on that the node stops.
fn look_after(
    server: &Server,
    api: &Api,
    shared: &Shared,
    core: usize,
    core_waker: Arc<CoreWaker>,
) {
    let metrics = shared.metrics.core(core);
    let deadlines = server.clone();
    executor::spawn(async move { deadlines.keep_deadlines().await }).detach();
    let (counted, held) = (server.clone(), api.clone());
    executor::spawn(async move { keep_gauges(&counted, &held, &metrics).await }).detach();
    let (stop, readiness) = (shared.stop.clone(), shared.readiness.clone());
    executor::spawn(async move {
        if stop.asked(core).await.is_ok() {
            readiness.set(State::Stopping);
            core_waker.wake();
        }
    })
    .detach();
}

/// Answers the calls of generated gRPC clients on this core.
fn offer_typed_api(turn: &Turn, shared: &Shared) {
    let typed = TypedApi {
        shard_client: turn.core_state.shard_client.clone(),
        authenticator: turn.core_state.authenticator.clone(),
        tables: Arc::clone(&shared.tables),
        rules: shared.facts.config.clone(),
        plugins: Arc::clone(&shared.facts.plugins),
        limits: Arc::clone(&shared.facts.limits),
        readiness: shared.readiness.clone(),
        read_barrier: turn.core_state.held.read_barrier(),
        lists: Lists::default(),
        feeds: Feeds::new(turn.core_state.shard_client.clone()),
        metrics: turn.core_state.metrics.clone(),
        epoch: shared.epoch,
        redo: shared.redo.clone(),
        cores: shared.settings.cores.len() as u16,
    };
    turn.core_state.task_calls.add_handler(typed_api::FIRST, Rc::new(Rc::new(typed)));
}

/// Answers proxies, gRPC clients without one, and istiod on this core.
fn offer_xds(turn: &Turn, shared: &Shared, core: usize) {
    let parts = xds::Parts {
        shard_client: turn.core_state.shard_client.clone(),
        authenticator: turn.core_state.authenticator.clone(),
        tables: Arc::clone(&shared.tables),
        cores: shared.settings.cores.len() as u16,
        domain: &shared.settings.xds.domain,
        metrics: shared.metrics.core(core),
        redo: shared.redo.clone(),
    };
    turn.core_state.task_calls.add_handler(xds::FIRST, Rc::new(Xds::new(parts)));
}

/// Answers DNS queries on this core, if there is a port for them.
fn serve_dns(sockets: dns::sockets::Sockets, turn: &Turn, shared: &Shared) {
    let Some(settings) = &shared.settings.dns else { return };
    let (shard_client, metrics) =
        (turn.core_state.shard_client.clone(), turn.core_state.metrics.clone());
    let dns =
        Dns::new(settings.clone(), shard_client, (shared.epoch, shared.redo.clone()), metrics);
    sockets.serve(Rc::new(dns));
}

/// Looks for new certificates as long as the node runs.
fn follow_certificates(shared: &Shared) {
    let tls = &shared.settings.tls;
    for (certificates, port) in [(&tls.grpc, &shared.node.tls), (&tls.http, &shared.http_tls)] {
        if let (Some(certificates), Some(port)) = (certificates, port) {
            executor::spawn(certificates.clone().follow(Arc::clone(port))).detach();
        }
    }
}

/// Serves HTTP connections of one listener until a stop is requested.
async fn serve_http(server: Server, listener: TcpListener, api: Api, stop: Stop, core: usize) {
    let api = Rc::new(api);
    let answer = move |ends: Ends, request: Request| Rc::clone(&api).answer(ends, request);
    if let Err(error) = server.serve(listener, stop.asked(core), answer).await {
        tracing::error!(core, %error, "failed to accept HTTP connections");
    }
}

/// If the operators' socket cannot be opened, the node still serves clients.
fn open_socket(data: &Path) -> Option<UnixListener> {
    let opened = socket::open(data);
    opened
        .inspect_err(|error| {
            let file = data.join(socket::FILE);
            let shown = file.display();
            tracing::warn!(path = %shown, %error, "failed to open the admin socket");
        })
        .ok()
}

fn serve_operators(
    socket: UnixListener,
    shared: &Shared,
    core: usize,
    shard_client: ShardClient,
    durable: Rc<Durable>,
    kubernetes: Option<&CoreSide>,
) {
    let settings = &shared.settings;
    let configured = handler::Configured {
        data: settings.data.clone(),
        http: settings.http.clone(),
        grpc: settings.grpc.clone(),
        engine: settings.engine.kind.name(),
        engine_why: settings.engine.why.clone(),
        has_logins: settings.auth.clients,
        known_passwords: shared.policy.known_passwords.clone(),
        http_connections_max: u64::from(settings.open.connections_max)
            * settings.cores.len() as u64,
        reserve_bytes: settings.config.reserve_bytes,
    };
    let parts = handler::Parts {
        configured,
        readiness: shared.readiness.clone(),
        members: shared.facts.members.clone(),
        metrics: Arc::clone(&shared.metrics),
        counted: shared.metrics.core(core),
        node: Arc::clone(&shared.node),
        shard_client,
        durable,
        kubernetes: kubernetes.map(|sync| sync.counts.clone()),
    };
    let Ok(handler) = AdminHandler::new(parts) else { return };
    let stop = shared.stop.clone();
    executor::spawn(async move {
        socket::serve(socket, handler, stop.asked(core)).await;
    })
    .detach();
}

/// Replays the log, while the cores answer that the node is starting. Then starts the maintenance
/// of the store.
async fn open_store(
    disk: Stores,
    (peers, shard_client, api): (Vec<TcpListener>, ShardClient, Api),
    shared: &Shared,
    durable: &Rc<Durable>,
) -> Result<(), Failure> {
    let cores = shared.settings.cores.len() as u16;
    let (data, texts) = (&shared.settings.data, disk.texts.clone());
    let remembered = Remembered::new(data, texts, shard_client.clone(), cores);
    let of = shared.settings.cluster.as_ref();
    let node = cluster::Shared {
        halt: shared.halt.clone(),
        stop: shared.stop.clone(),
        readiness: shared.readiness.clone(),
        members: shared.facts.members.clone(),
        transfers: shared.facts.transfers.clone(),
        metrics: shared.metrics.clone(),
        budget: shared.tables.budget().clone(),
        shard_client,
        cores,
    };
    let console: Answering = Rc::new(move |question| {
        let api = api.clone();
        Box::pin(async move { api.answer_node(&question).await })
    });
    let cluster = of.map(|of| cluster::Node::new(of, node, peers, console));
    let cluster = cluster.transpose();
    let cluster = cluster.map_err(|error| Failure::new(exit::MACHINE, error.to_string()))?;
    if let Some(me) = cluster.as_ref().map(|node| node.me.clone()) {
        durable.on_cluster_version(move |version| me.cluster_version.set(version));
    }
    let others = (cluster, remembered, &shared.stop);
    let (stop, of) = (shared.stop.clone(), durable.clone());
    let core = shared.settings.cores.len() - 1;
    executor::spawn(async move {
        if stop.asked(core).await.is_ok()
            && let Some(database) = of.database()
        {
            database.stop();
        }
    })
    .detach();
    executor::spawn(shared.halt.clone().watch(durable.clone(), shared.stop.clone())).detach();
    let opened = durable::open(disk, &shared.settings, &shared.policy, durable, others).await;
    opened.map_err(|fault| Failure::new(exit::DATA, fault.text()))?;
    if !shared.tables.is_ready() {
        // Stopped before it found the other members.
        return Ok(());
    }
    let members = shared.facts.members.clone();
    let health = (shared.readiness.clone(), members, shared.metrics.core(core));
    consistency::start(durable, &shared.settings, health)?;
    if let Some(group) = durable.group() {
        shared
            .facts
            .cluster_id
            .get_or_init(|| crate::reconcile::ClusterId(group.identity().cluster));
    }
    // Wake the cores, so that each opens its gRPC port.
    shared.core_wakers.iter().for_each(|core_waker| core_waker.wake());
    let days = shared.settings.config.retention_days;
    if shared.settings.database.as_ref().is_none_or(|database| database.prunes_history) {
        executor::spawn(durable::sweep(durable.clone(), shared.epoch, days)).detach();
    }
    let (facts, policy) = (Arc::clone(&shared.facts), Arc::clone(&shared.policy));
    let tables = Arc::clone(&shared.tables);
    executor::spawn(async move { offer_first_token(&facts.first, &policy, &tables).await })
        .detach();
    Ok(())
}

/// Creates the core's loop, opens its gRPC ports, and returns its HTTP listeners. Passes both
/// barriers even after an error, because the other cores wait for it there.
fn open_all(
    core: usize,
    port: MeshPort,
    shared: &Shared,
) -> Result<(Turn, Vec<TcpListener>, dns::sockets::Sockets), String> {
    let parts = core::Parts {
        core,
        tables: Arc::clone(&shared.tables),
        port,
        node: Arc::clone(&shared.node),
        epoch: shared.epoch,
        metrics: shared.metrics.core(core),
        readiness: shared.readiness.clone(),
        stop: shared.stop.clone(),
        policy: Arc::clone(&shared.policy),
        passwords: shared.passwords.clone(),
    };
    let made = core::make(parts, &shared.settings).map_err(|error| error.to_string());
    let all_made = shared.gate.pass(made.is_ok());
    let opened = made.and_then(|mut turn| {
        if !all_made {
            return Err("another core failed to start".to_owned());
        }
        turn.engine.bind(&shared.settings.grpc_ports()).map_err(|error| error.to_string())?;
        let listen = |address: &SocketAddr| {
            listen::open(*address).map_err(|error| format!("cannot listen on {address}: {error}"))
        };
        let listeners = shared.settings.http.iter().map(listen).collect::<Result<_, _>>()?;
        let of_dns = shared.settings.dns.as_ref().map(|dns| &dns.listen[..]).unwrap_or_default();
        Ok((turn, listeners, dns::sockets::Sockets::open(of_dns)?))
    });
    let all_open = shared.gate.pass(opened.is_ok());
    opened.and_then(|made| if all_open { Ok(made) } else { Err("another core failed".to_owned()) })
}

/// While there is no administrator, allows to create the first one with a one-time token. Deletes
/// the token afterwards.
async fn offer_first_token(first: &FirstToken, policy: &Policy, tables: &Tables) {
    let has_one = || tables.identities().now().has_administrator();
    if policy.guards_any() && policy.has_local_users() && !has_one() {
        let kept = first.keep();
        let path = first.path().display();
        match kept {
            Ok(()) => tracing::warn!(
                target: "nacre::start",
                token_file = %path,
                "no administrator exists; run `nacre user admin` here, or use the one-time token"
            ),
            Err(error) => tracing::warn!(%path, %error, "failed to write the one-time token"),
        }
        while !has_one() {
            executor::sleep(FIRST_LOOK_EVERY).await;
        }
    }
    first.forget();
}

async fn until_now(stop: &Stop) {
    while stop.phase() != Phase::Now {
        executor::sleep(GAUGES_EVERY).await;
    }
}

async fn keep_gauges(server: &Server, api: &Api, metrics: &Core) {
    loop {
        executor::sleep(GAUGES_EVERY).await;
        let counters = server.counters();
        for (counter, cell) in [
            (Counter::HttpAccepted, &counters.accepted),
            (Counter::HttpRefused, &counters.refused),
            (Counter::HttpSlowHead, &counters.slow_heads),
            (Counter::HttpSlowAnswer, &counters.slow_answers),
            (Counter::HttpIdle, &counters.idle_closed),
            (Counter::HttpHeadBytes, &counters.heads_refused),
            (Counter::HttpBroken, &counters.broken),
            (Counter::HttpAcceptErrors, &counters.accept_errors),
            (Counter::HttpRequests, &counters.requests),
            (Counter::HttpFine, &counters.fine),
            (Counter::HttpRefusals, &counters.refusals),
            (Counter::HttpFailures, &counters.failures),
        ] {
            metrics.set(counter, cell.get());
        }
        metrics.gauge(Gauge::HttpConnections, server.connections() as u64);
        metrics.gauge(Gauge::HttpHeadsHeld, server.head_bytes() as u64);
        metrics.gauge(Gauge::HttpBodiesHeld, api.body_bytes() as u64);
        metrics.gauge(Gauge::ConfigExports, api.exports() as u64);
    }
}
