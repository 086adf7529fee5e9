//! Chooses the number of shards and their CPUs, and starts one executor thread per shard.

use crate::executor::{self, Thread};
use crate::heap;
use std::future::Future;
use std::io;

/// The number of CPUs that this process can keep busy: those of its affinity mask, or its cgroup's
/// CPU quota (v1 or v2, rounded down) if that is lower.
pub fn cpu_limit() -> Option<usize> {
    std::thread::available_parallelism().ok().map(usize::from)
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CpuPlacement {
    shards: usize,
    /// The CPU IDs, in ascending order.
    pub cpus: Vec<u16>,
    /// True if each shard has a CPU to itself. Otherwise the shards share all CPUs.
    pub is_pinned: bool,
}

impl CpuPlacement {
    /// Assigns shards to `cpus`. `shards` defaults to one per CPU, up to [`cpu_limit`].
    ///
    /// Threads are pinned only if there is one for each CPU and no quota restricts them. Under a
    /// quota the CPUs are shared with other containers, which would all pin to the same first ones.
    pub fn new(cpus: Vec<u16>, shards: Option<usize>, cpu_limit: Option<usize>) -> Self {
        let usable = cpu_limit.map_or(cpus.len(), |limit| limit.min(cpus.len()));
        let shards = shards.unwrap_or(usable);
        Self { shards, is_pinned: shards == cpus.len() && usable == cpus.len(), cpus }
    }

    #[allow(clippy::len_without_is_empty)] // A node has at least one shard.
    pub fn len(&self) -> usize {
        self.shards
    }

    /// Runs the future that `make` returns on a new thread for this shard, until it ends.
    pub fn spawn<G, F, T>(&self, shard: usize, make: G) -> io::Result<Thread<T>>
    where
        G: FnOnce() -> F + Send + 'static,
        F: Future<Output = T> + 'static,
        T: Send + 'static,
    {
        if self.is_pinned {
            return spawn_core(usize::from(self.cpus[shard]), make);
        }
        let cpus: Vec<usize> = self.cpus.iter().copied().map(usize::from).collect();
        executor::spawn_thread_on(&format!("core-{shard}"), &cpus, || {
            heap::enable_batched_counting();
            make()
        })
    }
}

/// Runs a future on this thread until it ends. For command-line tools, which have no cores.
pub fn run_on_this_thread<T>(work: impl Future<Output = T>) -> io::Result<T> {
    executor::run(work)
}

/// Runs the future that `make` returns on a new thread pinned to `cpu`, until it ends.
pub fn spawn_core<G, F, T>(cpu: usize, make: G) -> io::Result<Thread<T>>
where
    G: FnOnce() -> F + Send + 'static,
    F: Future<Output = T> + 'static,
    T: Send + 'static,
{
    executor::spawn_thread(&format!("core-{cpu}"), Some(cpu), || {
        heap::enable_batched_counting();
        make()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn placement_respects_cpu_quota_and_pins_only_dedicated_cpus() {
        for (shards, cpu_limit, expected) in [
            (None, None, (4, true)),
            (None, Some(8), (4, true)),
            (None, Some(2), (2, false)),
            (Some(4), Some(4), (4, true)),
            (Some(4), Some(2), (4, false)),
            (Some(2), Some(4), (2, false)),
            (Some(16), Some(4), (16, false)),
        ] {
            let placement = CpuPlacement::new(vec![0, 1, 2, 3], shards, cpu_limit);
            assert_eq!((placement.shards, placement.is_pinned), expected, "{shards:?}");
        }
    }
}
