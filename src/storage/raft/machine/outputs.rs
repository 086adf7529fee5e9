//! Outputs of commands that were forwarded to the leader. Every member computes the same outputs,
//! so the follower takes them from its own state machine once the entry is visible to readers.

use crate::raft::runtime::WakerSet;
use crate::raft::types::LogId;
use openraft::LogIdOptionExt;
use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::rc::Rc;

/// Maximum entries whose outputs are retained. Older outcomes are reported as unknown.
const ENTRIES_MAX: usize = 1_024;

/// The outputs of the most recently applied entries, retained only while there are waiters.
#[derive(Debug)]
pub struct RecentOutputs<A> {
    waiters: Cell<usize>,
    outputs: RefCell<VecDeque<(LogId, Vec<A>)>>,
    /// The last log entry whose effects are visible to readers.
    last_visible: Cell<Option<LogId>>,
    wakers: WakerSet,
}

impl<A> Default for RecentOutputs<A> {
    fn default() -> Self {
        Self {
            waiters: Cell::new(0),
            outputs: RefCell::default(),
            last_visible: Cell::new(None),
            wakers: WakerSet::default(),
        }
    }
}

impl<A: Clone> RecentOutputs<A> {
    /// Whether anyone waits for outputs, in which case those of the next entry must be retained.
    pub fn has_waiters(&self) -> bool {
        self.waiters.get() > 0
    }

    pub fn push(&self, id: LogId, outputs: Vec<A>) {
        let mut recent = self.outputs.borrow_mut();
        if recent.len() >= ENTRIES_MAX {
            recent.pop_front();
        }
        recent.push_back((id, outputs));
    }

    /// Records that all log entries up to `last` are visible to readers, and wakes the waiters.
    pub fn set_visible(&self, last: Option<LogId>) {
        self.last_visible.set(last);
        self.wakers.wake_all();
    }

    pub async fn wait_until_visible(&self, index: u64) {
        self.wakers.wait_until(|| self.last_visible.get().index() >= Some(index)).await;
    }
}

/// Keeps command outputs from being discarded. Create it before forwarding commands: they may be
/// applied locally before the leader's response arrives.
pub struct OutputGuard<A>(Rc<RecentOutputs<A>>);

impl<A: Clone> OutputGuard<A> {
    pub fn new(awaited: &Rc<RecentOutputs<A>>) -> Self {
        awaited.waiters.set(awaited.waiters.get() + 1);
        Self(awaited.clone())
    }

    /// Waits until the entry is applied and visible, and returns its outputs. `None` if they are
    /// unknown because this member received the entry as part of a snapshot.
    pub async fn wait_for_outputs(&self, id: &LogId) -> Option<Vec<A>> {
        self.0.wait_until_visible(id.index()).await;
        let recent = self.0.outputs.borrow();
        recent.iter().find(|(entry, _)| entry == id).map(|(_, outputs)| outputs.clone())
    }
}

impl<A> Drop for OutputGuard<A> {
    fn drop(&mut self) {
        self.0.waiters.set(self.0.waiters.get() - 1);
        if self.0.waiters.get() == 0 {
            self.0.outputs.take();
        }
    }
}
