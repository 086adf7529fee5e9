//! Clients of this owner core that have no connection: they send heartbeats, poll lists, and get
//! changes by datagram.

use crate::auth::resource::of_service;
use crate::auth::{Action, Subject};
use crate::config::table::Tables;
use crate::key::ClientKey;
use crate::limits::{
    DATAGRAM_LIST_BYTES_MAX, DATAGRAMS_PER_TURN_MAX, LOOKS_PER_TURN_MAX, MEMBER_SILENCE_MS,
};
use crate::message::effect::Effect;
use crate::message::event::Cause;
use crate::naming::host::Publication;
use crate::naming::services::{Service, ServiceId};
use crate::naming::version::Flags;
use crate::owner::beat::{MissedHeartbeats, Verdict};
use crate::owner::poller::Ready;
use crate::owner::{OwnerState, showing};
use crate::time::Now;
use crate::wheel::Timer;
use bytes::Bytes;
use std::net::SocketAddr;

impl OwnerState {
    /// Running time of the process, ms: the time since the start without stalls.
    pub(super) fn run_time_ms(&self, now: Now) -> u64 {
        now.tick_ms.saturating_sub(self.stalled_ms)
    }

    /// The process did not run for `gap_ms`. For that time, the node was isolated.
    pub fn stalled(&mut self, now: Now, gap_ms: u64) {
        self.stalled_ms += gap_ms;
        if self.distro.is_none() {
            return;
        }
        self.log.restart_cleanup(now);
        if gap_ms <= MEMBER_SILENCE_MS || !self.log.is_health_check_enabled() {
            return;
        }
        for at in 0..self.heartbeats.end() {
            if let Some(client) = self.heartbeats.expired_elsewhere(at, gap_ms - MEMBER_SILENCE_MS)
            {
                self.disown(now, at, client);
            }
        }
    }

    /// When [`Self::handle_timers`] or [`Self::check`] has something to do, in `tick_ms`.
    pub fn next_judged(&self) -> Option<u64> {
        if self.stopping {
            return None;
        }
        let next = self.wheel.next_ms().map(|lived_ms| lived_ms + self.stalled_ms);
        [next, self.next_check()].into_iter().flatten().min()
    }

    /// The node is stopping: clients cannot send heartbeats any more, and nothing is pushed.
    pub fn stop(&mut self) {
        self.stopping = true;
        self.checks.stop();
    }

    /// Whether [`Self::handle_timers`] left timers that are due.
    pub fn is_late(&self, now: Now) -> bool {
        !self.stopping && self.wheel.is_due(self.run_time_ms(now))
    }

    /// Handles timers that are due, a bounded number at a time. True if something changed.
    pub fn handle_timers(&mut self, now: Now) -> bool {
        if self.stopping {
            return false;
        }
        let lived_ms = self.run_time_ms(now);
        let (mut changed, judges) = (false, self.log.is_health_check_enabled());
        for _ in 0..LOOKS_PER_TURN_MAX {
            let Some((timer, tick)) = self.wheel.next_due(lived_ms) else { break };
            match timer {
                Timer::Check(at) => {
                    self.with_checks(now, |checks, means| checks.look(at, tick, means));
                }
                Timer::Heartbeat(at) if !judges || self.retains_silent(at, lived_ms) => {
                    if let Some(overdue) = self.heartbeats.overdue(at, tick, lived_ms) {
                        changed |= judges && self.is_isolated() && self.disown(now, at, overdue);
                    }
                    self.heartbeats.look_later(at, tick, lived_ms, &mut self.wheel);
                }
                Timer::Heartbeat(at) => {
                    let silent = self.heartbeats.due(at, tick, lived_ms, &mut self.wheel);
                    changed |= silent.is_some();
                    if let Some(silent) = silent {
                        self.missed_beats(now, silent);
                    }
                }
                Timer::Poller(at) => {
                    changed = true;
                    if let Some(service) = self.pollers.due(at, tick, lived_ms, &mut self.wheel) {
                        self.forget_poller(service, at);
                    }
                }
                _ => debug_assert!(false, "a timer of the home side"),
            }
        }
        changed
    }

    fn missed_beats(&mut self, now: Now, silent: MissedHeartbeats) {
        let MissedHeartbeats { service: id, publisher, verdict } = silent;
        match verdict {
            Verdict::Gone => {
                self.expired += 1;
                self.tell_end(id, publisher);
                self.take(now, id, publisher, Cause::Heartbeat);
            }
            Verdict::Unhealthy => {
                self.silent += 1;
                self.set_healthy(now, id, publisher, false);
            }
        }
    }

    /// Sets the health of what a client publishes.
    pub(super) fn set_healthy(
        &mut self,
        now: Now,
        id: ServiceId,
        publisher: ClientKey,
        healthy: bool,
    ) {
        self.change_publication(now, (id, publisher), Cause::Heartbeat, |publication| {
            publication.set_healthy(healthy)
        });
    }

    /// Changes what a client publishes. `change` returns whether it did.
    pub(super) fn change_publication(
        &mut self,
        now: Now,
        (id, publisher): (ServiceId, ClientKey),
        cause: Cause,
        change: impl FnOnce(&mut Publication) -> bool,
    ) {
        let Some(service) = self.services.get(id) else { return };
        let earlier = self.events.earlier(service, publisher);
        let publication = service.publishers.get_mut(publisher);
        if publication.is_some_and(change) {
            if let Some(distro) = &mut self.distro {
                let before = service.publishers.versioned(publisher).map_or(0, |of| of.0);
                let version = Flags::from_version(before).to_version(distro.next_version());
                service.publishers.set_version(publisher, version);
                distro.changed(&service.key, publisher, before, version);
            }
            self.unsaved.record(&service.key, publisher);
            self.changes.change(now, id, service);
            if let Some(earlier) = earlier {
                self.events.record_publication(now, (service, publisher), &earlier, cause);
            }
        }
    }

    /// A datagram was acknowledged.
    pub fn acknowledged(&mut self, now: Now, from: SocketAddr, number: u64) {
        let lived_ms = self.run_time_ms(now);
        self.pollers.acknowledged(from, number, lived_ms, &mut self.wheel);
    }

    fn forget_poller(&mut self, id: ServiceId, at: u32) {
        let Some(service) = self.services.get(id) else { return };
        if let Some(pollers) = &mut service.pollers {
            pollers.0.retain(|other| *other != at);
            if pollers.0.is_empty() {
                service.pollers = None;
            }
        }
        self.services.remove_idle(id);
    }

    /// Whether polling clients must be notified.
    pub(super) fn pollers_pending(&self) -> bool {
        let waits = self.pollers.pending() || !self.changes.polled.is_empty();
        waits && !self.stopping && self.log.is_push_enabled()
    }

    /// Sends datagrams to polling clients, a bounded number at a time. True if a large list has to
    /// wait before it is built again.
    pub(super) fn drain_pollers(&mut self, now: Now, out: &mut Vec<Effect>) -> bool {
        if self.stopping || !self.log.is_push_enabled() {
            return false;
        }
        let lived_ms = self.run_time_ms(now);
        while let Some(id) = self.changes.polled.pop_front() {
            let Some(service) = self.services.get(id) else { continue };
            service.pollers_queued = false;
            for at in service.pollers.iter().flat_map(|pollers| pollers.0.iter()) {
                self.pollers.want(*at, lived_ms, &mut self.wheel);
            }
        }
        let tables = &self.log.tables;
        // Subscriptions to one service follow each other, most of them with the same filter.
        let mut last: Option<(ServiceId, Box<str>, u64, Bytes)> = None;
        for _ in 0..DATAGRAMS_PER_TURN_MAX {
            let Some(ready) = self.pollers.next_ready() else { return false };
            let Ready { at, service: id, to, filter, user } = ready;
            if self.services.get(id).is_none_or(|service| !may_read(tables, user, service)) {
                continue;
            }
            let clusters = filter.clusters.as_deref().unwrap_or("");
            let same = last.as_ref().filter(|last| last.0 == id && *last.1 == *clusters);
            let (number, list) = match same {
                Some((.., number, list)) => (*number, list.clone()),
                None => {
                    let showing = showing(&self.rules, &self.hasher);
                    let Some(service) = self.services.get(id) else { continue };
                    let Some(view) = service.view_to_push(now.tick_ms, showing) else {
                        self.pollers.put_back(at);
                        return true;
                    };
                    let list = view.grouped_body(filter);
                    let clusters = clusters.into();
                    let number = self.pollers.number(now.unix_ms);
                    last = Some((id, clusters, number, list.clone()));
                    (number, list)
                }
            };
            if list.len() > DATAGRAM_LIST_BYTES_MAX {
                continue;
            }
            self.pollers.sent(at, number, lived_ms, &mut self.wheel);
            out.push(Effect::Datagram { to, number, list });
        }
        false
    }
}

/// Whether a polling client may read a service. Checked for each datagram, since rights can change
/// between two polls.
fn may_read(tables: &Tables, user: Option<&Subject>, service: &Service) -> bool {
    let Some(user) = user else { return true };
    tables.identities().now().decide(user, Action::Read, &of_service(&service.key)).is_ok()
}
