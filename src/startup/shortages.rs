//! Updates the metrics and alerts for the node's limits on open files and unfinished uploads.

use nacre_messages::health::Check;
use nacre_node::telemetry::counter::Counter;
use nacre_node::telemetry::members::Members;
use nacre_node::telemetry::metrics::CoreMetricsHandle;
use nacre_runtime::executor::{now, tick};
use nacre_runtime::process::open_files;
use nacre_transport::upload;
use std::time::Duration;

const UPDATE_INTERVAL: Duration = Duration::from_millis(250);

/// The alert stays raised for this long after a rejection.
const ALERT_HOLD: Duration = Duration::from_secs(30);

const MESSAGE: &str = "the limit of open files is reached and new client connections are closed; \
                       raise it (ulimit -n, or LimitNOFILE in systemd)";

/// Updates the open-files alert and the rejection counters. Runs on one core until that core stops.
pub async fn monitor_shortages(metrics: CoreMetricsHandle, members: Members) {
    let (mut rejections, mut reached_at) = (0, None);
    loop {
        tick(UPDATE_INTERVAL).await;
        let current = open_files::rejection_count();
        if std::mem::replace(&mut rejections, current) != current {
            reached_at = Some(now());
        }
        let is_raised = reached_at.is_some_and(|at| now() - at < ALERT_HOLD);
        match (
            members.set_alert(Check::OpenFiles, is_raised.then(|| MESSAGE.to_owned())),
            is_raised,
        ) {
            (true, true) => {
                let limit = open_files::soft_limit();
                let reserved = open_files::reserved_count(limit);
                tracing::warn!(
                    target: "nacre::boot::budget", alert = Check::OpenFiles.name(), limit, reserved, "{MESSAGE}"
                );
            }
            (true, false) => {
                tracing::warn!(target: "nacre::boot::budget", alert = Check::OpenFiles.name(), "alert resolved");
            }
            (false, _) => {}
        }
        metrics.set_counter(Counter::LimitOpenFiles, rejections);
        metrics.set_counter(Counter::LimitUploads, upload::rejection_count());
    }
}
