//! Ephemeral instances of HTTP clients: registration, heartbeats and their timeouts.
//!
//! Each heartbeat record has one publication in the service table, under the record's client key.
//! Both are added, rekeyed and removed together.

mod next_heartbeats;
mod registrations;
mod timeouts;

use crate::distro::Route;
use crate::distro::registration::Registration;
use crate::key::ServiceKey;
use crate::message::checked_call::InstanceAddr;
use crate::message::result::{CallError, CallResult};
use crate::naming::host::{HeartbeatTimes, Host, Publication};
use crate::naming::replicated::{Entry, Override};
use crate::naming::services::ServiceId;
use crate::owner::admission::admit_publication;
use crate::owner::context::Context;
use crate::owner::heartbeat::HeartbeatTable;
use crate::owner::retention::Retention;
use crate::owner::tombstones::Tombstones;
use crate::presence::{Arrival, Evidence, Removal, judge};
use ahash::RandomState;
use next_heartbeats::NextHeartbeats;
use std::sync::Arc;

type CallOutcome = Result<CallResult, CallError>;

#[derive(Debug)]
pub struct Heartbeats {
    table: HeartbeatTable,
    /// Tombstones of deregistered addresses; empty on a standalone node.
    tombstones: Tombstones,
    next_heartbeats: NextHeartbeats,
    timed_out: u64,
    expired: u64,
}

impl Heartbeats {
    pub fn new(hasher: RandomState) -> Self {
        Self {
            table: HeartbeatTable::new(hasher),
            tombstones: Tombstones::default(),
            next_heartbeats: NextHeartbeats::default(),
            timed_out: 0,
            expired: 0,
        }
    }

    pub fn table(&self) -> &HeartbeatTable {
        &self.table
    }

    pub fn unhealthy_and_removed_counts(&self) -> (u64, u64) {
        (self.timed_out, self.expired)
    }

    /// Registers an instance. The bridge's copy never replaces a healthy client's registration.
    pub fn api_register(
        &mut self,
        cx: &mut Context<'_>,
        retention: &mut Retention,
        key: &ServiceKey,
        (host, timeouts): (Host, HeartbeatTimes),
        via: Route,
    ) -> CallOutcome {
        let (ip, port) = (host.ip(), host.port());
        let is_live_client = |it: &Host| it.healthy() && !it.is_mirror();
        if host.is_mirror() && self.registered_host(cx, key, ip, port).is_some_and(is_live_client) {
            return Ok(CallResult::Done);
        }
        if let Some(entry) = cx.env.tables.services().get(key) {
            cx.services.drains.on_new_client(&entry, std::slice::from_ref(&host), u64::MAX);
        }
        let registration = self.new_registration(cx, key, ip, port);
        let due_ms = self.next_heartbeats.due_ms(ip, port);

        let at = self.register(cx, retention, key, (host, timeouts), registration, via)?;
        self.table.expect_heartbeat_at(at, due_ms);
        Ok(CallResult::Done)
    }

    /// Returns the index of the instance's heartbeat record.
    fn register(
        &mut self,
        cx: &mut Context<'_>,
        retention: &mut Retention,
        key: &ServiceKey,
        (host, timeouts): (Host, HeartbeatTimes),
        registration: Registration,
        via: Route,
    ) -> Result<u32, CallError> {
        let (now_ms, times) = (cx.now.tick_ms, cx.env.heartbeat_timeouts(timeouts));
        let publication = Box::new(Publication::One(host));
        let host = &publication.hosts()[0];
        let existing = cx.services.find(key);
        let existing = existing.and_then(|id| self.table.find(id, host.ip(), host.port()));
        admit_publication(cx, key, existing.map(|at| self.table.publisher_key(at)), &publication)?;
        let (id, service) = cx.services.get_or_create(key, cx.now.unix_ms);
        if !service.accepts_ephemeral(cx.now.tick_ms) {
            let text = format!(
                "Current service {} is persistent service, can't register ephemeral instance.",
                key.grouped()
            );
            return Err(CallError::invalid(text));
        }
        let healthy = host.healthy();
        let address = (id, host.ip(), host.port());
        let at = match existing {
            Some(at) => {
                self.table.renew_registration(at, registration, healthy, times, now_ms);
                let before = service.publishers.get(self.table.publisher_key(at));
                // An unchanged registration is not replicated again.
                if before.map(Publication::hosts) != Some(publication.hosts()) {
                    self.rekey_client(cx, id, at);
                }
                at
            }
            None => {
                let table = &mut self.table;
                let new = table.insert(address, registration, healthy, times, now_ms);
                let Some(at) = new else {
                    cx.services.remove_if_idle(id);
                    return Err(CallError::busy("Too many instances that use heartbeats."));
                };
                at
            }
        };
        self.table.merge_route(at, via);
        let publisher = self.table.publisher_key(at);
        let (ip, port) = (host.ip().to_owned(), host.port());
        match retention.store_local(cx, key, publisher, publication) {
            Ok(id) => {
                self.remove_superseded(cx, retention, id, publisher);
                self.update_timeouts(cx, id, &ip, port);
                self.replicate_direct_flag(cx, id, at);
                Ok(at)
            }
            Err(text) => {
                self.table.remove(at);
                Err(CallError::invalid(text))
            }
        }
    }

    pub fn api_heartbeat(
        &mut self,
        cx: &mut Context<'_>,
        retention: &mut Retention,
        key: &ServiceKey,
        address: &InstanceAddr,
        register: Option<(Host, HeartbeatTimes)>,
        via: Route,
    ) -> CallOutcome {
        cx.env.record_heartbeat(cx.now, (&address.ip, address.port));
        let result = self.apply_heartbeat(cx, retention, key, address, register, via)?;
        if result == CallResult::UnknownInstance {
            let due_ms = cx.now.tick_ms + u64::from(cx.env.default_heartbeat_interval());
            self.next_heartbeats.expect(&address.ip, address.port, due_ms);
        }
        Ok(result)
    }

    fn apply_heartbeat(
        &mut self,
        cx: &mut Context<'_>,
        retention: &mut Retention,
        key: &ServiceKey,
        address: &InstanceAddr,
        register: Option<(Host, HeartbeatTimes)>,
        via: Route,
    ) -> CallOutcome {
        if let Some((id, at)) = self.find_heartbeat_record(cx, key, address) {
            if let Some(mirror) =
                self.host_of_record(cx, id, at).filter(|it| it.is_mirror()).cloned()
            {
                return self.adopt_mirror(cx, retention, key, &mirror, via);
            }
            if self.table.merge_route(at, via) {
                self.replicate_direct_flag(cx, id, at);
            }
            if self.table.record_heartbeat(at, cx.now.tick_ms) {
                let publisher = self.table.publisher_key(at);
                cx.set_healthy(id, publisher, true);
            }
            let interval_ms = cx.env.heartbeat_interval(self.table.interval_ms(at));
            return Ok(CallResult::Heartbeat { interval_ms });
        }
        let mut taken_over = self.find_remote_instance(cx, key, address);
        if let Some((mirror, ..)) = taken_over.as_ref().filter(|(host, ..)| host.is_mirror()) {
            return self.adopt_mirror(cx, retention, key, mirror, via);
        }
        // An old client's heartbeat repeats its initial registration, so that copy ranks lowest.
        let repeated = register.map(|(host, timeouts)| {
            (host, timeouts, self.earliest_registration(cx, key, &address.ip, address.port))
        });
        if let Some((host, ..)) = &mut taken_over {
            // The previous owner node may have missed heartbeats that went to this node.
            host.set_healthy(true);
        }
        let Some((host, timeouts, registration)) = taken_over.or(repeated) else {
            return Ok(CallResult::UnknownInstance);
        };
        let interval_ms = cx.env.heartbeat_interval(cx.env.heartbeat_timeouts(timeouts).interval);
        self.register(cx, retention, key, (host, timeouts), registration, via)?;
        Ok(CallResult::Heartbeat { interval_ms })
    }

    /// Turns a mirror (an instance copied by the bridge) into a registration on its first
    /// heartbeat: only a client that has switched servers sends one. The mirror's values are kept,
    /// because old clients would re-register their initial values, without `enabled`.
    fn adopt_mirror(
        &mut self,
        cx: &mut Context<'_>,
        retention: &mut Retention,
        key: &ServiceKey,
        mirror: &Host,
        via: Route,
    ) -> CallOutcome {
        let mut host = mirror.to_unmirrored();
        host.set_healthy(true);
        let timeouts = host.heartbeat_times();
        let interval_ms = cx.env.heartbeat_interval(cx.env.heartbeat_timeouts(timeouts).interval);
        self.api_register(cx, retention, key, (host, timeouts), via)?;
        Ok(CallResult::Heartbeat { interval_ms })
    }

    pub fn api_deregister(
        &mut self,
        cx: &mut Context<'_>,
        retention: &Retention,
        key: &ServiceKey,
        address: &InstanceAddr,
    ) {
        let end = self.new_registration(cx, key, &address.ip, address.port);
        if let Some((id, at)) = self.find_heartbeat_record(cx, key, address) {
            self.remove_on(cx, retention, (id, at), Evidence::Deregistered);
        }

        // Another node may have taken the client over, and its update may not have arrived yet.
        if let Some(distro) = cx.services.distro_mut() {
            distro.send_tombstone(key, &address.ip, address.port, end);
        }
        self.apply_tombstone(cx, retention, (key, &address.ip, address.port), end, true);
    }

    /// Removes this node's registration of an address if the bridge has mirrored it. The tombstone
    /// covers only that registration, so a later one on another node stays.
    pub fn api_deregister_mirror(
        &mut self,
        cx: &mut Context<'_>,
        retention: &Retention,
        key: &ServiceKey,
        address: &InstanceAddr,
    ) {
        if self.registered_host(cx, key, &address.ip, address.port).is_some_and(Host::is_mirror)
            && let Some((id, at)) = self.find_heartbeat_record(cx, key, address)
        {
            self.send_tombstone(cx, id, self.table.publisher_key(at));
            self.remove_on(cx, retention, (id, at), Evidence::Deregistered);
        }
    }

    /// Removes an instance of this node if the evidence calls for it. Returns whether it did.
    fn remove_on(
        &mut self,
        cx: &mut Context<'_>,
        retention: &Retention,
        (id, at): (ServiceId, u32),
        evidence: Evidence,
    ) -> bool {
        let latest = self.table.latest_registration(at).client_key();
        let claim = retention.claim(latest, 0, Arrival::Unlisted);
        let removal = judge(claim, evidence, &cx.env.cluster()).removal();
        removal.inspect(|removal| self.remove(cx, (id, at), *removal)).is_some()
    }

    fn remove(&mut self, cx: &mut Context<'_>, (id, at): (ServiceId, u32), removal: Removal) {
        let publisher = self.table.publisher_key(at);
        self.table.remove(at);
        cx.remove_publication(id, publisher, removal);
    }

    /// The instance at an address as it was registered on this node, without any override.
    fn registered_host<'a>(
        &self,
        cx: &'a Context<'_>,
        key: &ServiceKey,
        ip: &str,
        port: i32,
    ) -> Option<&'a Host> {
        let id = cx.services.find(key)?;
        self.host_of_record(cx, id, self.table.find(id, ip, port)?)
    }

    fn host_of_record<'a>(&self, cx: &'a Context<'_>, id: ServiceId, at: u32) -> Option<&'a Host> {
        cx.services.get_ref(id)?.publishers.get(self.table.publisher_key(at))?.hosts().first()
    }

    fn find_heartbeat_record(
        &self,
        cx: &Context<'_>,
        key: &ServiceKey,
        address: &InstanceAddr,
    ) -> Option<(ServiceId, u32)> {
        let id = cx.services.find(key)?;
        Some((id, self.table.find(id, &address.ip, address.port)?))
    }

    fn update_timeouts(&mut self, cx: &mut Context<'_>, id: ServiceId, ip: &str, port: i32) {
        let Some(at) = self.table.find(id, ip, port) else { return };
        let Some(service) = cx.services.get_ref(id) else { return };
        // A gRPC client may publish the same address with other timeouts.
        let host = self.host_of_record(cx, id, at);
        let heartbeat_times = host.map(|host| service.apply_override(host).heartbeat_times());
        if let Some(heartbeat_times) = heartbeat_times {
            let times = cx.env.heartbeat_timeouts(heartbeat_times);
            self.table.update_timeouts(at, times);
        }
    }

    /// Updates the heartbeat timeouts of instances whose override changed.
    pub fn update_overridden_timeouts(
        &mut self,
        cx: &mut Context<'_>,
        id: ServiceId,
        old: Option<&Entry>,
        new: Option<&Entry>,
    ) {
        let overrides = |entry: Option<&Entry>| -> Vec<Arc<Override>> {
            entry.map(|entry| entry.overrides.to_vec()).unwrap_or_default()
        };
        let (old, new) = (overrides(old), overrides(new));
        if old.is_empty() && new.is_empty() {
            return;
        }
        let changed = |one: &[Arc<Override>], other: &[Arc<Override>]| -> Vec<Arc<Override>> {
            let is_unchanged = |over: &&Arc<Override>| {
                let found = crate::naming::replicated::find_override(
                    other,
                    &over.ip,
                    over.port,
                    &over.cluster,
                );
                found.is_ok_and(|at| Arc::ptr_eq(&other[at], over))
            };
            one.iter().filter(|over| !is_unchanged(over)).cloned().collect()
        };
        for over in changed(&old, &new).into_iter().chain(changed(&new, &old)) {
            self.update_timeouts(cx, id, &over.ip, over.port);
        }
    }
}
