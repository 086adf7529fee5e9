use nacre_node::telemetry::shared_counter::{MetricSource, SharedCounter};
use std::sync::{Arc, LazyLock};

const LIMITS: &[&str] = &[
    "grpc_requests",
    "job_wait",
    "members",
    "memory",
    "parsed_bytes",
    "tags",
    "labels",
    "record_bytes",
    "versions",
    "write_conflicts",
    "content_bytes",
    "upload_bytes",
    "archive",
    "batch",
    "files",
    "agent_endpoints",
    "mcp_client_endpoints",
    "mcp_front_endpoints",
    "imports",
    "import_address",
    "import_items",
    "import_size",
    "import_time",
];

#[derive(Debug)]
struct Metrics {
    limits: Vec<SharedCounter>,
    unreadable: SharedCounter,
    cache_misses: SharedCounter,
    scans: SharedCounter,
}

static METRICS: LazyLock<Arc<Metrics>> = LazyLock::new(|| {
    let help = "AI registry requests that were rejected at a limit";
    let limit =
        |limit: &&'static str| SharedCounter::new("nacre_ai_limits", help, [("limit", *limit)]);
    let unreadable = "Reads of an AI registry record or content that is damaged or too new";
    let cache_misses = "AI registry contents that were encoded because they were not cached";
    Arc::new(Metrics {
        limits: LIMITS.iter().map(limit).collect(),
        unreadable: SharedCounter::new("nacre_ai_unreadable", unreadable, []),
        cache_misses: SharedCounter::new("nacre_ai_cache_misses", cache_misses, []),
        scans: SharedCounter::new(
            "nacre_ai_scans",
            "Scans of a namespace's MCP versions files",
            [],
        ),
    })
});

impl MetricSource for Metrics {
    fn counters(&self) -> Vec<&SharedCounter> {
        self.limits.iter().chain([&self.unreadable, &self.cache_misses, &self.scans]).collect()
    }
}

pub fn metric_source() -> Arc<dyn MetricSource> {
    METRICS.clone()
}

pub(crate) fn count_limit_reached(limit: &'static str) {
    let index = LIMITS.iter().position(|name| *name == limit);
    debug_assert!(index.is_some(), "{limit} is missing in LIMITS");
    index.inspect(|index| METRICS.limits[*index].inc());
}

pub(crate) fn count_cache_miss() {
    METRICS.cache_misses.inc();
}

pub(crate) fn count_versions_file_scan() {
    METRICS.scans.inc();
}

pub(crate) fn count_unreadable_record() {
    METRICS.unreadable.inc();
}
