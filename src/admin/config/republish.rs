//! Publishes a config again, with the same content.

use nacre_api::http_api::Api;
use nacre_api::http_api::config::write::owned_text;
use nacre_api::http_api::config::{
    HandlerResult, NameParams, check_committed, config_not_found, success_response, write_source,
};
use nacre_api::http_api::input::Input;
use nacre_node::memory;
use nacre_proto::code::Code;
use nacre_runtime::heap::Reservation;
use nacre_shards::config::entry::Variant;
use nacre_shards::key::{ConfigName, PUBLIC};
use nacre_shards::message::call::Call;
use nacre_shards::message::result::{CallError, ErrorKind};
use nacre_shards::{message, validate};

/// Updates the description and tags by republishing the current content with a CAS on its MD5.
/// Omitted fields are unchanged.
pub async fn update_metadata(api: &Api, input: &Input<'_>) -> HandlerResult {
    let parts = NameParams::from_input(input)?;
    validate::read::check_ready(&api.tables)?;
    let name = ConfigName {
        data_id: parts.data_id,
        group: parts.group,
        namespace: parts.tenant.map_or(PUBLIC, str::trim),
    };
    let entry = api.tables.get(name);
    let Some(formal) = entry.as_ref().and_then(|entry| entry.formal.as_ref()) else {
        return Err(config_not_found().into());
    };
    if let Some(id) = api.tables.changes().rollout_id(name) {
        let text = format!("change {id} is rolling out this config, and a publish would end that");
        return Err(CallError::new(ErrorKind::Conflict, Code::ResourceConflict, text).into());
    }
    let content =
        reserve_republish_memory(formal).map(|_reservation| formal.content().into_owned())?;
    let mut request = parts.into_publish_request(content);
    nacre_node::hooks::hash_content(&mut request).await;
    request.cas_md5 = Some(owned_text(&formal.md5.to_hex()));

    let mut attributes = formal.details().attributes();
    attributes.tags = input.verbatim("configTags").unwrap_or(attributes.tags);
    attributes.description = input.verbatim("desc").unwrap_or(attributes.description);
    request.addition = attributes.map(Some).into_addition_map();

    let call =
        message::config::Call::Publish { request: Box::new(request), source: write_source(input) };
    check_committed(api.call_shard(Call::Config(call)).await?)?;
    Ok(success_response(input.version))
}

/// Reserves memory for copying a stored content in order to republish it. Drop the reservation
/// after the copy, because the write's admission check reserves the same memory.
pub fn reserve_republish_memory(source: &Variant) -> Result<Reservation, CallError> {
    /// Number of copies of the content in memory: the request, and the encodings of its command.
    const CONTENT_COPIES: usize = 7;
    memory::reserve_copies(source.escaped.len(), CONTENT_COPIES)
}
