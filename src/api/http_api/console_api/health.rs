//! Why instances are healthy or not: `/v3/console/nacre/health`, one page of a service's instances
//! in the order of `/v3/console/ns/instance/list`. With `withInstances=true`, the page is that of
//! [`listing`], and each row also has the fields of its instance.

mod listing;

use super::nodes::{self, At, Name, NodeResponses, Question};
use super::{Api, Refused, rows, strange};
use crate::http_api::client::find::ids;
use crate::http_api::input::Input;
use nacre_shards::health::check::{Outcome, Unchecked};
use nacre_shards::key::{ConnKey, ServiceKey};
use nacre_shards::message::call::{Call, Needs, Page};
use nacre_shards::message::checked_call::Place;
use nacre_shards::message::inspection::signs::Sign;
use nacre_shards::message::inspection::{Inspection, InspectionReply};
use serde_json::{Value, json};
use std::collections::HashMap;

/// Maximum instances of one page.
const PAGE_SIZE_MAX: i64 = 500;

pub async fn of_page(api: &Api, input: &Input<'_>) -> Result<Value, Refused> {
    let (clusters, name) = (input.text("clusterName"), input.name()?);
    let (page_no, page_size) = input.page(100, PAGE_SIZE_MAX)?;
    let key = nacre_shards::validate::call::key_of(&name, false)?;
    let (start, items) = Page { page_no, page_size }.range();
    let (count, hosts, counts) = if input.flag("withInstances")? == Some(true) {
        let page = listing::page(api, input, start, items).await?;
        (page.matches, page.instances, Some(page.counts))
    } else {
        let (needs, poller) = (Needs::Service, None);
        let call = Call::List { name, clusters, healthy_only: false, needs, poller };
        let (view, filter) = api.view(call).await?;
        let (count, hosts) = view.hosts_page(&filter, start, items);
        (count, serde_json::from_slice::<Vec<Value>>(&hosts).map_err(|_| strange())?, None)
    };
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let place = |host: &Value| -> At {
        let port = host["port"].as_i64().and_then(|port| i32::try_from(port).ok());
        (text(&host["ip"]), port.unwrap_or_default(), text(&host["clusterName"]))
    };
    let service = (key.namespace().into(), key.group().into(), key.service().into());
    let places: Vec<At> = hosts.iter().map(place).collect();
    let said = nodes::ask_all(api, &Question::Health { service, places: places.clone() }).await?;
    let (mut rows, silent) = joined(&places, &hosts, said);
    let Some(counts) = counts else {
        return Ok(json!({ "totalCount": count, "rows": rows, "silent": silent }));
    };
    for (row, mut host) in rows.iter_mut().zip(hosts) {
        for field in ["enabled", "weight", "ephemeral", "metadata"] {
            row[field] = host[field].take();
        }
    }
    Ok(json!({ "totalCount": count, "rows": rows, "silent": silent, "counts": counts }))
}

/// One row for each instance. Only one node knows the reason; the others have none.
fn joined(places: &[At], hosts: &[Value], said: NodeResponses) -> (Vec<Value>, Vec<String>) {
    let of = |((ip, port, cluster), host): (&At, &Value)| {
        json!({
            "ip": ip, "port": port, "clusterName": cluster, "healthy": host["healthy"],
            "livesBy": null, "lastSign": null, "unhealthySince": null, "reason": null,
            "clientId": null, "node": null,
        })
    };
    let mut all: Vec<Value> = places.iter().zip(hosts).map(of).collect();
    for (address, answer) in &said.answers {
        for found in rows(answer) {
            let at = found["at"].as_u64().and_then(|at| usize::try_from(at).ok());
            let (Some(Value::Object(row)), Value::Object(found)) =
                (at.and_then(|at| all.get_mut(at)), found)
            else {
                continue;
            };
            row.extend(
                found
                    .iter()
                    .filter(|(key, _)| *key != "at")
                    .map(|(key, value)| (key.clone(), value.clone())),
            );
            if !address.is_empty() {
                row.insert("node".to_owned(), address.as_str().into());
            }
        }
    }
    (all, said.silent)
}

/// This node's health details for instances of a service, each with its index in `addresses`.
pub async fn own(api: &Api, service: &Name, places: &[At]) -> Result<Value, Refused> {
    let (namespace, group, name) = service;
    let service = ServiceKey::new(namespace, group, name)?;
    let core = api.core_query.map().owner(&service).0;
    let place = |(ip, port, cluster): &At| Place {
        ip: ip.as_str().into(),
        port: *port,
        cluster: cluster.as_str().into(),
    };
    let places: Vec<Place> = places.iter().map(place).collect();
    let (mut found, mut next) = (Vec::new(), Some(0));
    while let Some(from) = next {
        let look = Inspection::Signs { service: service.clone(), places: places.clone(), from };
        let InspectionReply::Signs { found: more, next: further } = api.look(core, look).await?
        else {
            return Err(strange());
        };
        found.extend(more);
        next = further;
    }
    let conn = |(_, sign): &(usize, Sign)| match sign {
        Sign::Connection(conn) => Some(*conn),
        _ => None,
    };
    let conns: Vec<ConnKey> = found.iter().filter_map(conn).collect();
    let clients = ids(api, &conns).await?;
    let rows: Vec<Value> =
        found.iter().filter_map(|(at, sign)| row(*at, sign, &places[*at], &clients)).collect();
    Ok(json!({ "rows": rows }))
}

fn row(
    at: usize,
    sign: &Sign,
    place: &Place,
    clients: &HashMap<ConnKey, (String, u64)>,
) -> Option<Value> {
    Some(match sign {
        Sign::Connection(conn) => {
            let (id, active_ms) = clients.get(conn).filter(|(id, _)| !id.is_empty())?;
            json!({ "at": at, "livesBy": "connection", "lastSign": active_ms, "clientId": id })
        }
        Sign::Beats { last_ms, unhealthy_ms } => json!({
            "at": at,
            "livesBy": "beat",
            "lastSign": last_ms,
            "unhealthySince": unhealthy_ms,
            "reason": unhealthy_ms.map(|_| "no beat"),
            "clientId": format!("{}:{}#true", place.ip, place.port),
        }),
        Sign::Checked { unchecked, last, unhealthy_ms } => json!({
            "at": at,
            "livesBy": "check",
            "lastSign": last.map(|(_, at_ms)| at_ms),
            "unhealthySince": unhealthy_ms,
            "reason": match unchecked {
                Some(why) => Some(unchecked_text(*why)),
                None => last.and_then(|(outcome, _)| failure(outcome)),
            },
        }),
        Sign::Kept => json!({ "at": at, "livesBy": "nothing" }),
        Sign::Elsewhere => return None,
    })
}

/// Why a check failed; `None` if it passed or was inconclusive.
fn failure(outcome: Outcome) -> Option<&'static str> {
    match outcome {
        Outcome::Passed | Outcome::Unable | Outcome::Unimplemented => None,
        Outcome::TimedOut => Some("timed out"),
        Outcome::Busy => Some("busy"),
        Outcome::Wrong => Some("wrong status"),
        Outcome::DatabaseError => Some("database error"),
        Outcome::ReadOnly => Some("read-only"),
        Outcome::Refused => Some("refused"),
        Outcome::Broken => Some("broken"),
    }
}

fn unchecked_text(why: Unchecked) -> &'static str {
    match why {
        Unchecked::Forbidden => "address not allowed",
        Unchecked::Name => "host name",
        Unchecked::Checker => "unknown checker",
    }
}
