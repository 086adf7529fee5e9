//! How the owner core exchanges publications with other nodes ([`crate::distro`]).
//!
//! [`DistroState`] exists only in a cluster. It holds the links to other nodes and forwarded calls.
//! A standalone node uses only the stateless functions, to write and load its `instances` file.

mod links;

use crate::counts::ForwardedCalls;
use crate::distro::core_links::CoreLinks;
use crate::distro::item::{Items, Origin, ReplicatedChange};
use crate::distro::{ForwardedCall, PeerId, QUERY_SLOT, REPLY_BYTES, Reply, item};
use crate::key::{ClientKey, Core, Home, ServiceKey};
use crate::limits::{CLEANED_PER_TICK_MAX, FORWARDED_CALLS_MAX};
use crate::message::CoreReply;
use crate::message::checked_call::CheckedCall;
use crate::message::effect::Effect;
use crate::message::result::{CallError, CallResult};
use crate::message::waiter::Waiter;
use crate::naming::host::Publication;
use crate::naming::services::Service;
use crate::owner::context::Context;
use crate::owner::environment::OwnerEnv;
use crate::owner::exchange::DistroExchange;
use crate::owner::heartbeats::Heartbeats;
use crate::owner::retention::Retention;
use crate::owner::table::ServiceTable;
use crate::owner::{forwarding, unsaved};
use bytes::Bytes;
use std::collections::{BTreeMap, HashMap, HashSet};

#[derive(Debug)]
pub struct DistroState {
    /// The pending long poll for this core's changed publications.
    poll: Option<(Core, Waiter)>,
    /// Calls to forward, and forwarded calls that await a response, by call ID.
    calls: Vec<ForwardedCall>,
    pending_calls: HashMap<u32, PendingCall>,
    last_call: u32,
    links: CoreLinks<(Core, Waiter)>,
    /// True if changes are sent over the core links instead of through the Raft core.
    uses_links: bool,
    uses_link_calls: bool,
    pub forwarded: ForwardedCalls,
    unanswered: Vec<UnansweredHeartbeat>,
}

/// A forwarded heartbeat that the responsible node has not recorded.
#[derive(Debug)]
pub struct UnansweredHeartbeat {
    pub from: Core,
    pub waiter: Waiter,
    pub call: Bytes,
    /// The response for the client, unless this node can take its instance over.
    pub result: CallResult,
}

#[derive(Debug)]
struct PendingCall {
    from: Core,
    waiter: Waiter,
    kind: CallKind,
}

#[derive(Debug)]
enum CallKind {
    /// A query about a whole node.
    Query,
    Heartbeat(Bytes),
    /// A registration or deregistration, which must not be executed twice.
    Change,
}

impl DistroState {
    pub fn new(core: Core) -> Self {
        Self {
            poll: None,
            calls: Vec::new(),
            pending_calls: HashMap::new(),
            last_call: 0,
            links: CoreLinks::new(core),
            uses_links: false,
            uses_link_calls: false,
            forwarded: ForwardedCalls::default(),
            unanswered: Vec::new(),
        }
    }

    /// Forwards a call to the node that owns its client. Returns false if that is this node, or if
    /// too many calls are pending.
    pub fn try_forward(
        &mut self,
        now_ms: u64,
        env: &OwnerEnv,
        from: Core,
        waiter: Waiter,
        call: &CheckedCall,
    ) -> bool {
        let client = forwarding::client_address(call);
        let Some(to) = client.and_then(|(ip, port)| env.members.as_ref()?.remote_owner(ip, port))
        else {
            return false;
        };
        let slot = call.service().map_or(0, ServiceKey::slot) as u16;
        let bytes = Bytes::from(forwarding::encode_call(call));
        let is_heartbeat = matches!(call, CheckedCall::Heartbeat { .. });
        let kind = if is_heartbeat { CallKind::Heartbeat(bytes.clone()) } else { CallKind::Change };
        let Some(number) = self.add_pending_call(PendingCall { from, waiter, kind }) else {
            return false;
        };

        let forwarded = ForwardedCall { to, call: number, slot, bytes };
        if !self.uses_link_calls || !is_heartbeat {
            self.forward_on_control_connection(forwarded);
        } else if let Err(forwarded) = self.links.queue_call(now_ms, forwarded) {
            self.forward_on_control_connection(forwarded);
        }
        true
    }

    fn forward_on_control_connection(&mut self, call: ForwardedCall) {
        self.forwarded.on_control_connection += 1;
        self.calls.push(call);
    }

    /// Sends a query to another node. Returns false if too many calls are pending.
    pub fn query_node(&mut self, from: Core, waiter: Waiter, to: u64, query: Bytes) -> bool {
        let Some(call) = self.add_pending_call(PendingCall { from, waiter, kind: CallKind::Query })
        else {
            return false;
        };
        self.calls.push(ForwardedCall { to, call, slot: QUERY_SLOT, bytes: query });
        true
    }

    /// Returns the call's ID, or `None` if too many calls are pending.
    fn add_pending_call(&mut self, pending: PendingCall) -> Option<u32> {
        if self.pending_calls.len() >= FORWARDED_CALLS_MAX {
            return None;
        }
        self.last_call = self.last_call.wrapping_add(1);
        self.pending_calls.insert(self.last_call, pending);
        Some(self.last_call)
    }

    pub fn on_call_response(&mut self, call: u32, response: Option<Bytes>, out: &mut Vec<Effect>) {
        let pending = self.pending_calls.remove(&call);
        let Some(PendingCall { from, waiter, kind }) = pending else { return };
        let response = match kind {
            CallKind::Query => response
                .filter(|response| !response.is_empty())
                .map(|response| CallResult::Distro(Box::new(Reply::QueryResponse { response }))),
            _ => response.and_then(|bytes| forwarding::decode_result(&bytes).ok()),
        };
        let busy = || CallError::busy("This client's node is not responding, please try again.");
        let is_unanswered = matches!(response, None | Some(CallResult::UnknownInstance));
        let result = response.unwrap_or_else(|| CallResult::Rejected(busy()));
        if is_unanswered && let CallKind::Heartbeat(call) = kind {
            return self.unanswered.push(UnansweredHeartbeat { from, waiter, call, result });
        }

        let core_reply = CoreReply::ApiReply { waiter, result };
        out.push(Effect::CoreReply { to: Home(from), core_reply });
    }

    pub fn take_unanswered(&mut self) -> Vec<UnansweredHeartbeat> {
        std::mem::take(&mut self.unanswered)
    }

    /// Stores a long poll for [`Self::drain_output`] to complete. Returns the one it replaces.
    pub fn replace_pending_poll(&mut self, from: Core, waiter: Waiter) -> Option<(Core, Waiter)> {
        self.poll.replace((from, waiter))
    }

    pub fn has_output(&self, exchange: &DistroExchange) -> bool {
        self.has_poll_reply(exchange)
            || self.has_changes_for_links(exchange)
            || self.links.has_work()
            || !self.unanswered.is_empty()
    }

    fn has_changes_for_links(&self, exchange: &DistroExchange) -> bool {
        self.uses_links && exchange.has_changes()
    }

    fn has_poll_reply(&self, exchange: &DistroExchange) -> bool {
        let has_changes = !self.uses_links && exchange.has_changes();
        self.poll.is_some() && (has_changes || !self.calls.is_empty() || self.links.has_reports())
    }

    fn take_poll_reply(&mut self, cx: &mut Context<'_>) -> Option<(Core, Waiter, Reply)> {
        if !self.has_poll_reply(cx.services.distro()?) {
            return None;
        }
        let (from, waiter) = self.poll.take()?;
        let calls = std::mem::take(&mut self.calls);
        if self.uses_links || self.links.has_reports() {
            let reports = self.links.take_reports();
            return Some((from, waiter, Reply::Reports { reports, calls }));
        }
        let (items, digests) = cx.services.take_changes(cx.now)?;
        Some((from, waiter, Reply::Changes { items, digests, calls }))
    }

    pub(super) fn drain_output(&mut self, cx: &mut Context<'_>, out: &mut Vec<Effect>) {
        self.flush_links(cx, out);
        self.finish_link_calls(cx.now.tick_ms, out);

        if let Some((from, waiter, reply)) = self.take_poll_reply(cx) {
            let result = CallResult::Distro(Box::new(reply));
            let core_reply = CoreReply::ApiReply { waiter, result };
            out.push(Effect::CoreReply { to: Home(from), core_reply });
        }
    }
}

pub(super) fn full_slots_page(
    core: Core,
    services: &ServiceTable,
    slots: &[u16],
    after: u32,
) -> Reply {
    let mut sorted: Vec<u16> = slots.to_vec();
    sorted.sort_unstable();

    // Pages end at slot boundaries, because a slot must be sent in full.
    let (mut items, mut bytes) = (Items::new(), 0);
    for (at, &slot) in sorted.iter().enumerate().skip(after as usize) {
        if bytes >= REPLY_BYTES {
            return Reply::Slots { items, next: Some(at as u32) };
        }

        let mut slot_items = Items::new();
        for (_, service) in services.in_replication_slot(slot) {
            append_local_items(core, service, &mut slot_items, &mut bytes);
        }
        items.push((slot, item::encode_revision(services.highest_revision()).into()));
        items.push((slot, item::encode_full_slot(slot_items.len() as u32).into()));
        items.extend(slot_items);
    }
    Reply::Slots { items, next: None }
}

/// Returns a page of the snapshot for the `instances` file. The first page resets the change log.
pub fn snapshot_page(services: &mut ServiceTable, from: u32) -> Reply {
    if from == 0 {
        services.reset_unsaved_changes();
    }
    build_items_page(services, from, unsaved::append_to_snapshot)
}

pub fn peer_items_page(services: &ServiceTable, peer: PeerId, from: u32) -> Reply {
    build_items_page(services, from, |service, items, bytes| {
        append_peer_items(peer, service, items, bytes)
    })
}

/// Builds a page of items starting at service index `from`. `put` appends one service's items.
fn build_items_page(
    services: &ServiceTable,
    from: u32,
    put: impl Fn(&Service, &mut Items, &mut usize),
) -> Reply {
    let (mut items, mut bytes): (Items, usize) = (Vec::new(), 0);
    let end = from.saturating_add(CLEANED_PER_TICK_MAX as u32).min(services.slot_count());
    let mut at = from;
    while at < end && bytes < REPLY_BYTES {
        if let Some(service) = services.at_slot(at) {
            put(service, &mut items, &mut bytes);
        }
        at += 1;
    }
    Reply::Slots { items, next: (at < services.slot_count()).then_some(at) }
}

fn append_local_items(core: Core, service: &Service, items: &mut Items, bytes: &mut usize) {
    let slot = service.key.slot() as u16;
    for (_, client, _) in service.publishers.iter_from(0) {
        let Some(origin) = Origin::from_client(client, core) else { continue };
        let Some((version, publication)) = service.publishers.get_with_version(client) else {
            continue;
        };
        let item = item::encode_put(&service.key, origin, version, publication);
        *bytes += item.len();
        items.push((slot, item.into()));
    }
}

pub(super) fn apply_peer_items(
    cx: &mut Context<'_>,
    heartbeats: &mut Heartbeats,
    retention: &mut Retention,
    peer: PeerId,
    items: &Items,
) {
    // The publications of each slot that the peer sent in full; the slot's others are stale.
    let mut full: BTreeMap<u16, HashSet<(ServiceKey, ClientKey)>> = BTreeMap::new();
    let mut left: BTreeMap<u16, u32> = BTreeMap::new();
    for (slot, bytes) in items {
        // Skip malformed items; the next digest comparison detects and repairs the gap.
        let Ok(change) = item::decode(bytes) else { continue };
        match change {
            ReplicatedChange::ServedRevision { revision } => {
                cx.services.adopt_peer_revision(cx.now, cx.env, revision)
            }
            // The peer's clock orders later local registrations after all of the peer's, even those
            // that are still in flight.
            ReplicatedChange::Clock { unix_ms } => {
                if let Some(distro) = cx.services.distro_mut() {
                    distro.observe_peer_timestamp(cx.now, unix_ms);
                }
            }
            ReplicatedChange::FullSlot { items } => {
                full.insert(*slot, HashSet::new());
                left.insert(*slot, items);
            }
            ReplicatedChange::Removed { service, client } => {
                if let Some(id) = cx.services.find(&service) {
                    retention.on_peer_removal(cx, id, remote_client_key(peer, client));
                }
            }
            ReplicatedChange::Ended { service, ip, port, end } => {
                heartbeats.apply_tombstone(cx, retention, (&service, &ip, port), end, false);
            }
            ReplicatedChange::Released { service, ip, port } => {
                retention.on_released(cx, &service, (&ip, port), false);
            }
            ReplicatedChange::Put { service, client, version, publication } => {
                let client = remote_client_key(peer, client);
                if let Some(left) = left.get_mut(slot).filter(|left| **left > 0) {
                    *left -= 1;
                    full.entry(*slot).or_default().insert((service.clone(), client));
                }
                apply_put(cx, heartbeats, retention, &service, (client, version), publication);
            }
            ReplicatedChange::Flags { service, client, before, version } => {
                // If this node has another version, it is a later one, or a repair follows.
                let client = remote_client_key(peer, client);
                if let Some(known) = find_version(cx, &service, client, before) {
                    let publication = Box::new(known.clone());
                    apply_put(cx, heartbeats, retention, &service, (client, version), publication);
                }
            }
        }
    }
    if !full.is_empty() {
        remove_absent_publications(cx, retention, peer, &full);
    }
}

fn apply_put(
    cx: &mut Context<'_>,
    heartbeats: &mut Heartbeats,
    retention: &mut Retention,
    service: &ServiceKey,
    (client, version): (ClientKey, u32),
    publication: Box<Publication>,
) {
    if !retention.admits(cx, service, (client, version), &publication)
        || !heartbeats.is_latest_registration(cx, retention, service, client, &publication)
    {
        return;
    }

    // A repair repeats what the sender had then, and does not show a new registration.
    let is_repeated = find_version(cx, service, client, version).is_some();

    // This fails only if the service is persistent on this node. The publication is not listed.
    let Ok(id) = cx.put_publication(service, client, publication, version) else { return };
    heartbeats.remove_superseded(cx, retention, id, client);
    if !is_repeated || client.uses_heartbeats() {
        retention.on_registered(cx, id, client);
    }
}

/// A client's publication, if it has this version.
fn find_version<'a>(
    cx: &'a Context<'_>,
    key: &ServiceKey,
    client: ClientKey,
    version: u32,
) -> Option<&'a Publication> {
    let (known_version, known) = cx.services.service(key)?.publishers.get_with_version(client)?;
    (known_version == version).then_some(known)
}

fn remove_absent_publications(
    cx: &mut Context<'_>,
    retention: &mut Retention,
    peer: PeerId,
    full: &BTreeMap<u16, HashSet<(ServiceKey, ClientKey)>>,
) {
    let mut missing = Vec::new();
    for (slot, present) in full {
        for (id, service) in cx.services.in_replication_slot(*slot) {
            for (_, client, _) in service.publishers.iter_from(0) {
                if client.is_from(peer) && !present.contains(&(service.key.clone(), client)) {
                    missing.push((id, client));
                }
            }
        }
    }
    for (id, client) in missing {
        retention.on_peer_drop(cx, id, client);
    }
}

/// Appends a peer's publications of a service, with the IDs that the peer assigned.
fn append_peer_items(peer: PeerId, service: &Service, items: &mut Items, bytes: &mut usize) {
    // Send the revision: the receiver may have lost its data, and must not serve a lower one.
    if service.publishers.versioned().any(|(client, ..)| client.is_from(peer)) {
        items.push((service.key.slot() as u16, item::encode_revision(service.revision).into()));
    }
    for (_, client, _) in service.publishers.iter_from(0) {
        let ClientKey::Remote { peer: source, core, slot, generation } = client else { continue };
        let publication = service.publishers.get_with_version(client).filter(|_| source == peer);
        let Some((version, publication)) = publication else { continue };
        let origin = Origin { core, slot, generation };
        let item = item::encode_put(&service.key, origin, version, publication);
        *bytes += item.len();
        items.push((service.key.slot() as u16, item.into()));
    }
}

fn remote_client_key(peer: PeerId, Origin { core, slot, generation }: Origin) -> ClientKey {
    ClientKey::Remote { peer, core, slot, generation }
}

#[cfg(test)]
mod tests;
