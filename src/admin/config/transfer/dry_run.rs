//! Asks whether all writes of an import would be accepted, as the command line does for its plans.

use super::{ConflictPolicy, check_import_is_readable, kept_data_key};
use crate::archive::Item;
use crate::config::batch::{parse_item, send_batch};
use nacre_api::http_api::Api;
use nacre_api::http_api::input::Input;
use nacre_messages::changes::ItemRequest;
use nacre_proto::json::escaped_len;
use nacre_shards::budget::usage::Amount;
use nacre_shards::config::details::Details;
use nacre_shards::durable::footprint;
use nacre_shards::key::ConfigName;
use nacre_shards::limits::{BATCH_BYTES_MAX, BATCH_ITEMS_MAX};
use nacre_shards::message::config::ConfigBatchRequest;
use nacre_shards::message::result::CallError;
use nacre_shards::validate::config::reject_ai_registry_config;

/// Fails with the first rejection. The caller has checked the permissions.
pub(super) async fn check_import(
    api: &Api,
    input: &Input<'_>,
    namespace: &str,
    items: &[Item],
    policy: ConflictPolicy,
) -> Result<(), CallError> {
    let ask = |items: Vec<ItemRequest>, earlier| {
        let batch = ConfigBatchRequest {
            namespace: namespace.to_owned(),
            source: String::new(),
            apply: None,
            dry_run: Some(earlier),
            items: items.into_iter().map(|item| parse_item(item, namespace)).collect(),
        };
        send_batch(api, input, batch)
    };

    let (mut batch, mut bytes) = (Vec::new(), 0);
    let (mut earlier, mut total) = (Amount::default(), Amount::default());
    for item in items {
        nacre_runtime::executor::yield_if_slice_ended().await;
        let name = ConfigName { data_id: &item.data_id, group: &item.group, namespace };
        let write = to_write(api, name, item, policy).map_err(|error| CallError {
            text: format!("{:.128}/{:.256}: {}", item.group, item.data_id, error.text).into(),
            ..error
        })?;
        let Some((write, growth)) = write else { continue };

        // Half of the limit is left for the names and the attributes.
        let size = escaped_len(&item.content);
        if batch.len() == BATCH_ITEMS_MAX || bytes > 0 && bytes + size > BATCH_BYTES_MAX / 2 {
            ask(std::mem::take(&mut batch), earlier).await?;
            (bytes, earlier) = (0, total);
        }
        batch.push(write);
        bytes += size;
        total = total + growth;
    }
    if batch.is_empty() { Ok(()) } else { ask(batch, earlier).await }
}

/// Also returns what the write adds to its namespace. `None` if the import skips the item.
fn to_write(
    api: &Api,
    name: ConfigName<'_>,
    item: &Item,
    policy: ConflictPolicy,
) -> Result<Option<(ItemRequest, Amount)>, CallError> {
    let entry = name.is_valid().then(|| api.tables.get(name)).flatten();
    let current = entry.as_ref().and_then(|entry| entry.formal.as_ref());
    if current.is_some() && policy != ConflictPolicy::Overwrite
        || reject_ai_registry_config(name, &item.tags, &api.tables).is_err()
    {
        return Ok(None);
    }

    let data_key = Some(kept_data_key(api, name, &item.content)?).filter(|it| !it.is_empty());
    if data_key.is_none() {
        check_import_is_readable(item)?;
    }

    let size = |bytes| footprint::estimate_content(bytes, &Details::default());
    let growth = match current {
        Some(current) => size(escaped_len(&item.content)) - size(current.escaped.len()),
        None => size(escaped_len(&item.content)) + footprint::estimate_config_name(name),
    };
    let given = |text: &String| Some(text.clone()).filter(|it| !it.trim().is_empty());
    let write = ItemRequest {
        group_name: item.group.clone(),
        data_id: item.data_id.clone(),
        base_md5: current.map(|it| it.md5.to_hex()).unwrap_or_default(),
        content: item.content.clone(),
        r#type: given(&item.config_type),
        app_name: given(&item.app_name),
        config_tags: given(&item.tags),
        desc: given(&item.description),
        encrypted_data_key: data_key,
        ..ItemRequest::default()
    };
    Ok(Some((write, growth)))
}
