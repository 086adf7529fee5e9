//! Queries to the other nodes of the cluster. Each replies with its local data only; the node that
//! received the HTTP request has already authorized it.

use super::{WatchKind, query_local_node};
use crate::http_api::changes::local_survey::SurveyQuery;
use crate::http_api::client::subscribers::SubscriberQuery;
use crate::http_api::config::ListenerQuery;
use crate::http_api::document::Document;
use crate::http_api::{Api, CallError, memory};
use bytes::Bytes;
use futures_lite::future;
use nacre_node::telemetry::members::{Member, MemberStatus};
use nacre_shards::distro::{Reply, Request};
use nacre_shards::key::Core;
use nacre_shards::message::call::Call;
use nacre_shards::message::result::CallResult;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// Namespace, group and name.
pub type ResourceName = (String, String, String);

/// The IP address, port and cluster of an instance.
pub type InstanceKey = (String, i32, String);

/// A query to one node. Nodes of other versions may not support all variants.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum NodeQuery {
    /// The health details of these instances of a service.
    Health {
        service: ResourceName,
        places: Vec<InstanceKey>,
    },
    /// Lists the clients whose ID, address or application contains `text`, starting at a cursor.
    /// With `stuck`, lists only those that have stopped reading their socket.
    Clients {
        text: String,
        #[serde(default)]
        stuck: bool,
        from: (u16, u32),
        rows: usize,
    },
    Client {
        id: String,
    },
    /// The delivery status of a config or service: which clients have its latest state.
    Delivery {
        of: WatchKind,
        name: ResourceName,
    },
    /// Counts of the long polls for a config since each of its recent changes.
    PollReceipts(ResourceName),
    /// The services with health problems.
    Troubles,
    /// Subscribers of services, starting at an offset.
    Subscribers {
        of: SubscriberQuery,
        from: u64,
        rows: usize,
    },
    /// The listeners of a config, or the configs that a client listens to.
    Listeners(ListenerQuery),
    RolloutSurvey(SurveyQuery),
    /// The problems of the node's clients.
    Problems,
    /// The listeners of a config, optionally only those at one address, with what they receive.
    ConfigClients {
        name: ResourceName,
        address: Option<String>,
    },
    ServiceClients {
        name: ResourceName,
        address: Option<String>,
    },
    /// An administration command that only reads.
    Admin(nacre_messages::admin::Request),
    /// The states of the node's mirrors, and the readers of its exports.
    Sites,
    /// A page of a mirror's services, in hexadecimal; see [`Api::fetch_mirror_page`].
    MirrorPage {
        namespace: String,
        after: [String; 2],
    },
    Rules,
    Plugins,
    /// Applies and persists the limit rule for `point`, or the connection limit rule if `point` is
    /// `None`. A blank `text` removes the rule.
    PutRule {
        point: Option<String>,
        text: String,
    },
}

#[derive(Debug, Default)]
pub struct NodeResponses {
    pub replies: Vec<(String, Value)>,
    pub unreachable: Vec<String>,
}

/// Handles a query from another node. Returns an empty reply on failure.
pub async fn handle_node_query(api: &Api, query: &[u8]) -> Bytes {
    let Ok(query) = serde_json::from_slice(query) else { return Bytes::new() };
    match query_local_node(api, &query).await {
        Ok(reply) => Document::from(reply).into_bytes().await.unwrap_or_default(),
        Err(_) => Bytes::new(),
    }
}

/// This node's address in the cluster; empty on a standalone node.
pub fn local_address(api: &Api) -> String {
    let members = api.info.members.snapshot();
    let local = members.iter().find(|member| member.status == MemberStatus::Local);
    local.map(|local| local.address.clone()).unwrap_or_default()
}

/// Queries all nodes concurrently. The local node's reply is first in the result.
pub async fn query_nodes(api: &Api, query: &NodeQuery) -> Result<NodeResponses, CallError> {
    let (mut responses, local) =
        future::zip(query_other_nodes(api, query), query_local_node(api, query)).await;
    responses.replies.insert(0, (local_address(api), local?));
    Ok(responses)
}

pub async fn query_other_nodes(api: &Api, query: &NodeQuery) -> NodeResponses {
    let members = api.info.members.snapshot();
    let others = members.iter().filter(|member| member.status != MemberStatus::Local);
    // All queries are sent before the first reply is awaited.
    let pending: Vec<_> = others.map(|member| (member, send_query(api, member, query))).collect();
    let mut responses = NodeResponses::default();
    for (member, reply) in pending {
        if let Some(reply) = reply
            && let Some(reply) = decode_reply(reply.await).await
        {
            responses.replies.push((member.address.clone(), reply));
        } else {
            responses.unreachable.push(member.address.clone());
        }
    }
    responses
}

/// Returns `None` if the node does not reply.
pub async fn query_node(api: &Api, member: &Member, query: &NodeQuery) -> Option<Value> {
    decode_reply(send_query(api, member, query)?.await).await
}

fn send_query<'a>(
    api: &'a Api,
    member: &Member,
    query: &NodeQuery,
) -> Option<impl Future<Output = Result<CallResult, CallError>> + use<'a>> {
    if member.status == MemberStatus::Down {
        return None;
    }
    let query = serde_json::to_vec(query).ok()?.into();
    // Core 0 is an arbitrary choice: any core can forward the query to another node.
    let request = Box::new(Request::Query { to: member.node, query });
    Some(api.call_shard(Call::Distro { core: Core(0), request }))
}

async fn decode_reply(result: Result<CallResult, CallError>) -> Option<Value> {
    let Ok(CallResult::Distro(reply)) = result else { return None };
    let Reply::QueryResponse { response: result } = *reply else { return None };

    // A string builds no tree, so a mirror's page need not wait for the low-priority job thread.
    if result.starts_with(b"\"") {
        return serde_json::from_slice(&result).ok();
    }
    memory::parse_json(result.len(), move || serde_json::from_slice(&result).ok()).await.ok()?
}
