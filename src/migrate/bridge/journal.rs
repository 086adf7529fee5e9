//! An append-only JSON Lines file of the bridge's baselines. The last record of each item wins.

use crate::item::Item;
use crate::state::{StateDirectory, StateError};
use nacre_reconcile::instance::LastRegistrations;
use nacre_reconcile::{Baseline, ClusterId, Observation, Replica, Version};
use nacre_shards::config::md5::Md5;
use serde::{Deserialize, Serialize};
use std::collections::HashMap;
use std::{fs, io};

const FILE: &str = "baseline.v1.jsonl";

/// The file is compacted when it holds more than two records per item plus this many.
const SUPERSEDED_MAX: usize = 1_024;

/// Identifies the value of an item. Serialized as `CONTENT` or `CONTENT+ATTRIBUTES`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct Digest {
    /// The MD5 of a config's stored content, or of a persistent instance's listed values.
    pub content: Md5,
    /// The MD5 of a config's attributes, or of an instance's manually set health; `None` if unset.
    pub attributes: Option<Md5>,
}

impl From<Md5> for Digest {
    fn from(content: Md5) -> Self {
        Self { content, attributes: None }
    }
}

impl From<Digest> for String {
    fn from(digest: Digest) -> Self {
        let parts = std::iter::once(digest.content).chain(digest.attributes);
        parts.map(Md5::to_hex).collect::<Vec<_>>().join("+")
    }
}

impl TryFrom<String> for Digest {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        let parse = |hex| Md5::parse(hex).ok_or("invalid digest");
        match text.split_once('+') {
            None => parse(&text).map(Self::from),
            Some((content, attributes)) => {
                Ok(Self { content: parse(content)?, attributes: Some(parse(attributes)?) })
            }
        }
    }
}

/// A journal entry: the state of one item when the two servers were last in sync.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// The cluster ID of the server being migrated from, if that server is also nacre.
    pub old_cluster: Option<ClusterId>,
    pub baseline: Baseline<Digest>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub registrations: LastRegistrations,
}

fn is_default(registrations: &LastRegistrations) -> bool {
    *registrations == LastRegistrations::default()
}

/// Adds the attribute digest to a baseline from an earlier release, which recorded none. The digest
/// is taken from whichever server is still at the revision that the baseline recorded.
pub fn backfill_attributes(
    baseline: &Baseline<Digest>,
    observed: &Observation<Digest>,
) -> Baseline<Digest> {
    let unchanged = |side| {
        let Version { digest, revision } = *observed.version(side);
        let is_recorded = |it: &Digest| baseline.digest == Some(it.content.into());
        digest
            .filter(is_recorded)
            .filter(|_| revision.is_some() && revision == baseline.revision(side))
    };
    let digest = unchanged(Replica::Local).or(unchanged(Replica::Remote)).or(baseline.digest);
    Baseline { digest, ..baseline.clone() }
}

pub struct BaselineJournal<'a> {
    directory: &'a StateDirectory,
    entries: HashMap<Item, Entry>,
    unwritten: Vec<u8>,
    /// The number of records in the file; `None` if it may end mid-record and must be rewritten.
    records: Option<usize>,
}

impl<'a> BaselineJournal<'a> {
    /// Loads the journal. Ignores a partial last line left by a crash: it was never committed.
    pub fn open(directory: &'a StateDirectory) -> Result<Self, StateError> {
        let path = directory.0.join(FILE);
        let bytes = match fs::read(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
            bytes => bytes.map_err(|error| StateError::new(&path, error))?,
        };
        let mut entries = HashMap::new();
        let lines = bytes.split_inclusive(|byte| *byte == b'\n').filter(|it| it.ends_with(b"\n"));
        for (line, number) in lines.zip(1..) {
            let (item, entry) = serde_json::from_slice(line).map_err(|error| {
                let text = format!("record {number}: {error}; delete the file to start without it");
                StateError::new(&path, io::Error::other(text))
            })?;
            entries.insert(item, entry);
        }
        Ok(Self { directory, entries, unwritten: Vec::new(), records: None })
    }

    pub fn get(&self, item: &Item) -> Option<&Entry> {
        self.entries.get(item)
    }

    pub fn items(&self) -> impl Iterator<Item = &Item> {
        self.entries.keys()
    }

    /// Stores an entry; it is durable after [`Self::commit`].
    pub fn put(&mut self, item: &Item, entry: Entry) {
        if self.get(item) != Some(&entry) {
            encode_record(&mut self.unwritten, item, &entry);
            self.records = self.records.map(|records| records + 1);
            self.entries.insert(item.clone(), entry);
        }
    }

    /// Writes the uncommitted entries to disk, compacting the file if needed.
    ///
    /// # Errors
    /// Fails if the file cannot be written. The next commit then rewrites the whole file.
    pub fn commit(&mut self) -> Result<(), StateError> {
        if self.unwritten.is_empty() {
            return Ok(());
        }
        let limit = 2 * self.entries.len() + SUPERSEDED_MAX;
        if let Some(records) = self.records.take().filter(|records| *records <= limit) {
            self.directory.append(FILE, &self.unwritten)?;
            self.records = Some(records);
        } else {
            let mut all = Vec::new();
            self.entries.iter().for_each(|(item, entry)| encode_record(&mut all, item, entry));
            self.directory.replace(FILE, &all)?;
            self.records = Some(self.entries.len());
        }
        self.unwritten.clear();
        Ok(())
    }
}

fn encode_record(out: &mut Vec<u8>, item: &Item, entry: &Entry) {
    serde_json::to_writer(&mut *out, &(item, entry)).expect("a record has no map keys");
    out.push(b'\n');
}
