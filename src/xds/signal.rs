//! Wakes a stream when something that it watches has changed. Changes are coalesced, not queued, so
//! a slow stream sees the latest state.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::task::{Context, Poll, Waker};

#[derive(Debug, Default)]
pub struct ChangeSignal {
    services: RefCell<BTreeSet<u64>>,
    names: Cell<bool>,
    rules: Cell<bool>,
    waker: RefCell<Option<Waker>>,
}

#[derive(Debug, Default, PartialEq, Eq)]
pub struct PendingChanges {
    pub services: BTreeSet<u64>,
    /// True if the list of services has changed.
    pub names: bool,
    /// True if the route rules have changed.
    pub rules: bool,
}

impl ChangeSignal {
    pub fn notify_service_changed(&self, id: u64) {
        self.services.borrow_mut().insert(id);
        self.wake();
    }

    pub fn notify_names_changed(&self) {
        self.names.set(true);
        self.wake();
    }

    pub fn notify_rules_changed(&self) {
        self.rules.set(true);
        self.wake();
    }

    fn wake(&self) {
        if let Some(waker) = self.waker.take() {
            waker.wake();
        }
    }

    pub fn poll(&self, cx: &mut Context<'_>) -> Poll<PendingChanges> {
        if self.services.borrow().is_empty() && !self.names.get() && !self.rules.get() {
            *self.waker.borrow_mut() = Some(cx.waker().clone());
            return Poll::Pending;
        }
        let (names, rules) = (self.names.take(), self.rules.take());
        Poll::Ready(PendingChanges { services: self.services.take(), names, rules })
    }
}
