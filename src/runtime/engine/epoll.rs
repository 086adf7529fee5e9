//! The socket engine on epoll, for hosts that forbid io_uring.
//!
//! Each connection is an ordinary descriptor, registered once, edge-triggered, for all events.
//! Bytes are received into one buffer of the core and sent directly from the send buffers; what the
//! kernel does not take waits until the socket is writable. So an idle connection costs a table
//! entry and its descriptor number, as little as on io_uring. Each request costs one more system
//! call to receive and one to send.

mod accept;
mod close;
mod receive;
mod send;

use super::limits::{EVENTS_PER_TURN_MAX, REJECT_SLOTS};
use super::{EngineConfig, EngineError, Handler, SendQueues, Socket, TurnProgress, listen, sys};
use rustix::buffer::spare_capacity;
use rustix::event::Timespec;
use rustix::event::epoll::{self, EventData, EventFlags};
use rustix::io::Errno;
use std::collections::VecDeque;
use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::time::Duration;

const EVENTS_PER_POLL: usize = EVENTS_PER_TURN_MAX;

/// Size of the core's only receive buffer. A large one reads a large message in few calls.
const RECEIVE_BYTES: usize = 64 * 1_024;

/// All events of a connection, edge-triggered.
const SOCKET_EVENTS: EventFlags =
    EventFlags::IN.union(EventFlags::OUT).union(EventFlags::RDHUP).union(EventFlags::ET);

const NO_WAIT: Timespec = Timespec { tv_sec: 0, tv_nsec: 0 };

/// The epoll tokens of non-socket sources. A socket's token has a non-zero upper half (generation).
mod source {
    pub const CORE_WAKER: u64 = 0;
    pub const TASKS: u64 = 1;
    pub const PASS_END: u64 = 2;
    /// The epoll token of the first listener. Listener `n` uses `LISTENER + n`.
    pub const LISTENER: u64 = 3;
}

fn token(Socket { slot, generation }: Socket) -> EventData {
    EventData::new_u64(u64::from(generation) << 32 | u64::from(slot))
}

/// The progress of a pass over more events than one poll returns.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Pass {
    Started,
    /// [`source::PASS_END`] follows the events of the pass in the kernel's queue.
    Marked,
    Fetched,
}

pub(super) struct Engine {
    epoll: OwnedFd,
    pub sends: SendQueues,
    descriptors: Vec<Option<OwnedFd>>,
    /// Free slots below the highest one ever used.
    free: Vec<u32>,
    pub listeners: Vec<listen::Listener>,
    /// The limit of open connections. Further connections are accepted and closed immediately.
    connections_max: u32,
    /// Events that were fetched and not handled yet.
    events: VecDeque<epoll::Event>,
    fetched: Vec<epoll::Event>,
    pass: Pass,
    /// The eventfd of [`source::PASS_END`].
    pass_end: OwnedFd,
    /// Sockets that still had input when their read budget ran out. Edge-triggered epoll does not
    /// report them again.
    unread: Vec<Socket>,
    /// Completed sends to report to the handler, each with the remaining backlog.
    sent: Vec<(Socket, usize)>,
    is_notify_urgent: bool,
    /// No connection is accepted before this time.
    accept_retry_ms: u64,
    /// A spare descriptor. At the open-files limit it is closed, to accept and reject a connection.
    reserve_fd: Option<OwnedFd>,
    receive_buffer: Box<[u8]>,
}

impl Engine {
    pub fn new(config: &EngineConfig, core_waker: impl AsFd) -> Result<Self, EngineError> {
        let failed = |what| move |source| EngineError::Kernel { what, source };
        let epoll = epoll::create(epoll::CreateFlags::CLOEXEC)
            .map_err(|error| failed("create an epoll instance")(error.into()))?;
        // With edge triggering each write to the eventfd is a new event, so it need not be read.
        let flags = EventFlags::IN | EventFlags::ET;
        epoll::add(&epoll, core_waker, EventData::new_u64(source::CORE_WAKER), flags)
            .map_err(|error| failed("wait for other cores")(error.into()))?;
        let pass_end = sys::event_fd().map_err(failed("create an eventfd"))?;
        epoll::add(&epoll, &pass_end, EventData::new_u64(source::PASS_END), flags)
            .map_err(|error| failed("watch an eventfd")(error.into()))?;
        Ok(Self {
            epoll,
            sends: SendQueues::new(config.backlog_bytes_max),
            descriptors: Vec::new(),
            free: Vec::new(),
            listeners: Vec::new(),
            connections_max: config.connections_max.min(u32::MAX - REJECT_SLOTS),
            events: VecDeque::new(),
            fetched: Vec::with_capacity(EVENTS_PER_POLL),
            pass: Pass::Started,
            pass_end,
            unread: Vec::new(),
            sent: Vec::new(),
            is_notify_urgent: false,
            accept_retry_ms: 0,
            reserve_fd: accept::open_reserve_fd(),
            receive_buffer: vec![0; RECEIVE_BYTES].into(),
        })
    }

    pub fn open_ports(&mut self) -> Result<(), EngineError> {
        for (number, listener) in self.listeners.iter().enumerate() {
            listener.start_listening()?;
            let number = EventData::new_u64(source::LISTENER + number as u64);
            match epoll::add(&self.epoll, &listener.fd, number, EventFlags::IN) {
                // `EXIST` means that an earlier call has registered the listener.
                Ok(()) | Err(Errno::EXIST) => {}
                Err(error) => {
                    let (address, what) = (listener.address, "wait for connections");
                    return Err(EngineError::Listen { address, what, source: error.into() });
                }
            }
        }
        Ok(())
    }

    pub fn stop_accepting(&mut self) {
        self.listeners.clear();
    }

    pub fn watch_executor(&mut self, descriptor: OwnedFd) -> io::Result<()> {
        let data = EventData::new_u64(source::TASKS);
        epoll::add(&self.epoll, &descriptor, data, EventFlags::IN)?;
        // The executor has a duplicate of the descriptor, which keeps the epoll registration alive.
        drop(descriptor);
        Ok(())
    }

    pub fn run_turn(&mut self, now_ms: u64, handler: &mut impl Handler) -> TurnProgress {
        self.sends.now_ms = now_ms;
        self.sends.notify_closed(handler);
        self.flush();
        let mut progress = TurnProgress::default();
        self.notify_completed_sends(&mut progress, handler);

        // Handle the events of one poll, and the input that the previous poll has left.
        if self.events.is_empty() {
            self.fetch_events(Some(NO_WAIT));
            // The earlier event of such a socket may have reported its end.
            let flags = EventFlags::IN | EventFlags::RDHUP;
            let readable = |socket| epoll::Event { flags, data: token(socket) };
            self.events.extend(self.unread.drain(..).map(readable));
        }
        while let Some(event) = self.events.pop_front() {
            self.handle_event(event, &mut progress, handler);
            if progress.is_budget_spent(handler) {
                break;
            }
        }
        self.sends.notify_closed(handler);

        let was_poll_full = self.fetched.len() >= EVENTS_PER_POLL;
        progress.has_more = was_poll_full || !self.events.is_empty() || !self.unread.is_empty();
        progress.has_completed_pass = self.advance_pass(was_poll_full);
        progress
    }

    /// Returns true if the pass is complete. On a busy core, every poll may be full.
    fn advance_pass(&mut self, was_poll_full: bool) -> bool {
        if self.events.is_empty() && (!was_poll_full || self.pass == Pass::Fetched) {
            self.pass = Pass::Started;
            return true;
        }

        if was_poll_full && self.pass == Pass::Started {
            // The write cannot fail: the eventfd counter overflows only after 2^64 passes.
            let _ = rustix::io::write(&self.pass_end, &1_u64.to_ne_bytes());
            self.pass = Pass::Marked;
        }
        false
    }

    pub fn send_now(&mut self) {
        self.send_dirty();
    }

    pub fn wait(&mut self, now_ms: u64, timeout: Option<Duration>) {
        self.sends.now_ms = now_ms;
        self.flush();
        let has_more = self.is_notify_urgent || !self.unread.is_empty() || !self.events.is_empty();
        if has_more || self.sends.has_work() {
            return;
        }
        if let Some(retry_ms) = self.sends.pacer.retry_ms(now_ms) {
            self.pause_accepting(retry_ms);
        }
        let retry = self.accept_retry_ms.checked_sub(now_ms).filter(|&wait_ms| wait_ms > 0);
        let retry = retry.map(Duration::from_millis);
        let timeout =
            [timeout, self.sends.time_to_next_close_timeout(), retry].into_iter().flatten().min();
        self.fetch_events(timeout.map(|time| Timespec {
            tv_sec: i64::try_from(time.as_secs()).unwrap_or(i64::MAX),
            tv_nsec: i64::from(time.subsec_nanos()),
        }));
    }

    /// Fetches events from the kernel.
    fn fetch_events(&mut self, timeout: Option<Timespec>) {
        self.fetched.clear();
        self.sends.counters.enters += 1;
        // An interrupt by a signal counts as no event: the caller tries again.
        let _ = epoll::wait(&self.epoll, spare_capacity(&mut self.fetched), timeout.as_ref());
        self.sends.counters.completions += self.fetched.len() as u64;
        self.events.extend(&self.fetched);
    }

    fn handle_event(
        &mut self,
        event: epoll::Event,
        progress: &mut TurnProgress,
        handler: &mut impl Handler,
    ) {
        progress.events += 1;
        let data = event.data.u64();
        match data {
            source::CORE_WAKER => {}
            source::PASS_END => self.pass = Pass::Fetched,
            source::TASKS => progress.has_task_events = true,
            _ if data >> 32 == 0 => self.accept((data - source::LISTENER) as usize, handler),
            _ => {
                let socket = Socket { slot: data as u32, generation: (data >> 32) as u32 };
                self.on_socket_event(socket, event.flags, handler);
            }
        }
    }

    fn on_socket_event(&mut self, socket: Socket, flags: EventFlags, handler: &mut impl Handler) {
        let is_closed = flags.intersects(EventFlags::HUP | EventFlags::ERR);
        if is_closed || flags.contains(EventFlags::OUT) {
            self.on_writable(socket);
        }
        let may_have_ended = is_closed || flags.contains(EventFlags::RDHUP);
        if may_have_ended || flags.contains(EventFlags::IN) {
            self.receive_from_socket(socket, may_have_ended, handler);
        }
    }

    fn flush(&mut self) {
        self.sends.reset_timed_out_closes();
        self.resume_accepting();
        self.send_dirty();
        self.flush_quick_acks();
        self.advance_closing();
    }

    fn notify_completed_sends(&mut self, progress: &mut TurnProgress, handler: &mut impl Handler) {
        self.is_notify_urgent = false;
        let mut sent = std::mem::take(&mut self.sent);
        for (socket, backlog) in sent.drain(..) {
            if self.sends.table.get_if_open(socket).is_some() {
                progress.events += 1;
                handler.on_sent(&mut self.sends, socket, backlog);
            }
        }
        self.sent = sent;
    }

    #[cfg(test)]
    pub fn is_accepting(&self) -> bool {
        !self.listeners.is_empty()
    }

    /// Slots in use, including connections that are being closed.
    pub fn occupied_slots(&self) -> usize {
        self.descriptors.len() - self.free.len()
    }

    fn descriptor(&self, socket: Socket) -> Option<&OwnedFd> {
        self.descriptors.get(socket.slot as usize)?.as_ref()
    }
}
