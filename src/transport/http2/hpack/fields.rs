//! Decoded request headers and their validation (RFC 9113, 8).

use super::atoms::{AtomId, Atoms};
use super::static_table;

/// The classification of a header field for validation. Cached in each atom.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FieldKind {
    Method,
    Scheme,
    /// A non-empty `:path`.
    Path,
    Authority,
    ContentLength,
    Regular,
    Malformed,
}

/// Determines the kind of a field. Malformed are: unknown pseudo-fields, connection-specific
/// fields, upper case, control characters, and `te` other than `trailers` (RFC 9113, 8.2 and 8.3).
pub fn classify_field(name: &[u8], value: &[u8]) -> FieldKind {
    if !value_is_valid(value) {
        return FieldKind::Malformed;
    }
    match name {
        b":method" => FieldKind::Method,
        b":scheme" => FieldKind::Scheme,
        b":path" if !value.is_empty() => FieldKind::Path,
        b":authority" => FieldKind::Authority,
        b"content-length" => FieldKind::ContentLength,
        b"te" if value != b"trailers" => FieldKind::Malformed,
        b"connection" | b"proxy-connection" | b"keep-alive" | b"transfer-encoding" | b"upgrade" => {
            FieldKind::Malformed
        }
        _ if name_is_valid(name) => FieldKind::Regular,
        _ => FieldKind::Malformed,
    }
}

fn static_entry_kind(index: usize) -> FieldKind {
    match index {
        1 => FieldKind::Authority,
        2 | 3 => FieldKind::Method,
        4 | 5 => FieldKind::Path,
        6 | 7 => FieldKind::Scheme,
        28 => FieldKind::ContentLength,
        // `:status` and `transfer-encoding`.
        8..=14 | 57 => FieldKind::Malformed,
        _ => FieldKind::Regular,
    }
}

fn name_is_valid(name: &[u8]) -> bool {
    let token = |&byte: &u8| match byte {
        b'a'..=b'z' | b'0'..=b'9' => true,
        _ => b"!#$%&'*+-.^_`|~".contains(&byte),
    };
    !name.is_empty() && name.iter().all(token)
}

fn value_is_valid(value: &[u8]) -> bool {
    let edge = |byte: Option<&u8>| matches!(byte, Some(b' ' | b'\t'));
    !edge(value.first())
        && !edge(value.last())
        && !value.iter().any(|byte| matches!(byte, b'\0' | b'\r' | b'\n'))
}

#[derive(Debug, Clone, Copy)]
enum FieldSource {
    Static(u8),
    Atom(AtomId),
    Scratch { start: u32, name_bytes: u16, value_bytes: u16 },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HeadError {
    /// The head violates RFC 9113, section 8, so its stream is reset.
    Malformed,
    /// Exceeds the header list limit: rejected with 431.
    TooLarge,
}

/// The headers or trailers that this core decoded last. Reused to avoid allocations.
#[derive(Default)]
pub struct Head {
    fields: Vec<FieldSource>,
    scratch: Vec<u8>,
    list_bytes: usize,
    list_bytes_max: usize,
    malformed: bool,
    regular_seen: bool,
    method: Option<FieldSource>,
    path: Option<FieldSource>,
    scheme: bool,
    authority: bool,
    content_length: Option<u64>,
}

impl Head {
    /// Clears the head for the next block, of which at most `list_bytes_max` bytes are kept.
    pub fn clear(&mut self, list_bytes_max: usize) {
        self.fields.clear();
        self.scratch.clear();
        self.list_bytes = 0;
        self.list_bytes_max = list_bytes_max;
        self.malformed = false;
        self.regular_seen = false;
        self.method = None;
        self.path = None;
        self.scheme = false;
        self.authority = false;
        self.content_length = None;
    }

    /// The size of the list by the rule of RFC 9113, 6.5.2, including dropped fields.
    pub fn list_bytes(&self) -> usize {
        self.list_bytes
    }

    /// Adds a field's size to the list. Returns `false` if the limit is exceeded: drop the field.
    fn count_field(&mut self, bytes: usize) -> bool {
        self.list_bytes += bytes + super::table::ENTRY_OVERHEAD_BYTES;
        self.list_bytes <= self.list_bytes_max
    }

    /// Adds a field of the static table; `index` is 1 to 61.
    pub fn push_static(&mut self, index: usize) {
        let (name, value) = static_table::ENTRIES[index - 1];
        if self.count_field(name.len() + value.len()) {
            let kind = static_entry_kind(index);
            self.record_field(kind, FieldSource::Static(index as u8 - 1));
            if kind == FieldKind::ContentLength {
                self.set_content_length(value.as_bytes());
            }
        }
    }

    pub fn push_atom(&mut self, id: AtomId, atoms: &Atoms) {
        let (kind, bytes) = atoms.kind_and_bytes(id);
        if self.count_field(bytes) {
            self.record_field(kind, FieldSource::Atom(id));
            if kind == FieldKind::ContentLength {
                self.set_content_length(atoms.get(id).1);
            }
        }
    }

    pub fn push_literal(&mut self, name: &[u8], value: &[u8]) {
        if !self.count_field(name.len() + value.len()) {
            return;
        }
        let (Ok(name_bytes), Ok(value_bytes)) =
            (u16::try_from(name.len()), u16::try_from(value.len()))
        else {
            self.malformed = true;
            return;
        };
        let start = self.scratch.len() as u32;
        self.scratch.extend_from_slice(name);
        self.scratch.extend_from_slice(value);
        let source = FieldSource::Scratch { start, name_bytes, value_bytes };
        let kind = classify_field(name, value);
        self.record_field(kind, source);
        if kind == FieldKind::ContentLength {
            self.set_content_length(value);
        }
    }

    fn record_field(&mut self, kind: FieldKind, source: FieldSource) {
        let is_first = match kind {
            FieldKind::Method => self.method.replace(source).is_none(),
            FieldKind::Path => self.path.replace(source).is_none(),
            FieldKind::Scheme => !std::mem::replace(&mut self.scheme, true),
            FieldKind::Authority => !std::mem::replace(&mut self.authority, true),
            FieldKind::Regular | FieldKind::ContentLength => {
                self.regular_seen = true;
                self.fields.push(source);
                return;
            }
            FieldKind::Malformed => {
                self.fields.push(source);
                false
            }
        };
        // Pseudo-fields come first, and each only once (RFC 9113, 8.3).
        self.malformed |= !is_first || self.regular_seen;
    }

    fn set_content_length(&mut self, value: &[u8]) {
        let digits = !value.is_empty() && value.len() <= 19 && value.iter().all(u8::is_ascii_digit);
        let number = value.iter().fold(0u64, |sum, digit| {
            sum.wrapping_mul(10).wrapping_add(u64::from(digit.wrapping_sub(b'0')))
        });
        self.malformed |= !digits || self.content_length.is_some_and(|previous| previous != number);
        self.content_length = Some(number);
    }

    pub fn check_request(&self, atoms: &Atoms) -> Result<(), HeadError> {
        if self.list_bytes > self.list_bytes_max {
            return Err(HeadError::TooLarge);
        }
        let connect = self.method(atoms) == b"CONNECT";
        let complete = match connect {
            true => self.authority && !self.scheme && self.path.is_none(),
            false => self.method.is_some() && self.scheme && self.path.is_some(),
        };
        if self.malformed || !complete { Err(HeadError::Malformed) } else { Ok(()) }
    }

    pub fn check_trailers(&self) -> Result<(), HeadError> {
        if self.list_bytes > self.list_bytes_max {
            return Err(HeadError::TooLarge);
        }
        let pseudo = self.method.is_some() || self.path.is_some() || self.scheme || self.authority;
        if self.malformed || pseudo { Err(HeadError::Malformed) } else { Ok(()) }
    }

    pub fn method<'a>(&'a self, atoms: &'a Atoms) -> &'a [u8] {
        self.method.map_or(&[], |source| self.name_and_value(source, atoms).1)
    }

    pub fn path<'a>(&'a self, atoms: &'a Atoms) -> &'a [u8] {
        self.path.map_or(&[], |source| self.name_and_value(source, atoms).1)
    }

    pub fn content_length(&self) -> Option<u64> {
        self.content_length
    }

    /// Iterates over the regular and malformed fields in order, as (name, value).
    pub fn fields<'a>(&'a self, atoms: &'a Atoms) -> impl Iterator<Item = (&'a [u8], &'a [u8])> {
        self.fields.iter().map(|source| self.name_and_value(*source, atoms))
    }

    fn name_and_value<'a>(&'a self, source: FieldSource, atoms: &'a Atoms) -> (&'a [u8], &'a [u8]) {
        match source {
            FieldSource::Static(at) => {
                let (name, value) = static_table::ENTRIES[usize::from(at)];
                (name.as_bytes(), value.as_bytes())
            }
            FieldSource::Atom(id) => {
                let (name, value, _) = atoms.get(id);
                (name, value)
            }
            FieldSource::Scratch { start, name_bytes, value_bytes } => {
                let text = &self.scratch[start as usize..];
                let (name, rest) = text.split_at(usize::from(name_bytes));
                (name, &rest[..usize::from(value_bytes)])
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn precomputed_kinds_of_static_table_entries_match_classification() {
        for (at, (name, value)) in static_table::ENTRIES.iter().enumerate() {
            let kind = classify_field(name.as_bytes(), value.as_bytes());
            assert_eq!(static_entry_kind(at + 1), kind, "{name}");
        }
    }
}
