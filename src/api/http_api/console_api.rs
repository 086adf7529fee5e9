//! The console's endpoints that Nacos does not have: `/v3/console/nacre/…`. Node-local data is
//! gathered from the other nodes; those that do not respond are listed in `silent`.

mod alerts;
mod changes;
mod clients;
mod delivery;
mod health;
mod locks;
mod me;
pub(super) mod nodes;
mod polls;
mod routes;
mod rules;
mod troubles;

use super::client::subscribers;
use super::config::own_listeners;
use super::input::Input;
use super::{Api, Outcome, Refused, instance, plugin, response, strange};
pub(super) use delivery::{Followed, everywhere};
use nacre_proto::text::Pairs;
use nacre_shards::auth::{Action, Resource};
use nacre_shards::durable::naming::Mode;
use nacre_shards::message::call::Call;
use nacre_shards::naming::host::Edit;
use nodes::Question;
pub(super) use routes::OPERATIONS;
use serde_json::Value;
use std::collections::BTreeSet;
pub use troubles::Kept;

/// Executes a query on this node.
///
/// # Errors
/// A core does not answer.
async fn own(api: &Api, question: &Question) -> Result<Value, Refused> {
    match question {
        Question::Health { service, places } => health::own(api, service, places).await,
        Question::Clients { text, stuck, from, rows } => {
            clients::own(api, text, *stuck, *from, *rows).await
        }
        Question::Client { id } => clients::own_one(api, id).await,
        Question::PollReceipts(name) => polls::own(api, name).await,
        Question::Delivery { of, name } => delivery::own(api, *of, name).await,
        Question::Troubles => troubles::own(api).await,
        Question::Subscribers { of, from, rows } => {
            let page = subscribers::own(api, of, *from, *rows).await?;
            serde_json::to_value(page).map_err(|_| strange())
        }
        Question::Listeners(of) => Ok(own_listeners(api, of).await?.into()),
        Question::Rules => Ok(rules::own(api)),
        Question::Plugins => Ok(plugin::states(api)),
        Question::PutRule { point, text } => Ok(rules::put_own(api, point.as_deref(), text).await),
    }
}

/// Edits instances; omitted parameters are unchanged. `metadata` sets keys; `removeMetadata`, a
/// JSON array, removes keys that were set this way. A key that the client has registered reverts to
/// the client's value.
async fn instances(api: &Api, input: &Input<'_>) -> Outcome {
    let (name, places) = (input.name()?, instance::places(input)?);
    if places.is_empty() {
        return Err(Refused::invalid("Param 'instances' is illegal: the list is empty"));
    }
    let (weight, enabled) = (input.double("weight")?, input.flag("enabled")?);
    let removed = input.get("removeMetadata").map(serde_json::from_str::<BTreeSet<String>>);
    let removed = removed.transpose().map_err(|_| {
        Refused::invalid("Param 'removeMetadata' is illegal: expected a JSON array of keys")
    })?;
    let edit = Edit { weight, enabled, metadata: input.metadata()? };
    let sets = weight.is_some() || enabled.is_some() || edit.metadata.is_some();
    if !sets && removed.is_none() {
        return Err(Refused::invalid(
            "nothing to change: specify 'weight', 'enabled', 'metadata' or 'removeMetadata'",
        ));
    }
    if sets {
        let (name, places) = (name.clone(), places.clone());
        let mode = if edit.metadata.is_some() { Mode::Merge } else { Mode::Patch };
        api.decide(Call::EditMany { name, places, edit, mode }).await?;
    }
    if let Some(keys) = removed {
        let keys = Pairs(keys.into_iter().map(|key| (key.into(), "".into())).collect());
        let edit = Edit { metadata: Some(keys), ..Edit::default() };
        api.decide(Call::EditMany { name, places, edit, mode: Mode::Without }).await?;
    }
    Ok(response::done(input.version))
}

/// Whether the caller may read the resource. Always true if authentication is disabled.
fn may_read(api: &Api, input: &Input<'_>, resource: &Resource<'_>) -> bool {
    api.may(input, Action::Read, resource)
}

/// The rows of a node's reply; empty if it is malformed.
fn rows(answer: &Value) -> &[Value] {
    answer["rows"].as_array().map_or(&[], Vec::as_slice)
}
