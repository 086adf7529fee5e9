//! Edits several instances of a service: `/v3/console/nacre/instances`.

use crate::controllers::control;
use nacre_api::http_api::input::{Input, parse_metadata};
use nacre_api::http_api::typed_reply::Json;
use nacre_api::http_api::typed_request::raw_name;
use nacre_api::http_api::{Api, instance};
use nacre_control::drain::stored;
use nacre_messages::requests::EditInstances;
use nacre_messages::services::InstancesEdited;
use nacre_proto::text::Pairs;
use nacre_shards::durable::naming::EditMode;
use nacre_shards::message::call::{Call, RawName};
use nacre_shards::message::checked_call::InstanceAddr;
use nacre_shards::message::result::CallError;
use nacre_shards::naming::host::Edit;
use std::collections::BTreeSet;

/// Edits instances; omitted parameters are unchanged. `metadata` sets overrides, and
/// `removeMetadata` (a JSON array of keys) removes them, which restores the values that the client
/// registered. `reset` does the same for whole fields.
pub async fn edit_instances(
    api: &Api,
    _: &Input<'_>,
    request: EditInstances,
) -> Result<Json<InstancesEdited>, CallError> {
    let (name, addresses) =
        (raw_name(&request.service), instance::parse_instances(Some(&request.instances))?);
    if addresses.is_empty() {
        return Err(CallError::invalid("Param 'instances' is illegal: the list is empty"));
    }
    let (weight, enabled) = (request.weight, request.enabled);
    let removed = request.remove_metadata.as_deref().map(serde_json::from_str::<BTreeSet<String>>);
    let removed = removed.transpose().map_err(|_| {
        CallError::invalid("Param 'removeMetadata' is illegal: expected a JSON array of keys")
    })?;
    let metadata = request.metadata.as_deref().map(parse_metadata).transpose()?;
    let edit = Edit { weight, enabled, metadata };
    let sets = weight.is_some() || enabled.is_some() || edit.metadata.is_some();
    let reset = request.reset.as_deref().map(parse_fields).transpose()?;
    if !sets && removed.is_none() && reset.is_none() {
        return Err(CallError::invalid(
            "nothing to change: specify 'weight', 'enabled', 'metadata', 'removeMetadata' or \
             'reset'",
        ));
    }
    if let Some(edit) = reset {
        let (name, instances) = (name.clone(), addresses.clone());
        api.call_write(Call::EditMany { name, instances, edit, mode: EditMode::Reset }).await?;
    }
    if sets {
        set_fields(api, &name, &addresses, edit).await?;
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
    Ok(Json::new(&InstancesEdited::Ok))
}

fn parse_fields(names: &str) -> Result<Edit, CallError> {
    names.split(',').try_fold(Edit::default(), |edit, name| match name {
        "weight" => Ok(Edit { weight: Some(1.0), ..edit }),
        "enabled" => Ok(Edit { enabled: Some(false), ..edit }),
        "metadata" => Ok(Edit { metadata: Some(Pairs::default()), ..edit }),
        _ => Err(CallError::invalid("invalid 'reset': expected weight, enabled or metadata")),
    })
}

/// Overrides fields. Enabling returns `enabled` to each client that has not disabled itself.
pub async fn set_fields(
    api: &Api,
    name: &RawName,
    addresses: &[InstanceAddr],
    edit: Edit,
) -> Result<(), CallError> {
    let write = |edit, mode| {
        let instances = addresses.to_vec();
        api.call_write(Call::EditMany { name: name.clone(), instances, edit, mode })
    };
    let mode = if edit.metadata.is_some() { EditMode::Merge } else { EditMode::Patch };
    if edit.enabled != Some(true) {
        return write(edit, mode).await;
    }

    stored::reject_if_drained(control(api), &name.required_key()?, addresses)?;
    write(edit, mode).await?;
    write(Edit { enabled: Some(true), ..Edit::default() }, EditMode::Reset).await
}
