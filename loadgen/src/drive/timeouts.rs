//! Makes clients give up as an SDK does: they repeat a late request, and replace a connection whose
//! setup or keepalives are late.
//!
//! All deadlines of one kind have the same length, so each kind is a queue. An entry stays until
//! it is due, and is ignored then if its call has ended.
//!
//! The deadlines are paused while the thread has unread input, because the awaited response may be
//! in it. Otherwise a busy generator would give up on a server that is on time.

use super::{EventLoop, Scenario, count_loss_reason, mark_dirty};
use crate::sdk::{REQUEST_TIMEOUT, SETUP_TIMEOUT, Sdk};
use crate::session::Shared;
use nacre_proto::client::request::HealthCheckRequest;
use std::collections::{HashSet, VecDeque};
use std::time::Duration;

/// Deadlines are checked at least this often, which saves a wake-up for each of them.
pub(super) const CHECK_INTERVAL: Duration = Duration::from_millis(50);

/// A client, and which of its successive connections is meant.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct ConnectionId {
    pub client: u32,
    pub generation: u16,
}

#[derive(Debug)]
enum Awaited {
    ServerCheck,
    Setup,
    Keepalive { stream: u32, tries: u8 },
    Request { stream: u32, message: Box<[u8]> },
}

#[derive(Debug)]
struct Deadline {
    due_ns: u64,
    connection: ConnectionId,
    awaited: Awaited,
}

#[derive(Debug)]
pub(super) struct Timeouts {
    sdk: Sdk,
    keepalive: Vec<u8>,
    /// The time during which the thread has kept up with its input. Deadlines refer to it.
    clock_ns: u64,
    requests: VecDeque<Deadline>,
    setups: VecDeque<Deadline>,
    /// The connections whose last keepalive has timed out.
    retrying: HashSet<ConnectionId>,
    pub expired_requests: u64,
    /// The time during which the deadlines were paused.
    pub paused_ns: u64,
}

impl Timeouts {
    pub fn new(sdk: Sdk) -> Self {
        Self {
            sdk,
            keepalive: Shared::encode(&HealthCheckRequest::default()),
            clock_ns: 0,
            requests: VecDeque::new(),
            setups: VecDeque::new(),
            retrying: HashSet::new(),
            expired_requests: 0,
            paused_ns: 0,
        }
    }

    /// Accounts for one iteration of the event loop.
    pub fn advance(&mut self, elapsed_ns: u64, had_unread_input: bool) {
        if had_unread_input {
            self.paused_ns += elapsed_ns;
        } else {
            self.clock_ns += elapsed_ns;
        }
    }

    pub fn on_connect(&mut self, connection: ConnectionId) {
        self.start(connection, Awaited::ServerCheck);
    }

    pub fn on_call(&mut self, connection: ConnectionId, stream: u32, message: &[u8]) {
        let awaited = match message == self.keepalive {
            true => Awaited::Keepalive { stream, tries: 1 },
            false => Awaited::Request { stream, message: message.into() },
        };
        self.start(connection, awaited);
    }

    /// Whether `message` is a periodic keepalive that a retry replaces.
    pub fn replaces(&self, connection: ConnectionId, message: &[u8]) -> bool {
        self.retrying.contains(&connection) && message == self.keepalive
    }

    fn start(&mut self, connection: ConnectionId, awaited: Awaited) {
        let (queue, timeout) = match awaited {
            Awaited::Setup => (&mut self.setups, SETUP_TIMEOUT),
            _ => (&mut self.requests, REQUEST_TIMEOUT),
        };
        let due_ns = self.clock_ns + timeout.as_nanos() as u64;
        queue.push_back(Deadline { due_ns, connection, awaited });
    }

    fn pop_due(&mut self) -> Option<Deadline> {
        let is_due = |queue: &&mut VecDeque<Deadline>| {
            queue.front().is_some_and(|deadline| deadline.due_ns <= self.clock_ns)
        };
        [&mut self.requests, &mut self.setups].into_iter().find(is_due)?.pop_front()
    }
}

impl EventLoop {
    /// Call this after the events that have arrived are handled.
    pub(super) fn enforce_timeouts(&mut self, scenario: &mut impl Scenario) {
        let Some(mut timeouts) = self.timeouts.take() else { return };

        while let Some(deadline) = timeouts.pop_due() {
            let client = deadline.connection.client;
            if let Err(reason) = self.check_deadline(deadline, &mut timeouts) {
                self.disconnect(client);
                self.lost_count += 1;
                count_loss_reason(&mut self.loss_reasons, reason.to_owned());
                scenario.on_connection_lost(client, self.now_ns);
            }
        }
        self.timeouts = Some(timeouts);
    }

    /// Returns why the client gives up on its connection, if it does.
    fn check_deadline(
        &mut self,
        Deadline { connection, awaited, .. }: Deadline,
        timeouts: &mut Timeouts,
    ) -> Result<(), &'static str> {
        if matches!(awaited, Awaited::Keepalive { tries: 2.., .. }) {
            timeouts.retrying.remove(&connection);
        }
        let socket = self.sockets[connection.client as usize];
        if socket.closed || socket.generation != connection.generation {
            return Ok(());
        }

        let session = &self.sessions[connection.client as usize];
        let next = match awaited {
            Awaited::ServerCheck | Awaited::Setup if session.is_ready() => return Ok(()),
            Awaited::ServerCheck if session.has_passed_server_check() => Awaited::Setup,
            Awaited::ServerCheck | Awaited::Setup => return Err("the connect timed out"),
            Awaited::Keepalive { stream, .. } | Awaited::Request { stream, .. }
                if !session.awaits(stream) =>
            {
                return Ok(());
            }
            Awaited::Keepalive { tries, .. } if tries >= timeouts.sdk.keepalive_tries() => {
                return Err("the keepalives timed out");
            }
            Awaited::Keepalive { stream, tries } => {
                timeouts.retrying.insert(connection);
                let stream = self.repeat(connection, stream, &timeouts.keepalive, timeouts.sdk);
                Awaited::Keepalive { stream, tries: tries + 1 }
            }
            Awaited::Request { stream, message } => {
                timeouts.expired_requests += 1;
                let stream = self.repeat(connection, stream, &message, timeouts.sdk);
                Awaited::Request { stream, message }
            }
        };
        timeouts.start(connection, next);
        Ok(())
    }

    /// Returns the stream on which the response is awaited from now on.
    fn repeat(&mut self, connection: ConnectionId, stream: u32, message: &[u8], sdk: Sdk) -> u32 {
        mark_dirty(&mut self.sockets, &mut self.dirty, connection.client);
        let session = &mut self.sessions[connection.client as usize];
        session.repeat_call(&mut self.script, stream, message, sdk.cancels_requests())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn time_with_unread_input_does_not_count_towards_a_timeout() {
        let timeout_ns = REQUEST_TIMEOUT.as_nanos() as u64;
        let mut timeouts = Timeouts::new(Sdk::Java);
        timeouts.on_connect(ConnectionId { client: 7, generation: 0 });

        timeouts.advance(timeout_ns - 1, false);
        timeouts.advance(10 * timeout_ns, true);
        assert!(timeouts.pop_due().is_none());
        assert_eq!(timeouts.paused_ns, 10 * timeout_ns);

        timeouts.advance(1, false);
        assert_eq!(timeouts.pop_due().map(|it| it.connection.client), Some(7));
    }
}
