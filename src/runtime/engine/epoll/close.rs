//! Closes connections gracefully: sends queued bytes and FIN, awaits the peer's FIN, closes.

use super::Engine;
use crate::engine::Socket;
use crate::engine::table::{NO_OUTBOX, State};
use rustix::net::{Shutdown, shutdown, sockopt};
use std::time::Duration;

impl Engine {
    pub(super) fn advance_closing(&mut self) {
        while let Some(socket) = self.sends.closing.pop() {
            let Some(entry) = self.sends.table.get(socket) else { continue };
            let drained = entry.outbox == NO_OUTBOX;
            match entry.state {
                State::Draining if drained => {
                    entry.state = State::Finished;
                    // If this fails the peer is gone, which the next receive reports.
                    let _ = self.descriptor(socket).map(|fd| shutdown(fd, Shutdown::Write));
                }
                State::DrainingLast if drained => self.stop_io(socket),
                State::Cancelling => self.stop_io(socket),
                _ => {}
            }
        }

        for socket in self.sends.take_close_batch() {
            self.close(socket);
        }
    }

    /// Ignores the socket's further events, and queues its close.
    fn stop_io(&mut self, socket: Socket) {
        let Some(entry) = self.sends.table.get(socket) else { return };
        (entry.receiving, entry.sending) = (false, false);
        self.sends.queue_close(socket);
    }

    fn close(&mut self, socket: Socket) {
        let Some(entry) = self.sends.table.get(socket) else { return };
        let is_reset = entry.reset;
        if let Some(fd) = self.descriptors[socket.slot as usize].take()
            && is_reset
        {
            // Close with a TCP reset, so that the kernel frees the data that the peer has not read.
            let _ = sockopt::set_socket_linger(&fd, Some(Duration::ZERO));
        }
        self.sends.table.free(socket);
        self.free.push(socket.slot);
    }
}
