//! Which members are late. Their clients may be alive although nothing is heard of them, their
//! instances may arrive slowly or not at all, and they must be sent no further clients.

use super::limits::{LATE_HANDOVER_MS, LATE_HOLD_MS};
use std::collections::BTreeMap;

/// What the latest probe of a member shows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Pace {
    /// The member reports that it is late.
    Late,
    /// The member reports no lateness, or refuses connections, which a slow process does not.
    NotLate,
    /// The probe has timed out. A member that was late is assumed to have become slower.
    Unknown,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct LatePeriod {
    first_ms: u64,
    /// When the member last reported that it is late.
    reported_ms: u64,
    /// When it last did so, or failed to respond afterwards.
    last_ms: u64,
}

/// The members that are late or just have been, including this node.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LateMembers(BTreeMap<u64, LatePeriod>);

impl LateMembers {
    /// Applies the pace of every member. One that stays silent is late for at most `silence_ms`.
    pub(super) fn updated(
        &self,
        now_ms: u64,
        paces: impl Iterator<Item = (u64, Pace)>,
        silence_ms: u64,
    ) -> Self {
        let period = |(node, pace): (u64, Pace)| {
            let previous = self.0.get(&node).copied();
            let period = match (pace, previous) {
                (Pace::Late, _) => {
                    let first_ms = previous.map_or(now_ms, |it| it.first_ms);
                    LatePeriod { first_ms, reported_ms: now_ms, last_ms: now_ms }
                }
                (Pace::Unknown, Some(period)) if now_ms < period.reported_ms + silence_ms => {
                    LatePeriod { last_ms: now_ms, ..period }
                }
                _ => previous.filter(|it| now_ms < it.last_ms + LATE_HOLD_MS)?,
            };
            Some((node, period))
        };
        Self(paces.filter_map(period).collect())
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn contains(&self, node: u64) -> bool {
        self.0.contains_key(&node)
    }

    pub fn contains_other_than(&self, node: u64) -> bool {
        self.0.keys().any(|other| *other != node)
    }

    pub(super) fn has_lasted(&self, node: u64, duration_ms: u64) -> bool {
        self.0.get(&node).is_some_and(|it| it.last_ms >= it.first_ms + duration_ms)
    }

    /// The members that have been late for long enough to hand over their health checks.
    pub(super) fn lasting(&self) -> impl Iterator<Item = u64> {
        self.0.keys().copied().filter(|node| self.has_lasted(*node, LATE_HANDOVER_MS))
    }
}

/// A clock that stands still while a member is late.
#[derive(Debug, Clone, Copy)]
pub struct PausableClock {
    paused_ms: u64,
    paused_since_ms: Option<u64>,
}

impl PausableClock {
    pub const RUNNING: Self = Self { paused_ms: 0, paused_since_ms: None };

    pub fn set_paused(&mut self, now_ms: u64, is_paused: bool) {
        let since_ms = self.paused_since_ms.take().unwrap_or(now_ms);
        self.paused_ms += now_ms.saturating_sub(since_ms);
        self.paused_since_ms = is_paused.then_some(now_ms);
    }

    /// Returns `now_ms` minus all pauses.
    pub fn time_ms(self, now_ms: u64) -> u64 {
        self.paused_since_ms.unwrap_or(now_ms).min(now_ms).saturating_sub(self.paused_ms)
    }
}
