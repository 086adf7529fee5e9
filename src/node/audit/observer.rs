//! Passes what users have changed to the timeline, also while the audit log is off.

use nacre_shards::config::change::{Change, ChangeEvent};
use std::sync::OnceLock;

/// A request that has succeeded, in the terms of the audit log.
#[derive(Debug, Clone, Copy)]
pub struct Action<'a> {
    pub user: &'a str,
    pub from: &'a str,
    pub route: &'a str,
    pub operation: &'a str,
    pub object: &'a str,
    pub detail: &'a str,
}

/// Its methods are called on the cores, and must not block.
pub trait Observer: Send + Sync {
    fn on_action(&self, action: Action<'_>);

    fn on_transition(&self, change: &Change, event: &ChangeEvent);
}

pub(super) static OBSERVER: OnceLock<Box<dyn Observer>> = OnceLock::new();

/// Sets the process's observer. Later calls have no effect.
pub fn install(observer: Box<dyn Observer>) {
    OBSERVER.get_or_init(|| observer);
}

#[inline]
pub fn is_installed() -> bool {
    OBSERVER.get().is_some()
}
