//! The dynamic table of one connection (RFC 7541, 2.3.2 and 4), at four bytes per entry.

use super::atoms::{AtomId, Atoms};
use super::packed::PackedTimeout;
use super::static_table;

/// Overhead that HPACK adds to the size of each table entry (RFC 7541, 4.1).
pub const ENTRY_OVERHEAD_BYTES: usize = 32;
/// The initial size of every decoder's table (RFC 9113, 6.5.2).
pub const TABLE_BYTES_INITIAL: u16 = 4_096;

const PACKED: u32 = 1 << 31;

/// A 32-bit table entry: the ID of an interned header field, or an inline timeout value.
#[derive(Debug, Clone, Copy)]
struct StoredEntry(u32);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Entry {
    Atom(AtomId),
    Packed(PackedTimeout),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum InsertResult {
    Entry(Entry),
    /// The field is larger than the table, which was emptied. Not an error (RFC 7541, 4.4).
    TooLarge,
}

impl StoredEntry {
    fn entry(self) -> Entry {
        match self.0 & PACKED {
            0 => Entry::Atom(AtomId(self.0)),
            _ => Entry::Packed(PackedTimeout(self.0 & !PACKED)),
        }
    }
}

/// An HPACK dynamic table. Call [`Table::release`] to free its interned fields (atoms).
pub struct Table {
    /// Oldest first. At most 128 entries fit into the initial size, so moving them is cheap.
    entries: Vec<StoredEntry>,
    bytes: u16,
    /// The size limit. The peer can change it, up to the initial SETTINGS_HEADER_TABLE_SIZE.
    bytes_max: u16,
}

impl Default for Table {
    fn default() -> Self {
        Self { entries: Vec::new(), bytes: 0, bytes_max: TABLE_BYTES_INITIAL }
    }
}

impl Table {
    /// Looks up an HPACK index in the dynamic table. Its indices follow those of the static table.
    pub fn get(&self, index: usize) -> Option<Entry> {
        self.raw_slot(index).map(|slot| StoredEntry(slot).entry())
    }

    /// Returns an entry's packed value. Equal header fields have equal values on one core.
    pub(super) fn raw_slot(&self, index: usize) -> Option<u32> {
        let from_newest = index.checked_sub(static_table::LEN + 1)?;
        let position = self.entries.len().checked_sub(from_newest + 1)?;
        Some(self.entries[position].0)
    }

    /// Adds a header field. Returns `None` if the core's limit of interned fields is reached.
    pub fn insert(&mut self, name: &[u8], value: &[u8], atoms: &mut Atoms) -> Option<InsertResult> {
        let bytes = name.len() + value.len() + ENTRY_OVERHEAD_BYTES;
        if bytes > usize::from(self.bytes_max) {
            self.evict_to_size(0, atoms);
            return Some(InsertResult::TooLarge);
        }
        self.evict_to_size(self.bytes_max - bytes as u16, atoms);
        let slot = match PackedTimeout::new(name, value) {
            Some(packed) => StoredEntry(packed.0 | PACKED),
            None => StoredEntry(atoms.intern(name, value)?.0),
        };
        self.entries.push(slot);
        self.bytes += bytes as u16;
        Some(InsertResult::Entry(slot.entry()))
    }

    /// Applies a dynamic table size update. Returns false if it exceeds the initial size.
    pub fn resize(&mut self, bytes_max: usize, atoms: &mut Atoms) -> bool {
        if bytes_max > usize::from(TABLE_BYTES_INITIAL) {
            return false;
        }
        self.bytes_max = bytes_max as u16;
        self.evict_to_size(self.bytes_max, atoms);
        true
    }

    fn evict_to_size(&mut self, bytes: u16, atoms: &mut Atoms) {
        let mut evicted = 0;
        while self.bytes > bytes {
            let text_bytes = match self.entries[evicted].entry() {
                Entry::Atom(id) => {
                    atoms.release(id);
                    atoms.kind_and_bytes(id).1
                }
                Entry::Packed(packed) => packed.name_and_value_len(),
            };
            self.bytes -= (text_bytes + ENTRY_OVERHEAD_BYTES) as u16;
            evicted += 1;
        }
        self.entries.drain(..evicted);
    }

    /// Releases the references to all interned fields. The table is then empty and owns no memory.
    pub fn release(&mut self, atoms: &mut Atoms) {
        for slot in std::mem::take(&mut self.entries) {
            if let Entry::Atom(id) = slot.entry() {
                atoms.release(id);
            }
        }
        self.bytes = 0;
    }

    pub fn len(&self) -> usize {
        self.entries.len()
    }

    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    pub fn heap_bytes(&self) -> usize {
        self.entries.capacity() * size_of::<StoredEntry>()
    }
}
