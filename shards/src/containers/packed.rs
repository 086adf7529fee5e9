//! A sorted list of strings with prefix compression: each entry stores the length of the prefix it
//! shares with the previous entry, and the rest of its bytes. The list takes a fraction of the size
//! of its strings. Lookups scan it sequentially, at a few nanoseconds per preceding string.

use std::sync::Arc;

#[derive(Debug, Default)]
pub struct PackedListBuilder {
    packed: Vec<u8>,
    last: Vec<u8>,
    items: usize,
}

impl PackedListBuilder {
    pub fn item_count(&self) -> usize {
        self.items
    }

    /// Adds a string, which must not sort before the last one.
    pub fn push(&mut self, text: &[u8]) {
        let shared = common_prefix_len(&self.last, text);
        let rest = &text[shared..];
        write_varint(&mut self.packed, shared);
        write_varint(&mut self.packed, rest.len());
        self.packed.extend_from_slice(rest);
        self.last.truncate(shared);
        self.last.extend_from_slice(rest);
        self.items += 1;
    }

    /// Returns the list in a buffer of exact size, and resets the builder.
    pub fn build(&mut self) -> PackedList {
        let packed = Arc::from(&self.packed[..]);
        self.packed.clear();
        self.last.clear();
        self.items = 0;
        PackedList(packed)
    }
}

#[derive(Debug, Clone)]
pub struct PackedList(Arc<[u8]>);

impl PackedList {
    pub fn first(&self) -> &[u8] {
        let mut rest = &self.0[..];
        let _shared = read_varint(&mut rest);
        let len = read_varint(&mut rest);
        &rest[..len]
    }

    pub fn cursor(&self) -> Cursor<'_> {
        Cursor { rest: &self.0, text: Vec::new(), shared: 0 }
    }

    /// Returns the number of strings that sort before `text`. It compares common prefix lengths, so
    /// no entry has to be decompressed.
    pub fn rank(&self, text: &[u8]) -> usize {
        let (mut rest, mut count, mut matched) = (&self.0[..], 0, 0);
        while !rest.is_empty() {
            let shared = read_varint(&mut rest);
            let len = read_varint(&mut rest);
            let (suffix, after) = rest.split_at(len);
            rest = after;
            if shared < matched {
                // `text` shares a longer prefix with the previous (smaller) entry than this entry
                // does, so this entry sorts after `text`.
                return count;
            }
            if shared == matched {
                let more = common_prefix_len(suffix, &text[matched..]);
                matched += more;
                let is_below = match (suffix.get(more), text.get(matched)) {
                    (_, None) => false,
                    (None, Some(_)) => true,
                    (Some(stored), Some(searched)) => stored < searched,
                };
                if !is_below {
                    return count;
                }
            }
            count += 1;
        }
        count
    }
}

#[derive(Debug)]
pub struct Cursor<'a> {
    rest: &'a [u8],
    text: Vec<u8>,
    shared: usize,
}

impl Cursor<'_> {
    /// Moves to the next string. At the end, returns false and stays on the last string.
    pub fn advance(&mut self) -> bool {
        if self.rest.is_empty() {
            return false;
        }
        self.shared = read_varint(&mut self.rest);
        let len = read_varint(&mut self.rest);
        let (suffix, after) = self.rest.split_at(len);
        self.rest = after;
        self.text.truncate(self.shared);
        self.text.extend_from_slice(suffix);
        true
    }

    pub fn text(&self) -> &[u8] {
        &self.text
    }

    pub fn shared_prefix_len(&self) -> usize {
        self.shared
    }
}

fn common_prefix_len(one: &[u8], other: &[u8]) -> usize {
    const WORD: usize = size_of::<u64>();
    let mut at = 0;
    for (left, right) in one.as_chunks::<WORD>().0.iter().zip(other.as_chunks::<WORD>().0) {
        let difference = u64::from_le_bytes(*left) ^ u64::from_le_bytes(*right);
        if difference != 0 {
            return at + difference.trailing_zeros() as usize / 8;
        }
        at += WORD;
    }
    at + one[at..].iter().zip(&other[at..]).take_while(|(left, right)| left == right).count()
}

fn write_varint(out: &mut Vec<u8>, mut number: usize) {
    while number >= 0x80 {
        out.push(number as u8 | 0x80);
        number >>= 7;
    }
    out.push(number as u8);
}

fn read_varint(rest: &mut &[u8]) -> usize {
    let (mut number, mut shift) = (0, 0);
    while let Some((byte, after)) = rest.split_first() {
        *rest = after;
        number |= usize::from(byte & 0x7f) << shift;
        if byte & 0x80 == 0 {
            break;
        }
        shift += 7;
    }
    number
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::collections::BTreeSet;

    #[test]
    fn varints_round_trip() {
        for number in [0, 1, 127, 128, 300, 16_383, 16_384, 3 * 65_537] {
            let mut out = Vec::new();
            write_varint(&mut out, number);
            let mut rest = &out[..];
            assert_eq!((read_varint(&mut rest), rest), (number, &[][..]));
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]

        #[test]
        fn packed_list_iterates_and_ranks_like_a_btree_set(
            texts in proptest::collection::btree_set("[ab]{0,20}", 1..60),
            probes in proptest::collection::vec("[abc]{0,21}", 20),
        ) {
            let mut packer = PackedListBuilder::default();
            texts.iter().for_each(|text| packer.push(text.as_bytes()));
            prop_assert_eq!(packer.item_count(), texts.len());
            let packed = packer.build();
            prop_assert_eq!(packer.item_count(), 0);
            let (mut cursor, mut all) = (packed.cursor(), BTreeSet::new());
            while cursor.advance() {
                all.insert(String::from_utf8(cursor.text().to_vec()).unwrap());
            }
            prop_assert_eq!(Some(packed.first()), texts.first().map(String::as_bytes));
            for text in probes.iter().chain(&texts) {
                let expected = texts.range(..text.clone()).count();
                prop_assert_eq!(packed.rank(text.as_bytes()), expected, "{}", text);
            }
            prop_assert_eq!(all, texts);
        }
    }
}
