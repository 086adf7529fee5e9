//! A sorted index of the names of all formal (non-gray) configs. Paging needs no scan, and a scan
//! of a million names takes tens of milliseconds.
//!
//! Names are sorted by namespace, group and dataId, so the configs of a group are contiguous, as
//! are those with a common dataId prefix. They are prefix-compressed in blocks shared by the writer
//! and readers; a change rewrites the affected blocks and the block list. Each name costs its
//! differing suffix plus two or three bytes; each block costs 48 bytes.

use crate::containers::packed::{Cursor, PackedList, PackedListBuilder};
use crate::key::{ConfigKey, ConfigName};
use std::cmp::Ordering;
use std::ops::Range;

/// Maximum number of names in a block; larger blocks are split evenly.
const BLOCK_ITEMS_MAX: usize = 256;

/// Number of names in a block after a split: leaves room for insertions.
const BLOCK_ITEMS: usize = 192;

/// Blocks with fewer names are merged into the next block. Only the last one may stay smaller.
const BLOCK_ITEMS_MIN: usize = 64;

/// Separates the parts of a packed name. Sorts before every character, and no name contains it
/// ([`ConfigName::is_valid`]).
const SEPARATOR: u8 = 0;

/// A byte that never occurs in UTF-8. Appended to a prefix, it sorts after all its extensions.
const PREFIX_END: u8 = 0xff;

/// The config name index. Readers get an immutable clone, which takes 50 µs for a million names.
#[derive(Debug, Default, Clone)]
pub struct NameIndex {
    blocks: Vec<NameBlock>,
}

#[derive(Debug, Clone)]
struct NameBlock {
    names: PackedList,
    items: usize,
    /// Number of names in the blocks before this one.
    start_index: usize,
}

fn compare_names(one: ConfigName<'_>, other: ConfigName<'_>) -> Ordering {
    let namespaces = one.namespace.cmp(other.namespace);
    namespaces.then_with(|| one.group.cmp(other.group)).then_with(|| one.data_id.cmp(other.data_id))
}

fn join_parts(out: &mut Vec<u8>, parts: &[&str]) {
    out.clear();
    for (at, part) in parts.iter().enumerate() {
        if at > 0 {
            out.push(SEPARATOR);
        }
        out.extend_from_slice(part.as_bytes());
    }
}

fn join_name(out: &mut Vec<u8>, name: ConfigName<'_>) {
    join_parts(out, &[name.namespace, name.group, name.data_id]);
}

impl NameIndex {
    pub fn len(&self) -> usize {
        self.blocks.last().map_or(0, |block| block.start_index + block.items)
    }

    pub fn is_empty(&self) -> bool {
        self.blocks.is_empty()
    }

    pub fn get(&self, at: usize) -> Option<ConfigKey> {
        self.scan(at).next_name().map(NameRef::key)
    }

    /// Iterates over the names from index `at`. Seeking scans at most one block, about 2 µs.
    pub fn scan(&self, at: usize) -> NameIter<'_> {
        let after = self.blocks.partition_point(|block| block.start_index <= at);
        let (first, blocks) = match self.blocks[after.saturating_sub(1)..].split_first() {
            Some((first, blocks)) => (Some(first), blocks),
            None => (None, &[][..]),
        };
        let cursor = first.map(|block| block.names.cursor());
        let mut scan = NameIter { cursor, blocks, group_at: 0, data_id_at: 0, has_offsets: false };
        for _ in 0..first.map_or(0, |block| at - block.start_index) {
            if !scan.skip_name() {
                break;
            }
        }
        scan
    }

    /// Returns the number of names that sort before `text`, a name in its joined form.
    fn count_names_before(&self, text: &[u8]) -> usize {
        let after = self.blocks.partition_point(|block| block.names.first() < text);
        let Some(at) = after.checked_sub(1) else { return 0 };
        self.blocks[at].start_index + self.blocks[at].names.rank(text)
    }

    fn prefix_range(&self, parts: &[&str]) -> Range<usize> {
        let mut text = Vec::new();
        join_parts(&mut text, parts);
        let start = self.count_names_before(&text);
        text.push(PREFIX_END);
        start..self.count_names_before(&text)
    }

    /// Iterates over the configs at these indexes.
    pub fn keys(&self, range: Range<usize>) -> impl Iterator<Item = ConfigKey> {
        let mut names = self.scan(range.start);
        range.map_while(move |_| names.next_name().map(|name| name.key()))
    }

    pub fn namespace_range(&self, namespace: &str) -> Range<usize> {
        self.prefix_range(&[namespace, ""])
    }

    pub fn group_prefix_range(&self, namespace: &str, prefix: &str) -> Range<usize> {
        self.prefix_range(&[namespace, prefix])
    }

    pub fn group_range(&self, namespace: &str, group: &str) -> Range<usize> {
        self.prefix_range(&[namespace, group, ""])
    }

    pub fn data_id_range(&self, namespace: &str, group: &str, prefix: &str) -> Range<usize> {
        self.prefix_range(&[namespace, group, prefix])
    }

    /// Inserts (`true`) and removes (`false`) names; the last change of a name wins. Each affected
    /// block takes a few microseconds, however many of its names change.
    pub fn apply_changes(&mut self, mut changes: Vec<(ConfigKey, bool)>) {
        changes.sort_by(|(one, _), (other, _)| compare_names(one.name(), other.name()));
        let mut changes = &changes[..];
        let mut old = std::mem::take(&mut self.blocks).into_iter();
        let mut writer = BlockWriter::default();
        let mut text = Vec::new();
        while !changes.is_empty() || (writer.has_leftover_names() && !old.as_slice().is_empty()) {
            if let (Some((key, _)), false) = (changes.first(), writer.has_leftover_names()) {
                join_name(&mut text, key.name());
                let is_before = |block: &NameBlock| block.names.first() <= &text[..];
                let untouched = old.as_slice().partition_point(is_before).saturating_sub(1);
                writer.blocks.extend(old.by_ref().take(untouched));
            }
            let block = old.next();
            let block_changes = match old.as_slice().first() {
                None => changes.len(),
                Some(next) => changes.partition_point(|(key, _)| {
                    join_name(&mut text, key.name());
                    text[..] < *next.names.first()
                }),
            };
            let (block_changes, later) = changes.split_at(block_changes);
            writer.merge_block(block.as_ref(), block_changes);
            changes = later;
        }
        self.blocks = writer.finish(old);
    }
}

#[derive(Debug, Default)]
struct BlockWriter {
    blocks: Vec<NameBlock>,
    open: PackedListBuilder,
    /// The number of names at which the open block is closed.
    target_items: usize,
}

impl BlockWriter {
    /// Whether the open block has leftover names, which are carried into the next block.
    fn has_leftover_names(&self) -> bool {
        self.open.item_count() > 0
    }

    fn merge_block(&mut self, block: Option<&NameBlock>, changes: &[(ConfigKey, bool)]) {
        let items = self.open.item_count() + block.map_or(0, |block| block.items) + changes.len();
        let blocks = if items > BLOCK_ITEMS_MAX { items.div_ceil(BLOCK_ITEMS) } else { 1 };
        self.target_items = items.div_ceil(blocks);
        let mut existing = advance_cursor(block.map(|block| block.names.cursor()));
        let mut text = Vec::new();
        for (at, (key, is_present)) in changes.iter().enumerate() {
            if changes.get(at + 1).is_some_and(|(next, _)| next == key) {
                continue;
            }
            join_name(&mut text, key.name());
            while let Some(cursor) = &existing
                && cursor.text() < &text[..]
            {
                self.push(cursor.text());
                existing = advance_cursor(existing);
            }
            if existing.as_ref().is_some_and(|cursor| cursor.text() == text) {
                existing = advance_cursor(existing);
            }
            if *is_present {
                self.push(&text);
            }
        }
        while let Some(cursor) = &existing {
            self.push(cursor.text());
            existing = advance_cursor(existing);
        }
        if self.open.item_count() >= BLOCK_ITEMS_MIN {
            self.close_block();
        }
    }

    fn push(&mut self, text: &[u8]) {
        self.open.push(text);
        if self.open.item_count() >= self.target_items {
            self.close_block();
        }
    }

    fn close_block(&mut self) {
        let items = self.open.item_count();
        self.blocks.push(NameBlock { names: self.open.build(), items, start_index: 0 });
    }

    /// Appends the unchanged blocks of `rest`, and returns all blocks with updated start indexes.
    fn finish(mut self, rest: impl Iterator<Item = NameBlock>) -> Vec<NameBlock> {
        if self.has_leftover_names() {
            self.close_block();
        }
        self.blocks.extend(rest);
        let mut before = 0;
        for block in &mut self.blocks {
            block.start_index = before;
            before += block.items;
        }
        self.blocks
    }
}

fn advance_cursor(cursor: Option<Cursor<'_>>) -> Option<Cursor<'_>> {
    cursor.and_then(|mut cursor| cursor.advance().then_some(cursor))
}

#[derive(Debug)]
pub struct NameIter<'a> {
    cursor: Option<Cursor<'a>>,
    blocks: &'a [NameBlock],
    group_at: usize,
    data_id_at: usize,
    /// Whether `group_at` and `data_id_at` are set: false before the first name.
    has_offsets: bool,
}

impl NameIter<'_> {
    fn skip_name(&mut self) -> bool {
        loop {
            if self.cursor.as_mut().is_some_and(Cursor::advance) {
                return true;
            }
            let Some((next, blocks)) = self.blocks.split_first() else { return false };
            self.cursor = Some(next.names.cursor());
            self.blocks = blocks;
        }
    }

    /// Returns the next name. Takes about 10 ns.
    pub fn next_name(&mut self) -> Option<NameRef<'_>> {
        if !self.skip_name() {
            return None;
        }
        let cursor = self.cursor.as_ref()?;
        let text = cursor.text();
        let is_same_group = self.has_offsets && cursor.shared_prefix_len() >= self.data_id_at;
        if !is_same_group {
            let part_after = |from: usize| {
                let separator = text[from..].iter().position(|byte| *byte == SEPARATOR);
                separator.map_or(text.len(), |at| from + at + 1)
            };
            self.group_at = part_after(0);
            self.data_id_at = part_after(self.group_at);
            self.has_offsets = true;
        }
        Some(NameRef { text, group_at: self.group_at, data_id_at: self.data_id_at, is_same_group })
    }
}

/// A borrowed config name as blocks store it: namespace, group and dataId, joined by `SEPARATOR`.
#[derive(Debug, Clone, Copy)]
pub struct NameRef<'a> {
    text: &'a [u8],
    group_at: usize,
    data_id_at: usize,
    is_same_group: bool,
}

impl NameRef<'_> {
    /// Whether this name has the same namespace and group as the previous name of the scan.
    pub fn is_same_group(&self) -> bool {
        self.is_same_group
    }

    pub fn group(&self) -> &[u8] {
        &self.text[self.group_at..self.data_id_at - 1]
    }

    pub fn data_id(&self) -> &[u8] {
        &self.text[self.data_id_at..]
    }

    pub fn key(self) -> ConfigKey {
        let part = |bytes| str::from_utf8(bytes).expect("joined of texts");
        ConfigKey::from_valid(ConfigName {
            data_id: part(self.data_id()),
            group: part(self.group()),
            namespace: part(&self.text[..self.group_at - 1]),
        })
    }
}

#[cfg(test)]
mod tests;
