//! Nacos' capacity limits of namespaces and groups (`config.md` 12).

use std::collections::BTreeMap;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[repr(u8)]
pub enum Scope {
    Namespace = 1,
    Group = 2,
}

/// The limits of one namespace or group. 0 means the default from the settings.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct CapacityLimits {
    /// Maximum number of configs.
    pub quota: u32,
    pub content_bytes: u32,
    pub aggregate_count: u32,
    pub aggregate_bytes: u32,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Capacity {
    pub limits: CapacityLimits,
    /// Unix milliseconds.
    pub created_ms: u64,
    pub modified_ms: u64,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Capacities(BTreeMap<(Scope, Box<str>), Capacity>);

impl Capacities {
    pub fn get(&self, scope: Scope, id: &str) -> Option<&Capacity> {
        // Capacity limits are rarely set, so allocating a key for the lookup is acceptable.
        if self.0.is_empty() { None } else { self.0.get(&(scope, id.into())) }
    }

    pub fn iter(&self) -> impl Iterator<Item = (Scope, &str, &Capacity)> {
        self.0.iter().map(|((scope, id), capacity)| (*scope, &**id, capacity))
    }

    pub(crate) fn set(&mut self, scope: Scope, id: Box<str>, capacity: Option<Capacity>) {
        match capacity {
            Some(capacity) => _ = self.0.insert((scope, id), capacity),
            None => _ = self.0.remove(&(scope, id)),
        }
    }
}
