//! The typed API: `nacre.naming.v1`, `nacre.config.v1`, `nacre.events.v1`, `nacre.lock.v1`, and the
//! details of its errors. The `.proto` files document each field.

pub mod status;

pub use crate::generated::nacre::config::v1 as config;
pub use crate::generated::nacre::events::v1 as events;
pub use crate::generated::nacre::lock::v1 as lock;
pub use crate::generated::nacre::naming::v1 as naming;

use prost::encoding::{WireType, encode_key, encode_varint};

/// Decodes a `BatchWriteConfigsRequest` only to count its writes. A write can be two bytes on the
/// wire but takes about 200 in memory.
#[derive(Clone, PartialEq, prost::Message)]
pub struct WriteCount {
    #[prost(message, repeated, tag = "1")]
    pub writes: Vec<()>,
}

/// Appends the tag and length of a string or message field whose value of `bytes` bytes is encoded
/// separately.
pub fn put_field_prefix(field: u32, bytes: usize, out: &mut Vec<u8>) {
    encode_key(field, WireType::LengthDelimited, out);
    encode_varint(bytes as u64, out);
}
