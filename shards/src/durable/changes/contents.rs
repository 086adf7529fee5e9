//! The contents of a reviewed config change, which are stored as batch commands.

use super::request::{ChangeCommand, ChangeRequest};
use crate::codec::Writer;
use crate::codec::fields::{Encodable, write_extended};
use crate::config::change::plan::Plan;
use crate::config::change::table::StoredChange;
use crate::config::change::{ChangeItem, Digest};
use crate::config::details::Details;
use crate::config::entry::Variant;
use crate::config::rules::Limits;
use crate::durable::batch::{Batch, BatchBuilder, BatchEntry, ItemOperation};
use crate::durable::command::{Command, Publish, Remove};
use crate::durable::history::History;
use bytes::Bytes;
use sha2::{Digest as _, Sha256};

impl ChangeRequest {
    /// Encodes the command. `batch` is empty unless the request saves a draft.
    pub fn encode(&self, batch: &[u8]) -> Bytes {
        Command::Change(ChangeCommand::new(self, batch, &mut Vec::new())).encode()
    }
}

pub fn decode_batch(batch: &[u8]) -> Option<Batch<'_>> {
    match Command::decode(batch) {
        Ok(Command::Batch(batch)) => Some(batch),
        _ => None,
    }
}

pub fn items(batch: &[u8]) -> impl Iterator<Item = BatchEntry<'_>> {
    decode_batch(batch).into_iter().flat_map(|batch| batch.items())
}

pub fn publish_commands(batch: &[u8]) -> impl Iterator<Item = Publish<'_>> {
    items(batch).filter_map(|item| match item.operation {
        ItemOperation::Publish(publish) => Some(publish),
        _ => None,
    })
}

pub fn summarize_item(item: BatchEntry<'_>) -> ChangeItem {
    let md5 = match item.operation {
        ItemOperation::Publish(publish) => Some(publish.md5),
        _ => None,
    };
    let (group, data_id) = (item.name().group.to_owned(), item.name().data_id.to_owned());
    ChangeItem { group, data_id, base: item.base, md5 }
}

/// Hashes everything that a config change writes, except for times, authors and comments.
pub fn change_digest(batch: &[u8], plan: &Option<Plan>) -> Digest {
    let mut writer = Writer::default();
    write_extended(plan, &mut writer);
    writer.text(decode_batch(batch).map_or("", |batch| batch.source));
    for item in items(batch) {
        summarize_item(item).write(&mut writer);
        if let ItemOperation::Publish(publish) = item.operation {
            Details { source_user: "", source_ip: "", ..publish.details }.write(&mut writer);
            writer.raw(&Sha256::digest(publish.content));
        }
    }
    Sha256::digest(writer.finish()).into()
}

/// The digest of a draft that needs a check, so that its approvals cover that.
pub fn digest_with_check(digest: &Digest) -> Digest {
    Sha256::new_with_prefix(digest).chain_update("check").finalize().into()
}

pub(super) fn revert_digest(digest: &Digest) -> Digest {
    Sha256::digest(digest).into()
}

/// Builds the batch that undoes `batch`. `bases` has the config that each item replaces.
pub(super) fn undo_batch(batch: &Batch<'_>, bases: &[Option<&Variant>]) -> Bytes {
    let mut builder = BatchBuilder::default();
    for (item, base) in batch.items().zip(bases) {
        let (at_ms, limits, name, md5) = match item.operation {
            ItemOperation::Publish(it) => (it.at_ms, it.limits, it.name, Some(it.md5)),
            ItemOperation::Remove(it) => (it.at_ms, it.limits, it.name, None),
            ItemOperation::Keep { .. } => continue,
        };
        let command = match base {
            Some(base) => Command::Publish(Publish {
                at_ms,
                limits,
                name,
                gray: None,
                cas_md5: "",
                md5: base.md5,
                details: base.details(),
                content: &base.content(),
                comment: "",
                is_author_verified: false,
            })
            .encode(),
            None => {
                let (gray, source_user, source_ip) = ("", "", "");
                Command::Remove(Remove { at_ms, limits, name, gray, source_user, source_ip })
                    .encode()
            }
        };
        builder.add_write(md5, &command);
    }
    // Copy the buffer to drop its spare capacity.
    Bytes::copy_from_slice(&builder.finish(batch.namespace, "", None))
}

/// Copies into a draft the config attributes that others edited after it was saved, except those
/// that the draft itself changes. `bases` has the current config for each item.
pub(super) fn merge_attributes(stored: &mut StoredChange, bases: &[Option<&Variant>]) {
    let Some(batch) = decode_batch(&stored.batch) else { return };
    let mut builder = BatchBuilder::default();
    for ((item, original), current) in batch.items().zip(items(&stored.undo)).zip(bases) {
        let Some(mut command) = item.command() else { continue };
        if let (Command::Publish(draft), ItemOperation::Publish(original), Some(current)) =
            (&mut command, original.operation, current)
        {
            draft.details = draft.details.three_way_merge(original.details, current.details());
        }
        builder.add_write(item.base, &command.encode());
    }
    let merged = builder.finish(batch.namespace, batch.source, None);
    stored.undo = undo_batch(&batch, bases);
    stored.batch = Bytes::copy_from_slice(&merged);
}

/// Builds the batch that publishes a config change at `at_ms`, in the name of its author.
pub fn batch_to_publish(stored: &StoredChange, at_ms: u64) -> Bytes {
    build_batch(stored, at_ms, &|limits| limits)
}

/// Like [`batch_to_publish`], but without the history's size limit. That of a draft or a completed
/// change may be weeks old; the leader trims the history to the current one instead.
pub(super) fn batch_to_apply(stored: &StoredChange, at_ms: u64, history: &History) -> Bytes {
    build_batch(stored, at_ms, &|limits| history.without_size_limit(limits))
}

fn build_batch(stored: &StoredChange, at_ms: u64, adjust: &dyn Fn(Limits) -> Limits) -> Bytes {
    let (change, mut builder) = (&stored.change, BatchBuilder::default());
    let (source_user, source_ip) = (&*change.author, &*change.author_ip);
    for item in items(&stored.batch) {
        let command = match item.operation {
            ItemOperation::Publish(publish) => {
                let comment = match (publish.comment, &*change.comment) {
                    ("", "") => format!("change {}", change.id),
                    ("", comment) | (comment, _) => format!("change {}: {comment}", change.id),
                };
                let details = Details { source_user, source_ip, ..publish.details };
                let limits = adjust(publish.limits);
                Command::Publish(Publish { at_ms, limits, details, comment: &comment, ..publish })
                    .encode()
            }
            ItemOperation::Remove(remove) => {
                let limits = adjust(remove.limits);
                Command::Remove(Remove { at_ms, limits, source_user, source_ip, ..remove }).encode()
            }
            ItemOperation::Keep { .. } => continue,
        };
        builder.add_write(item.base, &command);
    }
    builder.finish(&change.namespace, decode_batch(&stored.batch).map_or("", |it| it.source), None)
}
