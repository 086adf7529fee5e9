//! Compact sets of cores.

use crate::key::Core;
use std::sync::atomic::{AtomicU64, Ordering};

/// A set of cores. It needs no heap allocation for up to 64 cores.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct CoreSet {
    low: u64,
    high: Option<Box<HighWords>>,
}

/// The bits of the cores from 64 on. Boxed, a `Vec` takes one word, and a slice two.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct HighWords(Vec<u64>);

// Every service stores three `CoreSet`s, so keep them small.
const _: () = assert!(size_of::<CoreSet>() <= 16);

impl CoreSet {
    pub fn insert(&mut self, core: Core) -> bool {
        let (word, bit) = self.word_and_bit(core, true).expect("room was made");
        let new = *word & bit == 0;
        *word |= bit;
        new
    }

    pub fn remove(&mut self, core: Core) -> bool {
        let Some((word, bit)) = self.word_and_bit(core, false) else { return false };
        let was_present = *word & bit != 0;
        *word &= !bit;
        was_present
    }

    pub fn contains(&self, core: Core) -> bool {
        let bit = 1 << (core.0 % 64);
        let word = match core.0 / 64 {
            0 => Some(&self.low),
            at => self.high_words().get(usize::from(at) - 1),
        };
        word.is_some_and(|word| word & bit != 0)
    }

    pub fn is_empty(&self) -> bool {
        self.low == 0 && self.high_words().iter().all(|word| *word == 0)
    }

    /// Iterates over the cores in ascending order.
    pub fn iter(&self) -> impl Iterator<Item = Core> + '_ {
        let words = std::iter::once(self.low).chain(self.high_words().iter().copied());
        words.enumerate().flat_map(|(at, mut word)| {
            std::iter::from_fn(move || {
                let bit = (word != 0).then(|| word.trailing_zeros())?;
                word &= word - 1;
                Some(Core((at as u32 * 64 + bit) as u16))
            })
        })
    }

    fn high_words(&self) -> &[u64] {
        self.high.as_ref().map_or(&[], |high| &high.0)
    }

    fn word_and_bit(&mut self, core: Core, grow: bool) -> Option<(&mut u64, u64)> {
        let bit = 1 << (core.0 % 64);
        let at = usize::from(core.0 / 64);
        if at == 0 {
            return Some((&mut self.low, bit));
        }
        if grow && self.high_words().len() < at {
            self.high.get_or_insert_default().0.resize(at, 0);
        }
        Some((self.high.as_mut()?.0.get_mut(at - 1)?, bit))
    }
}

/// A set of cores that any thread can change. Its operations order no other memory accesses.
#[derive(Debug, Default)]
pub struct SharedCoreSet([AtomicU64; 2]);

impl SharedCoreSet {
    /// Core numbers are below 128.
    fn locate(&self, Core(core): Core) -> (&AtomicU64, u64) {
        (&self.0[usize::from(core / 64)], 1 << (core % 64))
    }

    pub fn contains(&self, core: Core) -> bool {
        let (word, bit) = self.locate(core);
        word.load(Ordering::Relaxed) & bit != 0
    }

    pub fn insert(&self, core: Core) {
        let (word, bit) = self.locate(core);
        if word.load(Ordering::Relaxed) & bit == 0 {
            word.fetch_or(bit, Ordering::Relaxed);
        }
    }

    /// Returns whether the core was in the set.
    pub fn remove(&self, core: Core) -> bool {
        let (word, bit) = self.locate(core);
        word.fetch_and(!bit, Ordering::Relaxed) & bit != 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::collections::BTreeSet;

    proptest! {
        #[test]
        fn core_set_matches_btree_set(
            steps in proptest::collection::vec((0u16..300, any::<bool>()), 0..200)
        ) {
            let mut cores = CoreSet::default();
            let mut model = BTreeSet::new();
            for (core, add) in steps {
                let core = Core(core);
                if add {
                    prop_assert_eq!(cores.insert(core), model.insert(core));
                } else {
                    prop_assert_eq!(cores.remove(core), model.remove(&core));
                }
                prop_assert_eq!(cores.contains(core), model.contains(&core));
            }
            prop_assert_eq!(cores.is_empty(), model.is_empty());
            let expected: Vec<Core> = model.into_iter().collect();
            prop_assert_eq!(cores.iter().collect::<Vec<_>>(), expected);
        }
    }
}
