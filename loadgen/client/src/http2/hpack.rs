//! Header blocks (RFC 7541): a full decoder, and an encoder for the few fields that a client sends.

mod huffman;
mod table;

use std::collections::HashSet;
use std::fmt;
use std::sync::Arc;

/// Overhead that each table entry adds to the length of its name and value (RFC 7541, 4.1).
const ENTRY_OVERHEAD_BYTES: usize = 32;

/// The initial table size of both sides (RFC 9113, 6.5.2), which is never changed here.
pub const TABLE_BYTES: usize = 4_096;

/// Maximum distinct fields in the shared pool; further ones are stored per connection.
const POOL_FIELDS_MAX: usize = 4_096;

/// Maximum bytes of an integer after its prefix: enough for 2^28, more than any accepted header.
const INTEGER_BYTES_MAX: u32 = 4;

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Field {
    pub name: Vec<u8>,
    pub value: Vec<u8>,
}

/// Interns dynamic-table entries, so that the connections to a server store only pointers to them.
#[derive(Debug, Default)]
pub struct FieldPool(HashSet<Arc<Field>>);

impl FieldPool {
    fn intern(&mut self, field: Field) -> Arc<Field> {
        if let Some(existing) = self.0.get(&field) {
            return existing.clone();
        }
        let field = Arc::new(field);
        if self.0.len() < POOL_FIELDS_MAX {
            self.0.insert(field.clone());
        }
        field
    }
}

/// A malformed header block, which ends the connection (COMPRESSION_ERROR).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct HpackError(&'static str);

impl fmt::Display for HpackError {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "header block: {}", self.0)
    }
}

impl std::error::Error for HpackError {}

/// The decoder of one connection. `entries` is the dynamic table, oldest first.
#[derive(Debug)]
pub struct Decoder {
    entries: Vec<Arc<Field>>,
    bytes: u32,
    bytes_max: u32,
}

impl Default for Decoder {
    fn default() -> Self {
        Self { entries: Vec::new(), bytes: 0, bytes_max: TABLE_BYTES as u32 }
    }
}

impl Decoder {
    pub fn decode(
        &mut self,
        block: &[u8],
        pool: &mut FieldPool,
        mut on_field: impl FnMut(&[u8], &[u8]),
    ) -> Result<(), HpackError> {
        let mut input = BlockReader(block);
        while let Some(&first) = input.0.first() {
            if first & 0x80 != 0 {
                let index = input.read_integer(7)?;
                self.lookup(index, |name, value| on_field(name, value))?;
            } else if first & 0xe0 == 0x20 {
                let size = input.read_integer(5)?;
                if size > TABLE_BYTES {
                    return Err(HpackError("table size over the one offered"));
                }
                self.bytes_max = size as u32;
                self.evict_to_fit(0);
            } else {
                let indexed = first & 0xc0 == 0x40;
                let field = self.decode_literal(&mut input, if indexed { 6 } else { 4 })?;
                on_field(&field.name, &field.value);
                if indexed {
                    self.insert(field, pool);
                }
            }
        }
        Ok(())
    }

    fn decode_literal(&self, input: &mut BlockReader<'_>, prefix: u8) -> Result<Field, HpackError> {
        let index = input.read_integer(prefix)?;
        let name = match index {
            0 => input.read_string()?,
            _ => {
                let mut name = Vec::new();
                self.lookup(index, |known, _| name.extend_from_slice(known))?;
                name
            }
        };
        Ok(Field { name, value: input.read_string()? })
    }

    fn lookup(&self, index: usize, on_field: impl FnOnce(&[u8], &[u8])) -> Result<(), HpackError> {
        if let Some((name, value)) = index.checked_sub(1).and_then(|at| table::STATIC.get(at)) {
            on_field(name.as_bytes(), value.as_bytes());
            return Ok(());
        }
        let back = index.checked_sub(table::STATIC.len()).filter(|back| *back > 0);
        let at = back.and_then(|back| self.entries.len().checked_sub(back));
        let entry = at.map(|at| &self.entries[at]).ok_or(HpackError("no such index"))?;
        on_field(&entry.name, &entry.value);
        Ok(())
    }

    fn insert(&mut self, field: Field, pool: &mut FieldPool) {
        let bytes = field_bytes(&field) as u32;
        self.evict_to_fit(bytes);
        if bytes <= self.bytes_max {
            self.bytes += bytes;
            self.entries.push(pool.intern(field));
        }
    }

    fn evict_to_fit(&mut self, needed: u32) {
        let mut evicted = 0;
        while self.bytes + needed > self.bytes_max && evicted < self.entries.len() {
            self.bytes -= field_bytes(&self.entries[evicted]) as u32;
            evicted += 1;
        }
        self.entries.drain(..evicted);
    }
}

fn field_bytes(field: &Field) -> usize {
    field.name.len() + field.value.len() + ENTRY_OVERHEAD_BYTES
}

struct BlockReader<'a>(&'a [u8]);

impl BlockReader<'_> {
    fn read_byte(&mut self) -> Result<u8, HpackError> {
        let (first, rest) = self.0.split_first().ok_or(HpackError("ends inside a field"))?;
        self.0 = rest;
        Ok(*first)
    }

    fn read_integer(&mut self, prefix: u8) -> Result<usize, HpackError> {
        let limit = (1usize << prefix) - 1;
        let mut value = usize::from(self.read_byte()?) & limit;
        if value < limit {
            return Ok(value);
        }
        for at in 0..INTEGER_BYTES_MAX {
            let byte = self.read_byte()?;
            value += usize::from(byte & 0x7f) << (7 * at);
            if byte & 0x80 == 0 {
                return Ok(value);
            }
        }
        Err(HpackError("integer too long"))
    }

    fn read_string(&mut self) -> Result<Vec<u8>, HpackError> {
        let is_huffman = self.0.first().is_some_and(|first| first & 0x80 != 0);
        let len = self.read_integer(7)?;
        let (text, rest) =
            self.0.split_at_checked(len).ok_or(HpackError("ends inside a string"))?;
        self.0 = rest;
        if is_huffman {
            return huffman::decode(text).ok_or(HpackError("bad Huffman code"));
        }
        Ok(text.to_vec())
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Indexing {
    /// Literal with incremental indexing: the field is added to the dynamic table.
    Incremental,
    Without,
}

/// Appends a field, using the static table if possible. Like the Java client, skips Huffman coding.
pub fn put_field(name: &str, value: &str, indexing: Indexing, out: &mut Vec<u8>) {
    let has_name = |(entry, _): &(&str, &str)| *entry == name;
    if let Some(at) = table::STATIC.iter().position(|entry| *entry == (name, value)) {
        put_integer(at + 1, 7, 0x80, out);
        return;
    }
    let index = table::STATIC.iter().position(has_name).map_or(0, |at| at + 1);
    match indexing {
        Indexing::Incremental => put_integer(index, 6, 0x40, out),
        Indexing::Without => put_integer(index, 4, 0, out),
    }
    if index == 0 {
        put_string(name, out);
    }
    put_string(value, out);
}

/// Appends the index of a dynamic-table entry; 0 is the newest.
pub fn put_dynamic_index(age: usize, out: &mut Vec<u8>) {
    put_integer(table::STATIC.len() + 1 + age, 7, 0x80, out);
}

pub fn put_size_update(bytes: usize, out: &mut Vec<u8>) {
    put_integer(bytes, 5, 0x20, out);
}

/// The size of a field in the peer's dynamic table.
pub fn entry_bytes(name: &str, value: &str) -> usize {
    name.len() + value.len() + ENTRY_OVERHEAD_BYTES
}

fn put_string(text: &str, out: &mut Vec<u8>) {
    put_integer(text.len(), 7, 0, out);
    out.extend_from_slice(text.as_bytes());
}

fn put_integer(value: usize, prefix: u8, pattern: u8, out: &mut Vec<u8>) {
    let limit = (1usize << prefix) - 1;
    if value < limit {
        out.push(pattern | value as u8);
        return;
    }
    out.push(pattern | limit as u8);
    let mut rest = value - limit;
    while rest >= 0x80 {
        out.push(rest as u8 | 0x80);
        rest >>= 7;
    }
    out.push(rest as u8);
}

#[cfg(test)]
mod tests {
    use super::*;

    fn decode_all(
        decoder: &mut Decoder,
        block: &[u8],
    ) -> Result<Vec<(String, String)>, HpackError> {
        let mut fields = Vec::new();
        decoder.decode(block, &mut FieldPool::default(), |name, value| {
            fields.push((
                String::from_utf8_lossy(name).into_owned(),
                String::from_utf8_lossy(value).into_owned(),
            ));
        })?;
        Ok(fields)
    }

    fn to_owned_pairs(fields: &[(&str, &str)]) -> Vec<(String, String)> {
        fields.iter().map(|(n, v)| ((*n).to_owned(), (*v).to_owned())).collect()
    }

    #[test]
    fn decodes_the_examples_of_rfc_7541_c_6() {
        let mut decoder = Decoder { bytes_max: 256, ..Decoder::default() };
        let first = [
            0x48, 0x82, 0x64, 0x02, 0x58, 0x85, 0xae, 0xc3, 0x77, 0x1a, 0x4b, 0x61, 0x96, 0xd0,
            0x7a, 0xbe, 0x94, 0x10, 0x54, 0xd4, 0x44, 0xa8, 0x20, 0x05, 0x95, 0x04, 0x0b, 0x81,
            0x66, 0xe0, 0x82, 0xa6, 0x2d, 0x1b, 0xff, 0x6e, 0x91, 0x9d, 0x29, 0xad, 0x17, 0x18,
            0x63, 0xc7, 0x8f, 0x0b, 0x97, 0xc8, 0xe9, 0xae, 0x82, 0xae, 0x43, 0xd3,
        ];
        let date = "Mon, 21 Oct 2013 20:13:21 GMT";
        let location = "https://www.example.com";
        let common = [("cache-control", "private"), ("date", date), ("location", location)];
        let mut expected = vec![(":status", "302")];
        expected.extend(common);
        assert_eq!(decode_all(&mut decoder, &first), Ok(to_owned_pairs(&expected)));
        assert_eq!(decoder.bytes, 222);
        // RFC 7541, C.6.2: `:status: 307` evicts `:status: 302`; all other fields are indexed.
        let second = [0x48, 0x83, 0x64, 0x0e, 0xff, 0xc1, 0xc0, 0xbf];
        expected[0] = (":status", "307");
        assert_eq!(decode_all(&mut decoder, &second), Ok(to_owned_pairs(&expected)));
        assert_eq!(decoder.bytes, 222);
    }

    #[test]
    fn header_fields_round_trip() {
        let mut block = Vec::new();
        put_field(":method", "POST", Indexing::Incremental, &mut block);
        put_field(":path", "/Request/request", Indexing::Incremental, &mut block);
        put_field("te", "trailers", Indexing::Incremental, &mut block);
        put_field("x-once", &"v".repeat(300), Indexing::Without, &mut block);
        put_dynamic_index(0, &mut block);
        put_dynamic_index(1, &mut block);
        let mut decoder = Decoder::default();
        let long = "v".repeat(300);
        let expected = [
            (":method", "POST"),
            (":path", "/Request/request"),
            ("te", "trailers"),
            ("x-once", long.as_str()),
            ("te", "trailers"),
            (":path", "/Request/request"),
        ];
        assert_eq!(decode_all(&mut decoder, &block), Ok(to_owned_pairs(&expected)));
    }

    #[test]
    fn decoder_rejects_malformed_header_blocks() {
        let mut decoder = Decoder::default();
        for block in [
            &[0x80][..],                              // index 0
            &[0xbe],                                  // empty dynamic table
            &[0x40],                                  // no name
            &[0x40, 0x05, b'a'],                      // string cut short
            &[0x7f, 0xff, 0xff, 0xff, 0xff, 0xff],    // endless integer
            &[0x3f, 0xe2, 0x1f],                      // size update to 4,097
            &[0x40, 0x81, 0x00, 0x00],                // Huffman padding of zeros
            &[0x40, 0x84, 0xff, 0xff, 0xff, 0xff, 0], // EOS in a string
        ] {
            assert!(decode_all(&mut decoder, block).is_err(), "{block:02x?}");
        }
    }

    #[test]
    fn a_size_update_to_zero_empties_the_dynamic_table() {
        let mut block = Vec::new();
        put_field("a", "b", Indexing::Incremental, &mut block);
        put_size_update(0, &mut block);
        let mut decoder = Decoder::default();
        assert!(decode_all(&mut decoder, &block).is_ok());
        assert!(decoder.entries.is_empty() && decoder.bytes == 0);
        let mut again = Vec::new();
        put_field("a", "b", Indexing::Incremental, &mut again);
        put_dynamic_index(0, &mut again);
        assert!(decode_all(&mut decoder, &again).is_err(), "an entry over the size is not kept");
    }

    #[test]
    fn decoders_share_equal_fields_through_the_pool() {
        let mut pool = FieldPool::default();
        let mut block = Vec::new();
        put_field("grpc-status", "0", Indexing::Incremental, &mut block);
        let (mut one, mut two) = (Decoder::default(), Decoder::default());
        one.decode(&block, &mut pool, |_, _| {}).unwrap();
        two.decode(&block, &mut pool, |_, _| {}).unwrap();
        assert!(Arc::ptr_eq(&one.entries[0], &two.entries[0]));
    }
}
