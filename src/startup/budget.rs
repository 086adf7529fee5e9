//! Sets up the memory budget of a node, keeps it up to date, and reports on it.

use crate::settings::Settings;
use nacre_messages::health::Check;
use nacre_node::reactor::node::NodeState;
use nacre_node::telemetry::members::Members;
use nacre_node::telemetry::shared_counter::{GaugeFamily, MetricSource, SharedCounter};
use nacre_runtime::executor::{now, tick};
use nacre_runtime::process::memory_limit::{MemoryLimit, bytes_counted_against};
use nacre_runtime::{heap, panic};
use nacre_shards::budget::{Budget, BudgetRejection};
use std::sync::Arc;
use std::time::Duration;

const UPDATE_INTERVAL: Duration = Duration::from_millis(250);

/// The memory overhead is taken as the smallest of this many samples, as the allocator frees late.
const OVERHEAD_SAMPLES: usize = 4;

/// The memory budget alert stays raised for this long after a rejected request.
const ALERT_HOLD: Duration = Duration::from_secs(30);

const ALERT: &str = "the memory budget is exhausted and requests that add state are rejected; \
                     delete configs or instances, disconnect clients with many watches, or raise \
                     nacre.memory.limit";

/// Creates the memory budget. Call it before any state is loaded.
pub fn create_budget(settings: &Settings) -> Arc<Budget> {
    let detected = MemoryLimit::detect();
    let configured = settings.memory.limit;
    if let (Some(configured), Some(MemoryLimit { bytes, source })) = (configured, detected)
        && configured > bytes
    {
        tracing::warn!(
            target: "nacre::boot::budget",
            configured,
            available = bytes,
            source,
            "nacre.memory.limit exceeds the available memory; the node may be killed before it \
             rejects writes"
        );
    }
    let configured = configured.map(|bytes| MemoryLimit { bytes, source: "nacre.memory.limit" });
    let limit = configured.or(detected).inspect(|MemoryLimit { bytes, source }| {
        tracing::info!(target: "nacre::boot::budget", bytes, source, "memory limit");
    });
    let limit = limit.map_or(u64::MAX, |limit| limit.bytes);
    let budget = Budget::new(limit, heap::allocated, settings.memory.quotas.clone());
    heap::set_heap_limit(budget.heap_limit());
    Arc::new(budget)
}

pub async fn monitor_budget(budget: Arc<Budget>, node: Arc<NodeState>, members: Members) {
    let (mut rejections, mut exhausted_at) = (0, None);
    let (detected, mut overheads) = (MemoryLimit::detect(), [0; OVERHEAD_SAMPLES]);
    loop {
        tick(UPDATE_INTERVAL).await;
        overheads.rotate_right(1);
        overheads[0] = bytes_counted_against(detected).saturating_sub(heap::allocated());
        budget.set_overhead(overheads.into_iter().min().unwrap_or(0), node.connections());
        heap::set_heap_limit(budget.heap_limit());
        let current = budget.rejection_count(BudgetRejection::Memory) + heap::rejection_count();
        let (used, state_limit) = (budget.used(), budget.state_limit());
        if std::mem::replace(&mut rejections, current) != current || used > state_limit {
            exhausted_at = Some(now());
        }
        let is_raised = exhausted_at.is_some_and(|at| now() - at < ALERT_HOLD);
        match (members.set_alert(Check::Memory, is_raised.then(|| ALERT.to_owned())), is_raised) {
            (true, true) => {
                tracing::warn!(target: "nacre::boot::budget", alert = "memory", used, state_limit, "{ALERT}")
            }
            (true, false) => {
                tracing::warn!(target: "nacre::boot::budget", alert = "memory", "alert resolved")
            }
            (false, _) => {}
        }
    }
}

/// The metrics of the memory budget, and the count of recovered panics.
#[derive(Debug)]
pub struct BudgetMetrics {
    budget: Arc<Budget>,
    counters: [SharedCounter; 6],
}

impl BudgetMetrics {
    pub fn new(budget: &Arc<Budget>) -> Arc<Self> {
        let memory = |kind| {
            let help = "Requests and connections rejected by the memory budget";
            SharedCounter::new("nacre_memory_rejected", help, [("kind", kind)])
        };
        let quota = |quota| {
            let help = "Requests rejected by a namespace quota";
            SharedCounter::new("nacre_quota_rejected", help, [("quota", quota)])
        };
        let panics =
            SharedCounter::new("nacre_panics_recovered", "Operations that failed with a panic", []);
        let help = "Instance lists that were built and not kept, because their cache was full";
        let counters = [
            memory("state"),
            memory("buffer"),
            quota("instances"),
            quota("stored_bytes"),
            panics,
            SharedCounter::new("nacre_list_cache_rejected", help, []),
        ];
        Arc::new(Self { budget: budget.clone(), counters })
    }
}

impl MetricSource for BudgetMetrics {
    fn counters(&self) -> Vec<&SharedCounter> {
        let values = [
            self.budget.rejection_count(BudgetRejection::Memory),
            heap::rejection_count(),
            self.budget.rejection_count(BudgetRejection::InstanceQuota),
            self.budget.rejection_count(BudgetRejection::StorageQuota),
            panic::recovered_count(),
            self.budget.list_cache().rejection_count(),
        ];
        self.counters.iter().zip(values).for_each(|(counter, value)| counter.raise_to(value));
        self.counters.iter().collect()
    }

    fn gauges(&self) -> Vec<GaugeFamily> {
        let gauge = |name, help, value| GaugeFamily { name, help, series: vec![(vec![], value)] };
        vec![
            gauge("nacre_memory_limit_bytes", "The memory limit of the node", self.budget.limit()),
            gauge("nacre_memory_used_bytes", "Use of the memory budget", self.budget.used()),
            gauge(
                "nacre_memory_state_limit_bytes",
                "Use of the memory budget from which state may not grow",
                self.budget.state_limit(),
            ),
            gauge(
                "nacre_list_cache_bytes",
                "Uncompressed instance lists that are kept because clients read them",
                self.budget.list_cache().bytes(),
            ),
        ]
    }
}
