//! Questions to the other nodes of the cluster. Each answers for itself alone; the node that was
//! asked first has checked the rights of its client.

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

/// A question to one node. Nodes of other versions may know fewer.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Question {
    /// Why these instances of a service are healthy or not.
    Health { service: Name, places: Vec<At> },
    /// Clients whose id, address or application contains the text, from a position on. `stuck`:
    /// only those that read nothing.
    Clients {
        text: String,
        #[serde(default)]
        stuck: bool,
        from: (u16, u32),
        rows: usize,
    },
    /// Everything about one client.
    Client { id: String },
    /// Who has the newest state of a config or service.
    Delivery { of: Followed, name: Name },
    /// The counts of the long polls since each recent change of a config.
    PollReceipts(Name),
    /// Services that need somebody.
    Troubles,
    /// Subscribers of services, from a position on.
    Subscribers { of: Search, from: u64, rows: usize },
    /// Who listens to a config, or what a client listens to.
    Listeners(Listening),
    /// The rules for requests and connections.
    Rules,
    /// Which plugins are enabled.
    Plugins,
    /// No question: the node puts this rule in force and keeps it. Without a point it is the one
    /// for connections; a blank text ends the rule.
    PutRule { point: Option<String>, text: String },
}

/// What the nodes said, each with its address, and the addresses of those that said nothing.
#[derive(Debug, Default)]
pub struct NodeResponses {
    pub answers: Vec<(String, Value)>,
    pub silent: Vec<String>,
}

/// Answers another node. Empty: this one cannot.
pub async fn answer(api: &Api, question: &[u8]) -> Bytes {
    let Ok(question) = serde_json::from_slice(question) else { return Bytes::new() };
    match own(api, &question).await {
        Ok(answer) => Document::from(answer).into_bytes().await.unwrap_or_default(),
        Err(_) => Bytes::new(),
    }
}

/// The address of this node, as other nodes call it; blank if it runs alone.
pub fn own_address(api: &Api) -> String {
    let members = api.facts.members.now();
    let own = members.iter().find(|member| member.standing == Standing::Own);
    own.map(|own| own.address.clone()).unwrap_or_default()
}

/// Asks all nodes at once, this one first.
///
/// # Errors
/// A core of this node does not answer.
pub async fn ask_all(api: &Api, question: &Question) -> Result<NodeResponses, Refused> {
    let (mut responses, own) = future::zip(ask_others(api, question), own(api, question)).await;
    responses.answers.insert(0, (own_address(api), own?));
    Ok(responses)
}

/// Asks the other nodes concurrently.
pub async fn ask_others(api: &Api, question: &Question) -> NodeResponses {
    let members = api.facts.members.now();
    let others = members.iter().filter(|member| member.standing != Standing::Own);
    // All questions are sent before the first answer is awaited.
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

/// Asks one node; `None` if it does not answer.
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
    // Any core can pass it on to the links.
    let request = Box::new(Request::Ask { to: member.node, question });
    Some(api.ask(Call::Distro { core: Core(0), request }))
}

async fn decoded(answer: Result<Answer, Refused>) -> Option<Value> {
    let Ok(Answer::Distro(reply)) = answer else { return None };
    let Reply::Heard { answer } = *reply else { return None };
    memory::parse_json(answer.len(), move || serde_json::from_slice(&answer).ok()).await.ok()?
}
