//! Keeps Nacos from deleting an operator's instance override when a mirror (the bridge's copy of an
//! instance) expires. Nacos has no API that reports overrides.
//!
//! All registrations at an address share one override. To detect it, the bridge registers a *probe*
//! next to a gRPC client: a disabled instance that keeps its own values only if no override exists.
//! A probe can expire like a mirror, so it is used only while the override is saved.
//!
//! Nacos deletes an override a minute after a mirror at its address has expired, even if a client
//! is there. Registering the probe cancels that deletion. If the probe is too late, the override is
//! restored. That never undoes an edit, because operators can change overrides but not delete them.

use super::instances::RETENTION_MS;
use super::mirrors::{
    self, EXPIRED_MS, MirrorForm, MirrorRecord, MirrorRecords, PROBE_MARK, PROBE_WEIGHT, is_mirror,
};
use super::options::SIDE_NAMES;
use super::saved_map::{SavedEntry, SavedMap};
use super::writer::MirrorWriter;
use crate::http::HttpError;
use crate::item::Item;
use crate::provenance::Override;
use crate::services::{Instance, InstanceKey, ServiceName};
use crate::side::Server;
use nacre_shards::naming::host::mirror::INTERVAL_KEY;
use serde::{Deserialize, Serialize};
use std::collections::HashMap;
use std::io::{self, Write};

/// The heartbeat interval of a probe instance. The odd value distinguishes it from mirrored ones.
const PROBE_INTERVAL_MS: u64 = 5_007;

/// How long to wait for Nacos to list a probe instance before registering it again.
const PROBE_TIMEOUT_MS: u64 = 10_000;

/// The precision of [`SavedOverride::copied_ms`], which limits how often the file is written.
const TIME_PRECISION_MS: u64 = 60_000;

/// An operator's instance override that the bridge has seen, saved so that it can be restored.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub struct SavedOverride {
    values: Override,
    /// When the bridge last had a mirror or probe instance at the address, in Unix ms.
    copied_ms: u64,
}

#[derive(Debug, Clone, Copy)]
pub struct Clocks {
    pub elapsed_ms: u64,
    pub unix_ms: u64,
}

#[derive(Debug, Clone, PartialEq)]
pub enum OverrideStep {
    /// Registers a probe instance at this client's address, unless the client uses HTTP.
    Probe(Instance),
    RemoveProbe {
        probe: Instance,
        has_client: bool,
    },
    Restore(Instance, Override),
}

/// The instances that Nacos lists at one address: the client's, the bridge's mirror and its probe.
#[derive(Default)]
struct AddressListing<'a> {
    client: Option<&'a Instance>,
    mirror: Option<&'a Instance>,
    probe: Option<&'a Instance>,
}

#[derive(Default)]
pub struct OverrideState {
    known: Option<SavedOverride>,
    /// The override values listed for the client's instance when its address was last probed.
    checked: Option<Override>,
    probed_ms: Option<u64>,
    /// True while Nacos has not yet listed the most recently registered probe instance.
    is_pending: bool,
    /// The override has vanished but is too old to restore: its address may have a new client.
    is_lost: bool,
}

impl OverrideState {
    fn is_probed_within(&self, duration_ms: u64, now: Clocks) -> bool {
        self.probed_ms.is_some_and(|ms| now.elapsed_ms < ms + duration_ms)
    }

    /// Saves the override whose values Nacos lists for this mirror or probe instance.
    fn record_override(&mut self, mirror: &Instance, now: Clocks) {
        let copied_ms = now.unix_ms.next_multiple_of(TIME_PRECISION_MS);
        self.known = Some(SavedOverride { values: Override::from_instance(mirror), copied_ms });
        self.is_lost = false;
    }

    /// Decides the next steps for an address. `registered` is the bridge's mirror instance there.
    fn next_steps(
        &mut self,
        listed: &AddressListing<'_>,
        registered: Option<&Instance>,
        now: Clocks,
    ) -> Vec<OverrideStep> {
        if let Some(probe) = listed.probe {
            let restoration = listed.client.and_then(|it| self.evaluate_probe(probe, it, now));
            let (probe, has_client) = (probe.clone(), listed.client.is_some());
            let removal = OverrideStep::RemoveProbe { probe, has_client };
            return restoration.into_iter().chain([removal]).collect();
        }
        if let Some(mirror) = listed.mirror.or(registered) {
            if registered.is_some_and(|it| it.overridden.is_complete()) {
                self.record_override(mirror, now);
            }
            self.checked = None;
            return Vec::new();
        }
        let Some(client) = listed.client.filter(|_| self.known.is_some()) else {
            // No probe is needed: a client that registers later cancels the override's deletion.
            *self = Self { probed_ms: self.probed_ms, ..Self::default() };
            return Vec::new();
        };
        let values = Override::from_instance(client);
        if self.checked == Some(values) {
            // The probe confirmed the override and is gone, so the saved copy is no longer needed.
            self.known.take_if(|it| it.values == values);
            return Vec::new();
        }
        if self.is_pending && self.is_probed_within(PROBE_TIMEOUT_MS, now) {
            return Vec::new();
        }
        (self.checked, self.probed_ms, self.is_pending) = (None, Some(now.elapsed_ms), true);
        vec![OverrideStep::Probe(client.clone())]
    }

    fn evaluate_probe(
        &mut self,
        probe: &Instance,
        client: &Instance,
        now: Clocks,
    ) -> Option<OverrideStep> {
        self.is_pending = false;
        let is_repeated = self.checked.replace(Override::from_instance(client)).is_some();
        if (probe.weight, probe.enabled) != (PROBE_WEIGHT, false) {
            self.record_override(probe, now);
            return None;
        }
        let known = self.known?;
        self.is_lost = now.unix_ms > known.copied_ms.saturating_add(RETENTION_MS);
        (!self.is_lost && !is_repeated).then(|| OverrideStep::Restore(client.clone(), known.values))
    }
}

/// Tracks the instance addresses on Nacos that are known to have an operator's override.
pub type OverrideTracker = SavedMap<OverrideState>;

impl SavedEntry for OverrideState {
    const FILE: &'static str = "overrides.json";
    type Saved = SavedOverride;

    fn from_saved(known: SavedOverride) -> Self {
        Self { known: Some(known), ..Self::default() }
    }

    fn to_saved(&self) -> Option<SavedOverride> {
        self.known
    }
}

impl OverrideTracker {
    /// Whether the override at this address is saved, because Nacos may still delete it.
    pub fn is_saved(&self, name: &ServiceName, key: &InstanceKey) -> bool {
        self.get(name, key).is_some_and(|it| it.known.is_some())
    }

    pub fn describe_lost_overrides(&self) -> Vec<String> {
        let mut rows = self.rows();
        rows.retain(|(name, key, _)| self.get(name, key).is_some_and(|it| it.is_lost));
        let lost = rows.into_iter().map(|(name, key, known)| {
            let (item, values) = (Item::Instance(name, key), known.values);
            format!("{item}: the old server has deleted its override ({values}); set it again")
        });
        lost.collect()
    }

    /// Plans the override steps for one service, and removes probe instances from its list.
    pub fn plan(
        &mut self,
        name: &ServiceName,
        list: &mut Vec<Instance>,
        records: &MirrorRecords,
        now: Clocks,
    ) -> Vec<OverrideStep> {
        let mut entries = self.entries.remove(name).unwrap_or_default();
        // A client also gets `PROBE_MARK` if an operator has edited the probe in a console.
        let is_recent = |it: &OverrideState| it.is_probed_within(EXPIRED_MS, now);
        let is_probe = |it: &mut Instance| {
            it.metadata.contains_key(PROBE_MARK)
                && (!it.healthy
                    || entries.get(&it.key()).is_some_and(|it| it.known.is_some() || is_recent(it)))
        };
        let probes: Vec<_> = list.extract_if(.., is_probe).collect();
        let mut addresses: HashMap<_, AddressListing<'_>> = entries
            .keys()
            .chain(records.keys())
            .map(|it| (it.clone(), AddressListing::default()))
            .collect();
        for instance in list.iter().filter(|it| it.ephemeral) {
            let listed = addresses.entry(instance.key()).or_default();
            let slot = if is_mirror(instance) { &mut listed.mirror } else { &mut listed.client };
            *slot = Some(instance);
        }
        for probe in &probes {
            addresses.entry(probe.key()).or_default().probe = Some(probe);
        }
        let mut steps = Vec::new();
        for (key, listed) in addresses {
            let mut entry = entries.remove(&key).unwrap_or_default();
            steps.extend(entry.next_steps(
                &listed,
                records.get(&key).and_then(MirrorRecord::live_mirror),
                now,
            ));
            if entry.known.is_some() || is_recent(&entry) {
                entries.insert(key, entry);
            }
        }
        if !entries.is_empty() {
            self.entries.insert(name.clone(), entries);
        }
        steps
    }

    /// Records the result of [`OverrideStep::execute`]. `was_sent` is `None` if the step failed.
    pub fn on_result(&mut self, name: &ServiceName, step: &OverrideStep, was_sent: Option<bool>) {
        let entry = self.entries.get_mut(name).and_then(|it| it.get_mut(&step.key()));
        match (entry, step, was_sent) {
            // An HTTP client has replaced the mirror instance, so the override cannot expire.
            (Some(entry), OverrideStep::Probe(_), Some(false)) => *entry = OverrideState::default(),
            (Some(entry), _, None) => entry.checked = None,
            _ => {}
        }
    }
}

fn probe_instance_for(client: &Instance) -> Instance {
    let (ip, port, cluster) = client.key();
    let bare = Instance {
        ip,
        port,
        cluster,
        weight: PROBE_WEIGHT,
        // Copy the client's health: an override may enable the probe, which then counts toward the
        // protection threshold.
        healthy: client.enabled && client.healthy,
        ephemeral: true,
        ..Instance::default()
    };
    let mut probe = mirrors::to_mirror(&bare, SIDE_NAMES[0], MirrorForm::Full);
    probe.metadata.insert(PROBE_MARK.to_owned(), true.to_string());
    probe.metadata.insert(INTERVAL_KEY.to_owned(), PROBE_INTERVAL_MS.to_string());
    probe
}

impl OverrideStep {
    pub fn key(&self) -> InstanceKey {
        let (Self::Probe(it) | Self::RemoveProbe { probe: it, .. } | Self::Restore(it, _)) = self;
        it.key()
    }

    /// Executes the step. Returns false if skipped because an HTTP client may own the address.
    pub fn execute(&self, target: &Server, service: &ServiceName) -> Result<bool, HttpError> {
        let key = self.key();
        let interval = || target.query_heartbeat_interval(service, &key);
        match self {
            Self::Probe(client) => {
                if target.send_heartbeat(service, &key)? && interval()? != Some(PROBE_INTERVAL_MS) {
                    return Ok(false);
                }
                target.register(service, &probe_instance_for(client))?;
            }
            // The client has left, so simply remove the probe and let the override expire.
            Self::RemoveProbe { has_client: false, .. } => {
                if interval()? != Some(PROBE_INTERVAL_MS) {
                    return Ok(false);
                }
                target.remove_mirror(service, &key)?;
            }
            Self::RemoveProbe { probe, .. } => {
                let writer =
                    MirrorWriter { target, side_name: SIDE_NAMES[0], service, record: None };
                writer.remove_duplicate_mirror(probe)?;
            }
            Self::Restore(client, values) => {
                target.set_override(service, client, *values)?;
                let item = Item::Instance(service.clone(), key);
                // A closed pipe must not stop the bridge.
                let _ = writeln!(
                    io::stderr(),
                    "{item}: restored the override ({values}) that the old server had deleted"
                );
            }
        }
        Ok(true)
    }
}

#[cfg(test)]
mod tests;
