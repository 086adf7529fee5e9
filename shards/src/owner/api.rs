//! HTTP API calls on the owner core of their service.

use crate::distro::Route;
use crate::distro::registration::Registration;
use crate::key::ServiceKey;
use crate::limits::LIST_BYTES_MAX;
use crate::message::answer::{Answer, Reason, Refused};
use crate::message::call::{Needs, Page, Poller};
use crate::message::checked_call::{CheckedCall, Place};
use crate::message::event::Cause;
use crate::naming::host::{Beats, Host, Publication};
use crate::naming::services::ServiceId;
use crate::naming::view::Filter;
use crate::owner::beat::Times;
use crate::owner::poller::Followed;
use crate::owner::{OwnerState, nobody, showing};
use crate::time::Now;
use nacre_proto::code::Code;

type Outcome = Result<Answer, Refused>;

impl OwnerState {
    pub(super) fn open(&mut self, now: Now, order: CheckedCall) -> Answer {
        self.open_via(now, order, Route::DIRECT)
    }

    /// Executes a call that its client has sent to the node `via`.
    pub(super) fn open_via(&mut self, now: Now, order: CheckedCall, via: Route) -> Answer {
        let outcome = match order {
            CheckedCall::Register { service, host, beats } => {
                let registration = self.registration(now, &service, host.ip(), host.port());
                self.register(now, &service, (host, beats), registration, via)
            }
            CheckedCall::Deregister { service, address } => {
                self.open_deregister(now, &service, &address);
                Ok(Answer::Done)
            }
            CheckedCall::Edit { service, address, edit, mode } => {
                self.open_edit(&service, &address, &edit, mode)
            }
            CheckedCall::EditMany { service, places, edit, mode } => {
                self.open_edit_many(&service, &places, &edit, mode)
            }
            CheckedCall::InstanceRefs { service, wanted, ephemeral } => {
                Ok(self.open_places(&service, &wanted, ephemeral))
            }
            CheckedCall::SetHealth { service, address, healthy } => {
                self.open_health(&service, &address, healthy)
            }
            CheckedCall::Approve { service, check, approved } => {
                self.open_approve(now, &service, check, approved)
            }
            CheckedCall::Detail { service, address } => self.open_detail(&service, &address),
            CheckedCall::Beat { service, address, register } => {
                self.open_beat(now, &service, &address, register, via)
            }
            CheckedCall::List { service, filter, needs, poller } => {
                self.open_list(now, &service, filter, needs, poller)
            }
            CheckedCall::Names { namespace, group, page_no, page_size } => {
                self.open_names(&namespace, &group, Page { page_no, page_size })
            }
            CheckedCall::Search { namespace, name, case, page_no, page_size } => {
                let page = Page { page_no, page_size };
                let (count, services) =
                    self.directory.search(&namespace, &name.service, &name.group, case, page);
                Ok(Answer::Found { count, services })
            }
            CheckedCall::Alike { namespace, name } => {
                let services = self.directory.alike(&namespace, &name.group, &name.service);
                Ok(Answer::Found { count: services.len(), services })
            }
            CheckedCall::Create { service, settings, persistent } => {
                self.open_create(&service, &settings, persistent)
            }
            CheckedCall::Delete { service } => self.open_delete(now, &service),
            CheckedCall::Service { service, with_instances } => {
                self.open_service(&service, with_instances)
            }
        };
        outcome.unwrap_or_else(Answer::Refused)
    }

    pub(super) fn times(&self, beats: Beats) -> Times {
        let expired_ms = self.rules.client_expired_ms;
        let times = Times::of(beats, expired_ms);
        if self.rules.expire_instance { times } else { times.kept(expired_ms) }
    }

    fn register(
        &mut self,
        now: Now,
        key: &ServiceKey,
        (host, beats): (Host, Beats),
        registration: Registration,
        via: Route,
    ) -> Outcome {
        let (lived_ms, times) = (self.run_time_ms(now), self.times(beats));
        let publication = Box::new(Publication::One(host));
        let host = &publication.hosts()[0];
        let known = self.services.find(key);
        let known = known.and_then(|id| self.heartbeats.find(id, host.ip(), host.port()));
        self.admit(key, known.map(|at| self.heartbeats.publisher(at)), &publication)?;
        let (id, service) = self.services.get_or_create(key, now.unix_ms);
        if !service.takes_clients(now.tick_ms) {
            let text = format!(
                "Current service {} is persistent service, can't register ephemeral instance.",
                key.grouped()
            );
            return Err(Refused::invalid(text));
        }
        let healthy = host.healthy();
        let (wheel, address) = (&mut self.wheel, (id, host.ip(), host.port()));
        let at = match known {
            Some(at) => {
                self.heartbeats.renew(at, registration, healthy, times, lived_ms, wheel);
                let before = service.publishers.get(self.heartbeats.publisher(at));
                // A repetition costs the other nodes nothing.
                if before.map(Publication::hosts) != Some(publication.hosts()) {
                    self.rename(id, at);
                }
                at
            }
            None => {
                let table = &mut self.heartbeats;
                let new = table.insert(address, registration, healthy, times, lived_ms, wheel);
                let Some(at) = new else {
                    self.services.remove_idle(id);
                    return Err(Refused::busy("Too many instances that use heartbeats."));
                };
                at
            }
        };
        self.heartbeats.add_route(at, via);
        let publisher = self.heartbeats.publisher(at);
        let (ip, port) = (host.ip().to_owned(), host.port());
        match self.put(now, key, publisher, publication) {
            Ok(id) => {
                self.replace_earlier(now, id, publisher);
                self.update_beat_times(id, &ip, port);
                self.publish_route(id, at);
                Ok(Answer::Done)
            }
            Err(text) => {
                self.heartbeats.remove(at);
                Err(Refused::invalid(text))
            }
        }
    }

    fn open_deregister(&mut self, now: Now, key: &ServiceKey, address: &Place) {
        let end = self.registration(now, key, &address.ip, address.port);
        if let Some((id, at)) = self.beating_at(key, address) {
            let publisher = self.heartbeats.publisher(at);
            self.heartbeats.remove(at);
            self.take(now, id, publisher, Cause::Request);
        }
        // Another node may have taken the client over, and not be heard yet.
        if let Some(distro) = &mut self.distro {
            distro.tell_end(key, &address.ip, address.port, end);
            self.end(now, key, (&address.ip, address.port), end);
        }
    }

    fn beating_at(&self, key: &ServiceKey, address: &Place) -> Option<(ServiceId, u32)> {
        let id = self.services.find(key)?;
        Some((id, self.heartbeats.find(id, &address.ip, address.port)?))
    }

    fn open_beat(
        &mut self,
        now: Now,
        key: &ServiceKey,
        address: &Place,
        register: Option<(Host, Beats)>,
        via: Route,
    ) -> Outcome {
        if let Some((id, at)) = self.beating_at(key, address) {
            let lived_ms = self.run_time_ms(now);
            if self.heartbeats.add_route(at, via) {
                self.publish_route(id, at);
            }
            if self.heartbeats.beat(at, lived_ms, &mut self.wheel) {
                let publisher = self.heartbeats.publisher(at);
                self.set_healthy(now, id, publisher, true);
            }
            let interval_ms = self.log.beat_interval(self.heartbeats.interval_ms(at));
            return Ok(Answer::Beaten { interval_ms });
        }
        // Old clients repeat what they had registered first, whatever came later. So any other
        // registration counts more.
        let repeated = register.map(|(host, beats)| {
            (host, beats, self.first_registration(key, &address.ip, address.port))
        });
        let mut taken_over = self.beating_elsewhere(now, key, address);
        if let Some((host, ..)) = &mut taken_over {
            // The other node may have missed beats that went to this one.
            host.set_healthy(true);
        }
        let Some((host, beats, registration)) = taken_over.or(repeated) else {
            return Ok(Answer::UnknownInstance);
        };
        let interval_ms = self.log.beat_interval(self.times(beats).interval);
        self.register(now, key, (host, beats), registration, via)?;
        Ok(Answer::Beaten { interval_ms })
    }

    fn open_detail(&mut self, key: &ServiceKey, address: &Place) -> Outcome {
        let nothing =
            || Refused::new(Reason::NotFound, Code::ResourceNotFound, "no matched ip found!");
        let id = self.services.find(key).ok_or_else(|| {
            let text = format!(
                "no ips found for cluster {} in service {}",
                address.cluster,
                key.grouped()
            );
            Refused::new(Reason::NotFound, Code::ResourceNotFound, text)
        })?;
        let service = self.services.get(id).expect("indexed services exist");
        let host = service
            .hosts()
            .find(|host| {
                host.is_at(&address.ip, address.port) && *host.cluster() == *address.cluster
            })
            .ok_or_else(nothing)?;
        let host = Box::new(host.into_owned());
        Ok(Answer::Instance { service: key.clone(), host })
    }

    fn open_list(
        &mut self,
        now: Now,
        key: &ServiceKey,
        filter: Filter,
        needs: Needs,
        poller: Option<Poller>,
    ) -> Outcome {
        if let Some(poller) = poller {
            self.follow(now, key, &filter, poller);
        }
        let mut is_set = false;
        let view = match self.services.find(key) {
            Some(id) => {
                let service = self.services.get(id).expect("indexed services exist");
                let name = filter.clusters.as_deref().unwrap_or_default();
                is_set = needs == Needs::Cluster
                    && service.entry().is_some_and(|entry| entry.cluster(name).is_some());
                service.view(showing(&self.rules, &self.hasher))
            }
            None => {
                let revision = self.services.absent_revision(now.unix_ms);
                nobody(key, revision, showing(&self.rules, &self.hasher))
            }
        };
        let is_known = match needs {
            Needs::Nothing => true,
            Needs::Service => {
                self.is_there(key) && (view.is_empty() || view.knows_clusters(&filter))
            }
            Needs::Cluster => self.is_there(key) && (is_set || view.knows_clusters(&filter)),
        };
        if !is_known {
            let text = format!(
                "service or cluster not found, namespace: {}, serviceName: {}, cluster: {}",
                key.namespace(),
                key.grouped(),
                filter.clusters.as_deref().unwrap_or_default()
            );
            return Err(Refused::new(Reason::NotFound, Code::ResultServerError, text));
        }
        Ok(Answer::Instances { view, filter: Box::new(filter) })
    }

    /// Subscribes a polling client. The service may have no publisher yet: the first one is a
    /// change.
    fn follow(&mut self, now: Now, key: &ServiceKey, filter: &Filter, poller: Poller) {
        // The client polls anyway.
        if self.log.tables.budget().admit_watches(0, 1).is_err() {
            return;
        }
        let lived_ms = self.run_time_ms(now);
        let (id, service) = self.services.get_or_create(key, now.unix_ms);
        match self.pollers.follow(id, poller, filter, lived_ms, &mut self.wheel) {
            Followed::New(at) => service.pollers.get_or_insert_default().0.push(at),
            Followed::Known => {}
            Followed::Full => self.services.remove_idle(id),
        }
    }

    fn open_names(&self, namespace: &str, group: &str, page: Page) -> Outcome {
        let (count, names) = self.directory.page(namespace, group, page);
        let (mut services, mut bytes) = (Vec::new(), 0);
        for name in names {
            // As JSON: quotes and a comma.
            bytes += name.service().len() + 3;
            if bytes > LIST_BYTES_MAX {
                let text =
                    format!("The page exceeds {LIST_BYTES_MAX} bytes, use a smaller pageSize.");
                return Err(Refused::invalid(text));
            }
            services.push(name.clone());
        }
        Ok(Answer::Found { count, services })
    }
}

#[cfg(test)]
mod tests;
