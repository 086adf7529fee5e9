//! Rate-limits the audit records of denied and invalid requests, but never those of store commands.

use crate::telemetry::shared_counter::{MetricSource, SharedCounter};
use nacre_runtime::executor;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, LazyLock};
use std::time::Instant;

const WINDOW_SECONDS: u64 = 10;

/// Maximum audit records per window from one address, so that it cannot use up [`PER_NODE_MAX`].
const PER_ADDRESS_MAX: u32 = 200;
const PER_NODE_MAX: u32 = 2_000;

/// Number of hash buckets. Addresses in the same bucket share a limit.
const BUCKETS: usize = 1_024;

static LIMITER: LazyLock<Arc<AuditRateLimiter>> =
    LazyLock::new(|| Arc::new(AuditRateLimiter::new()));

pub fn admit_audit_record(address: &str) -> bool {
    if !super::is_enabled() {
        return false;
    }

    let window = (executor::now() - LIMITER.started).as_secs() / WINDOW_SECONDS;
    LIMITER.admit(address, window as u32)
}

pub fn count_written_record() {
    LIMITER.written.inc();
}

pub fn metrics() -> Arc<dyn MetricSource> {
    LIMITER.clone()
}

/// A fixed-window counter: the window number in the high 32 bits, and the count in the low 32 bits.
#[derive(Debug, Default)]
struct WindowCounter(AtomicU64);

impl WindowCounter {
    fn try_increment(&self, max: u32, window: u32) -> bool {
        let next = |packed: u64| {
            let count = if (packed >> 32) as u32 == window { packed as u32 } else { 0 };
            (count < max).then(|| u64::from(window) << 32 | u64::from(count + 1))
        };
        self.0.try_update(Relaxed, Relaxed, next).is_ok()
    }
}

#[derive(Debug)]
struct AuditRateLimiter {
    started: Instant,
    hasher: ahash::RandomState,
    addresses: Vec<WindowCounter>,
    node: WindowCounter,
    warnings: WindowCounter,
    written: SharedCounter,
    suppressed: SharedCounter,
}

impl AuditRateLimiter {
    fn new() -> Self {
        let help = "Audit records, by outcome; only those of failed requests are suppressed";
        let counter =
            |outcome| SharedCounter::new("nacre_audit_records", help, [("outcome", outcome)]);
        Self {
            started: executor::now(),
            hasher: ahash::RandomState::new(),
            addresses: (0..BUCKETS).map(|_| WindowCounter::default()).collect(),
            node: WindowCounter::default(),
            warnings: WindowCounter::default(),
            written: counter("written"),
            suppressed: counter("suppressed"),
        }
    }

    fn admit(&self, address: &str, window: u32) -> bool {
        let bucket = &self.addresses[self.hasher.hash_one(address) as usize % BUCKETS];
        if bucket.try_increment(PER_ADDRESS_MAX, window)
            && self.node.try_increment(PER_NODE_MAX, window)
        {
            return true;
        }
        self.suppressed.inc();
        if self.warnings.try_increment(1, window) {
            tracing::warn!(
                target: "nacre::audit",
                from = %address,
                suppressed_total = self.suppressed.count(),
                "rate limit reached; suppressing audit records of failed requests"
            );
        }
        false
    }
}

impl MetricSource for AuditRateLimiter {
    fn counters(&self) -> Vec<&SharedCounter> {
        vec![&self.written, &self.suppressed]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_are_limited_per_address_and_per_node() {
        let limiter = AuditRateLimiter::new();
        let flood = |window| (0..5_000).filter(|_| limiter.admit("flood", window)).count();
        assert_eq!(flood(0), PER_ADDRESS_MAX as usize);
        let others = (0..5_000).filter(|n| limiter.admit(&format!("address {n}"), 0)).count();
        assert_eq!(others, (PER_NODE_MAX - PER_ADDRESS_MAX) as usize);
        assert_eq!(limiter.suppressed.count(), 10_000 - u64::from(PER_NODE_MAX));
        assert_eq!(flood(1), PER_ADDRESS_MAX as usize);
    }
}
