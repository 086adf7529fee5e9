//! Caches the last decoded header block. Clients of one SDK usually send the same eight or so HPACK
//! indices. If a block and the table entries it refers to match the cached ones, the decoded
//! headers are reused. Comparing costs a tenth of decoding.

use super::static_table;
use super::table::Table;

const BLOCK_BYTES_MAX: usize = 16;

/// Caches the HPACK block of the last decoded [`Head`](super::Head), if all its fields are indexed.
#[derive(Debug, Default)]
pub struct BlockCache {
    block: [u8; BLOCK_BYTES_MAX],
    /// The dynamic table entry (an interned string) for each index in the block; 0 for static ones.
    /// Interned strings live while a table refers to them, so equal entries mean equal text.
    slots: [u32; BLOCK_BYTES_MAX],
    bytes: usize,
}

/// Returns the index of a one-byte indexed field if it refers to the dynamic table.
fn dynamic_index(byte: u8) -> Option<usize> {
    let index = usize::from(byte & 0x7f);
    (index > static_table::LEN).then_some(index)
}

impl BlockCache {
    /// Must be called before the decoded headers that the cached block stands for are changed.
    pub fn clear(&mut self) {
        self.bytes = 0;
    }

    /// Whether decoding `block` with `table` would produce the cached request headers.
    pub fn matches(&self, block: &[u8], table: &Table) -> bool {
        if self.bytes == 0 || self.block[..self.bytes] != *block {
            return false;
        }
        block.iter().zip(&self.slots).all(|(byte, slot)| match dynamic_index(*byte) {
            Some(index) => table.raw_slot(index) == Some(*slot),
            None => true,
        })
    }

    /// Caches a block that was just decoded, if it is short and consists of one-byte indices.
    pub fn store(&mut self, block: &[u8], table: &Table) {
        self.bytes = 0;
        let indices = block.iter().all(|byte| (0x81..=0xfe).contains(byte));
        if block.len() > BLOCK_BYTES_MAX || !indices {
            return;
        }
        for (position, byte) in block.iter().enumerate() {
            self.block[position] = *byte;
            self.slots[position] =
                dynamic_index(*byte).and_then(|index| table.raw_slot(index)).unwrap_or(0);
        }
        self.bytes = block.len();
    }
}

#[cfg(test)]
mod tests {
    use super::super::{Atoms, Head, decode, decode::DecodeBuffers, encode};
    use super::*;

    fn table_with_field(
        value: &[u8],
        atoms: &mut Atoms,
        head: &mut Head,
        cache: &mut BlockCache,
    ) -> Table {
        let mut table = Table::default();
        let mut block = Vec::new();
        encode::write_indexed_literal(&mut block, b"x", value);
        cache.clear();
        head.clear(1_000);
        decode(&block, &mut table, atoms, &mut DecodeBuffers::default(), head).unwrap();
        cache.store(&block, &table);
        assert!(!cache.matches(&block, &table), "a block that changes the table never repeats");
        table
    }

    #[test]
    fn block_cache_hits_only_if_dynamic_table_entries_are_equal() {
        let (mut atoms, mut head) = (Atoms::new(10_000), Head::default());
        let mut cache = BlockCache::default();
        let mut one = table_with_field(b"one", &mut atoms, &mut head, &mut cache);
        let mut same = table_with_field(b"one", &mut atoms, &mut head, &mut cache);
        let mut two = table_with_field(b"two", &mut atoms, &mut head, &mut cache);
        let block = [0x83, 0xbe];
        head.clear(1_000);
        decode(&block, &mut one, &mut atoms, &mut DecodeBuffers::default(), &mut head).unwrap();
        cache.store(&block, &one);
        assert!(cache.matches(&block, &one) && cache.matches(&block, &same));
        assert!(!cache.matches(&block, &two) && !cache.matches(&block, &Table::default()));
        assert!(!cache.matches(&block[..1], &one) && !cache.matches(&[0x82, 0xbe], &one));
        for table in [&mut one, &mut same, &mut two] {
            table.release(&mut atoms);
        }
    }
}
