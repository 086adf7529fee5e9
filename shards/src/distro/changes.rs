//! Changes that wait for a peer. They name a publication instead of containing it, and are encoded
//! only when the peer can take them, so a backlog needs little memory and the latest state wins.

use super::REPLY_BYTES;
use super::item::{self, Items, Origin};
use super::limits::MOVES_HELD_MAX;
use super::link::SlotRange;
use crate::key::{ClientKey, Core, ServiceKey};
use crate::limits::RETAINED_CAPACITY;
use crate::naming::host::Publication;
use crate::naming::services::Services;
use bytes::Bytes;
use std::collections::{HashMap, VecDeque};
use std::sync::Arc;

#[derive(Debug, Clone)]
pub enum Change {
    /// The publication has got the content of `version`.
    Put {
        client: ClientKey,
        version: u32,
    },
    Removed {
        client: ClientKey,
    },
    /// The publication has new flags, and the same content as in version `before`.
    Flags {
        client: ClientKey,
        before: u32,
        version: u32,
    },
    /// A registration that ends a retention. Peers must get it even if it has ended meanwhile. The
    /// copy shares its strings with the listed publication.
    Moved {
        client: ClientKey,
        version: u32,
        publication: Arc<Publication>,
    },
    /// A short item that is not about a listed publication, such as a tombstone.
    Item(Bytes),
}

#[derive(Debug, Clone)]
struct QueuedChange {
    service: ServiceKey,
    slot: u16,
    change: Change,
}

/// What a queue needs to encode its changes.
#[derive(Debug, Clone, Copy)]
pub struct Encoder<'a> {
    pub core: Core,
    pub services: &'a Services,
    /// Whether the peer understands flags without their publication. The previous release does not.
    pub sends_flags_alone: bool,
}

#[derive(Debug, Default)]
pub struct ChangeQueue {
    /// Moves and items, which are sent before the others.
    urgent: VecDeque<QueuedChange>,
    ordinary: VecDeque<QueuedChange>,
    /// The versions that were sent for an earlier change, while their own change is still queued.
    sent_early: HashMap<(ServiceKey, ClientKey), u32>,
}

impl ChangeQueue {
    pub fn len(&self) -> usize {
        self.urgent.len() + self.ordinary.len()
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Whether all changes are moves, and too few to be worth a message.
    pub fn has_only_few_moves(&self) -> bool {
        self.ordinary.is_empty()
            && self.urgent.len() < MOVES_HELD_MAX
            && self.urgent.iter().all(|it| matches!(it.change, Change::Moved { .. }))
    }

    pub fn push(&mut self, service: &ServiceKey, change: Change) {
        let queue = match change {
            Change::Moved { client, .. } => {
                // The move replaces the change that its registration has just queued.
                self.ordinary.pop_back_if(|last| {
                    matches!(last.change, Change::Put { client: other, .. } if other == client)
                        && last.service == *service
                });
                &mut self.urgent
            }
            Change::Item(_) => &mut self.urgent,
            _ => &mut self.ordinary,
        };
        let (service, slot) = (service.clone(), service.slot() as u16);
        queue.push_back(QueuedChange { service, slot, change });
    }

    /// Appends the changes of `other` that belong to `slots`.
    pub fn extend_from(&mut self, other: &Self, slots: SlotRange) {
        let is_wanted = |it: &&QueuedChange| slots.contains(it.slot);
        self.urgent.extend(other.urgent.iter().filter(is_wanted).cloned());
        self.ordinary.extend(other.ordinary.iter().filter(is_wanted).cloned());
    }

    pub fn clear(&mut self) {
        for queue in [&mut self.urgent, &mut self.ordinary] {
            queue.clear();
            queue.shrink_to(RETAINED_CAPACITY);
        }
        self.sent_early = HashMap::new();
    }

    /// Encodes the next changes, until they fill a message.
    pub fn take_batch(&mut self, encoder: Encoder<'_>) -> Items {
        let (mut items, mut bytes) = (Items::new(), 0);
        while bytes < REPLY_BYTES {
            let Some(next) = self.urgent.pop_front().or_else(|| self.ordinary.pop_front()) else {
                self.clear();
                break;
            };
            if let Some(item) = self.encode(encoder, &next.service, next.change) {
                bytes += item.len();
                items.push((next.slot, item));
            }
        }
        items
    }

    fn encode(&mut self, encoder: Encoder<'_>, key: &ServiceKey, change: Change) -> Option<Bytes> {
        let origin =
            |client| Origin::from_client(client, encoder.core).expect("a client of this node");
        let (client, queued_version) = match change {
            Change::Item(item) => return Some(item),
            Change::Moved { client, version, publication } => {
                return Some(item::encode_put(key, origin(client), version, &publication).into());
            }
            Change::Flags { client, before, version } if encoder.sends_flags_alone => {
                return Some(item::encode_flags(key, origin(client), before, version).into());
            }
            Change::Flags { client, version, .. } | Change::Put { client, version } => {
                (client, Some(version))
            }
            Change::Removed { client } => (client, None),
        };

        let service = encoder.services.find(key).and_then(|id| encoder.services.get_ref(id));
        let Some((version, publication)) =
            service.and_then(|it| it.publishers.get_with_version(client))
        else {
            if !self.sent_early.is_empty() {
                self.sent_early.remove(&(key.clone(), client));
            }
            // Otherwise its removal follows, unless its client has moved. Peers must not get that
            // one before the new registration.
            let is_removal = queued_version.is_none();
            return is_removal.then(|| item::encode_removed(key, origin(client)).into());
        };

        let sent_version = match queued_version == Some(version) {
            true if self.sent_early.is_empty() => None,
            true => self.sent_early.remove(&(key.clone(), client)),
            false => self.sent_early.insert((key.clone(), client), version),
        };
        (sent_version != Some(version))
            .then(|| item::encode_put(key, origin(client), version, publication).into())
    }
}
