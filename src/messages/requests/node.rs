//! The health, metrics, locks and limits of the cluster, and the administration commands.

use super::PageParams;
use crate::admin::AdminRequest;
use crate::health::ClusterHealth;
use crate::limits::{LimitChange, Limits};
use crate::locks::LockPage;
use crate::overview::{MetricsHistory, NodeAlerts};
use serde_json::Value;

requests! {
    GetVerdict() -> ClusterHealth: Get "/v3/console/nacre/verdict" {}

    GetVerdictDetails() -> ClusterHealth: Get "/v3/console/nacre/verdict/details" {}

    ListAlerts() -> NodeAlerts: Get "/v3/console/nacre/alerts" {}

    GetMetrics() -> Value: Get "/v3/console/nacre/metrics" {}

    GetMetricsHistory() -> MetricsHistory: Get "/v3/console/nacre/history" {}

    ExportHistograms() -> Value: Get "/v3/admin/core/ops/histograms" {}

    ResetHistograms() -> Value: Delete "/v3/admin/core/ops/histograms" {}

    RunCommand(AdminRequest) -> Value: Post "/v3/console/nacre/commands" {
        /// The member whose state a read returns.
        node: Option<String>,
    }

    ListLocks() -> LockPage: Get "/v3/console/nacre/locks" {
        search: Option<String>,
        page: PageParams,
    }

    ListLimits() -> Limits: Get "/v3/console/nacre/limits" {}

    SetRateLimit() -> LimitChange: Put "/v3/console/nacre/limits" {
        point_name: String,
        max_count: u32,
        period: Option<String>,
        monitor_type: Option<String>,
    }

    RemoveRateLimit() -> LimitChange: Delete "/v3/console/nacre/limits" { point_name: String }

    SetConnectionLimit() -> LimitChange: Put "/v3/console/nacre/limits/connections" {
        /// Negative for no limit.
        count_limit: Option<i64>,
        monitor_ip_list: Option<String>,
    }

    RemoveConnectionLimit() -> LimitChange: Delete "/v3/console/nacre/limits/connections" {}
}
