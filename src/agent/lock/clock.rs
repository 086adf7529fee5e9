//! The time since boot. Unlike `Instant`, it includes suspend and is comparable across processes.

use std::time::Duration;
use tokio::time::sleep;

/// Timers do not advance during suspend, so a deadline is checked at least this often.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Reads the time since boot, including suspend (`CLOCK_BOOTTIME`), rounded down to 10 ms.
fn read_uptime() -> Option<Duration> {
    let uptime = std::fs::read_to_string("/proc/uptime").ok()?;
    Duration::try_from_secs_f64(uptime.split(' ').next()?.parse().ok()?).ok()
}

/// The time since boot, or zero if the clock is unreadable, so that deadlines count as expired.
pub fn now() -> Duration {
    read_uptime().unwrap_or_default()
}

pub fn time_until(deadline: Duration) -> Duration {
    read_uptime().map_or(Duration::ZERO, |now| deadline.saturating_sub(now))
}

/// Sleeps until `deadline`, which is re-read periodically because a renewal may extend it.
pub async fn sleep_until(deadline: impl Fn() -> Duration) {
    loop {
        match time_until(deadline()) {
            Duration::ZERO => return,
            left => sleep(left.min(POLL_INTERVAL)).await,
        }
    }
}
