//! This node's alerts and its reasons for rejecting writes: `/v3/console/nacre/alerts`. Reads only
//! local state, so that it works during an outage.

use super::Api;
use crate::http_api::input::Input;
use nacre_node::telemetry::counter::Gauge;
use serde_json::{Value, json};

/// Returns why this node rejects writes. Only admins also get its alerts, which reveal addresses.
pub fn local_alerts(api: &Api, input: &Input<'_>) -> Value {
    let info = &api.info;
    let (alerts, health) = (info.members.alerts(), info.members.health());
    let is_set = |gauge| info.metrics.gauge(gauge) > 0;
    let causes = [
        ("quorum", health.is_some_and(|health| !health.has_quorum || health.is_forked)),
        ("disk-full", is_set(Gauge::StoreReadOnly)),
        ("disk-failed", is_set(Gauge::StoreLatched)),
        ("database", info.database.is_some() && !is_set(Gauge::DatabaseUp)),
        ("memory", alerts.contains_key("memory")),
    ];
    let causes: Vec<&str> =
        causes.into_iter().filter_map(|(cause, applies)| applies.then_some(cause)).collect();
    let may_read =
        input.claims.as_ref().is_none_or(|claims| api.authenticator.is_administrator(&claims.user));
    json!({ "writesRejected": causes, "alerts": if may_read { json!(*alerts) } else { json!({}) } })
}
