//! The replicated state of resource sharing between namespaces: exports, and links to them.
//! It includes the sites and mirrors, whose commands are in [`sites`].

#[cfg(any(test, feature = "sim"))]
pub mod examples;
pub(super) mod guard;

use crate::codec::fields::{Encodable, write_extended};
use crate::codec::{DecodeError, Writer};
use crate::config::sharing::record::{Edit, EditRequest, Header, Side, decode};
use crate::config::sharing::rules::{ByNamespace, RuleSet};
use crate::durable::answer::CommandReply;
use crate::durable::command::{Command, opcode};
use crate::durable::kind::{self, ApplyContext, ResourceKind, StateScope};
use crate::durable::{Table, record, sites};
use bytes::Bytes;
use std::sync::Arc;

pub fn edit_command(if_revision: Option<u64>, edit: Edit) -> Bytes {
    let mut writer = Writer::default();
    write_extended(&EditRequest { if_revision, edit }, &mut writer);
    Command::Sharing { request: &writer.finish() }.encode()
}

#[derive(Debug, Default)]
pub(super) struct SharingState {
    pub rules: RuleSet,
    is_dirty: bool,
}

fn replace_record<T: Clone>(
    all: &mut ByNamespace<T>,
    edit: &Edit,
    new: Option<&T>,
    header: fn(&T) -> &Header,
) {
    let (_, namespace, name) = edit.target_record();
    let list = all.entry(namespace.to_owned()).or_default();
    list.retain(|other| header(other).name != name);
    list.extend(new.cloned().map(Arc::new));
    list.sort_by(|a, b| header(a).name.cmp(&header(b).name));
    if list.is_empty() {
        all.remove(namespace);
    }
}

impl SharingState {
    fn apply_edit(&mut self, edit: &Edit) {
        let RuleSet { exports, sharing_links: links, .. } = &mut self.rules;
        match edit {
            Edit::PutExport { export } => {
                replace_record(exports, edit, Some(export), |it| &it.header)
            }
            Edit::PutLink { link } => replace_record(links, edit, Some(link), |it| &it.header),
            Edit::Delete { side: Side::Export, .. } => {
                replace_record(exports, edit, None, |it| &it.header)
            }
            Edit::Delete { side: Side::Link, .. } => {
                replace_record(links, edit, None, |it| &it.header)
            }
            // `apply` has replaced it with the resulting export.
            Edit::ChangeConsumers { .. } => {}
        }
        self.is_dirty = true;
    }
}

impl ResourceKind for SharingState {
    const TABLES: &[Table] = &[Table::Sharing, Table::Site];
    const OPCODES: &[u8] = &[opcode::SHARING, opcode::SITE];
    const IN_DATABASE: bool = false;

    /// Applies a command that the caller has validated with [`guard::SharingValidator::check`].
    fn apply(&mut self, command: &Command<'_>, cx: &mut ApplyContext) -> CommandReply {
        if let Command::Site { edit } = command {
            self.is_dirty = true;
            return sites::apply(&mut self.rules, edit, cx);
        }

        let Command::Sharing { request } = command else { return kind::unhandled_reply() };
        let Ok(EditRequest { mut edit, .. }) = decode(request) else {
            return kind::unhandled_reply();
        };
        if let Edit::ChangeConsumers { change } = &edit
            && let Some(old) = self.rules.export(&change.namespace, &change.name)
        {
            edit = Edit::PutExport { export: old.with_consumer_change(change) };
        }
        cx.revision += 1;
        match &mut edit {
            Edit::PutExport { export } => export.header.revision = cx.revision,
            Edit::PutLink { link } => link.header.revision = cx.revision,
            Edit::Delete { .. } | Edit::ChangeConsumers { .. } => {}
        }
        let ((side, namespace, name), mut key) = (edit.target_record(), Writer::default());
        side.write(&mut key);
        key.text(namespace);
        key.text(name);
        cx.records.push(if matches!(edit, Edit::Delete { .. }) {
            record::delete_record(Table::Sharing, key.finish().into())
        } else {
            let mut value = record::value_writer(request.len());
            write_extended(&edit, &mut value);
            record::put(Table::Sharing, key.finish().into(), value)
        });
        self.apply_edit(&edit);
        cx.done_reply()
    }

    fn load(
        &mut self,
        table: Table,
        _: &[u8],
        value: &[u8],
        _: &mut ApplyContext,
    ) -> Result<(), DecodeError> {
        if table == Table::Site {
            self.is_dirty = true;
            return sites::load(&mut self.rules, value);
        }

        self.apply_edit(&decode(record::open_value(value)?.rest())?);
        Ok(())
    }

    fn clear(&mut self) {
        let old = std::mem::take(&mut self.rules);
        self.is_dirty |=
            !old.exports.is_empty() || !old.sharing_links.is_empty() || !old.sites.sites.is_empty();
    }

    /// Publishes the sharing rules to readers, unless an external database holds the namespaces.
    fn swap_tables(&mut self, cx: &mut ApplyContext) {
        if std::mem::take(&mut self.is_dirty) && cx.scope == StateScope::All {
            let rules = Arc::new(self.rules.with_next_epoch(&cx.tables.sharing().rules()));
            cx.tables.sharing().update(|sharing| sharing.rules = rules.clone());
        }
    }

    #[cfg(any(test, feature = "sim"))]
    fn examples() -> Vec<Bytes> {
        let site = sites::edit_command(&sites::examples::put_site("s"));
        examples::edits().into_iter().map(|edit| edit_command(None, edit)).chain([site]).collect()
    }

    #[cfg(any(test, feature = "sim"))]
    fn dump(&self, tables: &crate::config::table::Tables) -> String {
        let (rules, namespace) = (tables.sharing().rules(), crate::key::PUBLIC);
        format!("{:?}", (rules.exports_of(namespace), rules.links_of(namespace), &rules.sites))
    }
}

#[cfg(test)]
mod tests;
