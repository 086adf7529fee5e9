//! The console's endpoints that Nacos does not have: `/v3/console/nacre/…`. Node-local data is
//! gathered from the other nodes; those that do not respond are listed in `silent`.

mod admin;
mod alerts;
mod changes;
mod clients;
mod delivery;
mod explain;
mod health;
mod locks;
mod me;
pub(super) mod nodes;
mod polls;
mod problems;
mod routes;
mod rules;
mod service_problems;
mod watchers;

use super::changes::local_survey;
use super::client::subscribers;
use super::config::own_listeners;
use super::input::Input;
use super::namespace::sites;
use super::{Api, CallError, Outcome, instance, plugin, response, unexpected_reply};
pub(super) use delivery::{WatchKind, delivery_status};
use nacre_proto::text::Pairs;
use nacre_shards::auth::{Action, Resource};
use nacre_shards::durable::naming::EditMode;
use nacre_shards::message::call::Call;
use nacre_shards::naming::host::Edit;
use nodes::NodeQuery;
pub(super) use routes::OPERATIONS;
use serde_json::Value;
pub use service_problems::ProblemCache;
use std::collections::BTreeSet;

async fn query_local_node(api: &Api, query: &NodeQuery) -> Result<Value, CallError> {
    match query {
        NodeQuery::Health { service, places } => health::local_health(api, service, places).await,
        NodeQuery::Clients { text, stuck, from, rows } => {
            clients::list_local_clients(api, text, *stuck, *from, *rows).await
        }
        NodeQuery::Client { id } => clients::get_local_client(api, id).await,
        NodeQuery::PollReceipts(name) => polls::collect_local_receipts(api, name).await,
        NodeQuery::Delivery { of: target, name } => {
            delivery::query_local_delivery(api, *target, name).await
        }
        NodeQuery::Troubles => service_problems::local_problem_report(api).await,
        NodeQuery::Subscribers { of: target, from, rows } => {
            let page = subscribers::local_page(api, target, *from, *rows).await?;
            serde_json::to_value(page).map_err(|_| unexpected_reply())
        }
        NodeQuery::Listeners(target) => Ok(own_listeners(api, target).await?.into()),
        NodeQuery::RolloutSurvey(query) => {
            let survey = local_survey::survey_this_node(api, query, false).await?;
            let encoded =
                nacre_runtime::executor::run_blocking(move || serde_json::to_value(survey));
            encoded.await.map_err(|_| unexpected_reply())
        }
        NodeQuery::Problems => problems::local_problems(api).await,
        NodeQuery::ConfigClients { name, address } => {
            explain::config::local_clients(api, name, address.as_deref()).await
        }
        NodeQuery::ServiceClients { name, address } => {
            explain::service::local_clients(api, name, address.as_deref()).await
        }
        NodeQuery::Admin(request) => admin::run_forwarded(api, request).await,
        NodeQuery::Sites => Ok(sites::local_report(api)),
        NodeQuery::MirrorPage { namespace, after } => Ok(sites::local_page(api, namespace, after)),
        NodeQuery::Rules => Ok(rules::local_rules(api)),
        NodeQuery::Plugins => Ok(plugin::plugin_states(api)),
        NodeQuery::PutRule { point, text } => {
            Ok(rules::put_local_rule(api, point.as_deref(), text).await)
        }
    }
}

/// Edits instances; omitted parameters are unchanged. `metadata` sets overrides, and
/// `removeMetadata` (a JSON array of keys) removes them, which restores the values that the client
/// registered.
async fn edit_instances(api: &Api, input: &Input<'_>) -> Outcome {
    let (name, addresses) = (input.service_name()?, instance::parse_instances(input)?);
    if addresses.is_empty() {
        return Err(CallError::invalid("Param 'instances' is illegal: the list is empty"));
    }
    let (weight, enabled) = (input.float("weight")?, input.flag("enabled")?);
    let removed = input.get("removeMetadata").map(serde_json::from_str::<BTreeSet<String>>);
    let removed = removed.transpose().map_err(|_| {
        CallError::invalid("Param 'removeMetadata' is illegal: expected a JSON array of keys")
    })?;
    let edit = Edit { weight, enabled, metadata: input.metadata()? };
    let sets = weight.is_some() || enabled.is_some() || edit.metadata.is_some();
    if !sets && removed.is_none() {
        return Err(CallError::invalid(
            "nothing to change: specify 'weight', 'enabled', 'metadata' or 'removeMetadata'",
        ));
    }
    if sets {
        let (name, addresses) = (name.clone(), addresses.clone());
        let mode = if edit.metadata.is_some() { EditMode::Merge } else { EditMode::Patch };
        api.call_write(Call::EditMany { name, instances: addresses, edit, mode }).await?;
    }
    if let Some(keys) = removed {
        let keys = Pairs(keys.into_iter().map(|key| (key.into(), "".into())).collect());
        let edit = Edit { metadata: Some(keys), ..Edit::default() };
        api.call_write(Call::EditMany {
            name,
            instances: addresses,
            edit,
            mode: EditMode::RemoveKeys,
        })
        .await?;
    }
    Ok(response::ok_reply(input.version))
}

fn may_read(api: &Api, input: &Input<'_>, resource: &Resource<'_>) -> bool {
    api.is_allowed(input, Action::Read, resource)
}

/// The rows of a node's reply; empty if it is malformed.
fn reply_rows(reply: &Value) -> &[Value] {
    reply["rows"].as_array().map_or(&[], Vec::as_slice)
}
