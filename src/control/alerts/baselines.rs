//! Learns the normal size of each service, to tell when one is degraded.

use super::sample::Sample;
use nacre_node::hooks::ServiceAlertSettings;
use nacre_shards::key::ServiceKey;
use nacre_shards::naming::fuzzy::MatchableName as _;
use nacre_timeline::outages::OUTAGES_MAX;
use nacre_timeline::outages::notifier::{Shortfalls, is_degraded};
use std::collections::BTreeMap;

/// After this time, fewer instances are a service's normal size. An open outage keeps the old one.
const SHRINK_MS: u64 = 600_000;

/// A service's normal number of available instances. It follows only lasting changes.
struct Baseline {
    expected: u32,
    /// The count nearest to `expected` since `since_ms`, when the count left that value.
    nearest: u32,
    since_ms: u64,
}

impl Baseline {
    fn new(expected: u32) -> Self {
        Self { expected, nearest: expected, since_ms: 0 }
    }

    fn update(&mut self, available: u32, now_ms: u64, growth_ms: u64) {
        if available.cmp(&self.expected) != self.nearest.cmp(&self.expected) {
            self.nearest = available;
            self.since_ms = now_ms;
        } else if available.abs_diff(self.expected) < self.nearest.abs_diff(self.expected) {
            self.nearest = available;
        }

        let period_ms = if available > self.expected { growth_ms } else { SHRINK_MS };
        if now_ms >= self.since_ms + period_ms {
            self.expected = self.nearest;
        }
    }
}

#[derive(Default)]
pub struct Baselines(BTreeMap<ServiceKey, Baseline>);

impl Baselines {
    /// Returns the degraded services, and the number of those beyond the limit.
    pub fn update(
        &mut self,
        sample: &Sample,
        settings: ServiceAlertSettings,
    ) -> (Shortfalls, usize) {
        for (service, counts) in sample.services.iter().filter(|(_, it)| it.available > 0) {
            self.0.entry(service.clone()).or_insert(Baseline::new(counts.available));
        }
        self.0.retain(|service, baseline| {
            baseline.update(sample.get(service).available, sample.tick_ms, settings.delay_ms);
            baseline.expected > 0
        });

        let mut degraded = self.0.iter().filter(|(service, baseline)| {
            is_degraded(sample.get(service).available, baseline.expected, settings.loss_percent)
        });
        let first = degraded.by_ref().take(OUTAGES_MAX);
        let shortfalls = first.map(|(service, it)| (service.parts().into(), it.expected)).collect();
        (shortfalls, degraded.count())
    }

    /// The services that have recently had an available instance.
    pub fn services(&self) -> impl Iterator<Item = &ServiceKey> {
        self.0.keys()
    }
}
