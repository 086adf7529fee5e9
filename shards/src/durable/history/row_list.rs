//! The rows of one config. Most configs are written once, and their only row needs no allocation.

use std::collections::VecDeque;
use std::ops::Index;

#[derive(Debug)]
pub(super) enum RowList<T> {
    Empty,
    One(T),
    #[expect(clippy::box_collection, reason = "it halves the size of the other variants")]
    Many(Box<VecDeque<T>>),
}

impl<T: Copy> RowList<T> {
    fn as_slices(&self) -> (&[T], &[T]) {
        match self {
            Self::Empty => (&[], &[]),
            Self::One(row) => (std::slice::from_ref(row), &[]),
            Self::Many(rows) => rows.as_slices(),
        }
    }

    pub fn iter(&self) -> impl DoubleEndedIterator<Item = &T> + Clone {
        let (first, second) = self.as_slices();
        first.iter().chain(second)
    }

    pub fn len(&self) -> usize {
        let (first, second) = self.as_slices();
        first.len() + second.len()
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    pub fn get(&self, at: usize) -> Option<&T> {
        let (first, second) = self.as_slices();
        first.get(at).or_else(|| second.get(at - first.len()))
    }

    pub fn front(&self) -> Option<&T> {
        self.get(0)
    }

    pub fn back(&self) -> Option<&T> {
        self.iter().next_back()
    }

    pub fn push_back(&mut self, row: T) {
        match self {
            Self::Empty => *self = Self::One(row),
            Self::One(first) => *self = Self::Many(Box::new(VecDeque::from([*first, row]))),
            Self::Many(rows) => rows.push_back(row),
        }
    }

    /// `at` must be the position of a row.
    pub fn remove(&mut self, at: usize) {
        let Self::Many(rows) = self else {
            *self = Self::Empty;
            return;
        };

        rows.remove(at);
        if rows.len() == 1 {
            *self = Self::One(rows[0]);
        } else if rows.len() < rows.capacity() / 4 {
            rows.shrink_to(2 * rows.len());
        }
    }
}

impl<T: Copy> Index<usize> for RowList<T> {
    type Output = T;

    fn index(&self, at: usize) -> &T {
        self.get(at).expect("the position of a row")
    }
}
