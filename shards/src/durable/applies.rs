//! The log of each source's recent applies, from which a client tells that its files are older than
//! those that were applied. The store does not interpret the entries.

use crate::budget::usage::Amount;
use crate::codec::{DecodeError, Reader, Writer};
use crate::config::md5::Md5;
use crate::durable::answer::Answer;
use crate::durable::footprint::OBJECT_BYTES;
use crate::durable::kind::Context;
use crate::durable::{Table, record};
use crate::key::ConfigName;
use crate::limits::APPLIES_PER_SOURCE_MAX;
use nacre_proto::code::Code;
use std::collections::BTreeMap;
use std::sync::Arc;

/// One apply of a directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Apply<Text> {
    /// Increases along a log. In a batch: that of the last entry that the client has seen, or 0.
    pub number: u64,
    /// The only group that was applied. Empty: all.
    pub group: Text,
    /// Identifies the names and contents of the files.
    pub digest: Md5,
    /// Identifies the commit. Empty: unknown.
    pub revision: Text,
}

impl<'a> Apply<&'a str> {
    pub(super) fn read(reader: &mut Reader<'a>) -> Result<Self, DecodeError> {
        let (number, group) = (reader.u64()?, reader.text()?);
        Ok(Self { number, group, digest: Md5(reader.array()?), revision: reader.text()? })
    }

    fn to_stored(self) -> Apply<String> {
        let Self { number, group, digest, revision } = self;
        Apply { number, group: group.to_owned(), digest, revision: revision.to_owned() }
    }
}

impl<Text: AsRef<str>> Apply<Text> {
    /// Whether it may have configs in common with an apply of `group`.
    pub fn overlaps(&self, group: &str) -> bool {
        group.is_empty() || ["", group].contains(&self.group.as_ref())
    }

    pub(super) fn write(&self, writer: &mut Writer) {
        writer.u64(self.number);
        writer.text(self.group.as_ref());
        writer.raw(&self.digest.0);
        writer.text(self.revision.as_ref());
    }

    /// What it counts against the memory budget and the storage quota.
    pub(super) fn footprint(&self, source: &str) -> Amount {
        let texts = [source, self.group.as_ref(), self.revision.as_ref()];
        Amount::stored(OBJECT_BYTES + texts.map(str::len).iter().sum::<usize>())
    }
}

/// The logs of one namespace by source, each oldest first.
pub type NamespaceApplies = BTreeMap<Box<str>, Arc<[Apply<String>]>>;

/// By namespace. Queries share a namespace's map, which is copied if it changes meanwhile.
#[derive(Debug, Default)]
pub(super) struct Applies(BTreeMap<Box<str>, Arc<NamespaceApplies>>);

impl Applies {
    pub fn in_namespace(&self, namespace: &str) -> Arc<NamespaceApplies> {
        self.0.get(namespace).cloned().unwrap_or_default()
    }

    fn log(&self, namespace: &str, source: &str) -> &[Apply<String>] {
        self.0.get(namespace).and_then(|all| all.get(source)).map_or(&[], |log| log)
    }

    /// Rejects an apply if the source has applied other files since the client read the log.
    pub fn check(&self, namespace: &str, source: &str, new: Apply<&str>) -> Result<(), Answer> {
        let unseen = self.log(namespace, source).iter().filter(|it| it.number > new.number);
        if unseen.filter(|it| it.overlaps(new.group)).all(|it| it.digest == new.digest) {
            return Ok(());
        }
        let text = "nothing was changed: the same source has applied other files meanwhile";
        Err(Answer::refused(Code::ResourceConflict, text))
    }

    pub fn record(&mut self, namespace: &str, source: &str, new: Apply<&str>, cx: &mut Context) {
        let old = self.log(namespace, source);
        let number = old.last().map_or(1, |last| last.number + 1);
        let mut log = old[(old.len() + 1).saturating_sub(APPLIES_PER_SOURCE_MAX)..].to_vec();
        log.push(Apply { number, ..new }.to_stored());
        let mut writer = record::value(128 * log.len());
        log.iter().for_each(|apply| apply.write(&mut writer));
        let key = record::config_key(ConfigName { data_id: "", group: source, namespace });
        cx.records.push(record::there(Table::Baseline, key, writer));
        self.store(namespace, source, log, cx);
    }

    /// Whether a key of [`Table::Baseline`] is that of a log: it has no data ID.
    pub fn owns(key: &[u8]) -> bool {
        Reader::new(key).text() == Ok("")
    }

    pub fn load(&mut self, key: &[u8], value: &[u8], cx: &mut Context) -> Result<(), DecodeError> {
        let mut key = Reader::new(key);
        let (_, source, namespace) = (key.text()?, key.text()?, key.text()?);
        let (mut reader, mut log) = (record::read_value(value)?, Vec::new());
        while !reader.rest().is_empty() {
            log.push(Apply::read(&mut reader)?.to_stored());
        }
        self.store(namespace, source, log, cx);
        Ok(())
    }

    fn store(&mut self, namespace: &str, source: &str, log: Vec<Apply<String>>, cx: &mut Context) {
        let amount = |log: &[Apply<String>]| log.iter().map(|it| it.footprint(source)).sum();
        let [new, old]: [Amount; 2] = [amount(&log), amount(self.log(namespace, source))];
        if cx.part.includes::<super::configs::Configs>() {
            cx.ledger.add(namespace, new - old);
        }
        Arc::make_mut(self.0.entry(namespace.into()).or_default())
            .insert(source.into(), log.into());
    }
}
