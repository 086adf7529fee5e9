//! The fallback for core links that cannot connect: the Raft cores pass their messages over the
//! control connection. For the shards a tunnelled link is like any other.
//!
//! The receiver keeps no state here. It derives a link's connection number from the control
//! connection, so a link is never admitted on a later connection or for another peer.

use super::metrics::{Direction, Metrics};
use super::{LinkError, ask};
use crate::cluster::limits::{COMPARE_PATIENCE, LINK_SETUP, TUNNEL_AFTER, TUNNEL_PROBE_EVERY};
use crate::cluster::links::{Links, Service};
use crate::reactor::shard_client::ShardClient;
use bytes::{Buf, Bytes};
use nacre_runtime::executor::{now, sleep, within};
use nacre_shards::distro::item::Run;
use nacre_shards::distro::link::{LinkReply, LinkRequest, SlotRange};
use nacre_shards::distro::{Reply, Request};
use nacre_shards::key::Core;
use nacre_storage::raft::network::Lane;
use nacre_storage::raft::runtime::{Sleepers, spawn};
use std::cell::{Cell, RefCell};
use std::collections::{BTreeSet, HashMap};
use std::future::poll_fn;
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::task::Poll;
use std::time::Instant;

/// Starts the response to an accepted frame. The response to a rejected one is empty.
pub const ACCEPTED: &[u8] = &[1];

/// Set in the connection numbers of tunnelled links, and in no number of a real connection.
const TUNNELLED: u64 = 1 << 63;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FrameKind {
    Open = 0,
    Message = 1,
    Close = 2,
}

/// The start of a request of [`Service::Tunnel`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FrameHeader {
    pub kind: FrameKind,
    /// The sender's number of the link.
    pub link: u32,
    pub slots: SlotRange,
}

impl FrameHeader {
    fn encode(self, body: &[u8]) -> Vec<u8> {
        [&[self.kind as u8][..], &self.link.to_le_bytes(), &self.slots.encode(), body].concat()
    }

    /// Returns the header and the body; `None` if the header is truncated or invalid.
    pub fn decode(mut frame: Bytes) -> Option<(Self, Bytes)> {
        let kinds = [FrameKind::Open, FrameKind::Message, FrameKind::Close];
        let kind = *kinds.get(usize::from(frame.try_get_u8().ok()?))?;
        let link = frame.try_get_u32_le().ok()?;
        let slots = SlotRange::decode(&frame.try_get_u32_le().ok()?.to_le_bytes())?;
        Some((Self { kind, link, slots }, frame))
    }

    /// The connection number of the link, if it arrives on this control connection.
    pub fn connection(self, control: u64) -> u64 {
        TUNNELLED | (control << u32::BITS) | u64::from(self.link)
    }
}

/// Decides which peers are reached through a tunnel.
pub struct Tunnels {
    links: Rc<Links>,
    shard_client: ShardClient,
    metrics: Arc<Metrics>,
    /// By address: since when every attempt to connect a link to this run has failed.
    failing: RefCell<HashMap<String, (Run, Instant)>>,
    /// A tunnel ends with its last link.
    tunnels: RefCell<Vec<Weak<Tunnel>>>,
}

impl Tunnels {
    pub fn new(links: Rc<Links>, shard_client: ShardClient, metrics: Arc<Metrics>) -> Self {
        let (failing, tunnels) = Default::default();
        Self { links, shard_client, metrics, failing, tunnels }
    }

    /// The tunnel that new links to this run take without trying to connect.
    pub fn find(&self, to: &str, run: Run) -> Option<Rc<Tunnel>> {
        let tunnels = self.tunnels.borrow();
        let is_usable = |it: &Rc<Tunnel>| it.to == to && it.run == run && !it.is_closing.get();
        tunnels.iter().filter_map(Weak::upgrade).find(is_usable)
    }

    /// Records that a link has connected.
    pub fn connected(&self, to: &str) {
        self.failing.borrow_mut().remove(to);
    }

    /// Records a failed attempt to connect. Returns a tunnel after [`TUNNEL_AFTER`] of failures.
    pub fn failed(&self, to: &str, run: Run, began: Instant) -> Option<Rc<Tunnel>> {
        let mut failing = self.failing.borrow_mut();
        let first = failing.entry(to.to_owned()).or_insert((run, began));
        if first.0 != run {
            *first = (run, began);
        }
        let is_due = now() >= first.1 + TUNNEL_AFTER;
        self.find(to, run).or_else(|| is_due.then(|| self.create(to, run)))
    }

    fn create(&self, to: &str, run: Run) -> Rc<Tunnel> {
        let tunnel = Rc::new(Tunnel {
            to: to.to_owned(),
            run,
            links: self.links.clone(),
            shard_client: self.shard_client.clone(),
            metrics: self.metrics.clone(),
            open_links: Cell::new(0),
            is_closing: Cell::new(false),
            is_sending: Cell::new(false),
            waiting: RefCell::default(),
        });
        let mut tunnels = self.tunnels.borrow_mut();
        tunnels.retain(|tunnel| tunnel.strong_count() > 0);
        tunnels.push(Rc::downgrade(&tunnel));
        spawn(probe(Rc::downgrade(&tunnel)));
        tunnel
    }

    /// Forgets the failures of all other addresses.
    pub fn retain(&self, addresses: &[String]) {
        self.failing.borrow_mut().retain(|address, _| addresses.contains(address));
    }

    /// The addresses of the peers to which a link is tunnelled, sorted.
    pub fn addresses(&self) -> Vec<String> {
        let tunnels = self.tunnels.borrow();
        let used = tunnels.iter().filter_map(Weak::upgrade).filter(|it| it.open_links.get() > 0);
        Vec::from_iter(used.map(|tunnel| tunnel.to.clone()).collect::<BTreeSet<_>>())
    }
}

/// The tunnelled links to one run of a peer.
pub struct Tunnel {
    to: String,
    run: Run,
    links: Rc<Links>,
    shard_client: ShardClient,
    metrics: Arc<Metrics>,
    open_links: Cell<usize>,
    /// The peer accepts connections again.
    is_closing: Cell<bool>,
    /// All links together have one message in flight, so a heartbeat waits behind at most one.
    is_sending: Cell<bool>,
    waiting: RefCell<Sleepers>,
}

impl Tunnel {
    /// Requests a link of `core`, and runs it until either side closes it.
    pub async fn open(
        self: Rc<Self>,
        link: u32,
        core: Core,
        slots: SlotRange,
    ) -> Result<(), LinkError> {
        let header = move |kind| FrameHeader { kind, link, slots };
        self.call(header(FrameKind::Open), &[]).await?;
        self.open_links.set(self.open_links.get() + 1);
        spawn(async move {
            if let Err(error) = self.send_all(core, header(FrameKind::Message)).await {
                self.metrics.link_failed(&error);
            }
            self.open_links.set(self.open_links.get() - 1);
            // If this fails, the link ends with the control connection or by its successor.
            let _ = self.call(header(FrameKind::Close), &[]).await;
            ask(&self.shard_client, core, Request::Link(LinkRequest::Close { link })).await;
        });
        Ok(())
    }

    async fn send_all(&self, core: Core, header: FrameHeader) -> Result<(), LinkError> {
        let mut response = None;
        while !self.is_closing.get() {
            let next = Request::Link(LinkRequest::Next { link: header.link, response });
            let Reply::Link(LinkReply::Send(message)) = ask(&self.shard_client, core, next).await
            else {
                break;
            };
            poll_fn(|cx| {
                if !self.is_sending.replace(true) {
                    return Poll::Ready(());
                }
                self.waiting.borrow_mut().add(cx);
                Poll::Pending
            })
            .await;
            let outcome = self.call(header, &message).await;
            self.is_sending.set(false);
            self.waiting.borrow_mut().wake();
            response = Some(outcome?);
        }
        Ok(())
    }

    async fn call(&self, header: FrameHeader, body: &[u8]) -> Result<Bytes, LinkError> {
        let (frame, lane) = (header.encode(body), Lane::Changes);
        self.metrics.count_control_bytes(Direction::Sent, body.len());
        let response = self.links.ask(&self.to, lane, Service::Tunnel, &frame, COMPARE_PATIENCE);
        let response = response.await.map_err(LinkError::Tunnel)?;
        let run = self.links.hello(&self.to, lane).and_then(|hello| hello.run());
        if run != Some(self.run) || !response.starts_with(ACCEPTED) {
            return Err(LinkError::Rejected);
        }
        Ok(response.slice(ACCEPTED.len()..))
    }
}

/// Closes a tunnel when its peer accepts a new connection. Its links then reconnect.
async fn probe(tunnel: Weak<Tunnel>) {
    loop {
        sleep(TUNNEL_PROBE_EVERY).await;
        let Some(tunnel) = tunnel.upgrade() else { return };
        match within(LINK_SETUP, tunnel.links.open(&tunnel.to, Lane::Bulk)).await {
            Some(Ok(_)) => return tunnel.is_closing.set(true),
            Some(Err(error)) => tunnel.metrics.link_failed(&error.into()),
            None => tunnel.metrics.link_failed(&LinkError::Timeout),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The fixture of the format in `docs/replication.md`.
    #[test]
    fn the_encoding_is_stable_and_invalid_headers_are_rejected() {
        let slots = SlotRange { first: 2_048, end: 4_096 };
        let header = FrameHeader { kind: FrameKind::Message, link: 7, slots };
        let frame = [1, 7, 0, 0, 0, 0, 8, 0, 16, 0xab];
        let decode = |bytes: &[u8]| FrameHeader::decode(Bytes::copy_from_slice(bytes));
        assert_eq!(header.encode(&[0xab]), frame);
        assert_eq!(decode(&frame), Some((header, Bytes::from_static(&[0xab]))));
        assert!((0..9).all(|length| decode(&frame[..length]).is_none()));
        assert_eq!(decode(&[3, 7, 0, 0, 0, 0, 8, 0, 16]), None, "an unknown kind");
        assert_eq!(decode(&[1, 7, 0, 0, 0, 0, 8, 0, 8]), None, "no slots");
    }
}
