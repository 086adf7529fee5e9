//! Lists the listeners of configs (`config.md` 15): gRPC connections and long polls. Each node
//! knows its own.

use super::search::namespace;
use super::{Answered, Fail, Parts, required};
use crate::http_api::console_api::nodes::{Name, Question, ask_all};
use crate::http_api::console_api::{Followed, everywhere};
use crate::http_api::document::Document;
use crate::http_api::input::Input;
use crate::http_api::route::Version;
use crate::http_api::{Api, Refused, memory, unexpected};
use nacre_runtime::executor::for_each;
use nacre_shards::auth::{Action, Kind, Resource};
use nacre_shards::key::{ConfigKey, ConfigName, PUBLIC};
use nacre_shards::message::answer::Answer;
use nacre_shards::message::call::Call;
use nacre_shards::message::config::{Call as ConfigCall, ListenerFilter};
use nacre_shards::validate;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

/// The addresses that listen to a config.
pub async fn of_config(api: &Api, input: &Input<'_>) -> Answered {
    let parts = Parts::of(input)?.given();
    let name = validate::config::named(parts, &api.facts.config).map_err(Refused::from)?;
    let name = [name.namespace, name.group, name.data_id].map(str::to_owned);
    let found = gather(api, input, Listening::To(name.into())).await?;
    status(input, "config", found)
}

/// The connections that listen to a config, and which of them have its newest content.
pub async fn delivery(api: &Api, input: &Input<'_>) -> Answered {
    let parts = Parts::of(input)?.given();
    let name = validate::config::named(parts, &api.facts.config).map_err(Refused::from)?;
    let parts = [name.namespace, name.group, name.data_id];
    let with_polls = input.flag("outdatedPolls")?.unwrap_or(false);
    Ok(everywhere(api, Followed::Config, parts, with_polls).await?)
}

/// The configs that an address listens to: in one namespace, or with `all` in every one.
pub async fn of_client(api: &Api, input: &Input<'_>) -> Answered {
    let ip = required(input, "ip", input.get("ip"))?.trim();
    let all = input.flag("all")?.unwrap_or(false);
    let (wanted, mut found) = (namespace(input), Map::new());
    // Up to v2, the default namespace is blank in the request and in the group key.
    let omits_public = input.version != Version::V3 && wanted == PUBLIC && !all;
    for_each(gather(api, input, Listening::Client(ip.to_owned())).await?, |(key, md5)| {
        // Safe without decoding: a namespace has no characters that are escaped in a group key.
        let Some((name, namespace)) = key.rsplit_once('+') else { return };
        // The route's permission covers one namespace, but `all` returns others, too.
        if (all || namespace == wanted) && may_read(api, input, &key) {
            found.insert(if omits_public { name.to_owned() } else { key }, md5);
        }
    })
    .await;
    status(input, "ip", found)
}

fn may_read(api: &Api, input: &Input<'_>, group_key: &str) -> bool {
    let mut parts = group_key.split('+');
    let (Some(name), Some(group), Some(namespace)) = (parts.next(), parts.next(), parts.next())
    else {
        return false;
    };
    let resource = Resource::Item { namespace, group, kind: Kind::Config, name };
    api.may(input, Action::Read, &resource)
}

/// Selects the listeners to list.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Listening {
    /// The client addresses that listen to a config, with the MD5 of their copy.
    To(Name),
    /// The configs that a client address listens to, with the MD5 of its copy.
    Client(String),
}

/// The listeners on all nodes that respond or, without `aggregation`, on this node.
async fn gather(api: &Api, input: &Input<'_>, of: Listening) -> Result<Map<String, Value>, Fail> {
    if input.flag("aggregation")? == Some(false) {
        return Ok(own(api, &of).await?);
    }
    let said = ask_all(api, &Question::Listeners(of)).await?;
    let mut maps = said.answers.into_iter().filter_map(|(_, answer)| match answer {
        Value::Object(found) => Some(found),
        _ => None,
    });
    let mut all = maps.next().unwrap_or_default();
    for_each(maps.flatten(), |(name, md5)| drop(all.insert(name, md5))).await;
    Ok(all)
}

/// The listeners on all cores of this node.
pub async fn own(api: &Api, of: &Listening) -> Result<Map<String, Value>, Refused> {
    let of = match of {
        Listening::To((namespace, group, data_id)) => {
            ListenerFilter::Config(ConfigKey::new(ConfigName { data_id, group, namespace })?)
        }
        Listening::Client(ip) => ListenerFilter::Client(ip.as_str().into()),
    };
    let mut all = Map::new();
    for core in api.core_query.cores() {
        let mut position = Some(0);
        while let Some(from) = position {
            let call = ConfigCall::Listeners { core, of: of.clone(), from };
            match api.ask(Call::Config(call)).await? {
                Answer::Listeners { found, next } => {
                    for_each(found, |(name, md5)| drop(all.insert(name, md5.into()))).await;
                    position = next;
                }
                other => return Err(unexpected(&other)),
            }
            memory::check_collected(all.len())?;
        }
    }
    Ok(all)
}

fn status(input: &Input<'_>, kind: &str, found: Map<String, Value>) -> Answered {
    let (head, is_v3) = match input.version {
        Version::V3 => (format!(r#"{{"queryType":"{kind}","listenersStatus":"#), true),
        // Nacos' spelling.
        _ => (r#"{"collectStatus":200,"lisentersGroupkeyStatus":"#.to_owned(), false),
    };
    let document = Document::default().text(head).value(found.into()).text("}");
    let document = if is_v3 { document.in_envelope() } else { document };
    Ok(document.into_reply(input.patience)?)
}
