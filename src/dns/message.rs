//! Parses queries (RFC 1035 4, RFC 6891). Never panics on any input.

pub const NAME_BYTES_MAX: usize = 255;

pub const HEADER_BYTES: usize = 12;
const LABEL_BYTES_MAX: u8 = 63;
pub const TYPE_OPT: u16 = 41;

/// The QR bit. Responses are never answered, so that two servers cannot form a loop.
pub const RESPONSE: u16 = 0x8000;
const OPCODE: u16 = 0x7800;
pub const RECURSION_DESIRED: u16 = 0x0100;
const CHECKING_DISABLED: u16 = 0x0010;
/// Header bits that a response copies from the query (RFC 1035 4.1.1, RFC 4035 3).
const ECHOED_FLAGS: u16 = OPCODE | RECURSION_DESIRED | CHECKING_DISABLED;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Rcode {
    NoError = 0,
    FormErr = 1,
    ServFail = 2,
    NxDomain = 3,
    NotImp = 4,
    Refused = 5,
    /// The EDNS version is unknown. The high bits of this response code go in the OPT record.
    BadVersion = 16,
}

/// A name in wire format, in lower case.
#[derive(Debug, Clone, Copy)]
pub struct DomainName {
    bytes: [u8; NAME_BYTES_MAX],
    len: u8,
}

impl DomainName {
    pub fn from_wire(wire: &[u8]) -> Option<Self> {
        Reader { bytes: wire, at: 0 }.read_name()
    }

    /// Returns the name in wire format: length-prefixed labels, ending with the empty root label.
    pub fn wire_bytes(&self) -> &[u8] {
        &self.bytes[..usize::from(self.len)]
    }

    pub fn labels(&self) -> impl Iterator<Item = &[u8]> {
        labels(self.wire_bytes())
    }
}

pub fn labels(mut wire: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || {
        let (length, rest) = wire.split_first().filter(|(length, _)| **length > 0)?;
        let (label, rest) = rest.split_at_checked(usize::from(*length))?;
        wire = rest;
        Some(label)
    })
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Edns {
    /// The maximum UDP response size that the client accepts.
    pub bytes_max: u16,
    /// The offset of `bytes_max` in the query.
    pub bytes_max_at: usize,
    pub version: u8,
    /// The DO bit, which a response copies (RFC 3225 3).
    pub dnssec_ok: bool,
}

/// A well-formed query with one question.
#[derive(Debug, Clone)]
pub struct Query<'a> {
    pub header: Header,
    /// The raw question section. Responses echo it unchanged, because clients compare case too.
    pub question: &'a [u8],
    pub name: DomainName,
    pub kind: u16,
    pub class: u16,
    pub edns: Option<Edns>,
}

/// The header fields that a response copies from the query.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Header {
    pub id: u16,
    pub flags: u16,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ParseError {
    /// Send no response: the message is not DNS, or is itself a response.
    Ignore,
    /// Send an error response, with an OPT record if the query has one (RFC 6891 7).
    Respond(Header, Rcode, Option<Edns>),
}

struct Reader<'a> {
    bytes: &'a [u8],
    at: usize,
}

impl<'a> Reader<'a> {
    fn read_bytes(&mut self, count: usize) -> Option<&'a [u8]> {
        let taken = self.bytes.get(self.at..self.at.checked_add(count)?)?;
        self.at += count;
        Some(taken)
    }

    fn read_u8(&mut self) -> Option<u8> {
        self.read_bytes(1).map(|bytes| bytes[0])
    }

    fn read_u16(&mut self) -> Option<u16> {
        self.read_bytes(2).map(|bytes| u16::from_be_bytes([bytes[0], bytes[1]]))
    }

    /// Reads an uncompressed name. The question name comes first, so it has no pointers.
    fn read_name(&mut self) -> Option<DomainName> {
        let mut name = DomainName { bytes: [0; NAME_BYTES_MAX], len: 0 };
        loop {
            let length = self.read_u8().filter(|length| *length <= LABEL_BYTES_MAX)?;
            let label = self.read_bytes(usize::from(length))?;
            let start = usize::from(name.len);
            let target = name.bytes.get_mut(start..start + 1 + label.len())?;
            target[0] = length;
            target[1..].copy_from_slice(label);
            target[1..].make_ascii_lowercase();
            name.len += 1 + length;
            if length == 0 {
                return Some(name);
            }
        }
    }

    /// Skips a domain name, which may end with a compression pointer.
    fn skip_name(&mut self) -> Option<()> {
        loop {
            match self.read_u8()? {
                0 => return Some(()),
                length @ 1..=LABEL_BYTES_MAX => _ = self.read_bytes(usize::from(length))?,
                0xc0.. => return self.read_u8().map(drop),
                _ => return None,
            }
        }
    }

    /// Reads a record. Returns `None` if it is malformed, and `Some(None)` if it is not OPT.
    fn read_record(&mut self) -> Option<Option<Edns>> {
        self.skip_name()?;
        let kind = self.read_u16()?;
        let bytes_max_at = self.at;
        let bytes_max = self.read_u16()?;
        let ttl = self.read_bytes(4)?;
        let length = self.read_u16()?;
        self.read_bytes(usize::from(length))?;
        let edns = Edns { bytes_max, bytes_max_at, version: ttl[1], dnssec_ok: ttl[2] & 0x80 != 0 };
        Some((kind == TYPE_OPT).then_some(edns))
    }

    /// Whether the EDNS options fill the OPT record just read. Only version 0 has a known format.
    fn has_valid_options(&self, edns: Edns) -> bool {
        // RDATA starts after the CLASS, TTL and RDLENGTH fields.
        let mut options = &self.bytes[edns.bytes_max_at + 8..self.at];
        while let [_, _, high, low, rest @ ..] = options
            && let Some(next) = rest.get(usize::from(u16::from_be_bytes([*high, *low]))..)
        {
            options = next;
        }
        options.is_empty() || edns.version > 0
    }

    /// Reads the additional section. It may have one OPT record, whose name must be the root.
    fn read_edns(&mut self, records: u16) -> Option<Option<Edns>> {
        let mut found = None;
        for _ in 0..records {
            let is_root = self.bytes.get(self.at) == Some(&0);
            if let Some(edns) = self.read_record()?
                && (!is_root || !self.has_valid_options(edns) || found.replace(edns).is_some())
            {
                return None;
            }
        }
        Some(found)
    }
}

/// Finds the first OPT record in a message that failed to parse, for use in the error response.
fn find_edns(bytes: &[u8], questions: u16) -> Option<Edns> {
    let mut reader = Reader { bytes, at: HEADER_BYTES };
    for _ in 0..questions {
        reader.skip_name()?;
        reader.read_bytes(4)?;
    }
    std::iter::from_fn(|| reader.read_record()).flatten().next()
}

pub fn parse(bytes: &[u8]) -> Result<Query<'_>, ParseError> {
    let mut reader = Reader { bytes, at: 0 };
    let mut field = || reader.read_u16().ok_or(ParseError::Ignore);
    let (id, flags) = (field()?, field()?);
    let [questions, answers, authorities, additional] = [field()?, field()?, field()?, field()?];
    if flags & RESPONSE != 0 {
        return Err(ParseError::Ignore);
    }
    let header = Header { id, flags: flags & ECHOED_FLAGS };
    let error = |code| ParseError::Respond(header, code, find_edns(bytes, questions));
    if flags & OPCODE != 0 {
        return Err(error(Rcode::NotImp));
    }
    let (name, kind, class) = (reader.read_name(), reader.read_u16(), reader.read_u16());
    let ((1, 0, 0), Some(name), Some(kind), Some(class)) =
        ((questions, answers, authorities), name, kind, class)
    else {
        return Err(error(Rcode::FormErr));
    };
    let question = &bytes[HEADER_BYTES..reader.at];
    let edns = reader.read_edns(additional).ok_or_else(|| error(Rcode::FormErr))?;
    Ok(Query { header, question, name, kind, class, edns })
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    /// The query of `dig orders.NACOS`, with EDNS version 0 and a UDP size of 1,232 bytes.
    const SAMPLE_QUERY: &[u8] =
        b"\x12\x34\x01\x20\0\x01\0\0\0\0\0\x01\x06orders\x05NACOS\0\0\x01\0\x01\
                            \0\0\x29\x04\xd0\0\0\0\0\0\0";

    fn patched_query(at: usize, byte: u8) -> Vec<u8> {
        let mut bytes = SAMPLE_QUERY.to_vec();
        bytes[at] = byte;
        bytes
    }

    #[test]
    fn parses_a_query() {
        let query = parse(SAMPLE_QUERY).unwrap();
        assert_eq!(query.header, Header { id: 0x1234, flags: RECURSION_DESIRED });
        assert_eq!(query.name.wire_bytes(), b"\x06orders\x05nacos\0");
        assert_eq!(query.name.labels().collect::<Vec<_>>(), [&b"orders"[..], b"nacos"]);
        assert_eq!((query.kind, query.class), (1, 1));
        assert_eq!(query.question, b"\x06orders\x05NACOS\0\0\x01\0\x01");
        let edns = query.edns.unwrap();
        assert_eq!((edns.bytes_max, edns.version), (1_232, 0));
        assert_eq!(SAMPLE_QUERY[edns.bytes_max_at..][..2], [0x04, 0xd0]);
    }

    #[test]
    fn invalid_queries_get_an_error_or_are_ignored() {
        let malformed = |bytes: &[u8]| match parse(bytes) {
            Err(ParseError::Respond(_, code, _)) => code,
            other => panic!("{other:?}"),
        };
        for cut in 0..SAMPLE_QUERY.len() {
            match parse(&SAMPLE_QUERY[..cut]) {
                Err(ParseError::Ignore) if cut < HEADER_BYTES => {}
                Err(ParseError::Respond(_, Rcode::FormErr, _)) if cut >= HEADER_BYTES => {}
                other => panic!("{cut} bytes: {other:?}"),
            }
        }
        assert_eq!(parse(&patched_query(2, 0x81)).unwrap_err(), ParseError::Ignore, "an answer");
        assert_eq!(malformed(&patched_query(2, 0x28)), Rcode::NotImp, "an update");
        for (at, byte, what) in [
            (5, 0, "no question"),
            (5, 2, "two questions"),
            (7, 1, "an answer within"),
            (12, 0xc0, "a pointer as the name"),
            (12, 0x40, "an unknown kind of label"),
            (30, 1, "EDNS with a name"),
            (11, 2, "a record that is not there"),
        ] {
            assert_eq!(malformed(&patched_query(at, byte)), Rcode::FormErr, "{what}");
        }
        let mut twice = patched_query(11, 2);
        twice.extend_from_slice(&SAMPLE_QUERY[30..]);
        assert_eq!(malformed(&twice), Rcode::FormErr, "EDNS twice");
    }

    #[test]
    fn edns_option_lengths_must_add_up_to_the_record_length() {
        let query =
            |data: &[u8]| [&patched_query(SAMPLE_QUERY.len() - 1, data.len() as u8), data].concat();
        assert!(parse(&query(b"\0\x0a\0\x01a\0\x0c\0\0")).is_ok());
        for data in [&b"\0\x0a\0\x09a"[..], b"\0\x0a\0\0a"] {
            let error = parse(&query(data)).unwrap_err();
            assert!(matches!(error, ParseError::Respond(_, Rcode::FormErr, Some(_))), "{error:?}");
        }
    }

    #[test]
    fn names_are_limited_to_255_bytes() {
        let query = |labels: usize| {
            let mut bytes = b"\0\0\0\0\0\x01\0\0\0\0\0\0".to_vec();
            (0..labels).for_each(|_| bytes.extend_from_slice(b"\x01a"));
            bytes.extend_from_slice(b"\0\0\x01\0\x01");
            bytes
        };
        assert_eq!(parse(&query(127)).unwrap().name.wire_bytes().len(), 255);
        assert!(parse(&query(128)).is_err());
    }

    proptest! {
        #[test]
        fn parse_never_panics(bytes in proptest::collection::vec(any::<u8>(), 0..600)) {
            let _ = parse(&bytes);
        }

        #[test]
        fn mutated_queries_fail_or_yield_a_valid_name(
            changes in proptest::collection::vec((0..SAMPLE_QUERY.len(), any::<u8>()), 1..6),
        ) {
            let mut bytes = SAMPLE_QUERY.to_vec();
            changes.iter().for_each(|(at, byte)| bytes[*at] = *byte);
            if let Ok(query) = parse(&bytes) {
                prop_assert!(query.name.wire_bytes().len() <= NAME_BYTES_MAX);
                prop_assert!(query.name.wire_bytes().ends_with(b"\0"));
            }
        }
    }
}
