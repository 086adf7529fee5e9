//! Iterates over the fields of a protobuf message without copying.

use crate::payload::PayloadError;

/// Deepest nesting of protobuf groups that is accepted: the limit of Java and prost.
const GROUP_DEPTH_MAX: u32 = 100;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Field<'a> {
    pub number: u32,
    /// The field's value; `None` if not length-delimited, which never occurs in Nacos' messages.
    pub bytes: Option<&'a [u8]>,
}

#[derive(Debug, Clone)]
pub struct Fields<'a>(pub &'a [u8]);

impl<'a> Fields<'a> {
    /// Returns the next field. Values that are not length-delimited are skipped.
    #[inline]
    #[expect(clippy::should_implement_trait, reason = "it is fallible")]
    pub fn next(&mut self) -> Result<Option<Field<'a>>, PayloadError> {
        // Fast path: one-byte tag and one-byte length, as in every field of a small message.
        if let [tag @ 8..0x80, length @ 0..0x80, rest @ ..] = self.0
            && tag & 7 == 2
            && let Some((bytes, rest)) = rest.split_at_checked(usize::from(*length))
        {
            self.0 = rest;
            return Ok(Some(Field { number: u32::from(tag >> 3), bytes: Some(bytes) }));
        }
        self.next_slow()
    }

    fn next_slow(&mut self) -> Result<Option<Field<'a>>, PayloadError> {
        if self.0.is_empty() {
            return Ok(None);
        }
        let (number, wire_type) = self.read_tag()?;
        if wire_type == 2 {
            return Ok(Some(Field { number, bytes: Some(self.read_delimited()?) }));
        }
        self.skip_value(number, wire_type, GROUP_DEPTH_MAX)?;
        Ok(Some(Field { number, bytes: None }))
    }

    fn read_tag(&mut self) -> Result<(u32, u8), PayloadError> {
        let tag = u32::try_from(self.read_varint()?).map_err(|_| PayloadError::Malformed)?;
        if tag < 8 {
            return Err(PayloadError::Malformed);
        }
        Ok((tag >> 3, (tag & 7) as u8))
    }

    #[inline]
    fn read_varint(&mut self) -> Result<u64, PayloadError> {
        if let [byte @ 0..0x80, rest @ ..] = self.0 {
            self.0 = rest;
            return Ok(u64::from(*byte));
        }
        self.read_multi_byte_varint()
    }

    fn read_multi_byte_varint(&mut self) -> Result<u64, PayloadError> {
        let mut value = 0;
        for (index, byte) in self.0.iter().enumerate().take(10) {
            // The tenth byte can hold only one more bit.
            if index == 9 && *byte > 1 {
                return Err(PayloadError::Malformed);
            }
            value |= u64::from(byte & 0x7f) << (7 * index);
            if *byte < 0x80 {
                self.0 = &self.0[index + 1..];
                return Ok(value);
            }
        }
        Err(if self.0.len() < 10 { PayloadError::Truncated } else { PayloadError::Malformed })
    }

    #[inline]
    fn read_delimited(&mut self) -> Result<&'a [u8], PayloadError> {
        let length = usize::try_from(self.read_varint()?).map_err(|_| PayloadError::Truncated)?;
        self.read_bytes(length)
    }

    #[inline]
    fn read_bytes(&mut self, length: usize) -> Result<&'a [u8], PayloadError> {
        let (head, rest) = self.0.split_at_checked(length).ok_or(PayloadError::Truncated)?;
        self.0 = rest;
        Ok(head)
    }

    /// Skips the value of a field whose tag was read. Recurses at most `depth` times.
    fn skip_value(&mut self, number: u32, wire_type: u8, depth: u32) -> Result<(), PayloadError> {
        match wire_type {
            0 => self.read_varint().map(drop),
            1 => self.read_bytes(8).map(drop),
            2 => self.read_delimited().map(drop),
            3 => self.skip_group(number, depth),
            5 => self.read_bytes(4).map(drop),
            _ => Err(PayloadError::Malformed),
        }
    }

    fn skip_group(&mut self, number: u32, depth: u32) -> Result<(), PayloadError> {
        let depth = depth.checked_sub(1).ok_or(PayloadError::TooDeep)?;
        loop {
            if self.0.is_empty() {
                return Err(PayloadError::Truncated);
            }
            match self.read_tag()? {
                (end, 4) if end == number => return Ok(()),
                (_, 4) => return Err(PayloadError::Malformed),
                (inner, wire_type) => self.skip_value(inner, wire_type, depth)?,
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    type RawField<'a> = (u32, Option<&'a [u8]>);

    fn collect_fields(bytes: &[u8]) -> Result<Vec<RawField<'_>>, PayloadError> {
        let mut fields = Fields(bytes);
        let mut seen = vec![];
        while let Some(field) = fields.next()? {
            seen.push((field.number, field.bytes));
        }
        Ok(seen)
    }

    #[test]
    fn skips_every_wire_type() {
        let table: [(&[u8], &[RawField<'_>]); 8] = [
            (b"", &[]),
            (b"\x12\x02ab", &[(2, Some(b"ab"))]),
            (b"\x12\x00", &[(2, Some(b""))]),
            (b"\x08\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01", &[(1, None)]),
            (b"\x0912345678\x12\x01a", &[(1, None), (2, Some(b"a"))]),
            (b"\x0d1234\x12\x01a", &[(1, None), (2, Some(b"a"))]),
            (b"\x0b\x12\x01a\x13\x14\x0c\x12\x01b", &[(1, None), (2, Some(b"b"))]),
            // An overlong but valid varint for the tag and the length.
            (b"\x92\x00\x81\x00a", &[(2, Some(b"a"))]),
        ];
        for (bytes, expected) in table {
            assert_eq!(collect_fields(bytes).as_deref(), Ok(expected), "{bytes:?}");
        }
    }

    #[test]
    fn malformed_messages_are_rejected() {
        use PayloadError::{Malformed, TooDeep, Truncated};
        let nested = |depth| [vec![0x0b; depth], vec![0x0c; depth]].concat();
        assert_eq!(collect_fields(&nested(GROUP_DEPTH_MAX as usize)), Ok(vec![(1, None)]));
        assert_eq!(collect_fields(&nested(GROUP_DEPTH_MAX as usize + 1)), Err(TooDeep));
        assert_eq!(collect_fields(&vec![0x0b; 1 << 20]), Err(TooDeep));
        let table: [(&[u8], PayloadError); 14] = [
            (b"\x12", Truncated),
            (b"\x12\x02a", Truncated),
            (b"\x12\xff\xff\xff\xff\xff\xff\xff\xff\x7f", Truncated),
            (b"\x08", Truncated),
            (b"\x08\x80", Truncated),
            (b"\x091234567", Truncated),
            (b"\x0d123", Truncated),
            (b"\x0b\x12\x01a", Truncated),
            (b"\x08\xff\xff\xff\xff\xff\xff\xff\xff\xff\x02", Malformed),
            (b"\x02\x01a", Malformed),
            (b"\x0e", Malformed),
            (b"\x0c", Malformed),
            (b"\x0b\x14", Malformed),
            // A field number of more than 29 bits.
            (b"\x82\x80\x80\x80\x10\x00", Malformed),
        ];
        for (bytes, expected) in table {
            assert_eq!(collect_fields(bytes), Err(expected), "{bytes:?}");
        }
    }
}
