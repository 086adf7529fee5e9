//! Writes responses into a given buffer (RFC 1035 4, 2308, 6891, 8914). Nothing is allocated.

use super::limits::DATAGRAM_BYTES_MAX;
use super::message::{Edns, HEADER_BYTES, Header, Query, RESPONSE, Rcode, TYPE_OPT};

const AUTHORITATIVE: u16 = 0x0400;
const TRUNCATED: u16 = 0x0200;
const RECURSION_AVAILABLE: u16 = 0x0080;

const OPT_BYTES: usize = 11;
const OPTION_ERROR: u16 = 15;
pub const CLASS_IN: u16 = 1;

pub const TYPE_A: u16 = 1;
pub const TYPE_NS: u16 = 2;
pub const TYPE_CNAME: u16 = 5;
pub const TYPE_SOA: u16 = 6;
pub const TYPE_AAAA: u16 = 28;
pub const TYPE_SRV: u16 = 33;
pub const TYPE_ANY: u16 = 255;

/// An Extended DNS Error, as defined in RFC 8914.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ExtendedError {
    pub code: u16,
    pub text: &'static str,
}

pub const NOT_READY: ExtendedError =
    ExtendedError { code: 14, text: "the server has just started" };
pub const INCOMPLETE: ExtendedError =
    ExtendedError { code: 14, text: "the instance lists are incomplete" };
pub const PROHIBITED: ExtendedError =
    ExtendedError { code: 18, text: "client address is not allowed" };
pub const NOT_SERVED: ExtendedError =
    ExtendedError { code: 18, text: "namespace is not served over DNS" };
pub const AMBIGUOUS: ExtendedError =
    ExtendedError { code: 0, text: "several services map to this name" };
pub const BUSY: ExtendedError = ExtendedError { code: 0, text: "server is overloaded or starting" };
pub const NO_UPSTREAM: ExtendedError =
    ExtendedError { code: 22, text: "no upstream server is reachable" };
pub const NOT_AUTHORITATIVE: ExtendedError =
    ExtendedError { code: 20, text: "not authoritative for this name" };

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Section {
    Answer = 6,
    Authority = 8,
    Additional = 10,
}

pub struct ResponseWriter<'a> {
    out: &'a mut [u8],
    len: usize,
    /// The offset at which records must end, to leave space for the OPT record.
    end: usize,
    flags: u16,
    edns: Option<Edns>,
    code: Rcode,
    reason: Option<ExtendedError>,
}

impl<'a> ResponseWriter<'a> {
    /// Starts a response that echoes the question. `bytes_max` must not exceed `out.len()`.
    pub fn new(query: &Query<'_>, out: &'a mut [u8], bytes_max: usize) -> Self {
        let mut response = Self::header_only(query.header, query.edns, &mut out[..bytes_max]);
        response.out[HEADER_BYTES..][..query.question.len()].copy_from_slice(query.question);
        response.len += query.question.len();
        response.out[5] = 1;
        response
    }

    /// Starts a response without a question section, for a message that could not be parsed.
    pub fn header_only(head: Header, edns: Option<Edns>, out: &'a mut [u8]) -> Self {
        out[..HEADER_BYTES].fill(0);
        out[..2].copy_from_slice(&head.id.to_be_bytes());
        let flags = head.flags | RESPONSE;
        let end = out.len() - if edns.is_some() { OPT_BYTES } else { 0 };
        Self { out, len: HEADER_BYTES, end, flags, edns, code: Rcode::NoError, reason: None }
    }

    pub fn set_authoritative(&mut self) -> &mut Self {
        self.flags |= AUTHORITATIVE;
        self
    }

    pub fn set_recursion_available(&mut self, is_available: bool) -> &mut Self {
        self.flags |= if is_available { RECURSION_AVAILABLE } else { 0 };
        self
    }

    pub fn set_truncated(&mut self) -> &mut Self {
        self.flags |= TRUNCATED;
        self
    }

    pub fn with_rcode(&mut self, code: Rcode) -> &mut Self {
        self.code = code;
        self
    }

    pub fn with_extended_error(&mut self, reason: ExtendedError) -> &mut Self {
        self.reason = Some(reason);
        self
    }

    pub fn has_no_answers(&self) -> bool {
        self.out[Section::Answer as usize..][..2] == [0, 0]
    }

    pub fn is_truncated(&self) -> bool {
        self.flags & TRUNCATED != 0
    }

    pub fn len(&self) -> usize {
        self.len
    }

    /// Adds a record whose name is at the given offset of the response; `data` writes its RDATA.
    /// Returns false, and adds nothing, if the record does not fit.
    pub fn add_record(
        &mut self,
        section: Section,
        name_at: usize,
        (kind, ttl_s): (u16, u32),
        data: impl FnOnce(&mut dyn FnMut(u8)),
    ) -> bool {
        let start = self.len;
        let mut at = start + 12;
        if at > self.end {
            return false;
        }
        let (out, end) = (&mut *self.out, self.end);
        data(&mut |byte| {
            if at < end {
                out[at] = byte;
            }
            at += 1;
        });
        if at > end {
            return false;
        }
        let length = (at - start - 12) as u16;
        out[start..][..2].copy_from_slice(&compression_pointer(name_at));
        out[start + 2..][..2].copy_from_slice(&kind.to_be_bytes());
        out[start + 4..][..2].copy_from_slice(&CLASS_IN.to_be_bytes());
        out[start + 6..][..4].copy_from_slice(&ttl_s.to_be_bytes());
        out[start + 10..][..2].copy_from_slice(&length.to_be_bytes());
        self.len = at;
        self.increment_count(section);
        true
    }

    fn increment_count(&mut self, section: Section) {
        let field = &mut self.out[section as usize..][..2];
        let count = u16::from_be_bytes([field[0], field[1]]) + 1;
        field.copy_from_slice(&count.to_be_bytes());
    }

    /// Writes the OPT record and the flags, and returns the length.
    pub fn finish(&mut self) -> usize {
        if let Some(edns) = self.edns {
            self.increment_count(Section::Additional);
            let start = self.len;
            self.out[start..][..OPT_BYTES].fill(0);
            self.out[start + 1..][..2].copy_from_slice(&TYPE_OPT.to_be_bytes());
            self.out[start + 3..][..2].copy_from_slice(&(DATAGRAM_BYTES_MAX as u16).to_be_bytes());
            self.out[start + 5] = (self.code as u16 >> 4) as u8;
            self.out[start + 7] = u8::from(edns.dnssec_ok) << 7;
            self.len += OPT_BYTES;
            self.write_extended_error(start + 9);
        }
        self.flags |= self.code as u16 & 15;
        self.out[2..4].copy_from_slice(&self.flags.to_be_bytes());
        self.len
    }

    fn write_extended_error(&mut self, length_at: usize) {
        let Some(ExtendedError { code, text }) = self.reason else { return };
        let bytes = 6 + text.len();
        if self.len + bytes > self.end + OPT_BYTES {
            return;
        }
        let option = &mut self.out[self.len..][..bytes];
        option[..2].copy_from_slice(&OPTION_ERROR.to_be_bytes());
        option[2..4].copy_from_slice(&(2 + text.len() as u16).to_be_bytes());
        option[4..6].copy_from_slice(&code.to_be_bytes());
        option[6..].copy_from_slice(text.as_bytes());
        self.out[length_at..][..2].copy_from_slice(&(bytes as u16).to_be_bytes());
        self.len += bytes;
    }
}

/// A compression pointer to the name at this offset (RFC 1035 4.1.4).
pub fn compression_pointer(at: usize) -> [u8; 2] {
    (0xc000 | at as u16).to_be_bytes()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::message;

    const QUERY: &[u8] = b"\x12\x34\x01\0\0\x01\0\0\0\0\0\x01\x01s\x05nacos\0\0\x01\0\x01\
                           \0\0\x29\x10\0\0\0\0\0\0\0";

    #[test]
    fn response_has_the_expected_bytes() {
        let query = message::parse(QUERY).unwrap();
        let mut out = [0xff; 512];
        let mut response = ResponseWriter::new(&query, &mut out, 512);
        assert!(response.add_record(Section::Answer, 12, (TYPE_A, 7), |push| {
            [10, 0, 0, 1].into_iter().for_each(push);
        }));
        response.set_authoritative().with_extended_error(AMBIGUOUS);
        let length = response.finish();
        let expected = [
            &b"\x12\x34\x85\0\0\x01\0\x01\0\0\0\x01\x01s\x05nacos\0\0\x01\0\x01"[..],
            b"\xc0\x0c\0\x01\0\x01\0\0\0\x07\0\x04\x0a\0\0\x01",
            b"\0\0\x29\x04\xd0\0\0\0\0\0\x27\0\x0f\0\x23\0\0several services map to this name",
        ];
        assert_eq!(out[..length], expected.concat());
    }

    #[test]
    fn records_that_do_not_fit_are_omitted() {
        let query = message::parse(QUERY).unwrap();
        let mut out = [0; 64];
        let (mut response, mut count) = (ResponseWriter::new(&query, &mut out, 64), 0);
        while response.add_record(Section::Answer, 12, (TYPE_A, 7), |push| {
            [10, 0, 0, 1].into_iter().for_each(push);
        }) {
            count += 1;
        }
        response.set_truncated().with_extended_error(AMBIGUOUS).with_rcode(Rcode::BadVersion);
        let length = response.finish();
        assert_eq!((count, length), (1, 25 + 16 + OPT_BYTES));
        assert_eq!(out[..12], *b"\x12\x34\x83\0\0\x01\0\x01\0\0\0\x01");
        assert_eq!(out[25 + 16 + 5], 1, "the high bits of the code");
    }
}
