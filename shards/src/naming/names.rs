//! The sorted service names of one group, with paging by position.
//!
//! Names are stored in blocks of at most 256. The k-th name is found by adding up the lengths of
//! the blocks: about 375 of them for 64,000 names. So a page costs well under 2 µs, and less than
//! 10 µs at a million names.
//!
//! A substring search visits all names. A block that was searched caches its names joined in one
//! string, so that the next search reads memory sequentially. This costs some 45 bytes a service
//! and is dropped when the block changes.

use crate::key::ServiceKey;
use crate::naming::name_page::NamePage;
use memchr::memmem::Finder;
use std::sync::Arc;

/// Maximum number of names in a block; a larger one is split.
const BLOCK_ITEMS_MAX: usize = 256;

/// Two neighbouring blocks with at most this many names together are merged.
const MERGE_ITEMS_MAX: usize = 128;

/// The names of one group, ordered by service name. Lives on the directory core.
#[derive(Debug, Default)]
pub struct ServiceNames {
    /// No block is empty. All names of a block come before those of the next.
    blocks: Vec<Block>,
    count: usize,
}

#[derive(Debug, Default)]
struct Block {
    /// Shared with the pages that are being read, and so copied on write.
    keys: Arc<Vec<ServiceKey>>,
    search_text: Option<BlockSearchText>,
}

impl Block {
    fn new(keys: Vec<ServiceKey>) -> Self {
        Self { keys: Arc::new(keys), search_text: None }
    }

    /// Returns the keys for modification, and drops the cached search text.
    fn keys_mut(&mut self) -> &mut Vec<ServiceKey> {
        self.search_text = None;
        Arc::make_mut(&mut self.keys)
    }
}

/// The names of a block in ASCII lower case, joined in one text for searching.
#[derive(Debug)]
struct BlockSearchText {
    text: Box<[u8]>,
    names: Box<[NameBoundary]>,
}

/// The end of one name in the joined text, and the lengths of the prefix and suffix it shares with
/// the previous name.
#[derive(Debug, Clone, Copy)]
struct NameBoundary {
    end: u32,
    prefix_len: u16,
    suffix_len: u16,
}

// The search text costs the bytes of the names, plus 8 for each name.
const _: () = assert!(size_of::<NameBoundary>() == 8);

impl BlockSearchText {
    fn new(keys: &[ServiceKey]) -> Self {
        let (mut text, mut last) = (Vec::new(), &[][..]);
        let name = |key| {
            let name = ServiceKey::service(key).as_bytes();
            let is_equal = |(left, right): &(&u8, &u8)| left == right;
            let prefix_len = last.iter().zip(name).take_while(is_equal).count();
            let suffix_len = last.iter().rev().zip(name.iter().rev()).take_while(is_equal).count();
            last = name;
            text.extend_from_slice(name);
            // Saturating is safe: a length that is too small only slows down the search.
            let count = |bytes| u16::try_from(bytes).unwrap_or(u16::MAX);
            NameBoundary {
                end: text.len() as u32,
                prefix_len: count(prefix_len),
                suffix_len: count(suffix_len),
            }
        };
        let names = keys.iter().map(name).collect();
        text.make_ascii_lowercase();
        Self { text: text.into(), names }
    }

    fn for_each_match(&self, text: &Finder<'_>, mut found: impl FnMut(usize)) {
        let (len, mut at, mut start) = (text.needle().len(), 0, 0);
        while let Some(offset) = text.find(&self.text[start..]).map(|offset| start + offset) {
            while self.names[at].end as usize <= offset {
                start = self.names[at].end as usize;
                at += 1;
            }
            let end = self.names[at].end as usize;
            if offset + len > end {
                // Ignore a match that spans two adjacent names.
                (at, start) = (at + 1, end);
                continue;
            }
            // The next names also match if they share this name's prefix up to the end of the
            // match, or its suffix from the start of the match.
            let (first, last) = (offset + len - start, end - offset);
            let (mut begins, mut ends) = (true, true);
            while begins || ends {
                found(at);
                start = self.names[at].end as usize;
                at += 1;
                let Some(next) = self.names.get(at) else { break };
                begins &= usize::from(next.prefix_len) >= first;
                ends &= usize::from(next.suffix_len) >= last;
            }
        }
    }
}

impl ServiceNames {
    pub fn len(&self) -> usize {
        self.count
    }

    pub fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// Returns the index of a name's block, and the result of a binary search in that block.
    fn locate_name(&self, service: &str) -> (usize, Result<usize, usize>) {
        let after = self.blocks.partition_point(|block| block.keys[0].service() <= service);
        let at = after.saturating_sub(1);
        let Some(block) = self.blocks.get(at) else { return (0, Err(0)) };
        (at, block.keys.binary_search_by(|key| key.service().cmp(service)))
    }

    pub fn insert(&mut self, key: ServiceKey) -> bool {
        let (at, position) = self.locate_name(key.service());
        let Err(position) = position else { return false };
        self.count += 1;
        let Some(block) = self.blocks.get_mut(at) else {
            self.blocks.push(Block::new(vec![key]));
            return true;
        };
        let keys = block.keys_mut();
        keys.insert(position, key);
        if keys.len() > BLOCK_ITEMS_MAX {
            let upper = keys.split_off(BLOCK_ITEMS_MAX / 2);
            self.blocks.insert(at + 1, Block::new(upper));
        }
        true
    }

    pub fn remove(&mut self, service: &str) -> bool {
        let (at, Ok(position)) = self.locate_name(service) else { return false };
        self.count -= 1;
        self.blocks[at].keys_mut().remove(position);
        if self.blocks[at].keys.is_empty() {
            self.blocks.remove(at);
        } else {
            self.merge_small_block(at);
        }
        true
    }

    /// Merges a small block with a small neighbour, so that deletions leave no tiny blocks.
    fn merge_small_block(&mut self, at: usize) {
        let fits =
            |left: &Block, right: &Block| left.keys.len() + right.keys.len() <= MERGE_ITEMS_MAX;
        let left = match self.blocks.get(at + 1) {
            Some(right) if fits(&self.blocks[at], right) => at,
            _ if at > 0 && fits(&self.blocks[at - 1], &self.blocks[at]) => at - 1,
            _ => return,
        };
        let mut right = self.blocks.remove(left + 1);
        self.blocks[left].keys_mut().append(right.keys_mut());
    }

    /// The blocks from the one that has position `start`, and that position within them.
    fn blocks_from(&self, start: usize) -> (&[Block], usize) {
        let mut left = start;
        let mut at = 0;
        while self.blocks.get(at).is_some_and(|block| block.keys.len() <= left) {
            left -= self.blocks[at].keys.len();
            at += 1;
        }
        (&self.blocks[at..], left)
    }

    pub fn iter_from(&self, start: usize) -> impl Iterator<Item = &ServiceKey> {
        let (blocks, skipped) = self.blocks_from(start);
        blocks.iter().flat_map(|block| block.keys.iter()).skip(skipped)
    }

    /// Takes a snapshot of up to `items` names from position `start`, without visiting them.
    pub fn page(&self, start: usize, items: usize) -> NamePage {
        let (blocks, skipped) = self.blocks_from(start);
        let len = items.min(self.count.saturating_sub(start));

        let (mut shared, mut covered) = (Vec::new(), 0);
        for block in blocks {
            if covered >= skipped + len {
                break;
            }
            covered += block.keys.len();
            shared.push(Arc::clone(&block.keys));
        }
        NamePage::new(self.count, shared, skipped, len)
    }

    pub fn iter_from_name<'a>(
        &'a self,
        service: &str,
    ) -> impl Iterator<Item = &'a ServiceKey> + use<'a> {
        let (at, position) = self.locate_name(service);
        let (Ok(skip) | Err(skip)) = position;
        let blocks = &self.blocks[at.min(self.blocks.len())..];
        blocks.iter().flat_map(|block| block.keys.iter()).skip(skip)
    }

    pub fn iter(&self) -> impl Iterator<Item = &ServiceKey> {
        self.blocks.iter().flat_map(|block| block.keys.iter())
    }

    /// Calls `found`, in order, with each name that contains the lower-case `text`, ignoring ASCII
    /// case. `joins` limits how many more blocks may build their search cache (10 to 20 µs each). A
    /// match costs about 12 ns (2 to 3 ns in a shared prefix or suffix), other names 2 to 4 ns.
    pub fn search<'a>(
        &'a mut self,
        text: &Finder<'_>,
        joins: &mut usize,
        mut found: impl FnMut(&'a ServiceKey),
    ) {
        let mut folded = Vec::new();
        for Block { keys, search_text: joined } in &mut self.blocks {
            if joined.is_none() && *joins > 0 {
                *joins -= 1;
                *joined = Some(BlockSearchText::new(keys));
            }
            match joined {
                Some(joined) => joined.for_each_match(text, |at| found(&keys[at])),
                None => {
                    let is_match = |key: &&ServiceKey| {
                        folded.clear();
                        folded.extend(key.service().bytes().map(|byte| byte.to_ascii_lowercase()));
                        text.find(&folded).is_some()
                    };
                    keys.iter().filter(is_match).for_each(&mut found);
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::collections::BTreeSet;

    fn test_key(name: &str) -> ServiceKey {
        ServiceKey::from_valid("n", "g", name)
    }

    fn service_names<'a>(keys: impl Iterator<Item = &'a ServiceKey>) -> Vec<&'a str> {
        keys.map(ServiceKey::service).collect()
    }

    #[test]
    fn an_empty_list_has_empty_pages() {
        let names = ServiceNames::default();
        assert_eq!(names.iter_from(0).count(), 0);
        assert_eq!(names.iter_from(9).count(), 0);
        assert_eq!(names.iter_from_name("x").count(), 0);
    }

    #[test]
    fn search_ignores_case_with_and_without_cached_search_text() {
        let mut list = ServiceNames::default();
        for name in ["OrderQuery", "Pay", "orderquery"] {
            list.insert(test_key(name));
        }
        for mut joins in [0, 1] {
            let mut found = Vec::new();
            list.search(&Finder::new("rquery"), &mut joins, |key| found.push(key.service()));
            assert_eq!(found, ["OrderQuery", "orderquery"]);
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(24))]

        #[test]
        fn service_names_behave_like_a_btree_set(
            steps in proptest::collection::vec((0u16..1_200, 0u8..5), 1..6_000),
            start in 0usize..1_300,
        ) {
            let mut list = ServiceNames::default();
            let mut model = BTreeSet::new();
            for (number, step) in steps {
                let name = format!("s{number:04}");
                // Four inserts for each removal, on average.
                if step < 4 {
                    prop_assert_eq!(list.insert(test_key(&name)), model.insert(name.clone()));
                } else {
                    prop_assert_eq!(list.remove(&name), model.remove(&name));
                }
            }
            prop_assert_eq!(list.len(), model.len());
            prop_assert_eq!(service_names(list.iter()), model.iter().collect::<Vec<_>>());
            let page: Vec<_> = model.iter().skip(start).take(10).collect();
            prop_assert_eq!(service_names(list.iter_from(start).take(10)), page);
            let from = format!("s{start:04}");
            let after: Vec<_> = model.range(from.clone()..).collect();
            prop_assert_eq!(service_names(list.iter_from_name(&from)), after);
            // Search with none, some or all blocks' search texts cached, also by earlier cases.
            for (text, joins) in [("7", 0), ("7", 1), ("s00", 9), ("07", 9), ("70s", 9), (&from, 0)] {
                let (mut matches, mut joins) = (Vec::new(), joins);
                list.search(&Finder::new(text), &mut joins, |key| matches.push(key.service()));
                let expected: Vec<_> = model.iter().filter(|name| name.contains(text)).collect();
                prop_assert_eq!(matches, expected, "{}", text);
            }
            let removed: Vec<_> = model.iter().step_by(300).cloned().collect();
            for name in removed {
                prop_assert!(list.remove(&name) && model.remove(&name));
            }
            let mut matches = Vec::new();
            list.search(&Finder::new("0"), &mut 0, |key| matches.push(key.service()));
            let expected: Vec<_> = model.iter().filter(|name| name.contains('0')).collect();
            prop_assert_eq!(matches, expected);
            for name in &model {
                prop_assert!(list.remove(name));
            }
            prop_assert!(list.is_empty() && list.blocks.is_empty());
        }

        #[test]
        fn substring_search_is_exact_for_names_sharing_a_prefix_or_suffix(
            all in proptest::collection::btree_set("[ab]{0,3}-?[ab]{1,3}", 1..300),
            text in "[ab-]{1,3}",
        ) {
            let mut list = ServiceNames::default();
            all.iter().for_each(|name| assert!(list.insert(test_key(name))));
            let mut matches = Vec::new();
            list.search(&Finder::new(&text), &mut 9, |key| matches.push(key.service()));
            let expected: Vec<_> = all.iter().filter(|name| name.contains(&*text)).collect();
            prop_assert_eq!(matches, expected, "{}", text);
        }

        #[test]
        fn removal_merges_small_blocks(keep in 1usize..40) {
            let mut list = ServiceNames::default();
            for number in 0..10_000 {
                list.insert(test_key(&format!("s{number:05}")));
            }
            for number in (0..10_000).filter(|number| number % (keep * 50) != 0) {
                list.remove(&format!("s{number:05}"));
            }
            prop_assert!(list.blocks.len() <= 1 + 2 * list.len() / MERGE_ITEMS_MAX + 1);
        }
    }
}
