//! Control items: replication messages about nodes rather than publications. Only
//! [`Peers`](super::peers::Peers) handles them. Older nodes skip unknown kinds and trailing fields.

use super::SlotItem;
use super::item::RunId;
use crate::limits::DISTRO_EXPIRY_MS;
use bytes::{Buf, BufMut, Bytes};
use nacre_types::absence::SLOW_REDO_MS;

// Item type tags. They must not collide with the tags in `item.rs`.
const RETAINED: u8 = 5;
const RETAINED_END: u8 = 6;
const RETAINED_EXPIRY: u8 = 10;
const RELAY_REQUEST: u8 = 11;
const SHUTDOWN: u8 = 12;
const CORE_LINKS: u8 = 14;
const POLL: u8 = 15;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ExpirySchedule {
    /// The time since the departed node's last message that counts against its clients.
    pub elapsed_ms: u32,
    /// Many of its clients are still returning.
    pub awaits_clients: bool,
}

impl ExpirySchedule {
    /// The time that is left of a retention. The previous release takes more than
    /// [`DISTRO_EXPIRY_MS`] as the sign of returning clients.
    fn left_ms(self, retention_ms: u64) -> u32 {
        let extra_ms = if self.awaits_clients { DISTRO_EXPIRY_MS as u32 + 1 } else { 0 };
        (retention_ms as u32).saturating_sub(self.elapsed_ms) + extra_ms
    }
}

/// Marks the end of the transfer of departed nodes' items to a starting node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RetainedEnd {
    /// True if the sender had received all instances from its peers when it started.
    pub is_complete: bool,
    /// The items were the response to a [`Control::RelayRequest`].
    pub is_relay: bool,
}

#[derive(Debug, PartialEq)]
pub enum Control {
    /// Tells a starting node when the departed node's items that follow this message expire.
    RetainedExpiry { run: RunId, expiry: ExpirySchedule },
    /// Sends a starting node one item of a departed node.
    Retained { run: RunId, item: Bytes },
    /// Ends the transfer of a departed node's items.
    RetainedEnd(RetainedEnd),
    /// A starting node requests the publications of all nodes except the `synced` ones.
    RelayRequest { synced: Vec<u64> },
    /// The sender is shutting down and redirects its clients.
    Shutdown,
    /// Announces that the sender's changes now use core links. It is repeated as a heartbeat.
    CoreLinks,
    /// Polls the receiver's publications from slot `first` on, because its pushes do not arrive.
    Poll { first: u16 },
}

impl Control {
    /// Encodes the message as a replication item. `slot` matters only for [`Control::Retained`].
    pub fn to_item(&self, slot: u16) -> SlotItem {
        let mut bytes = Vec::new();
        match self {
            Self::RetainedExpiry { run, expiry } => {
                write_header(&mut bytes, RETAINED_EXPIRY, *run, expiry.left_ms(DISTRO_EXPIRY_MS));
                bytes.put_u32_le(expiry.left_ms(SLOW_REDO_MS));
                bytes.put_u8(0);
                bytes.put_u32_le(expiry.elapsed_ms);
            }
            Self::Retained { run, item } => {
                write_header(&mut bytes, RETAINED, *run, 0);
                bytes.put_slice(item);
            }
            Self::RetainedEnd(end) => {
                bytes.put_u8(RETAINED_END);
                bytes.put_u8(u8::from(end.is_complete) | u8::from(end.is_relay) << 1);
            }
            Self::RelayRequest { synced } => {
                bytes.put_u8(RELAY_REQUEST);
                synced.iter().for_each(|node| bytes.put_u64_le(*node));
            }
            Self::Shutdown => bytes.put_u8(SHUTDOWN),
            Self::CoreLinks => bytes.put_u8(CORE_LINKS),
            Self::Poll { first } => {
                bytes.put_u8(POLL);
                bytes.put_u16_le(*first);
            }
        }
        (slot, bytes.into())
    }

    pub fn decode(item: &Bytes) -> Option<Self> {
        let mut item = item.clone();
        match item.try_get_u8().ok()? {
            RETAINED_EXPIRY => {
                let (run, left_ms) = read_header(&mut item)?;
                let (_slow_left_ms, stage) = (item.try_get_u32_le().ok()?, item.try_get_u8().ok()?);
                let elapsed_ms = item.try_get_u32_le().ok()?;
                // In stage 2 of the previous release, only the instances of slow SDKs are left.
                let awaits_clients = stage < 2 && u64::from(left_ms) > DISTRO_EXPIRY_MS;
                let expiry = ExpirySchedule { elapsed_ms, awaits_clients };
                Some(Self::RetainedExpiry { run, expiry })
            }
            RETAINED => {
                let (run, _) = read_header(&mut item)?;
                Some(Self::Retained { run, item })
            }
            RETAINED_END => {
                let end =
                    |bits: u8| RetainedEnd { is_complete: bits & 1 != 0, is_relay: bits & 2 != 0 };
                Some(Self::RetainedEnd(end(item.try_get_u8().ok()?)))
            }
            RELAY_REQUEST => {
                let synced = std::iter::from_fn(|| item.try_get_u64_le().ok()).collect();
                Some(Self::RelayRequest { synced })
            }
            SHUTDOWN => Some(Self::Shutdown),
            CORE_LINKS => Some(Self::CoreLinks),
            POLL => Some(Self::Poll { first: item.try_get_u16_le().ok()? }),
            _ => None,
        }
    }
}

fn write_header(bytes: &mut Vec<u8>, kind: u8, run: RunId, left_ms: u32) {
    bytes.put_u8(kind);
    bytes.put_u64_le(run.node);
    bytes.put_u64_le(run.incarnation);
    bytes.put_u32_le(left_ms);
}

fn read_header(item: &mut Bytes) -> Option<(RunId, u32)> {
    let (node, incarnation) = (item.try_get_u64_le().ok()?, item.try_get_u64_le().ok()?);
    Some((RunId { node, incarnation }, item.try_get_u32_le().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::distro::item;

    #[test]
    fn control_items_have_stable_encoding_distinct_from_publications() {
        let run = RunId { node: 7, incarnation: 8 };
        let head = |kind: u8, rest: &[u8]| {
            [&[kind, 7, 0, 0, 0, 0, 0, 0, 0, 8, 0, 0, 0, 0, 0, 0, 0, 9, 0, 0, 0], rest].concat()
        };
        let expiry = ExpirySchedule { elapsed_ms: 14_991, awaits_clients: false };
        let times = [0x31, 0x9a, 1, 0, 0, 0x8f, 0x3a, 0, 0];
        let mut retained = head(5, b"x");
        retained[17] = 0;
        for (control, bytes) in [
            (Control::Retained { run, item: Bytes::from_static(b"x") }, retained),
            (Control::RetainedExpiry { run, expiry }, head(10, &times)),
            (Control::RetainedEnd(RetainedEnd { is_complete: false, is_relay: true }), vec![6, 2]),
            (Control::RelayRequest { synced: vec![3] }, vec![11, 3, 0, 0, 0, 0, 0, 0, 0]),
            (Control::Shutdown, vec![12]),
            (Control::CoreLinks, vec![14]),
            (Control::Poll { first: 2_048 }, vec![15, 0, 8]),
        ] {
            assert_eq!(control.to_item(0).1, bytes);
            assert!(item::decode(&bytes).is_err(), "{control:?}");
            assert_eq!(Control::decode(&bytes.into()), Some(control));
        }
        let complete = Bytes::from(head(10, &times));
        assert!(
            (0..complete.len()).all(|length| Control::decode(&complete.slice(..length)).is_none())
        );
        assert_eq!(Control::decode(&item::encode_revision(1).into()), None);
    }
}
