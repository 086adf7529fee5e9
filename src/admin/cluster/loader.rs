//! Lists SDK connections and redirects them to other nodes (`ops.md` 9, `cluster.md` 8).

use crate::naming_clients::for_each_connection;
use nacre_api::http_api::input::Input;
use nacre_api::http_api::operation::prelude::*;
use nacre_api::http_api::route::Version;
use nacre_api::http_api::{Api, Outcome, response};
use nacre_node::reactor::shard_client::unexpected_result;
use nacre_node::telemetry::counter::{CONNECTION_GAUGES, Gauge};
use nacre_node::telemetry::members::MemberStatus;
use nacre_node::telemetry::process::ProcessStats;
use nacre_shards::key::{ConnKey, Core};
use nacre_shards::limits::INSPECTION_ROWS_MAX;
use nacre_shards::message::call::Call;
use nacre_shards::message::inspection::clients::ConnectionRow;
use nacre_shards::message::profile::ClientSource;
use nacre_shards::message::reset::{Destination, Redirect, RedirectScope, ServerAddr};
use nacre_shards::message::result::{CallError, CallResult};
use nacre_transport::http1::date::iso_date;
use nacre_transport::http1::reply::Reply;
use nacre_transport::http1::{StatusCode, reply};
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;

/// Maximum connections per response, at about a kilobyte each. Larger lists are rejected.
const CONNECTIONS_MAX: usize = 10_000;

/// Prefix of the connection labels that the application sets.
const APP_LABEL: &str = "app_";

pub static OPERATIONS: &[Operation] = &[
    handler!(list_connections)
        .or_on_call()
        .search()
        .with_v2_format(ReplyFormat::Json)
        .legacy_route(Get, "/v2/core/loader/current", Admin, READ)
        .route(Get, "/v3/admin/core/loader/current", READ_ADMIN),
    handler!(|api, input| json_response(input, &cluster_load_json(api, input)))
        .or_on_call()
        .search()
        .with_v2_format(ReplyFormat::Json)
        .legacy_route(Get, "/v2/core/loader/cluster", Admin, READ)
        .route(Get, "/v3/admin/core/loader/cluster", READ_ADMIN),
    // As in Nacos, the v2 routes below use GET although they change state.
    handler!(|api, input| redirect_excess_connections(api, input)
        .await
        .map(|()| success_reply(input, "success")))
    .search()
    .effect(AuditEffect::Durable)
    .with_v2_format(ReplyFormat::Text)
    .takes(&["count!:i redirectAddress"])
    .legacy_route(Get, "/v2/core/loader/reloadCurrent", Admin, WRITE)
    .route(Post, "/v3/admin/core/loader/reloadCurrent", WRITE_ADMIN),
    handler!(|api, input| redirect_connection(api, input)
        .await
        .map(|()| success_reply(input, "success")))
    .search()
    .effect(AuditEffect::Durable)
    .with_v2_format(ReplyFormat::Text)
    .takes(&["connectionId! redirectAddress"])
    .legacy_route(Get, "/v2/core/loader/reloadClient", Admin, WRITE)
    .route(Post, "/v3/admin/core/loader/reloadClient", WRITE_ADMIN),
    handler!(|_, input| smart_reload(input))
        .search()
        .effect(AuditEffect::Durable)
        .with_v2_format(ReplyFormat::Text)
        .takes(&["loaderFactor force"])
        .legacy_route(Get, "/v2/core/loader/smartReloadCluster", Admin, WRITE)
        .route(Post, "/v3/admin/core/loader/smartReloadCluster", WRITE_ADMIN),
];

/// Validates the request but moves no clients: nodes rebalance automatically (`cluster::balance`).
fn smart_reload(input: &Input<'_>) -> Outcome {
    let factor = input.get("loaderFactor").unwrap_or("0.1").trim();
    let number = factor.trim_end_matches(['f', 'F']).parse::<f32>();
    number.map_err(|_| CallError::invalid(format!("For input string: \"{factor}\"")))?;
    Ok(success_reply(input, "Ok"))
}

fn json_response(input: &Input<'_>, json: &Value) -> Reply {
    match input.version {
        Version::V3 => response::ok_envelope(json.to_string().as_bytes()),
        Version::V1 | Version::V2 => reply::json(StatusCode::OK, json.to_string()),
    }
}

fn success_reply(input: &Input<'_>, text: &'static str) -> Reply {
    match input.version {
        Version::V3 => response::ok_envelope(b"null"),
        Version::V1 | Version::V2 => reply::text(StatusCode::OK, text),
    }
}

async fn list_connections(api: &Api, input: &Input<'_>) -> Outcome {
    let mut all = Map::new();
    for_each_connection(api, None, |row| {
        let local_port = api.info.ports.grpc;
        all.insert(row.id.clone(), connection_json(&row, local_port));
        if all.len() <= CONNECTIONS_MAX {
            return Ok(());
        }
        api.count_list_too_long_rejection();
        let text = format!(
            "the result exceeds {CONNECTIONS_MAX} connections; use `nacre inspect clients` to page \
             through it"
        );
        Err(CallError::invalid(text))
    })
    .await?;
    Ok(json_response(input, &all.into()))
}

/// Returns a connection in the JSON format of Nacos' `Connection`.
fn connection_json(row: &ConnectionRow, local_port: u16) -> Value {
    let text_map = |pairs: &[(Box<str>, Box<str>)]| -> Map<String, Value> {
        pairs.iter().map(|(key, value)| (key.to_string(), json!(value))).collect()
    };
    let labels = text_map(&row.labels);
    let mut app_labels: Map<String, Value> = Map::new();
    app_labels.insert("AppName".to_owned(), labels.get("AppName").cloned().unwrap_or(Value::Null));
    app_labels.insert("ClientVersion".to_owned(), json!(row.version));
    for (key, value) in &row.labels {
        if let Some(key) = key.strip_prefix(APP_LABEL).filter(|key| !key.is_empty())
            && !value.trim().is_empty()
        {
            app_labels.insert(key.to_owned(), json!(value));
        }
    }
    let abilities: Option<BTreeMap<&str, bool>> = row
        .abilities
        .as_ref()
        .map(|all| all.iter().map(|(name, is_supported)| (&**name, *is_supported)).collect());
    json!({
        "traced": false,
        "abilityTable": abilities,
        "metaInfo": {
            "connectType": "GRPC",
            "clientIp": row.client_ip,
            "remoteIp": row.remote_ip,
            "remotePort": row.remote_port,
            "localPort": local_port,
            "version": row.version,
            "connectionId": row.id,
            "createTime": iso_date(row.created_ms),
            "lastActiveTime": row.active_ms,
            "appName": row.app,
            "namespaceId": row.tenant,
            "labels": labels.clone(),
            "tlsProtected": false,
            "sdkSource": row.source == ClientSource::Sdk,
            "clusterSource": row.source == ClientSource::Cluster,
            "tag": labels.get("Vipserver-Tag").cloned(),
            "appLabels": app_labels.clone(),
        },
        "labels": labels,
        "appLabels": app_labels,
        "connected": true,
    })
}

fn cluster_load_json(api: &Api, input: &Input<'_>) -> Value {
    let count = |gauges: &[Gauge]| -> u64 {
        gauges.iter().map(|gauge| api.info.metrics.gauge(*gauge)).sum()
    };
    // Only SDKs use the gRPC port. The `sdk` count omits connections that are not identified yet.
    let (all, sdk) = (count(&CONNECTION_GAUGES), count(&CONNECTION_GAUGES[..5]));
    let process = ProcessStats::read();
    let mut detail = vec![json!({
        "address": input.local.to_string(),
        "sdkConCount": sdk,
        "conCount": all,
        "load": format!("{:?}", process.load_average_1m),
        "cpu": format!("{:?}", process.system_cpu_usage),
    })];
    let members = api.info.members.snapshot();
    let others = members.iter().filter(|member| member.status != MemberStatus::Local);
    let mut counts = vec![sdk];
    for (address, clients) in others.filter_map(|other| Some((&other.address, other.clients?))) {
        detail.push(json!({ "address": address, "sdkConCount": clients, "conCount": clients }));
        counts.push(clients);
    }
    let (total, nodes) = (counts.iter().sum::<u64>(), counts.len() as u64);
    let average = total / nodes;
    json!({
        "detail": detail,
        "memberCount": members.len().max(1),
        "metricsCount": nodes,
        "completed": members.len().max(1) == counts.len(),
        "max": counts.iter().max(),
        "min": counts.iter().min(),
        "avg": average,
        "threshold": format!("{:?}", average as f64 * 1.1),
        "total": total,
    })
}

/// The redirect address; `None` lets the clients choose another server.
fn parse_redirect_address(input: &Input<'_>) -> Result<Option<ServerAddr>, CallError> {
    let Some(address) = input.get("redirectAddress") else { return Ok(None) };
    let invalid = || CallError::invalid("Param 'redirectAddress' is illegal, it should be ip:port");
    let (ip, port) = address.trim().rsplit_once(':').ok_or_else(invalid)?;
    port.parse::<u16>().map_err(|_| invalid())?;
    if ip.is_empty() || ip.len() > nacre_shards::limits::CLIENT_IP_BYTES_MAX {
        return Err(invalid());
    }
    Ok(Some(ServerAddr { ip: ip.into(), port: port.into() }))
}

/// Redirects SDK connections until only `count` of them remain.
async fn redirect_excess_connections(api: &Api, input: &Input<'_>) -> Result<(), CallError> {
    let keep = input.required_int("count")?;
    let keep = usize::try_from(keep)
        .map_err(|_| CallError::invalid(format!("'count' must not be negative: {keep}")))?;
    let to = parse_redirect_address(input)?;
    let mut conns = Vec::new();
    for_each_connection(api, None, |row| {
        if row.source == ClientSource::Sdk {
            conns.push(row.conn);
        }
        Ok(())
    })
    .await?;
    redirect_connections(api, &conns[keep.min(conns.len())..], to).await
}

async fn redirect_connection(api: &Api, input: &Input<'_>) -> Result<(), CallError> {
    let id = input.required("connectionId")?;
    let to = parse_redirect_address(input)?;
    let mut conns = Vec::new();
    for_each_connection(api, Some(id), |row| {
        conns.push(row.conn);
        Ok(())
    })
    .await?;
    redirect_connections(api, &conns, to).await
}

async fn redirect_connections(
    api: &Api,
    conns: &[ConnKey],
    to: Option<ServerAddr>,
) -> Result<(), CallError> {
    let mut by_home: BTreeMap<Core, Vec<ConnKey>> = BTreeMap::new();
    for conn in conns {
        by_home.entry(conn.home.0).or_default().push(*conn);
    }
    for (core, conns) in by_home {
        for conns in conns.chunks(INSPECTION_ROWS_MAX) {
            let reset = Box::new(Redirect {
                clients: RedirectScope::Listed(conns.to_vec()),
                to: to.clone().map_or(Destination::NEXT_SERVER, Destination::Address),
            });
            match api.call_shard(Call::Reset { core, reset }).await? {
                CallResult::Redirected { .. } => {}
                other => return Err(unexpected_result(&other)),
            }
        }
    }
    Ok(())
}
