//! The timers of one thread, ordered by time.

use super::{current, now};
use std::cell::{Cell, OnceCell, RefCell};
use std::collections::BTreeMap;
use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll, Waker};
use std::time::{Duration, Instant};

/// The wakers of sleeping tasks, keyed by deadline and timer ID.
#[derive(Default)]
pub(super) struct Timers {
    waiting: RefCell<BTreeMap<(Instant, u64), Waker>>,
    next_id: Cell<u64>,
    /// The time from which [`tick`] counts its intervals.
    origin: OnceCell<Instant>,
}

impl Timers {
    pub fn next_timeout(&self) -> Option<Duration> {
        let waiting = self.waiting.borrow();
        let ((at, _), _) = waiting.first_key_value()?;
        Some(at.saturating_duration_since(now()))
    }

    pub fn wake_expired(&self) {
        if self.waiting.borrow().is_empty() {
            return;
        }
        let now = now();
        loop {
            let mut waiting = self.waiting.borrow_mut();
            let Some(first) = waiting.first_entry().filter(|first| first.key().0 <= now) else {
                return;
            };
            let waker = first.remove();
            drop(waiting);
            waker.wake();
        }
    }

    pub fn clear(&self) {
        drop(self.waiting.take());
    }

    fn add(&self, at: Instant, waker: Waker) -> u64 {
        let number = self.next_id.get();
        self.next_id.set(number + 1);
        self.waiting.borrow_mut().insert((at, number), waker);
        number
    }
}

pub fn sleep(duration: Duration) -> Sleep {
    Sleep { at: now().checked_add(duration), entry: None }
}

/// Sleeps until the next multiple of `interval` on this thread, so for at most `interval`.
///
/// Periodic tasks use it in place of [`sleep`], so that they share the wake-ups of an idle thread.
pub fn tick(interval: Duration) -> Sleep {
    let now = now();
    let elapsed = now - *current().timers.origin.get_or_init(|| now);
    Sleep { at: now.checked_add(until_next_multiple(elapsed, interval)), entry: None }
}

fn until_next_multiple(elapsed: Duration, interval: Duration) -> Duration {
    let past_ns = elapsed.as_nanos().checked_rem(interval.as_nanos()).unwrap_or(0);
    interval - Duration::from_nanos(past_ns as u64)
}

#[derive(Debug)]
pub struct Sleep {
    /// The deadline; `None` if it is later than the clock can represent.
    at: Option<Instant>,
    entry: Option<u64>,
}

impl Future for Sleep {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        let Some(at) = self.at else { return Poll::Pending };
        if at <= now() {
            return Poll::Ready(());
        }
        let local = current();
        if let Some(number) = self.entry
            && let Some(waker) = local.timers.waiting.borrow_mut().get_mut(&(at, number))
        {
            waker.clone_from(cx.waker());
            return Poll::Pending;
        }
        self.entry = Some(local.timers.add(at, cx.waker().clone()));
        Poll::Pending
    }
}

impl Drop for Sleep {
    fn drop(&mut self) {
        let (Some(at), Some(number)) = (self.at, self.entry) else { return };
        // The thread's executor may have ended already.
        let waker = super::CURRENT.try_with(|local| {
            let local = local.borrow();
            local.as_ref().and_then(|it| it.timers.waiting.borrow_mut().remove(&(at, number)))
        });
        drop(waker);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tick_ends_at_the_next_multiple_of_its_interval() {
        let ms = Duration::from_millis;
        for (elapsed, interval, left) in [(0, 100, 100), (930, 100, 70), (930, 500, 70), (5, 0, 0)]
        {
            assert_eq!(until_next_multiple(ms(elapsed), ms(interval)), ms(left));
        }
    }
}
