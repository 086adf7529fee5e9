//! Raises the alert `overloaded` while the node stays late, and names the probable cause.

use nacre_messages::health::Check;
use nacre_node::telemetry::members::Members;
use nacre_runtime::executor::{lateness, now, tick};
use nacre_runtime::process::scheduling::SchedulerTotals;
use std::time::{Duration, Instant};

const UPDATE_INTERVAL: Duration = Duration::from_secs(1);

/// The alert is raised once the node has been late for this much longer than it has been on time,
/// and resolved after the reverse.
const ALERT_AFTER: Duration = Duration::from_secs(10);

/// The most time that counts between two updates, so that a single pause is no overload.
const GAP_MAX: Duration = Duration::from_secs(4);

/// A CPU limit that is reached less often than this does not explain an overload.
const THROTTLED_PERIODS_MIN: u64 = 5;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Cause {
    CpuLimit,
    BusyHost,
    Clients,
    Unknown,
}

impl Cause {
    fn derive(used: SchedulerTotals, elapsed: Duration) -> Self {
        if used.throttled_periods >= THROTTLED_PERIODS_MIN {
            Self::CpuLimit
        } else if used.waiting >= elapsed / 3 && used.waiting >= used.running / 2 {
            Self::BusyHost
        } else if used.running >= elapsed / 2 {
            Self::Clients
        } else {
            Self::Unknown
        }
    }

    fn message(self) -> String {
        let cause = match self {
            Self::CpuLimit => "it has reached its CPU limit; raise the limit, or add nodes",
            Self::BusyHost => "it waits for a CPU on a busy host; reserve CPUs for it, or move it",
            Self::Clients => "its clients keep it fully busy; add cores or nodes",
            Self::Unknown => "the cause is unknown; check whether its host swaps or is paused",
        };
        format!("the node responds late, and delays new clients and removals: {cause}")
    }
}

/// A period in which the node has mostly been late.
struct Episode {
    started_at: Instant,
    totals_at_start: SchedulerTotals,
    is_reported: bool,
}

/// Runs on one core until that core stops.
pub async fn monitor_overload(members: Members) {
    let (mut updated_at, mut excess) = (now(), Duration::ZERO);
    let mut episode: Option<Episode> = None;
    loop {
        tick(UPDATE_INTERVAL).await;
        let elapsed = GAP_MAX.min(now() - std::mem::replace(&mut updated_at, now()));
        excess = match lateness().is_late() {
            true => ALERT_AFTER.min(excess + elapsed),
            false => excess.saturating_sub(elapsed),
        };

        if excess.is_zero() {
            if episode.take().is_some_and(|episode| episode.is_reported) {
                members.set_alert(Check::Overloaded, None);
                tracing::warn!(target: "nacre::boot::budget", alert = Check::Overloaded.name(), "alert resolved");
            }
            continue;
        }

        let episode = episode.get_or_insert_with(|| Episode {
            started_at: now(),
            totals_at_start: SchedulerTotals::read(),
            is_reported: false,
        });
        if excess == ALERT_AFTER && !std::mem::replace(&mut episode.is_reported, true) {
            let used = SchedulerTotals::read().since(episode.totals_at_start);
            let message = Cause::derive(used, now() - episode.started_at).message();
            tracing::warn!(target: "nacre::boot::budget", alert = Check::Overloaded.name(), "{message}");
            members.set_alert(Check::Overloaded, Some(message));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_cause_follows_from_the_schedulers_totals() {
        for (running, waiting, throttled_periods, expected) in [
            (1, 9, 100, Cause::CpuLimit),
            (3, 7, 0, Cause::BusyHost),
            (9, 1, 1, Cause::Clients),
            (0, 0, 0, Cause::Unknown),
        ] {
            let [running, waiting] = [running, waiting].map(Duration::from_secs);
            let used = SchedulerTotals { running, waiting, throttled_periods };
            assert_eq!(Cause::derive(used, Duration::from_secs(10)), expected);
        }
    }
}
