//! Sends bytes: one pending send per connection, each with all queued bytes.

use super::Engine;
use super::op::{Op, Tag};
use crate::engine::Handler;
use crate::engine::sends::CloseMode;
use crate::engine::table::{CloseCause, NO_OUTBOX, Socket, State};
use io_uring::opcode::Send;
use io_uring::types::Fixed;

/// Maximum capacity that the `dirty` vector retains between event loop iterations.
const DIRTY_CAPACITY_MAX: usize = 4_096;

impl Engine {
    /// Starts a send on each socket that has new output and no send in progress.
    pub(super) fn send_dirty(&mut self) {
        let mut dirty = std::mem::take(&mut self.sends.dirty);
        for socket in dirty.drain(..) {
            if let Some(entry) = self.sends.table.get(socket) {
                entry.is_dirty = false;
                self.start_send(socket);
            }
        }
        if dirty.capacity() <= DIRTY_CAPACITY_MAX {
            self.sends.dirty = dirty;
        }
    }

    fn start_send(&mut self, socket: Socket) {
        let (ring, index) = self.ring_and_local_slot(socket);
        let sends = &mut *self.sends;
        let Some(entry) = sends.table.get(socket) else { return };
        if entry.sending || entry.outbox == NO_OUTBOX || entry.state > State::DrainingLast {
            return;
        }
        let Some(rest) = sends.outboxes.next_chunk(entry.outbox) else { return };
        entry.sending = true;
        let length = u32::try_from(rest.len()).unwrap_or(u32::MAX);
        // MSG_WAITALL is not used: after 128 waits for socket buffer space, the kernel moves the
        // rest of such a send to a worker thread, one for each slow reader.
        let send = Send::new(Fixed(index), rest.as_ptr(), length).flags(libc::MSG_NOSIGNAL).build();
        // SAFETY: the bytes are in the outbox's `in_flight` buffer, which is neither changed nor
        // freed before `on_send` clears `sending`.
        unsafe { self.rings[ring].push(send, Tag::new(Op::Send, index, socket.generation)) };
    }

    pub(super) fn on_send(
        &mut self,
        ring: usize,
        tag: Tag,
        result: i32,
        handler: &mut impl Handler,
    ) {
        let socket = self.socket_for_tag(ring, tag);
        let Some(entry) = self.sends.table.get(socket) else { return };
        entry.sending = false;
        let (state, outbox) = (entry.state, entry.outbox);
        if state >= State::Cancelling {
            return self.sends.closing.push(socket);
        }
        let Ok(bytes) = usize::try_from(result) else {
            return self.on_send_failed(socket, -result);
        };
        self.sends.counters.sends += 1;
        self.sends.counters.sent_bytes += bytes as u64;
        let backlog = self.sends.outboxes.record_sent(outbox, bytes);
        if backlog == 0 {
            self.sends.outboxes.release(outbox);
            self.sends.table.get(socket).expect("seen above").outbox = NO_OUTBOX;
        } else {
            self.mark_dirty(socket);
        }
        match state {
            State::Open => handler.on_sent(&mut self.sends, socket, backlog),
            _ => self.sends.closing.push(socket),
        }
    }

    fn mark_dirty(&mut self, socket: Socket) {
        if let Some(entry) = self.sends.table.get(socket)
            && !entry.is_dirty
        {
            entry.is_dirty = true;
            self.sends.dirty.push(socket);
        }
    }

    /// Handles a send error. If the peer is gone, its last bytes may still be unread: the active
    /// receive delivers them and then reports the close.
    fn on_send_failed(&mut self, socket: Socket, errno: i32) {
        let Some(entry) = self.sends.table.get(socket) else { return };
        let receiving = entry.receiving;
        if entry.state != State::Open {
            return self.sends.set_state(socket, State::Cancelling);
        }
        if receiving && matches!(errno, libc::EPIPE | libc::ECONNRESET) {
            entry.write_failed = true;
            let outbox = std::mem::replace(&mut entry.outbox, NO_OUTBOX);
            self.sends.outboxes.release(outbox);
            return;
        }
        let errno = u16::try_from(errno).unwrap_or(u16::MAX);
        self.sends.end_connection(socket, CloseCause::SendFailed(errno), CloseMode::Reset);
    }
}
