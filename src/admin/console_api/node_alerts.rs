//! This node's alerts and its reasons for rejecting writes: `/v3/console/nacre/alerts`. Reads only
//! local state, so that it works during an outage.

use crate::controllers::control;
use nacre_api::http_api::Api;
use nacre_api::http_api::config::reader::ReadAccess;
use nacre_api::http_api::input::Input;
use nacre_api::http_api::typed_reply::Json;
use nacre_control::health::HealthState;
use nacre_messages::health::Check;
use nacre_messages::overview::NodeAlerts;
use nacre_node::telemetry::counter::Gauge;
use nacre_node::telemetry::health::ReadinessState;
use nacre_node::telemetry::members::MemberStatus;
use std::collections::BTreeMap;

/// Returns why this node rejects writes. Its alerts reveal addresses, and need on-call.
pub fn local_alerts(api: &Api, input: &Input<'_>) -> Json<NodeAlerts> {
    let info = &api.info;
    let (alerts, health) = (info.members.alerts(), info.members.health());
    let is_set = |gauge| info.metrics.gauge(gauge) > 0;
    let causes = [
        (Check::Quorum, health.is_some_and(|health| !health.has_quorum || health.is_forked)),
        (Check::DiskFull, is_set(Gauge::StoreReadOnly) && !forwards_writes(api)),
        (Check::DiskFailed, is_set(Gauge::StoreLatched)),
        (Check::Database, info.database.is_some() && !is_set(Gauge::DatabaseUp)),
        (Check::Memory, alerts.contains_key(&Check::Memory)),
    ];
    let causes = causes.into_iter().filter(|(_, applies)| *applies);
    let writes_rejected = causes.map(|(cause, _)| cause.name().to_owned()).collect();

    let mut visible = BTreeMap::new();
    if ReadAccess::new(api, input).is_on_call() {
        visible.extend(alerts.iter().map(|(name, text)| (name.name().to_owned(), text.clone())));
    }
    Json::new(&NodeAlerts { writes_rejected, alerts: visible })
}

/// Whether this node is in service, and follows a leader that has its disk reserve.
fn forwards_writes(api: &Api) -> bool {
    let members = api.info.members.snapshot();
    let leader = members.iter().find(|it| it.is_leader && it.status == MemberStatus::Up);
    let (Some(leader), Some(assessment)) = (leader, control(api).state::<HealthState>().latest())
    else {
        return false;
    };

    let mut findings = assessment.cluster.findings.iter();
    api.info.readiness.state() == ReadinessState::Up
        && !findings.any(|it| it.is(Check::DiskFull) && it.node == leader.address)
}
