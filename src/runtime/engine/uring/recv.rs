//! Receives bytes: one multishot receive per connection, into buffers shared by the ring.

use super::Engine;
use super::buffers::BUFFER_GROUP;
use super::op::{Op, Tag};
use super::ring::Pass;
use crate::engine::Handler;
use crate::engine::limits::UNBUFFERED_QUEUE_CAPACITY;
use crate::engine::sends::CloseMode;
use crate::engine::table::{CloseCause, Socket, State};
use io_uring::cqueue;
use io_uring::opcode::{RecvMulti, SetSockOpt};
use io_uring::types::Fixed;
use std::mem::size_of;

/// The value of an enabled socket option. Static, because the kernel may read it at any time.
static OPTION_ENABLED: i32 = 1;

impl Engine {
    pub(super) fn arm_receive(&mut self, socket: Socket) {
        let (ring, index) = self.ring_and_local_slot(socket);
        let Some(entry) = self.sends.table.get(socket) else { return };
        entry.receiving = true;
        let receive = RecvMulti::new(Fixed(index), BUFFER_GROUP).build();
        // SAFETY: the request contains no pointers; its buffers belong to the ring.
        unsafe { self.rings[ring].push(receive, Tag::new(Op::Receive, index, socket.generation)) };
    }

    pub(super) fn on_receive(
        &mut self,
        ring: usize,
        tag: Tag,
        result: i32,
        flags: u32,
        handler: &mut impl Handler,
    ) {
        let socket = self.socket_for_tag(ring, tag);
        if let Some(buffer) = cqueue::buffer_select(flags) {
            let length = usize::try_from(result).unwrap_or(0);
            self.sends.counters.receives += 1;
            self.sends.counters.received_bytes += length as u64;
            // After the handler has released the connection, input is read and discarded.
            if length > 0 && self.sends.table.get_if_open(socket).is_some() {
                let bytes = self.rings[ring].buffers.bytes(buffer, length);
                handler.on_data(&mut self.sends, socket, bytes);
            }
            self.rings[ring].buffers.recycle(buffer);
        }
        if !cqueue::more(flags) {
            self.on_receive_ended(socket, result);
        }
    }

    /// Handles the end of a multishot receive: no buffer was free, or the connection has ended.
    fn on_receive_ended(&mut self, socket: Socket, result: i32) {
        let Some(entry) = self.sends.table.get(socket) else { return };
        entry.receiving = false;
        let (state, write_failed) = (entry.state, entry.write_failed);
        if state >= State::Cancelling {
            return self.sends.closing.push(socket);
        }
        if result > 0 {
            return self.arm_receive(socket);
        }
        if result == -libc::ENOBUFS {
            entry.unbuffered = true;
            self.sends.counters.receive_buffer_misses += 1;
            let (ring, _) = self.ring_and_local_slot(socket);
            return self.rings[ring].unbuffered.push_back(socket);
        }
        let cause = match -result {
            _ if write_failed => CloseCause::Reset,
            0 => CloseCause::PeerClosed,
            libc::ECONNRESET | libc::EPIPE => CloseCause::Reset,
            libc::ETIMEDOUT | libc::EHOSTUNREACH | libc::ENETUNREACH => CloseCause::TimedOut,
            errno => CloseCause::ReceiveFailed(u16::try_from(errno).unwrap_or(u16::MAX)),
        };
        let peer_finished = cause == CloseCause::PeerClosed;
        match state {
            State::Open if peer_finished => {
                self.sends.end_connection(socket, cause, CloseMode::AfterPeerFin)
            }
            State::Open => self.sends.end_connection(socket, cause, CloseMode::Now),
            State::Draining if peer_finished => self.sends.set_state(socket, State::DrainingLast),
            // A descriptor for sending FIN is being created; the close continues after that.
            State::Finishing => {}
            _ => self.sends.set_state(socket, State::Cancelling),
        }
    }

    /// Re-arms receives that failed with ENOBUFS. Re-arming all n of them together would cost n²
    /// receives in a burst, so a ring re-arms only once it has handled its pending input, and at
    /// most half as many receives as it has buffers.
    pub(super) fn resume_receives(&mut self) {
        for ring in 0..self.rings.len() {
            if self.rings[ring].unbuffered.is_empty() || self.rings[ring].pass != Pass::Complete {
                continue;
            }

            self.rings[ring].pass = Pass::Started;
            self.rings[ring].buffers.grow();
            for _ in 0..self.rings[ring].buffers.provided_count().div_ceil(2) {
                let Some(socket) = self.rings[ring].unbuffered.pop_front() else { break };
                if let Some(entry) = self.sends.table.get(socket)
                    && std::mem::take(&mut entry.unbuffered)
                {
                    self.arm_receive(socket);
                }
            }
            if self.rings[ring].unbuffered.is_empty() {
                self.rings[ring].unbuffered.shrink_to(UNBUFFERED_QUEUE_CAPACITY);
            }
        }
    }

    pub(super) fn has_sockets_awaiting_buffers(&self) -> bool {
        self.rings.iter().any(|ring| !ring.unbuffered.is_empty())
    }

    pub(super) fn flush_quick_acks(&mut self) {
        let mut sockets = std::mem::take(&mut self.sends.quick_acks);
        for socket in sockets.drain(..) {
            if self.sends.table.get_if_open(socket).is_none() {
                continue;
            }
            self.sends.counters.quick_acks += 1;
            let (ring, index) = self.ring_and_local_slot(socket);
            let value = (&raw const OPTION_ENABLED).cast();
            let (level, name) = (libc::IPPROTO_TCP as u32, libc::TCP_QUICKACK as u32);
            let entry = SetSockOpt::new(Fixed(index), level, name, value, size_of::<i32>() as u32);
            let tag = Tag::new(Op::Option, index, socket.generation);
            // SAFETY: `value` points to a static, which outlives the operation.
            unsafe { self.rings[ring].push_skipping_success(entry.build(), tag) };
        }
        self.sends.quick_acks = sockets;
    }
}
