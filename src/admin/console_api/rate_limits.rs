//! Lists and changes the rate and connection limit rules. Each node has its own rule files, so a
//! change is sent to all nodes; the response lists those that did not apply it.

use crate::controllers::{control, gather};
use nacre_api::http_api::Api;
use nacre_api::http_api::input::Input;
use nacre_api::http_api::typed_reply::Json;
use nacre_control::query::{NodeQuery, gather_from_peers, local_address};
use nacre_messages::limits::{
    ConnectionLimit, LimitChange, LimitRejection, Limits, NodeLimits, NodeRules, RateLimit,
};
use nacre_messages::requests::{RemoveRateLimit, SetConnectionLimit, SetRateLimit};
use nacre_node::rate_limit::{Point, RateLimitRule, RuleStatus, RuleTarget, apply_rule};
use nacre_node::telemetry::counter::Gauge;
use nacre_proto::list;
use nacre_runtime::executor::run_blocking;
use nacre_shards::message::result::CallError;
use serde::{Deserialize, Serialize};
use serde_json::{Map, json};
use std::sync::Arc;

const DISABLED_MESSAGE: &str =
    "rate limiting is disabled; start the node with nacos.plugin.control.manager.type=nacos";

#[derive(Serialize, Deserialize)]
pub struct RuleOutcome {
    #[serde(skip_serializing_if = "Option::is_none")]
    refused: Option<String>,
}

pub async fn list_rules(api: &Api) -> Result<Json<Limits>, CallError> {
    let (replies, missing) = gather(api, &RulesQuery).await?.into_parts();
    let nodes = replies.into_iter().map(|(node, rules)| NodeLimits { node, rules });
    let points = Point::ALL.iter().map(|point| point.name().to_owned()).collect();
    Ok(Json::new(&Limits { nodes: nodes.collect(), silent: missing, points }))
}

/// Reads the node's limit rules and their counts.
#[derive(Serialize, Deserialize)]
pub struct RulesQuery;

impl NodeQuery for RulesQuery {
    const NAME: &str = "Rules";
    type State = Api;
    type Reply = NodeRules;

    async fn run_locally(&self, api: &Api) -> Result<Self::Reply, CallError> {
        Ok(local_rules(api))
    }
}

fn local_rules(api: &Api) -> NodeRules {
    let (limits, metrics) = (&api.info.limits, &api.info.metrics);
    let (max, rejected) = limits.connection_limit_status();
    NodeRules {
        on: api.info.plugins.rules.is_some(),
        rules: limits.rule_statuses().iter().map(rate_limit).collect(),
        connections: ConnectionLimit {
            count_limit: max,
            open: metrics.connection_count() + metrics.gauge(Gauge::LongPolls),
            refused: rejected,
            monitor_ip_list: limits.monitored.addresses().iter().map(ToString::to_string).collect(),
        },
    }
}

fn rate_limit(status: &RuleStatus) -> RateLimit {
    let RateLimitRule { max, period_ms, intercepts } = status.rule;
    let period = match period_ms {
        1_000 => "SECONDS",
        60_000 => "MINUTES",
        _ => "HOURS",
    };
    RateLimit {
        point_name: status.point.name().to_string(),
        max_count: max,
        period: period.to_owned(),
        monitor_type: if intercepts { "intercept" } else { "monitor" }.to_string(),
        per_second: status.per_second,
        passed: status.passed,
        monitored: status.monitored,
        denied: status.denied,
    }
}

pub async fn set_rate_limit(
    api: &Api,
    _: &Input<'_>,
    request: SetRateLimit,
) -> Result<Json<LimitChange>, CallError> {
    let point = parse_point(&request.point_name)?;
    let mut rule = Map::new();
    rule.insert("maxCount".to_owned(), request.max_count.into());
    for (name, text) in [("period", request.period), ("monitorType", request.monitor_type)] {
        if let Some(text) = text {
            rule.insert(name.to_owned(), text.into());
        }
    }
    let file = json!({ "pointName": point.name(), "pointRule": rule });
    put_cluster_rule(api, Some(point), file.to_string()).await
}

pub async fn remove_rate_limit(
    api: &Api,
    _: &Input<'_>,
    request: RemoveRateLimit,
) -> Result<Json<LimitChange>, CallError> {
    put_cluster_rule(api, Some(parse_point(&request.point_name)?), String::new()).await
}

/// Replaces the cluster's connection limit rule. Limits that the request omits are disabled.
pub async fn set_connection_limit(
    api: &Api,
    _: &Input<'_>,
    request: SetConnectionLimit,
) -> Result<Json<LimitChange>, CallError> {
    let watched = request.monitor_ip_list.as_deref().unwrap_or_default();
    let watched: Vec<_> = list::words(watched).collect();
    let file = json!({ "countLimit": request.count_limit.unwrap_or(-1), "monitorIpList": watched });
    put_cluster_rule(api, None, file.to_string()).await
}

pub async fn remove_connection_limit(api: &Api) -> Result<Json<LimitChange>, CallError> {
    put_cluster_rule(api, None, String::new()).await
}

fn parse_point(name: &str) -> Result<Point, CallError> {
    Point::from_name(name).ok_or_else(|| {
        let all: Vec<_> = Point::ALL.iter().map(|point| point.name()).collect();
        CallError::invalid(format!(
            "Param 'pointName' is illegal: expected one of {}",
            all.join(", ")
        ))
    })
}

/// Applies the change locally first, so that a rule that this node rejects reaches no other node.
async fn put_cluster_rule(
    api: &Api,
    point: Option<Point>,
    text: String,
) -> Result<Json<LimitChange>, CallError> {
    if api.info.plugins.rules.is_none() {
        return Err(CallError::invalid(DISABLED_MESSAGE));
    }
    let point = point.map(|it| it.name().to_owned());
    if let Some(reason) = put_local_rule(api, point.as_deref(), &text).await.refused {
        return Err(CallError::invalid(reason));
    }

    let query = PutRuleQuery { point, text };
    let (replies, missing) = gather_from_peers(control(api), &query).await.into_parts();
    let rejected = replies
        .into_iter()
        .filter_map(|(node, it)| Some(LimitRejection { node, why: it.refused? }));
    let rejected: Vec<_> = rejected.collect();
    Ok(Json::new(&LimitChange {
        node: local_address(control(api)),
        refused: rejected,
        silent: missing,
    }))
}

/// Applies and persists the limit rule for `point`, or the connection limit rule if `point` is
/// `None`. A blank `text` removes the rule.
#[derive(Serialize, Deserialize)]
pub struct PutRuleQuery {
    point: Option<String>,
    text: String,
}

impl NodeQuery for PutRuleQuery {
    const NAME: &str = "PutRule";
    type State = Api;
    type Reply = RuleOutcome;

    async fn run_locally(&self, api: &Api) -> Result<Self::Reply, CallError> {
        Ok(put_local_rule(api, self.point.as_deref(), &self.text).await)
    }
}

async fn put_local_rule(api: &Api, point: Option<&str>, text: &str) -> RuleOutcome {
    let refused = |reason: &str| RuleOutcome { refused: Some(reason.to_owned()) };
    let target = match point.map(Point::from_name) {
        None => RuleTarget::Connections,
        Some(Some(point)) => RuleTarget::Point(point),
        Some(None) => return refused("unknown rate limit point"),
    };
    let Some(directory) = api.info.plugins.rules.clone() else {
        return refused(DISABLED_MESSAGE);
    };
    let (limits, text) = (Arc::clone(&api.info.limits), text.to_owned());
    match run_blocking(move || apply_rule(&directory, &limits, target, &text)).await {
        Ok(()) => RuleOutcome { refused: None },
        Err(error) => refused(&error.to_string()),
    }
}
