//! What an owner core has to tell other nodes about the publications of this node's clients.

mod links;

use crate::distro::core_links::CoreLinks;
use crate::distro::digests::SlotDigests;
use crate::distro::item::{Items, Origin};
use crate::distro::limits::LINK_COALESCED_MAX;
use crate::distro::registration::Registration;
use crate::distro::{Digests, Handover, Item, Members, Peer, QUESTION, REPLY_BYTES, Reply, item};
use crate::key::{ClientKey, Core, Map, ServiceKey};
use crate::limits::{DISTRO_CHANGES_MAX, DISTRO_COMPARE_MS, HANDOVERS_MAX};
use crate::message::checked_call::CheckedCall;
use crate::message::waiter::Waiter;
use crate::naming::services::Services;
use crate::naming::version;
use crate::owner::endings::Endings;
use crate::owner::handover;
use crate::time::Now;
use bytes::Bytes;
use std::collections::{HashMap, VecDeque};

/// The owner core's side of Distro. Exists only in a cluster.
#[derive(Debug)]
pub struct Exchange {
    core: Core,
    map: Map,
    /// Publications that changed. Encoded when they are sent, so that the latest state wins.
    waiting: VecDeque<(ServiceKey, ClientKey)>,
    /// Items that a later change must not replace. They are sent before those that wait.
    encoded: VecDeque<Item>,
    /// The last version given to a publication.
    version: u32,
    own: SlotDigests,
    /// The digests of what other nodes have sent.
    others: HashMap<Peer, SlotDigests>,
    /// The request for changes that waits for some.
    asked: Option<(Core, Waiter)>,
    /// When digests are compared next, by the tick clock, ms.
    compare_at_ms: u64,
    is_due: bool,
    pub members: Members,
    pub endings: Endings,
    /// How far the clock of any node that was heard is ahead of this one's running time, ms.
    lead_ms: u64,
    /// Calls to hand over, and those that wait for an answer, by their numbers.
    calls: Vec<Handover>,
    answered_later: HashMap<u32, Waiting>,
    last_call: u32,
    links: CoreLinks<(Core, Waiter)>,
    /// Changes go to the links, and not to the Raft core.
    uses_links: bool,
}

/// Who waits for the answer of another node.
#[derive(Debug)]
pub struct Waiting {
    pub from: Core,
    pub waiter: Waiter,
    /// To a question, not to a client's call.
    pub is_question: bool,
}

impl Exchange {
    pub fn new(map: Map, core: Core) -> Self {
        Self {
            core,
            map,
            waiting: VecDeque::new(),
            encoded: VecDeque::new(),
            version: 0,
            own: SlotDigests::new(map, core),
            others: HashMap::new(),
            asked: None,
            compare_at_ms: 0,
            is_due: true,
            members: Members::default(),
            endings: Endings::default(),
            lead_ms: 0,
            calls: Vec::new(),
            answered_later: HashMap::new(),
            last_call: 0,
            links: CoreLinks::new(core),
            uses_links: false,
        }
    }

    /// Hands a call over to the node that is responsible for its client. Returns false if that is
    /// this one, or too many calls wait.
    pub fn hand_over(&mut self, from: Core, waiter: Waiter, order: &CheckedCall) -> bool {
        let client = handover::client_of(order);
        let Some(to) = client.and_then(|(ip, port)| self.members.other(ip, port)) else {
            return false;
        };
        let slot = order.service().map_or(0, ServiceKey::slot) as u16;
        let waiting = Waiting { from, waiter, is_question: false };
        self.send(waiting, to, slot, || handover::encode(order).into())
    }

    /// Sends a question to another node. Returns false if too many calls wait.
    pub fn ask_node(&mut self, from: Core, waiter: Waiter, to: u64, question: Bytes) -> bool {
        self.send(Waiting { from, waiter, is_question: true }, to, QUESTION, || question)
    }

    fn send(
        &mut self,
        waiting: Waiting,
        to: u64,
        slot: u16,
        encode: impl FnOnce() -> Bytes,
    ) -> bool {
        if self.answered_later.len() >= HANDOVERS_MAX {
            return false;
        }
        self.last_call = self.last_call.wrapping_add(1);
        self.answered_later.insert(self.last_call, waiting);
        self.calls.push(Handover { to, call: self.last_call, slot, bytes: encode() });
        true
    }

    /// Who waits for the answer to a call that was handed over.
    pub fn waits_for(&mut self, call: u32) -> Option<Waiting> {
        self.answered_later.remove(&call)
    }

    /// A version for a publication that a client of this node has changed.
    pub fn next_version(&mut self) -> u32 {
        self.version = version::next(self.version);
        self.version
    }

    /// A publication has another version now, or is gone. Versions are 0 if there was or is none.
    pub fn changed(&mut self, service: &ServiceKey, client: ClientKey, before: u32, now: u32) {
        if !matches!(client, ClientKey::Remote { .. }) {
            if self.waiting.len() < DISTRO_CHANGES_MAX {
                self.waiting.push_back((service.clone(), client));
            } else {
                // The digests will show what the others lack.
                self.is_due = true;
            }
        }
        self.note(service, client, before, now);
    }

    /// The same, but other nodes are not told. What they do not see by themselves, the digests will
    /// show.
    pub fn note(&mut self, service: &ServiceKey, client: ClientKey, before: u32, now: u32) {
        let (digests, origin) = match client {
            ClientKey::Remote { peer, core, slot, generation } => {
                let fresh = || SlotDigests::new(self.map, self.core);
                let digests = self.others.entry(peer).or_insert_with(fresh);
                (digests, Origin { core, slot, generation })
            }
            own => (&mut self.own, Origin::of(own, self.core).expect("a client of this node")),
        };
        if before != 0 {
            digests.remove(service, origin, before);
        }
        if now != 0 {
            digests.add(service, origin, now);
        }
    }

    /// Tells the other nodes that whatever was registered at an address up to this is over.
    pub fn tell_end(&mut self, service: &ServiceKey, ip: &str, port: i32, end: Registration) {
        // Untold, it is shown for as long as something that may have moved.
        self.send_first(service, item::ended(service, ip, port, end));
    }

    /// Sends an item before the changes that wait, unless too many are queued.
    pub fn send_first(&mut self, service: &ServiceKey, item: Vec<u8>) {
        if self.encoded.len() < DISTRO_CHANGES_MAX {
            self.encoded.push_back((service.slot() as u16, item.into()));
        }
    }

    /// The slots in which this node does not know what the peer knows.
    pub fn differ(&mut self, peer: Peer, digests: &Digests) -> Vec<u16> {
        let fresh = || SlotDigests::new(self.map, self.core);
        self.others.entry(peer).or_insert_with(fresh).differ(digests)
    }

    /// Everything of this peer is gone.
    pub fn forgotten(&mut self, peer: Peer) {
        self.others.remove(&peer);
    }

    /// Notes a request for changes, which [`Exchange::answer`] answers. Returns an earlier one that
    /// nobody waits for any more.
    pub fn ask(&mut self, from: Core, waiter: Waiter) -> Option<(Core, Waiter)> {
        self.asked.replace((from, waiter))
    }

    /// The time of the clock that is most ahead, as far as this node has heard.
    pub fn clock_ms(&self, now: Now) -> u64 {
        now.unix_ms.max(now.tick_ms + self.lead_ms)
    }

    /// Another node has used this time.
    pub fn hear_clock(&mut self, now: Now, unix_ms: u64) {
        self.lead_ms = self.lead_ms.max(unix_ms.saturating_sub(now.tick_ms));
    }

    /// Compares digests with the next answer.
    pub fn compare(&mut self) {
        self.is_due = true;
    }

    /// Looks whether it is time to compare digests.
    pub fn tick(&mut self, now_ms: u64) {
        self.is_due |= now_ms >= self.compare_at_ms;
    }

    /// Whether there is something to send to the links or to the Raft core.
    pub fn pending(&self) -> bool {
        self.has_answer() || self.has_changes_for_links() || self.links.is_ready()
    }

    fn has_changes(&self) -> bool {
        self.is_due || !self.waiting.is_empty() || !self.encoded.is_empty()
    }

    fn has_changes_for_links(&self) -> bool {
        let is_backlogged = self.waiting.len() + self.encoded.len() > LINK_COALESCED_MAX;
        self.uses_links && self.has_changes() && (is_backlogged || self.links.wants_changes())
    }

    fn has_answer(&self) -> bool {
        let has_changes = !self.uses_links && self.has_changes();
        self.asked.is_some() && (has_changes || !self.calls.is_empty() || self.links.has_reports())
    }

    /// Answers the request that waits. `shown`: the highest revision that clients have seen.
    pub fn answer(
        &mut self,
        now: Now,
        services: &Services,
        shown: u64,
    ) -> Option<(Core, Waiter, Reply)> {
        if !self.has_answer() {
            return None;
        }
        let (from, waiter) = self.asked.take()?;
        let calls = std::mem::take(&mut self.calls);
        if self.uses_links || self.links.has_reports() {
            let reports = self.links.take_reports();
            return Some((from, waiter, Reply::Reports { reports, calls }));
        }
        let (items, digests) = self.take_changes(now, services, shown);
        Some((from, waiter, Reply::Changes { items, digests, calls }))
    }

    /// Encodes changes, and adds the digests if they are due and no changes are left.
    fn take_changes(
        &mut self,
        now: Now,
        services: &Services,
        shown: u64,
    ) -> (Items, Option<Digests>) {
        let (mut items, mut bytes): (Items, usize) = (Vec::new(), 0);
        while bytes < REPLY_BYTES
            && let Some(item) = self.encoded.pop_front()
        {
            bytes += item.1.len();
            items.push(item);
        }
        while bytes < REPLY_BYTES
            && let Some((key, client)) = self.waiting.pop_front()
        {
            let origin = Origin::of(client, self.core).expect("a client of this node");
            let service = services.find(&key).and_then(|id| services.look(id));
            let known = service.and_then(|service| service.publishers.versioned(client));
            let item = match known {
                Some((version, publication)) => item::put(&key, origin, version, publication),
                None => item::gone(&key, origin),
            };
            bytes += item.len();
            items.push((key.slot() as u16, item.into()));
        }
        let is_drained = self.waiting.is_empty() && self.encoded.is_empty();
        let digests = (self.is_due && is_drained).then(|| {
            self.is_due = false;
            self.compare_at_ms = now.tick_ms + DISTRO_COMPARE_MS;
            self.own.all()
        });
        if let Some(slot) = items.first().map(|item| item.0).or(digests.as_ref().map(|of| of.first))
        {
            let clock = item::clock(self.clock_ms(now));
            items.splice(0..0, [(slot, item::shown(shown).into()), (slot, clock.into())]);
        }
        (items, digests)
    }
}
