//! Lists all configs of a namespace, and removes configs by row id.

use nacre_api::http_api::config::reader::ReadAccess;
use nacre_api::http_api::config::search::{find_by_ids, parse_ids, scan_configs};
use nacre_api::http_api::config::write::send_remove_request;
use nacre_api::http_api::config::{
    HandlerError, HandlerResult, NameParams, bulk_write_source, render, required_param,
    success_response,
};
use nacre_api::http_api::document::Document;
use nacre_api::http_api::input::Input;
use nacre_api::http_api::route::Version;
use nacre_api::http_api::{Api, response};
use nacre_shards::auth::resource::{for_all, for_config};
use nacre_shards::auth::{Action, ResourceKind};
use nacre_shards::config::entry::Entry;
use nacre_shards::config::search::Filter;
use nacre_shards::message::result::CallError;
use nacre_shards::validate;
use std::sync::Arc;

pub async fn list_in_namespace(api: &Api, input: &Input<'_>) -> HandlerResult {
    let name = if input.version == Version::V1 { "tenant" } else { "namespaceId" };
    let requested = required_param(input, name, input.namespace(&["namespaceId", "tenant"]))?;
    let filter = Filter { namespace: requested.to_owned(), ..Filter::default() };
    let reader = ReadAccess::new(api, input);
    let is_listed =
        move |entry: &Entry| filter.matches(entry) && reader.may_read_config(&entry.key);
    let all = scan_configs(api, is_listed).await?;
    let (version, tenant) =
        (input.version, render::tenant_as_requested(input, requested).to_owned());
    let item = move |entry: Arc<Entry>| {
        let (name, formal) = render::name_and_formal_variant(&entry)?;
        Some(match version {
            Version::V3 => render::basic_info_json(name, formal),
            _ => render::info_json(name, &tenant, formal, false),
        })
    };
    let document =
        Document::default().array(all, item).in_success_envelope_if(version != Version::V1);
    Ok(document.into_reply(input.deadline)?)
}

/// Removes configs by row id. Removes none unless all are user configs that the caller may write.
pub async fn remove_by_ids(api: &Api, input: &Input<'_>) -> HandlerResult {
    let text = required_param(input, "ids", input.get("ids"))?;
    let namespace = input.namespace(&["namespaceId", "tenant"]);
    let all = find_by_ids(api, namespace, parse_ids(text)?).await?;
    let is_writable = |key| api.is_allowed(input, Action::Write, &for_config(key));
    if let Some(key) = all.iter().map(|entry| &entry.key).find(|key| !is_writable(*key)) {
        // The request has only IDs, so the denial must not reveal an unreadable name.
        let resource = match ReadAccess::new(api, input).may_read_config(key) {
            true => for_config(key),
            false => for_all(ResourceKind::Config, namespace.unwrap_or("*")),
        };
        return Err(HandlerError::forbidden(input, Action::Write, &resource));
    }
    for entry in &all {
        validate::config::reject_ai_registry_config(entry.key.name(), "", &api.tables)
            .map_err(CallError::from)?;
    }
    for entry in all {
        let name = entry.key.name();
        let (data_id, group) = (name.data_id, name.group);
        let parts = NameParams { data_id, group, tenant: Some(name.namespace) };
        send_remove_request(api, parts.into_remove_request(), bulk_write_source(input)).await?;
    }
    Ok(match input.version {
        Version::V1 => response::rest_result(b"true"),
        version => success_response(version),
    })
}
