//! HPACK (RFC 7541): decodes header blocks, and encodes the few that this server sends.
//!
//! The decoder is complete: static and dynamic table, Huffman, size updates. Its dynamic table
//! holds ids of interned fields ("atoms"), not text, so that a million connections of the same
//! client share one copy of the text. The encoder has a fixed set of response blocks and needs no
//! table of its own.

mod atoms;
pub(crate) mod block_cache;
pub mod decode;
pub mod encode;
pub(crate) mod fields;
pub mod huffman;
pub mod integer;
mod packed;
mod static_table;
mod table;

pub use atoms::Atoms;
pub use decode::{HpackError, decode};
pub use encode::{Encoder, HeaderBlock, HeaderPreset};
pub use fields::{FieldKind, Head};
pub use table::Table;
