//! A proxy for all connections between nodes: it delays, throttles, cuts, filters and counts their
//! traffic.
//!
//! Each network has its own loopback subnet. A node listens on host `n` of the subnet and
//! advertises host `n + 128`, where the proxy listens on the peer port while the node runs.

use super::endpoint::HTTP_PORT;
use super::firewall::{Connection, ConnectionAge, Firewall, Rule, RuleAction, classify_connection};
use super::socket_owner::{owns_socket, socket_inode};
use futures_lite::future;
use rustix::net::sockopt::set_socket_linger;
use std::collections::{HashMap, VecDeque};
use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::net::{TcpSocket, TcpStream};
use tokio::runtime::{Builder, Handle};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, sleep_until};

const PEER_PORT: u16 = HTTP_PORT + 1_001;
const ADVERTISED_BIT: u32 = 128;
const CHUNK_BYTES: usize = 16 << 10;
/// A small buffer, so that a throttled sender cannot queue megabytes in the proxy's socket.
const RECEIVE_BUFFER_BYTES: u32 = 256 << 10;
/// Maximum queueing delay that one connection can cause on a throttled link, as in a router.
const QUEUE_DELAY_MAX: Duration = Duration::from_millis(50);
/// How long a connection survives on a cut link. This stands in for `TCP_USER_TIMEOUT`, which never
/// expires because the proxy acknowledges TCP segments.
const CUT_TIMEOUT: Duration = Duration::from_secs(3);
const CUT_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The simulated network properties in one direction between two nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Link {
    pub delay: Duration,
    /// Bandwidth limit, shared by all connections between the two nodes.
    pub bits_per_second: Option<u64>,
    /// If true, traffic is silently dropped.
    pub is_cut: bool,
}

impl Link {
    pub const FAST: Self = Self { delay: Duration::ZERO, bits_per_second: None, is_cut: false };
    pub const CUT: Self = Self { is_cut: true, ..Self::FAST };
    /// The slowest supported link: 10 Mbit/s with a round trip of 300 ms.
    pub const SLOW: Self = Self {
        delay: Duration::from_millis(150),
        bits_per_second: Some(10_000_000),
        is_cut: false,
    };
}

/// Source and destination node.
type Direction = (usize, usize);

#[derive(Default)]
struct State {
    links: HashMap<Direction, Link>,
    /// The time at which each throttled link will have transmitted its queue.
    idle_at: HashMap<Direction, Instant>,
    bytes: HashMap<Direction, u64>,
    /// The address and the process id of each running node.
    running: HashMap<usize, (Ipv4Addr, u32)>,
    firewall: Firewall,
    rule_added: watch::Sender<()>,
    hosts: u32,
}

#[derive(Clone, Default)]
struct NetworkState(Arc<Mutex<State>>);

impl NetworkState {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().expect("the proxy has not panicked")
    }

    fn link(&self, direction: Direction) -> Link {
        self.lock().links.get(&direction).copied().unwrap_or(Link::FAST)
    }

    /// Queues `bytes` on a link. Returns when their transmission ends.
    fn schedule_transmission(&self, direction: Direction, bytes: usize) -> Instant {
        let rate = self.link(direction).bits_per_second;
        let mut state = self.lock();
        *state.bytes.entry(direction).or_default() += bytes as u64;
        let Some(rate) = rate else { return Instant::now() };
        let idle_at = state.idle_at.entry(direction).or_insert_with(Instant::now);
        let duration = Duration::from_secs_f64(bytes as f64 * 8.0 / rate as f64);
        *idle_at = Instant::now().max(*idle_at) + duration;
        *idle_at
    }
}

pub struct Network {
    /// A listener on host 0 of the subnet. Binding it reserves the subnet against other tests.
    reservation: TcpListener,
    state: NetworkState,
    runtime: Handle,
    /// The proxy's thread runs until this task ends.
    keep_alive_task: tokio::task::AbortHandle,
    listeners: Mutex<HashMap<usize, JoinHandle<()>>>,
}

impl Network {
    pub fn new() -> Arc<Self> {
        // Never reuse a subnet within a process: an earlier test's clients may still be running.
        static NEXT_ID: AtomicU32 = AtomicU32::new(0);
        let reserve = |_| {
            let number = std::process::id() * 61 + NEXT_ID.fetch_add(1, Ordering::Relaxed);
            let subnet = Ipv4Addr::new(127, 64 + (number >> 8) as u8 % 64, number as u8, 0);
            TcpListener::bind((subnet, HTTP_PORT)).ok()
        };
        let reservation = (0..1_000).find_map(reserve).expect("a free loopback subnet");
        let runtime = Builder::new_current_thread().enable_all().build().expect("a runtime");
        let (handle, task) = (runtime.handle().clone(), runtime.spawn(future::pending::<()>()));
        let abort = task.abort_handle();
        std::thread::spawn(move || runtime.block_on(task));
        let (state, listeners) = Default::default();
        Arc::new(Self { reservation, state, runtime: handle, keep_alive_task: abort, listeners })
    }

    pub fn allocate_ip(&self) -> Ipv4Addr {
        let Ok(SocketAddr::V4(subnet)) = self.reservation.local_addr() else { unreachable!() };
        let mut state = self.state.lock();
        state.hosts += 1;
        assert!(state.hosts < ADVERTISED_BIT - 1, "the subnet is exhausted");
        Ipv4Addr::from_bits(subnet.ip().to_bits() + state.hosts)
    }

    pub fn attach_node(&self, node: usize, ip: Ipv4Addr, pid: u32) {
        self.state.lock().running.insert(node, (ip, pid));
        self.update_listeners();
    }

    /// Stops listening for a node that has exited, so that connections to it are refused.
    pub fn detach_node(&self, node: usize) {
        self.state.lock().running.remove(&node);
        self.update_listeners();
    }

    /// Keeps exactly one listener open for each running node that the firewall does not refuse.
    fn update_listeners(&self) {
        let mut listeners = self.listeners.lock().expect("a lock");
        let state = self.state.lock();
        let mut open = state.running.clone();
        open.retain(|&node, _| !state.firewall.rejects_new_connections_to(node));
        drop(state);
        for (_, task) in listeners.extract_if(|node, _| !open.contains_key(node)) {
            task.abort();
            let _cancelled = future::block_on(task);
        }
        for (node, (ip, _)) in open {
            listeners.entry(node).or_insert_with(|| self.spawn_listener(node, ip));
        }
    }

    fn spawn_listener(&self, node: usize, ip: Ipv4Addr) -> JoinHandle<()> {
        let _context = self.runtime.enter();
        let socket = TcpSocket::new_v4().expect("a socket");
        socket.set_reuseaddr(true).expect("set SO_REUSEADDR");
        // A forked child process may hold the previous listener open until it calls exec.
        socket.set_reuseport(true).expect("set SO_REUSEPORT");
        socket.set_recv_buffer_size(RECEIVE_BUFFER_BYTES).expect("set SO_RCVBUF");
        socket.bind(proxy_peer_address(ip)).expect("bind the proxy");
        let (listener, state) = (socket.listen(128).expect("listen"), self.state.clone());
        self.runtime.spawn(async move {
            loop {
                let (stream, _) = listener.accept().await.expect("accept a connection");
                tokio::spawn(forward_connection(state.clone(), stream, node, ip));
            }
        })
    }

    /// Sets the link properties, in both directions, between each of `nodes` and each of `peers`.
    pub fn set_links(&self, nodes: &[usize], peers: &[usize], link: Link) {
        let pairs = nodes.iter().flat_map(|&a| peers.iter().flat_map(move |&b| [(a, b), (b, a)]));
        self.state.lock().links.extend(pairs.map(|direction| (direction, link)));
    }

    /// Sets the link properties for data from `from` to `to` only, whichever node connected.
    pub fn set_one_way_link(&self, from: usize, to: usize, link: Link) {
        self.state.lock().links.insert((from, to), link);
    }

    /// Adds a firewall rule. The first rule that matches a connection applies.
    pub fn add_rule(&self, rule: Rule) {
        self.state.lock().firewall.add(rule);
        self.update_listeners();
        self.state.lock().rule_added.send_replace(());
    }

    /// Drops new connections to `node`. Its outbound connections still work.
    pub fn block_inbound(&self, node: usize) {
        self.add_rule(Rule::DROP.to(node).with_age(ConnectionAge::New));
    }

    pub fn block_new_connections(&self, from: usize, to: usize) {
        self.add_rule(Rule::DROP.from(from).to(to).with_age(ConnectionAge::New));
    }

    pub fn heal(&self) {
        let mut state = self.state.lock();
        state.links.clear();
        state.firewall.clear();
        drop(state);
        self.update_listeners();
    }

    pub fn bytes_sent_to(&self, node: usize) -> u64 {
        let state = self.state.lock();
        state.bytes.iter().filter(|((_, to), _)| *to == node).map(|(_, bytes)| bytes).sum()
    }
}

impl Drop for Network {
    fn drop(&mut self) {
        self.keep_alive_task.abort();
    }
}

pub fn advertised_ip(ip: Ipv4Addr) -> Ipv4Addr {
    Ipv4Addr::from_bits(ip.to_bits() | ADVERTISED_BIT)
}

pub fn proxy_peer_address(ip: Ipv4Addr) -> SocketAddr {
    (advertised_ip(ip), PEER_PORT).into()
}

async fn forward_connection(
    state: NetworkState,
    mut client: TcpStream,
    to: usize,
    ip: Ipv4Addr,
) -> io::Result<()> {
    let (SocketAddr::V4(source), SocketAddr::V4(proxy)) =
        (client.peer_addr()?, client.local_addr()?)
    else {
        unreachable!("the proxy listens on IPv4")
    };
    let number = state.lock().firewall.next_connection_number();
    let running = state.lock().running.clone();
    // Identify the source node on another thread, so that the lookup delays no other traffic.
    let owner = tokio::task::spawn_blocking(move || {
        let inode = socket_inode(source, proxy)?;
        running.into_iter().find(|(_, (_, pid))| owns_socket(*pid, inode))
    });
    let Some((from, _)) = owner.await? else { return Ok(()) };
    let connection = Mutex::new(Connection { number, from, to, kind: None });
    let flow = ProxiedConnection { state, connection };
    let mut server = None;
    let relays = async {
        flow.wait_until_unblocked((from, to)).await?;
        let socket = TcpSocket::new_v4()?;
        socket.set_recv_buffer_size(RECEIVE_BUFFER_BYTES)?;
        let server = server.insert(socket.connect((ip, PEER_PORT).into()).await?);
        client.set_nodelay(true)?;
        server.set_nodelay(true)?;
        let ((from_client, to_client), (from_server, to_server)) = (client.split(), server.split());
        let requests = relay(&flow, (from, to), from_client, to_server);
        future::or(requests, relay(&flow, (to, from), from_server, to_client)).await
    };
    let outcome = future::or(flow.fail_when_rejected(), relays).await;
    if flow.firewall_action() == Some(RuleAction::Reject) {
        for stream in server.iter().chain([&client]) {
            set_socket_linger(stream, Some(Duration::ZERO))?;
        }
    }
    outcome
}

struct ProxiedConnection {
    state: NetworkState,
    connection: Mutex<Connection>,
}

impl ProxiedConnection {
    fn connection(&self) -> MutexGuard<'_, Connection> {
        self.connection.lock().expect("the proxy has not panicked")
    }

    fn firewall_action(&self) -> Option<RuleAction> {
        let connection = *self.connection();
        self.state.lock().firewall.first_matching_action(connection)
    }

    /// Fails as soon as a rule rejects the connection, even if it is idle.
    async fn fail_when_rejected(&self) -> io::Result<()> {
        let mut rule_added = self.state.lock().rule_added.subscribe();
        while self.firewall_action() != Some(RuleAction::Reject) {
            rule_added.changed().await.expect("the state holds the sender");
        }
        Err(io::ErrorKind::ConnectionReset.into())
    }

    /// Waits while the traffic in `direction` is dropped. Fails after [`CUT_TIMEOUT`].
    async fn wait_until_unblocked(&self, direction: Direction) -> io::Result<()> {
        let deadline = Instant::now() + CUT_TIMEOUT;
        loop {
            match self.firewall_action() {
                Some(RuleAction::Reject) => return Err(io::ErrorKind::ConnectionReset.into()),
                None if !self.state.link(direction).is_cut => return Ok(()),
                _ if Instant::now() > deadline => return Err(io::ErrorKind::TimedOut.into()),
                _ => sleep(CUT_POLL_INTERVAL).await,
            }
        }
    }
}

async fn relay(
    flow: &ProxiedConnection,
    direction: Direction,
    mut reader: ReadHalf<'_>,
    mut writer: WriteHalf<'_>,
) -> io::Result<()> {
    let state = &flow.state;
    // The client's first bytes, collected until they identify the connection's kind.
    let mut opening = (direction.0 == flow.connection().from).then(Vec::new);
    // Chunks with their arrival times. An empty chunk is the end of the stream.
    let mut in_flight: VecDeque<(Instant, Vec<u8>)> = VecDeque::new();
    let mut next_read = Instant::now();
    let mut buffer = vec![0; CHUNK_BYTES];
    loop {
        while let Some((_, chunk)) = in_flight.front().filter(|(at, _)| *at <= Instant::now()) {
            flow.wait_until_unblocked(direction).await?;
            if chunk.is_empty() {
                return Ok(());
            }
            writer.write_all(chunk).await?;
            in_flight.pop_front();
        }
        let has_ended = in_flight.back().is_some_and(|(_, chunk)| chunk.is_empty());
        let arrival = in_flight.front().map(|(at, _)| *at);
        let read = async {
            if next_read > Instant::now() {
                sleep_until(next_read).await;
            }
            reader.read(&mut buffer).await.unwrap_or(0)
        };
        tokio::select! {
            count = read, if !has_ended => {
                if let Some(bytes) = &mut opening {
                    bytes.extend_from_slice(&buffer[..count]);
                    let kind = classify_connection(bytes);
                    flow.connection().kind = kind;
                    opening.take_if(|_| kind.is_some());
                }
                let sent = state.schedule_transmission(direction, count);
                next_read = sent - QUEUE_DELAY_MAX;
                in_flight.push_back((sent + state.link(direction).delay, buffer[..count].to_vec()));
            }
            () = sleep_until(arrival.unwrap_or(next_read)), if arrival.is_some() => {}
        }
    }
}
