//! Reports which clients, on all nodes, have the latest state of a config or service.

use super::nodes::{NodeQuery, ResourceName, query_nodes};
use super::{Api, CallError, polls, reply_rows, response, unexpected_reply};
use crate::http_api::{Outcome, delivery};
use nacre_shards::key::{ConfigKey, ConfigName, ServiceKey};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// Maximum number of clients that are listed individually. All clients are counted.
const ROWS_MAX: usize = 100;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum WatchKind {
    Config,
    Service,
}

/// Collects the delivery status from all nodes. `name` is `[namespace, group, name]`. If
/// `with_polls` is true, includes long-polling clients that have an outdated config.
pub async fn delivery_status(
    api: &Api,
    kind: WatchKind,
    name: [&str; 3],
    with_polls: bool,
) -> Outcome {
    let name: ResourceName = name.map(str::to_owned).into();
    let replies = query_nodes(api, &NodeQuery::Delivery { of: kind, name: name.clone() }).await?;
    let numbers = |key: &str| -> Vec<u64> {
        replies.replies.iter().filter_map(|(_, all)| all[key].as_u64()).collect()
    };
    let sum = |key| numbers(key).iter().sum::<u64>();
    let mut clients: Vec<&Value> =
        replies.replies.iter().flat_map(|(_, all)| reply_rows(all)).collect();
    clients.sort_by_key(|client| client["hasNewest"] == true);
    clients.truncate(ROWS_MAX);
    let mut all = json!({
        "clients": sum("clients"),
        "haveNewest": sum("haveNewest"),
        "slowestMs": numbers("slowestMs").into_iter().max(),
        "longPolls": sum("longPolls"),
        "rows": clients,
        "silent": replies.unreachable,
    });
    if kind == WatchKind::Config {
        let node =
            |(address, reply): &(String, Value)| json!({ "node": address, "md5": reply["md5"] });
        all["versions"] = replies.replies.iter().map(node).collect();
    }
    if with_polls {
        all["outdatedPolls"] =
            polls::find_outdated_clients(api, name, replies.unreachable.len()).await?;
    }
    Ok(response::ok_envelope(all.to_string().as_bytes()))
}

pub async fn query_local_delivery(
    api: &Api,
    kind: WatchKind,
    name: &ResourceName,
) -> Result<Value, CallError> {
    let (namespace, group, name) = name;
    let reply = match kind {
        WatchKind::Config => {
            let name = ConfigName { data_id: name, group, namespace };
            delivery::local_config_delivery(api, ConfigKey::new(name)?).await?
        }
        WatchKind::Service => {
            delivery::local_service_delivery(api, ServiceKey::new(namespace, group, name)?).await?
        }
    };
    let mut body: Value =
        serde_json::from_slice(reply.body().bytes()).map_err(|_| unexpected_reply())?;
    Ok(body["data"].take())
}
