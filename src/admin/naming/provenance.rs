//! `/v3/admin/ns/instance/provenance` gives `nacre bridge` access to the operator overrides and
//! revisions that instance lists omit. Nacos has no such route.

use nacre_api::http_api::input::{Input, missing_param};
use nacre_api::http_api::route::Version;
use nacre_api::http_api::typed_request::raw_name;
use nacre_api::http_api::{Api, Outcome, response};
use nacre_messages::requests::{GetProvenance, RemoveOverrideValues};
use nacre_shards::durable::naming::EditMode;
use nacre_shards::message::call::{Call, RawAddress};
use nacre_shards::naming::check::Params;
use nacre_shards::naming::host::{Edit, cluster_or_default};
use nacre_shards::naming::replicated::Override;
use serde_json::json;
use std::sync::Arc;

/// Returns a service's overrides of weight and `enabled`. With `ip` and `port`, returns only those
/// of that address, plus the revision and last renewal of its persistent registration.
pub(super) fn get_provenance(api: &Api, request: &GetProvenance) -> Outcome {
    let name = raw_name(&request.service);
    api.validate_name_params(&Params { ip: request.ip.as_deref(), ..name.params() })?;
    let key = name.required_key()?;
    let address = match (&request.ip, request.port) {
        (Some(ip), Some(port)) => Some((ip.trim(), port)),
        (Some(_), None) => return Err(missing_param("port", Version::V3)),
        (None, _) => None,
    };
    let is_selected = |ip: &str, port: i32| address.is_none_or(|it| it == (ip, port));
    let row = |it: &Arc<Override>| {
        let Override { ip, port, cluster, weight, enabled, .. } = &**it;
        json!({
            "ip": ip, "port": port, "clusterName": cluster, "weight": weight, "enabled": enabled,
        })
    };
    let entry = api.tables.services().get(&key);
    let overrides = entry.iter().flat_map(|entry| &entry.overrides);
    let overrides: Vec<_> = overrides.filter(|it| is_selected(&it.ip, it.port)).map(row).collect();
    let instance =
        entry.as_ref().zip(address).and_then(|(entry, (ip, port))| entry.instance(ip, port));
    let (revision, renewal) = instance.map(|it| (it.revision, it.renewal.get())).unzip();
    let data = json!({"overrides": overrides, "revision": revision, "renewal": renewal});
    Ok(response::ok_envelope(data.to_string().as_bytes()))
}

/// Removes the given `weight` and `enabled` from an override, so that the client's values apply
/// again. Changes nothing if the override has other values, as after a concurrent edit.
pub(super) async fn remove_override_values(
    api: &Api,
    input: &Input<'_>,
    request: RemoveOverrideValues,
) -> Outcome {
    let name = raw_name(&request.service);
    let address = RawAddress {
        ip: request.ip.trim().to_owned(),
        port: request.port.into(),
        cluster: request.cluster_name.clone().unwrap_or_default(),
    };
    let (ip, port, cluster) =
        (Some(&*address.ip), Some(address.port), request.cluster_name.as_deref());
    api.validate_name_params(&Params { ip, port, cluster, ..name.params() })?;
    let (weight, enabled) = (request.weight, request.enabled);
    let has_values = |it: &&Arc<Override>| {
        weight.is_none_or(|_| weight == it.weight) && enabled.is_none_or(|_| enabled == it.enabled)
    };
    let entry = api.tables.services().get(&name.required_key()?);
    let stored = entry.as_ref().and_then(|it| {
        it.instance_override(&address.ip, request.port, cluster_or_default(&address.cluster))
    });
    let edit = stored.filter(has_values).map(|it| Edit {
        weight: it.weight.filter(|_| weight.is_none()),
        enabled: it.enabled.filter(|_| enabled.is_none()),
        metadata: Some(it.metadata.clone()),
    });
    if let Some(edit) = edit {
        api.call_write(Call::Edit { name, address, edit, mode: EditMode::Replace }).await?;
    }
    Ok(response::ok_reply(input.version))
}
