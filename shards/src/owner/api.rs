//! Executes HTTP API calls for a service on the core that owns the service.

use crate::auth::private::HiddenItems;
use crate::config::sharing::Sharing;
use crate::config::sharing::pattern;
use crate::config::sharing::record::Kind;
use crate::distro::Route;
use crate::key::ServiceKey;
use crate::message::call::{CaseSensitivity, ExistenceCheck, Page, RawName};
use crate::message::checked_call::{CheckedCall, InstanceAddr};
use crate::message::result::{CallError, CallResult, ErrorKind};
use crate::naming::labels::{MATCHES_MAX, has_same_label};
use crate::naming::view::Filter;
use crate::owner::context::Context;
use crate::owner::directory::Directory;
use crate::owner::directory::pages::PageQuery;
use crate::owner::requests::empty_view;
use crate::owner::table::ServiceTable;
use crate::owner::{OwnerState, edit, settings};
use crate::response::naming::UNLOADED_MIRROR;
use crate::time::Now;
use nacre_proto::code::Code;

type ApiResult = Result<CallResult, CallError>;

impl OwnerState {
    pub(crate) fn update_linked_names(&mut self) {
        self.directory.set_sharing(self.services.sharing());
    }

    pub(super) fn execute(&mut self, now: Now, call: CheckedCall) -> CallResult {
        self.execute_via(now, call, Route::DIRECT)
    }

    pub(super) fn execute_via(&mut self, now: Now, call: CheckedCall, via: Route) -> CallResult {
        if let Some(Err(text)) =
            written_service(&call).map(|it| self.services.check_not_mirrored(it))
        {
            return CallResult::Rejected(CallError::new(
                ErrorKind::Forbidden,
                Code::AccessDenied,
                text,
            ));
        }
        self.execute_permitted(now, call, via)
    }

    fn execute_permitted(&mut self, now: Now, call: CheckedCall, via: Route) -> CallResult {
        let cx = &mut context!(self, now);
        let (heartbeats, retention) = (&mut self.heartbeats, &mut self.retention);
        let outcome = match call {
            CheckedCall::Register { service, host, timeouts } => {
                heartbeats.api_register(cx, retention, &service, (host, timeouts), via)
            }
            CheckedCall::Deregister { service, address } => {
                heartbeats.api_deregister(cx, &self.retention, &service, &address);
                Ok(CallResult::Done)
            }
            CheckedCall::DeregisterMirror { service, address } => {
                heartbeats.api_deregister_mirror(cx, &self.retention, &service, &address);
                Ok(CallResult::Done)
            }
            CheckedCall::Edit { service, address, edit, mode } => {
                edit::build_instance_edit(cx.services, &service, &address, &edit, mode)
            }
            CheckedCall::EditMany { service, instances, edit, mode } => {
                edit::build_batch_edit(cx.services, &service, &instances, &edit, mode)
            }
            CheckedCall::InstanceRefs { service, addresses, ephemeral } => {
                Ok(edit::find_instance_refs(cx.services, &service, &addresses, ephemeral))
            }
            CheckedCall::SetHealth { service, address, healthy } => {
                edit::build_health_edit(cx.services, &service, &address, healthy)
            }
            CheckedCall::ProposeIf { service, check, approved } => {
                settings::check_precondition(cx, &mut self.log, &service, check, approved)
            }
            CheckedCall::GetInstance { service, address } => {
                get_instance(cx.services, &service, &address)
            }
            CheckedCall::Heartbeat { service, address, register } => {
                heartbeats.api_heartbeat(cx, retention, &service, &address, register, via)
            }
            CheckedCall::List { service, filter, needs, poller } => {
                if let Some(poller) = poller {
                    self.pollers.subscribe(cx, &service, &filter, poller);
                }
                api_list_instances(cx, &service, filter, needs)
            }
            CheckedCall::Names { namespace, group, page_no, page_size, hidden } => {
                let page = Page { page_no, page_size };
                Ok(list_names(&mut self.directory, cx, &namespace, &group, page, hidden.as_ref()))
            }
            CheckedCall::Sources { service } => {
                Ok(CallResult::Sources(Box::new(cx.services.preview_sources(now, &service))))
            }
            CheckedCall::Search { namespace, name, case, page_no, page_size } => {
                let page = Page { page_no, page_size };
                Ok(search_services(&mut self.directory, &namespace, &name, case, page))
            }
            CheckedCall::FindByLabels { namespace, name } => {
                Ok(api_find_by_labels(&self.directory, cx.services.sharing(), &namespace, &name))
            }
            CheckedCall::Create { service, settings, persistent } => {
                settings::api_create(cx.services, &service, &settings, persistent)
            }
            CheckedCall::KeepPersistent { service } => {
                Ok(settings::keep_persistent(cx.services, &service))
            }
            CheckedCall::Delete { service } => settings::api_delete(cx.services, now, &service),
            CheckedCall::Service { service, with_instances } => {
                settings::api_get_service(cx.services, &service, with_instances)
            }
        };
        outcome.unwrap_or_else(CallResult::Rejected)
    }
}

fn list_names(
    directory: &mut Directory,
    cx: &Context<'_>,
    namespace: &str,
    group: &str,
    page: Page,
    hidden: Option<&HiddenItems>,
) -> CallResult {
    let query = PageQuery { namespace, group, page, hidden, sharing: cx.services.sharing() };
    let list_cache = cx.env.tables.budget().list_cache();
    CallResult::Names(directory.name_page(cx.now.tick_ms, query, list_cache))
}

fn search_services(
    directory: &mut Directory,
    namespace: &str,
    name: &RawName,
    case: CaseSensitivity,
    page: Page,
) -> CallResult {
    let (count, services) = directory.search(namespace, &name.service, &name.group, case, page);
    CallResult::Services { count, services }
}

/// The service that a call would change; `None` for a read.
fn written_service(call: &CheckedCall) -> Option<&ServiceKey> {
    match call {
        CheckedCall::Register { service, .. }
        | CheckedCall::Deregister { service, .. }
        | CheckedCall::DeregisterMirror { service, .. }
        | CheckedCall::Edit { service, .. }
        | CheckedCall::EditMany { service, .. }
        | CheckedCall::SetHealth { service, .. }
        | CheckedCall::ProposeIf { service, .. }
        | CheckedCall::Heartbeat { service, .. }
        | CheckedCall::Create { service, .. }
        | CheckedCall::KeepPersistent { service }
        | CheckedCall::Delete { service } => Some(service),
        CheckedCall::InstanceRefs { .. }
        | CheckedCall::GetInstance { .. }
        | CheckedCall::List { .. }
        | CheckedCall::Names { .. }
        | CheckedCall::Sources { .. }
        | CheckedCall::Search { .. }
        | CheckedCall::FindByLabels { .. }
        | CheckedCall::Service { .. } => None,
    }
}

fn get_instance(services: &ServiceTable, key: &ServiceKey, address: &InstanceAddr) -> ApiResult {
    let not_found =
        || CallError::new(ErrorKind::NotFound, Code::ResourceNotFound, "no matched ip found!");
    let id = services.find(key).ok_or_else(|| {
        let text =
            format!("no ips found for cluster {} in service {}", address.cluster, key.grouped());
        CallError::new(ErrorKind::NotFound, Code::ResourceNotFound, text)
    })?;
    let service = services.get_ref(id).expect("indexed services exist");
    let host = service
        .hosts()
        .find(|host| {
            host.has_addr(&address.ip, address.port) && *host.cluster() == *address.cluster
        })
        .ok_or_else(not_found)?;
    let host = Box::new(host.into_owned());
    Ok(CallResult::Instance { service: key.clone(), host })
}

fn api_list_instances(
    cx: &mut Context<'_>,
    key: &ServiceKey,
    filter: Filter,
    must_exist: ExistenceCheck,
) -> ApiResult {
    let mut has_cluster_settings = false;
    let is_client = must_exist == ExistenceCheck::Nothing;
    if is_client && cx.services.awaits_mirror(key) {
        return Err(CallError::busy(UNLOADED_MIRROR));
    }

    let found = match is_client {
        true => cx.services.find_with_sources(cx.now, cx.env, key),
        false => cx.services.find(key),
    };
    let view = match found {
        Some(id) => {
            if is_client {
                cx.services.record_query(cx.now, key, &filter);
            }
            let service = cx.services.get(id).expect("indexed services exist");
            let name = filter.clusters.as_deref().unwrap_or_default();
            has_cluster_settings = must_exist == ExistenceCheck::Cluster
                && service.replicated_entry().is_some_and(|entry| entry.cluster(name).is_some());
            let context = cx.env.view_context();
            if is_client { service.view(context) } else { service.view_without_sources(context) }
        }
        None => {
            let revision = cx.services.revision_for_missing_service(cx.now.unix_ms);
            empty_view(key, revision, cx.env.view_context())
        }
    };
    let exists = match must_exist {
        ExistenceCheck::Nothing | ExistenceCheck::OwnOrEmpty => true,
        ExistenceCheck::Service => {
            cx.services.exists(key) && (view.is_empty() || view.has_any_selected_cluster(&filter))
        }
        ExistenceCheck::Cluster => {
            cx.services.exists(key)
                && (has_cluster_settings || view.has_any_selected_cluster(&filter))
        }
    };
    if !exists {
        let text = format!(
            "service or cluster not found, namespace: {}, serviceName: {}, cluster: {}",
            key.namespace(),
            key.grouped(),
            filter.clusters.as_deref().unwrap_or_default()
        );
        return Err(CallError::new(ErrorKind::NotFound, Code::ResultServerError, text));
    }
    Ok(CallResult::Instances { view, filter: Box::new(filter) })
}

/// Finds services by DNS labels. The namespace's own services take precedence over linked ones.
fn api_find_by_labels(
    directory: &Directory,
    sharing: &Sharing,
    namespace: &str,
    name: &RawName,
) -> CallResult {
    let mut services = directory.find_by_labels(namespace, &name.group, &name.service);
    if services.is_empty() {
        let selects = |label: &str, text: &str| label.is_empty() || has_same_label(label, text);
        let linked = sharing.linked_services(namespace, &|it| selects(&name.service, it));
        let linked = linked.into_iter().filter(|key| selects(&name.group, key.group()));
        services.extend(linked.take(MATCHES_MAX));
    }
    if services.is_empty() && label_awaits_mirror(sharing, namespace, &name.service) {
        return CallResult::Rejected(CallError::busy(UNLOADED_MIRROR));
    }
    CallResult::Services { count: services.len(), services }
}

/// Whether an unloaded mirror may supply a service with this DNS label, in any group.
fn label_awaits_mirror(sharing: &Sharing, namespace: &str, label: &str) -> bool {
    let normalize = |text: &str| {
        text.to_ascii_lowercase().replace(|it: char| it != '*' && !it.is_ascii_alphanumeric(), "-")
    };

    sharing.is_unloaded_mirror(namespace)
        || sharing.rules.links_of(namespace).iter().any(|link| {
            link.header.kind == Kind::Service
                && link.sources.iter().any(|it| sharing.is_unloaded_mirror(&it.namespace))
                && pattern::matches(&normalize(&link.header.pattern), &normalize(label))
        })
}

#[cfg(test)]
mod tests;
