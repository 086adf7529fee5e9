//! An interner: values shared by many records are stored once per core and reference-counted, so
//! client-supplied strings are freed when the client disconnects.

use crate::containers::index::RecordIndex;
use crate::containers::slab::Slab;
use ahash::RandomState;
use std::hash::Hash;

#[derive(Debug)]
pub struct Interner<T> {
    records: Slab<(T, u32)>,
    numbers: RecordIndex,
}

impl<T: Hash + Eq> Interner<T> {
    pub fn new(hasher: RandomState) -> Self {
        Self { records: Slab::default(), numbers: RecordIndex::new(hasher) }
    }

    pub fn intern(&mut self, value: T) -> u32 {
        if let Some(number) = self.numbers.find(&value, |at| self.records[at].0 == value) {
            self.records[number].1 += 1;
            return number;
        }
        let number = self.records.insert((value, 1));
        self.numbers.insert(&self.records[number].0, number);
        number
    }

    pub fn release_reference(&mut self, number: u32) {
        let (value, references) = &mut self.records[number];
        *references -= 1;
        if *references == 0 {
            self.numbers.remove(value, number);
            self.records.remove(number);
        }
    }

    pub fn get(&self, number: u32) -> &T {
        &self.records[number].0
    }

    pub fn values(&self) -> impl Iterator<Item = &T> {
        self.records.iter().map(|(_, (value, _))| value)
    }

    pub fn len(&self) -> usize {
        self.records.len()
    }

    pub fn is_empty(&self) -> bool {
        self.records.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn value_is_freed_with_its_last_reference() {
        let mut interner = Interner::new(RandomState::with_seed(1));
        let number = interner.intern("a".to_owned());
        assert_eq!(interner.intern("a".to_owned()), number);
        let other = interner.intern("b".to_owned());
        assert_ne!(number, other);
        interner.release_reference(number);
        assert_eq!(interner.get(number), "a");
        interner.release_reference(number);
        assert_eq!(interner.len(), 1);
        assert_eq!(interner.intern("c".to_owned()), number);
        interner.release_reference(number);
        interner.release_reference(other);
        assert!(interner.is_empty() && interner.numbers.is_empty());
    }
}
