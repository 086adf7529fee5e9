//! A proxy for all connections between nodes: it delays, throttles, cuts and counts their traffic.
//!
//! Each network has its own loopback subnet. A node listens on host `n` of the subnet and
//! advertises host `n + 128`, where the proxy listens on the peer port while the node runs.

use super::endpoint::HTTP_PORT;
use super::socket_owner::{owns_socket, socket_inode};
use futures_lite::future;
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
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, sleep_until};

const PEER_PORT: u16 = HTTP_PORT + 1_001;
const ADVERTISED_BIT: u32 = 128;
const CHUNK_BYTES: usize = 16 << 10;
/// Keeps a throttled sender from writing megabytes into the proxy's socket buffer.
const RECEIVE_BUFFER_BYTES: u32 = 256 << 10;
/// Queueing delay that one connection can cause on a throttled link, like a router's buffer.
const QUEUE_DELAY_MAX: Duration = Duration::from_millis(50);
/// The proxy acknowledges TCP segments, so a node's `TCP_USER_TIMEOUT` never expires on a cut
/// link. The proxy closes the connection after the same time instead.
const CUT_TIMEOUT: Duration = Duration::from_secs(3);
const CUT_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The properties of one direction between two nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Link {
    pub delay: Duration,
    /// Shared by all connections between the two nodes.
    pub bits_per_second: Option<u64>,
    /// Nothing is delivered, and no error is reported.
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
    /// When a throttled link has transmitted everything in its queue.
    idle_at: HashMap<Direction, Instant>,
    bytes: HashMap<Direction, u64>,
    pids: HashMap<usize, u32>,
    firewalled: Option<usize>,
    blocked: Option<Direction>,
    hosts: u32,
}

#[derive(Clone, Default)]
struct Shared(Arc<Mutex<State>>);

impl Shared {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().expect("the proxy has not panicked")
    }

    fn link(&self, direction: Direction) -> Link {
        self.lock().links.get(&direction).copied().unwrap_or(Link::FAST)
    }

    /// Queues `bytes` on a link. Returns when their transmission ends.
    fn transmit(&self, direction: Direction, bytes: usize) -> Instant {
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
    /// Bound to host 0 of the subnet, which reserves the subnet among all test processes.
    reservation: TcpListener,
    state: Shared,
    runtime: Handle,
    /// The proxy's thread runs until this task ends.
    lifetime: tokio::task::AbortHandle,
    listeners: Mutex<HashMap<usize, JoinHandle<()>>>,
}

impl Network {
    pub fn new() -> Arc<Self> {
        // A subnet is not reused within a process, where clients of an earlier test may linger.
        static NEXT: AtomicU32 = AtomicU32::new(0);
        let reserve = |_| {
            let number = std::process::id() * 61 + NEXT.fetch_add(1, Ordering::Relaxed);
            let subnet = Ipv4Addr::new(127, 64 + (number >> 8) as u8 % 64, number as u8, 0);
            TcpListener::bind((subnet, HTTP_PORT)).ok()
        };
        let reservation = (0..1_000).find_map(reserve).expect("a free loopback subnet");
        let runtime = Builder::new_current_thread().enable_all().build().expect("a runtime");
        let (handle, task) = (runtime.handle().clone(), runtime.spawn(future::pending::<()>()));
        let lifetime = task.abort_handle();
        std::thread::spawn(move || runtime.block_on(task));
        let (state, listeners) = Default::default();
        Arc::new(Self { reservation, state, runtime: handle, lifetime, listeners })
    }

    /// An unused address for a node to listen on.
    pub fn allocate_ip(&self) -> Ipv4Addr {
        let Ok(SocketAddr::V4(subnet)) = self.reservation.local_addr() else { unreachable!() };
        let mut state = self.state.lock();
        state.hosts += 1;
        assert!(state.hosts < ADVERTISED_BIT - 1, "the subnet is exhausted");
        Ipv4Addr::from_bits(subnet.ip().to_bits() + state.hosts)
    }

    /// Begins to forward connections to a node that has been started.
    pub fn attach(&self, node: usize, ip: Ipv4Addr, pid: u32) {
        self.state.lock().pids.insert(node, pid);
        let _context = self.runtime.enter();
        let socket = TcpSocket::new_v4().expect("a socket");
        socket.set_reuseaddr(true).expect("set SO_REUSEADDR");
        // A child between fork and exec may still hold the previous listener.
        socket.set_reuseport(true).expect("set SO_REUSEPORT");
        socket.set_recv_buffer_size(RECEIVE_BUFFER_BYTES).expect("set SO_RCVBUF");
        socket.bind((advertised(ip), PEER_PORT).into()).expect("bind the proxy");
        let (listener, state) = (socket.listen(128).expect("listen"), self.state.clone());
        let task = self.runtime.spawn(async move {
            loop {
                let (stream, _) = listener.accept().await.expect("accept a connection");
                tokio::spawn(forward(state.clone(), stream, node, ip));
            }
        });
        self.listeners.lock().expect("a lock").insert(node, task);
    }

    /// Refuses connections to a node that has exited.
    pub fn detach(&self, node: usize) {
        self.state.lock().pids.remove(&node);
        if let Some(task) = self.listeners.lock().expect("a lock").remove(&node) {
            task.abort();
            let _cancelled = future::block_on(task);
        }
    }

    /// Sets both directions between each of `nodes` and each of `peers`.
    pub fn set_links(&self, nodes: &[usize], peers: &[usize], link: Link) {
        let pairs = nodes.iter().flat_map(|&a| peers.iter().flat_map(move |&b| [(a, b), (b, a)]));
        self.state.lock().links.extend(pairs.map(|direction| (direction, link)));
    }

    /// Drops new connections to `node`. The connections that it opens still work.
    pub fn block_inbound(&self, node: usize) {
        self.state.lock().firewalled = Some(node);
    }

    /// Drops new connections from one node to another. Established ones still work.
    pub fn block_new_connections(&self, from: usize, to: usize) {
        self.state.lock().blocked = Some((from, to));
    }

    /// Ends all faults.
    pub fn heal(&self) {
        let mut state = self.state.lock();
        state.links.clear();
        (state.firewalled, state.blocked) = (None, None);
    }

    /// Bytes that all other nodes have sent to `node`.
    pub fn bytes_sent_to(&self, node: usize) -> u64 {
        let state = self.state.lock();
        state.bytes.iter().filter(|((_, to), _)| *to == node).map(|(_, bytes)| bytes).sum()
    }
}

impl Drop for Network {
    fn drop(&mut self) {
        self.lifetime.abort();
    }
}

/// The address under which other nodes know the node that listens on `ip`.
pub fn advertised(ip: Ipv4Addr) -> Ipv4Addr {
    Ipv4Addr::from_bits(ip.to_bits() | ADVERTISED_BIT)
}

/// Forwards one connection to the node `to` until either side closes it.
async fn forward(state: Shared, mut client: TcpStream, to: usize, ip: Ipv4Addr) -> io::Result<()> {
    let (SocketAddr::V4(source), SocketAddr::V4(proxy)) =
        (client.peer_addr()?, client.local_addr()?)
    else {
        unreachable!("the proxy listens on IPv4")
    };
    let pids = state.lock().pids.clone();
    // On another thread: a burst of new connections must not delay the established ones.
    let owner = tokio::task::spawn_blocking(move || {
        let inode = socket_inode(source, proxy)?;
        pids.into_iter().find(|(_, pid)| owns_socket(*pid, inode))
    });
    let Some((from, _)) = owner.await? else { return Ok(()) };
    let is_dropped = {
        let state = state.lock();
        state.firewalled == Some(to) || state.blocked == Some((from, to))
    };
    if is_dropped {
        sleep(CUT_TIMEOUT).await;
        return Ok(());
    }
    pass_cut(&state, (from, to)).await?;
    let socket = TcpSocket::new_v4()?;
    socket.set_recv_buffer_size(RECEIVE_BUFFER_BYTES)?;
    let mut server = socket.connect((ip, PEER_PORT).into()).await?;
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;
    let ((from_client, to_client), (from_server, to_server)) = (client.split(), server.split());
    let requests = relay(&state, (from, to), from_client, to_server);
    future::or(requests, relay(&state, (to, from), from_server, to_client)).await
}

/// Waits while a link is cut. Fails after [`CUT_TIMEOUT`].
async fn pass_cut(state: &Shared, direction: Direction) -> io::Result<()> {
    let deadline = Instant::now() + CUT_TIMEOUT;
    while state.link(direction).is_cut {
        if Instant::now() > deadline {
            return Err(io::ErrorKind::TimedOut.into());
        }
        sleep(CUT_POLL_INTERVAL).await;
    }
    Ok(())
}

/// Relays one direction of a connection until its end has been delivered.
async fn relay(
    state: &Shared,
    direction: Direction,
    mut reader: ReadHalf<'_>,
    mut writer: WriteHalf<'_>,
) -> io::Result<()> {
    // Chunks with their arrival times. An empty chunk is the end of the stream.
    let mut in_flight: VecDeque<(Instant, Vec<u8>)> = VecDeque::new();
    let mut next_read = Instant::now();
    let mut buffer = vec![0; CHUNK_BYTES];
    loop {
        while let Some((_, chunk)) = in_flight.front().filter(|(at, _)| *at <= Instant::now()) {
            pass_cut(state, direction).await?;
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
                let sent = state.transmit(direction, count);
                next_read = sent - QUEUE_DELAY_MAX;
                in_flight.push_back((sent + state.link(direction).delay, buffer[..count].to_vec()));
            }
            () = sleep_until(arrival.unwrap_or(next_read)), if arrival.is_some() => {}
        }
    }
}
