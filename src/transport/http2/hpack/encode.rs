//! Encodes response header blocks: two presets that every call uses, and literal blocks.
//!
//! The peer's dynamic table holds at most the fields of two [`HeaderPreset`]s, in a known order. So
//! the encoder's state is one byte, and each block is a copy of prepared bytes. As in Nacos,
//! headers and trailers take 70 and 15 bytes on the first call, and 4 and 1 on later ones.

use super::{integer, static_table};

const DYNAMIC_BASE: usize = static_table::LEN + 1;
/// The initial HPACK dynamic table size on both ends of a connection (RFC 9113, 6.5.2).
const TABLE_BYTES_INITIAL: u32 = 4_096;

#[derive(Debug, Clone, Copy)]
pub enum HeaderBlock<'a> {
    OkHeaders,
    OkTrailers,
    /// A pre-encoded header block that neither uses nor changes the HPACK dynamic table.
    Plain(&'a [u8]),
}

/// A predefined header block, in each of its HPACK encodings.
pub struct HeaderPreset {
    /// The HPACK encoding that does not use the dynamic table.
    plain: Vec<u8>,
    /// The block to send on first use, which adds its fields to the HPACK dynamic table.
    first: Vec<u8>,
    /// Indexed encoding, valid while this preset's fields are the newest table entries.
    newest: Vec<u8>,
    /// The indexed encoding to use once the other preset's fields have entered the table later.
    older: Vec<u8>,
    /// The total size of this preset's fields in the peer's HPACK dynamic table.
    table_bytes: u32,
}

pub struct HeaderPresets {
    head: HeaderPreset,
    trailers: HeaderPreset,
}

impl HeaderPresets {
    pub fn new(head: &[(&str, &str)], trailers: &[(&str, &str)]) -> Self {
        Self {
            head: HeaderPreset::new(head, count_dynamic_fields(trailers)),
            trailers: HeaderPreset::new(trailers, 0),
        }
    }
}

fn count_dynamic_fields(fields: &[(&str, &str)]) -> usize {
    fields.iter().filter(|field| static_index(field).is_none()).count()
}

fn static_index(field: &(&str, &str)) -> Option<usize> {
    static_table::ENTRIES.iter().position(|entry| entry == field).map(|at| at + 1)
}

impl HeaderPreset {
    fn new(fields: &[(&str, &str)], added_later: usize) -> Self {
        let mut preset = Self {
            plain: Vec::new(),
            first: Vec::new(),
            newest: Vec::new(),
            older: Vec::new(),
            table_bytes: 0,
        };
        let mut left = count_dynamic_fields(fields);
        for field in fields {
            let (name, value) = (field.0.as_bytes(), field.1.as_bytes());
            if let Some(index) = static_index(field) {
                for form in
                    [&mut preset.plain, &mut preset.first, &mut preset.newest, &mut preset.older]
                {
                    integer::write(form, index, 7, 0x80);
                }
                continue;
            }
            left -= 1;
            write_literal(&mut preset.plain, name, value);
            write_indexed_literal(&mut preset.first, name, value);
            integer::write(&mut preset.newest, DYNAMIC_BASE + left, 7, 0x80);
            integer::write(&mut preset.older, DYNAMIC_BASE + left + added_later, 7, 0x80);
            preset.table_bytes += (name.len() + value.len()) as u32 + 32;
        }
        preset
    }
}

/// The index of the first HPACK static table entry with this name; 0 if there is none.
fn static_name_index(name: &[u8]) -> usize {
    static_table::ENTRIES.iter().position(|entry| entry.0.as_bytes() == name).map_or(0, |at| at + 1)
}

fn write_string(out: &mut Vec<u8>, text: &[u8]) {
    integer::write(out, text.len(), 7, 0);
    out.extend_from_slice(text);
}

fn write_literal_with_prefix(
    out: &mut Vec<u8>,
    name: &[u8],
    value: &[u8],
    prefix_bits: u8,
    pattern: u8,
) {
    let index = static_name_index(name);
    integer::write(out, index, prefix_bits, pattern);
    if index == 0 {
        write_string(out, name);
    }
    write_string(out, value);
}

/// Appends a header field without adding it to the HPACK dynamic table (RFC 7541, 6.2.2).
pub fn write_literal(out: &mut Vec<u8>, name: &[u8], value: &[u8]) {
    write_literal_with_prefix(out, name, value, 4, 0x00);
}

/// Appends a header field and adds it to the HPACK dynamic table (RFC 7541, 6.2.1).
pub fn write_indexed_literal(out: &mut Vec<u8>, name: &[u8], value: &[u8]) {
    write_literal_with_prefix(out, name, value, 6, 0x40);
}

pub fn write_status(out: &mut Vec<u8>, code: &str) {
    match static_index(&(":status", code)) {
        Some(index) => integer::write(out, index, 7, 0x80),
        None => write_literal(out, b":status", code.as_bytes()),
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum PeerTableState {
    Empty,
    /// The peer's HPACK table holds only the preset of response headers.
    Head,
    Both,
    /// The peer's HPACK table is too small for the preset headers, so none are indexed.
    TooSmall,
}

/// A connection's HPACK encoder. It only tracks which preset headers the peer's table holds.
#[derive(Debug, Clone, Copy)]
pub struct Encoder {
    peer_table: PeerTableState,
    /// A reduced table size that the next header block must announce first (RFC 7541, 4.2).
    pending_size_update: Option<u16>,
}

impl Default for Encoder {
    fn default() -> Self {
        Self { peer_table: PeerTableState::Empty, pending_size_update: None }
    }
}

impl Encoder {
    /// Applies the peer's SETTINGS_HEADER_TABLE_SIZE. The table never exceeds its initial size.
    pub fn set_peer_table_size(&mut self, bytes: u32, presets: &HeaderPresets) {
        let needed = presets.head.table_bytes + presets.trailers.table_bytes;
        if bytes < needed {
            self.peer_table = PeerTableState::TooSmall;
            self.pending_size_update = Some(0);
        } else if bytes < TABLE_BYTES_INITIAL {
            // If the size changed several times, the next block must announce the lowest one.
            let bytes = bytes as u16;
            self.pending_size_update =
                Some(self.pending_size_update.map_or(bytes, |before| before.min(bytes)));
        }
    }

    pub fn write(&mut self, block: HeaderBlock<'_>, presets: &HeaderPresets, out: &mut Vec<u8>) {
        if let Some(bytes) = self.pending_size_update.take() {
            integer::write(out, usize::from(bytes), 5, 0x20);
        }
        let bytes = match (block, self.peer_table) {
            (HeaderBlock::Plain(bytes), _) => bytes,
            (HeaderBlock::OkHeaders, PeerTableState::Empty) => {
                self.peer_table = PeerTableState::Head;
                &presets.head.first
            }
            (HeaderBlock::OkHeaders, PeerTableState::Head) => &presets.head.newest,
            (HeaderBlock::OkHeaders, PeerTableState::Both) => &presets.head.older,
            (HeaderBlock::OkHeaders, PeerTableState::TooSmall) => &presets.head.plain,
            (HeaderBlock::OkTrailers, PeerTableState::Head) => {
                self.peer_table = PeerTableState::Both;
                &presets.trailers.first
            }
            (HeaderBlock::OkTrailers, PeerTableState::Both) => &presets.trailers.newest,
            (HeaderBlock::OkTrailers, PeerTableState::Empty | PeerTableState::TooSmall) => {
                &presets.trailers.plain
            }
        };
        out.extend_from_slice(bytes);
    }
}
