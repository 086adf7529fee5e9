//! How the owner core exchanges publications with other nodes ([`crate::distro`]).
//!
//! [`Distro`] exists only in a cluster. It holds the links and the calls that wait for another
//! node, each of which gets one response. The functions that encode and apply publications have no
//! state; a standalone node uses them for its `instances` file.

mod links;

use crate::distro::core_links::CoreLinks;
use crate::distro::item::{Change, Items, Origin};
use crate::distro::{Handover, Peer, QUESTION, REPLY_BYTES, Reply, item};
use crate::key::{ClientKey, Core, Home, ServiceKey};
use crate::limits::{CLEANED_PER_TICK_MAX, HANDOVERS_MAX};
use crate::message::CoreReply;
use crate::message::answer::{Answer, Refused};
use crate::message::checked_call::CheckedCall;
use crate::message::effect::Effect;
use crate::message::waiter::Waiter;
use crate::naming::services::{Service, ServiceId};
use crate::owner::context::Context;
use crate::owner::environment::Environment;
use crate::owner::exchange::Exchange;
use crate::owner::heartbeats::Heartbeats;
use crate::owner::retention::Retention;
use crate::owner::table::ServiceTable;
use crate::owner::{handover, unsaved};
use bytes::Bytes;
use std::collections::{BTreeMap, HashMap, HashSet};

#[derive(Debug)]
pub struct Distro {
    /// The pending long poll for changes.
    asked: Option<(Core, Waiter)>,
    /// Calls to forward, and forwarded calls that await a response, by call ID.
    calls: Vec<Handover>,
    answered_later: HashMap<u32, Waiting>,
    last_call: u32,
    links: CoreLinks<(Core, Waiter)>,
    /// Changes go to the links, and not to the Raft core.
    uses_links: bool,
}

/// A caller that waits for the response of another node.
#[derive(Debug)]
struct Waiting {
    from: Core,
    waiter: Waiter,
    /// A node query, not a client's call.
    is_question: bool,
}

impl Distro {
    pub fn new(core: Core) -> Self {
        Self {
            asked: None,
            calls: Vec::new(),
            answered_later: HashMap::new(),
            last_call: 0,
            links: CoreLinks::new(core),
            uses_links: false,
        }
    }

    /// Forwards a call to the node that is responsible for its client. Returns false if that is
    /// this node, or too many calls are pending.
    pub fn hand_over(
        &mut self,
        env: &Environment,
        from: Core,
        waiter: Waiter,
        order: &CheckedCall,
    ) -> bool {
        let client = handover::client_of(order);
        let Some(to) = client.and_then(|(ip, port)| env.members.as_ref()?.other(ip, port)) else {
            return false;
        };
        let slot = order.service().map_or(0, ServiceKey::slot) as u16;
        let waiting = Waiting { from, waiter, is_question: false };
        self.send(waiting, to, slot, || handover::encode(order).into())
    }

    /// Sends a query to another node. Returns false if too many calls are pending.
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

    /// Passes on the response to a forwarded call.
    pub fn answered(&mut self, call: u32, answer: Option<Bytes>, out: &mut Vec<Effect>) {
        let waits = self.answered_later.remove(&call);
        let Some(Waiting { from, waiter, is_question }) = waits else { return };
        let answer = match is_question {
            true => answer
                .filter(|answer| !answer.is_empty())
                .map(|answer| Answer::Distro(Box::new(Reply::Heard { answer }))),
            false => answer.and_then(|bytes| handover::decode_answer(&bytes).ok()),
        };
        let busy = || Refused::busy("This client's node is not responding, please try again.");
        let answer = answer.unwrap_or_else(|| Answer::Refused(busy()));
        let core_reply = CoreReply::Opened { waiter, answer };
        out.push(Effect::CoreReply { to: Home(from), core_reply });
    }

    /// Notes a request for changes, which [`Self::answer`] answers. Returns an earlier one that
    /// nobody waits for any more.
    pub fn ask(&mut self, from: Core, waiter: Waiter) -> Option<(Core, Waiter)> {
        self.asked.replace((from, waiter))
    }

    /// Whether there is something to send to the links or to the Raft core.
    pub fn pending(&self, exchange: &Exchange) -> bool {
        self.has_answer(exchange) || self.has_changes_for_links(exchange) || self.links.is_ready()
    }

    fn has_changes_for_links(&self, exchange: &Exchange) -> bool {
        self.uses_links
            && exchange.has_changes()
            && (exchange.is_backlogged() || self.links.wants_changes())
    }

    fn has_answer(&self, exchange: &Exchange) -> bool {
        let has_changes = !self.uses_links && exchange.has_changes();
        self.asked.is_some() && (has_changes || !self.calls.is_empty() || self.links.has_reports())
    }

    /// Answers the request that waits.
    fn answer(&mut self, cx: &mut Context<'_>) -> Option<(Core, Waiter, Reply)> {
        if !self.has_answer(cx.services.exchange()?) {
            return None;
        }
        let (from, waiter) = self.asked.take()?;
        let calls = std::mem::take(&mut self.calls);
        if self.uses_links || self.links.has_reports() {
            let reports = self.links.take_reports();
            return Some((from, waiter, Reply::Reports { reports, calls }));
        }
        let (items, digests) = cx.services.take_changes(cx.now)?;
        Some((from, waiter, Reply::Changes { items, digests, calls }))
    }

    /// Replies to the request for changes, if there are some.
    pub(super) fn drain_distro(&mut self, cx: &mut Context<'_>, out: &mut Vec<Effect>) {
        self.drain_links(cx, out);

        if let Some((from, waiter, reply)) = self.answer(cx) {
            let answer = Answer::Distro(Box::new(reply));
            let core_reply = CoreReply::Opened { waiter, answer };
            out.push(Effect::CoreReply { to: Home(from), core_reply });
        }
    }
}

/// What this node's clients publish in these slots.
pub(super) fn whole_slots(core: Core, services: &ServiceTable, slots: &[u16], after: u32) -> Reply {
    let mut items: BTreeMap<u16, Items> = BTreeMap::new();
    let wanted: HashSet<u16> = slots.iter().copied().collect();
    // A slot is sent in full, so a large reply ends with a slot, not with a service.
    let (mut bytes, mut next) = (0, None);
    let mut order: Vec<u16> = slots.to_vec();
    order.sort_unstable();
    let mut by_slot: BTreeMap<u16, Vec<ServiceId>> = BTreeMap::new();
    for id in services.ids() {
        let Some(service) = services.look(id) else { continue };
        let slot = service.key.slot() as u16;
        if wanted.contains(&slot) && !service.publishers.is_empty() {
            by_slot.entry(slot).or_default().push(id);
        }
    }
    for (at, slot) in order.iter().enumerate().skip(after as usize) {
        if bytes >= REPLY_BYTES {
            next = Some(at as u32);
            break;
        }
        let mut of_slot: Items = Vec::new();
        for id in by_slot.get(slot).into_iter().flatten() {
            if let Some(service) = services.look(*id) {
                put_all(core, service, &mut of_slot, &mut bytes);
            }
        }
        let shown = item::shown(services.highest_revision());
        items.entry(*slot).or_default().push((*slot, shown.into()));
        let head = item::whole(of_slot.len() as u32);
        items.entry(*slot).or_default().push((*slot, head.into()));
        items.entry(*slot).or_default().extend(of_slot);
    }
    Reply::Slots { items: items.into_values().flatten().collect(), next }
}

/// A page of a snapshot of the `instances` file. The first page discards the unsaved changes.
pub fn snapshot_page(services: &mut ServiceTable, from: u32) -> Reply {
    if from == 0 {
        services.restart_unsaved();
    }
    page_from(services, from, unsaved::snapshot)
}

/// A page of what the clients of one other node publish.
pub fn held_page(services: &ServiceTable, peer: Peer, from: u32) -> Reply {
    page_from(services, from, |service, items, bytes| put_of(peer, service, items, bytes))
}

/// What clients publish, in the services of some positions. `put` appends that of one service.
fn page_from(
    services: &ServiceTable,
    from: u32,
    put: impl Fn(&Service, &mut Items, &mut usize),
) -> Reply {
    let (mut items, mut bytes): (Items, usize) = (Vec::new(), 0);
    let end = from.saturating_add(CLEANED_PER_TICK_MAX as u32).min(services.slots());
    let mut at = from;
    while at < end && bytes < REPLY_BYTES {
        if let Some(service) = services.at(at) {
            put(service, &mut items, &mut bytes);
        }
        at += 1;
    }
    Reply::Slots { items, next: (at < services.slots()).then_some(at) }
}

/// Appends what this node's clients publish for a service.
fn put_all(core: Core, service: &Service, items: &mut Items, bytes: &mut usize) {
    let slot = service.key.slot() as u16;
    for (_, client, _) in service.publishers.from(0) {
        let Some(origin) = Origin::of(client, core) else { continue };
        let Some((version, publication)) = service.publishers.versioned(client) else {
            continue;
        };
        let item = item::put(&service.key, origin, version, publication);
        *bytes += item.len();
        items.push((slot, item.into()));
    }
}

pub(super) fn take_items(
    cx: &mut Context<'_>,
    heartbeats: &mut Heartbeats,
    retention: &mut Retention,
    peer: Peer,
    items: &Items,
) {
    // Publications in slots that are sent in full: whatever is not among them was removed.
    let mut whole: BTreeMap<u16, HashSet<(ServiceKey, ClientKey)>> = BTreeMap::new();
    let mut left: BTreeMap<u16, u32> = BTreeMap::new();
    for (slot, bytes) in items {
        // Malformed items are skipped; the digests will reveal the difference.
        let Ok(change) = item::read(bytes) else { continue };
        match change {
            Change::Shown { revision } => cx.services.follow_revision(cx.now, cx.env, revision),
            // What is registered here from now on is later than all that was registered there,
            // even if that has not arrived yet.
            Change::Clock { unix_ms } => {
                if let Some(distro) = cx.services.exchange_mut() {
                    distro.hear_clock(cx.now, unix_ms);
                }
            }
            Change::Whole { items } => {
                whole.insert(*slot, HashSet::new());
                left.insert(*slot, items);
            }
            Change::Gone { service, client } => {
                if let Some(id) = cx.services.find(&service) {
                    heartbeats.lose(cx, id, remote(peer, client));
                }
            }
            Change::Ended { service, ip, port, end } => {
                heartbeats.end(cx, &service, (&ip, port), end);
            }
            Change::Released { service, ip, port } => {
                retention.release(cx, &service, &ip, port);
            }
            Change::Put { service, client, version, publication } => {
                let client = remote(peer, client);
                if let Some(left) = left.get_mut(slot).filter(|left| **left > 0) {
                    *left -= 1;
                    whole.entry(*slot).or_default().insert((service.clone(), client));
                }
                if retention.rejects_retained(cx, &service, (client, version), &publication) {
                    continue;
                }
                if !heartbeats.is_latest(cx, &service, client, &publication) {
                    continue;
                }
                // Rejected only while the service is persistent here; then it is not listed.
                let put = cx.put_version(&service, client, publication, version);
                let Ok(id) = put else { continue };
                heartbeats.replace_earlier(cx, id, client);
                retention.supersede(cx, id, client);
            }
        }
    }
    if !whole.is_empty() {
        drop_missing(cx, heartbeats, retention, peer, &whole);
    }
}

fn drop_missing(
    cx: &mut Context<'_>,
    heartbeats: &mut Heartbeats,
    retention: &mut Retention,
    peer: Peer,
    whole: &BTreeMap<u16, HashSet<(ServiceKey, ClientKey)>>,
) {
    let mut gone = Vec::new();
    for id in cx.services.ids() {
        let Some(service) = cx.services.look(id) else { continue };
        let Some(kept) = whole.get(&(service.key.slot() as u16)) else { continue };
        for (_, client, _) in service.publishers.from(0) {
            if client.is_from(peer) && !kept.contains(&(service.key.clone(), client)) {
                gone.push((id, client));
            }
        }
    }
    for (id, client) in gone {
        if !retention.orphan(cx, id, client) {
            heartbeats.lose(cx, id, client);
        }
    }
}

/// Appends what the clients of one other node publish for a service, with the ids that it assigned.
fn put_of(peer: Peer, service: &Service, items: &mut Items, bytes: &mut usize) {
    // The receiver may have lost its data, and must not list them with a lower revision.
    if service.publishers.versions().any(|(client, ..)| client.is_from(peer)) {
        items.push((service.key.slot() as u16, item::shown(service.revision).into()));
    }
    for (_, client, _) in service.publishers.from(0) {
        let ClientKey::Remote { peer: of, core, slot, generation } = client else { continue };
        let publication = service.publishers.versioned(client).filter(|_| of == peer);
        let Some((version, publication)) = publication else { continue };
        let origin = Origin { core, slot, generation };
        let item = item::put(&service.key, origin, version, publication);
        *bytes += item.len();
        items.push((service.key.slot() as u16, item.into()));
    }
}

fn remote(peer: Peer, Origin { core, slot, generation }: Origin) -> ClientKey {
    ClientKey::Remote { peer, core, slot, generation }
}

#[cfg(test)]
mod tests;
