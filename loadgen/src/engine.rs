//! Many sockets on a few io_uring instances: sends and receives raw bytes by socket number.
//!
//! One thread has one [`Engine`]. Sockets are direct descriptors. Each ring's table of them may
//! have RLIMIT_NOFILE entries, so several rings can hold more connections than the process may have
//! files. An idle socket holds no user buffer: receives take one from a ring of provided buffers.
//! The only module of this crate with `unsafe`.

#![allow(unsafe_code, reason = "rings, buffer rings and socket options need raw memory")]

mod address;
mod buffers;
pub mod interrupt;
pub mod priority;
mod ring;

pub use address::RawSocketAddr;

use nacre_client::clock;
use ring::Ring;
use std::io;
use std::ops::Range;
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd};
use std::time::Duration;

/// Sockets per ring if several rings are needed. Leaves headroom below the usual nofile limit of
/// 20,000 for the process's other files.
const RING_SOCKETS: usize = 19_000;

/// Maximum size of a table of direct descriptors (kernel: IORING_MAX_FIXED_FILES).
const RING_SOCKETS_MAX: usize = 1 << 20;

/// File descriptors reserved for the rest of the process within the nofile limit.
const RESERVED_FDS: usize = 256;

/// Maximum number of sockets that are closing at the end of a run. The shutdowns of all rings wait
/// in one kernel queue. If the process exits first, the kernel scans that queue for each one that
/// it cancels, which blocks the host for minutes with a million of them.
const CLOSE_BATCH: u32 = 4_096;

#[derive(Debug)]
pub enum SocketEvent<'a> {
    Connected,
    /// Received bytes, valid only during the event callback.
    Received(&'a [u8]),
    /// The kernel accepted the whole buffer of [`Engine::send`]; it is returned for reuse.
    Sent(Vec<u8>),
    /// The socket is closed: `None` if the peer closed it gracefully.
    Lost(Option<io::Error>),
}

pub struct Engine {
    rings: Vec<Ring>,
    ring_sockets: usize,
    /// Readable when any ring except the first has completions. The thread waits in the first ring.
    other_rings_epoll: Option<OwnedFd>,
}

impl Engine {
    /// Creates enough rings for `sockets` sockets. None is connected yet.
    pub fn new(sockets: usize) -> io::Result<Self> {
        require_io_uring()?;
        let nofile = nofile_limit()?;
        let ring_sockets = if nofile >= sockets + RESERVED_FDS {
            sockets.clamp(1, RING_SOCKETS_MAX)
        } else {
            RING_SOCKETS.min(nofile.saturating_sub(RESERVED_FDS)).max(1)
        };
        Self::with_ring_size(ring_sockets, sockets)
    }

    fn with_ring_size(ring_sockets: usize, sockets: usize) -> io::Result<Self> {
        let count = sockets.max(1).div_ceil(ring_sockets);
        let mut rings = Vec::with_capacity(count);
        for at in 0..count {
            let left = sockets.max(1) - at * ring_sockets;
            rings.push(Ring::new(left.min(ring_sockets), at == 0)?);
        }
        let others = if count > 1 { Some(create_completion_epoll(&rings[1..])?) } else { None };
        Ok(Self { rings, ring_sockets, other_rings_epoll: others })
    }

    pub fn ring_count(&self) -> usize {
        self.rings.len()
    }

    /// Starts connecting an unused or closed socket, bound to `from` if given, once the socket's
    /// earlier operations have completed. Ends in [`SocketEvent::Connected`] or `Lost`.
    pub fn connect(&mut self, socket: u32, to: RawSocketAddr, from: Option<RawSocketAddr>) {
        let (ring, slot) = self.ring_and_slot(socket);
        self.rings[ring].connect(slot, to, from);
    }

    /// Sends a whole buffer. Wait for [`SocketEvent::Sent`] before the socket's next send.
    pub fn send(&mut self, socket: u32, bytes: Vec<u8>) {
        let (ring, slot) = self.ring_and_slot(socket);
        self.rings[ring].send(slot, bytes);
    }

    /// Closes a socket (FIN). Only a late [`SocketEvent::Sent`] may still follow for it.
    pub fn close(&mut self, socket: u32) {
        let (ring, slot) = self.ring_and_slot(socket);
        self.rings[ring].close(slot);
    }

    /// Closes all sockets as fast as the kernel can, and returns when they are closed. Fails if a
    /// batch of them takes longer than `timeout`.
    pub fn close_all_and_wait(mut self, timeout: Duration) -> io::Result<()> {
        for ring in 0..self.rings.len() {
            let count = self.rings[ring].slot_count();
            for first in (0..count).step_by(CLOSE_BATCH as usize) {
                self.close_batch(ring, first..count.min(first + CLOSE_BATCH), timeout)?;
            }
        }
        Ok(())
    }

    fn close_batch(&mut self, ring: usize, slots: Range<u32>, timeout: Duration) -> io::Result<()> {
        for slot in slots.clone() {
            self.rings[ring].close(slot);
        }

        let started = clock::now();
        while slots.clone().any(|slot| self.rings[ring].has_pending_operations(slot)) {
            if started.elapsed() > timeout {
                let text = format!("the kernel did not close the connections within {timeout:?}");
                return Err(io::Error::new(io::ErrorKind::TimedOut, text));
            }
            self.wait(Duration::from_millis(10))?;
            self.drain_events(|_, _| {});
        }
        Ok(())
    }

    /// Submits the queued operations and waits up to `timeout` for completions.
    /// [`Engine::drain_events`] then returns the events.
    pub fn wait(&mut self, timeout: Duration) -> io::Result<()> {
        let (first, rest) = self.rings.split_first_mut().expect("an engine has a ring");
        let mut busy = first.has_unread_input();
        for ring in &mut *rest {
            busy |= ring.submit()?;
        }
        if let Some(others) = &self.other_rings_epoll {
            first.poll_other_rings(others.as_raw_fd());
        }
        first.submit_and_wait(if busy { Duration::ZERO } else { timeout })?;
        for ring in rest {
            ring.submit()?;
        }
        Ok(())
    }

    pub fn drain_events(&mut self, mut on_event: impl FnMut(u32, SocketEvent<'_>)) {
        for (at, ring) in self.rings.iter_mut().enumerate() {
            let base = (at * self.ring_sockets) as u32;
            ring.drain_events(|slot, event| on_event(base + slot, event));
        }
    }

    /// Whether the last [`Engine::drain_events`] has delivered only part of the input. The rest is
    /// queued in the kernel, where it also delays each step of a connect, or awaits a buffer.
    pub fn has_unread_input(&self) -> bool {
        self.rings.iter().any(Ring::has_unread_input)
    }

    fn ring_and_slot(&self, socket: u32) -> (usize, u32) {
        let socket = socket as usize;
        (socket / self.ring_sockets, (socket % self.ring_sockets) as u32)
    }
}

pub fn require_io_uring() -> io::Result<()> {
    io_uring::IoUring::new(1).map(drop).map_err(|error| {
        let text = format!(
            "io_uring is not available: {error}. Both drivers need it: check the sysctl \
             kernel.io_uring_disabled and, in a container, the seccomp profile"
        );
        io::Error::new(error.kind(), text)
    })
}

fn nofile_limit() -> io::Result<usize> {
    let mut limit = libc::rlimit { rlim_cur: 0, rlim_max: 0 };
    // SAFETY: the pointer is to a live rlimit that the call fills.
    if unsafe { libc::getrlimit(libc::RLIMIT_NOFILE, &mut limit) } != 0 {
        return Err(io::Error::last_os_error());
    }
    Ok(usize::try_from(limit.rlim_cur).unwrap_or(usize::MAX))
}

/// The CPU time of a process, from its CPU-time clock.
pub(crate) fn process_cpu_ns(pid: u32) -> io::Result<u64> {
    let pid = libc::pid_t::try_from(pid).map_err(io::Error::other)?;
    let mut clock = 0;
    // SAFETY: `clock` is valid for the write.
    let error = unsafe { libc::clock_getcpuclockid(pid, &mut clock) };
    if error != 0 {
        return Err(io::Error::from_raw_os_error(error));
    }

    let mut time = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: `time` is valid for the write.
    if unsafe { libc::clock_gettime(clock, &mut time) } != 0 {
        return Err(io::Error::last_os_error());
    }
    Ok(time.tv_sec as u64 * 1_000_000_000 + time.tv_nsec as u64)
}

fn create_completion_epoll(rings: &[Ring]) -> io::Result<OwnedFd> {
    // SAFETY: no pointers; a new descriptor or -1.
    let fd = unsafe { libc::epoll_create1(libc::EPOLL_CLOEXEC) };
    if fd < 0 {
        return Err(io::Error::last_os_error());
    }
    // SAFETY: the descriptor was just created and has no other owner.
    let epoll = unsafe { OwnedFd::from_raw_fd(fd) };
    for ring in rings {
        let mut event = libc::epoll_event { events: libc::EPOLLIN as u32, u64: 0 };
        // SAFETY: both descriptors are open, the event lives through the call.
        let added =
            unsafe { libc::epoll_ctl(fd, libc::EPOLL_CTL_ADD, ring.descriptor(), &mut event) };
        if added < 0 {
            return Err(io::Error::last_os_error());
        }
    }
    Ok(epoll)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::{Read, Write};
    use std::net::{TcpListener, TcpStream};

    /// A wait this long counts as a stall; connecting normally takes far less time.
    const STALL_TIMEOUT: Duration = Duration::from_secs(20);

    /// Connects 128 sockets on two rings to `listener`.
    fn connected_engine(listener: &TcpListener) -> Engine {
        let to = RawSocketAddr::from(listener.local_addr().unwrap());
        let from = RawSocketAddr::from("127.1.0.1:0".parse::<std::net::SocketAddr>().unwrap());
        let mut engine = Engine::with_ring_size(64, 128).unwrap();
        for socket in 0..128 {
            engine.connect(socket, to, Some(from));
        }
        let mut connected = 0;
        while connected < 128 {
            let started = clock::now();
            engine.wait(STALL_TIMEOUT).unwrap();
            assert!(started.elapsed() < STALL_TIMEOUT, "slept with {connected} of 128 connected");
            engine.drain_events(|_, event| match event {
                SocketEvent::Connected => connected += 1,
                other => panic!("{other:?}"),
            });
        }
        engine
    }

    /// A connect is five operations. The kernel runs only some per system call and gives no
    /// wake-up for the rest, so the engine must not sleep while any are pending.
    #[test]
    fn connects_on_several_rings_do_not_stall() {
        if !nacre_prerequisites::has_io_uring() {
            return;
        }

        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        assert_eq!(connected_engine(&listener).ring_count(), 2);
    }

    #[test]
    fn connects_to_a_silent_server_leave_no_unread_input() {
        if !nacre_prerequisites::has_io_uring() {
            return;
        }

        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        assert!(!connected_engine(&listener).has_unread_input());
    }

    #[test]
    fn input_that_the_kernel_has_yet_to_deliver_is_unread() {
        if !nacre_prerequisites::has_io_uring() {
            return;
        }

        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let mut engine = connected_engine(&listener);
        let peers: Vec<_> = listener.incoming().take(128).map(Result::unwrap).collect();
        engine.wait(Duration::ZERO).unwrap();
        peers.iter().for_each(|mut peer| peer.write_all(&[0]).unwrap());

        let mut left = peers.len();
        let started = clock::now();
        while left > 0 {
            assert!(started.elapsed() < STALL_TIMEOUT, "{left} sockets were never read");

            let before = left;
            engine.wait(STALL_TIMEOUT).unwrap();
            engine.drain_events(|_, _| left -= 1);

            let is_partial = 0 < left && left < before;
            assert!(!is_partial || engine.has_unread_input(), "{left} sockets have input");
        }
    }

    #[test]
    fn input_beyond_the_buffers_is_unread_until_it_has_been_received() {
        if !nacre_prerequisites::has_io_uring() {
            return;
        }

        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let mut engine = connected_engine(&listener);
        let peers: Vec<_> = listener.incoming().take(128).map(Result::unwrap).collect();

        // One and a half times the buffers of the two rings.
        let burst = [0; 96 * 1024];
        for mut peer in &peers {
            peer.set_write_timeout(Some(STALL_TIMEOUT)).unwrap();
            peer.write_all(&burst).unwrap();
        }

        let mut left = peers.len() * burst.len();
        let mut was_unread = false;
        let started = clock::now();
        while left > 0 {
            assert!(started.elapsed() < STALL_TIMEOUT, "{left} bytes were never read");

            // The kernel serves only some sockets per call.
            (0..peers.len()).for_each(|_| engine.wait(Duration::ZERO).unwrap());
            engine.drain_events(|_, event| match event {
                SocketEvent::Received(bytes) => left -= bytes.len(),
                other => panic!("{other:?}"),
            });
            was_unread |= engine.has_unread_input();
        }

        assert!(was_unread);

        engine.wait(Duration::ZERO).unwrap();
        engine.drain_events(|_, event| panic!("{event:?}"));
        assert!(!engine.has_unread_input());
    }

    /// A connect that is not cancelled repeats its SYN for two minutes, at ever longer intervals.
    #[test]
    fn close_ends_a_connect_at_each_of_its_steps() {
        if !nacre_prerequisites::has_io_uring() {
            return;
        }
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        // SAFETY: no pointers; the descriptor is open.
        assert_eq!(unsafe { libc::listen(listener.as_raw_fd(), 0) }, 0);
        let address = listener.local_addr().unwrap();
        let _fills_the_backlog = TcpStream::connect(address).unwrap();

        for iterations in 0..10 {
            let mut engine = Engine::with_ring_size(64, 128).unwrap();
            (0..128).for_each(|socket| engine.connect(socket, address.into(), None));
            for _ in 0..iterations {
                engine.wait(Duration::ZERO).unwrap();
                engine.drain_events(|_, event| panic!("{event:?}"));
            }

            engine.close_all_and_wait(STALL_TIMEOUT).unwrap();
        }
    }

    #[test]
    fn socket_connects_again_after_a_failed_bind() {
        if !nacre_prerequisites::has_io_uring() {
            return;
        }
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = RawSocketAddr::from(listener.local_addr().unwrap());
        let mut engine = Engine::new(1).unwrap();
        let mut connect_from = |source| {
            engine.connect(0, address, source);

            let mut outcome = None;
            let started = clock::now();
            while outcome.is_none() {
                assert!(started.elapsed() < STALL_TIMEOUT, "the connect never ended");
                engine.wait(Duration::from_millis(10)).unwrap();
                engine.drain_events(|_, event| outcome = Some(format!("{event:?}")));
            }
            outcome.unwrap()
        };

        let failure = connect_from(Some(address));
        assert!(failure.contains("AddrInUse"), "{failure}");
        assert_eq!(connect_from(None), "Connected");
    }

    #[test]
    fn peers_are_disconnected_when_close_all_returns() {
        if !nacre_prerequisites::has_io_uring() {
            return;
        }

        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let engine = connected_engine(&listener);
        let peers: Vec<_> = listener.incoming().take(128).map(Result::unwrap).collect();

        engine.close_all_and_wait(STALL_TIMEOUT).unwrap();

        for mut peer in peers {
            peer.set_read_timeout(Some(STALL_TIMEOUT)).unwrap();
            assert_eq!(peer.read(&mut [0]).unwrap(), 0);
        }
    }
}
