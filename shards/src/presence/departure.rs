//! Why a connection or stream has ended, and what that means for its instances and locks.

use crate::time::Lateness;
use nacre_types::absence::{FAILOVER_MS, RECONNECT_MS, SUSPENSION_MS};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Departure {
    /// The client has shut down its SDK, or has deregistered its last instance.
    Left,
    Crashed(Symptom),
    /// This node or its proxy has caused the disconnect, so the client is expected on another
    /// connection.
    Lost(LossCause),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Symptom {
    /// The client's side has closed the connection without notice.
    Closed,
    /// The client has stopped responding or reading.
    Unresponsive,
    /// The connection has failed, has broken a rule, or has ended with all others of its proxy. The
    /// client may still be running.
    Expelled,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LossCause {
    /// The client was redirected, and has closed its connection in an orderly way.
    Moved,
    /// The client was redirected, or the node is stopping. It may also have crashed meanwhile.
    Redirected,
    /// The client has made no request since the node was last late, so it may have given up.
    Lateness,
    /// The client's proxy has restarted.
    ProxyRestart,
}

impl Departure {
    /// Classifies the end of a stream of the typed API, whose client makes no requests on it.
    pub fn of_stream(is_stopping: bool, lateness: &Lateness) -> Self {
        if lateness.was_late_within(RECONNECT_MS) {
            Self::Lost(LossCause::Lateness)
        } else if is_stopping {
            Self::Lost(LossCause::Redirected)
        } else {
            Self::Left
        }
    }

    pub fn retains_instances(self) -> bool {
        matches!(self, Self::Lost(_))
    }

    /// A client that may still be running keeps its locks until their leases end.
    pub fn releases_locks(self) -> bool {
        matches!(self, Self::Left | Self::Crashed(Symptom::Closed))
    }

    pub fn has_timed_out(self) -> bool {
        self == Self::Crashed(Symptom::Unresponsive)
    }

    /// Whether the client has said that it shuts down. After any other end, its SDK may be trying
    /// to reconnect.
    pub fn is_announced(self) -> bool {
        self == Self::Left
    }

    /// For how long the same process may be connected nowhere, apart from its SDK's pauses. No
    /// close rules that out, because a new list of servers also makes an SDK reconnect.
    pub fn return_ms(self) -> u64 {
        match self {
            Self::Crashed(Symptom::Unresponsive) => SUSPENSION_MS,
            Self::Lost(LossCause::Lateness) => FAILOVER_MS,
            _ => RECONNECT_MS,
        }
    }
}
