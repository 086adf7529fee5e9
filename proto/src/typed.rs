//! The typed API: `nacre.naming.v1`, `nacre.config.v1`, `nacre.events.v1`, `nacre.lock.v1`,
//! `nacre.site.v1`, and the details of its errors. The `.proto` files document each field.

pub mod status;

pub use crate::generated::nacre::config::v1 as config;
pub use crate::generated::nacre::events::v1 as events;
pub use crate::generated::nacre::lock::v1 as lock;
pub use crate::generated::nacre::naming::v1 as naming;
pub use crate::generated::nacre::site::v1 as site;

use prost::encoding::{
    DecodeContext, WireType, decode_key, decode_varint, encode_key, encode_varint, skip_field,
};

/// Decodes a `BatchWriteConfigsRequest` only to count its writes. A write can be two bytes on the
/// wire but takes about 200 in memory.
#[derive(Clone, PartialEq, prost::Message)]
pub struct BatchWriteCount {
    #[prost(message, repeated, tag = "1")]
    pub writes: Vec<()>,
}

/// A partial view of `SaveChangeRequest`, decoded only to count its writes and plan entries.
#[derive(Clone, PartialEq, prost::Message)]
pub struct DraftElementCounts {
    #[prost(string, tag = "1")]
    pub namespace: String,
    #[prost(message, repeated, tag = "5")]
    pub writes: Vec<()>,
    #[prost(message, optional, tag = "6")]
    pub plan: Option<PlanElementCounts>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub struct PlanElementCounts {
    #[prost(message, repeated, tag = "1")]
    pub stages: Vec<()>,
    #[prost(message, repeated, tag = "2")]
    pub services: Vec<()>,
}

/// Whether a message and its direct children exceed `max` fields. Stops early and never allocates.
pub fn has_more_fields_than(message: &[u8], max: usize) -> bool {
    let with_children = |child| std::iter::once(child).chain(field_values(child));
    field_values(message).flat_map(with_children).nth(max).is_some()
}

/// Iterates over a protobuf message's fields, up to the first malformed one. Yields the value of
/// each length-delimited field, and an empty slice for any other field.
fn field_values(mut message: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || {
        let (tag, wire_type) = decode_key(&mut message).ok()?;
        if wire_type != WireType::LengthDelimited {
            skip_field(wire_type, tag, &mut message, DecodeContext::default()).ok()?;
            return Some(&[][..]);
        }
        let length = usize::try_from(decode_varint(&mut message).ok()?).ok()?;
        message.split_off(..length)
    })
}

/// Appends the tag and length of a length-delimited field; the caller appends the value.
pub fn write_field_prefix(field: u32, bytes: usize, out: &mut Vec<u8>) {
    encode_key(field, WireType::LengthDelimited, out);
    encode_varint(bytes as u64, out);
}
