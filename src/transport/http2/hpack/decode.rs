//! Decodes header blocks (RFC 7541, 3 and 6).

use super::atoms::Atoms;
use super::fields::Head;
use super::packed::{self, PackedTimeout};
use super::static_table;
use super::table::{Entry, InsertResult, Table};
use super::{huffman, integer};
use crate::http2::limits::HEADER_BOMB_BYTES;

/// Why a header block is invalid. The connection closes, by default with COMPRESSION_ERROR.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HpackError {
    Truncated,
    BadIndex,
    /// A Huffman-coded string has invalid padding or contains the EOS symbol.
    BadHuffman,
    /// A dynamic table size update exceeds the initial size, or comes after a header field.
    BadSizeUpdate,
    /// The core's limit of interned header fields is reached. Reported as ENHANCE_YOUR_CALM.
    AtomsFull,
    /// The decoded header list exceeds [`HEADER_BOMB_BYTES`]. Reported as ENHANCE_YOUR_CALM.
    Bomb,
}

/// Buffers for decoded header names and values. Each core has one pair.
#[derive(Default)]
pub struct DecodeBuffers {
    name: Vec<u8>,
    value: Vec<u8>,
}

/// Size updates allowed at the start of a block: the lowest and the final size (RFC 7541, 4.2).
const SIZE_UPDATES_MAX: usize = 2;

/// Decodes a whole header block into the empty `head`. Updates the dynamic table even if `head`
/// drops fields, to stay in sync with the peer. Time is bounded by the sizes of the block and the
/// decoded list; memory by the table and the limit of `head`.
pub fn decode(
    block: &[u8],
    table: &mut Table,
    atoms: &mut Atoms,
    strings: &mut DecodeBuffers,
    head: &mut Head,
) -> Result<(), HpackError> {
    atoms.free_unreferenced();
    let mut rest = block;
    let mut size_updates = 0;
    let mut fields = 0;
    while let Some(&first) = rest.first() {
        if first & 0x80 != 0 {
            decode_indexed_field(take_integer(&mut rest, 7)?, table, atoms, head)?;
        } else if first & 0x40 != 0 {
            decode_literal(&mut rest, 6, table, atoms, strings)?;
            let (name, value) = (&strings.name, &strings.value);
            match table.insert(name, value, atoms).ok_or(HpackError::AtomsFull)? {
                // Push the interned field, which avoids copying and classifying it again.
                InsertResult::Entry(Entry::Atom(id)) => head.push_atom(id, atoms),
                InsertResult::Entry(Entry::Packed(_)) | InsertResult::TooLarge => {
                    head.push_literal(name, value);
                }
            }
        } else if first & 0x20 != 0 {
            size_updates += 1;
            let bytes = take_integer(&mut rest, 5)?;
            let early = fields == 0 && size_updates <= SIZE_UPDATES_MAX;
            if !early || !table.resize(bytes, atoms) {
                return Err(HpackError::BadSizeUpdate);
            }
            continue;
        } else {
            decode_literal(&mut rest, 4, table, atoms, strings)?;
            head.push_literal(&strings.name, &strings.value);
        }
        fields += 1;
        if head.list_bytes() > HEADER_BOMB_BYTES {
            return Err(HpackError::Bomb);
        }
    }
    Ok(())
}

fn decode_indexed_field(
    index: usize,
    table: &Table,
    atoms: &Atoms,
    head: &mut Head,
) -> Result<(), HpackError> {
    match index {
        0 => Err(HpackError::BadIndex),
        1..=static_table::LEN => {
            head.push_static(index);
            Ok(())
        }
        _ => {
            match table.get(index).ok_or(HpackError::BadIndex)? {
                Entry::Atom(id) => head.push_atom(id, atoms),
                Entry::Packed(packed) => {
                    packed.with_text(|value| head.push_literal(packed::NAME, value))
                }
            }
            Ok(())
        }
    }
}

fn decode_literal(
    rest: &mut &[u8],
    prefix_bits: u8,
    table: &Table,
    atoms: &Atoms,
    strings: &mut DecodeBuffers,
) -> Result<(), HpackError> {
    let index = take_integer(rest, prefix_bits)?;
    strings.name.clear();
    strings.value.clear();
    match index {
        0 => take_string(rest, &mut strings.name)?,
        1..=static_table::LEN => {
            strings.name.extend_from_slice(static_table::ENTRIES[index - 1].0.as_bytes());
        }
        _ => {
            let name = match table.get(index).ok_or(HpackError::BadIndex)? {
                Entry::Atom(id) => atoms.get(id).0,
                Entry::Packed(PackedTimeout(_)) => packed::NAME,
            };
            strings.name.extend_from_slice(name);
        }
    }
    take_string(rest, &mut strings.value)
}

fn take_integer(rest: &mut &[u8], prefix_bits: u8) -> Result<usize, HpackError> {
    let (value, used) = integer::read(rest, prefix_bits).ok_or(HpackError::Truncated)?;
    *rest = &rest[used..];
    Ok(value)
}

fn take_string(rest: &mut &[u8], into: &mut Vec<u8>) -> Result<(), HpackError> {
    let is_huffman = rest.first().is_some_and(|first| first & 0x80 != 0);
    let bytes = take_integer(rest, 7)?;
    if bytes > rest.len() {
        return Err(HpackError::Truncated);
    }
    let (text, tail) = rest.split_at(bytes);
    *rest = tail;
    if is_huffman {
        huffman::decode(text, into).ok_or(HpackError::BadHuffman)?;
    } else {
        into.extend_from_slice(text);
    }
    Ok(())
}
