//! Decides which server's override is the later one, if nacre and Nacos differ at an address.
//!
//! Nacos reports neither overrides nor edit times, so this module keeps a baseline of the values
//! that Nacos has listed. An override on nacre that a later change on Nacos has superseded is
//! removed, not replaced: the change may be a client's, and must not become an operator's override.

use super::holds::{OVERRIDE_LIFETIME_MS, ephemeral_by_address};
use super::mirrors::{MirrorRecord, MirrorRecords, is_mirror};
use super::overrides::Clocks;
use super::saved_map::{SavedEntry, SavedMap};
use crate::provenance::Override;
use crate::services::{Instance, InstanceKey, ServiceName};
use serde::{Deserialize, Serialize};

/// How long a baseline outlasts its instance on nacre, which keeps the override for a minute.
const UNLISTED_TTL_MS: u64 = 120_000;

/// The precision of [`SharedOverride::listed_ms`], which limits how often the file is written.
const TIME_PRECISION_MS: u64 = 10_000;

/// The last override that both servers had.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
struct SharedOverride {
    values: Override,
    /// Until when Nacos listed it without a gap in which it could have expired, in Unix ms.
    listed_ms: u64,
    /// The client has had these values on Nacos, so other values there come from an edit of the
    /// client itself. An edit of a mirror supersedes nothing.
    is_on_client: bool,
}

/// What the bridge knows about the order of the edits at one address.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
pub struct Baseline {
    shared: Option<SharedOverride>,
    /// The values of the disabled client on Nacos, recorded while no override on nacre enabled it.
    /// An override that enables it is therefore later than these values.
    disabled: Option<Override>,
}

impl Baseline {
    fn is_shared(self, values: Override) -> bool {
        self.shared.is_some_and(|it| it.values == values)
    }

    /// Updates the baseline for a client on Nacos. Returns the part of nacre's override that the
    /// client's listed values supersede, which may be empty.
    fn observe_client(&mut self, client: &Instance, on_nacre: Override, unix_ms: u64) -> Override {
        let listed = Override::from_instance(client);
        // While Nacos has an override, only an operator can change the listed values.
        let has_not_expired =
            |it: &&mut SharedOverride| unix_ms < it.listed_ms + OVERRIDE_LIFETIME_MS;
        if let Some(shared) = self.shared.as_mut().filter(has_not_expired) {
            if listed == shared.values || listed == on_nacre {
                *shared = SharedOverride { values: listed, listed_ms: unix_ms, is_on_client: true };
            } else if shared.is_on_client && shared.values == on_nacre {
                return on_nacre;
            }
        }
        // Once both servers have other values, the shared ones can return only as a new edit.
        self.shared.take_if(|it| it.values != listed && it.values != on_nacre);
        let disabled = (!client.enabled).then_some(listed);
        let is_new = !client.enabled && self.disabled != disabled && !self.is_shared(listed);
        if is_new && on_nacre.enabled == Some(true) {
            return Override { weight: None, ..on_nacre };
        }
        self.disabled = disabled;
        Override::default()
    }

    /// Updates the baseline for a mirror on Nacos. `copied` is the override that the bridge has
    /// last reconciled with Nacos.
    fn observe_mirror(&mut self, mirror: &Instance, copied: Option<Override>, unix_ms: u64) {
        let values = Override::from_instance(mirror);
        if copied == Some(values) {
            self.shared = Some(SharedOverride { values, listed_ms: unix_ms, is_on_client: false });
        }
        self.disabled.take_if(|_| mirror.enabled);
    }

    /// Merges the override that the first mirror of `original` has revealed on Nacos. Returns the
    /// override that nacre should have, or an empty one if nacre's may be copied to Nacos.
    ///
    /// If the order of two edits is unknown, each server keeps its values. The mirror then differs
    /// from its original, and the bridge reports it.
    pub fn merge(self, original: &Instance, mirror: &Instance) -> Override {
        let (on_nacre, on_nacos) = (original.overridden, Override::from_instance(mirror));
        let is_nacre_later = self.is_shared(on_nacos)
            || (self.disabled == Some(on_nacos) && on_nacre.enabled == Some(true));
        // An override with the default values would only hide the client's drain.
        let is_void =
            on_nacre.is_empty() && !original.is_disabled_by_hold() && !mirror.may_be_overridden();
        if is_void || (on_nacre.is_complete() && is_nacre_later) {
            return Override::default();
        }
        if self.shared.is_some_and(|it| it.is_on_client && it.values == on_nacre) {
            return on_nacos;
        }
        Override {
            weight: on_nacre.weight.or(on_nacos.weight),
            enabled: on_nacre.enabled.or(on_nacos.enabled),
        }
    }
}

/// Keeps the non-empty baselines, each with the time at which nacre last listed its address.
pub type PrecedenceTracker = SavedMap<(Baseline, u64)>;

impl SavedEntry for (Baseline, u64) {
    const FILE: &'static str = "precedence.json";
    type Saved = Baseline;

    fn from_saved(baseline: Baseline) -> Self {
        (baseline, 0)
    }

    fn to_saved(&self) -> Option<Baseline> {
        Some(self.0)
    }
}

impl PrecedenceTracker {
    pub fn has_baselines(&self, name: &ServiceName) -> bool {
        self.entries.contains_key(name)
    }

    pub fn baseline(&self, name: &ServiceName, key: &InstanceKey) -> Baseline {
        self.get(name, key).map(|it| it.0).unwrap_or_default()
    }

    /// Updates the baselines of one service from its lists on Nacos and on nacre. Returns the
    /// superseded values to remove from nacre's overrides. `records` are the mirrors on Nacos.
    pub fn plan(
        &mut self,
        name: &ServiceName,
        [old, new]: [&[Instance]; 2],
        records: Option<&MirrorRecords>,
        now: Clocks,
    ) -> Vec<(InstanceKey, Override)> {
        let (now_ms, unix_ms) = (now.elapsed_ms, now.unix_ms - now.unix_ms % TIME_PRECISION_MS);
        let mut baselines = self.entries.remove(name).unwrap_or_default();
        let is_relevant = |it: &Instance| !it.enabled || !it.overridden.is_empty();
        if baselines.is_empty() && !old.iter().chain(new).any(is_relevant) {
            return Vec::new();
        }
        let (old, mut superseded) = (ephemeral_by_address(old), Vec::new());
        for (key, on_new) in ephemeral_by_address(new) {
            let mut baseline = baselines.remove(&key).map(|it| it.0).unwrap_or_default();
            match old.get(&key) {
                Some(client) if !is_mirror(client) && is_mirror(on_new) => {
                    let values = baseline.observe_client(client, on_new.overridden, unix_ms);
                    superseded.extend((!values.is_empty()).then(|| (key.clone(), values)));
                }
                Some(mirror) if is_mirror(mirror) => {
                    let record = records.and_then(|it| it.get(&key));
                    let registered = record.and_then(MirrorRecord::live_mirror);
                    baseline.observe_mirror(mirror, registered.map(|it| it.overridden), unix_ms);
                }
                _ => {}
            }
            baseline.shared.take_if(|_| on_new.overridden.is_empty());
            baselines
                .extend((baseline != Baseline::default()).then_some((key, (baseline, now_ms))));
        }
        baselines.retain(|_, (_, listed_ms)| now_ms < *listed_ms + UNLISTED_TTL_MS);
        if !baselines.is_empty() {
            self.entries.insert(name.clone(), baselines);
        }
        superseded
    }
}

#[cfg(test)]
mod tests;
