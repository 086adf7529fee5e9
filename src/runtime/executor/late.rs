//! Tells tasks and threads whether the node is late, so that long work can yield to clients.
//!
//! Yielding or a low priority is not enough: under a CPU limit, any work uses up the clients' time.

use super::{now, sleep, with_timeout};
use nacre_types::lag::Lateness;
use std::cell::Cell;
use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// The pauses after a step of a task, of about 0.5 ms, and after that of a thread, of about 5 ms.
const TASK_PAUSE: Duration = Duration::from_millis(5);
const THREAD_PAUSE: Duration = Duration::from_millis(50);

thread_local! {
    static LATENESS: Cell<Lateness> = Cell::default();
}

/// For threads that are no cores: the state of the core that has changed its own last.
static IS_LATE: AtomicBool = AtomicBool::new(false);

/// Whether this node is late, as of this core's latest turn. Other threads never see it late.
pub fn lateness() -> Lateness {
    LATENESS.get()
}

/// Called by the event loop at the start of each turn.
pub fn set_lateness(lateness: Lateness) {
    if LATENESS.replace(lateness).is_late() != lateness.is_late() {
        IS_LATE.store(lateness.is_late(), Ordering::Relaxed);
    }
}

/// Like [`with_timeout`], but this node's own lateness extends the wait, by at most `timeout`.
pub async fn with_timeout_on_time<T>(
    timeout: Duration,
    future: impl Future<Output = T>,
) -> Option<T> {
    let (due, late_before_ms) = (now() + timeout, lateness().late_ms());
    let mut future = pin!(future);
    if let Some(output) = with_timeout(timeout, future.as_mut()).await {
        return Some(output);
    }

    // After a stall, tasks may run before the event loop has measured it.
    let late = Duration::from_millis(lateness().late_ms().saturating_sub(late_before_ms));
    let extension = late.max(now().saturating_duration_since(due)).min(timeout);
    with_timeout(extension, future).await
}

/// Pauses a task if the node is late. Call it between the steps of long work.
pub async fn yield_to_clients() {
    if lateness().is_late() {
        sleep(TASK_PAUSE).await;
    }
}

/// Like [`yield_to_clients`], for a thread that may block.
pub fn pause_thread_if_late() {
    if IS_LATE.load(Ordering::Relaxed) {
        std::thread::sleep(THREAD_PAUSE);
    }
}

#[cfg(test)]
mod tests {
    use super::super::run;
    use super::*;
    use futures_lite::future::poll_once;
    use nacre_types::lag::Lag;

    #[test]
    fn own_lateness_extends_a_timeout() {
        let stall_and_finish = async {
            let mut late = Lateness::default();
            late.observe(2_000, Lag::stall(2_000));
            LATENESS.set(late);
            sleep(Duration::from_millis(300)).await;
        };

        let waits = async {
            let timeout = Duration::from_millis(200);
            assert_eq!(with_timeout_on_time(timeout, std::future::pending::<()>()).await, None);
            assert_eq!(with_timeout_on_time(timeout, stall_and_finish).await, Some(()));
        };
        run(waits).unwrap();
    }

    #[test]
    fn long_work_pauses_only_while_the_node_is_late() {
        let mut late = Lateness::default();
        late.observe(2_000, Lag::stall(2_000));

        let work = async {
            assert_eq!(poll_once(yield_to_clients()).await, Some(()));

            set_lateness(late);
            assert!(IS_LATE.load(Ordering::Relaxed));
            let started = now();
            yield_to_clients().await;
            assert!(now() - started >= TASK_PAUSE);

            set_lateness(Lateness::default());
            assert!(!IS_LATE.load(Ordering::Relaxed));
        };
        run(work).unwrap();
    }
}
