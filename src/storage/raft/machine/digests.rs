//! Digests of the state at the log entries that contain [`Command::CheckState`].
//!
//! A checkpoint keeps an order-independent hash of each table up to date as records are written. A
//! digest is therefore a checkpoint that ends exactly at the entry; it never scans the state.

use super::{AppliedState, Machine};
use crate::raft::encoding::Totals;
use crate::raft::limits::DIGESTS_KEPT;
use nacre_runtime::executor;
use nacre_shards::durable::Table;
#[cfg(doc)]
use nacre_shards::durable::command::Command;
use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::rc::Rc;

/// This node's latest state machine digests, each with its Raft log index, oldest first.
#[derive(Debug, Default)]
pub struct StateDigests {
    recent: RefCell<VecDeque<(u64, Totals)>>,
    in_progress: Cell<bool>,
}

impl StateDigests {
    pub fn latest(&self) -> Option<(u64, Totals)> {
        self.recent.borrow().back().cloned()
    }

    pub fn at_index(&self, index: u64) -> Option<Totals> {
        let recent = self.recent.borrow();
        recent.iter().find(|(at, _)| *at == index).map(|(_, digest)| digest.clone())
    }

    fn push(&self, index: u64, digest: Totals) {
        let mut recent = self.recent.borrow_mut();
        if recent.len() == DIGESTS_KEPT {
            recent.pop_front();
        }
        recent.push_back((index, digest));
    }
}

/// Removes the parts of the totals that depend on which release wrote a record. History rows exist
/// in two formats, one with the content inline, so only the row count is comparable.
fn release_independent_totals(mut totals: Totals) -> Totals {
    totals.0.remove(&(Table::HistoryRow as u8));
    if let Some(history) = totals.0.get_mut(&(Table::History as u8)) {
        history.digest = 0;
    }
    totals
}

impl<M: Machine> AppliedState<M> {
    /// Starts computing the state digest at the Raft entry that was just applied, by writing a
    /// checkpoint in the background once any running one has ended. Does nothing while the previous
    /// digest is in progress, so that replaying the log does not write a checkpoint per check.
    pub(super) async fn start_digest(this: &Rc<Self>, index: u64) {
        if this.digests.in_progress.get() {
            return;
        }
        this.lock_checkpoints().await;
        this.digests.in_progress.set(true);
        let (applied, changes) = (this.clone(), this.take_pending_changes());
        executor::spawn(async move {
            // A write error is ignored here: the store records it, and the Raft group handles it.
            if let Ok(totals) = applied.write_changes(changes).await {
                applied.digests.push(index, release_independent_totals(totals));
            }
            applied.digests.in_progress.set(false);
        })
        .detach();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn state_digest_does_not_depend_on_the_history_row_format() {
        let (mut inline, mut apart) = (Totals::default(), Totals::default());
        inline.add_record(Table::History as u8, 1, 100);
        apart.add_record(Table::History as u8, 2, 40);
        apart.add_record(Table::HistoryRow as u8, 3, 60);
        assert_eq!(
            release_independent_totals(inline.clone()),
            release_independent_totals(apart.clone())
        );
        apart.add_record(Table::History as u8, 4, 40);
        assert_ne!(release_independent_totals(inline), release_independent_totals(apart));
    }

    #[test]
    fn only_recent_digests_are_kept() {
        let digests = StateDigests::default();
        (0..=DIGESTS_KEPT as u64).for_each(|index| digests.push(index, Totals::default()));
        assert!(digests.at_index(0).is_none() && digests.at_index(1).is_some());
    }
}
