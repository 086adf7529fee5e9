//! Metrics reported by config clients (`http-api.md` 2.4, 7.2; `config.md` 15). The server requests
//! them from each client, which has a second to respond.

use super::{HandlerError, HandlerResult, NameParams, required_param};
use crate::http_api::input::Input;
use crate::http_api::route::Version;
use crate::http_api::{Api, CallError, response, unexpected_result};
use nacre_shards::key::{ConfigKey, Core, PUBLIC};
use nacre_shards::message::call::Call;
use nacre_shards::message::config::Call as ConfigCall;
use nacre_shards::message::config::MetricsQuery;
use nacre_shards::message::result::CallResult;
use nacre_shards::naming::check::is_blank;
use nacre_shards::response::config::group_key;
use nacre_shards::validate;
use nacre_transport::http1::{StatusCode, reply};
use serde::Deserialize;
use serde_json::{Map, Value};

#[derive(Deserialize)]
struct MetricResponse {
    metrics: Option<Map<String, Value>>,
}

/// Merges the metrics of all clients at an address, keeping one value per metric name.
pub async fn collect_client_metrics(api: &Api, input: &Input<'_>) -> HandlerResult {
    let client_ip = required_param(input, "ip", input.get("ip"))?.trim().into();
    let config = match input.get("dataId").is_some_and(|data_id| !is_blank(data_id)) {
        true => Some(client_config_key(api, input)?),
        false => None,
    };
    let query = MetricsQuery { client_ip, config };
    let send = |core| {
        let call = ConfigCall::QueryClients { core: Core(core), query: query.clone() };
        api.call_shard(Call::Config(call))
    };
    // All cores are queried before the first reply is awaited, because each may take a second.
    let pending: Vec<_> = (0..api.info.cores).map(send).collect();
    let mut metrics = Map::new();
    for call in pending {
        match call.await? {
            CallResult::Metrics(replies) => {
                replies.iter().for_each(|json| merge_client_metrics(&mut metrics, json))
            }
            other => return Err(unexpected_result(&other).into()),
        }
    }
    let json = Value::Object(metrics).to_string();
    Ok(match input.version {
        Version::V3 => response::ok_envelope(json.as_bytes()),
        Version::V1 | Version::V2 => reply::json(StatusCode::OK, json),
    })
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
