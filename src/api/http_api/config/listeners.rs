//! Lists the listeners of configs (`config.md` 15): gRPC connections and long polls. Each node
//! knows its own.

use super::search::namespace;
use super::{Answered, Fail, Parts, required};
use crate::http_api::console_api::nodes::{Name, Question, ask_all};
use crate::http_api::console_api::{Followed, everywhere};
use crate::http_api::input::Input;
use crate::http_api::route::Version;
use crate::http_api::{Api, Refused, Reply, response, unexpected};
use nacre_shards::auth::{Action, Kind, Resource};
use nacre_shards::key::{ConfigKey, ConfigName, Core, PUBLIC};
use nacre_shards::message::answer::Answer;
use nacre_shards::message::call::Call;
use nacre_shards::message::config::{Call as ConfigCall, ListenerFilter};
use nacre_shards::validate;
use nacre_transport::http1::{StatusCode, reply};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

/// The addresses that listen to a config.
pub async fn of_config(api: &Api, input: &Input<'_>) -> Answered {
    let parts = Parts::of(input)?.given();
    let name = validate::config::named(parts, &api.facts.config).map_err(Refused::from)?;
    let name = [name.namespace, name.group, name.data_id].map(str::to_owned);
    let found = gather(api, input, Listening::To(name.into())).await?;
    Ok(status(input, "config", found))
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
    let mut found = gather(api, input, Listening::Client(ip.to_owned())).await?;
    let wanted = namespace(input);
    // Safe without decoding: a namespace has no characters that are escaped in a group key.
    found.retain(|key, _| all || key.rsplit('+').next() == Some(wanted));
    // The route's right covers one namespace, but `all` returns others, too.
    found.retain(|key, _| may_read(api, input, key));
    if input.version != Version::V3 && wanted == PUBLIC && !all {
        // Up to v2, the default namespace is blank in the request and in the group key.
        let plain = |(key, md5): (String, Value)| match key.rsplit_once('+') {
            Some((key, PUBLIC)) => (key.to_owned(), md5),
            _ => (key, md5),
        };
        found = found.into_iter().map(plain).collect();
    }
    Ok(status(input, "ip", found))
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

/// What is asked.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Listening {
    /// The client addresses that listen to a config, with the MD5 of their copy.
    To(Name),
    /// The configs that a client address listens to, with the MD5 of its copy.
    Client(String),
}

/// As all nodes know it that answer or, without `aggregation`, this one.
async fn gather(api: &Api, input: &Input<'_>, of: Listening) -> Result<Map<String, Value>, Fail> {
    if input.flag("aggregation")? == Some(false) {
        return Ok(own(api, &of).await?);
    }
    let said = ask_all(api, &Question::Listeners(of)).await?;
    let maps = said.answers.into_iter().filter_map(|(_, answer)| match answer {
        Value::Object(found) => Some(found),
        _ => None,
    });
    Ok(maps.flatten().collect())
}

/// The listeners on all cores of this node.
pub async fn own(api: &Api, of: &Listening) -> Result<Map<String, Value>, Refused> {
    let of = match of {
        Listening::To((namespace, group, data_id)) => {
            ListenerFilter::Config(ConfigKey::new(ConfigName { data_id, group, namespace })?)
        }
        Listening::Client(ip) => ListenerFilter::Client(ip.as_str().into()),
    };
    let (mut all, mut core, mut cores) = (Map::new(), 0, 1);
    while core < cores {
        let call = ConfigCall::Listeners { core: Core(core), of: of.clone() };
        match api.ask(Call::Config(call)).await? {
            Answer::Listeners { cores: count, found } => {
                cores = count;
                all.extend(found.into_iter().map(|(name, md5)| (name, md5.into())));
            }
            other => return Err(unexpected(&other)),
        }
        core += 1;
    }
    Ok(all)
}

fn status(input: &Input<'_>, kind: &str, found: Map<String, Value>) -> Reply {
    match input.version {
        Version::V3 => {
            let status = json!({ "queryType": kind, "listenersStatus": found });
            response::result(status.to_string().as_bytes())
        }
        // Nacos' spelling.
        Version::V1 | Version::V2 => {
            let status = json!({ "collectStatus": 200, "lisentersGroupkeyStatus": found });
            reply::json(StatusCode::OK, status.to_string())
        }
    }
}
