//! Keeps an instance that is disabled on Nacos disabled on nacre too, until the bridge knows
//! whether its client or an operator disabled it.
//!
//! Nacos does not report whether a client or an operator has disabled an instance. So the bridge
//! sets a [`Hold`] at the mirror's address. nacre stores it and applies it to a client that
//! registers there, whether or not the bridge is running.
//!
//! When the client has switched, its mirror on Nacos has [`PROBE_WEIGHT`]. If Nacos lists other
//! values, they are an operator's override, which replaces the hold
//! ([`super::mirrors::MirrorStep::InheritOverride`]). Otherwise the hold is released, unless an
//! override may have expired before the bridge could detect it. Such a hold is *unresolved*, and
//! stays until an operator edits the instance.

use super::instances::RETENTION_MS;
use super::mirrors::{PROBE_WEIGHT, is_mirror};
use super::saved_map::{SavedEntry, SavedMap};
use crate::item::Item;
use crate::provenance::Hold;
use crate::services::{Instance, InstanceKey, ServiceName};
use std::collections::HashMap;

/// Nacos keeps an operator's override for 60 s after its client leaves; 10 s allow for stale lists.
pub const OVERRIDE_LIFETIME_MS: u64 = 50_000;

/// How long Nacos may take to list the bridge's copy of an instance that registered on nacre.
const PROBE_TIMEOUT_MS: u64 = 15_000;

/// The precision of [`AddressHistory::listed_ms`]. A coarse value avoids frequent state file
/// writes.
const TIME_PRECISION_MS: u64 = 5_000;

/// What the bridge has observed at an address that was disabled on Nacos. Times are Unix ms.
#[derive(Debug, Clone, Copy)]
pub struct AddressHistory {
    /// When Nacos last listed the disabled client.
    listed_ms: u64,
    /// The earliest time at which an operator's override on Nacos could have expired. Until then,
    /// finding no override proves that there was none, so the hold may be released.
    deadline_ms: u64,
}

impl SavedEntry for AddressHistory {
    const FILE: &'static str = "holds.json";
    type Saved = u64;

    fn from_saved(listed_ms: u64) -> Self {
        Self { listed_ms, deadline_ms: listed_ms.saturating_add(OVERRIDE_LIFETIME_MS) }
    }

    fn to_saved(&self) -> Option<u64> {
        Some(self.listed_ms)
    }
}

/// A change to the hold that keeps an instance disabled on nacre: `Some` sets it, `None` lifts it.
pub type HoldChange = (InstanceKey, Option<Hold>);

/// Tracks the instances held disabled that the bridge may still re-enable without an operator.
pub type HoldTracker = SavedMap<AddressHistory>;

/// Indexes ephemeral instances by address. A client's instance takes precedence over a mirror.
pub fn ephemeral_by_address(list: &[Instance]) -> HashMap<InstanceKey, &Instance> {
    let mirrors = list.iter().filter(|it| is_mirror(it));
    let clients = list.iter().filter(|it| it.ephemeral && !is_mirror(it));
    mirrors.chain(clients).map(|it| (it.key(), it)).collect()
}

impl HoldTracker {
    /// Drops observations too old to justify re-enabling an instance. Call before
    /// [`Self::plan_changes`].
    pub fn drop_old_observations(&mut self, unix_ms: u64) {
        self.entries.retain(|_, observations| {
            observations.retain(|_, it| {
                unix_ms < it.deadline_ms.min(it.listed_ms.saturating_add(RETENTION_MS))
            });
            !observations.is_empty()
        });
    }

    /// Plans which instances of a service to hold disabled or release, from its lists on Nacos and
    /// nacre. `is_replaying` means that Nacos has just restarted and may lack operators' overrides.
    pub fn plan_changes(
        &mut self,
        name: &ServiceName,
        [old, new]: [&[Instance]; 2],
        is_replaying: bool,
        unix_ms: u64,
    ) -> Vec<HoldChange> {
        let is_relevant = |it: &Instance| it.ephemeral && (!it.enabled || it.hold.is_some());
        if !self.entries.contains_key(name) && !old.iter().chain(new).any(is_relevant) {
            return Vec::new();
        }
        let (old, new) = (ephemeral_by_address(old), ephemeral_by_address(new));
        let observations = self.entries.entry(name.clone()).or_default();
        for (key, _) in old.iter().filter(|(_, it)| !it.enabled && !is_mirror(it)) {
            let listed_ms = unix_ms - unix_ms % TIME_PRECISION_MS;
            observations.insert(key.clone(), AddressHistory::from_saved(listed_ms));
        }
        for (key, observation) in observations.iter_mut() {
            if new.get(key).is_none_or(|it| is_mirror(it)) {
                observation.deadline_ms = observation.deadline_ms.max(unix_ms + PROBE_TIMEOUT_MS);
            }
        }
        let changes = new.into_iter().filter_map(|(key, on_new)| {
            let on_old = old.get(&key).copied().filter(|it| !(is_replaying && it.enabled));
            let trusts_probe = !is_replaying && observations.contains_key(&key);
            let desired = desired_hold(on_old, on_new, trusts_probe);
            (desired != on_new.hold).then_some((key, desired))
        });
        changes.collect()
    }

    /// Returns two lists of report lines: all instances held disabled, and the unresolved ones.
    pub fn report_lines(&self, lists: &HashMap<ServiceName, Vec<Instance>>) -> [Vec<String>; 2] {
        let (mut held, mut unresolved) = (Vec::new(), Vec::new());
        for (name, list) in lists {
            for instance in list.iter().filter(|it| it.is_disabled_by_hold()) {
                let item = Item::Instance(name.clone(), instance.key());
                if !is_mirror(instance) && self.get(name, &instance.key()).is_none() {
                    unresolved.push(format!(
                        "{item}: stays offline, because an operator may have disabled it on the \
                         old server; enable or disable it on the new server"
                    ));
                }
                held.push(item.to_string());
            }
        }
        held.sort();
        // The same address may be listed for both the bridge's copy and a gRPC client.
        held.dedup();
        unresolved.sort();
        [held, unresolved]
    }
}

/// Decides whether nacre's instance `on_new` must be held disabled, given Nacos' instance `on_old`.
fn desired_hold(on_old: Option<&Instance>, on_new: &Instance, trusts_probe: bool) -> Option<Hold> {
    // Only mirrored instances get a new hold. An operator's edit on nacre ends an existing hold.
    if !is_mirror(on_new) && !on_new.is_disabled_by_hold() {
        return None;
    }
    match on_old {
        Some(client) if !is_mirror(client) => (!client.enabled).then_some(Hold::OnNacos),
        Some(probe) if trusts_probe && (probe.weight, probe.enabled) == (PROBE_WEIGHT, false) => {
            None
        }
        _ => on_new.hold.and(Some(Hold::LeftNacos)),
    }
}

#[cfg(test)]
mod tests;
