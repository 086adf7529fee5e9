//! The commands on sites and mirrors. Their state is part of the sharing rules.
//!
//! A mirror owns its namespace: the same command creates both, and deletes both with the copied
//! configs.

#[cfg(any(test, feature = "sim"))]
pub mod examples;
mod guard;

use crate::codec::fields::write_extended;
use crate::codec::{DecodeError, Writer};
use crate::config::rules::Limits;
use crate::config::sharing::record::decode;
use crate::config::sharing::rules::RuleSet;
use crate::config::sharing::sites::{MIRROR_SOURCE, SiteEdit};
use crate::durable::answer::CommandReply;
use crate::durable::batch::BatchBuilder;
use crate::durable::command::{Command, NamespaceDraft, Remove};
use crate::durable::configs::Configs;
use crate::durable::kind::{self, ApplyContext};
use crate::durable::{Table, record};
use bytes::Bytes;
use std::sync::Arc;

/// The first byte of a record's key.
const SITE_KEY: u8 = 1;
const MIRROR_KEY: u8 = 2;

/// Encodes an edit. A put succeeds only if its `revision` is that of the stored record, or 0 if
/// there is none.
pub fn edit_command(edit: &SiteEdit) -> Bytes {
    let mut writer = Writer::default();
    write_extended(edit, &mut writer);
    Command::Site { edit: &writer.finish() }.encode()
}

/// Applies an edit that the guard has accepted.
pub(super) fn apply(rules: &mut RuleSet, encoded: &[u8], cx: &mut ApplyContext) -> CommandReply {
    let Ok(mut edit) = decode::<SiteEdit>(encoded) else { return kind::unhandled_reply() };

    cx.revision += 1;
    match &mut edit {
        SiteEdit::PutSite { site } => site.revision = cx.revision,
        SiteEdit::PutMirror { mirror } => mirror.revision = cx.revision,
        SiteEdit::DeleteSite { .. } | SiteEdit::DeleteMirror { .. } => {}
    }

    let (prefix, name, is_put) = match &edit {
        SiteEdit::PutSite { site } => (SITE_KEY, &site.name, true),
        SiteEdit::DeleteSite { name } => (SITE_KEY, name, false),
        SiteEdit::PutMirror { mirror } => (MIRROR_KEY, &mirror.namespace, true),
        SiteEdit::DeleteMirror { namespace, .. } => (MIRROR_KEY, namespace, false),
    };
    let key = Bytes::from([&[prefix], name.as_bytes()].concat());
    cx.records.push(if is_put {
        let mut value = record::value_writer(encoded.len());
        write_extended(&edit, &mut value);
        record::put(Table::Site, key, value)
    } else {
        record::delete_record(Table::Site, key)
    });

    update_rules(rules, edit);
    cx.done_reply()
}

pub(super) fn load(rules: &mut RuleSet, value: &[u8]) -> Result<(), DecodeError> {
    update_rules(rules, decode(record::open_value(value)?.rest())?);
    Ok(())
}

fn update_rules(rules: &mut RuleSet, edit: SiteEdit) {
    let all = Arc::make_mut(&mut rules.sites);
    match edit {
        SiteEdit::PutSite { site } => _ = all.sites.insert(site.name.clone(), Arc::new(site)),
        SiteEdit::DeleteSite { name } => _ = all.sites.remove(&name),
        SiteEdit::PutMirror { mirror } => {
            let exports: Vec<_> = mirror.exports().into_iter().map(Arc::new).collect();
            match exports.is_empty() {
                true => _ = rules.exports.remove(&mirror.namespace),
                false => _ = rules.exports.insert(mirror.namespace.clone(), exports),
            }
            all.mirrors.insert(mirror.namespace.clone(), Arc::new(mirror));
        }
        SiteEdit::DeleteMirror { namespace, .. } => {
            rules.exports.remove(&namespace);
            all.mirrors.remove(&namespace);
        }
    }
}

/// The commands on a mirror's namespace and configs that an accepted edit implies.
pub(super) fn implied_commands(rules: &RuleSet, configs: &Configs, encoded: &[u8]) -> Vec<Bytes> {
    match decode(encoded) {
        Ok(SiteEdit::PutMirror { mirror }) if rules.mirror(&mirror.namespace).is_none() => {
            let id = &mirror.namespace;
            let description = &mirror.description();
            let draft = NamespaceDraft { at_ms: mirror.modified_ms, id, name: id, description };
            vec![Command::CreateNamespace(draft).encode()]
        }
        Ok(SiteEdit::DeleteMirror { namespace, user, at_ms }) => vec![
            remove_all_configs(configs, &namespace, &user, at_ms),
            Command::DeleteNamespace { id: &namespace }.encode(),
        ],
        _ => Vec::new(),
    }
}

/// The copies are removed without history, because the origin has it.
fn remove_all_configs(configs: &Configs, namespace: &str, user: &str, at_ms: u64) -> Bytes {
    let limits = Limits {
        grays_max: 0,
        history_entries_max: Limits::NO_HISTORY,
        history_bytes_max: u64::MAX,
        quotas: None,
    };

    let mut batch = BatchBuilder::default();
    for entry in configs.entries.iter().filter(|it| it.key.name().namespace == namespace) {
        let name = entry.key.name();
        let remove = Remove { at_ms, limits, name, gray: "", source_user: user, source_ip: "" };
        batch.add_write(entry.formal.as_ref().map(|it| it.md5), &Command::Remove(remove).encode());
    }
    batch.finish(namespace, MIRROR_SOURCE, None)
}

#[cfg(test)]
mod tests;
