//! Raises the alert `retained-too-long` while instances have been retained for over 3 min.

use nacre_messages::health::Check;
use nacre_node::telemetry::counter::Gauge;
use nacre_node::telemetry::members::Members;
use nacre_node::telemetry::metrics::Metrics;
use nacre_runtime::executor::tick;
use std::sync::Arc;
use std::time::Duration;

const UPDATE_INTERVAL: Duration = Duration::from_secs(1);

const MESSAGE: &str = "instances have been listed for over 3 min without contact to their \
                       clients, and may be dead";

/// Runs on one core until that core stops.
pub async fn monitor_retentions(metrics: Arc<Metrics>, members: Members) {
    let check = Check::RetainedTooLong;
    let mut is_raised = false;
    loop {
        tick(UPDATE_INTERVAL).await;
        let instances = metrics.gauge(Gauge::InstancesRetainedTooLong);
        if std::mem::replace(&mut is_raised, instances > 0) == is_raised {
            continue;
        }

        members.set_alert(check, is_raised.then(|| MESSAGE.to_owned()));
        let message = if is_raised { MESSAGE } else { "alert resolved" };
        tracing::warn!(target: "nacre::cluster::distro", alert = check.name(), instances, "{message}");
    }
}
