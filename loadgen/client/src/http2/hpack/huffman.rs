//! Decoder for the Huffman code of RFC 7541, Appendix B.
//!
//! The code is canonical, so the code lengths alone define it. A server sends each string once per
//! connection and a table index afterwards, so this decoder favours small size over speed.

const CODE_BITS_MAX: usize = 30;

/// The end-of-string symbol, which is valid only as padding.
const EOS: usize = 256;

const CODE_LENGTHS: [u8; 257] = [
    13, 23, 28, 28, 28, 28, 28, 28, 28, 24, 30, 28, 28, 30, 28, 28, 28, 28, 28, 28, 28, 28, 30, 28,
    28, 28, 28, 28, 28, 28, 28, 28, 6, 10, 10, 12, 13, 6, 8, 11, 10, 10, 8, 11, 8, 6, 6, 6, 5, 5,
    5, 6, 6, 6, 6, 6, 6, 6, 7, 8, 15, 6, 12, 10, 13, 6, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7,
    7, 7, 7, 7, 7, 7, 7, 7, 8, 7, 8, 13, 19, 13, 14, 6, 15, 5, 6, 5, 6, 5, 6, 6, 6, 5, 7, 7, 6, 6,
    6, 5, 6, 7, 6, 5, 5, 6, 7, 7, 7, 7, 7, 15, 11, 14, 13, 28, 20, 22, 20, 20, 22, 22, 22, 23, 22,
    23, 23, 23, 23, 23, 24, 23, 24, 24, 22, 23, 24, 23, 23, 23, 23, 21, 22, 23, 22, 23, 23, 24, 22,
    21, 20, 22, 22, 23, 23, 21, 23, 22, 22, 24, 21, 22, 23, 23, 21, 21, 22, 21, 23, 22, 23, 23, 20,
    22, 22, 22, 23, 22, 22, 23, 26, 26, 20, 19, 22, 23, 22, 25, 26, 26, 26, 27, 27, 26, 24, 25, 19,
    21, 26, 27, 27, 26, 27, 24, 21, 21, 26, 26, 28, 27, 27, 27, 20, 24, 20, 21, 22, 21, 21, 23, 22,
    22, 25, 25, 24, 24, 26, 23, 26, 27, 26, 26, 27, 27, 27, 27, 27, 28, 27, 27, 27, 27, 27, 26, 30,
];

/// The symbols in code order, and the first code and first symbol index for each code length.
struct DecodeTable {
    symbols: [u16; 257],
    first_code: [u32; CODE_BITS_MAX + 2],
    first_index: [u16; CODE_BITS_MAX + 2],
}

const TABLE: DecodeTable = build_table();

const fn build_table() -> DecodeTable {
    let mut table = DecodeTable {
        symbols: [0; 257],
        first_code: [0; CODE_BITS_MAX + 2],
        first_index: [0; CODE_BITS_MAX + 2],
    };
    let (mut bits, mut at, mut code) = (1, 0, 0u32);
    while bits <= CODE_BITS_MAX + 1 {
        table.first_code[bits] = code;
        table.first_index[bits] = at as u16;
        let mut symbol = 0;
        while symbol < CODE_LENGTHS.len() {
            if CODE_LENGTHS[symbol] as usize == bits {
                table.symbols[at] = symbol as u16;
                at += 1;
                code += 1;
            }
            symbol += 1;
        }
        code <<= 1;
        bits += 1;
    }
    table
}

/// Decodes a string. `None` if it contains EOS, or its padding is not up to seven 1 bits.
pub(super) fn decode(encoded: &[u8]) -> Option<Vec<u8>> {
    let mut text = Vec::with_capacity(encoded.len() * 8 / 5);
    let (mut code, mut bits) = (0u32, 0usize);
    for byte in encoded {
        for shift in (0..8).rev() {
            code = code << 1 | u32::from(byte >> shift & 1);
            bits += 1;
            let count = TABLE.first_index[bits + 1] - TABLE.first_index[bits];
            let offset = code.wrapping_sub(TABLE.first_code[bits]);
            if offset < u32::from(count) {
                let symbol = TABLE.symbols[usize::from(TABLE.first_index[bits]) + offset as usize];
                if usize::from(symbol) == EOS {
                    return None;
                }
                text.push(symbol as u8);
                (code, bits) = (0, 0);
            }
        }
    }
    (bits < 8 && code == (1 << bits) - 1).then_some(text)
}
