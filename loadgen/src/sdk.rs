//! The timeouts and retries of the real SDKs, as in `docs/wire/grpc-protocol.md`.

use std::time::Duration;

/// The time for the response to a request. The first one also includes TCP and TLS.
pub const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);

/// The further time for the setup of the stream, after the server check.
pub const SETUP_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Sdk {
    /// Gives up after four keepalives of 3 s, and registers again within 3 s
    Java,
    /// Gives up after one keepalive of 3 s, and registers again at once
    Go,
    /// Gives up after one keepalive of 3 s, and registers again within 30 s
    Python,
}

impl Sdk {
    pub fn name(self) -> &'static str {
        match self {
            Self::Java => "Java",
            Self::Go => "Go",
            Self::Python => "Python",
        }
    }

    pub fn client_version(self) -> &'static str {
        match self {
            Self::Java => "Nacos-Java-Client:v2.5.1",
            Self::Go => "Nacos-Go-Client:v2.2.7",
            Self::Python => "Nacos-Python-Client:v3.2.0",
        }
    }

    /// The keepalives in a row that must time out before the client reconnects.
    pub fn keepalive_tries(self) -> u8 {
        if self == Self::Java { 4 } else { 1 }
    }

    /// Whether it resets the stream of a request that has timed out. Java only stops waiting.
    pub fn cancels_requests(self) -> bool {
        self != Self::Java
    }

    /// The period of the task that registers and subscribes again after a reconnect.
    pub fn redo_period(self) -> Duration {
        match self {
            Self::Java => Duration::from_secs(3),
            Self::Go => Duration::ZERO,
            Self::Python => Duration::from_secs(30),
        }
    }
}
