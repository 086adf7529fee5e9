//! A wrapper for one io_uring instance and its table of direct descriptors.

use super::SocketEvent;
use super::address::RawSocketAddr;
use super::buffers::{self, BufferRing};
use io_uring::squeue::{Entry, Flags};
use io_uring::types::{DestinationSlot, Fd, Fixed, SubmitArgs, Timespec};
use io_uring::{IoUring, cqueue, opcode};
use std::collections::VecDeque;
use std::io;
use std::os::fd::{AsRawFd, RawFd};
use std::time::Duration;

/// Size of the submission queue. Larger batches are submitted in parts.
const SQ_ENTRIES: u32 = 4_096;

/// Size of the completion queue: the sends and receives of one loop iteration under high load.
const CQ_ENTRIES: u32 = 16_384;

/// Value that enables a socket option. Static, because the kernel reads it asynchronously.
static SOCKOPT_ON: i32 = 1;

/// The kind of a submission queue entry, stored in the top byte of its user data.
#[repr(u8)]
#[derive(Clone, Copy, PartialEq, Eq)]
enum Operation {
    Prepare = 1,
    /// The last step of a socket's setup. The connect is submitted when it has completed.
    FinishSetup,
    Connect,
    Receive,
    Send,
    Close,
    Cancel,
    /// A poll that completes when another io_uring instance has completions.
    PollOtherRings,
}

#[derive(Default)]
struct SocketSlot {
    /// Destination and source of a pending connect. Boxed, because the kernel reads them later.
    addresses: Option<Box<(RawSocketAddr, Option<RawSocketAddr>)>>,
    /// The buffer of the current send, and how many of its bytes were sent.
    sending: Option<Vec<u8>>,
    sent: u32,
    /// Incremented on each connect, to recognize late completions of the slot's previous socket.
    generation: u16,
    /// Number of outstanding operations, except for `Prepare`. A slot is reused only at zero,
    /// so that no operation of its previous socket affects the next one.
    in_flight: u8,
    open: bool,
    /// A connect to `addresses` is waiting for `in_flight` to reach zero.
    connect_pending: bool,
    closes_after_connect: bool,
}

/// Keep `SocketSlot` small: a run may have a million of them.
const _: () = assert!(size_of::<SocketSlot>() <= 48);

pub(super) struct Ring {
    /// Fields are dropped in order: the io_uring must be dropped before `buffers` and `slots`.
    uring: IoUring,
    slots: Vec<SocketSlot>,
    buffers: BufferRing,
    queued: Vec<Entry>,
    completed: Vec<cqueue::Entry>,
    /// Slots, with their generation, whose multishot receive has ended and must be resubmitted.
    rearm: VecDeque<(u32, u16)>,
    /// Whether the last batch of completions has left receives to resubmit, or queued work.
    has_unread_input: bool,
    /// Addresses of abandoned connects. Kept alive because unsubmitted entries may point to them.
    #[allow(clippy::vec_box, reason = "what the kernel may point to must not move")]
    retired_addresses: Vec<Box<(RawSocketAddr, Option<RawSocketAddr>)>>,
    /// Whether a poll for completions of the other rings is active.
    polls_others: bool,
}

impl Ring {
    /// Creates a ring. Only the first ring, in which the thread waits, uses `DEFER_TASKRUN`; the
    /// others cannot, because they are polled from the first.
    pub(super) fn new(sockets: usize, is_first: bool) -> io::Result<Self> {
        let mut builder = IoUring::builder();
        let builder = match is_first {
            true => builder.setup_defer_taskrun(),
            false => builder.setup_coop_taskrun(),
        };
        let uring = builder
            .setup_single_issuer()
            .setup_taskrun_flag()
            .setup_clamp()
            .setup_cqsize(CQ_ENTRIES)
            .build(SQ_ENTRIES)?;
        let mut buffers = BufferRing::new();
        buffers.register(&uring.submitter())?;
        uring.submitter().register_files_sparse(sockets as u32)?;
        let slots = std::iter::repeat_with(SocketSlot::default).take(sockets).collect();
        let (queued, completed, retired) = (Vec::new(), Vec::new(), Vec::new());
        let rearm = VecDeque::new();
        let polls_others = false;
        Ok(Self {
            uring,
            slots,
            buffers,
            queued,
            completed,
            rearm,
            has_unread_input: false,
            retired_addresses: retired,
            polls_others,
        })
    }

    pub(super) fn descriptor(&self) -> RawFd {
        self.uring.as_raw_fd()
    }

    /// Arms a poll on `others`, the epoll descriptor of the other rings, so they can wake this one.
    pub(super) fn poll_other_rings(&mut self, others: RawFd) {
        if !std::mem::replace(&mut self.polls_others, true) {
            let poll = opcode::PollAdd::new(Fd(others), libc::POLLIN as u32).build();
            self.queued.push(poll.user_data(u64::from(Operation::PollOtherRings as u8) << 56));
        }
    }

    pub(super) fn connect(&mut self, at: u32, to: RawSocketAddr, from: Option<RawSocketAddr>) {
        let slot = &mut self.slots[at as usize];
        assert!(!slot.open, "a socket is connected once at a time");
        slot.generation = slot.generation.wrapping_add(1);
        slot.open = true;
        slot.connect_pending = true;
        self.retired_addresses.extend(slot.addresses.replace(Box::new((to, from))));
        self.begin_connect(at);
    }

    /// Starts a pending connect if all operations of the slot's previous socket have completed.
    fn begin_connect(&mut self, at: u32) {
        let slot = &mut self.slots[at as usize];
        let Some(addresses) =
            slot.addresses.as_ref().filter(|_| slot.connect_pending && slot.in_flight == 0)
        else {
            return;
        };
        slot.connect_pending = false;

        let target = DestinationSlot::try_from_slot_target(at).expect("slots are few");
        let socket = opcode::Socket::new(addresses.0.family(), libc::SOCK_STREAM, 0);
        let source = addresses.1.as_ref().map(RawSocketAddr::as_raw_parts);

        self.queue_linked_setup(at, socket.file_index(Some(target)).build());
        if let Some((address, length)) = source {
            // Defer the port choice to the connect, so that only the (source, destination) pair
            // must be unique, not the source alone.
            let no_port = enable_option(at, libc::IPPROTO_IP, libc::IP_BIND_ADDRESS_NO_PORT);
            self.queue_linked_setup(at, no_port);
            self.queue_linked_setup(at, opcode::Bind::new(Fixed(at), address, length).build());
        }
        let no_delay = enable_option(at, libc::IPPROTO_TCP, libc::TCP_NODELAY);
        self.queue(at, Operation::FinishSetup, no_delay);
    }

    /// Queues a socket setup operation, linked to the next entry. It yields a CQE only on failure.
    /// With a soft link, a failure would suppress the completion of the last step.
    fn queue_linked_setup(&mut self, at: u32, entry: Entry) {
        self.queue(at, Operation::Prepare, entry.flags(Flags::IO_HARDLINK | Flags::SKIP_SUCCESS));
    }

    /// The connect is not linked to the setup, because a cancellation does not find an operation
    /// that still waits for its predecessor.
    fn queue_connect(&mut self, at: u32) {
        let addresses = self.slots[at as usize].addresses.as_ref();
        let addresses = addresses.expect("a slot keeps its addresses until its connect completes");
        let (address, length) = addresses.0.as_raw_parts();
        let connect = opcode::Connect::new(Fixed(at), address, length).build();
        self.queue(at, Operation::Connect, connect);
    }

    pub(super) fn send(&mut self, at: u32, bytes: Vec<u8>) {
        let slot = &mut self.slots[at as usize];
        assert!(slot.sending.is_none(), "one send at a time per socket");
        slot.sent = 0;
        slot.sending = Some(bytes);
        self.queue_send(at);
    }

    fn queue_send(&mut self, at: u32) {
        let slot = &self.slots[at as usize];
        let rest = slot.sending.as_ref().map(|bytes| &bytes[slot.sent as usize..]);
        let Some(rest) = rest else { return };
        let entry = opcode::Send::new(Fixed(at), rest.as_ptr(), rest.len() as u32)
            .flags(libc::MSG_NOSIGNAL)
            .build();
        self.queue(at, Operation::Send, entry);
    }

    pub(super) fn close(&mut self, at: u32) {
        let slot = &mut self.slots[at as usize];
        if !slot.open {
            return;
        }
        slot.open = false;
        if std::mem::take(&mut slot.connect_pending) {
            slot.addresses = None;
            return;
        }
        if slot.addresses.is_some() {
            // The socket may not exist yet, so the close follows the setup or the connect.
            slot.closes_after_connect = true;
            let connect = user_data(at, slot.generation, Operation::Connect);
            let cancel = opcode::AsyncCancel::new(connect).build();
            return self.queue(at, Operation::Cancel, cancel);
        }
        if slot.in_flight > 0 {
            // An active receive keeps the socket open; only a shutdown ends it. The kernel does the
            // shutdown in a worker thread, so it is omitted when no receive is active.
            let shutdown = opcode::Shutdown::new(Fixed(at), libc::SHUT_RDWR).build();
            self.queue(
                at,
                Operation::Prepare,
                shutdown.flags(Flags::IO_HARDLINK | Flags::SKIP_SUCCESS),
            );
        }
        self.queue(at, Operation::Close, opcode::Close::new(Fixed(at)).build());
    }

    pub(super) fn slot_count(&self) -> u32 {
        self.slots.len() as u32
    }

    pub(super) fn has_pending_operations(&self, at: u32) -> bool {
        self.slots[at as usize].in_flight > 0
    }

    fn queue_receive(&mut self, at: u32) {
        let entry = opcode::RecvMulti::new(Fixed(at), buffers::GROUP_ID).build();
        self.queue(at, Operation::Receive, entry);
    }

    fn queue(&mut self, at: u32, operation: Operation, entry: Entry) {
        let slot = &mut self.slots[at as usize];
        slot.in_flight += u8::from(operation != Operation::Prepare);
        self.queued.push(entry.user_data(user_data(at, slot.generation, operation)));
    }

    /// Submits queued entries and runs deferred task work. Returns true if completions or more work
    /// are pending: the kernel does only part per call and gives no wake-up for the rest.
    pub(super) fn submit(&mut self) -> io::Result<bool> {
        self.move_to_submission_queue()?;
        let idle = {
            let submissions = self.uring.submission();
            submissions.is_empty() && !submissions.taskrun() && !submissions.cq_overflow()
        };
        if !idle {
            self.uring.submit()?;
        }
        self.retired_addresses.clear();
        let more = self.uring.submission().taskrun() || self.has_receives_to_rearm();
        Ok(more || !self.uring.completion().is_empty())
    }

    pub(super) fn submit_and_wait(&mut self, timeout: Duration) -> io::Result<()> {
        self.move_to_submission_queue()?;
        let done = self.enter_kernel(timeout);
        self.retired_addresses.clear();
        done
    }

    fn enter_kernel(&mut self, timeout: Duration) -> io::Result<()> {
        if timeout.is_zero() {
            return self.uring.submit().map(drop);
        }
        let time = Timespec::from(timeout);
        let args = SubmitArgs::new().timespec(&time);
        match self.uring.submitter().submit_with_args(1, &args) {
            Err(error)
                if matches!(
                    error.raw_os_error(),
                    Some(libc::ETIME | libc::EINTR | libc::EBUSY)
                ) =>
            {
                Ok(())
            }
            done => done.map(drop),
        }
    }

    /// Moves queued entries into the submission queue, and submits when it is full. A batch never
    /// ends inside a linked chain, because the kernel would cut the chain there.
    fn move_to_submission_queue(&mut self) -> io::Result<()> {
        let mut rest = &self.queued[..];
        while !rest.is_empty() {
            let mut submissions = self.uring.submission();
            let capacity = submissions.capacity() - submissions.len();
            let mut count = rest.len().min(capacity);
            while count > 0 && count < rest.len() && is_linked_to_next(&rest[count - 1]) {
                count -= 1;
            }
            // SAFETY: addresses live in boxed slots until connect completes, sent bytes in their
            // slot until the send completes, options are static.
            unsafe { submissions.push_multiple(&rest[..count]) }
                .map_err(|_| io::Error::other("submission queue full"))?;
            drop(submissions);
            rest = &rest[count..];
            if !rest.is_empty() {
                self.uring.submit()?;
            }
        }
        self.queued.clear();
        Ok(())
    }

    pub(super) fn drain_events(&mut self, mut on_event: impl FnMut(u32, SocketEvent<'_>)) {
        let mut completed = std::mem::take(&mut self.completed);
        completed.extend(self.uring.completion());

        // Recent kernels complete only 20 operations at a time, and queue the rest. The flag
        // `IORING_SQ_TASKRUN` may stay set on an empty queue, so it counts only with input.
        let has_input =
            completed.iter().any(|entry| cqueue::buffer_select(entry.flags()).is_some());
        let has_queued_work = has_input && self.uring.submission().taskrun();

        for entry in completed.drain(..) {
            self.handle_cqe(&entry, &mut on_event);
        }
        self.completed = completed;
        self.buffers.publish_recycled();
        self.has_unread_input = has_queued_work || !self.rearm.is_empty();

        // Re-arm at most half as many receives as there are buffers. Otherwise most would fail
        // again with ENOBUFS, and a burst on n sockets would cost n² receives.
        for _ in 0..buffers::COUNT / 2 {
            let Some((at, generation)) = self.rearm.pop_front() else { break };
            let slot = &self.slots[at as usize];
            if slot.open && slot.generation == generation {
                self.queue_receive(at);
            }
        }
    }

    pub(super) fn has_unread_input(&self) -> bool {
        self.has_unread_input
    }

    /// Whether receives are waiting to be re-armed. No completion will wake the thread for them.
    fn has_receives_to_rearm(&self) -> bool {
        !self.rearm.is_empty()
    }

    fn handle_cqe(
        &mut self,
        entry: &cqueue::Entry,
        on_event: &mut impl FnMut(u32, SocketEvent<'_>),
    ) {
        let data = entry.user_data();
        let (at, generation) = (data as u32, (data >> 32) as u16);
        let job = data >> 56;
        if job == Operation::PollOtherRings as u64 {
            self.polls_others = false;
            return;
        }
        let result = entry.result();
        let slot = &mut self.slots[at as usize];
        let current = slot.generation == generation;
        if job != Operation::Prepare as u64 && !cqueue::more(entry.flags()) {
            slot.in_flight = slot.in_flight.saturating_sub(1);
        }
        let is_connecting =
            job == Operation::FinishSetup as u64 || job == Operation::Connect as u64;
        if is_connecting && std::mem::take(&mut slot.closes_after_connect) {
            return self.queue(at, Operation::Close, opcode::Close::new(Fixed(at)).build());
        }
        match job {
            job if job == Operation::Receive as u64 => self.on_received(entry, current, on_event),
            job if job == Operation::Send as u64 => self.on_sent(at, result, current, on_event),
            job if job == Operation::FinishSetup as u64 && result >= 0 => self.queue_connect(at),
            _ if is_connecting && current => {
                slot.addresses = None;
                if result < 0 {
                    self.report_lost(at, Some(result), on_event);
                } else {
                    self.queue_receive(at);
                    on_event(at, SocketEvent::Connected);
                }
            }
            job if job == Operation::Prepare as u64 && current && result < 0 => {
                self.report_lost(at, Some(result), on_event);
            }
            _ => {}
        }
        if self.slots[at as usize].connect_pending {
            self.begin_connect(at);
        }
    }

    fn on_received(
        &mut self,
        entry: &cqueue::Entry,
        current: bool,
        on_event: &mut impl FnMut(u32, SocketEvent<'_>),
    ) {
        let at = entry.user_data() as u32;
        let result = entry.result();
        let live = current && self.slots[at as usize].open;
        if let Some(id) = cqueue::buffer_select(entry.flags()) {
            if live && result > 0 {
                on_event(at, SocketEvent::Received(self.buffers.filled(id, result as usize)));
            }
            self.buffers.recycle(id);
        }
        if cqueue::more(entry.flags()) || !current {
            return;
        }
        if result > 0 || result == -libc::ENOBUFS {
            if live {
                self.rearm.push_back((at, self.slots[at as usize].generation));
            }
        } else {
            self.report_lost(at, (result < 0).then_some(result), on_event);
        }
    }

    fn on_sent(
        &mut self,
        at: u32,
        result: i32,
        current: bool,
        on_event: &mut impl FnMut(u32, SocketEvent<'_>),
    ) {
        let slot = &mut self.slots[at as usize];
        let Some(len) = slot.sending.as_ref().map(Vec::len) else { return };
        if result > 0 {
            slot.sent += result as u32;
            if (slot.sent as usize) < len && slot.open && current {
                return self.queue_send(at);
            }
        }
        let bytes = slot.sending.take().unwrap_or_default();
        if current && result > 0 {
            on_event(at, SocketEvent::Sent(bytes));
        } else if current {
            self.report_lost(at, Some(result), on_event);
        }
    }

    /// Reports a socket as closed, at most once, and frees its slot.
    fn report_lost(
        &mut self,
        at: u32,
        result: Option<i32>,
        on_event: &mut impl FnMut(u32, SocketEvent<'_>),
    ) {
        if !self.slots[at as usize].open {
            return;
        }
        self.close(at);
        on_event(at, SocketEvent::Lost(result.map(|code| io::Error::from_raw_os_error(-code))));
    }
}

fn enable_option(at: u32, level: i32, name: i32) -> Entry {
    let value = (&raw const SOCKOPT_ON).cast();
    let length = size_of::<i32>() as u32;
    opcode::SetSockOpt::new(Fixed(at), level as u32, name as u32, value, length).build()
}

fn user_data(at: u32, generation: u16, operation: Operation) -> u64 {
    u64::from(operation as u8) << 56 | u64::from(generation) << 32 | u64::from(at)
}

fn is_linked_to_next(entry: &Entry) -> bool {
    // Every entry of a linked chain except the last is an `Operation::Prepare`.
    entry.get_user_data() >> 56 == Operation::Prepare as u64
}
