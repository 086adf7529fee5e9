//! How much memory this process may use, and how much it uses, according to the kernel.

use super::cgroup;
use super::memory::page_bytes;
use rustix::process::{Resource, getrlimit};
use std::fs;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MemoryLimit {
    pub bytes: u64,
    pub source: &'static str,
}

impl MemoryLimit {
    /// Finds the lowest limit; `None` if the kernel reports none.
    pub fn detect() -> Option<Self> {
        let limits = [
            ("physical memory", read_kib_field("/proc/meminfo", "MemTotal:")),
            ("cgroup", cgroup::memory_limit()),
            ("RLIMIT_DATA", getrlimit(Resource::Data).current),
            // Only half is usable, because the allocator reserves address space it does not use.
            ("RLIMIT_AS", getrlimit(Resource::As).current.map(|bytes| bytes / 2)),
        ];
        let candidates = limits.into_iter().filter_map(|(source, bytes)| Some((bytes?, source)));
        candidates.min().map(|(bytes, source)| Self { bytes, source })
    }
}

/// The memory that counts against `limit`: mapped data for an rlimit, else anonymous RSS.
pub fn bytes_counted_against(limit: Option<MemoryLimit>) -> u64 {
    let is_rlimit = limit.is_some_and(|limit| limit.source.starts_with("RLIMIT"));
    let bytes =
        if is_rlimit { read_kib_field("/proc/self/status", "VmData:") } else { anonymous_rss() };
    bytes.unwrap_or(0)
}

/// Equals `RssAnon` in `/proc/self/status`, which kernels before Linux 4.5 do not report.
fn anonymous_rss() -> Option<u64> {
    let statm = fs::read_to_string("/proc/self/statm").ok()?;
    let mut pages = statm.split_whitespace().skip(1);
    let resident: u64 = pages.next()?.parse().ok()?;
    let shared: u64 = pages.next()?.parse().ok()?;
    Some(resident.saturating_sub(shared) * page_bytes())
}

fn read_kib_field(path: &str, name: &str) -> Option<u64> {
    let text = fs::read_to_string(path).ok()?;
    let value = text.lines().find_map(|line| line.strip_prefix(name))?;
    Some(value.split_whitespace().next()?.parse::<u64>().ok()? << 10)
}
