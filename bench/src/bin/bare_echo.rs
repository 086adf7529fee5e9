//! Measures this host's wake-up latency with two threads that exchange one byte. This is the
//! baseline for nacre's single-call latency, so it shares no code (and no bugs) with nacre.
//!
//! `bare_echo blocking|io_uring|epoll [SECONDS]` prints `p50_ns N p99_ns N`. The mode selects where
//! both threads wait: in `recv`, in `io_uring_enter`, or in `epoll_wait` followed by a non-blocking
//! `recv`. One thread runs on core 0, the other on core 1 if it exists.

use io_uring::{IoUring, opcode, types};
use rustix::event::epoll;
use rustix::thread::{CpuSet, sched_setaffinity};
use std::io::{self, ErrorKind, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::os::fd::{AsRawFd, OwnedFd};
use std::time::{Duration, Instant};

const SIGNIFICANT_DIGITS: u8 = 3;

enum WaitMode {
    Blocking,
    IoUring(Box<IoUring>),
    Epoll(OwnedFd),
}

struct EchoEndpoint {
    socket: TcpStream,
    wait: WaitMode,
    byte: [u8; 1],
}

impl EchoEndpoint {
    fn new(socket: TcpStream, mode: &str) -> io::Result<Self> {
        socket.set_nodelay(true)?;
        let wait = match mode {
            "blocking" => WaitMode::Blocking,
            "io_uring" => {
                let mut builder = IoUring::builder();
                builder.setup_single_issuer().setup_defer_taskrun();
                WaitMode::IoUring(Box::new(builder.build(4)?))
            }
            "epoll" => {
                let events = epoll::create(epoll::CreateFlags::CLOEXEC)?;
                let data = epoll::EventData::new_u64(0);
                socket.set_nonblocking(true)?;
                epoll::add(&events, &socket, data, epoll::EventFlags::IN)?;
                WaitMode::Epoll(events)
            }
            _ => return Err(io::Error::other(format!("{mode}: blocking, io_uring or epoll?"))),
        };
        Ok(Self { socket, wait, byte: [0] })
    }

    fn send(&mut self) -> io::Result<()> {
        self.socket.write_all(&self.byte)
    }

    /// Waits for one byte. Returns false if the peer has closed the connection.
    fn receive(&mut self) -> io::Result<bool> {
        match &mut self.wait {
            WaitMode::Blocking => Ok(self.socket.read(&mut self.byte)? > 0),
            WaitMode::IoUring(ring) => {
                let fd = types::Fd(self.socket.as_raw_fd());
                let request = opcode::Recv::new(fd, self.byte.as_mut_ptr(), 1).build();
                submit_entry(ring, &request)?;
                ring.submit_and_wait(1)?;
                let done = ring.completion().next().ok_or(ErrorKind::UnexpectedEof)?;
                match done.result() {
                    error @ ..0 => Err(io::Error::from_raw_os_error(-error)),
                    received => Ok(received > 0),
                }
            }
            WaitMode::Epoll(events) => loop {
                let mut ready = Vec::with_capacity(1);
                epoll::wait(&*events, rustix::buffer::spare_capacity(&mut ready), None)?;
                match self.socket.read(&mut self.byte) {
                    Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                    received => return Ok(received? > 0),
                }
            },
        }
    }
}

#[allow(unsafe_code)]
fn submit_entry(ring: &mut IoUring, request: &io_uring::squeue::Entry) -> io::Result<()> {
    // SAFETY: the request writes one byte into the calling `EchoEndpoint`, which waits for the
    // completion before it does anything else.
    unsafe { ring.submission().push(request) }.map_err(io::Error::other)
}

/// Pins the thread to a CPU core. If that core does not exist, the thread stays unpinned.
fn pin_to_core(core: usize) {
    let mut cores = CpuSet::new();
    cores.set(core);
    if let Err(error) = sched_setaffinity(None, &cores) {
        eprintln!("not pinned to core {core}: {error}");
    }
}

#[allow(clippy::disallowed_methods)] // Measures time, on threads of its own.
fn main() -> Result<(), Box<dyn std::error::Error>> {
    let mut arguments = std::env::args().skip(1);
    let mode = arguments.next().ok_or("blocking, io_uring or epoll?")?;
    let seconds: f64 = arguments.next().map_or(Ok(1.0), |seconds| seconds.parse())?;
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let address = listener.local_addr()?;
    let peer_mode = mode.clone();
    let other = std::thread::spawn(move || -> io::Result<()> {
        pin_to_core(0);
        let mut end = EchoEndpoint::new(listener.accept()?.0, &peer_mode)?;
        while end.receive()? {
            end.send()?;
        }
        Ok(())
    });
    pin_to_core(1);
    let mut end = EchoEndpoint::new(TcpStream::connect(address)?, &mode)?;
    let mut times = hdrhistogram::Histogram::<u64>::new(SIGNIFICANT_DIGITS)?;
    let until = Instant::now() + Duration::try_from_secs_f64(seconds)?;
    while Instant::now() < until {
        let sent = Instant::now();
        end.send()?;
        if !end.receive()? {
            break;
        }
        times.record(sent.elapsed().as_nanos() as u64)?;
    }
    drop(end);
    other.join().map_err(|_| "the other end panicked")??;
    println!("p50_ns {} p99_ns {}", times.value_at_quantile(0.5), times.value_at_quantile(0.99));
    Ok(())
}
