//! Plans changes to the mirrors of one service's ephemeral instances, which the bridge registers on
//! the other server.
//!
//! A mirror has [`MARK`] in its metadata, by which a restarted bridge recognises it.
//!
//! A mirror and an HTTP client at the same address share one entry on the server, and the client
//! may register at any time. So a mirror is deregistered only on servers that check the mark
//! atomically. Elsewhere the bridge stops its heartbeats and lets it expire. A mirror that does not
//! expire is receiving a client's heartbeats, and counts as that client's registration.
//!
//! A gRPC client has its own entry, so a mirror at its address can be removed on any server. The
//! two share an override; see [`super::overrides`].

use super::options::SIDE_NAMES;
use crate::provenance::Override;
use crate::services::{Instance, InstanceKey};
use nacre_shards::naming::host::mirror::{
    DELETE_TIMEOUT_KEY, INTERVAL_KEY, SAVED_KEYS, TIMEOUT_KEY, original_key,
};
use std::borrow::Cow;
use std::collections::{HashMap, HashSet};

/// The metadata key that marks a mirror. Its value names the mirror's server: `old` or `new`.
pub const MARK: &str = nacre_shards::naming::host::mirror::MIRROR_KEY;

/// The metadata key that marks a probe instance; see [`super::overrides`].
pub const PROBE_MARK: &str = "nacre.bridge.probe";

/// An unusual weight for probe instances. If Nacos lists another one, the address has an override.
pub const PROBE_WEIGHT: f64 = 1.0007;

/// Heartbeat timeouts that keep a mirror alive long enough for a bridge restart. Nacos checks every
/// 5 s, so an abandoned mirror is gone within 30 s. The unusual interval identifies a mirror in a
/// heartbeat response.
const TTL_METADATA: [(&str, &str); 3] =
    [(TIMEOUT_KEY, "24000"), (DELETE_TIMEOUT_KEY, "24000"), (INTERVAL_KEY, "5003")];

/// A mirror still healthy this long after the bridge's last heartbeat is being renewed by a client.
pub const EXPIRED_MS: u64 = 32_000;

const TOMBSTONE_CLUSTER: &str = "nacre-bridge-removed";

pub const BRIDGE_KEYS: [&str; 8] = [
    MARK,
    PROBE_MARK,
    TIMEOUT_KEY,
    DELETE_TIMEOUT_KEY,
    INTERVAL_KEY,
    SAVED_KEYS[0].1,
    SAVED_KEYS[1].1,
    SAVED_KEYS[2].1,
];

const HEARTBEAT_INTERVAL_MS: u64 = 5_000;

/// How long a server's instance list may lag behind a write.
const LIST_LAG_MS: u64 = 1_500;

/// How long the bridge remembers a removed mirror. Servers keep its override for a minute.
const REMOVED_TTL_MS: u64 = 120_000;

/// How much metadata the bridge adds to a mirror; it adds less if the server rejects the length.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MirrorForm {
    Full,
    MarkOnly,
    /// Adds no metadata. A restarted bridge cannot recognise it, so it expires and is recreated.
    Unmarked,
}

pub const FORMS: [MirrorForm; 3] = [MirrorForm::Full, MirrorForm::MarkOnly, MirrorForm::Unmarked];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Phase {
    Live,
    Removed,
    /// An instance with [`MARK`] that the bridge did not register, and has tried to unmark.
    Unrecognized,
    /// A client's heartbeats keep the mirror alive, so it counts as that client's registration.
    Claimed,
}

/// What the migration bridge tracks about the mirrored instance at one address.
#[derive(Debug, Clone)]
pub struct MirrorRecord {
    phase: Phase,
    /// When `phase` began, or when the mirror was last registered.
    since_ms: u64,
    heartbeat_ms: u64,
    /// The mirrored instance as the bridge registered it.
    mirror: Instance,
    form: MirrorForm,
    /// Listed values of the mirror that need no [`MirrorStep::RemoveBridgeKeys`]: either that step
    /// was already sent for them, or they are the previous registration, shown by a stale list.
    tolerated: Option<Instance>,
    /// True from the first registration of a mirror at this address until the server lists it.
    is_first_unconfirmed: bool,
    /// The mirror was registered as unhealthy, is listed as unhealthy, and got no bridge heartbeat.
    is_confirmed_unhealthy: bool,
}

pub type MirrorRecords = HashMap<InstanceKey, MirrorRecord>;

/// What is registered at an address where the bridge is about to register a mirrored instance.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Occupant {
    Vacant,
    Mirror,
    /// The registration that a client left behind when it switched servers without deregistering.
    UnhealthyClient,
}

#[derive(Debug, Clone, PartialEq)]
pub enum MirrorStep {
    /// Registers a copy of `original`, optionally with the operator's override of its values. The
    /// override still applies when the client itself moves to the target server.
    Register {
        original: Instance,
        with_override: bool,
        occupant: Occupant,
    },
    Heartbeat(Instance),
    Remove(Instance),
    /// Removes a mirror whose address a gRPC client has also registered; the override is kept.
    RemoveDuplicate(Instance),
    /// Removes [`BRIDGE_KEYS`] from this instance's override. Editing a mirror in a console saves
    /// all its metadata as an override, so the next client at the address would look like a mirror.
    RemoveBridgeKeys(Instance),
    /// Gives the original the override in this mirror's `overridden`, after the mirror has revealed
    /// an override at its address. On Nacos, this is the only way to tell that an operator set the
    /// values, not the departed client. See [`super::precedence::Baseline::merge`].
    InheritOverride(Instance),
}

impl MirrorStep {
    pub fn instance(&self) -> &Instance {
        let (Self::Register { original: it, .. }
        | Self::Heartbeat(it)
        | Self::Remove(it)
        | Self::RemoveDuplicate(it)
        | Self::RemoveBridgeKeys(it)
        | Self::InheritOverride(it)) = self;
        it
    }
}

pub fn is_mirror(instance: &Instance) -> bool {
    instance.ephemeral && instance.metadata.contains_key(MARK)
}

/// Builds the mirror (marked copy) of `instance` to register on the server named `side`.
pub fn to_mirror(instance: &Instance, side: &str, form: MirrorForm) -> Instance {
    let mut mirror = instance.clone();
    mirror.metadata.retain(|key, _| !key.starts_with("preserved.heart."));
    for (key, saved) in SAVED_KEYS.into_iter().filter(|_| form == MirrorForm::Full) {
        mirror.metadata.extend(instance.metadata.get(key).map(|it| (saved.to_owned(), it.clone())));
    }
    let ttl = TTL_METADATA.into_iter().filter(|_| form == MirrorForm::Full);
    let added = ttl.chain((form != MirrorForm::Unmarked).then_some((MARK, side)));
    mirror.metadata.extend(added.map(|(key, value)| (key.to_owned(), value.to_owned())));
    mirror
}

pub fn to_original(mirror: &Instance) -> Instance {
    let restore =
        |(key, value): (&String, &String)| Some((original_key(key)?.to_owned(), value.clone()));
    Instance { metadata: mirror.metadata.iter().filter_map(restore).collect(), ..mirror.clone() }
}

/// Returns `original` with the values to mirror. During a hold and until it is first listed, the
/// mirror probes for an override on Nacos ([`MirrorStep::InheritOverride`]). A probe has no
/// override, so it overwrites none. Its weight is altered if the client may have copied its values
/// from an override, by taking over its mirror.
pub fn with_probe_values<'a>(
    original: &'a Instance,
    records: &MirrorRecords,
    hides_overrides: bool,
) -> Cow<'a, Instance> {
    if original.is_disabled_by_hold() {
        return Cow::Owned(Instance { weight: PROBE_WEIGHT, ..original.clone() });
    }
    let is_listed = |it: &MirrorRecord| it.phase == Phase::Live && !it.is_first_unconfirmed;
    let is_default = !original.may_be_overridden() && original.overridden.is_empty();
    if !hides_overrides || is_default || records.get(&original.key()).is_some_and(is_listed) {
        return Cow::Borrowed(original);
    }
    if !original.overridden.is_empty() {
        let (overridden, hold) = (Override::default(), None);
        return Cow::Owned(Instance { overridden, hold, ..original.clone() });
    }
    // Two decimals survive any parser, and Nacos accepts weights from 0.01 to 10,000.
    let step = if original.weight > 100.0 { -1.0 } else { 1.0 };
    let weight = ((original.weight * 100.0).round() + step) / 100.0;
    Cow::Owned(Instance {
        weight,
        enabled: original.enabled && original.weight > 0.0,
        ..original.clone()
    })
}

/// Builds a disabled, unhealthy instance in another cluster to overwrite `duplicate`, which works
/// as Nacos keys HTTP registrations by IP and port. Removing it keeps the per-cluster override.
pub fn tombstone_instance(duplicate: &Instance, side: &str) -> Instance {
    let instance = Instance {
        ip: duplicate.ip.clone(),
        port: duplicate.port,
        cluster: TOMBSTONE_CLUSTER.to_owned(),
        ephemeral: true,
        ..Instance::default()
    };
    to_mirror(&instance, side, MirrorForm::Full)
}

fn has_same_weight_and_enabled(one: &Instance, other: &Instance) -> bool {
    (one.weight, one.enabled) == (other.weight, other.enabled)
}

impl MirrorRecord {
    pub fn from_earlier_run(mirror: &Instance, original: Option<&Instance>) -> Self {
        let form = if mirror.metadata.contains_key(TIMEOUT_KEY) {
            MirrorForm::Full
        } else {
            MirrorForm::MarkOnly
        };
        // Registering it as a first mirror reveals on which server an override has been edited.
        let is_edited =
            |it: &Instance| !it.overridden.is_empty() && !has_same_weight_and_enabled(it, mirror);
        let phase = if original.is_some_and(is_edited) { Phase::Removed } else { Phase::Live };
        Self::new(phase, Instance { overridden: Override::default(), ..mirror.clone() }, form, 0)
    }

    fn new(phase: Phase, mirror: Instance, form: MirrorForm, now_ms: u64) -> Self {
        Self {
            phase,
            since_ms: now_ms,
            heartbeat_ms: now_ms,
            mirror,
            form,
            tolerated: None,
            is_first_unconfirmed: false,
            is_confirmed_unhealthy: false,
        }
    }

    /// Creates the record for a mirror that a client had taken over during an earlier bridge run.
    pub fn new_claimed(mirror: &Instance) -> Self {
        Self { phase: Phase::Claimed, ..Self::from_earlier_run(mirror, None) }
    }

    /// Whether the mirror may still reveal an override that already existed at its address.
    pub fn is_probing(&self) -> bool {
        self.phase == Phase::Live && self.is_first_unconfirmed
    }

    pub fn is_claimed(&self) -> bool {
        self.phase == Phase::Claimed
    }

    pub fn form(&self) -> MirrorForm {
        self.form
    }

    /// Returns the mirrored instance as the bridge registered it, if it should still exist.
    pub fn live_mirror(&self) -> Option<&Instance> {
        (self.phase == Phase::Live).then_some(&self.mirror)
    }

    /// Whether the mirror would have expired by now unless a client sent heartbeats for it. A hung
    /// server expires nothing, so the time before `up_since_ms` does not count.
    fn should_have_expired(&self, up_since_ms: u64, now_ms: u64) -> bool {
        self.is_confirmed_unhealthy
            || self.is_claimed()
            || now_ms >= self.heartbeat_ms.max(up_since_ms) + EXPIRED_MS
    }

    fn list_lag_elapsed(&self, now_ms: u64) -> bool {
        now_ms >= self.since_ms + LIST_LAG_MS
    }
}

pub fn has_interval(mirror: &Instance, interval_ms: u64) -> bool {
    mirror.metadata.get(INTERVAL_KEY).is_none_or(|it| it.parse() == Ok(interval_ms))
}

fn mirrors_by_address(list: &[Instance]) -> HashMap<InstanceKey, &Instance> {
    list.iter().filter(|it| is_mirror(it)).map(|it| (it.key(), it)).collect()
}

/// Returns the listed mirrors whose weight, `enabled` flag or metadata an override has changed.
pub fn edited_mirrors<'a>(
    list: &'a [Instance],
    records: &MirrorRecords,
    now_ms: u64,
) -> Vec<&'a Instance> {
    let is_edited = |found: &&Instance| {
        let record = records.get(&found.key()).filter(|it| it.phase == Phase::Live);
        let differs =
            |it: &MirrorRecord| !to_original(&it.mirror).has_same_values(&to_original(found));
        record.is_some_and(|it| it.list_lag_elapsed(now_ms) && differs(it))
    };
    list.iter().filter(|it| is_mirror(it)).filter(is_edited).collect()
}

/// Updates `records` from a server's instance list, and unmarks the mirrors in `list` that clients
/// have taken over. A vanished mirror's record is dropped once its override has expired.
pub fn update_records_from_list(
    list: &mut [Instance],
    records: &mut MirrorRecords,
    up_since_ms: u64,
    now_ms: u64,
) {
    let mirrors = list.iter_mut().filter(|it| is_mirror(it));
    let mut listed: HashMap<_, _> = mirrors.map(|it| (it.key(), it)).collect();
    for (address, record) in records.iter_mut().filter(|(_, it)| it.phase != Phase::Removed) {
        let Some(found) = listed.remove(address) else {
            // The client has replaced the mirror, or the mirror has expired or was lost.
            if record.list_lag_elapsed(now_ms) {
                (record.phase, record.since_ms) = (Phase::Removed, now_ms);
            }
            continue;
        };
        record.is_first_unconfirmed &= !has_same_weight_and_enabled(found, &record.mirror);
        record.is_confirmed_unhealthy |=
            !found.healthy && !record.mirror.healthy && record.list_lag_elapsed(now_ms);
        if found.healthy && record.should_have_expired(up_since_ms, now_ms) {
            (record.phase, *found) = (Phase::Claimed, to_original(found));
        } else if record.is_claimed() {
            record.phase = Phase::Live;
        }
    }
    records.retain(|_, it| it.phase != Phase::Removed || now_ms < it.since_ms + REMOVED_TTL_MS);
}

/// Adds [`MARK`] to the mirrors in `list` that were registered without it for lack of space.
pub fn mark_unmarked_mirrors(
    list: &mut [Instance],
    records: &MirrorRecords,
    side: &str,
    now_ms: u64,
) {
    let is_listed = |it: &&MirrorRecord| it.phase == Phase::Live || !it.list_lag_elapsed(now_ms);
    for record in records.values().filter(|it| it.form == MirrorForm::Unmarked).filter(is_listed) {
        if let Some(found) = list.iter_mut().find(|it| it.key() == record.mirror.key()) {
            found.metadata.insert(MARK.to_owned(), side.to_owned());
        }
    }
}

/// Plans the steps after which the server has exactly one mirror per instance in `originals`.
pub fn plan_mirror_steps<'a>(
    originals: impl Iterator<Item = &'a Instance>,
    listed: &[Instance],
    records: &MirrorRecords,
    side: &str,
    now_ms: u64,
) -> Vec<MirrorStep> {
    let clients = listed.iter().filter(|it| !is_mirror(it));
    let client_addresses: HashSet<_> = clients.clone().map(Instance::key).collect();
    let live: HashSet<_> =
        clients.filter(|it| it.healthy || !it.ephemeral).map(Instance::key).collect();
    let mut mirrors = mirrors_by_address(listed);
    // A server keeps one mirror per IP and port, so a mirror in another cluster gets replaced.
    let mirror_addresses: HashSet<_> =
        mirrors.values().map(|it| (it.ip.as_str(), it.port)).collect();
    let mut steps = Vec::new();
    for original in originals {
        let address = original.key();
        let occupant = match client_addresses.contains(&address) {
            // A client that is on both sides needs no mirror.
            true if live.contains(&address) || !original.healthy => continue,
            true => Occupant::UnhealthyClient,
            false if mirror_addresses.contains(&(original.ip.as_str(), original.port)) => {
                Occupant::Mirror
            }
            false => Occupant::Vacant,
        };
        let reset = records.get(&address).and_then(|it| with_reset_override(original, it, side));
        steps.extend(plan_mirror_refresh(
            reset.as_ref().unwrap_or(original),
            mirrors.remove(&address),
            records.get(&address),
            occupant,
            side,
            now_ms,
        ));
    }
    for client in listed.iter().filter(|it| it.ephemeral && !is_mirror(it)) {
        steps.extend(mirrors.remove(&client.key()).cloned().map(MirrorStep::RemoveDuplicate));
    }
    for (address, found) in mirrors.into_iter().filter(|(_, it)| it.cluster != TOMBSTONE_CLUSTER) {
        steps.extend(match records.get(&address) {
            Some(record) if record.phase != Phase::Live && !record.list_lag_elapsed(now_ms) => None,
            Some(record) if record.phase != Phase::Removed => {
                Some(MirrorStep::Remove(found.clone()))
            }
            _ => Some(MirrorStep::RemoveBridgeKeys(found.clone())),
        });
    }
    steps
}

/// Nacos cannot delete an override. If the bridge has copied one that takes the instance out of
/// service, and it has been reset on nacre, returns `original` with an override that replaces it.
fn with_reset_override(original: &Instance, record: &MirrorRecord, side: &str) -> Option<Instance> {
    let MirrorRecord { mirror, phase, .. } = record;
    let is_copied = *phase == Phase::Live && mirror.overridden == Override::from_instance(mirror);
    let is_out = !mirror.enabled || mirror.weight == 0.0;
    let is_reset = !original.overridden.is_complete() && original.hold.is_none();

    (side == SIDE_NAMES[0] && is_copied && is_out && is_reset)
        .then(|| Instance { overridden: Override::from_instance(original), ..original.clone() })
}

/// Plans the step that keeps the mirror of instance `original` up to date. An operator's edit of
/// the mirror is kept until an operator edits the original.
fn plan_mirror_refresh(
    original: &Instance,
    found: Option<&Instance>,
    record: Option<&MirrorRecord>,
    occupant: Occupant,
    side: &str,
    now_ms: u64,
) -> Option<MirrorStep> {
    let has_override = !original.overridden.is_empty();
    let record = record.filter(|it| it.phase == Phase::Live);
    let is_current =
        |it: &MirrorRecord| to_mirror(original, side, it.form).has_same_values(&it.mirror);
    let occupant = if record.is_none_or(is_current) { occupant } else { Occupant::Mirror };
    let register = |with_override| {
        Some(MirrorStep::Register { original: original.clone(), with_override, occupant })
    };
    let (Some(record), Some(found)) = (record, found) else {
        let is_pending =
            occupant != Occupant::Mirror && record.is_some_and(|it| !it.list_lag_elapsed(now_ms));
        return register(has_override).filter(|_| !is_pending);
    };
    if original.overridden != record.mirror.overridden {
        return register(has_override);
    }
    if !is_current(record) {
        return register(false);
    }
    let is_probe = original.is_disabled_by_hold() || (record.is_first_unconfirmed && !has_override);
    if is_probe && record.list_lag_elapsed(now_ms) && !has_same_weight_and_enabled(found, original)
    {
        return Some(MirrorStep::InheritOverride(found.clone()));
    }
    let is_known = |it: &Instance| it.has_same_values(found);
    let is_edited = !is_known(&record.mirror) && !record.tolerated.as_ref().is_some_and(is_known);
    let idle_ms = now_ms.saturating_sub(record.heartbeat_ms);
    match (original.healthy, found.healthy) {
        _ if is_edited
            && record.form != MirrorForm::Unmarked
            && record.list_lag_elapsed(now_ms) =>
        {
            Some(MirrorStep::RemoveBridgeKeys(found.clone()))
        }
        (true, is_healthy) if !is_healthy || idle_ms >= HEARTBEAT_INTERVAL_MS => {
            Some(MirrorStep::Heartbeat(original.clone()))
        }
        // An unhealthy mirror gets no heartbeats; if its original is still listed, recreate it.
        (false, true) if record.mirror.healthy || record.list_lag_elapsed(now_ms) => {
            register(false)
        }
        _ => None,
    }
}

/// Updates `records` after `step` has succeeded. `form` is set if the step registered a mirror.
pub fn record_step(
    records: &mut MirrorRecords,
    step: MirrorStep,
    form: Option<MirrorForm>,
    side: &str,
    now_ms: u64,
) {
    let address = step.instance().key();
    let unknown = || {
        MirrorRecord::new(Phase::Unrecognized, step.instance().clone(), MirrorForm::Full, now_ms)
    };
    let record = records.entry(address).or_insert_with(unknown);
    if let Some(form) = form {
        let registered =
            MirrorRecord::new(Phase::Live, to_mirror(step.instance(), side, form), form, now_ms);
        let previous = (record.phase == Phase::Live).then(|| record.mirror.clone());
        let is_first = |it: &Instance| {
            record.is_first_unconfirmed && has_same_weight_and_enabled(it, &registered.mirror)
        };
        let is_first_unconfirmed = previous.as_ref().is_none_or(is_first);
        *record = MirrorRecord { tolerated: previous, is_first_unconfirmed, ..registered };
    }
    match step {
        MirrorStep::Register { .. } | MirrorStep::RemoveDuplicate(_) => {}
        MirrorStep::Heartbeat(_) => {
            (record.heartbeat_ms, record.mirror.healthy, record.is_confirmed_unhealthy) =
                (now_ms, true, false);
        }
        MirrorStep::Remove(_) => (record.phase, record.since_ms) = (Phase::Removed, now_ms),
        MirrorStep::InheritOverride(found) => {
            (record.is_first_unconfirmed, record.mirror.overridden) = (false, found.overridden);
        }
        MirrorStep::RemoveBridgeKeys(found) if record.phase == Phase::Live => {
            record.tolerated = Some(found)
        }
        MirrorStep::RemoveBridgeKeys(found) => {
            *record = MirrorRecord::new(Phase::Unrecognized, found, MirrorForm::Full, now_ms)
        }
    }
}

#[cfg(test)]
mod tests;
