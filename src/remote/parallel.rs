//! Runs blocking requests concurrently, one thread each.

use rustix::process::{Resource, getrlimit};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

pub const JOBS_MAX: usize = 256;

/// The address space that the allocators reserve for a thread, and for its name resolution.
const THREAD_ADDRESS_BYTES: u64 = 512 << 20;

/// Calls `job` for each item, `jobs` at a time, and returns the results in the order of the items.
pub fn map<T: Sync, R: Send>(items: &[T], jobs: usize, job: impl Fn(&T) -> R + Sync) -> Vec<R> {
    let next = AtomicUsize::new(0);
    let work = || {
        let mut done = Vec::new();
        while let Some((at, item)) = {
            let at = next.fetch_add(1, Ordering::Relaxed);
            items.get(at).map(|item| (at, item))
        } {
            done.push((at, job(item)));
        }
        done
    };
    let fitting = getrlimit(Resource::As).current.map(|bytes| bytes / THREAD_ADDRESS_BYTES);
    let threads =
        jobs.min(JOBS_MAX).min(items.len()).min(fitting.map_or(JOBS_MAX, |it| it as usize));
    if threads <= 1 {
        return items.iter().map(job).collect();
    }
    let mut done: Vec<(usize, R)> = thread::scope(|scope| {
        let handles: Vec<_> = (0..threads).map(|_| scope.spawn(work)).collect();
        let joined = handles.into_iter().map(|thread| thread.join().expect("a job panicked"));
        joined.flatten().collect()
    });
    done.sort_unstable_by_key(|(at, _)| *at);
    done.into_iter().map(|(_, result)| result).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn results_keep_item_order() {
        let items: Vec<u32> = (0..1_000).collect();
        let doubled: Vec<u32> = items.iter().map(|item| item * 2).collect();
        for jobs in [0, 1, 7, 100_000] {
            assert_eq!(map(&items, jobs, |item| item * 2), doubled, "{jobs}");
        }
        assert_eq!(map(&[], 4, |item: &u32| *item), Vec::<u32>::new());
    }
}
