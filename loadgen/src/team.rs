//! The threads of a run. Each has its own event loop and clients; they share a clock and wait for
//! each other between the phases of a scenario.

use nacre_client::clock;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

pub const POLL_INTERVAL: Duration = Duration::from_millis(1);

#[derive(Debug, Clone)]
pub struct ThreadGroup {
    index: usize,
    shared: Arc<ThreadGroupState>,
}

#[derive(Debug)]
struct ThreadGroupState {
    epoch: Instant,
    /// The number of barriers that each thread has reached; `usize::MAX` when it has ended.
    reached: Vec<AtomicUsize>,
    failed: AtomicBool,
}

/// Marks a thread as ended on drop, even on a panic, so that no barrier waits for it.
struct ExitGuard<'a> {
    team: &'a ThreadGroup,
    succeeded: bool,
}

impl Drop for ExitGuard<'_> {
    fn drop(&mut self) {
        self.team.shared.failed.fetch_or(!self.succeeded, Ordering::SeqCst);
        self.team.shared.reached[self.team.index].store(usize::MAX, Ordering::SeqCst);
    }
}

impl ThreadGroup {
    pub fn new(size: usize) -> Self {
        let reached = (0..size.max(1)).map(|_| AtomicUsize::new(0)).collect();
        let shared =
            ThreadGroupState { epoch: clock::now(), reached, failed: AtomicBool::new(false) };
        Self { index: 0, shared: Arc::new(shared) }
    }

    /// Runs `work` on `size` threads. Returns their results in order, or the root-cause error.
    pub fn run<T: Send>(
        size: usize,
        work: impl Fn(Self) -> io::Result<T> + Sync,
    ) -> io::Result<Vec<T>> {
        let first = Self::new(size);
        let member = |index| {
            let team = Self { index, ..first.clone() };
            let mut exit = ExitGuard { team: &team, succeeded: false };
            let result = work(team.clone());
            exit.succeeded = result.is_ok();
            result
        };
        let mut results = std::thread::scope(|scope| {
            let member = &member;
            let others: Vec<_> = (1..size).map(|at| scope.spawn(move || member(at))).collect();
            let mut results = vec![member(0)];
            for thread in others {
                results.push(thread.join().unwrap_or_else(|it| std::panic::resume_unwind(it)));
            }
            results
        });
        // Sort `ABORTED` errors last, so that the root cause is returned.
        results.sort_by_key(|it| it.as_ref().is_err_and(|error| error.kind() == ABORTED));
        results.into_iter().collect()
    }

    pub fn index(&self) -> usize {
        self.index
    }

    pub fn size(&self) -> usize {
        self.shared.reached.len()
    }

    /// Returns true for the first thread, which does the work needed only once per run.
    pub fn is_leader(&self) -> bool {
        self.index == 0
    }

    pub fn epoch(&self) -> Instant {
        self.shared.epoch
    }

    pub fn now_ns(&self) -> u64 {
        self.shared.epoch.elapsed().as_nanos() as u64
    }

    pub fn thread_share(&self, total: usize) -> usize {
        share(total, self.index, self.size())
    }

    pub fn name_prefix(&self, run: &str) -> String {
        if self.size() == 1 { run.to_owned() } else { format!("{run}-t{}", self.index) }
    }

    pub fn arrive_at_barrier(&self) {
        self.shared.reached[self.index].fetch_add(1, Ordering::SeqCst);
    }

    /// Whether all threads have reached this thread's barrier. Fails if another thread has failed.
    pub fn all_arrived(&self) -> io::Result<bool> {
        let reached = |count: &AtomicUsize| count.load(Ordering::SeqCst);
        let own = reached(&self.shared.reached[self.index]);
        let arrived = self.shared.reached.iter().all(|other| reached(other) >= own);
        if self.shared.failed.load(Ordering::SeqCst) {
            return Err(io::Error::new(ABORTED, "another thread has failed"));
        }
        Ok(arrived)
    }

    /// Waits until all threads reach the barrier. Meanwhile calls `poll` repeatedly to run this
    /// thread's event loop; each call should block for at most [`POLL_INTERVAL`].
    pub fn barrier(&self, mut poll: impl FnMut() -> io::Result<()>) -> io::Result<()> {
        self.arrive_at_barrier();
        while !self.all_arrived()? {
            poll()?;
        }
        Ok(())
    }
}

/// The error kind of a thread that stops because another thread has failed.
const ABORTED: io::ErrorKind = io::ErrorKind::ConnectionAborted;

pub fn share(total: usize, index: usize, parts: usize) -> usize {
    total / parts + usize::from(index < total % parts)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn wait_at_barrier(team: &ThreadGroup) -> io::Result<()> {
        team.barrier(|| {
            std::thread::yield_now();
            Ok(())
        })
    }

    #[test]
    fn no_thread_passes_a_barrier_early() {
        let total = AtomicUsize::new(0);
        let seen = ThreadGroup::run(3, |team| {
            total.fetch_add(team.thread_share(10), Ordering::SeqCst);
            wait_at_barrier(&team)?;
            Ok((team.index(), total.load(Ordering::SeqCst)))
        });
        assert_eq!(seen.unwrap(), [(0, 10), (1, 10), (2, 10)]);
    }

    #[test]
    fn a_failed_thread_ends_the_run_with_its_error() {
        let result = ThreadGroup::run(3, |team| match team.index() {
            2 => Err(io::Error::other("the cause")),
            _ => wait_at_barrier(&team),
        });
        assert_eq!(result.unwrap_err().to_string(), "the cause");
    }
}
