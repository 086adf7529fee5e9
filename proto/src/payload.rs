//! The protobuf envelope around JSON bodies (`grpc-protocol.md` 1.1).
//!
//! [`PayloadView`] is for servers: it borrows the received bytes, validates them once and does not
//! allocate. [`Payload`] is the prost equivalent, for clients and as a reference in tests.
//!
//! The two differ on input that no encoder produces: [`PayloadView`] skips a known field with a
//! wrong wire type like an unknown field, as Java does; prost rejects it.

use crate::fields::Fields;
use std::fmt;

/// The protobuf envelope of Nacos' gRPC messages as an owned prost type, for clients.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Payload {
    #[prost(message, optional, tag = "2")]
    pub metadata: Option<Metadata>,
    #[prost(message, optional, tag = "3")]
    pub body: Option<Any>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub struct Metadata {
    /// Simple Java class name of the body; `type` on the wire.
    #[prost(string, tag = "3")]
    pub kind: String,
    /// The sender's own address; often empty.
    #[prost(string, tag = "8")]
    pub client_ip: String,
    #[prost(map = "string, string", tag = "7")]
    pub headers: std::collections::HashMap<String, String>,
}

/// The prost version of `google.protobuf.Any`. In Nacos, `value` is JSON, not a nested message.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Any {
    /// The Java and Go SDKs leave this empty; the Rust SDK sends the type name. It is never read.
    #[prost(string, tag = "1")]
    pub type_url: String,
    #[prost(bytes = "vec", tag = "2")]
    pub value: Vec<u8>,
}

/// Maximum headers per payload, to keep the linear lookup short. Real clients send at most ten.
pub const HEADERS_MAX: usize = 256;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PayloadError {
    /// A field or the message is shorter than its length says.
    Truncated,
    /// A varint of more than ten bytes, a field number 0, or a wire type that does not exist.
    Malformed,
    /// Protobuf groups are nested deeper than any encoder produces.
    TooDeep,
    NotUtf8(&'static str),
    TooManyHeaders,
}

impl fmt::Display for PayloadError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            PayloadError::Truncated => f.write_str("the payload is truncated"),
            PayloadError::Malformed => f.write_str("the payload is malformed protobuf"),
            PayloadError::TooDeep => f.write_str("the payload is nested too deeply"),
            PayloadError::NotUtf8(member) => write!(f, "the payload's {member} is not UTF-8"),
            PayloadError::TooManyHeaders => {
                write!(f, "the payload has more than {HEADERS_MAX} headers")
            }
        }
    }
}

impl std::error::Error for PayloadError {}

/// A zero-copy view of a received payload, meant to decode three times as fast as prost.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct PayloadView<'a> {
    /// The body's message type (`Metadata.type`); empty when absent.
    pub kind: &'a str,
    /// `Metadata.clientIp`; empty when absent.
    pub client_ip: &'a str,
    /// The JSON body (`Any.value`).
    pub body: &'a [u8],
    /// The whole message, which header lookups parse again. Empty if there are no headers.
    bytes: &'a [u8],
}

impl<'a> PayloadView<'a> {
    /// Reads one payload. Skips unknown fields, takes the last of repeated scalars, merges repeated
    /// messages, checks and drops `Any.type_url`. Never panics, never allocates.
    pub fn decode(bytes: &'a [u8]) -> Result<Self, PayloadError> {
        let mut view = Self { kind: "", client_ip: "", body: &[], bytes: &[] };
        let mut headers = 0;
        let mut fields = Fields(bytes);
        while let Some(field) = fields.next()? {
            match (field.number, field.bytes) {
                (2, Some(metadata)) => headers += view.merge_metadata(metadata)?,
                (3, Some(any)) => view.merge_any(any)?,
                _ => {}
            }
            if headers > HEADERS_MAX {
                return Err(PayloadError::TooManyHeaders);
            }
        }
        if headers > 0 {
            view.bytes = bytes;
        }
        Ok(view)
    }

    /// Looks up a header, ignoring case. If the name is repeated, the last value wins.
    pub fn header(&self, name: &str) -> Option<&'a str> {
        let entries = RawHeaders { payload: Fields(self.bytes), metadata: Fields(&[]) };
        let found = entries
            .filter_map(|bytes| parse_header_entry(bytes).ok())
            .filter(|(key, _)| key.eq_ignore_ascii_case(name.as_bytes()))
            .last();
        found.and_then(|(_, value)| std::str::from_utf8(value).ok())
    }

    /// All headers in wire order, at most [`HEADERS_MAX`]; a repeated key is returned each time.
    pub fn headers(&self) -> Headers<'a> {
        Headers(RawHeaders { payload: Fields(self.bytes), metadata: Fields(&[]) })
    }

    /// Merges an encoded `Metadata` message into this view; returns how many headers it has.
    fn merge_metadata(&mut self, bytes: &'a [u8]) -> Result<usize, PayloadError> {
        let mut headers = 0;
        let mut fields = Fields(bytes);
        while let Some(field) = fields.next()? {
            match (field.number, field.bytes) {
                (3, Some(kind)) => self.kind = decode_utf8(kind, "type")?,
                (8, Some(ip)) => self.client_ip = decode_utf8(ip, "clientIp")?,
                (7, Some(entry)) => {
                    parse_header(entry)?;
                    headers += 1;
                }
                _ => {}
            }
        }
        Ok(headers)
    }

    fn merge_any(&mut self, bytes: &'a [u8]) -> Result<(), PayloadError> {
        let mut fields = Fields(bytes);
        while let Some(field) = fields.next()? {
            match (field.number, field.bytes) {
                (1, Some(url)) => drop(decode_utf8(url, "type_url")?),
                (2, Some(value)) => self.body = value,
                _ => {}
            }
        }
        Ok(())
    }
}

impl fmt::Debug for PayloadView<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PayloadView")
            .field("kind", &self.kind)
            .field("client_ip", &self.client_ip)
            .field("headers", &self.headers().count())
            .field("body", &String::from_utf8_lossy(self.body))
            .finish()
    }
}

#[derive(Debug, Clone)]
pub struct Headers<'a>(RawHeaders<'a>);

impl<'a> Iterator for Headers<'a> {
    type Item = (&'a str, &'a str);

    fn next(&mut self) -> Option<Self::Item> {
        parse_header(self.0.next()?).ok()
    }
}

/// Iterates over the encoded header entries. Cannot fail: `decode` has validated the same bytes.
#[derive(Debug, Clone)]
struct RawHeaders<'a> {
    payload: Fields<'a>,
    metadata: Fields<'a>,
}

impl<'a> Iterator for RawHeaders<'a> {
    type Item = &'a [u8];

    fn next(&mut self) -> Option<&'a [u8]> {
        loop {
            while let Some(field) = self.metadata.next().ok()? {
                if let (7, Some(entry)) = (field.number, field.bytes) {
                    return Some(entry);
                }
            }
            let field = self.payload.next().ok()??;
            if let (2, Some(metadata)) = (field.number, field.bytes) {
                self.metadata = Fields(metadata);
            }
        }
    }
}

fn parse_header(bytes: &[u8]) -> Result<(&str, &str), PayloadError> {
    let (key, value) = parse_header_entry(bytes)?;
    Ok((decode_utf8(key, "header name")?, decode_utf8(value, "header value")?))
}

/// Parses one header map entry. A missing key or value is empty; if repeated, the last one wins.
fn parse_header_entry(bytes: &[u8]) -> Result<(&[u8], &[u8]), PayloadError> {
    let (mut key, mut value): (&[u8], &[u8]) = (&[], &[]);
    let mut fields = Fields(bytes);
    while let Some(field) = fields.next()? {
        match (field.number, field.bytes) {
            (1, Some(bytes)) => key = bytes,
            (2, Some(bytes)) => value = bytes,
            _ => {}
        }
    }
    Ok((key, value))
}

fn decode_utf8<'a>(bytes: &'a [u8], member: &'static str) -> Result<&'a str, PayloadError> {
    std::str::from_utf8(bytes).map_err(|_| PayloadError::NotUtf8(member))
}

/// The number of bytes that [`encode_head`] writes: the message size minus `body_len`.
pub fn payload_head_len(kind: &str, client_ip: &str, body_len: usize) -> usize {
    let metadata = string_field_len(kind) + string_field_len(client_ip);
    1 + varint_len(metadata)
        + metadata
        + 1
        + varint_len(protobuf_any_len(body_len))
        + any_header_len(body_len)
}

/// Writes the part of a payload that precedes its JSON, without headers (servers send none). The
/// caller then appends `body_len` bytes of JSON, in any number of chunks.
pub fn encode_head(kind: &str, client_ip: &str, body_len: usize, out: &mut Vec<u8>) {
    out.push(METADATA_TAG);
    write_varint(string_field_len(kind) + string_field_len(client_ip), out);
    write_string_field(TYPE_TAG, kind, out);
    write_string_field(CLIENT_IP_TAG, client_ip, out);
    out.push(BODY_TAG);
    write_varint(protobuf_any_len(body_len), out);
    if body_len > 0 {
        out.push(VALUE_TAG);
        write_varint(body_len, out);
    }
}

// Protobuf tags of length-delimited fields: the field number shifted left by 3, plus wire type 2.
const METADATA_TAG: u8 = 2 << 3 | 2;
const BODY_TAG: u8 = 3 << 3 | 2;
const TYPE_TAG: u8 = 3 << 3 | 2;
const CLIENT_IP_TAG: u8 = 8 << 3 | 2;
const VALUE_TAG: u8 = 2 << 3 | 2;

/// Encoded size of a string field; zero if empty, because proto3 omits empty scalars.
fn string_field_len(text: &str) -> usize {
    if text.is_empty() { 0 } else { 1 + varint_len(text.len()) + text.len() }
}

fn any_header_len(body_len: usize) -> usize {
    if body_len == 0 { 0 } else { 1 + varint_len(body_len) }
}

fn protobuf_any_len(body_len: usize) -> usize {
    any_header_len(body_len) + body_len
}

fn varint_len(value: usize) -> usize {
    (usize::BITS - (value | 1).leading_zeros()).div_ceil(7) as usize
}

fn write_string_field(tag: u8, text: &str, out: &mut Vec<u8>) {
    if !text.is_empty() {
        out.push(tag);
        write_varint(text.len(), out);
        out.extend_from_slice(text.as_bytes());
    }
}

fn write_varint(mut value: usize, out: &mut Vec<u8>) {
    while value >= 0x80 {
        out.push(value as u8 | 0x80);
        value >>= 7;
    }
    out.push(value as u8);
}

#[cfg(test)]
mod tests {
    use super::*;

    fn field(number: u8, bytes: &[u8]) -> Vec<u8> {
        [&[number << 3 | 2, u8::try_from(bytes.len()).unwrap()], bytes].concat()
    }

    fn encode_header(key: &str, value: &str) -> Vec<u8> {
        field(7, &[field(1, key.as_bytes()), field(2, value.as_bytes())].concat())
    }

    #[test]
    fn empty_input_decodes_to_an_empty_payload() {
        let view = PayloadView::decode(b"").unwrap();
        assert_eq!((view.kind, view.client_ip, view.body), ("", "", &b""[..]));
        assert_eq!(view.header("app"), None);
    }

    #[test]
    fn header_lookup_ignores_case_and_returns_the_last_match() {
        let entries = [
            encode_header("app", "a"),
            encode_header("Tag", "t"),
            encode_header("APP", "b"),
            field(7, b""),
        ];
        let bytes = [field(2, &entries.concat()), field(2, &encode_header("tag", "u"))].concat();
        let view = PayloadView::decode(&bytes).unwrap();
        assert_eq!(view.header("App"), Some("b"));
        assert_eq!(view.header("tag"), Some("u"));
        assert_eq!(view.header(""), Some(""));
        assert_eq!(view.header("other"), None);
        let all = [("app", "a"), ("Tag", "t"), ("APP", "b"), ("", ""), ("tag", "u")];
        assert_eq!(view.headers().collect::<Vec<_>>(), all);
    }

    #[test]
    fn last_repeated_scalar_wins_and_unknown_fields_are_skipped() {
        let metadata = [field(3, b"Old"), field(9, b"?"), field(3, b"New"), field(8, b"::1")];
        let any = [field(2, b"{}"), field(1, b"type"), field(4, b"\xff"), field(2, b"[]")];
        let parts = [field(1, b"\xff"), field(2, &metadata.concat()), field(3, &any.concat())];
        let bytes = parts.concat();
        let view = PayloadView::decode(&bytes).unwrap();
        assert_eq!((view.kind, view.client_ip, view.body), ("New", "::1", &b"[]"[..]));
    }

    #[test]
    fn invalid_utf8_error_names_the_field() {
        let header = |name: &[u8], value: &[u8]| {
            field(2, &field(7, &[field(1, name), field(2, value)].concat()))
        };
        for (bytes, member) in [
            (field(2, &field(3, b"\xff")), "type"),
            (field(2, &field(8, b"\xc3")), "clientIp"),
            (header(b"\xff", b""), "header name"),
            (header(b"a", b"\xff"), "header value"),
            (field(3, &field(1, b"\xff")), "type_url"),
        ] {
            assert_eq!(PayloadView::decode(&bytes), Err(PayloadError::NotUtf8(member)));
        }
    }

    #[test]
    fn empty_body_is_encoded_as_an_empty_any_message() {
        let mut bytes = vec![];
        encode_head("T", "", 0, &mut bytes);
        assert_eq!(bytes, [field(2, &field(3, b"T")), field(3, b"")].concat());
        assert_eq!(payload_head_len("T", "", 0), bytes.len());
    }
}
