//! Slows down accepts while a core is overloaded, so that established clients are served first.
//!
//! SDKs reconnect when a keepalive takes 3 s, so delaying them would enlarge a reconnect storm. New
//! connections wait in the listen backlog instead, where they cost the core nothing.

use super::Counters;
use super::limits::{
    ACCEPTS_IN_FLIGHT, LAG_MS_PER_HALVED_BATCH, OVERLOADED_ACCEPT_INTERVAL_MS,
    POSTPONED_ACCEPT_RETRY_MS,
};
use nacre_types::lag::TOLERATED_LAG_MS;

/// How fast a core accepts connections. A batch that has started is always completed.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub enum AcceptRate {
    #[default]
    Full,
    /// Accept one batch of at most `batch` connections per interval. For an overload that may last.
    Paced { batch: usize, interval_ms: u64 },
    /// Accept nothing. For an overload that ends by itself if no new connections arrive.
    Paused,
}

impl AcceptRate {
    /// The rate of a core that has input pending, but is on time.
    pub const BUSY: Self =
        Self::Paced { batch: ACCEPTS_IN_FLIGHT, interval_ms: OVERLOADED_ACCEPT_INTERVAL_MS };

    /// The rate of a core whose clients wait for `lag_ms`; `None` if that lag is tolerated.
    ///
    /// It never falls to zero, because the cause of the lag may not be the number of clients.
    pub fn for_lag(lag_ms: u64) -> Option<Self> {
        let excess_ms = lag_ms.checked_sub(TOLERATED_LAG_MS + 1)?;
        let halvings = (excess_ms / LAG_MS_PER_HALVED_BATCH).min(ACCEPTS_IN_FLIGHT.ilog2().into());

        Some(Self::Paced { batch: ACCEPTS_IN_FLIGHT >> halvings, interval_ms: lag_ms })
    }

    /// Ten batches a second, unless they are full: a core under a CPU limit may run no more often.
    pub fn from_per_second(connections: f64) -> Self {
        let batch = (connections / 10.0).ceil().clamp(1.0, ACCEPTS_IN_FLIGHT as f64);
        Self::Paced { batch: batch as usize, interval_ms: (batch * 1e3 / connections) as u64 }
    }

    pub fn per_second(self) -> f64 {
        match self {
            Self::Full => f64::INFINITY,
            Self::Paced { batch, interval_ms } => batch as f64 * 1e3 / interval_ms as f64,
            Self::Paused => 0.0,
        }
    }

    pub fn min(self, other: Self) -> Self {
        if other.per_second() < self.per_second() { other } else { self }
    }
}

#[derive(Debug, Default)]
pub(super) struct AcceptPacer {
    pub rate: AcceptRate,
    /// When each listener's last batch began, so that one port cannot starve another.
    last_batch_ms: Vec<Option<u64>>,
    /// When to try the batch again that was postponed last.
    retry_ms: u64,
}

impl AcceptPacer {
    /// When a sleeping core must try a postponed batch again; `None` if none is waiting.
    pub fn retry_ms(&self, now_ms: u64) -> Option<u64> {
        (self.rate != AcceptRate::Full && self.retry_ms > now_ms).then_some(self.retry_ms)
    }

    /// Returns how many connections may be accepted now; `None` if the batch must wait.
    pub fn admit_batch(
        &mut self,
        source: usize,
        now_ms: u64,
        counters: &mut Counters,
    ) -> Option<usize> {
        if source >= self.last_batch_ms.len() {
            self.last_batch_ms.resize(source + 1, None);
        }

        let last_ms = &mut self.last_batch_ms[source];
        let (batch, due_ms) = match self.rate {
            AcceptRate::Full => (ACCEPTS_IN_FLIGHT, 0),
            AcceptRate::Paced { batch, interval_ms } => {
                (batch, last_ms.map_or(0, |last_ms| last_ms + interval_ms))
            }
            AcceptRate::Paused => (0, u64::MAX),
        };
        let batch = (now_ms >= due_ms).then_some(batch);

        match batch {
            Some(_) => *last_ms = Some(now_ms),
            None => {
                counters.accepts_postponed += 1;
                // The rate may rise meanwhile.
                self.retry_ms = due_ms.min(now_ms + POSTPONED_ACCEPT_RETRY_MS);
            }
        }
        batch
    }
}
