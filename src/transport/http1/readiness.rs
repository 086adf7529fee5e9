//! Caches socket readiness from edge-triggered epoll events. Checking it needs no system call, and
//! one `epoll_wait` serves all sockets.

use nacre_runtime::executor::EventFlags;
use std::cell::Cell;

pub(super) const INTEREST: EventFlags =
    EventFlags::IN.union(EventFlags::OUT).union(EventFlags::RDHUP).union(EventFlags::ET);

/// Readiness of one socket. A flag is cleared only when a read or write shows that the socket is no
/// longer ready; the next event sets it again.
#[derive(Debug)]
pub(super) struct SocketReadiness {
    readable: Cell<bool>,
    writable: Cell<bool>,
    /// The client has closed its side or disconnected: reads continue until they return EOF.
    peer_closed: Cell<bool>,
    waits_to_read: Cell<bool>,
    waits_to_write: Cell<bool>,
}

impl Default for SocketReadiness {
    /// A new socket counts as readable: clients often send right after connecting.
    fn default() -> Self {
        Self {
            readable: Cell::new(true),
            writable: Cell::new(true),
            peer_closed: Cell::default(),
            waits_to_read: Cell::default(),
            waits_to_write: Cell::default(),
        }
    }
}

impl SocketReadiness {
    /// Applies an event. True if the connection was waiting for it and must be woken.
    pub(super) fn apply_event(&self, flags: EventFlags) -> bool {
        let closed =
            flags.intersects(EventFlags::RDHUP.union(EventFlags::HUP).union(EventFlags::ERR));
        let readable = closed || flags.contains(EventFlags::IN);
        let writable = flags.intersects(EventFlags::OUT.union(EventFlags::HUP));
        let writable = writable || flags.contains(EventFlags::ERR);
        self.peer_closed.set(self.peer_closed.get() || closed);
        self.readable.set(self.readable.get() || readable);
        self.writable.set(self.writable.get() || writable);
        let for_reader = readable && self.waits_to_read.take();
        let for_writer = writable && self.waits_to_write.take();
        for_reader || for_writer
    }

    /// Whether the socket may be readable. If not, the next readable event wakes the connection.
    pub(super) fn may_read(&self) -> bool {
        self.waits_to_read.set(!self.readable.get());
        self.readable.get()
    }

    pub(super) fn is_peer_closed(&self) -> bool {
        self.peer_closed.get()
    }

    /// Records that a read drained the socket. After the client has closed its side the socket
    /// stays readable, because no further event would report EOF.
    pub(super) fn mark_drained(&self) {
        self.readable.set(self.peer_closed.get());
    }

    pub(super) fn mark_read_blocked(&self) {
        self.readable.set(false);
        self.waits_to_read.set(true);
    }

    /// Whether the socket may be writable. If not, the next writable event wakes the connection.
    pub(super) fn may_write(&self) -> bool {
        self.waits_to_write.set(!self.writable.get());
        self.writable.get()
    }

    pub(super) fn mark_write_blocked(&self) {
        self.writable.set(false);
        self.waits_to_write.set(true);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wakes_only_for_the_awaited_event() {
        let readiness = SocketReadiness::default();
        assert!(readiness.may_read() && readiness.may_write());
        assert!(!readiness.apply_event(EventFlags::IN | EventFlags::OUT), "no task is waiting");
        readiness.mark_read_blocked();
        assert!(!readiness.may_read());
        assert!(!readiness.apply_event(EventFlags::OUT));
        assert!(readiness.apply_event(EventFlags::IN | EventFlags::OUT));
        assert!(readiness.may_read());
        assert!(!readiness.apply_event(EventFlags::IN), "woken only once");
        readiness.mark_drained();
        assert!(!readiness.may_read());
        readiness.mark_write_blocked();
        assert!(!readiness.may_write());
        assert!(readiness.apply_event(EventFlags::OUT));
        assert!(readiness.may_write());
    }

    #[test]
    fn eof_is_detected_after_the_last_bytes() {
        for end in [EventFlags::RDHUP, EventFlags::HUP, EventFlags::ERR] {
            let readiness = SocketReadiness::default();
            readiness.mark_read_blocked();
            assert!(readiness.apply_event(EventFlags::IN | end));
            readiness.mark_drained();
            assert!(readiness.may_read(), "no further event would report EOF");
            // EOF may also arrive as a separate event.
            let readiness = SocketReadiness::default();
            readiness.mark_drained();
            assert!(!readiness.may_read());
            assert!(readiness.apply_event(end), "{end:?}");
            assert!(readiness.may_read());
        }
    }
}
