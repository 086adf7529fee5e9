//! Graceful close: send the queued bytes and FIN, await the peer's FIN, cancel requests, close.
//!
//! The slot is closed last, when no request of the connection is pending. An earlier close would
//! not send FIN, because requests hold the socket, and completions of the old and the next
//! connection could mix.

use super::Engine;
use super::op::{Op, Tag};
use crate::engine::sys;
use crate::engine::table::{NO_OUTBOX, Socket, State};
use io_uring::opcode::{Close, FixedFdInstall, SetSockOpt};
use io_uring::types::Fixed;
use std::mem::size_of;

static LINGER_RESET: libc::linger = libc::linger { l_onoff: 1, l_linger: 0 };

/// Omits `IORING_FIXED_FD_NO_CLOEXEC`, so the temporary descriptor for FIN is close-on-exec.
const INSTALL_FLAGS: u32 = 0;

impl Engine {
    pub(super) fn advance_closing_sockets(&mut self) {
        let mut steps = std::mem::take(&mut self.sends.closing);
        for socket in steps.drain(..) {
            self.advance_close(socket);
        }
        debug_assert!(self.sends.closing.is_empty(), "a step makes no steps");
        self.sends.closing = steps;

        for socket in self.sends.take_close_batch() {
            self.close(socket);
        }
    }

    fn advance_close(&mut self, socket: Socket) {
        let (ring, index) = self.ring_and_local_slot(socket);
        let Some(entry) = self.sends.table.get(socket) else { return };
        let drained = !entry.sending && entry.outbox == NO_OUTBOX;
        match entry.state {
            State::Draining if drained => {
                entry.state = State::Finishing;
                let install = FixedFdInstall::new(Fixed(index), INSTALL_FLAGS).build();
                let tag = Tag::new(Op::Install, index, socket.generation);
                // SAFETY: the request contains no pointers.
                unsafe { self.rings[ring].push(install, tag) };
            }
            State::DrainingLast if drained => {
                entry.state = State::Cancelling;
                self.cancel_requests_or_close(socket);
            }
            State::Cancelling => self.cancel_requests_or_close(socket),
            _ => {}
        }
    }

    fn cancel_requests_or_close(&mut self, socket: Socket) {
        let (ring, index) = self.ring_and_local_slot(socket);
        let Some(entry) = self.sends.table.get(socket) else { return };
        let ring = &mut self.rings[ring];
        let tag = |op| Tag::new(op, index, socket.generation);
        entry.unbuffered = false;
        if entry.receiving || entry.sending {
            // Cancel by tag, a hash lookup. Cancelling by socket would scan every request.
            if entry.receiving {
                ring.cancel(tag(Op::Receive));
            }
            if entry.sending {
                ring.cancel(tag(Op::Send));
            }
            return;
        }
        self.sends.queue_close(socket);
    }

    fn close(&mut self, socket: Socket) {
        let (ring, index) = self.ring_and_local_slot(socket);
        let Some(entry) = self.sends.table.get(socket) else { return };
        let ring = &mut self.rings[ring];
        let tag = |op| Tag::new(op, index, socket.generation);
        if entry.reset {
            let value = (&raw const LINGER_RESET).cast();
            let (level, name) = (libc::SOL_SOCKET as u32, libc::SO_LINGER as u32);
            let bytes = size_of::<libc::linger>() as u32;
            let option = SetSockOpt::new(Fixed(index), level, name, value, bytes).build();
            // SAFETY: the value is static.
            unsafe { ring.push_skipping_success(option, tag(Op::Ignored)) };
        }
        // SAFETY: the request contains no pointers.
        unsafe { ring.push(Close::new(Fixed(index)).build(), tag(Op::Close)) };
    }

    /// Retries an io_uring cancel that found no request, unless the request has since finished.
    pub(super) fn on_cancel_failed(&mut self, ring: usize, tag: Tag) {
        let socket = self.socket_for_tag(ring, tag);
        if let Some(entry) = self.sends.table.get(socket)
            && entry.state == State::Cancelling
            && (entry.receiving || entry.sending)
        {
            self.sends.closing.push(socket);
        }
    }

    pub(super) fn on_descriptor_installed(&mut self, ring: usize, tag: Tag, result: i32) {
        let socket = self.socket_for_tag(ring, tag);
        let installed = sys::owned_fd(result);
        let Some(entry) = self.sends.table.get(socket) else { return };
        if entry.state != State::Finishing {
            return;
        }
        match installed {
            Ok(fd) if entry.receiving || entry.unbuffered => {
                sys::send_fin(fd);
                entry.state = State::Finished;
            }
            // The peer closed first, or no descriptor is free. Closing the io_uring slot sends FIN.
            _ => self.sends.set_state(socket, State::Cancelling),
        }
    }

    pub(super) fn on_socket_closed(&mut self, ring: usize, tag: Tag) {
        let socket = self.socket_for_tag(ring, tag);
        self.sends.table.free(socket);
        self.rings[ring].occupied -= 1;
        self.accepts_due = !self.listeners.is_empty();
    }
}
