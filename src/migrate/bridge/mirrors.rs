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

use crate::services::{Instance, InstanceKey};
use nacre_shards::naming::host::mirror::{
    DELETE_TIMEOUT_KEY, INTERVAL_KEY, SAVED_KEYS, TIMEOUT_KEY, original_key,
};
use std::borrow::Cow;
use std::collections::{HashMap, HashSet};

/// The metadata key of a mirror. Its value is the side on which the mirror was made.
pub const MARK: &str = nacre_shards::naming::host::mirror::MIRROR_KEY;

/// The metadata key that marks a probe instance; see [`super::overrides`].
pub const PROBE_MARK: &str = "nacre.bridge.probe";

/// A probe's distinctive weight. If Nacos lists another weight, the address has an override.
pub const PROBE_WEIGHT: f64 = 1.0007;

/// Metadata that keeps a mirror alive without heartbeats for long enough to restart the bridge.
/// Nacos checks every 5 s, so the mirror is gone within 30 s. The unusual interval identifies a
/// mirror in the response to a heartbeat.
const TTL_METADATA: [(&str, &str); 3] =
    [(TIMEOUT_KEY, "24000"), (DELETE_TIMEOUT_KEY, "24000"), (INTERVAL_KEY, "5003")];

/// If a mirror is still healthy this long after the bridge's last heartbeat, a client is renewing
/// it.
pub const EXPIRED_MS: u64 = 32_000;

/// The cluster of a [`tombstone_instance`].
const TOMBSTONE_CLUSTER: &str = "nacre-bridge-removed";

/// The metadata keys that the bridge adds to a mirror.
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

/// How long a server's list may lag behind a write.
const LIST_LAG_MS: u64 = 1_500;

/// How long a removed mirror is remembered: servers keep its override for a minute.
const REMOVED_TTL_MS: u64 = 120_000;

/// How much metadata the bridge adds to a mirror; it adds less if the server rejects the length.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MirrorForm {
    Full,
    MarkOnly,
    /// No metadata. A restarted bridge cannot recognise the mirror, which expires and is recreated.
    Unmarked,
}

pub const FORMS: [MirrorForm; 3] = [MirrorForm::Full, MirrorForm::MarkOnly, MirrorForm::Unmarked];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Phase {
    Live,
    Removed,
    /// A marked instance that the bridge did not register, after [`MirrorStep::RemoveBridgeKeys`].
    Unrecognized,
    /// A client keeps the mirror alive, so it is treated as that client's registration.
    Claimed,
}

/// The bridge's record of the mirror at one address.
#[derive(Debug, Clone)]
pub struct MirrorRecord {
    phase: Phase,
    /// When the phase began, or the mirror was last registered.
    since_ms: u64,
    heartbeat_ms: u64,
    /// The mirror as registered.
    mirror: Instance,
    form: MirrorForm,
    /// A state in which the mirror may be listed without needing [`MirrorStep::RemoveBridgeKeys`]:
    /// either the step was already sent for it, or it is the previous registration in a stale list.
    tolerated: Option<Instance>,
    /// True for the first mirror at this address, until the server lists it as registered.
    is_first_unconfirmed: bool,
    /// The mirror was registered as unhealthy, is listed as such, and has had no bridge heartbeat.
    is_confirmed_unhealthy: bool,
}

pub type MirrorRecords = HashMap<InstanceKey, MirrorRecord>;

/// What is currently registered at a mirror's address, and may be replaced by the mirror.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Occupant {
    Vacant,
    Mirror,
    /// The registration that a client left behind when it switched servers without deregistering.
    UnhealthyClient,
}

#[derive(Debug, Clone, PartialEq)]
pub enum MirrorStep {
    /// Registers a mirror of `original`, with or without its operator's override. The override
    /// still applies when the client itself moves to that server.
    Register {
        original: Instance,
        with_override: bool,
        occupant: Occupant,
    },
    /// Sends a heartbeat for the mirror of this instance.
    Heartbeat(Instance),
    Remove(Instance),
    /// Removes a mirror that is listed beside a gRPC client at its address, and keeps their
    /// override.
    RemoveDuplicate(Instance),
    /// Removes [`BRIDGE_KEYS`] from the override of this instance. A console saves all metadata of
    /// an edited mirror there, and the client that registers next would look like a mirror.
    RemoveBridgeKeys(Instance),
    /// Transfers to the original an override that already existed at the mirror's address. On
    /// Nacos, this is the only way to tell that an operator set these values, not the departed
    /// client.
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

/// Builds the mirror of `instance` for the server named `side`.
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

/// Returns the values with which to mirror `original`. They are altered while the mirror probes for
/// an override on Nacos ([`MirrorStep::InheritOverride`]): during a hold, and until the first
/// mirror is listed, because a client that has adopted its mirror may have an override's values.
pub fn with_probe_values<'a>(
    original: &'a Instance,
    records: &MirrorRecords,
    hides_overrides: bool,
) -> Cow<'a, Instance> {
    if original.is_held() {
        return Cow::Owned(Instance { weight: PROBE_WEIGHT, ..original.clone() });
    }
    let is_ambiguous =
        hides_overrides && original.may_be_overridden() && original.overridden.is_empty();
    let is_listed = |it: &MirrorRecord| it.phase == Phase::Live && !it.is_first_unconfirmed;
    if !is_ambiguous || records.get(&original.key()).is_some_and(is_listed) {
        return Cow::Borrowed(original);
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

/// Builds a disabled, unhealthy instance that replaces `duplicate` on Nacos. HTTP registrations are
/// keyed by IP and port, but overrides also by cluster, so removing it deletes no override.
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
    /// Creates the record for a mirror that an earlier bridge run registered.
    pub fn adopted(mirror: &Instance, original: Option<&Instance>) -> Self {
        let form = if mirror.metadata.contains_key(TIMEOUT_KEY) {
            MirrorForm::Full
        } else {
            MirrorForm::MarkOnly
        };
        let is_mirrored = |it: &&Instance| has_same_weight_and_enabled(it, mirror);
        let overridden = original.filter(is_mirrored).map(|it| it.overridden).unwrap_or_default();
        Self::new(Phase::Live, Instance { overridden, ..mirror.clone() }, form, 0)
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

    /// Creates the record for a mirror that an earlier bridge run found claimed by a client.
    pub fn claimed(mirror: &Instance) -> Self {
        Self { phase: Phase::Claimed, ..Self::adopted(mirror, None) }
    }

    pub fn is_claimed(&self) -> bool {
        self.phase == Phase::Claimed
    }

    pub fn form(&self) -> MirrorForm {
        self.form
    }

    /// The mirror as registered, if it should still exist.
    pub fn live_mirror(&self) -> Option<&Instance> {
        (self.phase == Phase::Live).then_some(&self.mirror)
    }

    /// Whether only a client's heartbeats can explain that the mirror is listed as healthy. A
    /// server expires nothing while it hangs, so the time before `up_since_ms` does not count.
    fn should_have_expired(&self, up_since_ms: u64, now_ms: u64) -> bool {
        self.is_confirmed_unhealthy
            || self.is_claimed()
            || now_ms >= self.heartbeat_ms.max(up_since_ms) + EXPIRED_MS
    }

    fn is_past_list_lag(&self, now_ms: u64) -> bool {
        now_ms >= self.since_ms + LIST_LAG_MS
    }
}

/// Whether `interval_ms` is the heartbeat interval of `mirror`. True if the mirror sets none.
pub fn matches_interval(mirror: &Instance, interval_ms: u64) -> bool {
    mirror.metadata.get(INTERVAL_KEY).is_none_or(|it| it.parse() == Ok(interval_ms))
}

fn mirrors_by_address(list: &[Instance]) -> HashMap<InstanceKey, &Instance> {
    list.iter().filter(|it| is_mirror(it)).map(|it| (it.key(), it)).collect()
}

/// The mirrors whose weight, `enabled` flag or metadata an override on their server has changed.
pub fn edited_mirrors<'a>(
    list: &'a [Instance],
    records: &MirrorRecords,
    now_ms: u64,
) -> Vec<&'a Instance> {
    let is_edited = |found: &&Instance| {
        let record = records.get(&found.key()).filter(|it| it.phase == Phase::Live);
        let differs =
            |it: &MirrorRecord| !to_original(&it.mirror).has_same_values(&to_original(found));
        record.is_some_and(|it| it.is_past_list_lag(now_ms) && differs(it))
    };
    list.iter().filter(|it| is_mirror(it)).filter(is_edited).collect()
}

/// Updates the records from a server's list, and unmarks the listed mirrors that clients have
/// claimed. The record of a mirror that is gone is dropped once its override has expired.
pub fn update_records(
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
            if record.is_past_list_lag(now_ms) {
                (record.phase, record.since_ms) = (Phase::Removed, now_ms);
            }
            continue;
        };
        record.is_first_unconfirmed &= !has_same_weight_and_enabled(found, &record.mirror);
        record.is_confirmed_unhealthy |=
            !found.healthy && !record.mirror.healthy && record.is_past_list_lag(now_ms);
        if found.healthy && record.should_have_expired(up_since_ms, now_ms) {
            (record.phase, *found) = (Phase::Claimed, to_original(found));
        } else if record.is_claimed() {
            record.phase = Phase::Live;
        }
    }
    records.retain(|_, it| it.phase != Phase::Removed || now_ms < it.since_ms + REMOVED_TTL_MS);
}

/// Adds the mark to the listed mirrors whose metadata was too long to include it.
pub fn mark_recorded_mirrors(
    list: &mut [Instance],
    records: &MirrorRecords,
    side: &str,
    now_ms: u64,
) {
    let is_listed = |it: &&MirrorRecord| it.phase == Phase::Live || !it.is_past_list_lag(now_ms);
    for record in records.values().filter(|it| it.form == MirrorForm::Unmarked).filter(is_listed) {
        if let Some(found) = list.iter_mut().find(|it| it.key() == record.mirror.key()) {
            found.metadata.insert(MARK.to_owned(), side.to_owned());
        }
    }
}

/// Plans the steps that leave the server with a mirror of each original and no other mirrors.
pub fn plan_steps<'a>(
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
    // A server keeps one mirror per IP and port, whatever the cluster, so it must be replaced.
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
        steps.extend(plan_refresh(
            original,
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
            Some(record) if record.phase != Phase::Live && !record.is_past_list_lag(now_ms) => None,
            Some(record) if record.phase != Phase::Removed => {
                Some(MirrorStep::Remove(found.clone()))
            }
            _ => Some(MirrorStep::RemoveBridgeKeys(found.clone())),
        });
    }
    steps
}

/// Plans the step that keeps the mirror of one original up to date. An operator's edit of the
/// mirror is kept until an operator edits the original.
fn plan_refresh(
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
            occupant != Occupant::Mirror && record.is_some_and(|it| !it.is_past_list_lag(now_ms));
        return register(has_override).filter(|_| !is_pending);
    };
    if original.overridden != record.mirror.overridden {
        return register(has_override);
    }
    if !is_current(record) {
        return register(false);
    }
    let is_probe = original.is_held()
        || (record.is_first_unconfirmed && !has_override && found.may_be_overridden());
    if is_probe && record.is_past_list_lag(now_ms) && !has_same_weight_and_enabled(found, original)
    {
        return Some(MirrorStep::InheritOverride(found.clone()));
    }
    let is_known = |it: &Instance| it.has_same_values(found);
    let is_edited = !is_known(&record.mirror) && !record.tolerated.as_ref().is_some_and(is_known);
    let idle_ms = now_ms.saturating_sub(record.heartbeat_ms);
    match (original.healthy, found.healthy) {
        _ if is_edited
            && record.form != MirrorForm::Unmarked
            && record.is_past_list_lag(now_ms) =>
        {
            Some(MirrorStep::RemoveBridgeKeys(found.clone()))
        }
        (true, is_healthy) if !is_healthy || idle_ms >= HEARTBEAT_INTERVAL_MS => {
            Some(MirrorStep::Heartbeat(original.clone()))
        }
        // An unhealthy mirror is not renewed. If its original outlasts it, it is created again.
        (false, true) if record.mirror.healthy || record.is_past_list_lag(now_ms) => {
            register(false)
        }
        _ => None,
    }
}

/// Records a successful step. `form` is the mirror's form, if the step registered one.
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
        let previous = Some(record.mirror.clone()).filter(|_| record.phase == Phase::Live);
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
        MirrorStep::InheritOverride(_) => record.is_first_unconfirmed = false,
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
