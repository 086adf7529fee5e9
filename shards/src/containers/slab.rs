//! A slab: records addressed by a small index, which is valid until the record is removed.
//!
//! Indexes are reused. Code that keeps an index after its record is removed must explain why that
//! is safe. An index sent to another core is accompanied by a generation or a counter.

#[derive(Debug)]
pub struct Slab<T> {
    entries: Vec<SlabEntry<T>>,
    /// Head of the free list, or [`END`].
    free: u32,
    used: u32,
}

/// Sentinel index that refers to no entry.
pub const END: u32 = u32::MAX;

#[derive(Debug)]
enum SlabEntry<T> {
    Used(T),
    Free { next: u32 },
}

impl<T> Default for Slab<T> {
    fn default() -> Self {
        Self { entries: Vec::new(), free: END, used: 0 }
    }
}

impl<T> Slab<T> {
    pub const ENTRY_BYTES: usize = size_of::<SlabEntry<T>>();

    /// Stores a record and returns its index. The most recently freed index is reused first.
    pub fn insert(&mut self, record: T) -> u32 {
        self.used += 1;
        if self.free == END {
            self.entries.push(SlabEntry::Used(record));
            return (self.entries.len() - 1) as u32;
        }
        let index = self.free;
        match std::mem::replace(&mut self.entries[index as usize], SlabEntry::Used(record)) {
            SlabEntry::Free { next } => self.free = next,
            SlabEntry::Used(_) => unreachable!("the free list holds free entries"),
        }
        index
    }

    /// Removes a record. The memory is freed when no record is left.
    pub fn remove(&mut self, index: u32) -> Option<T> {
        let entry = self.entries.get_mut(index as usize)?;
        if matches!(entry, SlabEntry::Free { .. }) {
            return None;
        }
        let SlabEntry::Used(record) = std::mem::replace(entry, SlabEntry::Free { next: self.free })
        else {
            unreachable!("checked above");
        };
        self.free = index;
        self.used -= 1;
        if self.used == 0 {
            *self = Self::default();
        }
        Some(record)
    }

    pub fn get(&self, index: u32) -> Option<&T> {
        match self.entries.get(index as usize) {
            Some(SlabEntry::Used(record)) => Some(record),
            _ => None,
        }
    }

    pub fn get_mut(&mut self, index: u32) -> Option<&mut T> {
        match self.entries.get_mut(index as usize) {
            Some(SlabEntry::Used(record)) => Some(record),
            _ => None,
        }
    }

    /// An exclusive upper bound of the indexes in use.
    pub fn index_bound(&self) -> u32 {
        self.entries.len() as u32
    }

    pub fn len(&self) -> usize {
        self.used as usize
    }

    pub fn is_empty(&self) -> bool {
        self.used == 0
    }

    pub fn iter(&self) -> impl Iterator<Item = (u32, &T)> {
        self.entries.iter().enumerate().filter_map(|(index, entry)| match entry {
            SlabEntry::Used(record) => Some((index as u32, record)),
            SlabEntry::Free { .. } => None,
        })
    }
}

impl<T> std::ops::Index<u32> for Slab<T> {
    type Output = T;

    fn index(&self, index: u32) -> &T {
        self.get(index).expect("a number is used only while its record exists")
    }
}

impl<T> std::ops::IndexMut<u32> for Slab<T> {
    fn index_mut(&mut self, index: u32) -> &mut T {
        self.get_mut(index).expect("a number is used only while its record exists")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn indices_are_reused_and_empty_slab_frees_memory() {
        let mut slab = Slab::default();
        let (a, b) = (slab.insert("a"), slab.insert("b"));
        assert_eq!((a, b, slab.len()), (0, 1, 2));
        assert_eq!(slab.remove(a), Some("a"));
        assert_eq!(slab.remove(a), None);
        assert_eq!(slab.get(a), None);
        assert_eq!(slab.insert("c"), a);
        assert_eq!(slab.iter().collect::<Vec<_>>(), [(0, &"c"), (1, &"b")]);
        slab.remove(a);
        slab.remove(b);
        assert_eq!(slab.entries.capacity(), 0);
        assert_eq!(slab.insert("d"), 0);
    }

    #[test]
    fn unknown_slab_index_returns_none() {
        let mut slab: Slab<u8> = Slab::default();
        assert_eq!(slab.remove(7), None);
        assert_eq!(slab.get_mut(END), None);
    }
}
