//! Which members are late. Their clients may be alive although nothing is heard of them, their
//! instances may arrive slowly or not at all, and they must be sent no further clients.

use super::limits::{LATE_HANDOVER_MS, LATE_HOLD_MS};
use crate::presence::Delay;
use crate::presence::limits::RETENTION_MS_MAX;
use nacre_types::absence::{FAILOVER_MS, GIVE_UP_MS};
use std::collections::BTreeMap;

/// What the latest probe of a member shows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Pace {
    /// The member reports that it is late, but responds within the SDKs' timeouts.
    Late,
    /// The member reports that it is so late that SDKs give up.
    Overloaded,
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
                (Pace::Late | Pace::Overloaded, _) => {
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

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct MemberDelay {
    delay: Delay,
    /// When the member last reported that it is late.
    late_ms: Option<u64>,
    /// Since when its probes have been timing out.
    silent_since_ms: Option<u64>,
    /// When it was last silent for so long that it may be hanging.
    hanging_ms: Option<u64>,
}

/// How long the other members keep their clients waiting at present.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct MemberDelays(BTreeMap<u64, MemberDelay>);

impl MemberDelay {
    fn updated(self, now_ms: u64, pace: Pace) -> Self {
        let is_late = matches!(pace, Pace::Late | Pace::Overloaded);
        let late_ms = if is_late { Some(now_ms) } else { self.late_ms };
        let silent_since_ms =
            (pace == Pace::Unknown).then(|| self.silent_since_ms.unwrap_or(now_ms));
        let silent_ms = silent_since_ms.map_or(0, |since_ms| now_ms - since_ms);
        let is_hanging = (GIVE_UP_MS..RETENTION_MS_MAX).contains(&silent_ms);

        // A late member that falls silent has become slower. Its clients soon use other nodes.
        let was_late = late_ms.is_some_and(|at_ms| now_ms < at_ms + FAILOVER_MS);
        let delay = match pace {
            Pace::Overloaded => Delay::Long,
            Pace::Unknown if was_late && is_hanging => Delay::Long,
            Pace::Unknown if was_late => Delay::Short,
            Pace::Late => Delay::Short,
            Pace::Unknown | Pace::NotLate => Delay::None,
        };

        // The calls that have waited for it need a moment to take effect.
        let recent_ms = self.hanging_ms.filter(|at_ms| now_ms < at_ms + LATE_HOLD_MS);
        let hanging_ms = if is_hanging { Some(now_ms) } else { recent_ms };
        Self { delay, late_ms, silent_since_ms, hanging_ms }
    }
}

impl MemberDelays {
    pub(super) fn updated(&self, now_ms: u64, paces: impl Iterator<Item = (u64, Pace)>) -> Self {
        let previous = |node| self.0.get(&node).copied().unwrap_or_default();
        Self(paces.map(|(node, pace)| (node, previous(node).updated(now_ms, pace))).collect())
    }

    pub fn longest(&self) -> Delay {
        self.0.values().map(|member| member.delay).max().unwrap_or_default()
    }

    /// The members whose probes time out. Unlike one that refuses connections, such a member may be
    /// hanging, and hold the requests of clients.
    pub fn silent_count(&self) -> u8 {
        self.0.values().filter(|member| member.hanging_ms.is_some()).count() as u8
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the delay and the silent members after each pace has lasted for its seconds.
    fn after(paces: &[(Pace, u64)]) -> (Delay, u8) {
        let seconds = paces.iter().flat_map(|(pace, seconds)| (0..*seconds).map(move |_| *pace));
        let delays = seconds.zip(0..).fold(MemberDelays::default(), |delays, (pace, second)| {
            delays.updated(second * 1_000, [(2, pace)].into_iter())
        });
        (delays.longest(), delays.silent_count())
    }

    #[test]
    fn a_delay_ends_with_its_report() {
        assert_eq!(after(&[(Pace::Late, 60)]), (Delay::Short, 0));
        assert_eq!(after(&[(Pace::Overloaded, 60)]), (Delay::Long, 0));
        assert_eq!(after(&[(Pace::Overloaded, 60), (Pace::NotLate, 1)]), (Delay::None, 0));
    }

    #[test]
    fn a_silent_member_delays_clients_only_until_they_have_moved() {
        assert_eq!(after(&[(Pace::Late, 1), (Pace::Unknown, 2)]), (Delay::Short, 0));
        assert_eq!(after(&[(Pace::Late, 1), (Pace::Unknown, 20)]), (Delay::Long, 1));
        assert_eq!(after(&[(Pace::Late, 1), (Pace::Unknown, 600)]), (Delay::None, 1));
        assert_eq!(after(&[(Pace::Unknown, 20), (Pace::NotLate, 4)]), (Delay::None, 1));
        assert_eq!(after(&[(Pace::Unknown, 910)]), (Delay::None, 0));
    }
}
