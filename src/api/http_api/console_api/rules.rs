//! Lists and changes the rate and connection limit rules (`plugins::limits`). Each node keeps its
//! own rule files, so a change is sent to all nodes; the response lists those that did not apply
//! it.

use super::nodes::{Question, ask_all, own_address};
use crate::http_api::input::Input;
use crate::http_api::{Api, Refused};
use nacre_node::rate_limit::{Place, Point, Rule, Standing, put};
use nacre_node::telemetry::counter::Gauge;
use nacre_proto::list;
use nacre_runtime::executor::run_blocking;
use serde_json::{Map, Value, json};
use std::sync::Arc;

const OFF: &str =
    "rate limiting is disabled; start the node with nacos.plugin.control.manager.type=nacos";

/// The active rules of each node.
pub async fn list(api: &Api) -> Result<Value, Refused> {
    let said = ask_all(api, &Question::Rules).await?;
    let nodes = said.answers.into_iter().map(|(node, mut rules)| {
        rules["node"] = node.into();
        rules
    });
    let points: Vec<_> = Point::ALL.iter().map(|point| point.name()).collect();
    Ok(json!({ "nodes": nodes.collect::<Vec<_>>(), "silent": said.silent, "points": points }))
}

/// The active rules of this node.
pub fn own(api: &Api) -> Value {
    let (limits, metrics) = (&api.facts.limits, &api.facts.metrics);
    let (max, refused) = limits.connections();
    json!({
        "on": api.facts.plugins.rules.is_some(),
        "rules": limits.standings().iter().map(shown).collect::<Vec<_>>(),
        "connections": {
            "countLimit": max,
            "open": metrics.connections() + metrics.gauge(Gauge::LongPolls),
            "refused": refused,
            "monitorIpList": *limits.watched.addresses(),
        },
    })
}

fn shown(standing: &Standing) -> Value {
    let Rule { max, period_ms, intercepts } = standing.rule;
    json!({
        "pointName": standing.point.name(),
        "maxCount": max,
        "period": match period_ms {
            1_000 => "SECONDS",
            60_000 => "MINUTES",
            _ => "HOURS",
        },
        "monitorType": if intercepts { "intercept" } else { "monitor" },
        "perSecond": standing.per_second,
        "passed": standing.passed,
        "monitored": standing.monitored,
        "denied": standing.denied,
    })
}

/// Sets the rule of a point.
pub async fn set(api: &Api, input: &Input<'_>) -> Result<Value, Refused> {
    let point = point(input)?;
    let max = input.required("maxCount")?;
    let max = max.parse::<u32>().map_err(|_| {
        Refused::invalid(
            "Param 'maxCount' is illegal: expected a non-negative integer; use DELETE to remove a \
             rule",
        )
    })?;
    let mut rule = Map::new();
    rule.insert("maxCount".to_owned(), max.into());
    for name in ["period", "monitorType"] {
        if let Some(text) = input.get(name) {
            rule.insert(name.to_owned(), text.into());
        }
    }
    let file = json!({ "pointName": point.name(), "pointRule": rule });
    change(api, Some(point), file.to_string()).await
}

/// Removes the rule of a point.
pub async fn end(api: &Api, input: &Input<'_>) -> Result<Value, Refused> {
    change(api, Some(point(input)?), String::new()).await
}

/// Sets the connection rule. Omitted limits are disabled.
pub async fn set_connections(api: &Api, input: &Input<'_>) -> Result<Value, Refused> {
    let max = input.get("countLimit").map(|text| {
        text.parse::<i64>().map_err(|_| {
            Refused::invalid(
                "Param 'countLimit' is illegal: expected an integer, negative for no limit",
            )
        })
    });
    let watched = input.get("monitorIpList").unwrap_or_default();
    let watched: Vec<_> = list::words(watched).collect();
    let file = json!({ "countLimit": max.transpose()?.unwrap_or(-1), "monitorIpList": watched });
    change(api, None, file.to_string()).await
}

/// Removes the connection rule.
pub async fn end_connections(api: &Api) -> Result<Value, Refused> {
    change(api, None, String::new()).await
}

fn point(input: &Input<'_>) -> Result<Point, Refused> {
    let name = input.required("pointName")?;
    Point::named(name).ok_or_else(|| {
        let all: Vec<_> = Point::ALL.iter().map(|point| point.name()).collect();
        Refused::invalid(format!(
            "Param 'pointName' is illegal: expected one of {}",
            all.join(", ")
        ))
    })
}

/// Applies the change locally first, so that a rule that this node rejects reaches no other node.
async fn change(api: &Api, point: Option<Point>, text: String) -> Result<Value, Refused> {
    if api.facts.plugins.rules.is_none() {
        return Err(Refused::invalid(OFF));
    }
    let question = Question::PutRule { point: point.map(|it| it.name().to_owned()), text };
    let own = super::own(api, &question).await?;
    if let Some(why) = own["refused"].as_str() {
        return Err(Refused::invalid(why.to_owned()));
    }
    let said = ask_all(api, &question).await?;
    let refused = said.answers.iter().filter(|(_, answer)| !answer["refused"].is_null());
    let refused = refused.map(|(node, answer)| json!({ "node": node, "why": answer["refused"] }));
    let refused: Vec<_> = refused.collect();
    Ok(json!({ "node": own_address(api), "refused": refused, "silent": said.silent }))
}

/// Changes a rule of this node.
pub async fn put_own(api: &Api, point: Option<&str>, text: &str) -> Value {
    let place = match point.map(Point::named) {
        None => Place::Connections,
        Some(Some(point)) => Place::Point(point),
        Some(None) => return json!({ "refused": "unknown rate limit point" }),
    };
    let Some(directory) = api.facts.plugins.rules.clone() else {
        return json!({ "refused": OFF });
    };
    let (limits, text) = (Arc::clone(&api.facts.limits), text.to_owned());
    match run_blocking(move || put(&directory, &limits, place, &text)).await {
        Ok(()) => json!({}),
        Err(error) => json!({ "refused": error.to_string() }),
    }
}
