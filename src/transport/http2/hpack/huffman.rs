//! Huffman coding of header text (RFC 7541, 5.2 and appendix B). The code is canonical: code words
//! of one length are consecutive and ordered by symbol, so the lengths alone define it. Words of up
//! to eight bits, by far the most common, are decoded with one table lookup; longer ones by
//! comparing with the first word of each length.

/// Length in bits of each byte value's code word, followed by that of EOS.
const LENGTHS: [u8; 257] = [
    13, 23, 28, 28, 28, 28, 28, 28, 28, 24, 30, 28, 28, 30, 28, 28, //
    28, 28, 28, 28, 28, 28, 30, 28, 28, 28, 28, 28, 28, 28, 28, 28, //
    6, 10, 10, 12, 13, 6, 8, 11, 10, 10, 8, 11, 8, 6, 6, 6, //
    5, 5, 5, 6, 6, 6, 6, 6, 6, 6, 7, 8, 15, 6, 12, 10, //
    13, 6, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, //
    7, 7, 7, 7, 7, 7, 7, 7, 8, 7, 8, 13, 19, 13, 14, 6, //
    15, 5, 6, 5, 6, 5, 6, 6, 6, 5, 7, 7, 6, 6, 6, 5, //
    6, 7, 6, 5, 5, 6, 7, 7, 7, 7, 7, 15, 11, 14, 13, 28, //
    20, 22, 20, 20, 22, 22, 22, 23, 22, 23, 23, 23, 23, 23, 24, 23, //
    24, 24, 22, 23, 24, 23, 23, 23, 23, 21, 22, 23, 22, 23, 23, 24, //
    22, 21, 20, 22, 22, 23, 23, 21, 23, 22, 22, 24, 21, 22, 23, 23, //
    21, 21, 22, 21, 23, 22, 23, 23, 20, 22, 22, 22, 23, 22, 22, 23, //
    26, 26, 20, 19, 22, 23, 22, 25, 26, 26, 26, 27, 27, 26, 24, 25, //
    19, 21, 26, 27, 27, 26, 27, 24, 21, 21, 26, 26, 28, 27, 27, 27, //
    20, 24, 20, 21, 22, 21, 21, 23, 22, 22, 25, 25, 24, 24, 26, 23, //
    26, 27, 26, 26, 27, 27, 27, 27, 27, 28, 27, 27, 27, 27, 27, 26, //
    30,
];

/// Length in bits of the longest code word, which is EOS.
const LENGTH_MAX: usize = 30;
/// The number of leading input bits that index the lookup table [`HuffmanTables::short`].
const SHORT_BITS: u32 = 8;
const EOS: u16 = 256;

struct HuffmanTables {
    /// By the next input byte: the symbol and length of the code word, or length 0 if over 8 bits.
    short: [(u8, u8); 256],
    /// By code length: the first code word, the word count, and the words' offset in `symbols`.
    first: [u32; LENGTH_MAX + 1],
    count: [u32; LENGTH_MAX + 1],
    offset: [u16; LENGTH_MAX + 1],
    /// The symbols, ordered by their code words.
    symbols: [u16; 257],
    words: [u32; 257],
}

static CODE: HuffmanTables = build_tables();

const fn build_tables() -> HuffmanTables {
    let mut code = HuffmanTables {
        short: [(0, 0); 256],
        first: [0; LENGTH_MAX + 1],
        count: [0; LENGTH_MAX + 1],
        offset: [0; LENGTH_MAX + 1],
        symbols: [0; 257],
        words: [0; 257],
    };
    let (mut length, mut word, mut placed) = (1, 0u32, 0usize);
    while length <= LENGTH_MAX {
        code.first[length] = word;
        code.offset[length] = placed as u16;
        let mut symbol = 0;
        while symbol < LENGTHS.len() {
            if LENGTHS[symbol] as usize == length {
                code.symbols[placed] = symbol as u16;
                code.words[symbol] = word;
                if length <= SHORT_BITS as usize {
                    fill_short_codes(&mut code.short, symbol as u8, length, word);
                }
                word += 1;
                placed += 1;
            }
            symbol += 1;
        }
        code.count[length] = word - code.first[length];
        word <<= 1;
        length += 1;
    }
    assert!(placed == LENGTHS.len());
    code
}

const fn fill_short_codes(short: &mut [(u8, u8); 256], symbol: u8, length: usize, word: u32) {
    let free_bits = SHORT_BITS as usize - length;
    let mut tail = 0;
    while tail < 1 << free_bits {
        short[((word << free_bits) | tail) as usize] = (symbol, length as u8);
        tail += 1;
    }
}

/// Appends the decoded text of `input`, which is at most 1.6 times as long, to `out`. Returns
/// `None` if the padding exceeds seven bits or is not all ones, or if EOS occurs (RFC 7541, 5.2).
pub fn decode(input: &[u8], out: &mut Vec<u8>) -> Option<()> {
    let mut bits: u64 = 0;
    let mut bit_count: u32 = 0;
    let mut rest = input.iter();
    loop {
        while bit_count <= 56 {
            match rest.next() {
                Some(&byte) => {
                    bits = (bits << 8) | u64::from(byte);
                    bit_count += 8;
                }
                None => break,
            }
        }
        // The next 32 bits, padded with ones at the end of the input.
        let ahead = match bit_count {
            0 => return Some(()),
            32.. => (bits >> (bit_count - 32)) as u32,
            _ => ((bits << (32 - bit_count)) as u32) | (u32::MAX >> bit_count),
        };
        let (symbol, length) = CODE.short[(ahead >> 24) as usize];
        let length = u32::from(length);
        if length != 0 && length <= bit_count {
            out.push(symbol);
            bit_count -= length;
            continue;
        }
        let (symbol, length) =
            if length == 0 { decode_long_code_word(ahead)? } else { (EOS, length) };
        if length > bit_count {
            // The remaining bits are too few for a code word, so they must be padding.
            return (bit_count < 8 && ahead == u32::MAX).then_some(());
        }
        if symbol == EOS {
            return None;
        }
        out.push(symbol as u8);
        bit_count -= length;
    }
}

/// Decodes a code word longer than [`SHORT_BITS`]. Returns its symbol and length.
fn decode_long_code_word(ahead: u32) -> Option<(u16, u32)> {
    for length in SHORT_BITS as usize + 1..=LENGTH_MAX {
        let word = ahead >> (32 - length);
        let position = word.wrapping_sub(CODE.first[length]);
        if position < CODE.count[length] {
            let symbol = CODE.symbols[usize::from(CODE.offset[length]) + position as usize];
            return Some((symbol, length as u32));
        }
    }
    None
}

/// Appends `text` in Huffman code, padded with ones. Only test clients use this.
pub fn encode(text: &[u8], out: &mut Vec<u8>) {
    let mut bits: u64 = 0;
    let mut bit_count = 0;
    for &byte in text {
        let length = u32::from(LENGTHS[usize::from(byte)]);
        bits = (bits << length) | u64::from(CODE.words[usize::from(byte)]);
        bit_count += length;
        while bit_count >= 8 {
            bit_count -= 8;
            out.push((bits >> bit_count) as u8);
        }
    }
    if bit_count > 0 {
        out.push(((bits << (8 - bit_count)) as u8) | (0xff >> bit_count));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn decode_to_vec(input: &[u8]) -> Option<Vec<u8>> {
        let mut out = Vec::new();
        decode(input, &mut out).map(|()| out)
    }

    #[test]
    fn decodes_rfc_examples() {
        // The examples are from RFC 7541, C.4.1, C.4.3 and C.6.1.
        let host = [0xf1, 0xe3, 0xc2, 0xe5, 0xf2, 0x3a, 0x6b, 0xa0, 0xab, 0x90, 0xf4, 0xff];
        assert_eq!(decode_to_vec(&host).as_deref(), Some(&b"www.example.com"[..]));
        let value = [0x25, 0xa8, 0x49, 0xe9, 0x5b, 0xb8, 0xe8, 0xb4, 0xbf];
        assert_eq!(decode_to_vec(&value).as_deref(), Some(&b"custom-value"[..]));
        assert_eq!(decode_to_vec(&[0x64, 0x02]).as_deref(), Some(&b"302"[..]));
    }

    #[test]
    fn every_byte_value_round_trips() {
        let all: Vec<u8> = (0..=255).collect();
        let mut coded = Vec::new();
        encode(&all, &mut coded);
        assert_eq!(decode_to_vec(&coded), Some(all));
        for byte in 0..=255u8 {
            let mut coded = Vec::new();
            encode(&[byte, b'a'], &mut coded);
            assert_eq!(decode_to_vec(&coded), Some(vec![byte, b'a']));
        }
    }

    #[test]
    fn bad_padding_and_eos_are_rejected() {
        assert_eq!(decode_to_vec(&[0xff]), None, "eight bits of padding");
        assert_eq!(decode_to_vec(&[0x1f, 0xff]), None, "a full byte of padding after a letter");
        assert_eq!(decode_to_vec(&[0x18]), None, "padding of zeros");
        assert_eq!(decode_to_vec(&[0xff, 0xff, 0xff, 0xff]), None, "EOS");
        assert_eq!(decode_to_vec(&[0xff, 0xff, 0xff, 0xfc]), None, "EOS and two bits");
        assert_eq!(decode_to_vec(&[]), Some(Vec::new()));
        assert_eq!(decode_to_vec(&[0x1f]), Some(b"a".to_vec()));
    }
}
