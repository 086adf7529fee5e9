//! How the owner core exchanges publications with other nodes ([`crate::distro`]).

use crate::distro::item::{Change, Items, Origin};
use crate::distro::limits::REVISION_LEAP_MS;
use crate::distro::{Peer, REPLY_BYTES, Reply, Request, Route, item};
use crate::key::{ClientKey, Core, Home, ServiceKey};
use crate::limits::CLEANED_PER_TICK_MAX;
use crate::message::CoreReply;
use crate::message::answer::{Answer, Refused};
use crate::message::checked_call::CheckedCall;
use crate::message::effect::Effect;
use crate::message::waiter::Waiter;
use crate::naming::services::{Service, ServiceId};
use crate::owner::exchange::{Exchange, Waiting};
use crate::owner::{OwnerState, handover, unsaved};
use crate::time::Now;
use bytes::Bytes;
use std::collections::{BTreeMap, HashSet};

impl OwnerState {
    /// This node has others beside it.
    pub fn replicate(&mut self) {
        self.distro = Some(Exchange::new(self.map, self.core));
        self.log.cleanup_since_ms = None;
    }

    /// Carries out a request of the cluster's links. `None` if it is answered later, by
    /// [`Self::drain`].
    pub fn distro(
        &mut self,
        now: Now,
        from: Core,
        waiter: Waiter,
        request: Request,
        out: &mut Vec<Effect>,
    ) -> Option<CoreReply> {
        let reply = match request {
            Request::Changes => {
                let earlier = self.distro.as_mut()?.ask(from, waiter);
                debug_assert!(earlier.is_none(), "one request for changes at a time");
                return None;
            }
            Request::Compare => {
                self.distro.as_mut()?.compare();
                Reply::Taken { differ: Vec::new() }
            }
            Request::Members(members) => {
                self.distro.as_mut()?.members = members;
                Reply::Done
            }
            Request::Reachability(reachability) => {
                self.log.block_cleanup(now, reachability.blocks_cleanup);
                self.retention.reachability = reachability;
                Reply::Done
            }
            Request::Conditions => Reply::Conditions(self.retention.reachability.conditions),
            Request::Carry { from, call } => {
                Reply::Carried { answer: self.carry(now, from, &call) }
            }
            Request::Ask { to, question } => {
                let distro = self.distro.as_mut();
                if distro.is_some_and(|distro| distro.ask_node(from, waiter, to, question)) {
                    return None;
                }
                let answer = Answer::Refused(Refused::busy("Too many pending forwarded calls."));
                return Some(CoreReply::Opened { waiter, answer });
            }
            Request::Answered { call, answer } => {
                self.answered(call, answer, out);
                Reply::Done
            }
            Request::Slots { slots, after } => self.whole_slots(&slots, after),
            Request::Edits => self.take_unsaved(),
            Request::Published { from } => self.snapshot_page(from),
            Request::Held { peer, from } => {
                self.page_from(from, |service, items, bytes| put_of(peer, service, items, bytes))
            }
            Request::Take { peer, items, digests } => {
                self.take_items(now, peer, &items);
                let compared = self.distro.as_mut().zip(digests);
                let differ = compared.map(|(own, digests)| own.differ(peer, &digests));
                Reply::Taken { differ: differ.unwrap_or_default() }
            }
            Request::Departed { peer, is_gone } => {
                self.retention.set_departed(peer, is_gone);
                Reply::Done
            }
            Request::Forget { peer, from, part } => self.forget_some(now, peer, from, part),
            Request::Link(request) => {
                Reply::Link(self.link_request(now, (from, waiter), request)?)
            }
        };
        Some(CoreReply::Opened { waiter, answer: Answer::Distro(Box::new(reply)) })
    }

    /// Answers the request for changes, if there are some.
    pub(super) fn drain_distro(&mut self, now: Now, out: &mut Vec<Effect>) {
        self.drain_links(now, out);
        let shown = self.highest_revision();
        let Some(distro) = &mut self.distro else { return };
        if let Some((from, waiter, reply)) = distro.answer(now, &self.services, shown) {
            let answer = Answer::Distro(Box::new(reply));
            let core_reply = CoreReply::Opened { waiter, answer };
            out.push(Effect::CoreReply { to: Home(from), core_reply });
        }
    }

    /// Whether another node is responsible for the client of this call. Then it is handed over, and
    /// answered later.
    pub fn hand_over(&mut self, from: Core, waiter: Waiter, order: &CheckedCall) -> bool {
        self.distro.as_mut().is_some_and(|distro| distro.hand_over(from, waiter, order))
    }

    /// Carries out a call that another node has handed over.
    fn carry(&mut self, now: Now, from: u64, call: &[u8]) -> Bytes {
        let answer = match handover::decode(call) {
            Ok(order) => self.open_via(now, order, Route::via(from)),
            Err(why) => Answer::Refused(Refused::busy(why)),
        };
        handover::encode_answer(&answer).into()
    }

    /// Passes on the answer to a call that was handed over.
    fn answered(&mut self, call: u32, answer: Option<Bytes>, out: &mut Vec<Effect>) {
        let waits = self.distro.as_mut().and_then(|distro| distro.waits_for(call));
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

    /// What this node's clients publish in these slots.
    pub(super) fn whole_slots(&self, slots: &[u16], after: u32) -> Reply {
        let mut items: BTreeMap<u16, Items> = BTreeMap::new();
        let wanted: HashSet<u16> = slots.iter().copied().collect();
        // A slot is sent as a whole, so a large answer ends with a slot, not with a service.
        let (mut bytes, mut next) = (0, None);
        let mut order: Vec<u16> = slots.to_vec();
        order.sort_unstable();
        let mut by_slot: BTreeMap<u16, Vec<ServiceId>> = BTreeMap::new();
        for id in self.services.ids() {
            let Some(service) = self.services.look(id) else { continue };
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
                if let Some(service) = self.services.look(*id) {
                    self.put_all(service, &mut of_slot, &mut bytes);
                }
            }
            let shown = item::shown(self.highest_revision());
            items.entry(*slot).or_default().push((*slot, shown.into()));
            let head = item::whole(of_slot.len() as u32);
            items.entry(*slot).or_default().push((*slot, head.into()));
            items.entry(*slot).or_default().extend(of_slot);
        }
        Reply::Slots { items: items.into_values().flatten().collect(), next }
    }

    /// A page of a snapshot of the `instances` file. The first page discards the unsaved changes.
    fn snapshot_page(&mut self, from: u32) -> Reply {
        if from == 0 {
            self.unsaved.restart(self.publications);
        }
        self.page_from(from, unsaved::snapshot)
    }

    /// What clients publish, in the services of some positions. `put` appends that of one service.
    fn page_from(&self, from: u32, put: impl Fn(&Service, &mut Items, &mut usize)) -> Reply {
        let (mut items, mut bytes): (Items, usize) = (Vec::new(), 0);
        let end = from.saturating_add(CLEANED_PER_TICK_MAX as u32).min(self.services.slots());
        let mut at = from;
        while at < end && bytes < REPLY_BYTES {
            if let Some(service) = self.services.at(at) {
                put(service, &mut items, &mut bytes);
            }
            at += 1;
        }
        Reply::Slots { items, next: (at < self.services.slots()).then_some(at) }
    }

    /// Appends what this node's clients publish for a service.
    fn put_all(&self, service: &Service, items: &mut Items, bytes: &mut usize) {
        let slot = service.key.slot() as u16;
        for (_, client, _) in service.publishers.from(0) {
            let Some(origin) = Origin::of(client, self.core) else { continue };
            let Some((version, publication)) = service.publishers.versioned(client) else {
                continue;
            };
            let item = item::put(&service.key, origin, version, publication);
            *bytes += item.len();
            items.push((slot, item.into()));
        }
    }

    pub(super) fn take_items(&mut self, now: Now, peer: Peer, items: &Items) {
        // Publications in slots that are sent as a whole: what is not among them is gone.
        let mut whole: BTreeMap<u16, HashSet<(ServiceKey, ClientKey)>> = BTreeMap::new();
        let mut left: BTreeMap<u16, u32> = BTreeMap::new();
        for (slot, bytes) in items {
            // Items that make no sense are left out; the digests will show it.
            let Ok(change) = item::read(bytes) else { continue };
            match change {
                Change::Shown { revision } => self.follow_revision(now, revision),
                // What is registered here from now on is later than all that was registered there,
                // even if that has not arrived yet.
                Change::Clock { unix_ms } => {
                    if let Some(distro) = &mut self.distro {
                        distro.hear_clock(now, unix_ms);
                    }
                }
                Change::Whole { items } => {
                    whole.insert(*slot, HashSet::new());
                    left.insert(*slot, items);
                }
                Change::Gone { service, client } => {
                    if let Some(id) = self.services.find(&service) {
                        self.lose(now, id, remote(peer, client));
                    }
                }
                Change::Ended { service, ip, port, end } => {
                    self.end(now, &service, (&ip, port), end);
                }
                Change::Released { service, ip, port } => {
                    self.release(now, &service, &ip, port);
                }
                Change::Put { service, client, version, publication } => {
                    let client = remote(peer, client);
                    if let Some(left) = left.get_mut(slot).filter(|left| **left > 0) {
                        *left -= 1;
                        whole.entry(*slot).or_default().insert((service.clone(), client));
                    }
                    if self.rejects_retained(now, &service, (client, version), &publication) {
                        continue;
                    }
                    if !self.is_latest(now, &service, client, &publication) {
                        continue;
                    }
                    // Refused only while the service is persistent here; then it is not shown.
                    let put = self.put_version(now, &service, client, publication, version);
                    let Ok(id) = put else { continue };
                    self.replace_earlier(now, id, client);
                    self.supersede(now, id, client);
                }
            }
        }
        if !whole.is_empty() {
            self.drop_missing(now, peer, &whole);
        }
    }

    /// Continues above a peer's revision. If that is far ahead of the clock, a starting node also
    /// raises the services that it has loaded from the log, which no change would raise otherwise.
    fn follow_revision(&mut self, now: Now, revision: u64) {
        let is_leap = revision > self.changes.floor.max(now.unix_ms) + REVISION_LEAP_MS;
        self.begin_above(revision);
        if is_leap && !self.retention.reachability.has_started {
            for id in self.services.ids() {
                if let Some(service) = self.services.get(id) {
                    self.changes.change(now, id, service);
                }
            }
        }
    }

    fn drop_missing(
        &mut self,
        now: Now,
        peer: Peer,
        whole: &BTreeMap<u16, HashSet<(ServiceKey, ClientKey)>>,
    ) {
        let mut gone = Vec::new();
        for id in self.services.ids() {
            let Some(service) = self.services.look(id) else { continue };
            let Some(kept) = whole.get(&(service.key.slot() as u16)) else { continue };
            for (_, client, _) in service.publishers.from(0) {
                if client.is_from(peer) && !kept.contains(&(service.key.clone(), client)) {
                    gone.push((id, client));
                }
            }
        }
        for (id, client) in gone {
            self.orphan(now, id, client);
        }
    }
}

/// Appends what the clients of one other node publish for a service, with the names it gave them.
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
