//! Replication items: what one client publishes for one service, encoded for other nodes.

use super::SlotItem;
use super::registration::Registration;
use crate::codec::{DecodeError, Reader, Writer};
use crate::key::{ClientKey, ConnKey, Core, Home, NameError, SLOTS, ServiceKey};
use crate::naming::host::{Host, Publication};
use bytes::{Buf, Bytes};

pub type Items = Vec<SlotItem>;

/// Identifies a client on the node that it is registered with. Unique until that node restarts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Origin {
    /// The client's home core, or the owner core for a heartbeat client.
    pub core: u8,
    pub slot: u32,
    pub generation: u32,
}

impl Origin {
    /// Returns the origin of a local client; `None` if the client belongs to another node.
    pub fn from_client(client: ClientKey, owner: Core) -> Option<Self> {
        match client {
            ClientKey::Connection { home, slot, generation } => {
                Some(Self { core: home.0.0 as u8, slot, generation })
            }
            ClientKey::Heartbeats { slot, generation } => {
                Some(Self { core: owner.0 as u8 | ClientKey::HEARTBEAT_FLAG, slot, generation })
            }
            ClientKey::Remote { .. } => None,
        }
    }

    /// The key of the client's gRPC connection on its home node; `None` for HTTP clients.
    pub fn connection(self) -> Option<ConnKey> {
        let Self { core, slot, generation } = self;
        let home = Home(Core(u16::from(core)));
        (core & ClientKey::HEARTBEAT_FLAG == 0).then_some(ConnKey { home, slot, generation })
    }
}

/// One process lifetime of a node: its id, and an incarnation that changes with each start.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RunId {
    pub node: u64,
    pub incarnation: u64,
}

#[derive(Debug, PartialEq)]
pub enum ReplicatedChange {
    Put {
        service: ServiceKey,
        client: Origin,
        version: u32,
        publication: Box<Publication>,
    },
    Removed {
        service: ServiceKey,
        client: Origin,
    },
    /// The publication that has version `before` keeps its content, and gets `version`.
    Flags {
        service: ServiceKey,
        client: Origin,
        before: u32,
        version: u32,
    },
    /// An HTTP client deregistered this address, which invalidates its earlier registrations.
    Ended {
        service: ServiceKey,
        ip: Box<str>,
        port: i32,
        end: Registration,
    },
    /// A client deregistered this address, whose only instances were retained for absent clients.
    Released {
        service: ServiceKey,
        ip: Box<str>,
        port: i32,
    },
    /// Announces that the next `items` items are the complete contents of one replication slot.
    FullSlot {
        items: u32,
    },
    /// The highest list revision that the sender has served. Its clients ignore lower revisions.
    ServedRevision {
        revision: u64,
    },
    /// The sender's time. The latest registration wins, so nodes must allow for clock differences.
    Clock {
        unix_ms: u64,
    },
}

const PUT: u8 = 1;
const PUT_BATCH: u8 = 2;
const REMOVED: u8 = 3;
const FULL_SLOT: u8 = 4;
/// Older nodes skip the item kinds below. The missing numbers belong to the `control` module.
const SERVED_REVISION: u8 = 7;
const ENDED: u8 = 8;
const CLOCK: u8 = 9;
const RELEASED: u8 = 13;
const FLAGS: u8 = 16;

pub fn encode_put(
    service: &ServiceKey,
    client: Origin,
    version: u32,
    publication: &Publication,
) -> Vec<u8> {
    let is_batch = matches!(publication, Publication::Batch(_));
    let mut writer = write_item_header(if is_batch { PUT_BATCH } else { PUT }, service, client);
    writer.u64(u64::from(version));
    writer.u64(publication.hosts().len() as u64);
    for host in publication.hosts() {
        host.encode(&mut writer);
    }
    writer.finish()
}

pub fn encode_removed(service: &ServiceKey, client: Origin) -> Vec<u8> {
    write_item_header(REMOVED, service, client).finish()
}

pub fn encode_flags(service: &ServiceKey, client: Origin, before: u32, version: u32) -> Vec<u8> {
    let mut writer = write_item_header(FLAGS, service, client);
    writer.u64(u64::from(before));
    writer.u64(u64::from(version));
    writer.finish()
}

pub fn encode_ended(service: &ServiceKey, ip: &str, port: i32, end: Registration) -> Vec<u8> {
    let mut writer = Writer::with_capacity(96);
    writer.u8(ENDED);
    write_service_key(&mut writer, service);
    writer.text(ip);
    writer.u64(u64::from(port as u32));
    writer.u64(end.to_u64());
    writer.finish()
}

pub fn encode_released(service: &ServiceKey, ip: &str, port: i32) -> Vec<u8> {
    let mut writer = Writer::with_capacity(96);
    writer.u8(RELEASED);
    write_service_key(&mut writer, service);
    writer.text(ip);
    writer.u64(u64::from(port as u32));
    writer.finish()
}

pub fn encode_full_slot(items: u32) -> Vec<u8> {
    let mut writer = Writer::with_capacity(8);
    writer.u8(FULL_SLOT);
    writer.u64(u64::from(items));
    writer.finish()
}

pub fn is_full_slot(item: &[u8]) -> bool {
    item.first() == Some(&FULL_SLOT)
}

pub fn encode_revision(revision: u64) -> Vec<u8> {
    let mut writer = Writer::with_capacity(10);
    writer.u8(SERVED_REVISION);
    writer.u64(revision);
    writer.finish()
}

pub fn encode_clock(unix_ms: u64) -> Vec<u8> {
    let mut writer = Writer::with_capacity(10);
    writer.u8(CLOCK);
    writer.u64(unix_ms);
    writer.finish()
}

/// The items that start a message of changes.
pub fn encode_preamble(slot: u16, served_revision: u64, clock_ms: u64) -> [SlotItem; 2] {
    [(slot, encode_revision(served_revision).into()), (slot, encode_clock(clock_ms).into())]
}

/// Whether every core must receive the item, which holds for served revisions and clock readings.
pub fn is_broadcast(item: &[u8]) -> bool {
    matches!(item.first(), Some(&(SERVED_REVISION | CLOCK)))
}

fn write_item_header(kind: u8, service: &ServiceKey, client: Origin) -> Writer {
    let mut writer = Writer::with_capacity(128);
    writer.u8(kind);
    write_service_key(&mut writer, service);
    writer.u8(client.core);
    writer.u64(u64::from(client.slot));
    writer.u64(u64::from(client.generation));
    writer
}

fn write_service_key(writer: &mut Writer, service: &ServiceKey) {
    writer.text(service.namespace());
    writer.text(service.group());
    writer.text(service.service());
}

pub fn decode(bytes: &[u8]) -> Result<ReplicatedChange, DecodeError> {
    let mut reader = Reader::new(bytes);
    let kind = reader.u8()?;
    if kind == FULL_SLOT {
        let items = reader.u32()?;
        reader.finish()?;
        return Ok(ReplicatedChange::FullSlot { items });
    }
    if kind == SERVED_REVISION {
        let revision = reader.u64()?;
        reader.finish()?;
        return Ok(ReplicatedChange::ServedRevision { revision });
    }
    if kind == CLOCK {
        let unix_ms = reader.u64()?;
        reader.finish()?;
        if unix_ms > Registration::MS_MAX {
            return Err("invalid registration time");
        }
        return Ok(ReplicatedChange::Clock { unix_ms });
    }
    let (namespace, group, name) = (reader.text()?, reader.text()?, reader.text()?);
    let service = ServiceKey::new(namespace, group, name).map_err(|_| NameError::MESSAGE)?;
    if kind == RELEASED {
        let (ip, port) = (reader.text()?.into(), reader.u32()? as i32);
        reader.finish()?;
        return Ok(ReplicatedChange::Released { service, ip, port });
    }
    if kind == ENDED {
        let (ip, port) = (reader.text()?.into(), reader.u32()? as i32);
        let end = Registration::from_u64(reader.u64()?).ok_or("a registration without a time")?;
        reader.finish()?;
        return Ok(ReplicatedChange::Ended { service, ip, port, end });
    }
    let client = Origin { core: reader.u8()?, slot: reader.u32()?, generation: reader.u32()? };
    if kind == REMOVED {
        reader.finish()?;
        return Ok(ReplicatedChange::Removed { service, client });
    }
    if kind == FLAGS {
        let (before, version) = (reader.u32()?, reader.u32()?);
        reader.finish()?;
        return Ok(ReplicatedChange::Flags { service, client, before, version });
    }
    let version = reader.u32()?;
    let count = reader.u32()? as usize;
    // Each host takes more than 8 bytes, which bounds the allocation for a corrupt count.
    let mut hosts = Vec::with_capacity(count.min(bytes.len() / 8));
    for _ in 0..count {
        hosts.push(Host::decode(&mut reader)?.into_ephemeral());
    }
    reader.finish()?;
    let publication = match (kind, hosts.len()) {
        (PUT, 1) => Publication::One(hosts.remove(0)),
        (PUT_BATCH, _) => Publication::Batch(hosts.into()),
        _ => return Err("unknown replication item type"),
    };
    Ok(ReplicatedChange::Put { service, client, version, publication: Box::new(publication) })
}

/// Packs replication items into one buffer, to be sent to another node or written to a file.
pub fn pack(items: &Items) -> Vec<u8> {
    let bytes: usize = items.iter().map(|(_, item)| item.len() + 6).sum();
    let mut packed = Vec::with_capacity(bytes + 8);
    packed.extend_from_slice(&(items.len() as u32).to_le_bytes());
    for (slot, item) in items {
        packed.extend_from_slice(&slot.to_le_bytes());
        packed.extend_from_slice(&(item.len() as u32).to_le_bytes());
        packed.extend_from_slice(item);
    }
    packed
}

pub fn concat_packed(packed: &[Bytes]) -> Vec<u8> {
    let count = |mut packed: Bytes| packed.try_get_u32_le().unwrap_or(0);
    let items: u32 = packed.iter().cloned().map(count).sum();
    let mut joined = Vec::with_capacity(packed.iter().map(Bytes::len).sum());
    joined.extend_from_slice(&items.to_le_bytes());
    packed.iter().for_each(|packed| joined.extend_from_slice(&packed[size_of::<u32>()..]));
    joined
}

/// The inverse of [`pack`]; trailing bytes stay in `packed`. `None` if it is truncated.
pub fn unpack(packed: &mut Bytes) -> Option<Items> {
    let mut items = Vec::new();
    for _ in 0..packed.try_get_u32_le().ok()? {
        items.push(unpack_one(packed)?);
    }
    Some(items)
}

fn unpack_one(packed: &mut Bytes) -> Option<SlotItem> {
    let slot = packed.try_get_u16_le().ok()?;
    let length = packed.try_get_u32_le().ok()? as usize;
    (u32::from(slot) < SLOTS && length <= packed.len()).then(|| (slot, packed.split_to(length)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::naming::host::IdGenerator;
    use crate::time::Now;
    use nacre_proto::naming::Instance;

    #[test]
    fn items_round_trip_and_truncation_is_rejected() {
        let service = ServiceKey::from_valid("public", "g", "orders");
        let now = Now { tick_ms: 0, unix_ms: 1 };
        let host = |port: i64| {
            let instance = Instance { ip: Some("10.0.0.1".into()), port, ..Instance::default() };
            Host::new(&instance, &service, &mut IdGenerator::new(Core(0)), now)
        };
        let client = Origin { core: 3, slot: 70_000, generation: 4 };
        for publication in
            [Publication::One(host(1)), Publication::Batch([host(1), host(2)].into())]
        {
            let bytes = encode_put(&service, client, 9, &publication);
            let (service, publication) = (service.clone(), Box::new(publication));
            let expected = ReplicatedChange::Put { service, client, version: 9, publication };
            assert_eq!(decode(&bytes), Ok(expected));
            for length in 0..bytes.len() {
                assert!(decode(&bytes[..length]).is_err(), "{length} of {} bytes", bytes.len());
            }
        }
        let short = ServiceKey::from_valid("n", "g", "s");
        let bytes = b"\x0d\x01n\x01g\x01s\x01a\x50";
        assert_eq!(encode_released(&short, "a", 80), bytes);
        let flags = b"\x10\x01n\x01g\x01s\0\x01\x02\x03\x04";
        let origin = Origin { core: 0, slot: 1, generation: 2 };
        assert_eq!(encode_flags(&short, origin, 3, 4), flags);
        let expected = ReplicatedChange::Flags {
            service: short.clone(),
            client: origin,
            before: 3,
            version: 4,
        };
        assert_eq!(decode(flags), Ok(expected));
        assert!((0..flags.len()).all(|length| decode(&flags[..length]).is_err()));
        assert_eq!(
            decode(bytes),
            Ok(ReplicatedChange::Released { service: short, ip: "a".into(), port: 80 })
        );
        let end = Registration::new(1, "10.0.0.1", 80, 1);
        let ended_item = encode_ended(&service, "10.0.0.1", 80, end);
        let expected = ReplicatedChange::Ended {
            service: service.clone(),
            ip: "10.0.0.1".into(),
            port: 80,
            end,
        };
        assert_eq!(decode(&ended_item), Ok(expected));
        assert!((0..ended_item.len()).all(|length| decode(&ended_item[..length]).is_err()));
        assert_eq!(
            decode(&encode_removed(&service, client)),
            Ok(ReplicatedChange::Removed { service, client })
        );
        assert_eq!(decode(&encode_full_slot(7)), Ok(ReplicatedChange::FullSlot { items: 7 }));
        assert_eq!(
            decode(&encode_revision(u64::MAX)),
            Ok(ReplicatedChange::ServedRevision { revision: u64::MAX })
        );
        let last_ms = Registration::MS_MAX;
        assert_eq!(
            decode(&encode_clock(last_ms)),
            Ok(ReplicatedChange::Clock { unix_ms: last_ms })
        );
        assert!(
            decode(&encode_clock(last_ms + 1)).is_err() && decode(&encode_clock(u64::MAX)).is_err()
        );
    }

    #[test]
    fn connection_and_heartbeat_origins_are_distinct() {
        let home = Home(Core(5));
        let connection = ClientKey::Connection { home, slot: 1, generation: 2 };
        let heartbeats = ClientKey::Heartbeats { slot: 1, generation: 2 };
        let [first, second] =
            [connection, heartbeats].map(|key| Origin::from_client(key, Core(5)).unwrap());
        assert_ne!(first, second);
        assert_eq!(first.connection(), Some(ConnKey { home, slot: 1, generation: 2 }));
        assert_eq!(second.connection(), None);
    }
}
