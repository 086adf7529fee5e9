//! openraft's async runtime on our executor: tasks, timers, and channels for tasks of one thread.
//!
//! Everything is thread-local, so there are no locks or atomics. Results from other threads arrive
//! through [`store`](crate::raft::store).

mod channel;
mod instant;
mod lock;
mod once;
mod watch;

pub use channel::{Channel, ChannelReceiver, ChannelSender, ChannelWeakSender};
pub use instant::CoreInstant;
pub use lock::{LocalGuard, LocalMutex};
pub use nacre_runtime::executor::WakerSet;
pub use once::{
    LocalOneshot, LocalOneshotReceiver, LocalOneshotSender, SenderDroppedError, oneshot_channel,
};
pub use watch::{LocalWatch, LocalWatchReceiver, LocalWatchSender};

use nacre_runtime::executor;
use openraft::Instant;
use openraft::async_runtime::AsyncRuntime;
use std::fmt;
use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

/// openraft's runtime interface to the Raft core's executor. Only tests create an executor through
/// this type; the server creates its own in `startup`.
#[derive(Debug)]
pub struct CoreRuntime;

pub fn spawn<F>(future: F) -> TaskHandle<F::Output>
where
    F: Future + 'static,
    F::Output: 'static,
{
    let (done, outcome) = oneshot_channel();
    executor::spawn(async move {
        // The send fails harmlessly if the task's handle was dropped.
        let _ = done.try_send(future.await);
    })
    .detach();
    TaskHandle(outcome)
}

impl AsyncRuntime for CoreRuntime {
    type JoinError = SenderDroppedError;
    type JoinHandle<T: 'static> = TaskHandle<T>;
    type Sleep = Sleep;
    type Instant = CoreInstant;
    type TimeoutError = Elapsed;
    type Timeout<R, T: Future<Output = R>> = Timeout<T>;
    #[cfg(not(test))]
    type ThreadLocalRng = rand::rngs::ThreadRng;
    #[cfg(test)]
    type ThreadLocalRng = rand::rngs::StdRng;
    type Mpsc = Channel;
    type Watch = LocalWatch;
    type Oneshot = LocalOneshot;
    type Mutex<T: 'static> = LocalMutex<T>;

    fn spawn<T>(future: T) -> Self::JoinHandle<T::Output>
    where
        T: Future + 'static,
        T::Output: 'static,
    {
        spawn(future)
    }

    fn sleep(duration: Duration) -> Self::Sleep {
        Sleep(executor::sleep(duration))
    }

    fn sleep_until(deadline: Self::Instant) -> Self::Sleep {
        Self::sleep(deadline.saturating_duration_since(CoreInstant::now()))
    }

    fn timeout<R, F: Future<Output = R>>(duration: Duration, future: F) -> Timeout<F> {
        Timeout { future: Box::pin(future), sleep: Self::sleep(duration) }
    }

    fn timeout_at<R, F: Future<Output = R>>(deadline: Self::Instant, future: F) -> Timeout<F> {
        Timeout { future: Box::pin(future), sleep: Self::sleep_until(deadline) }
    }

    /// Always false: a panicking task ends the process (in tests, its thread) before any join.
    fn is_panic(_: &Self::JoinError) -> bool {
        false
    }

    fn thread_rng() -> Self::ThreadLocalRng {
        #[cfg(not(test))]
        return rand::rng();
        #[cfg(test)]
        executor::simulated::random()
    }

    fn new(_: usize) -> Self {
        Self
    }

    fn block_on<F, T>(&mut self, future: F) -> T
    where
        F: Future<Output = T>,
    {
        executor::run(future).expect("an executor for a test")
    }
}

#[derive(Debug)]
pub struct TaskHandle<T>(LocalOneshotReceiver<T>);

impl<T> Future for TaskHandle<T> {
    type Output = Result<T, SenderDroppedError>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        Pin::new(&mut self.0).poll(cx)
    }
}

#[derive(Debug)]
pub struct Sleep(executor::Sleep);

impl Future for Sleep {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        Pin::new(&mut self.0).poll(cx)
    }
}

#[derive(Debug, PartialEq, Eq)]
pub struct Elapsed;

impl fmt::Display for Elapsed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("timed out")
    }
}

#[derive(Debug)]
pub struct Timeout<F> {
    future: Pin<Box<F>>,
    sleep: Sleep,
}

impl<F: Future> Future for Timeout<F> {
    type Output = Result<F::Output, Elapsed>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        if let Poll::Ready(output) = self.future.as_mut().poll(cx) {
            return Poll::Ready(Ok(output));
        }
        ready!(Pin::new(&mut self.sleep).poll(cx));
        Poll::Ready(Err(Elapsed))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn passes_openraft_runtime_suite() {
        openraft::testing::runtime::Suite::<CoreRuntime>::test_all();
    }

    #[test]
    fn dropping_handle_does_not_cancel_task() {
        CoreRuntime::new(1).block_on(async {
            let (done, outcome) = oneshot_channel();
            drop(spawn(async move {
                CoreRuntime::sleep(Duration::from_millis(1)).await;
                done.try_send(7).expect("the receiver is alive");
            }));
            assert_eq!(outcome.await, Ok(7));
        });
    }
}
