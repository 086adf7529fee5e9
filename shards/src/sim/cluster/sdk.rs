//! How clients react when they are redirected, time out or lose their connection, as real SDKs do.

use crate::sim::client::Op;
use crate::sim::cluster::events::Event;
use crate::sim::cluster::world::World;

/// The timeout of every SDK for a request, and for a new connection.
pub const REQUEST_TIMEOUT_MS: u64 = 3_000;

/// Minimum and maximum time that the Java SDK takes to open a connection.
const JAVA_CONNECT_MS: (u64, u64) = (20, 600);

/// Interval of the Python SDK's health check, by which it notices a closed connection, ms.
const PYTHON_HEALTH_MS: u64 = 5_000;

/// The interval of the Python SDK's attempts to register again.
const PYTHON_REDO_MS: u64 = 30_000;

/// The first and the longest pause of the Rust SDK between attempts to connect.
const RUST_RETRY_MS: (u64, u64) = (1_000, 64_000);

/// The pause of the other SDKs between attempts to connect.
const RETRY_MS: u64 = 200;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Sdk {
    /// An SDK that disconnects when redirected, and re-registers as soon as it has reconnected.
    #[default]
    FastReconnect,
    /// The Java SDK: acknowledges a redirect, reconnects, then closes the old connection. It
    /// reconnects twice if the server closes that one first. It re-registers on a 3 s timer.
    Java,
    /// The Python SDK: ignores redirects, re-registers on a 30 s timer, and may replace its
    /// connection just after that.
    Python,
    /// The Rust SDK: doubles its pause after each failed attempt to connect, and re-registers on a
    /// 3 s timer.
    Rust,
}

impl Sdk {
    pub const ALL: [Self; 4] = [Self::FastReconnect, Self::Java, Self::Python, Self::Rust];

    pub fn client_version(self) -> &'static str {
        match self {
            Self::FastReconnect => "Simulated:v1",
            Self::Java => "Nacos-Java-Client:v2.5.1",
            Self::Python => "Nacos-Python-Client:v3.2.0",
            Self::Rust => "Nacos-Rust-Client:0.8.0",
        }
    }

    /// The pause after a failed attempt to connect, given the number of failures before it.
    pub fn retry_pause_ms(self, failures: u32) -> u64 {
        let (first_ms, longest_ms) = RUST_RETRY_MS;
        match self {
            Self::Rust => first_ms.saturating_mul(2_u64.saturating_pow(failures)).min(longest_ms),
            Self::FastReconnect | Self::Java | Self::Python => RETRY_MS,
        }
    }

    /// The longest pause of an SDK that retries slowly, and 0 for the others.
    pub fn longest_pause_ms(self) -> u64 {
        match self {
            Self::FastReconnect | Self::Java => 0,
            Self::Python => PYTHON_REDO_MS,
            Self::Rust => RUST_RETRY_MS.1,
        }
    }

    /// The timeouts in a row after which the SDK gives up on a connection.
    fn tries(self) -> u32 {
        if self == Self::Java { 4 } else { 1 }
    }

    pub fn reregistration_time_ms(self, client: usize, now_ms: u64) -> u64 {
        let period_ms = match self {
            Self::FastReconnect => return now_ms,
            Self::Java | Self::Rust => 3_000,
            Self::Python => PYTHON_REDO_MS,
        };
        let phase_ms = client as u64 * 7_919 % period_ms;
        (now_ms + phase_ms).next_multiple_of(period_ms) - phase_ms
    }
}

impl World {
    pub(super) fn on_redirect(&mut self, client: usize) {
        match self.clients[client].sdk {
            Sdk::FastReconnect | Sdk::Rust => self.disconnect_client(client),
            Sdk::Java => self.schedule_connection_switch(client),
            Sdk::Python => {}
        }
    }

    pub(super) fn on_timeout(&mut self, client: usize, session: u64, stream: u32) {
        let state = &mut self.clients[client];
        let is_pending = state.online.as_ref().is_some_and(|it| it.calls.contains_key(&stream));
        if state.session != session || !is_pending || state.has_given_up {
            return;
        }

        state.timeouts += 1;
        if state.timeouts < state.sdk.tries() {
            return self.send_call(client, Op::Health);
        }

        (state.has_given_up, state.pinned_host) = (true, None);
        self.summary.abandoned += 1;
        self.summary.abandoned_locks += u64::from(state.holds_lock);
        self.log(|_| format!("client {client} gives up"));
        self.schedule_connection_switch(client);
    }

    pub(super) fn reregister_instances(&mut self, client: usize) {
        self.send_requests(client);
        let state = &self.clients[client];
        if state.sdk == Sdk::Python && state.online.is_some() && self.random.chance(10) {
            self.schedule_connection_switch(client);
        }
    }

    pub(super) fn reconnect_delay_ms(&mut self, client: usize) -> u64 {
        let state = &self.clients[client];
        let longest_ms = if state.sdk == Sdk::Python { PYTHON_HEALTH_MS } else { 1_000 };
        self.random.in_range(1, longest_ms)
    }

    pub(super) fn schedule_connection_switch(&mut self, client: usize) {
        self.clients[client].is_switching = true;
        let at_ms = self.clock.now_ms + self.random.in_range(JAVA_CONNECT_MS.0, JAVA_CONNECT_MS.1);
        self.clock.push(at_ms, Event::Switch(client));
    }

    pub(super) fn switch_connection(&mut self, client: usize) {
        if self.clients[client].has_timeouts && self.connectable_hosts(client).is_empty() {
            return self.schedule_connection_switch(client);
        }

        self.clients[client].is_switching = false;
        let was_closed = self.clients[client].online.is_none();
        self.disconnect_client(client);
        self.connect_client(client);
        if was_closed && self.clients[client].sdk == Sdk::Java {
            self.schedule_connection_switch(client);
        }
    }
}
