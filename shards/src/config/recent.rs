//! The names of recently changed configs, for cores that the changes did not wake.
//!
//! The Raft core appends to a linked list, and every core follows it at least once a second. An
//! entry is freed when the last core has passed it.

use crate::key::ConfigKey;
use arc_swap::ArcSwap;
use std::sync::{Arc, OnceLock};

/// The entry at which new cursors start.
#[derive(Debug, Default)]
pub struct RecentChanges(ArcSwap<ChangeBatch>);

impl RecentChanges {
    pub(crate) fn cursor(&self) -> ChangeCursor {
        ChangeCursor(self.0.load_full())
    }

    /// Moves the start to the end of the list. Call it periodically.
    pub(crate) fn trim(&self) {
        let mut cursor = self.cursor();
        if cursor.skip_to_end() {
            self.0.store(cursor.0);
        }
    }
}

#[derive(Default)]
pub(crate) struct ChangeBatch {
    pub keys: Box<[ConfigKey]>,
    pub unix_ms: u64,
    next: OnceLock<Arc<ChangeBatch>>,
}

impl std::fmt::Debug for ChangeBatch {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ChangeBatch").field("keys", &self.keys).finish_non_exhaustive()
    }
}

/// Frees the following entries in a loop, because recursion could overflow the stack.
impl Drop for ChangeBatch {
    fn drop(&mut self) {
        let mut next = self.next.take();
        while let Some(mut batch) = next.and_then(Arc::into_inner) {
            next = batch.next.take();
        }
    }
}

#[derive(Debug, Clone)]
pub(crate) struct ChangeCursor(Arc<ChangeBatch>);

impl ChangeCursor {
    pub fn advance(&mut self) -> Option<Arc<ChangeBatch>> {
        self.0 = Arc::clone(self.0.next.get()?);
        Some(Arc::clone(&self.0))
    }

    /// Appends at the end of the list, without moving this cursor.
    pub fn append(&self, keys: Box<[ConfigKey]>, unix_ms: u64) {
        let mut end = self.clone();
        end.skip_to_end();

        let batch = Arc::new(ChangeBatch { keys, unix_ms, next: OnceLock::new() });
        let appended = end.0.next.set(batch);
        debug_assert!(appended.is_ok(), "only the Raft core appends");
    }

    /// Returns true if the cursor has moved.
    fn skip_to_end(&mut self) -> bool {
        std::iter::from_fn(|| self.advance()).count() > 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entries_are_read_in_order_and_freed_behind_the_last_cursor() {
        let recent = RecentChanges::default();
        let (mut writer, mut reader) = (recent.cursor(), recent.cursor());
        let first = Arc::downgrade(&reader.0);
        for unix_ms in 0..100_000 {
            writer.append([].into(), unix_ms);
            writer.advance();
        }

        assert!(std::iter::from_fn(|| reader.advance()).map(|it| it.unix_ms).eq(0..100_000));
        assert!(first.upgrade().is_some());
        recent.trim();
        assert!(first.upgrade().is_none());
    }
}
