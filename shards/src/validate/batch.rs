//! Validates an atomic batch and builds its command. Each item is checked like a single write.

use super::config::{self, Caller};
use crate::config::attributes::KEYS;
use crate::config::class::ConfigClass;
use crate::config::md5::Md5;
use crate::config::rules::ConfigSettings;
use crate::config::table::Tables;
use crate::durable::applies::ApplyLogEntry;
use crate::durable::batch::BatchBuilder;
use crate::durable::command::Command;
use crate::limits::{APPLY_TEXT_BYTES_MAX, BATCH_BYTES_MAX, BATCH_ITEMS_MAX, SOURCE_BYTES_MAX};
use crate::message::config::{BatchAction, BatchItem, ConfigBatchRequest};
use crate::message::result::{CallError, ErrorKind};
use bytes::Bytes;
use nacre_proto::code::Code;
use nacre_proto::config::ConfigRemoveRequest;
use std::collections::BTreeSet;

/// Rejects an oversized batch. Call it before any per-item work, so that rejection is cheap.
pub fn check_item_count(items: usize) -> Result<(), CallError> {
    match items {
        0 => Err(CallError::invalid("the batch has no items")),
        1..=BATCH_ITEMS_MAX => Ok(()),
        _ => {
            Err(size_error(format!("the batch has {items} items; the limit is {BATCH_ITEMS_MAX}")))
        }
    }
}

fn size_error(text: String) -> CallError {
    CallError::new(ErrorKind::TooLarge, Code::ParameterValidateError, text)
}

pub fn build_command(
    batch: &ConfigBatchRequest,
    tables: &Tables,
    rules: &ConfigSettings,
    caller: Caller<'_>,
) -> Result<Bytes, CallError> {
    check_item_count(batch.items.len())?;
    if batch.source.len() > SOURCE_BYTES_MAX || batch.source.contains(char::is_control) {
        return Err(CallError::invalid(format!(
            "invalid source: expected at most {SOURCE_BYTES_MAX} bytes without control characters"
        )));
    }
    let apply = batch.apply.as_ref().map(|ApplyLogEntry { number, group, digest, revision }| {
        ApplyLogEntry { number: *number, group: &**group, digest: *digest, revision: &**revision }
    });
    let is_long = |apply: ApplyLogEntry<&str>| {
        apply.group.len().max(apply.revision.len()) > APPLY_TEXT_BYTES_MAX
    };
    if apply.is_some_and(|apply| batch.source.is_empty() || is_long(apply)) {
        return Err(CallError::invalid(format!(
            "invalid apply: expected a source, and at most {APPLY_TEXT_BYTES_MAX} bytes of group \
             and of revision"
        )));
    }
    let (mut builder, mut names) = (BatchBuilder::default(), BTreeSet::new());
    for item in &batch.items {
        let added = match names.insert(item.name()) {
            true => add_item(&mut builder, item, tables, rules, caller),
            false => Err(CallError::invalid("it occurs twice in the batch")),
        };
        added.map_err(|error| item.add_name_to_error(error))?;
    }
    let command = builder.finish(&batch.namespace, &batch.source, apply);

    // A single item may be as large as a single write.
    if batch.items.len() > 1 {
        check_size(&command)?;
    }
    Ok(command)
}

pub fn check_size(command: &[u8]) -> Result<(), CallError> {
    match command.len() {
        ..=BATCH_BYTES_MAX => Ok(()),
        bytes => {
            Err(size_error(format!("the batch has {bytes} bytes; the limit is {BATCH_BYTES_MAX}")))
        }
    }
}

fn add_item(
    builder: &mut BatchBuilder,
    item: &BatchItem,
    tables: &Tables,
    rules: &ConfigSettings,
    caller: Caller<'_>,
) -> Result<(), CallError> {
    let request = &item.request;
    let parts = [&request.data_id, &request.group, &request.tenant].map(|part| part.as_deref());
    let name = config::check_name(parts, rules)?;
    let base = match &*item.base_md5 {
        "" => None,
        text => Some(Md5::parse(text).ok_or_else(|| {
            CallError::invalid(
                "invalid base: expected 32 lower-case hexadecimal digits, or nothing",
            )
        })?),
    };
    let entry = tables.get(name);
    let formal = entry.as_ref().and_then(|entry| entry.formal.as_ref());
    let tags = [formal.map(|it| it.details().tags), request.addition.get(KEYS.tags)];
    let class = |tags: Option<&str>| ConfigClass::new(name.group, name.data_id, tags.unwrap_or(""));
    if !tags.into_iter().all(|tags| class(tags).is_user()) {
        return Err(CallError::invalid("it belongs to the AI registry"));
    }
    match item.action {
        BatchAction::Publish => {
            let command = config::publish(request, None, tables, rules, caller)?;
            if !matches!(Command::decode(&command), Ok(Command::Publish(it)) if it.gray.is_none()) {
                return Err(CallError::invalid("a batch cannot publish a gray release"));
            }
            builder.add_write(base, &command);
        }
        BatchAction::Delete => {
            let request = ConfigRemoveRequest {
                data_id: request.data_id.clone(),
                group: request.group.clone(),
                tenant: request.tenant.clone(),
                tag: None,
            };
            builder.add_write(base, &config::removal_command(&request, tables, rules, caller)?);
        }
        BatchAction::Keep => builder.add_unchanged(base, name, false),
        BatchAction::Claim => builder.add_unchanged(base, name, true),
    }
    Ok(())
}
