//! HPACK integers with an N-bit prefix (RFC 7541, 5.1).

/// Maximum bytes after the prefix. Four encode 28 bits, far more than any valid length or index.
const CONTINUATION_BYTES_MAX: usize = 4;

/// Reads an integer from the low `prefix_bits` bits of `input[0]` and the following bytes.
///
/// Returns the value and the number of bytes read; `None` when the input ends early or the number
/// needs more than `CONTINUATION_BYTES_MAX` bytes.
pub fn read(input: &[u8], prefix_bits: u8) -> Option<(usize, usize)> {
    let mask = ((1u16 << prefix_bits) - 1) as u8;
    let first = *input.first()? & mask;
    if first < mask {
        return Some((usize::from(first), 1));
    }
    let mut value = usize::from(mask);
    for position in 0..CONTINUATION_BYTES_MAX {
        let byte = *input.get(1 + position)?;
        value += usize::from(byte & 0x7f) << (7 * position);
        if byte & 0x80 == 0 {
            return Some((value, 2 + position));
        }
    }
    None
}

/// Appends `value`; `pattern` holds the bits above the prefix.
pub fn write(out: &mut Vec<u8>, value: usize, prefix_bits: u8, pattern: u8) {
    let mask = (1usize << prefix_bits) - 1;
    if value < mask {
        out.push(pattern | value as u8);
        return;
    }
    out.push(pattern | mask as u8);
    let mut rest = value - mask;
    while rest >= 0x80 {
        out.push((rest & 0x7f) as u8 | 0x80);
        rest >>= 7;
    }
    out.push(rest as u8);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_rfc_examples() {
        // The examples of RFC 7541, appendix C.1.
        assert_eq!(read(&[0b0000_1010], 5), Some((10, 1)));
        assert_eq!(read(&[0b0001_1111, 0b1001_1010, 0b0000_1010], 5), Some((1337, 3)));
        assert_eq!(read(&[42], 8), Some((42, 1)));
    }

    #[test]
    fn integers_round_trip() {
        for prefix in 4..=8 {
            for value in (0..2_000).chain([16_383, 16_384, (1 << 28) - 1]) {
                let mut bytes = Vec::new();
                write(&mut bytes, value, prefix, 0);
                assert_eq!(read(&bytes, prefix), Some((value, bytes.len())));
                assert_eq!(read(&bytes[..bytes.len() - 1], prefix), None);
            }
        }
    }

    #[test]
    fn overlong_integer_is_rejected() {
        assert_eq!(read(&[0xff; 16], 7), None);
        assert_eq!(read(&[0x7f, 0x80, 0x80, 0x80, 0x80, 0x00], 7), None);
    }
}
