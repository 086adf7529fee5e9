//! The recent `config apply` runs of each source (a directory of config files). A client reads them
//! to detect that its files are older than those last applied. The store does not interpret them.

use crate::budget::usage::Amount;
use crate::codec::{DecodeError, Reader, Writer};
use crate::config::md5::Md5;
use crate::durable::footprint::OBJECT_BYTES;
use std::collections::BTreeMap;
use std::sync::Arc;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ApplyLogEntry<Text> {
    /// The run's sequence number. In a proposal: the latest number that the client read, or 0.
    pub number: u64,
    /// The config group that the apply was limited to; empty for all groups.
    pub group: Text,
    /// A digest of the names and contents of the applied files.
    pub digest: Md5,
    /// The version-control commit of the files; empty if unknown.
    pub revision: Text,
}

impl<'a> ApplyLogEntry<&'a str> {
    pub(super) fn read(reader: &mut Reader<'a>) -> Result<Self, DecodeError> {
        let (number, group) = (reader.u64()?, reader.text()?);
        Ok(Self { number, group, digest: Md5(reader.array()?), revision: reader.text()? })
    }

    pub(super) fn to_stored(self) -> ApplyLogEntry<String> {
        let Self { number, group, digest, revision } = self;
        ApplyLogEntry { number, group: group.to_owned(), digest, revision: revision.to_owned() }
    }
}

impl<Text: AsRef<str>> ApplyLogEntry<Text> {
    /// Whether this `config apply` run may cover the same configs as a run limited to `group`.
    pub fn overlaps(&self, group: &str) -> bool {
        group.is_empty() || ["", group].contains(&self.group.as_ref())
    }

    pub(super) fn write(&self, writer: &mut Writer) {
        writer.u64(self.number);
        writer.text(self.group.as_ref());
        writer.raw(&self.digest.0);
        writer.text(self.revision.as_ref());
    }

    /// The amount counted against the memory budget and the storage quota.
    pub(super) fn footprint(&self, source: &str) -> Amount {
        let texts = [source, self.group.as_ref(), self.revision.as_ref()];
        Amount::stored(OBJECT_BYTES + texts.map(str::len).iter().sum::<usize>())
    }
}

/// The `config apply` logs of one namespace by source, each oldest first.
pub type NamespaceApplies = BTreeMap<Box<str>, Arc<[ApplyLogEntry<String>]>>;
