//! HTTP API calls on the owner core of their service.

use crate::distro::Route;
use crate::key::ServiceKey;
use crate::limits::LIST_BYTES_MAX;
use crate::message::answer::{Answer, Reason, Refused};
use crate::message::call::{Needs, Page};
use crate::message::checked_call::{CheckedCall, Place};
use crate::naming::view::Filter;
use crate::owner::context::Context;
use crate::owner::directory::Directory;
use crate::owner::requests::nobody;
use crate::owner::table::ServiceTable;
use crate::owner::{OwnerState, edit, settings};
use crate::time::Now;
use nacre_proto::code::Code;

type Outcome = Result<Answer, Refused>;

impl OwnerState {
    pub(super) fn open(&mut self, now: Now, order: CheckedCall) -> Answer {
        self.open_via(now, order, Route::DIRECT)
    }

    /// Executes a call that its client has sent to the node `via`.
    pub(super) fn open_via(&mut self, now: Now, order: CheckedCall, via: Route) -> Answer {
        let cx = &mut context!(self, now);
        let (heartbeats, retention) = (&mut self.heartbeats, &mut self.retention);
        let outcome = match order {
            CheckedCall::Register { service, host, beats } => {
                let registration = heartbeats.registration(cx, &service, host.ip(), host.port());
                heartbeats.register(cx, retention, &service, (host, beats), registration, via)
            }
            CheckedCall::Deregister { service, address } => {
                heartbeats.open_deregister(cx, &service, &address);
                Ok(Answer::Done)
            }
            CheckedCall::Edit { service, address, edit, mode } => {
                edit::open_edit(cx.services, &service, &address, &edit, mode)
            }
            CheckedCall::EditMany { service, places, edit, mode } => {
                edit::open_edit_many(cx.services, &service, &places, &edit, mode)
            }
            CheckedCall::InstanceRefs { service, wanted, ephemeral } => {
                Ok(edit::open_places(cx.services, &service, &wanted, ephemeral))
            }
            CheckedCall::SetHealth { service, address, healthy } => {
                edit::open_health(cx.services, &service, &address, healthy)
            }
            CheckedCall::Approve { service, check, approved } => {
                settings::open_approve(cx, &mut self.log, &service, check, approved)
            }
            CheckedCall::Detail { service, address } => {
                open_detail(cx.services, &service, &address)
            }
            CheckedCall::Beat { service, address, register } => {
                heartbeats.open_beat(cx, retention, &service, &address, register, via)
            }
            CheckedCall::List { service, filter, needs, poller } => {
                if let Some(poller) = poller {
                    self.pollers.subscribe(cx, &service, &filter, poller);
                }
                open_list(cx, &service, filter, needs)
            }
            CheckedCall::Names { namespace, group, page_no, page_size } => {
                open_names(&self.directory, &namespace, &group, Page { page_no, page_size })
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
                settings::open_create(cx.services, &service, &settings, persistent)
            }
            CheckedCall::Delete { service } => settings::open_delete(cx.services, now, &service),
            CheckedCall::Service { service, with_instances } => {
                settings::open_service(cx.services, &service, with_instances)
            }
        };
        outcome.unwrap_or_else(Answer::Refused)
    }
}

fn open_detail(services: &ServiceTable, key: &ServiceKey, address: &Place) -> Outcome {
    let nothing = || Refused::new(Reason::NotFound, Code::ResourceNotFound, "no matched ip found!");
    let id = services.find(key).ok_or_else(|| {
        let text =
            format!("no ips found for cluster {} in service {}", address.cluster, key.grouped());
        Refused::new(Reason::NotFound, Code::ResourceNotFound, text)
    })?;
    let service = services.look(id).expect("indexed services exist");
    let host = service
        .hosts()
        .find(|host| host.is_at(&address.ip, address.port) && *host.cluster() == *address.cluster)
        .ok_or_else(nothing)?;
    let host = Box::new(host.into_owned());
    Ok(Answer::Instance { service: key.clone(), host })
}

fn open_list(cx: &mut Context<'_>, key: &ServiceKey, filter: Filter, needs: Needs) -> Outcome {
    let mut is_set = false;
    let view = match cx.services.find(key) {
        Some(id) => {
            let service = cx.services.get(id).expect("indexed services exist");
            let name = filter.clusters.as_deref().unwrap_or_default();
            is_set = needs == Needs::Cluster
                && service.entry().is_some_and(|entry| entry.cluster(name).is_some());
            service.view(cx.env.showing())
        }
        None => {
            let revision = cx.services.absent_revision(cx.now.unix_ms);
            nobody(key, revision, cx.env.showing())
        }
    };
    let is_known = match needs {
        Needs::Nothing => true,
        Needs::Service => {
            cx.services.is_there(key) && (view.is_empty() || view.knows_clusters(&filter))
        }
        Needs::Cluster => cx.services.is_there(key) && (is_set || view.knows_clusters(&filter)),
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

fn open_names(directory: &Directory, namespace: &str, group: &str, page: Page) -> Outcome {
    let (count, names) = directory.page(namespace, group, page);
    let (mut services, mut bytes) = (Vec::new(), 0);
    for name in names {
        // As JSON: quotes and a comma.
        bytes += name.service().len() + 3;
        if bytes > LIST_BYTES_MAX {
            let text = format!("The page exceeds {LIST_BYTES_MAX} bytes, use a smaller pageSize.");
            return Err(Refused::invalid(text));
        }
        services.push(name.clone());
    }
    Ok(Answer::Found { count, services })
}

#[cfg(test)]
mod tests;
