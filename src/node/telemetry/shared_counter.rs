//! Atomic counters and gauges for any thread. Cores use the cheaper [`metrics`](super::metrics).

use std::sync::atomic::{AtomicU64, Ordering};

#[derive(Debug)]
pub struct SharedCounter {
    /// The metric name, without the suffix `_total`.
    pub family: &'static str,
    pub help: &'static str,
    pub labels: Vec<(&'static str, &'static str)>,
    count: AtomicU64,
}

#[derive(Debug, Clone)]
pub struct GaugeFamily {
    pub name: &'static str,
    pub help: &'static str,
    /// The labels and value of each series. Label values are escaped on export.
    pub series: Vec<(Vec<(&'static str, String)>, u64)>,
}

/// A component with its own metrics. It must list counters of the same family consecutively.
pub trait MetricSource: std::fmt::Debug + Send + Sync {
    fn counters(&self) -> Vec<&SharedCounter>;

    fn gauges(&self) -> Vec<GaugeFamily> {
        Vec::new()
    }
}

#[derive(Debug)]
pub struct SharedGauge {
    pub name: &'static str,
    pub help: &'static str,
    value: AtomicU64,
}

impl SharedGauge {
    pub fn new(name: &'static str, help: &'static str) -> Self {
        Self { name, help, value: AtomicU64::new(0) }
    }

    pub fn set(&self, value: u64) {
        self.value.store(value, Ordering::Relaxed);
    }

    pub fn get(&self) -> u64 {
        self.value.load(Ordering::Relaxed)
    }

    pub fn to_family(&self) -> GaugeFamily {
        GaugeFamily { name: self.name, help: self.help, series: vec![(Vec::new(), self.get())] }
    }
}

impl SharedCounter {
    pub fn new<const N: usize>(
        family: &'static str,
        help: &'static str,
        labels: [(&'static str, &'static str); N],
    ) -> Self {
        Self { family, help, labels: labels.to_vec(), count: AtomicU64::new(0) }
    }

    pub fn inc(&self) {
        self.count.fetch_add(1, Ordering::Relaxed);
    }

    pub fn add(&self, count: u64) {
        self.count.fetch_add(count, Ordering::Relaxed);
    }

    /// Raises the counter to `count`, to mirror a total that is maintained elsewhere.
    pub fn raise_to(&self, count: u64) {
        self.count.fetch_max(count, Ordering::Relaxed);
    }

    pub fn count(&self) -> u64 {
        self.count.load(Ordering::Relaxed)
    }
}
