//! Caches socket readiness from edge-triggered epoll events. Checking it needs no system call, and
//! one `epoll_wait` serves all sockets.

use nacre_runtime::executor::EventFlags;
use std::cell::Cell;

/// The events a connection subscribes to: readable, writable, closed by the client.
pub(super) const HEARD: EventFlags =
    EventFlags::IN.union(EventFlags::OUT).union(EventFlags::RDHUP).union(EventFlags::ET);

/// Readiness of one socket. The state is cleared only after a read or write has shown that it is
/// outdated; changes after that arrive as the next event.
#[derive(Debug)]
pub(super) struct Readiness {
    readable: Cell<bool>,
    writable: Cell<bool>,
    /// The client has closed its side or disconnected: reads continue until they return EOF.
    ended: Cell<bool>,
    waits_to_read: Cell<bool>,
    waits_to_write: Cell<bool>,
}

impl Default for Readiness {
    /// A new socket counts as readable: clients often send right after connecting.
    fn default() -> Self {
        Self {
            readable: Cell::new(true),
            writable: Cell::new(true),
            ended: Cell::default(),
            waits_to_read: Cell::default(),
            waits_to_write: Cell::default(),
        }
    }
}

impl Readiness {
    /// Applies an event. True if the connection was waiting for it and must be woken.
    pub(super) fn take(&self, flags: EventFlags) -> bool {
        let ended =
            flags.intersects(EventFlags::RDHUP.union(EventFlags::HUP).union(EventFlags::ERR));
        let readable = ended || flags.contains(EventFlags::IN);
        let writable = flags.intersects(EventFlags::OUT.union(EventFlags::HUP));
        let writable = writable || flags.contains(EventFlags::ERR);
        self.ended.set(self.ended.get() || ended);
        self.readable.set(self.readable.get() || readable);
        self.writable.set(self.writable.get() || writable);
        let for_reader = readable && self.waits_to_read.take();
        let for_writer = writable && self.waits_to_write.take();
        for_reader || for_writer
    }

    /// Whether a read may return something; if not, the next readable event wakes the connection.
    pub(super) fn may_read(&self) -> bool {
        self.waits_to_read.set(!self.readable.get());
        self.readable.get()
    }

    /// Whether the client has closed its side or disconnected.
    pub(super) fn has_ended(&self) -> bool {
        self.ended.get()
    }

    /// Records that a read drained the socket. After the client has closed its side the socket
    /// stays readable, because no further event would report EOF.
    pub(super) fn has_read_all(&self) {
        self.readable.set(self.ended.get());
    }

    /// A read would have blocked.
    pub(super) fn read_blocked(&self) {
        self.readable.set(false);
        self.waits_to_read.set(true);
    }

    /// Whether a write may succeed; if not, the next writable event wakes the connection.
    pub(super) fn may_write(&self) -> bool {
        self.waits_to_write.set(!self.writable.get());
        self.writable.get()
    }

    /// A write would have blocked.
    pub(super) fn write_blocked(&self) {
        self.writable.set(false);
        self.waits_to_write.set(true);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_who_waits_is_woken_and_by_what_he_waits_for() {
        let on_event = Readiness::default();
        assert!(on_event.may_read() && on_event.may_write());
        assert!(!on_event.take(EventFlags::IN | EventFlags::OUT), "nobody waits");
        on_event.read_blocked();
        assert!(!on_event.may_read());
        assert!(!on_event.take(EventFlags::OUT));
        assert!(on_event.take(EventFlags::IN | EventFlags::OUT));
        assert!(on_event.may_read());
        assert!(!on_event.take(EventFlags::IN), "told once");
        on_event.has_read_all();
        assert!(!on_event.may_read());
        on_event.write_blocked();
        assert!(!on_event.may_write());
        assert!(on_event.take(EventFlags::OUT));
        assert!(on_event.may_write());
    }

    #[test]
    fn an_end_is_found_behind_the_last_bytes() {
        for end in [EventFlags::RDHUP, EventFlags::HUP, EventFlags::ERR] {
            let on_event = Readiness::default();
            on_event.read_blocked();
            assert!(on_event.take(EventFlags::IN | end));
            on_event.has_read_all();
            assert!(on_event.may_read(), "no more word will come");
            // EOF may also arrive as a separate event.
            let on_event = Readiness::default();
            on_event.has_read_all();
            assert!(!on_event.may_read());
            assert!(on_event.take(end), "{end:?}");
            assert!(on_event.may_read());
        }
    }
}
