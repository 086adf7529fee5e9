//! Namespaces (`cluster.md` 9). `public` always exists and is not stored.

use crate::codec::DecodeError;
use crate::durable::answer::CommandReply;
use crate::durable::command::{Command, NamespaceDraft, opcode};
use crate::durable::kind::{self, ApplyContext, ResourceKind};
use crate::durable::{Table, record};
use crate::key::PUBLIC;
use bytes::Bytes;
use nacre_proto::code::Code;
use std::collections::BTreeMap;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Namespace {
    pub name: Box<str>,
    pub description: Box<str>,
    /// The creation time in Unix milliseconds.
    pub created_ms: u64,
    pub modified_ms: u64,
}

impl Namespace {
    /// Also returns the id.
    pub(super) fn read_record<'a>(
        key: &'a [u8],
        value: &[u8],
    ) -> Result<(&'a str, Self), DecodeError> {
        let id = std::str::from_utf8(key).map_err(|_| "an id that is not UTF-8")?;
        let mut reader = record::open_value(value)?;
        let namespace = Self {
            name: reader.text()?.into(),
            description: reader.text()?.into(),
            created_ms: reader.u64()?,
            modified_ms: reader.u64()?,
        };
        reader.finish()?;
        Ok((id, namespace))
    }
}

/// All namespaces except `public`, by id.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Namespaces(BTreeMap<Box<str>, Namespace>);

impl Namespaces {
    pub fn get(&self, id: &str) -> Option<&Namespace> {
        self.0.get(id)
    }

    pub fn iter(&self) -> impl Iterator<Item = (&str, &Namespace)> {
        self.0.iter().map(|(id, namespace)| (&**id, namespace))
    }

    pub fn len(&self) -> usize {
        self.0.len()
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn set(&mut self, id: Box<str>, namespace: Option<Namespace>) {
        match namespace {
            Some(namespace) => _ = self.0.insert(id, namespace),
            None => _ = self.0.remove(&id),
        }
    }

    fn create(&mut self, draft: &NamespaceDraft<'_>, cx: &mut ApplyContext) -> CommandReply {
        if draft.id == PUBLIC || self.get(draft.id).is_some() {
            let text = format!("namespaceId [{}] already exist.", draft.id);
            return CommandReply::rejected(Code::NamespaceAlreadyExist, text);
        }
        self.put(draft, draft.at_ms, cx)
    }

    fn update(&mut self, draft: &NamespaceDraft<'_>, cx: &mut ApplyContext) -> CommandReply {
        let Some(existing) = self.get(draft.id) else {
            let text = format!("namespaceId [{}] not exist.", draft.id);
            return CommandReply::rejected(Code::NamespaceNotExist, text);
        };
        let created_ms = existing.created_ms;
        self.put(draft, created_ms, cx)
    }

    fn put(
        &mut self,
        draft: &NamespaceDraft<'_>,
        created_ms: u64,
        cx: &mut ApplyContext,
    ) -> CommandReply {
        cx.revision += 1;
        let mut writer = record::value_writer(draft.name.len() + draft.description.len() + 24);
        writer.text(draft.name);
        writer.text(draft.description);
        writer.u64(created_ms);
        writer.u64(draft.at_ms);
        let key = Bytes::copy_from_slice(draft.id.as_bytes());
        cx.records.push(record::put(Table::Namespace, key, writer));
        let namespace = Namespace {
            name: draft.name.into(),
            description: draft.description.into(),
            created_ms,
            modified_ms: draft.at_ms,
        };
        self.0.insert(draft.id.into(), namespace);
        cx.done_reply()
    }

    /// Deletes only the namespace's own record. Succeeds if it does not exist.
    fn delete(&mut self, id: &str, cx: &mut ApplyContext) -> CommandReply {
        if self.0.remove(id).is_some() {
            cx.revision += 1;
            let key = Bytes::copy_from_slice(id.as_bytes());
            cx.records.push(record::delete_record(Table::Namespace, key));
        }
        cx.done_reply()
    }
}

impl ResourceKind for Namespaces {
    const TABLES: &[Table] = &[Table::Namespace];
    const OPCODES: &[u8] =
        &[opcode::CREATE_NAMESPACE, opcode::UPDATE_NAMESPACE, opcode::DELETE_NAMESPACE];
    const IN_DATABASE: bool = true;

    fn apply(&mut self, command: &Command<'_>, cx: &mut ApplyContext) -> CommandReply {
        match command {
            Command::CreateNamespace(draft) => self.create(draft, cx),
            Command::UpdateNamespace(draft) => self.update(draft, cx),
            Command::DeleteNamespace { id } => self.delete(id, cx),
            _ => kind::unhandled_reply(),
        }
    }

    fn load(
        &mut self,
        _: Table,
        key: &[u8],
        value: &[u8],
        _: &mut ApplyContext,
    ) -> Result<(), DecodeError> {
        let (id, namespace) = Namespace::read_record(key, value)?;
        self.0.insert(id.into(), namespace);
        Ok(())
    }

    fn clear(&mut self) {
        self.0.clear();
    }

    /// Does nothing, because other cores read namespaces by querying the Raft core.
    fn swap_tables(&mut self, _: &mut ApplyContext) {}

    #[cfg(any(test, feature = "sim"))]
    fn examples() -> Vec<Bytes> {
        let draft = |at_ms, id, name| NamespaceDraft { at_ms, id, name, description: "example" };
        vec![
            Command::CreateNamespace(draft(1, "dev", "first")).encode(),
            Command::UpdateNamespace(draft(2, "dev", "second")).encode(),
            Command::CreateNamespace(draft(3, "deleted", "deleted")).encode(),
            Command::DeleteNamespace { id: "deleted" }.encode(),
        ]
    }

    #[cfg(any(test, feature = "sim"))]
    fn dump(&self, _: &crate::config::table::Tables) -> String {
        format!("{self:?}")
    }
}
