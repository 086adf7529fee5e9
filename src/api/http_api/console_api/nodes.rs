//! Queries to the other nodes of the cluster. Each replies with its local data only; the node that
//! received the HTTP request has already authorized it.

use super::{Followed, own};
use crate::http_api::client::subscribers::Search;
use crate::http_api::config::Listening;
use crate::http_api::document::Document;
use crate::http_api::{Api, Refused, memory};
use bytes::Bytes;
use futures_lite::future;
use nacre_node::telemetry::members::{Member, Standing};
use nacre_shards::distro::{Reply, Request};
use nacre_shards::key::Core;
use nacre_shards::message::answer::Answer;
use nacre_shards::message::call::Call;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// Namespace, group and name.
pub type Name = (String, String, String);

/// Address, port and cluster of an instance.
pub type At = (String, i32, String);

/// A query to one node. Nodes of other versions may not support all variants.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Question {
    /// Why these instances of a service are healthy or not.
    Health { service: Name, places: Vec<At> },
    /// Clients whose id, address or application contains the text, starting at a cursor. `stuck`:
    /// only those that have stopped reading their socket.
    Clients {
        text: String,
        #[serde(default)]
        stuck: bool,
        from: (u16, u32),
        rows: usize,
    },
    /// Everything about one client.
    Client { id: String },
    /// Which clients have the latest state of a config or service.
    Delivery { of: Followed, name: Name },
    /// The counts of the long polls since each recent change of a config.
    PollReceipts(Name),
    /// Services that need attention.
    Troubles,
    /// Subscribers of services, starting at an offset.
    Subscribers { of: Search, from: u64, rows: usize },
    /// The listeners of a config, or the configs that a client listens to.
    Listeners(Listening),
    /// The rate and connection limit rules.
    Rules,
    /// Which plugins are enabled.
    Plugins,
    /// A write: the node applies and persists this rule. Without a point it is the connection rule;
    /// blank text removes the rule.
    PutRule { point: Option<String>, text: String },
}

/// The nodes' replies with their addresses, and the addresses of the nodes that did not reply.
#[derive(Debug, Default)]
pub struct NodeResponses {
    pub answers: Vec<(String, Value)>,
    pub silent: Vec<String>,
}

/// Handles a query from another node. The reply is empty on failure.
pub async fn answer(api: &Api, question: &[u8]) -> Bytes {
    let Ok(question) = serde_json::from_slice(question) else { return Bytes::new() };
    match own(api, &question).await {
        Ok(answer) => Document::from(answer).into_bytes().await.unwrap_or_default(),
        Err(_) => Bytes::new(),
    }
}

/// This node's address in the cluster; empty on a standalone node.
pub fn own_address(api: &Api) -> String {
    let members = api.facts.members.now();
    let own = members.iter().find(|member| member.standing == Standing::Own);
    own.map(|own| own.address.clone()).unwrap_or_default()
}

/// Queries all nodes concurrently. This node's reply comes first.
///
/// # Errors
/// A core of this node does not answer.
pub async fn ask_all(api: &Api, question: &Question) -> Result<NodeResponses, Refused> {
    let (mut responses, own) = future::zip(ask_others(api, question), own(api, question)).await;
    responses.answers.insert(0, (own_address(api), own?));
    Ok(responses)
}

/// Queries the other nodes concurrently.
pub async fn ask_others(api: &Api, question: &Question) -> NodeResponses {
    let members = api.facts.members.now();
    let others = members.iter().filter(|member| member.standing != Standing::Own);
    // All queries are sent before the first reply is awaited.
    let asked: Vec<_> = others.map(|member| (member, ask(api, member, question))).collect();
    let mut responses = NodeResponses::default();
    for (member, answer) in asked {
        if let Some(answer) = answer
            && let Some(answer) = decoded(answer.await).await
        {
            responses.answers.push((member.address.clone(), answer));
        } else {
            responses.silent.push(member.address.clone());
        }
    }
    responses
}

/// Queries one node; `None` if it does not reply.
pub async fn ask_one(api: &Api, member: &Member, question: &Question) -> Option<Value> {
    decoded(ask(api, member, question)?.await).await
}

fn ask<'a>(
    api: &'a Api,
    member: &Member,
    question: &Question,
) -> Option<impl Future<Output = Result<Answer, Refused>> + use<'a>> {
    if member.standing == Standing::Down {
        return None;
    }
    let question = serde_json::to_vec(question).ok()?.into();
    // Any core can forward it to the peer links.
    let request = Box::new(Request::Ask { to: member.node, question });
    Some(api.ask(Call::Distro { core: Core(0), request }))
}

async fn decoded(answer: Result<Answer, Refused>) -> Option<Value> {
    let Ok(Answer::Distro(reply)) = answer else { return None };
    let Reply::Heard { answer } = *reply else { return None };
    memory::parse_json(answer.len(), move || serde_json::from_slice(&answer).ok()).await.ok()?
}
