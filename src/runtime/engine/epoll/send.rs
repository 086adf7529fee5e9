//! Writes queued bytes to sockets. After `EAGAIN`, continues when the socket is writable again.

use super::Engine;
use crate::engine::sends::CloseMode;
use crate::engine::table::{NO_OUTBOX, State};
use crate::engine::{CloseCause, Socket};
use rustix::io::Errno;
use rustix::net::{SendFlags, send};

/// Sends this small may be reported late, since the handler throttles only far larger backlogs.
const LATE_NOTIFY_BYTES: usize = 4 * 1_024;

/// Maximum capacity that the `dirty` vector retains between event loop iterations.
const DIRTY_CAPACITY_MAX: usize = 4_096;

impl Engine {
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

    pub(super) fn on_writable(&mut self, socket: Socket) {
        let Some(entry) = self.sends.table.get(socket) else { return };
        if std::mem::take(&mut entry.sending) {
            self.start_send(socket);
        }
    }

    fn start_send(&mut self, socket: Socket) {
        let sends = &mut self.sends;
        let Some(entry) = sends.table.get(socket) else { return };
        if entry.sending || entry.outbox == NO_OUTBOX || entry.state > State::DrainingLast {
            return;
        }
        let (state, outbox) = (entry.state, entry.outbox);
        let Some(Some(fd)) = self.descriptors.get(socket.slot as usize) else { return };
        let mut written = 0;
        while let Some(rest) = sends.outboxes.next_chunk(outbox) {
            match send(fd, rest, SendFlags::NOSIGNAL | SendFlags::DONTWAIT) {
                Ok(bytes) => {
                    written += bytes;
                    sends.counters.sends += 1;
                    sends.counters.sent_bytes += bytes as u64;
                    sends.outboxes.record_sent(outbox, bytes);
                }
                Err(Errno::INTR) => {}
                Err(Errno::AGAIN) => {
                    sends.table.get(socket).expect("seen above").sending = true;
                    break;
                }
                Err(error) => return self.on_send_failed(socket, error),
            }
        }
        let backlog = sends.outboxes.backlog(outbox);
        if backlog == 0 {
            sends.outboxes.release(outbox);
            sends.table.get(socket).expect("seen above").outbox = NO_OUTBOX;
        }
        match state {
            State::Open if written > 0 => {
                self.is_notify_urgent |= written > LATE_NOTIFY_BYTES;
                self.sent.push((socket, backlog));
            }
            State::Open => {}
            _ => sends.closing.push(socket),
        }
    }

    /// Handles a send error. If the peer is gone, its last bytes may still be unread: the next
    /// receive delivers them and then reports the close.
    fn on_send_failed(&mut self, socket: Socket, error: Errno) {
        let Some(entry) = self.sends.table.get(socket) else { return };
        if entry.state != State::Open {
            return self.sends.set_state(socket, State::Cancelling);
        }
        if entry.receiving && matches!(error, Errno::PIPE | Errno::CONNRESET) {
            entry.write_failed = true;
            let outbox = std::mem::replace(&mut entry.outbox, NO_OUTBOX);
            self.sends.outboxes.release(outbox);
            self.unread.push(socket);
            return;
        }
        self.sends.end_connection(
            socket,
            CloseCause::SendFailed(error.raw_os_error() as u16),
            CloseMode::Reset,
        );
    }
}
