//! One io_uring with its queues, its table of sockets, its receive buffers and its accept slots.

use super::buffers::{BUFFER_GROUP, ReceiveBuffers};
use super::op::{Op, Tag};
use crate::engine::counters::Counters;
use crate::engine::error::EngineError;
use crate::engine::limits::{
    ACCEPTS_IN_FLIGHT, COMPLETIONS_MAX, DROP_WAIT_MS, SLOT_GAP_MAX, SUBMISSIONS_MAX,
};
use crate::engine::table::Socket;
use crate::engine::{listen, sys};
use io_uring::types::{CancelBuilder, SubmitArgs, Timespec};
use io_uring::{EnterFlags, IoUring, cqueue, squeue};
use rustix::process::Resource;
use std::collections::VecDeque;
use std::io;
use std::mem::{ManuallyDrop, MaybeUninit};
use std::os::fd::{AsFd, AsRawFd, BorrowedFd};
use std::time::Duration;

/// The buffer into which the kernel writes the peer's address for one accept.
pub(super) struct AcceptAddress {
    pub address: libc::sockaddr_storage,
    pub length: libc::socklen_t,
    /// The listener of the pending accept, if there is one.
    pub listener: Option<u8>,
}

/// One io_uring. Lives on the core that created it (SINGLE_ISSUER).
pub(super) struct Ring {
    uring: IoUring,
    pub buffers: ManuallyDrop<ReceiveBuffers>,
    /// Boxed, never resized: the kernel holds addresses into it.
    pub accept_addresses: ManuallyDrop<Box<[AcceptAddress]>>,
    pub pending_accepts: usize,
    /// Slots in use, including connections that are being closed.
    pub occupied: u32,
    /// Sockets whose receive ended because no buffer was free, oldest first.
    pub unbuffered: VecDeque<Socket>,
    pub pass: Pass,
    /// True if the kernel is allocating slots far above the lowest free one.
    sparse: bool,
    /// Requests that did not fit into the submission queue.
    overflow: VecDeque<squeue::Entry>,
    /// The number of requests that await their final completion. Requests that report only failures
    /// (cancels, options) own no memory and are not counted.
    in_flight: usize,
}

/// How far a ring is in the engine's current pass over its input.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Pass {
    Started,
    /// An [`Op::PassEnd`] is on its way.
    Marked,
    Complete,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum WakeMode {
    /// The kernel's task work runs inside the core's own system calls. This is the cheapest mode,
    /// but such a ring wakes the core only while the core sleeps in it.
    Direct,
    /// The core sleeps in another ring, which polls this ring's descriptor. Each packet interrupts
    /// any sleep of the thread.
    ByDescriptor,
}

impl Ring {
    pub fn new(
        slots: u32,
        receive_buffers: u16,
        receive_buffer_bytes: u32,
        wake_mode: WakeMode,
    ) -> Result<Self, EngineError> {
        let mut builder = IoUring::builder();
        match wake_mode {
            WakeMode::Direct => builder.setup_defer_taskrun(),
            WakeMode::ByDescriptor => builder.setup_coop_taskrun(),
        };
        let uring = builder
            .setup_single_issuer()
            .setup_taskrun_flag()
            .setup_submit_all()
            .dontfork()
            .setup_cqsize(COMPLETIONS_MAX)
            .build(SUBMISSIONS_MAX)
            .map_err(EngineError::from_setup)?;
        let failed = |what| move |source| EngineError::Kernel { what, source };
        let submitter = uring.submitter();
        submitter.register_files_sparse(slots).map_err(|source| match source.raw_os_error() {
            Some(libc::EMFILE) => EngineError::Files { limit: sys::soft_limit(Resource::Nofile) },
            _ => EngineError::Kernel { what: "register a table of sockets", source },
        })?;
        let buffers = ReceiveBuffers::new(receive_buffers, receive_buffer_bytes)
            .map_err(failed("reserve receive buffers"))?;
        // SAFETY: the descriptors are page aligned, hold `count` entries, and live until the ring
        // has quiesced (`Drop`).
        unsafe {
            submitter.register_buf_ring_with_flags(
                buffers.descriptors_address(),
                buffers.count(),
                BUFFER_GROUP,
                0,
            )
        }
        .map_err(failed("register receive buffers"))?;
        let new_address =
            || AcceptAddress { address: listen::zeroed_sockaddr(), length: 0, listener: None };
        Ok(Self {
            uring,
            buffers: ManuallyDrop::new(buffers),
            accept_addresses: ManuallyDrop::new(
                (0..ACCEPTS_IN_FLIGHT).map(|_| new_address()).collect(),
            ),
            pending_accepts: 0,
            occupied: 0,
            unbuffered: VecDeque::new(),
            pass: Pass::Started,
            sparse: false,
            overflow: VecDeque::new(),
            in_flight: 0,
        })
    }

    /// Queues a request that reports its completion.
    ///
    /// # Safety
    ///
    /// The request's memory must stay valid and unchanged until its last completion.
    pub unsafe fn push(&mut self, entry: squeue::Entry, tag: Tag) {
        self.in_flight += 1;
        // SAFETY: the caller upholds this function's contract.
        unsafe { self.enqueue(entry.user_data(tag.pack())) }
    }

    /// Queues a request that reports only its failure.
    ///
    /// # Safety
    ///
    /// The memory that the request points to must be static.
    pub unsafe fn push_skipping_success(&mut self, entry: squeue::Entry, tag: Tag) {
        let entry = entry.user_data(tag.pack()).flags(squeue::Flags::SKIP_SUCCESS);
        // SAFETY: the caller upholds this function's contract.
        unsafe { self.enqueue(entry) }
    }

    /// # Safety
    ///
    /// As for [`Self::push`].
    unsafe fn enqueue(&mut self, entry: squeue::Entry) {
        // SAFETY: the caller upholds the contract of `push`.
        if self.overflow.is_empty() && unsafe { self.uring.submission().push(&entry) }.is_ok() {
            return;
        }
        self.overflow.push_back(entry);
    }

    /// Marks the end of the input that is pending now. Clients that send a request for each
    /// response can keep a ring from ever being empty at the end of a turn.
    pub fn mark_pass_end(&mut self) {
        // Unlike a no-op, a timeout completes behind the work that the kernel has deferred.
        static IMMEDIATELY: Timespec = Timespec::new();

        if self.pass == Pass::Started {
            self.pass = Pass::Marked;
            let marker = io_uring::opcode::Timeout::new(&raw const IMMEDIATELY).build();
            // SAFETY: the request points only to static memory.
            unsafe { self.push(marker, Tag::new(Op::PassEnd, 0, 0)) };
        }
    }

    pub fn record_slot_allocated(&mut self, index: u32) {
        self.occupied += 1;
        self.sparse |= index >= self.occupied + SLOT_GAP_MAX;
    }

    /// Restarts the kernel's search for a free socket slot at the lowest one. Otherwise connection
    /// churn would spread the used slots over the whole table, and per-slot data would grow.
    pub fn keep_slots_dense(&mut self, slots: u32) {
        if std::mem::take(&mut self.sparse) {
            sys::reset_file_slot_search(self.uring.as_raw_fd(), slots);
        }
    }

    /// Cancels the request with the tag `target`. That request's completion reports the result.
    pub fn cancel(&mut self, target: Tag) {
        let cancel = io_uring::opcode::AsyncCancel::new(target.pack()).build();
        let tag = Tag::new(Op::Cancel, target.index, target.generation);
        // SAFETY: the request contains no pointers.
        unsafe { self.push_skipping_success(cancel, tag) };
    }

    /// Submits queued requests and waits for a completion or the timeout, in one system call.
    pub fn wait(&mut self, timeout: Option<Duration>, counters: &mut Counters) {
        if !self.overflow.is_empty() {
            return self.enter(counters);
        }
        counters.enters += 1;

        // Otherwise the kernel counts a thread with pending receives as waiting for a disk. Linux
        // before 6.15 rejects the flag.
        let mut flags = EnterFlags::GETEVENTS | EnterFlags::EXT_ARG;
        flags.set(EnterFlags::NO_IOWAIT, self.uring.params().is_feature_no_iowait());
        let timeout = timeout.map(Timespec::from);
        let args = timeout.as_ref().map_or(SubmitArgs::new(), |it| SubmitArgs::new().timespec(it));
        let queued = self.uring.submission().len() as u32;

        // Errors (a signal, a full completion queue) only end the wait early.
        // SAFETY: `args` is the structure that EXT_ARG requires, and it and `timeout` outlive the
        // call. This thread owns the ring.
        let _ = unsafe { self.uring.submitter().enter(queued, 1, flags.bits(), Some(&args)) };
    }

    /// Returns true if there are completions or the kernel flags deferred work. The flag may be
    /// stale, because the kernel can set it after the work is done, and it then stays set.
    pub fn may_have_completions(&mut self) -> bool {
        let submission = self.uring.submission();
        let due = submission.taskrun() || submission.cq_overflow();
        drop(submission);
        due || self.has_completions()
    }

    pub fn has_completions(&mut self) -> bool {
        !self.uring.completion().is_empty()
    }

    /// Submits queued requests and runs due completions, in one system call or none if idle.
    pub fn enter(&mut self, counters: &mut Counters) {
        while !self.overflow.is_empty() {
            counters.enters += 1;
            if !self.submit_overflow() {
                break;
            }
        }
        let mut submission = self.uring.submission();
        submission.sync();
        let queued = submission.len();
        let due = submission.taskrun() || submission.cq_overflow();
        drop(submission);
        if queued > 0 || due {
            counters.enters += 1;
            // Deferred task work runs only with GETEVENTS. A failure (EBUSY, EINTR, EAGAIN) leaves
            // the queue as it is for the next turn.
            // SAFETY: no argument pointer is passed, and this thread owns the ring.
            let _ = unsafe {
                let flags = EnterFlags::GETEVENTS.bits();
                self.uring.submitter().enter::<libc::sigset_t>(queued as u32, 0, flags, None)
            };
        }
    }

    /// Like [`Self::enter`], but fetches nothing while an earlier turn has left completions, which
    /// hold receive buffers.
    pub fn fetch_if_empty(&mut self, counters: &mut Counters) {
        if self.has_completions() { self.submit(counters) } else { self.enter(counters) }
    }

    /// Submits queued requests without fetching completions.
    pub fn submit(&mut self, counters: &mut Counters) {
        while !self.overflow.is_empty() {
            counters.enters += 1;
            if !self.submit_overflow() {
                return;
            }
        }
        let mut submission = self.uring.submission();
        submission.sync();
        let queued = submission.len();
        drop(submission);
        if queued > 0 {
            counters.enters += 1;
            // `IoUring::submit` would also make the kernel receive new input, which would delay the
            // last of many pushes. After a failure the queue stays as it is for the next turn.
            // SAFETY: no argument pointer is passed, and this thread owns the ring.
            let _ = unsafe {
                let flags = EnterFlags::empty().bits();
                self.uring.submitter().enter::<libc::sigset_t>(queued as u32, 0, flags, None)
            };
        }
    }

    /// Submits the queue and refills it from `overflow`. Returns false if no request was moved.
    fn submit_overflow(&mut self) -> bool {
        if self.uring.submit().is_err() {
            return false;
        }
        let mut submission = self.uring.submission();
        submission.sync();
        let before = self.overflow.len();
        while let Some(entry) = self.overflow.front() {
            // SAFETY: the caller that queued the entry guarantees that it stays valid.
            if unsafe { submission.push(entry) }.is_err() {
                break;
            }
            self.overflow.pop_front();
        }
        self.overflow.len() < before
    }

    #[cfg(test)]
    pub fn in_flight_count(&self) -> usize {
        self.in_flight
    }

    /// Moves completions into `batch`. Returns the filled part, which is empty if there are none.
    pub fn reap<'b>(&mut self, batch: &'b mut [MaybeUninit<cqueue::Entry>]) -> &'b [cqueue::Entry] {
        let completions = self.uring.completion().fill(batch);
        for completion in completions.iter() {
            let silent = matches!(
                Tag::unpack(completion.user_data()).op,
                Op::Cancel | Op::Option | Op::Ignored
            );
            if !silent && !cqueue::more(completion.flags()) {
                self.in_flight -= 1;
            }
        }
        completions
    }

    /// Cancels all requests and waits until the kernel releases our buffers. False on a timeout.
    pub fn quiesce(&mut self) -> bool {
        let mut batch = [const { MaybeUninit::uninit() }; 64];
        let timeout = Timespec::new().sec(DROP_WAIT_MS / 1_000);
        while !self.overflow.is_empty() && self.submit_overflow() {}
        let _ = self.uring.submit();
        // NotFound means that there was nothing to cancel.
        let _ = self.uring.submitter().register_sync_cancel(Some(timeout), CancelBuilder::any());
        let mut rounds = 0;
        while self.in_flight > 0 && rounds < DROP_WAIT_MS {
            let tick = Timespec::new().nsec(1_000_000);
            let args = SubmitArgs::new().timespec(&tick);
            match self.uring.submitter().submit_with_args(1, &args) {
                Err(error) if error.raw_os_error() == Some(libc::ETIME) => rounds += 1,
                Err(error) if error.kind() != io::ErrorKind::Interrupted => rounds += 1,
                _ => {}
            }
            while !self.reap(&mut batch).is_empty() {}
        }
        self.in_flight == 0
    }
}

impl AsFd for Ring {
    fn as_fd(&self) -> BorrowedFd<'_> {
        // SAFETY: the ring keeps its descriptor open for as long as it is borrowed.
        unsafe { BorrowedFd::borrow_raw(self.uring.as_raw_fd()) }
    }
}

impl Drop for Ring {
    fn drop(&mut self) {
        if !self.quiesce() {
            // The kernel may still write to the buffers: leak them rather than corrupt memory.
            return;
        }
        let _ = self.uring.submitter().unregister_buf_ring(BUFFER_GROUP);
        // SAFETY: dropped once, here, and not used afterwards; no request is in flight.
        unsafe {
            ManuallyDrop::drop(&mut self.buffers);
            ManuallyDrop::drop(&mut self.accept_addresses);
        }
    }
}
