//! Binary encoding of commands and records: integers as LEB128 varints, strings and bytes with a
//! length prefix. Decoding never panics and never allocates more than the size of the input.

pub mod fields;

pub type DecodeError = &'static str;

const VARINT_BYTES_MAX: u32 = 10;

#[derive(Debug, Default)]
pub struct Writer(Vec<u8>);

impl Writer {
    pub fn with_capacity(bytes: usize) -> Self {
        Self(Vec::with_capacity(bytes))
    }

    pub fn u8(&mut self, value: u8) {
        self.0.push(value);
    }

    pub fn u64(&mut self, mut value: u64) {
        while value >= 0x80 {
            self.0.push(value as u8 | 0x80);
            value >>= 7;
        }
        self.0.push(value as u8);
    }

    pub fn bytes(&mut self, bytes: &[u8]) {
        self.u64(bytes.len() as u64);
        self.0.extend_from_slice(bytes);
    }

    pub fn text(&mut self, text: &str) {
        self.bytes(text.as_bytes());
    }

    /// Writes `bytes` without a length prefix.
    pub fn raw(&mut self, bytes: &[u8]) {
        self.0.extend_from_slice(bytes);
    }

    pub fn finish(self) -> Vec<u8> {
        self.0
    }
}

#[derive(Debug, Clone, Copy)]
pub struct Reader<'a>(&'a [u8]);

impl<'a> Reader<'a> {
    pub fn new(bytes: &'a [u8]) -> Self {
        Self(bytes)
    }

    pub fn u8(&mut self) -> Result<u8, DecodeError> {
        let (first, rest) = self.0.split_first().ok_or("truncated data")?;
        self.0 = rest;
        Ok(*first)
    }

    pub fn u64(&mut self) -> Result<u64, DecodeError> {
        let mut value = 0u64;
        for group in 0..VARINT_BYTES_MAX {
            let byte = self.u8()?;
            let bits = u64::from(byte & 0x7f);
            if group == VARINT_BYTES_MAX - 1 && bits > 1 {
                return Err("a number exceeds 64 bits");
            }
            value |= bits << (7 * group);
            if byte < 0x80 {
                return Ok(value);
            }
        }
        Err("a number exceeds 64 bits")
    }

    pub fn u32(&mut self) -> Result<u32, DecodeError> {
        u32::try_from(self.u64()?).map_err(|_| "a number exceeds 32 bits")
    }

    pub fn bytes(&mut self) -> Result<&'a [u8], DecodeError> {
        let length =
            usize::try_from(self.u64()?).map_err(|_| "a length exceeds the address space")?;
        self.raw(length)
    }

    pub fn text(&mut self) -> Result<&'a str, DecodeError> {
        std::str::from_utf8(self.bytes()?).map_err(|_| "invalid UTF-8")
    }

    pub fn raw(&mut self, length: usize) -> Result<&'a [u8], DecodeError> {
        let (head, rest) = self.0.split_at_checked(length).ok_or("truncated data")?;
        self.0 = rest;
        Ok(head)
    }

    pub fn array<const N: usize>(&mut self) -> Result<[u8; N], DecodeError> {
        let bytes = self.raw(N)?;
        bytes.try_into().map_err(|_| "truncated data")
    }

    pub fn finish(self) -> Result<(), DecodeError> {
        if self.0.is_empty() { Ok(()) } else { Err("unexpected trailing bytes") }
    }

    pub fn rest(self) -> &'a [u8] {
        self.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn integers_strings_and_raw_bytes_round_trip() {
        let numbers = [0, 1, 127, 128, 300, u64::from(u32::MAX), u64::MAX - 1, u64::MAX];
        let mut writer = Writer::default();
        for number in numbers {
            writer.u64(number);
        }
        writer.text("é");
        writer.raw(&[1, 2]);
        let bytes = writer.finish();
        let mut reader = Reader::new(&bytes);
        for number in numbers {
            assert_eq!(reader.u64(), Ok(number));
        }
        assert_eq!(reader.text(), Ok("é"));
        assert_eq!(reader.array(), Ok([1, 2]));
        assert_eq!(reader.finish(), Ok(()));
    }

    #[test]
    fn rejects_truncated_and_invalid_input() {
        assert_eq!(Reader::new(&[]).u64(), Err("truncated data"));
        assert_eq!(Reader::new(&[0x80]).u64(), Err("truncated data"));
        assert_eq!(Reader::new(&[0xff; 11]).u64(), Err("a number exceeds 64 bits"));
        let nine = [0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x02];
        assert_eq!(Reader::new(&nine).u64(), Err("a number exceeds 64 bits"));
        assert_eq!(
            Reader::new(&[0xff, 0xff, 0xff, 0xff, 0x1f]).u32(),
            Err("a number exceeds 32 bits")
        );
        assert_eq!(Reader::new(&[5, b'a']).text(), Err("truncated data"));
        assert_eq!(Reader::new(&[1, 0xff]).text(), Err("invalid UTF-8"));
        assert_eq!(Reader::new(&[1]).finish(), Err("unexpected trailing bytes"));
    }
}
