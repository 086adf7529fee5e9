//! Metrics reported by config clients (`http-api.md` 2.4, 7.2; `config.md` 15). The server requests
//! them from each client, which has a second to respond.

use super::{HandlerError, HandlerResult, NameParams, required_param};
use crate::http_api::document::Document;
use crate::http_api::input::Input;
use crate::http_api::nodes::{NodeQuery, gather};
use crate::http_api::route::Version;
use crate::http_api::{Api, CallError, pages, unexpected_result};
use nacre_shards::key::{ConfigKey, Core, PUBLIC};
use nacre_shards::message::call::Call;
use nacre_shards::message::config::Call as ConfigCall;
use nacre_shards::message::config::MetricsQuery;
use nacre_shards::message::result::CallResult;
use nacre_shards::naming::check::is_blank;
use nacre_shards::response::config::group_key;
use nacre_shards::validate;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

#[derive(Deserialize)]
struct MetricResponse {
    metrics: Option<Map<String, Value>>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ClientMetricsQuery {
    client_ip: Box<str>,
    /// The key of a config, as the client sends it.
    config: Option<Box<str>>,
}

#[derive(Default, Serialize, Deserialize)]
pub struct ClientMetrics {
    metrics: Map<String, Value>,
    /// Whether the response of a client or of a node is missing.
    is_partial: bool,
}

/// Merges the metrics of all clients at an address, keeping one value per metric name. The routes
/// that end in `/cluster` include the clients of the other nodes.
pub(super) async fn collect_client_metrics(api: &Api, input: &Input<'_>) -> HandlerResult {
    let client_ip = required_param(input, "ip", input.get("ip"))?.trim().into();
    let config = match input.get("dataId").is_some_and(|data_id| !is_blank(data_id)) {
        true => Some(client_config_key(api, input)?),
        false => None,
    };
    let query = ClientMetricsQuery { client_ip, config };
    let all = match input.path.trim_end_matches('/').ends_with("/cluster") {
        true => cluster_client_metrics(api, &query).await?,
        false => local_client_metrics(api, &query).await?,
    };

    let document = Document::from(Value::Object(all.metrics));
    let document = document.in_success_envelope_if(input.version == Version::V3);
    Ok(pages::mark_truncated_if(all.is_partial, document.into_reply(input.deadline)?))
}

async fn cluster_client_metrics(
    api: &Api,
    query: &ClientMetricsQuery,
) -> Result<ClientMetrics, CallError> {
    let peer_query = NodeQuery::ClientMetrics(query.clone());
    let (replies, missing) =
        gather(api, &peer_query, local_client_metrics(api, query)).await?.into_parts();

    let mut all = ClientMetrics { metrics: Map::new(), is_partial: !missing.is_empty() };
    for (_, reply) in replies {
        all.metrics.extend(reply.metrics);
        all.is_partial |= reply.is_partial;
    }
    Ok(all)
}

pub async fn local_client_metrics(
    api: &Api,
    query: &ClientMetricsQuery,
) -> Result<ClientMetrics, CallError> {
    let query = MetricsQuery { client_ip: query.client_ip.clone(), config: query.config.clone() };
    let send = |core| {
        let call = ConfigCall::QueryClients { core: Core(core), query: query.clone() };
        api.call_shard(Call::Config(call))
    };
    // All cores are queried before the first reply is awaited, because each may take a second.
    let pending: Vec<_> = (0..api.info.cores).map(send).collect();
    let mut all = ClientMetrics::default();
    for call in pending {
        match call.await? {
            CallResult::Metrics { responses, is_partial } => {
                responses.iter().for_each(|json| merge_client_metrics(&mut all.metrics, json));
                all.is_partial |= is_partial;
            }
            other => return Err(unexpected_result(&other)),
        }
    }
    Ok(all)
}

/// The config's key as the client sends it. Clients up to 2.x omit the default namespace.
fn client_config_key(api: &Api, input: &Input<'_>) -> Result<Box<str>, HandlerError> {
    let parts = NameParams::from_input(input)?.to_array();
    let name = validate::config::check_name(parts, &api.info.config).map_err(CallError::from)?;
    let key = group_key(&ConfigKey::new(name).map_err(CallError::from)?);
    let is_blank = parts[2].is_none_or(is_blank) && input.version != Version::V3;
    let plain = key.strip_suffix(&format!("+{PUBLIC}")).filter(|_| is_blank);
    Ok(plain.unwrap_or(&key).into())
}

/// Adds the metrics of one client response to `metrics`. Ignores an invalid response.
fn merge_client_metrics(metrics: &mut Map<String, Value>, json: &[u8]) {
    if let Ok(MetricResponse { metrics: Some(reported) }) = serde_json::from_slice(json) {
        metrics.extend(reported);
    }
}
