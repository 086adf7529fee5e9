//! Counts changes per namespace, so that any core can validate cached lists locally.

use crate::key::slot_of;
use std::sync::atomic::{AtomicU64, Ordering};

/// Number of hashed counters. A collision between namespaces only causes needless rebuilds.
const COUNTERS: usize = 256;

#[derive(Debug)]
pub struct NamespaceRevisions([AtomicU64; COUNTERS]);

impl Default for NamespaceRevisions {
    fn default() -> Self {
        Self([const { AtomicU64::new(0) }; COUNTERS])
    }
}

impl NamespaceRevisions {
    fn counter(&self, namespace: &str) -> &AtomicU64 {
        &self.0[slot_of(namespace) as usize % COUNTERS]
    }

    /// Returns the namespace's revision. A query sent to the owner cores afterwards sees every
    /// change that this revision counts.
    pub fn get(&self, namespace: &str) -> u64 {
        self.counter(namespace).load(Ordering::Acquire)
    }

    pub(crate) fn increment(&self, namespace: &str) {
        self.counter(namespace).fetch_add(1, Ordering::Release);
    }
}
