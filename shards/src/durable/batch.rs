//! The atomic batch: publishes and deletions of formal (non-gray) configs in one namespace, each
//! conditional on the config's expected current MD5, called its base. All are applied, or none.
//!
//! An item embeds the command of a single write, so batches and single writes produce history,
//! audit records and webhook events through the same code.

use crate::codec::{DecodeError, Reader, Writer};
use crate::config::capacity::Capacities;
use crate::config::md5::Md5;
use crate::durable::answer::CommandReply;
use crate::durable::applies::ApplyLogEntry;
use crate::durable::capacity::{self, ConfigCounts};
use crate::durable::command::{self, Command, Publish, Remove};
use crate::key::ConfigName;
use bytes::Bytes;
use nacre_proto::code::Code;
use std::collections::BTreeSet;

const CONFLICTS_LISTED_MAX: usize = 3;

/// The first byte of an encoded [`ItemOperation`].
const WRITE: u8 = 1;
const KEEP: u8 = 2;
const CLAIM: u8 = 3;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Batch<'a> {
    pub namespace: &'a str,
    /// The named writer whose [baselines](super::baseline) the batch updates; empty if none.
    pub source: &'a str,
    /// The entry that the batch adds to the source's [apply log](super::applies).
    pub apply: Option<ApplyLogEntry<&'a str>>,
    /// Encoded items, which [`Batch::read`] has validated.
    items: &'a [u8],
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BatchEntry<'a> {
    /// The MD5 that the formal (non-gray) config must have; `None` if the config must not exist.
    pub base: Option<Md5>,
    pub operation: ItemOperation<'a>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[allow(clippy::large_enum_variant, reason = "it lives on the stack, and is stored encoded")]
pub enum ItemOperation<'a> {
    Publish(Publish<'a>),
    Remove(Remove<'a>),
    /// Leaves the config unchanged, and records its base MD5 as the baseline of the batch's source.
    /// If `claims` is set, that source also becomes the config's owner.
    Keep {
        name: ConfigName<'a>,
        claims: bool,
    },
}

impl<'a> BatchEntry<'a> {
    pub fn name(&self) -> ConfigName<'a> {
        match self.operation {
            ItemOperation::Publish(Publish { name, .. })
            | ItemOperation::Remove(Remove { name, .. })
            | ItemOperation::Keep { name, .. } => name,
        }
    }

    /// The equivalent single write; `None` if the item does not change its config.
    pub fn command(&self) -> Option<Command<'a>> {
        match self.operation {
            ItemOperation::Publish(publish) => Some(Command::Publish(publish)),
            ItemOperation::Remove(remove) => self.base.map(|_| Command::Remove(remove)),
            ItemOperation::Keep { .. } => None,
        }
    }

    fn read(reader: &mut Reader<'a>) -> Result<Self, DecodeError> {
        let base = match reader.u8()? {
            0 => None,
            1 => Some(Md5(reader.array()?)),
            _ => return Err("an invalid flag for the base of a batch item"),
        };
        let operation = match reader.u8()? {
            WRITE => match Command::decode_unnested(reader.bytes()?)? {
                Command::Publish(it) if it.gray.is_none() && it.cas_md5.is_empty() => {
                    ItemOperation::Publish(it)
                }
                Command::Remove(it) if it.gray.is_empty() => ItemOperation::Remove(it),
                _ => return Err("a batch item is not a write of a formal config"),
            },
            kind @ (KEEP | CLAIM) => ItemOperation::Keep {
                name: command::read_config_name(reader)?,
                claims: kind == CLAIM,
            },
            _ => return Err("unknown type of batch item"),
        };
        Ok(Self { base, operation })
    }
}

impl<'a> Batch<'a> {
    pub fn items(&self) -> impl Iterator<Item = BatchEntry<'a>> + use<'a> {
        let mut reader = Reader::new(self.items);
        std::iter::from_fn(move || BatchEntry::read(&mut reader).ok())
    }

    /// The single writes that make up the batch. Each increments the revision by one.
    pub fn commands(&self) -> impl Iterator<Item = Command<'a>> + use<'a> {
        self.items().filter_map(|item| item.command())
    }

    pub(super) fn net_config_count_change(&self) -> isize {
        let change = |item: BatchEntry<'_>| match (item.operation, item.base) {
            (ItemOperation::Publish(_), None) => 1,
            (ItemOperation::Remove(_), Some(_)) => -1,
            _ => 0,
        };
        self.items().map(change).sum()
    }

    /// Checks that each config still has its item's base MD5. `current` looks up a config's MD5.
    pub(super) fn check_base_md5s(
        &self,
        current: &dyn Fn(ConfigName<'_>) -> Option<Md5>,
    ) -> Result<(), CommandReply> {
        let label = |name: ConfigName<'_>| format!("{}/{}", name.group, name.data_id);
        let (mut names, mut conflicts) = (BTreeSet::new(), Vec::new());
        for item in self.items() {
            if !names.insert(item.name()) {
                let text = format!("{} occurs twice in the batch", label(item.name()));
                return Err(CommandReply::rejected(Code::ParameterValidateError, text));
            }
            if current(item.name()) != item.base {
                conflicts.push(item.name());
            }
        }
        if !conflicts.is_empty() {
            let listed = conflicts.iter().take(CONFLICTS_LISTED_MAX).map(|name| label(*name));
            let text = format!(
                "nothing was changed: the base differs for {} of {} configs: {}",
                conflicts.len(),
                names.len(),
                listed.collect::<Vec<_>>().join(", ")
            );
            return Err(CommandReply::rejected(Code::ResourceConflict, text));
        }
        Ok(())
    }

    /// Checks Nacos' capacity limits as they would stand after the batch adds `added` configs to
    /// `counts`. Check the base MD5s first, because they determine which configs are new.
    pub(super) fn check_capacity(
        &self,
        capacities: &Capacities,
        counts: ConfigCounts,
        added: isize,
    ) -> Result<(), CommandReply> {
        // Check each new config against the quota as if the batch's other configs already existed.
        let others = ConfigCounts {
            total: counts.total.saturating_add_signed(added - 1),
            in_namespace: counts.in_namespace.saturating_add_signed(added - 1),
        };
        for item in self.items() {
            let ItemOperation::Publish(publish) = &item.operation else { continue };
            capacity::check_quotas(capacities, publish, item.base.is_none().then_some(others))?;
        }
        Ok(())
    }

    pub(super) fn write(&self, writer: &mut Writer) {
        writer.text(self.namespace);
        writer.text(self.source);
        writer.bytes(self.items);
        self.apply.inspect(|apply| apply.write(writer));
    }

    pub(super) fn read(reader: &mut Reader<'a>) -> Result<Self, DecodeError> {
        let (namespace, source, items) = (reader.text()?, reader.text()?, reader.bytes()?);
        let apply = (!reader.rest().is_empty()).then(|| ApplyLogEntry::read(reader)).transpose()?;
        let mut reader = Reader::new(items);
        while !reader.rest().is_empty() {
            if BatchEntry::read(&mut reader)?.name().namespace != namespace {
                return Err("a batch item belongs to another namespace");
            }
        }
        Ok(Self { namespace, source, apply, items })
    }
}

#[derive(Debug, Default)]
pub struct BatchBuilder(Writer);

impl BatchBuilder {
    pub fn add_write(&mut self, base: Option<Md5>, command: &[u8]) {
        self.write_item_header(base, WRITE);
        self.0.bytes(command);
    }

    pub fn add_unchanged(&mut self, base: Option<Md5>, name: ConfigName<'_>, claims: bool) {
        self.write_item_header(base, if claims { CLAIM } else { KEEP });
        command::write_config_name(name, &mut self.0);
    }

    fn write_item_header(&mut self, base: Option<Md5>, kind: u8) {
        self.0.u8(base.is_some().into());
        self.0.raw(base.as_ref().map_or(&[], |md5| &md5.0));
        self.0.u8(kind);
    }

    pub fn finish(
        self,
        namespace: &str,
        source: &str,
        apply: Option<ApplyLogEntry<&str>>,
    ) -> Bytes {
        Command::Batch(Batch { namespace, source, apply, items: &self.0.finish() }).encode()
    }
}

#[cfg(test)]
mod tests;
