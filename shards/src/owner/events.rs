//! Records an owner core's instance and config events, by diffing state before and after a change.

use crate::config::table::Tables;
use crate::durable::state::{Author, ConfigChange, Removal};
use crate::key::{ClientKey, Core, Home};
use crate::message::CoreReply;
use crate::message::effect::Effect;
use crate::message::event::{Cause, Event, EventPage, Kind, Subject};
use crate::message::inspection::{Inspection, InspectionReply};
use crate::message::result::{CallError, CallResult};
use crate::message::waiter::Waiter;
use crate::naming::host::{Host, Publication};
use crate::naming::replicated::Checker;
use crate::naming::services::Service;
use crate::owner::journal::Journal;
use crate::time::Now;
use ahash::RandomState;
use std::borrow::Cow;
use std::collections::HashMap;

fn published_hosts(service: &Service, publisher: ClientKey) -> Vec<Host> {
    let hosts = service.publishers.get(publisher).into_iter().flat_map(Publication::visible_hosts);
    hosts.map(|host| service.apply_override(host).into_owned()).collect()
}

fn all_hosts(service: &Service) -> Vec<Host> {
    service.hosts().map(|host| host.into_owned()).collect()
}

fn instance_key(host: &Host) -> (&str, i32, &str) {
    (host.ip(), host.port(), host.cluster())
}

fn diff_hosts(old: &[Host], new: &[Host], hasher: &RandomState) -> Vec<(Kind, Host)> {
    let mut remaining = HashMap::with_capacity_and_hasher(old.len(), hasher.clone());
    remaining.extend(old.iter().map(|host| (instance_key(host), host)));
    let mut all = Vec::new();
    for host in new {
        let kind = match remaining.remove(&instance_key(host)) {
            None => Kind::Registered,
            Some(before) if before == host => continue,
            Some(before) => change_kind(before, host),
        };
        all.push((kind, host.clone()));
    }
    let removed = old.iter().filter(|host| remaining.contains_key(&instance_key(host)));
    all.extend(removed.map(|host| (Kind::Removed, host.clone())));
    all
}

fn change_kind(before: &Host, after: &Host) -> Kind {
    let mut adjusted = before.clone();
    adjusted.set_healthy(after.healthy());
    if adjusted == *after { Kind::HealthChanged } else { Kind::Updated }
}

#[derive(Debug)]
pub struct EventRecorder {
    core: Core,
    hasher: RandomState,
    /// The journal; `None` while there is no reader.
    journal: Option<Box<Journal>>,
    pub readers_rejected: u64,
    /// The number of journal reads whose position had already been overwritten.
    pub readers_behind: u64,
}

impl EventRecorder {
    pub fn new(core: Core, hasher: RandomState) -> Self {
        Self { core, hasher, journal: None, readers_rejected: 0, readers_behind: 0 }
    }

    /// Copies a client's instances before a change. `None` while the event journal has no reader.
    pub fn copy_hosts(&self, service: &Service, publisher: ClientKey) -> Option<Vec<Host>> {
        self.journal.as_ref().map(|_| published_hosts(service, publisher))
    }

    /// Copies a service's instances before a replicated change, if the event journal has a reader.
    pub fn snapshot_service(&self, service: &Service) -> Option<Vec<Host>> {
        self.journal.as_ref().map(|_| all_hosts(service))
    }

    pub fn has_due_replies(&self) -> bool {
        self.journal.as_ref().is_some_and(|journal| journal.may_have_replies())
    }

    pub fn event_count(&self) -> usize {
        self.journal.as_ref().map_or(0, |journal| journal.event_count())
    }

    pub fn drop_unused_journal(&mut self, now_ms: u64) {
        self.journal.take_if(|journal| !journal.tick_and_check_in_use(now_ms));
    }

    pub(super) fn record_publication_change(
        &mut self,
        now: Now,
        (service, publisher): (&Service, ClientKey),
        earlier: &[Host],
        cause: Cause,
    ) {
        for (kind, host) in diff_hosts(earlier, &published_hosts(service, publisher), &self.hasher)
        {
            // Another publisher, such as the client's new connection, may have the same instance.
            let kind = match (kind, find_in_other_publication(service, publisher, &host)) {
                (Kind::Removed, Some(_)) => continue,
                (Kind::Registered, Some(other)) if *other == host => continue,
                (Kind::Registered, Some(other)) => change_kind(&other, &host),
                (kind, _) => kind,
            };
            let subject = Subject::Instance { service: service.key.clone(), host, cause };
            if let Some(journal) = &mut self.journal {
                journal.append(Event { unix_ms: now.unix_ms, kind, subject });
            }
        }
    }

    pub(super) fn record_replicated(&mut self, now: Now, service: &Service, earlier: &[Host]) {
        let is_checked = |host: &Host| {
            let entry = service.replicated_entry();
            entry.is_none_or(|entry| entry.host_checker(host).0 != Checker::None)
        };
        for (kind, host) in diff_hosts(earlier, &all_hosts(service), &self.hasher) {
            let cause = match kind {
                Kind::HealthChanged if is_checked(&host) => Cause::HealthCheck,
                _ => Cause::Request,
            };
            let subject = Subject::Instance { service: service.key.clone(), host, cause };
            if let Some(journal) = &mut self.journal {
                journal.append(Event { unix_ms: now.unix_ms, kind, subject });
            }
        }
    }

    /// On the Raft core: records which configs have changed. The tables already show the new state.
    pub(crate) fn record_config_changes(
        &mut self,
        now: Now,
        tables: &Tables,
        changes: &[ConfigChange],
        removals: &[Removal],
    ) {
        let Some(journal) = &mut self.journal else { return };
        let mut write = |kind, subject| {
            journal.append(Event { unix_ms: now.unix_ms, kind, subject });
        };
        for Removal { key, gray, author, .. } in removals.iter().cloned() {
            write(Kind::ConfigRemoved, Subject::Config { key, gray, md5: None, author });
        }
        for change in changes.iter().filter(|change| change.notifies) {
            let key = &change.key;
            let last = removals.iter().filter(|removal| removal.key == *key);
            let removed_ms = last.map(|removal| removal.at_ms).max();
            let entry = tables.get(key.name());
            let Some(entry) = entry else {
                if removed_ms.is_none() {
                    // No removal record: another server removed the config from a shared database.
                    let (key, gray, author) = (key.clone(), "".into(), Author::default());
                    let subject = Subject::Config { key, gray, md5: None, author };
                    write(Kind::ConfigRemoved, subject);
                }
                continue;
            };
            let formal = entry.formal.iter().map(|variant| ("", variant));
            let all = entry.grays.iter().map(|gray| (&*gray.name, &gray.variant)).chain(formal);
            let Some((gray, newest)) = all.max_by_key(|(_, variant)| variant.modified_ms) else {
                continue;
            };
            // Skip the event if only a formal or gray version was removed; that was recorded above.
            if removed_ms.is_some_and(|at_ms| newest.modified_ms < at_ms) {
                continue;
            }
            let details = newest.details();
            let author = Author { user: details.source_user.into(), ip: details.source_ip.into() };
            let (key, gray, md5) = (key.clone(), gray.into(), Some(newest.md5));
            write(Kind::ConfigChanged, Subject::Config { key, gray, md5, author });
        }
    }

    /// Handles a read of the journal, creating it if needed. `None` if the reply is sent later.
    pub(crate) fn on_read(
        &mut self,
        now: Now,
        (from, waiter): (Core, Waiter),
        inspection: Inspection,
    ) -> Option<CoreReply> {
        let Inspection::Events(read) = inspection else {
            if let Some(journal) = &mut self.journal {
                journal.cancel_read(waiter);
            }
            return Some(CoreReply::Confirmed);
        };
        let journal = self.journal.get_or_insert_with(|| {
            let id = self.hasher.hash_one((now.unix_ms, now.tick_ms, self.core));
            Box::new(Journal::new(id))
        });
        match journal.read(now.tick_ms, (from, waiter), read) {
            Ok(page) => {
                let page = page?;
                self.readers_behind += u64::from(page.is_lost);
                Some(page_reply(waiter, page))
            }
            Err(_) => {
                self.readers_rejected += 1;
                let busy = CallError::busy("Too many event streams, please try again later.");
                Some(CoreReply::ApiReply { waiter, result: CallResult::Rejected(busy) })
            }
        }
    }

    pub(super) fn send_due_replies(&mut self, now: Now, out: &mut Vec<Effect>) {
        let Some(journal) = self.journal.as_mut().filter(|journal| journal.may_have_replies())
        else {
            return;
        };
        for (from, waiter, page) in journal.take_replies(now.tick_ms) {
            self.readers_behind += u64::from(page.is_lost);
            out.push(Effect::CoreReply { to: Home(from), core_reply: page_reply(waiter, page) });
        }
    }
}

fn page_reply(waiter: Waiter, page: EventPage) -> CoreReply {
    let result = CallResult::InspectionReply(Box::new(InspectionReply::Events(page)));
    CoreReply::ApiReply { waiter, result }
}

/// Finds the same instance in another client's publication.
fn find_in_other_publication<'a>(
    service: &'a Service,
    publisher: ClientKey,
    host: &Host,
) -> Option<Cow<'a, Host>> {
    let listings = service.publishers.at_address(host.ip(), host.port());
    let others = listings.filter(|it| it.client != publisher);
    let mut hosts = others.flat_map(|it| it.publication.visible_hosts());
    hosts
        .find(|other| instance_key(other) == instance_key(host))
        .map(|other| service.apply_override(other))
}

#[cfg(test)]
mod tests;
