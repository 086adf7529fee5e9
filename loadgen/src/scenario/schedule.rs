//! A fixed schedule that does not depend on when earlier calls finish.

use std::time::Duration;

/// A fixed number of events per period, evenly distributed from a start time on.
#[derive(Debug, Clone, Copy)]
pub(super) struct Schedule {
    from_ns: u64,
    period_ns: u64,
    per_period: u64,
    started: u64,
}

impl Schedule {
    /// Schedules `per_period` events per `period`, starting at `now_ns`; none if either is zero.
    pub(super) fn new(period: Duration, per_period: usize, now_ns: u64) -> Self {
        let period_ns = period.as_nanos() as u64;
        Self { from_ns: now_ns, period_ns, per_period: per_period as u64, started: 0 }
    }

    /// When the next event is due; `u64::MAX` for never.
    pub(super) fn due_ns(&self) -> u64 {
        if self.period_ns == 0 || self.per_period == 0 {
            return u64::MAX;
        }
        let offset = u128::from(self.started) * u128::from(self.period_ns);
        self.from_ns + (offset / u128::from(self.per_period)) as u64
    }

    /// Takes the next event if it is due, and returns its index and scheduled time.
    pub(super) fn pop_due(&mut self, now_ns: u64) -> Option<(u64, u64)> {
        let due_ns = self.due_ns();
        (due_ns <= now_ns).then(|| {
            self.started += 1;
            (self.started - 1, due_ns)
        })
    }

    pub(super) fn restart(&mut self, now_ns: u64) {
        (self.from_ns, self.started) = (now_ns, 0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn late_events_keep_their_scheduled_time() {
        let mut schedule = Schedule::new(Duration::from_nanos(10), 3, 100);
        assert_eq!(schedule.pop_due(99), None);
        let times: Vec<_> = std::iter::from_fn(|| schedule.pop_due(112)).collect();
        assert_eq!(times, [(0, 100), (1, 103), (2, 106), (3, 110)]);
        schedule.restart(500);
        assert_eq!(schedule.pop_due(500), Some((0, 500)));
        assert_eq!(Schedule::new(Duration::ZERO, 3, 0).pop_due(u64::MAX - 1), None);
        assert_eq!(Schedule::new(Duration::from_secs(1), 0, 0).due_ns(), u64::MAX);
    }
}
