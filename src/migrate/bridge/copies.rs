//! Plans changes to the copies of one service's ephemeral instances, which the bridge registers on
//! the other server.
//!
//! A copy has [`MARK`] in its metadata, by which a restarted bridge recognises it.
//!
//! A copy and an HTTP client at the same address share one entry on the server, and the client may
//! register at any time. So a copy is deregistered only where the server checks the mark in the
//! same step. Elsewhere it gets no more heartbeats, and expires. If it does not, a client is
//! sending heartbeats for it, and it counts as that client's registration.
//!
//! A gRPC client has its own entry, so the copy beside it can be removed on any server. The two
//! share an override; see [`super::overrides`].

use crate::services::{Instance, InstanceKey};
use nacre_shards::naming::host::mirror::{
    self, DELETE_TIMEOUT_KEY, INTERVAL_KEY, SAVED_KEYS, TIMEOUT_KEY,
};
use std::borrow::Cow;
use std::collections::{HashMap, HashSet};

/// The metadata key of a copy. Its value is the side on which the copy was made.
pub const MARK: &str = mirror::MARK;

/// The additional metadata key of a probe.
pub const PROBE_MARK: &str = "nacre.bridge.probe";

/// An unusual weight. Nacos lists a registration with it unless the address has an override.
pub const PROBE_WEIGHT: f64 = 1.0007;

/// Metadata that keeps a copy alive without heartbeats for long enough to restart the bridge.
/// Nacos checks every 5 s, so the copy is gone within 30 s. The unusual interval identifies a copy
/// in the response to a heartbeat.
const TTL_METADATA: [(&str, &str); 3] =
    [(TIMEOUT_KEY, "24000"), (DELETE_TIMEOUT_KEY, "24000"), (INTERVAL_KEY, "5003")];

/// A copy that is still healthy this long after the bridge's last heartbeat gets a client's.
pub const EXPIRED_MS: u64 = 32_000;

/// The cluster of a [`tombstone`].
const TOMBSTONE_CLUSTER: &str = "nacre-bridge-removed";

/// The metadata keys that the bridge adds to a copy.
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

/// How long a removed copy is remembered: servers keep its override for a minute.
const REMOVED_TTL_MS: u64 = 120_000;

/// How much metadata the bridge adds to a copy; it adds less if the server rejects the length.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CopyForm {
    Full,
    MarkOnly,
    /// No metadata. A restarted bridge cannot recognise the copy, which expires and is recreated.
    Unmarked,
}

pub const FORMS: [CopyForm; 3] = [CopyForm::Full, CopyForm::MarkOnly, CopyForm::Unmarked];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Phase {
    Live,
    Removed,
    /// A marked instance that the bridge did not register, after [`CopyStep::Unmark`].
    Probed,
    /// A client keeps the copy alive, so it is treated as that client's registration.
    Claimed,
}

/// The bridge's record of the copy at one address.
#[derive(Debug, Clone)]
pub struct CopyRecord {
    phase: Phase,
    /// When the phase began, or the copy was last registered.
    since_ms: u64,
    heartbeat_ms: u64,
    /// The copy as registered.
    copy: Instance,
    form: CopyForm,
    /// Another listed state of the copy that needs no [`CopyStep::Unmark`]: the one for which that
    /// step was already sent, or the previous registration, which a stale list still shows.
    accepted: Option<Instance>,
    /// True for the first copy at this address, until the server lists it as registered.
    is_new: bool,
    /// The copy was registered and then listed as unhealthy, and the bridge has sent no heartbeat.
    is_dormant: bool,
}

pub type Records = HashMap<InstanceKey, CopyRecord>;

/// What the registration of a copy may replace.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Occupant {
    Nobody,
    Copy,
    /// The registration that a client left behind when it switched servers without deregistering.
    UnhealthyClient,
}

/// A change of a copy.
#[derive(Debug, Clone, PartialEq)]
pub enum CopyStep {
    /// Registers a copy of `original`, with or without its operator's override. The override still
    /// applies when the client itself moves to that server.
    Register {
        original: Instance,
        with_override: bool,
        occupant: Occupant,
    },
    /// Sends a heartbeat for the copy of this instance.
    Heartbeat(Instance),
    Remove(Instance),
    /// Removes a copy that is listed beside a gRPC client at its address, and keeps their override.
    RemoveDuplicate(Instance),
    /// Removes [`BRIDGE_KEYS`] from the override of this instance. A console saves all metadata of
    /// an edited copy there, and the client that registers next would look like a copy.
    Unmark(Instance),
    /// Copies to the original an override that already existed at the copy's address. On Nacos,
    /// this is the only way to tell that an operator set these values, not the departed client.
    Inherit(Instance),
}

impl CopyStep {
    pub fn instance(&self) -> &Instance {
        let (Self::Register { original: it, .. }
        | Self::Heartbeat(it)
        | Self::Remove(it)
        | Self::RemoveDuplicate(it)
        | Self::Unmark(it)
        | Self::Inherit(it)) = self;
        it
    }
}

pub fn is_copy(instance: &Instance) -> bool {
    instance.ephemeral && instance.metadata.contains_key(MARK)
}

/// An instance as the bridge registers it on the named side.
pub fn copy(instance: &Instance, side: &str, form: CopyForm) -> Instance {
    let mut copy = instance.clone();
    copy.metadata.retain(|key, _| !key.starts_with("preserved.heart."));
    for (key, saved) in SAVED_KEYS.into_iter().filter(|_| form == CopyForm::Full) {
        copy.metadata.extend(instance.metadata.get(key).map(|it| (saved.to_owned(), it.clone())));
    }
    let ttl = TTL_METADATA.into_iter().filter(|_| form == CopyForm::Full);
    let added = ttl.chain((form != CopyForm::Unmarked).then_some((MARK, side)));
    copy.metadata.extend(added.map(|(key, value)| (key.to_owned(), value.to_owned())));
    copy
}

pub fn original(copy: &Instance) -> Instance {
    let restore = |(key, value): (&String, &String)| {
        Some((mirror::original_key(key)?.to_owned(), value.clone()))
    };
    Instance { metadata: copy.metadata.iter().filter_map(restore).collect(), ..copy.clone() }
}

/// The values for the copy of `original`. A client that has adopted its mirror may have the values
/// of an override on the server that it left. If that server hides overrides, the first copy
/// differs slightly until it is listed, so that the override shows for [`CopyStep::Inherit`]. The
/// copy of a held client differs until the hold ends.
pub fn to_register<'a>(
    original: &'a Instance,
    records: &Records,
    hides_overrides: bool,
) -> Cow<'a, Instance> {
    if original.is_held() {
        return Cow::Owned(Instance { weight: PROBE_WEIGHT, ..original.clone() });
    }
    let is_ambiguous =
        hides_overrides && original.may_be_overridden() && original.overridden.is_empty();
    let is_listed = |it: &CopyRecord| it.phase == Phase::Live && !it.is_new;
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

/// A disabled, unhealthy instance that replaces `duplicate` on Nacos. An HTTP registration is
/// identified by IP and port, but an override also by cluster, so removing this one affects none.
pub fn tombstone(duplicate: &Instance, side: &str) -> Instance {
    let instance = Instance {
        ip: duplicate.ip.clone(),
        port: duplicate.port,
        cluster: TOMBSTONE_CLUSTER.to_owned(),
        ephemeral: true,
        ..Instance::default()
    };
    copy(&instance, side, CopyForm::Full)
}

/// Whether weight and `enabled` are equal.
fn has_same_state(one: &Instance, other: &Instance) -> bool {
    (one.weight, one.enabled) == (other.weight, other.enabled)
}

impl CopyRecord {
    /// Creates the record for a copy that an earlier bridge run registered.
    pub fn adopted(copy: &Instance, original: Option<&Instance>) -> Self {
        let form = if copy.metadata.contains_key(TIMEOUT_KEY) {
            CopyForm::Full
        } else {
            CopyForm::MarkOnly
        };
        let is_copied = |it: &&Instance| has_same_state(it, copy);
        let overridden = original.filter(is_copied).map(|it| it.overridden).unwrap_or_default();
        Self::new(Phase::Live, Instance { overridden, ..copy.clone() }, form, 0)
    }

    fn new(phase: Phase, copy: Instance, form: CopyForm, now_ms: u64) -> Self {
        Self {
            phase,
            since_ms: now_ms,
            heartbeat_ms: now_ms,
            copy,
            form,
            accepted: None,
            is_new: false,
            is_dormant: false,
        }
    }

    /// Creates the record for a copy that an earlier bridge run found claimed by a client.
    pub fn claimed(copy: &Instance) -> Self {
        Self { phase: Phase::Claimed, ..Self::adopted(copy, None) }
    }

    pub fn is_claimed(&self) -> bool {
        self.phase == Phase::Claimed
    }

    pub fn form(&self) -> CopyForm {
        self.form
    }

    /// The copy as registered, if it should still exist.
    pub fn live_copy(&self) -> Option<&Instance> {
        (self.phase == Phase::Live).then_some(&self.copy)
    }

    /// Whether only a client's heartbeats can explain that the copy is listed as healthy. A server
    /// expires nothing while it hangs, so the time before `up_since_ms` does not count.
    fn should_be_dead(&self, up_since_ms: u64, now_ms: u64) -> bool {
        self.is_dormant
            || self.is_claimed()
            || now_ms >= self.heartbeat_ms.max(up_since_ms) + EXPIRED_MS
    }

    fn is_past_list_lag(&self, now_ms: u64) -> bool {
        now_ms >= self.since_ms + LIST_LAG_MS
    }
}

/// Whether a registration with this heartbeat interval can be `copy`.
pub fn matches_interval(copy: &Instance, interval_ms: u64) -> bool {
    copy.metadata.get(INTERVAL_KEY).is_none_or(|it| it.parse() == Ok(interval_ms))
}

fn copies_by_address(list: &[Instance]) -> HashMap<InstanceKey, &Instance> {
    list.iter().filter(|it| is_copy(it)).map(|it| (it.key(), it)).collect()
}

/// The copies whose weight, `enabled` flag or metadata an override on their server has changed.
pub fn edited_copies<'a>(
    list: &'a [Instance],
    records: &Records,
    now_ms: u64,
) -> Vec<&'a Instance> {
    let is_edited = |found: &&Instance| {
        let record = records.get(&found.key()).filter(|it| it.phase == Phase::Live);
        let differs = |it: &CopyRecord| !original(&it.copy).has_same_values(&original(found));
        record.is_some_and(|it| it.is_past_list_lag(now_ms) && differs(it))
    };
    list.iter().filter(|it| is_copy(it)).filter(is_edited).collect()
}

/// Updates the records from a server's list, and unmarks the listed copies that clients have
/// claimed. The record of a copy that is gone is dropped once its override has expired.
pub fn observe(list: &mut [Instance], records: &mut Records, up_since_ms: u64, now_ms: u64) {
    let copies = list.iter_mut().filter(|it| is_copy(it));
    let mut listed: HashMap<_, _> = copies.map(|it| (it.key(), it)).collect();
    for (address, record) in records.iter_mut().filter(|(_, it)| it.phase != Phase::Removed) {
        let Some(found) = listed.remove(address) else {
            // The client has replaced the copy, or the copy has expired or was lost.
            if record.is_past_list_lag(now_ms) {
                (record.phase, record.since_ms) = (Phase::Removed, now_ms);
            }
            continue;
        };
        record.is_new &= !has_same_state(found, &record.copy);
        record.is_dormant |=
            !found.healthy && !record.copy.healthy && record.is_past_list_lag(now_ms);
        if found.healthy && record.should_be_dead(up_since_ms, now_ms) {
            (record.phase, *found) = (Phase::Claimed, original(found));
        } else if record.is_claimed() {
            record.phase = Phase::Live;
        }
    }
    records.retain(|_, it| it.phase != Phase::Removed || now_ms < it.since_ms + REMOVED_TTL_MS);
}

/// Adds the mark to the listed copies whose metadata was too long to include it.
pub fn mark_unmarked(list: &mut [Instance], records: &Records, side: &str, now_ms: u64) {
    let is_listed = |it: &&CopyRecord| it.phase == Phase::Live || !it.is_past_list_lag(now_ms);
    for record in records.values().filter(|it| it.form == CopyForm::Unmarked).filter(is_listed) {
        if let Some(found) = list.iter_mut().find(|it| it.key() == record.copy.key()) {
            found.metadata.insert(MARK.to_owned(), side.to_owned());
        }
    }
}

/// Plans the steps that leave the server with a copy of each original and no other copies.
pub fn plan_steps<'a>(
    originals: impl Iterator<Item = &'a Instance>,
    listed: &[Instance],
    records: &Records,
    side: &str,
    now_ms: u64,
) -> Vec<CopyStep> {
    let clients = listed.iter().filter(|it| !is_copy(it));
    let others: HashSet<_> = clients.clone().map(Instance::key).collect();
    let live: HashSet<_> =
        clients.filter(|it| it.healthy || !it.ephemeral).map(Instance::key).collect();
    let mut copies = copies_by_address(listed);
    // An IP and port hold one copy, whatever its cluster. A heartbeat would only renew that one.
    let taken: HashSet<_> = copies.values().map(|it| (it.ip.as_str(), it.port)).collect();
    let mut steps = Vec::new();
    for original in originals {
        let address = original.key();
        let occupant = match others.contains(&address) {
            // A client that is on both sides needs no copy.
            true if live.contains(&address) || !original.healthy => continue,
            true => Occupant::UnhealthyClient,
            false if taken.contains(&(original.ip.as_str(), original.port)) => Occupant::Copy,
            false => Occupant::Nobody,
        };
        steps.extend(plan_refresh(
            original,
            copies.remove(&address),
            records.get(&address),
            occupant,
            side,
            now_ms,
        ));
    }
    for client in listed.iter().filter(|it| it.ephemeral && !is_copy(it)) {
        steps.extend(copies.remove(&client.key()).cloned().map(CopyStep::RemoveDuplicate));
    }
    for (address, found) in copies.into_iter().filter(|(_, it)| it.cluster != TOMBSTONE_CLUSTER) {
        steps.extend(match records.get(&address) {
            Some(record) if record.phase != Phase::Live && !record.is_past_list_lag(now_ms) => None,
            Some(record) if record.phase != Phase::Removed => Some(CopyStep::Remove(found.clone())),
            _ => Some(CopyStep::Unmark(found.clone())),
        });
    }
    steps
}

/// Plans the step that keeps the copy of one original up to date. An operator's edit of the copy is
/// kept until an operator edits the original.
fn plan_refresh(
    original: &Instance,
    found: Option<&Instance>,
    record: Option<&CopyRecord>,
    occupant: Occupant,
    side: &str,
    now_ms: u64,
) -> Option<CopyStep> {
    let has_override = !original.overridden.is_empty();
    let record = record.filter(|it| it.phase == Phase::Live);
    let is_current = |it: &CopyRecord| copy(original, side, it.form).has_same_values(&it.copy);
    let occupant = if record.is_none_or(is_current) { occupant } else { Occupant::Copy };
    let register = |with_override| {
        Some(CopyStep::Register { original: original.clone(), with_override, occupant })
    };
    let (Some(record), Some(found)) = (record, found) else {
        let is_pending =
            occupant != Occupant::Copy && record.is_some_and(|it| !it.is_past_list_lag(now_ms));
        return register(has_override).filter(|_| !is_pending);
    };
    if original.overridden != record.copy.overridden {
        return register(has_override);
    }
    if !is_current(record) {
        return register(false);
    }
    let is_probe =
        original.is_held() || (record.is_new && !has_override && found.may_be_overridden());
    if is_probe && record.is_past_list_lag(now_ms) && !has_same_state(found, original) {
        return Some(CopyStep::Inherit(found.clone()));
    }
    let is_known = |it: &Instance| it.has_same_values(found);
    let is_edited = !is_known(&record.copy) && !record.accepted.as_ref().is_some_and(is_known);
    let idle_ms = now_ms.saturating_sub(record.heartbeat_ms);
    match (original.healthy, found.healthy) {
        _ if is_edited && record.form != CopyForm::Unmarked && record.is_past_list_lag(now_ms) => {
            Some(CopyStep::Unmark(found.clone()))
        }
        (true, is_healthy) if !is_healthy || idle_ms >= HEARTBEAT_INTERVAL_MS => {
            Some(CopyStep::Heartbeat(original.clone()))
        }
        // An unhealthy copy is not renewed. If its original outlasts it, it is created again.
        (false, true) if record.copy.healthy || record.is_past_list_lag(now_ms) => register(false),
        _ => None,
    }
}

/// Records a successful step. `form` is the copy's form, if the step registered one.
pub fn record_step(
    records: &mut Records,
    step: CopyStep,
    form: Option<CopyForm>,
    side: &str,
    now_ms: u64,
) {
    let address = step.instance().key();
    let unknown =
        || CopyRecord::new(Phase::Probed, step.instance().clone(), CopyForm::Full, now_ms);
    let record = records.entry(address).or_insert_with(unknown);
    if let Some(form) = form {
        let registered =
            CopyRecord::new(Phase::Live, copy(step.instance(), side, form), form, now_ms);
        let previous = Some(record.copy.clone()).filter(|_| record.phase == Phase::Live);
        let is_first = |it: &Instance| record.is_new && has_same_state(it, &registered.copy);
        let is_new = previous.as_ref().is_none_or(is_first);
        *record = CopyRecord { accepted: previous, is_new, ..registered };
    }
    match step {
        CopyStep::Register { .. } | CopyStep::RemoveDuplicate(_) => {}
        CopyStep::Heartbeat(_) => {
            (record.heartbeat_ms, record.copy.healthy, record.is_dormant) = (now_ms, true, false);
        }
        CopyStep::Remove(_) => (record.phase, record.since_ms) = (Phase::Removed, now_ms),
        CopyStep::Inherit(_) => record.is_new = false,
        CopyStep::Unmark(found) if record.phase == Phase::Live => record.accepted = Some(found),
        CopyStep::Unmark(found) => {
            *record = CopyRecord::new(Phase::Probed, found, CopyForm::Full, now_ms)
        }
    }
}

#[cfg(test)]
mod tests;
