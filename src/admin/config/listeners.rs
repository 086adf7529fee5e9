//! Lists the gRPC clients and long polls that listen to configs, node by node (`config.md` 15).

use crate::controllers::gather;
use crate::delivery::all_nodes::{Extras, WatchKind, delivery_status};
use nacre_api::http_api::config::search::namespace_param;
use nacre_api::http_api::config::{HandlerError, HandlerResult, NameParams, required_param};
use nacre_api::http_api::document::Document;
use nacre_api::http_api::input::Input;
use nacre_api::http_api::route::Version;
use nacre_api::http_api::typed_reply::Encoded;
use nacre_api::http_api::{Api, pages};
use nacre_control::query::NodeQuery;
use nacre_messages::delivery::DeliveryStatus;
use nacre_messages::requests::GetConfigDelivery;
use nacre_node::memory;
use nacre_node::reactor::scan::{self, PagedQuery};
use nacre_runtime::executor::for_each;
use nacre_shards::auth::{Action, Resource, ResourceKind};
use nacre_shards::config::md5::{Md5, to_hex_or_empty};
use nacre_shards::key::{ConfigKey, ConfigName, PUBLIC};
use nacre_shards::message::result::CallError;
use nacre_shards::response::config::group_key;
use nacre_shards::validate;
use nacre_types::ResourceName;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

pub async fn list_config_listeners(api: &Api, input: &Input<'_>) -> HandlerResult {
    let parts = NameParams::from_input(input)?.to_array();
    let name = validate::config::check_name(parts, &api.info.config).map_err(CallError::from)?;
    let name = ResourceName::new(name.namespace, name.group, name.data_id);
    let (listeners, is_partial) = collect_listeners(api, input, ListenerQuery::To(name)).await?;
    listeners_response(input, "config", listeners, is_partial)
}

/// Lists the connections that listen to a config, and whether each has its newest content.
pub async fn get_delivery_status(
    api: &Api,
    input: &Input<'_>,
    request: GetConfigDelivery,
) -> HandlerResult<Encoded<DeliveryStatus>> {
    let parts = request.config.to_array();
    let name = validate::config::check_name(parts, &api.info.config).map_err(CallError::from)?;
    let parts = [name.namespace, name.group, name.data_id];
    let extras = Extras {
        with_polls: request.outdated_polls,
        with_names: request.with_names.unwrap_or(true),
    };
    Ok(delivery_status(api, input, WatchKind::Config, parts, extras).await?)
}

/// Lists the configs that a client IP listens to, in one namespace or, with `all`, in every one.
pub async fn list_listened_configs(api: &Api, input: &Input<'_>) -> HandlerResult {
    let ip = required_param(input, "ip", input.get("ip"))?.trim();
    let all = input.flag("all")?.unwrap_or(false);
    let (requested, mut listeners) = (namespace_param(input), Map::new());
    // API v1 and v2 write the default namespace as "", both in the request and in the group key.
    let omits_public = input.version != Version::V3 && requested == PUBLIC && !all;
    let (found, is_partial) =
        collect_listeners(api, input, ListenerQuery::Client(ip.to_owned())).await?;
    for_each(found, |(key, md5)| {
        // No decoding is needed: a namespace has no characters that a group key escapes.
        let Some((name, namespace)) = key.rsplit_once('+') else { return };
        // The route's permission check covers one namespace, but `all` returns others too.
        if (all || namespace == requested) && may_read_config(api, input, &key) {
            listeners.insert(if omits_public { name.to_owned() } else { key }, md5);
        }
    })
    .await;
    listeners_response(input, "ip", listeners, is_partial)
}

fn may_read_config(api: &Api, input: &Input<'_>, group_key: &str) -> bool {
    let mut parts = group_key.split('+');
    let (Some(name), Some(group), Some(namespace)) = (parts.next(), parts.next(), parts.next())
    else {
        return false;
    };
    let resource = Resource::Item { namespace, group, kind: ResourceKind::Config, name };
    api.is_allowed(input, Action::Read, &resource)
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum ListenerQuery {
    /// Lists the client IPs that listen to this config, with the MD5 of each client's copy.
    To(ResourceName),
    /// Lists the configs that the client at this IP listens to, with the MD5 of its copies.
    Client(String),
}

/// Collects the listeners of all reachable nodes, or only the local ones if `aggregation=false`.
/// Also returns whether a node is missing.
async fn collect_listeners(
    api: &Api,
    input: &Input<'_>,
    query: ListenerQuery,
) -> Result<(Map<String, Value>, bool), HandlerError> {
    if input.flag("aggregation")? == Some(false) {
        return Ok((local_listeners(api, &query).await?, false));
    }
    let (replies, missing) = gather(api, &query).await?.into_parts();

    let mut maps = replies.into_iter().map(|(_, listeners)| listeners);
    let mut all = maps.next().unwrap_or_default();
    for_each(maps.flatten(), |(name, md5)| drop(all.insert(name, md5))).await;
    Ok((all, !missing.is_empty()))
}

impl NodeQuery for ListenerQuery {
    const NAME: &str = "Listeners";
    const HAS_LARGE_REPLY: bool = true;
    type State = Api;
    type Reply = Map<String, Value>;

    async fn run_locally(&self, api: &Api) -> Result<Self::Reply, CallError> {
        local_listeners(api, self).await
    }
}

async fn local_listeners(
    api: &Api,
    filter: &ListenerQuery,
) -> Result<Map<String, Value>, CallError> {
    let mut all = Map::new();
    match filter {
        ListenerQuery::To(ResourceName { namespace, group, name: data_id }) => {
            let key = ConfigKey::new(ConfigName { data_id, group, namespace })?;
            for config in api.tables.served_names(key) {
                let query = scan::Listeners { config };
                add_rows(api, query, |it| (it.client.address, it.md5), &mut all).await?;
            }
        }
        ListenerQuery::Client(ip) => {
            let query = scan::ListenedAt { address: ip.as_str().into() };
            add_rows(api, query, |(key, md5)| (group_key(&key), md5), &mut all).await?;
        }
    }
    Ok(all)
}

async fn add_rows<T>(
    api: &Api,
    query: impl PagedQuery<Page = Vec<T>>,
    entry: fn(T) -> (String, Option<Md5>),
    all: &mut Map<String, Value>,
) -> Result<(), CallError> {
    let mut pages = api.core_query.scan(query);
    while let Some(rows) = pages.next_page().await? {
        let entries = rows.into_iter().map(entry);
        for_each(entries, |(name, md5)| drop(all.insert(name, to_hex_or_empty(md5).into()))).await;
        memory::check_memory_for_rows(all.len())?;
    }
    Ok(())
}

fn listeners_response(
    input: &Input<'_>,
    kind: &str,
    listeners: Map<String, Value>,
    is_partial: bool,
) -> HandlerResult {
    let (head, is_v3) = match input.version {
        Version::V3 => (format!(r#"{{"queryType":"{kind}","listenersStatus":"#), true),
        // The misspelled field name is Nacos'.
        _ => (r#"{"collectStatus":200,"lisentersGroupkeyStatus":"#.to_owned(), false),
    };
    let document = Document::default().raw(head).append_value(listeners.into()).raw("}");
    let document = if is_v3 { document.in_success_envelope() } else { document };
    Ok(pages::mark_truncated_if(is_partial, document.into_reply(input.deadline)?))
}
