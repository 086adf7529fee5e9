//! Chooses the number of shards and their CPUs, and starts one executor thread per shard.

use super::cgroup;
use super::memory_limit::MemoryLimit;
use crate::executor::{self, Thread};
use crate::heap;
use std::future::Future;
use std::io;
use std::path::Path;

/// The default number of shards in a container that shares its CPUs without a quota. The host's
/// size says nothing about the container's share, and each shard costs memory and wake-ups.
const SHARED_SHARDS_MAX: usize = 4;

/// By default, a node has at most one shard for this much of its memory limit. A busy shard's own
/// buffers then take about a twentieth.
const MEMORY_BYTES_PER_SHARD: u64 = 64 << 20;

/// What the host grants this process. The default is a host of its own, without limits.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct HostResources {
    /// The number of CPUs that the process can keep busy: those of its affinity mask, or its
    /// cgroup's CPU quota (rounded down) if that is lower.
    pub cpu_limit: Option<usize>,
    /// Whether the process runs in a container that has neither a quota nor CPUs of its own.
    pub shares_cpus: bool,
    pub memory_bytes: Option<u64>,
}

impl HostResources {
    /// `allowed_cpus` is the number of CPUs in the process's affinity mask.
    pub fn detect(allowed_cpus: usize) -> Self {
        let online = std::fs::read_to_string("/sys/devices/system/cpu/online").unwrap_or_default();
        Self {
            cpu_limit: std::thread::available_parallelism().ok().map(usize::from),
            shares_cpus: is_in_container()
                && !cgroup::has_cpu_quota()
                && !is_dedicated_cpuset(allowed_cpus, &online),
            memory_bytes: MemoryLimit::detect().map(|limit| limit.bytes),
        }
    }
}

/// Looks for the marks of Docker, Podman and Kubernetes.
fn is_in_container() -> bool {
    ["/.dockerenv", "/run/.containerenv"].iter().any(|file| Path::new(file).exists())
        || std::env::var_os("KUBERNETES_SERVICE_HOST").is_some()
}

/// Whether a cpuset has at most half of the `online` CPUs, a list such as `0-63,96`. A larger one
/// is usually the pool that Kubernetes leaves to all pods without exclusive CPUs.
fn is_dedicated_cpuset(allowed_cpus: usize, online: &str) -> bool {
    let count = |range: &str| {
        let (first, last) = range.split_once('-').unwrap_or((range, range));
        Some(last.parse::<usize>().ok()?.checked_sub(first.parse().ok()?)? + 1)
    };
    2 * allowed_cpus <= online.trim().split(',').filter_map(count).sum()
}

/// What has determined the number of shards.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ShardReason {
    /// The number is the value of this setting, or follows from it.
    Configured(&'static str),
    OnePerCpu,
    CpuQuota,
    SharedCpus,
    MemoryLimit,
}

impl std::fmt::Display for ShardReason {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Configured(key) => write!(f, "set by {key}"),
            Self::OnePerCpu => f.write_str("one per CPU"),
            Self::CpuQuota => f.write_str("one per CPU of the cgroup quota"),
            Self::SharedCpus => f.write_str("the container shares its CPUs and has no CPU quota"),
            Self::MemoryLimit => {
                write!(f, "one per {} MiB of the memory limit", MEMORY_BYTES_PER_SHARD >> 20)
            }
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CpuPlacement {
    shards: usize,
    pub reason: ShardReason,
    /// The CPU IDs, in ascending order.
    pub cpus: Vec<u16>,
    /// How many of `cpus` the process can keep busy.
    pub usable_cpus: usize,
    /// True if each shard has a CPU to itself. Otherwise the shards share all CPUs.
    pub is_pinned: bool,
}

impl CpuPlacement {
    /// Assigns shards to `cpus`. `configured` is a number of shards with the key that has set it.
    ///
    /// Threads are pinned only if there is one for each CPU and no quota restricts them. Under a
    /// quota the CPUs are shared with other containers, which would all pin to the same first ones.
    pub fn new(
        cpus: Vec<u16>,
        configured: Option<(usize, &'static str)>,
        host: HostResources,
    ) -> Self {
        let usable_cpus = host.cpu_limit.map_or(cpus.len(), |limit| limit.min(cpus.len()));
        let (shards, reason) = match configured {
            Some((shards, key)) => (shards, ShardReason::Configured(key)),
            None => default_shards(cpus.len(), usable_cpus, host),
        };

        let is_shared = usable_cpus < cpus.len() || host.shares_cpus && configured.is_none();
        Self { shards, reason, usable_cpus, is_pinned: shards == cpus.len() && !is_shared, cpus }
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

fn default_shards(cpus: usize, usable_cpus: usize, host: HostResources) -> (usize, ShardReason) {
    let (shards, reason) = if usable_cpus < cpus {
        (usable_cpus, ShardReason::CpuQuota)
    } else if host.shares_cpus {
        (cpus.min(SHARED_SHARDS_MAX), ShardReason::SharedCpus)
    } else {
        (cpus, ShardReason::OnePerCpu)
    };

    match host.memory_bytes.map(|bytes| (bytes / MEMORY_BYTES_PER_SHARD).max(1) as usize) {
        Some(affordable) if affordable < shards => (affordable, ShardReason::MemoryLimit),
        _ => (shards, reason),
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

    const OWN_HOST: HostResources =
        HostResources { cpu_limit: None, shares_cpus: false, memory_bytes: Some(256 << 30) };
    const SHARED: HostResources = HostResources { shares_cpus: true, ..OWN_HOST };

    fn with_quota(cpus: usize) -> HostResources {
        HostResources { cpu_limit: Some(cpus), ..OWN_HOST }
    }

    fn with_memory(mib: u64, host: HostResources) -> HostResources {
        HostResources { memory_bytes: Some(mib << 20), ..host }
    }

    #[test]
    fn default_shards_follow_the_cpus_the_quota_and_the_memory_limit() {
        for (cpus, host, expected) in [
            (128, OWN_HOST, (128, true, ShardReason::OnePerCpu)),
            (4, with_quota(8), (4, true, ShardReason::OnePerCpu)),
            (128, with_quota(16), (16, false, ShardReason::CpuQuota)),
            (128, SHARED, (4, false, ShardReason::SharedCpus)),
            (2, SHARED, (2, false, ShardReason::SharedCpus)),
            (128, with_memory(512, SHARED), (4, false, ShardReason::SharedCpus)),
            (128, with_memory(512, OWN_HOST), (8, false, ShardReason::MemoryLimit)),
            (128, with_memory(512, with_quota(16)), (8, false, ShardReason::MemoryLimit)),
            (128, with_memory(32, SHARED), (1, false, ShardReason::MemoryLimit)),
        ] {
            let placement = CpuPlacement::new((0..cpus).collect(), None, host);
            let found = (placement.shards, placement.is_pinned, placement.reason);
            assert_eq!(found, expected, "{cpus} CPUs, {host:?}");
        }
    }

    #[test]
    fn configured_shards_are_not_limited_and_are_pinned_if_there_is_one_per_cpu() {
        for (shards, host, is_pinned) in [
            (4, OWN_HOST, true),
            (4, with_memory(64, SHARED), true),
            (4, with_quota(2), false),
            (2, OWN_HOST, false),
            (16, with_memory(64, OWN_HOST), false),
        ] {
            let placement = CpuPlacement::new(vec![0, 1, 2, 3], Some((shards, "key")), host);
            assert_eq!((placement.shards, placement.is_pinned), (shards, is_pinned), "{host:?}");
        }
    }

    #[test]
    fn only_a_small_cpuset_is_dedicated() {
        assert!(is_dedicated_cpuset(8, "0-127\n") && is_dedicated_cpuset(2, "0-1,4,6\n"));
        assert!(!is_dedicated_cpuset(120, "0-127\n") && !is_dedicated_cpuset(1, "0\n"));
        assert!(!is_dedicated_cpuset(8, ""), "the host's size is unknown");
    }
}
