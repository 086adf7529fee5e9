//! Tracks publications not yet saved to the `instances` file, and encodes the file's items.
//!
//! The file is a snapshot followed by changes (`docs/storage.md`). Items identify a publication by
//! its service and a hash of its client, so a later item replaces or removes an earlier one.

use crate::codec::Reader;
use crate::distro::item::{self, Items, Origin};
use crate::distro::{REPLY_BYTES, Reply};
use crate::key::{ClientKey, ServiceKey, splitmix64};
use crate::limits::UNSAVED_CHANGES_MIN;
use crate::naming::host::Publication;
use crate::naming::services::{Service, Services};
use crate::naming::version::Flags;
use ahash::RandomState;
use std::collections::{HashMap, HashSet, VecDeque};

/// Publications that changed since they were last saved, oldest first.
#[derive(Debug, Default)]
pub(super) struct UnsavedPublications {
    /// `None` before the first snapshot and after an overflow: the next save must be a snapshot.
    changes: Option<VecDeque<(ServiceKey, ClientKey)>>,
    limit: usize,
}

impl UnsavedPublications {
    /// Clears the recorded changes when a snapshot of `publications` entries begins.
    pub(super) fn reset_for_snapshot(&mut self, publications: usize) {
        self.changes = Some(VecDeque::new());
        self.limit = UNSAVED_CHANGES_MIN.max(publications / 4);
    }

    /// Records a change. Call it whenever a publication is added, changed, renamed or removed.
    pub(super) fn record_change(&mut self, service: &ServiceKey, client: ClientKey) {
        let Some(changes) = &mut self.changes else { return };
        if changes.len() < self.limit {
            changes.push_back((service.clone(), client));
        } else {
            self.changes = None;
        }
    }

    /// Whether the file lacks anything, also if only a snapshot can save it.
    pub(super) fn has_changes(&self) -> bool {
        self.changes.as_ref().is_none_or(|changes| !changes.is_empty())
    }

    /// Dequeues a page of unsaved changes, each encoded with its publication's current state.
    pub(super) fn take_changes(&mut self, services: &Services, hasher: &RandomState) -> Reply {
        let Some(changes) = &mut self.changes else { return Reply::Done };
        let (mut items, mut bytes): (Items, usize) = (Vec::new(), 0);
        let mut seen = HashSet::with_hasher(hasher.clone());
        while bytes < REPLY_BYTES
            && let Some((key, client)) = changes.pop_front()
        {
            if !seen.insert((key.clone(), client)) {
                continue;
            }
            let service = services.find(&key).and_then(|id| services.get_ref(id));
            let item = match service.and_then(|service| service.publishers.get_with_version(client))
            {
                Some((version, publication)) => encode_put_item(&key, client, version, publication),
                None => item::encode_removed(&key, saved_client_id(client)),
            };
            bytes += item.len();
            items.push((key.slot() as u16, item.into()));
        }
        if changes.is_empty() {
            changes.shrink_to_fit();
        }
        Reply::Slots { items, next: (!changes.is_empty()).then_some(0) }
    }
}

/// Appends all publications of a service to a snapshot, including those of the previous run.
pub(super) fn append_to_snapshot(service: &Service, items: &mut Items, bytes: &mut usize) {
    for (client, version, publication) in service.publishers.versioned() {
        let item = encode_put_item(&service.key, client, version, publication);
        *bytes += item.len();
        items.push((service.key.slot() as u16, item.into()));
    }
}

fn encode_put_item(
    service: &ServiceKey,
    client: ClientKey,
    version: u32,
    publication: &Publication,
) -> Vec<u8> {
    let is_slow_sdk = !client.uses_heartbeats() && Flags::SLOW_REDO.are_set_in(version);
    let version = if is_slow_sdk { Flags::SLOW_REDO.to_version(0) } else { 0 };
    item::encode_put(service, saved_client_id(client), version, publication)
}

/// Returns a client's ID in the file. The file is loaded as if one peer had sent it, and an
/// [`Origin`] cannot hold both a peer and its client, so the ID is a 64-bit hash of them.
fn saved_client_id(client: ClientKey) -> Origin {
    let (source, slot, generation) = match client {
        ClientKey::Connection { home, slot, generation } => (home.0.0.into(), slot, generation),
        ClientKey::Heartbeats { slot, generation } => (1 << 16, slot, generation),
        ClientKey::Remote { peer, core, slot, generation } => {
            ((2 << 16) | (u64::from(peer.0) << 8) | u64::from(core), slot, generation)
        }
    };
    let hash = splitmix64(splitmix64(source) ^ ((u64::from(slot) << 32) | u64::from(generation)));
    let (slot, generation) = ((hash >> 32) as u32, hash as u32);
    match client.uses_heartbeats() {
        // Without its top bit, the hash is not taken for a registration.
        true => Origin { core: ClientKey::HEARTBEAT_FLAG, slot: slot >> 1, generation },
        false => Origin { core: 0, slot, generation },
    }
}

/// Reduces the items of a file to the latest one of each publication that was not removed.
/// Publications keep the order in which they were added.
pub fn compact_items(items: &Items) -> Items {
    let mut latest = Vec::new();
    let mut positions = HashMap::new();
    for entry in items {
        let Some((name, is_put)) = parse_publication_key(&entry.1) else { continue };
        if is_put {
            let position = *positions.entry(name).or_insert_with(|| {
                latest.push(None);
                latest.len() - 1
            });
            latest[position] = Some(entry);
        } else if let Some(position) = positions.remove(name) {
            latest[position] = None;
        }
    }
    latest.into_iter().flatten().cloned().collect()
}

/// The publications that items put or remove.
#[derive(Debug)]
pub struct PublicationKeys(HashSet<Box<[u8]>>);

impl PublicationKeys {
    pub fn new(items: &Items) -> Self {
        let keys = items.iter().filter_map(|(_, item)| parse_publication_key(item));
        Self(keys.map(|(key, _)| key.into()).collect())
    }

    /// Whether `item` is about one of these publications.
    pub fn covers(&self, item: &[u8]) -> bool {
        parse_publication_key(item).is_some_and(|(key, _)| self.0.contains(key))
    }
}

/// Returns the encoded service and client of an item, and true if it is a put (a removal has no
/// further bytes). This avoids decoding every instance twice at startup.
fn parse_publication_key(item: &[u8]) -> Option<(&[u8], bool)> {
    let body = item.get(1..)?;
    let mut reader = Reader::new(body);
    let _service = (reader.bytes().ok()?, reader.bytes().ok()?, reader.bytes().ok()?);
    let _client = (reader.u8().ok()?, reader.u32().ok()?, reader.u32().ok()?);
    let rest = reader.rest();
    Some((&body[..body.len() - rest.len()], !rest.is_empty()))
}
