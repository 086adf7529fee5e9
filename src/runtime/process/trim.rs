//! Returns the free memory of a helper thread to the system.
//!
//! Each thread has its own heap, and the allocator releases a heap's pages only while that thread
//! allocates. A thread that waits for work would keep the memory of its largest job.

use super::memory::release_free_pages;
use crate::executor::now;
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::{Duration, Instant};

/// The time from a job to the next trim, and between the trims of a busy thread.
const TRIM_INTERVAL: Duration = Duration::from_secs(5);

/// Trims the heap of the thread that owns it, until one interval has passed without work. The last
/// trim releases the results that other threads have freed in the meantime.
#[derive(Debug, Default)]
pub struct ThreadTrimmer {
    due_at: Option<Instant>,
    has_worked: bool,
}

impl ThreadTrimmer {
    /// Records that the thread runs a job.
    pub fn note_work(&mut self, now: Instant) {
        self.has_worked = true;
        self.due_at.get_or_insert(now + TRIM_INTERVAL);
    }

    /// Releases the calling thread's free pages if that is due. It can take milliseconds.
    pub fn trim_if_due(&mut self, now: Instant) {
        if self.take_due_trim(now) {
            release_free_pages();
        }
    }

    fn take_due_trim(&mut self, now: Instant) -> bool {
        if self.due_at.is_none_or(|due_at| now < due_at) {
            return false;
        }

        self.due_at = std::mem::take(&mut self.has_worked).then(|| now + TRIM_INTERVAL);
        true
    }

    /// Waits for the next job, and trims meanwhile. Returns `None` when all senders are gone.
    pub fn receive<T>(&mut self, jobs: &Receiver<T>) -> Option<T> {
        let job = loop {
            self.trim_if_due(now());
            let Some(due_at) = self.due_at else { break jobs.recv().ok()? };

            match jobs.recv_timeout(due_at.saturating_duration_since(now())) {
                Ok(job) => break job,
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => return None,
            }
        };

        self.note_work(now());
        Some(job)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::mpsc::sync_channel;

    /// The seconds at which a thread is trimmed, if it runs jobs at `work_seconds`.
    fn trim_seconds(work_seconds: &[u64]) -> Vec<u64> {
        let start = now();
        let mut trimmer = ThreadTrimmer::default();

        let is_trimmed = |second: &u64| {
            let now = start + Duration::from_secs(*second);
            if work_seconds.contains(second) {
                trimmer.note_work(now);
            }
            trimmer.take_due_trim(now)
        };
        (0..60).filter(is_trimmed).collect()
    }

    #[test]
    fn thread_without_work_is_not_trimmed() {
        assert!(trim_seconds(&[]).is_empty());
    }

    #[test]
    fn last_trim_follows_the_last_job_by_a_whole_interval() {
        assert_eq!(trim_seconds(&[0]), [5, 10]);
        assert_eq!(trim_seconds(&[0, 9, 40]), [5, 10, 15, 45, 50]);
    }

    #[test]
    fn busy_thread_is_trimmed_once_per_interval() {
        assert_eq!(trim_seconds(&Vec::from_iter(0..12)), [5, 10, 15, 20]);
    }

    #[test]
    fn queued_jobs_are_received_after_the_sender_is_gone() {
        let (sender, jobs) = sync_channel(2);
        sender.send(1).unwrap();
        sender.send(2).unwrap();
        drop(sender);

        let mut trimmer = ThreadTrimmer::default();
        assert_eq!(Vec::from_iter(std::iter::from_fn(|| trimmer.receive(&jobs))), [1, 2]);
    }
}
