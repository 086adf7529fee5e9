//! Dubbo 3 calls an interface through its own service, or through that of its application. A
//! consumer subscribes to both, so the loss of one fails no call.

use crate::failover::dubbo::mapping;
use crate::processes::fleet::{Client, ServiceId};
use crate::processes::view::View;
use crate::service_status::ServiceStatuses;
use nacre_messages::resource_status::ResourceStatus;
use nacre_shards::config::table::Tables;
use nacre_shards::problems::names::dubbo_interface;
use nacre_types::ResourceName;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

/// The group of Dubbo's configs, unless its registry has one.
const DEFAULT_GROUP: &str = "dubbo";

/// With more definitions of an interface in a group, none is used.
const DEFINITIONS_MAX: usize = 200;

/// The services that replace those of one namespace without an available instance.
#[derive(Default)]
pub(super) struct Substitutes {
    by_service: BTreeMap<ResourceName, BTreeSet<ServiceId>>,
    /// The empty interfaces that have no outage, and no mapping.
    unmapped_interfaces: BTreeSet<ServiceId>,
    /// The applications that may serve those: Dubbo can keep its mappings elsewhere.
    unmapped_applications: BTreeSet<ServiceId>,
}

/// A service through which a Dubbo application can be called.
struct Provider {
    service: ServiceId,
    /// The interfaces that its process registers too.
    interfaces: Rc<[ServiceId]>,
}

impl Substitutes {
    pub fn find(view: &View, tables: &Tables, statuses: &ServiceStatuses, namespace: &str) -> Self {
        let all = view.survey.fleet.services.iter().enumerate();
        let used = BTreeMap::from_iter(
            all.filter(|(_, it)| it.namespace == namespace).map(|(id, it)| (it, id)),
        );
        let down = statuses.rules.outages.services.iter().map(|it| &it.service);
        let known = used.keys().copied().chain(down.filter(|it| it.namespace == namespace));
        let interfaces = BTreeSet::from_iter(known.filter(|it| is_interface(it)));
        if interfaces.is_empty() {
            return Self::default();
        }

        let providers = find_providers(view, statuses, &used);
        let mut found = Self::default();
        let mut unmapped = BTreeSet::from_iter(providers.keys().copied());

        for service in interfaces {
            let applications = read_mapping(tables, service);
            for application in &applications {
                unmapped.remove(&**application);
                if !statuses.is_callable(service)
                    && !has_only_other_versions(tables, service, application)
                {
                    let providers = providers.get(&**application).map_or(&[][..], Vec::as_slice);
                    found.add_applications(service, used.get(service), providers);
                }
            }

            if applications.is_empty() && statuses.status_of(service) == ResourceStatus::NoInstances
            {
                found.unmapped_interfaces.extend(used.get(service));
            }
            if is_old_name(&service.name) && statuses.is_callable(service) {
                found.add(current_name(service), used.get(service).copied());
            }
        }

        let unmapped = unmapped.into_iter().flat_map(|name| &providers[name]);
        found.unmapped_applications =
            unmapped.filter(|it| it.interfaces.is_empty()).map(|it| it.service).collect();
        found.add_interfaces(view, tables, statuses);
        found.by_service.retain(|it, _| it.namespace == namespace && !statuses.is_callable(it));
        found
    }

    fn add(&mut self, service: ResourceName, substitute: Option<ServiceId>) {
        if let Some(substitute) = substitute {
            self.by_service.entry(service).or_default().insert(substitute);
        }
    }

    /// Dubbo deletes no mapping. A provider with only other interfaces has dropped this one.
    fn add_applications(
        &mut self,
        interface: &ResourceName,
        id: Option<&ServiceId>,
        providers: &[Provider],
    ) {
        for Provider { service, interfaces } in providers {
            let serves = interfaces.is_empty() || id.is_some_and(|id| interfaces.contains(id));
            self.add(interface.clone(), serves.then_some(*service));
        }
    }

    /// Adds the interfaces of the applications that no longer register themselves.
    fn add_interfaces(&mut self, view: &View, tables: &Tables, statuses: &ServiceStatuses) {
        // The replicas of an application have the same interfaces.
        let mut examined = vec![None; view.survey.fleet.services.len()];

        for client in &view.survey.fleet.clients {
            let Some((_, name)) = &client.dubbo_name else { continue };

            for id in available_services(client) {
                let interface = view.service(id);
                if examined[id].replace(name) == Some(name) || !is_interface(interface) {
                    continue;
                }

                let application = ResourceName::new(&interface.namespace, &interface.group, name);
                if !statuses.is_callable(&application)
                    && read_mapping(tables, interface).contains(name)
                {
                    self.add(application, Some(id));
                }
            }
        }
    }

    /// Whether some callers can do without the service.
    pub fn replace(&self, service: &ResourceName) -> bool {
        self.by_service.contains_key(service)
    }

    /// Whether a process with these subscriptions can do without the service `id`.
    pub fn replace_for(&self, view: &View, id: ServiceId, calls: &BTreeSet<ServiceId>) -> bool {
        self.by_service.get(view.service(id)).is_some_and(|it| !it.is_disjoint(calls))
            || self.unmapped_interfaces.contains(&id)
                && !self.unmapped_applications.is_disjoint(calls)
    }
}

fn is_interface(service: &ResourceName) -> bool {
    dubbo_interface(&service.name).is_some()
}

/// The current form is `providers:INTERFACE:VERSION:GROUP`. The old one omits the empty parts.
pub(super) fn is_old_name(service: &str) -> bool {
    dubbo_interface(service).is_some() && service.split(':').count() < 4
}

/// Takes the third part of an old name for the version.
fn current_name(old: &ResourceName) -> ResourceName {
    let separators = ":".repeat(4 - old.name.split(':').count());
    ResourceName::new(&old.namespace, &old.group, &format!("{}{separators}", old.name))
}

fn available_services(client: &Client) -> impl Iterator<Item = ServiceId> {
    let registered = client.instances.values().flatten();
    registered.filter(|(_, is_available)| *is_available).map(|(id, _)| *id)
}

/// Returns the providers that an interface has had, each with its version and group as in the name
/// of a service. A provider publishes the config `INTERFACE:VERSION:GROUP:provider:APPLICATION`.
fn read_definitions(tables: &Tables, service: &ResourceName) -> Vec<(String, String)> {
    let Some(interface) = dubbo_interface(&service.name) else { return Vec::new() };
    let names = tables.config_names();

    let mut definitions = Vec::new();
    for group in [&*service.group, DEFAULT_GROUP] {
        let range = names.data_id_range(&service.namespace, group, &format!("{interface}:"));
        if range.len() > DEFINITIONS_MAX {
            return Vec::new();
        }

        for key in names.keys(range) {
            if let Some((provided, application)) = key.name().data_id.split_once(":provider:") {
                definitions.push((format!("providers:{provided}"), application.to_owned()));
            }
        }
    }
    definitions
}

/// Returns the application that has provided an interface, if there is only one.
pub(super) fn find_former_provider(tables: &Tables, service: &ResourceName) -> Option<String> {
    let definitions = read_definitions(tables, service).into_iter();
    let own = definitions.filter(|(provided, _)| *provided == service.name);
    let mut applications = BTreeSet::from_iter(own.map(|(_, application)| application));

    applications.pop_first().filter(|name| !name.is_empty() && applications.is_empty())
}

/// A mapping has no version and no group. A consumer may accept several of them.
fn has_only_other_versions(tables: &Tables, service: &ResourceName, application: &str) -> bool {
    if is_old_name(&service.name) || service.name.contains(['*', ',']) {
        return false;
    }

    let mut own = read_definitions(tables, service);
    own.retain(|(_, provider)| provider == application);
    !own.is_empty() && own.iter().all(|(provided, _)| *provided != service.name)
}

/// The applications that provide an interface, or have once provided it.
fn read_mapping(tables: &Tables, service: &ResourceName) -> BTreeSet<String> {
    let interface = dubbo_interface(&service.name).unwrap_or_default();
    let entry = mapping(tables, &service.namespace, interface);

    let Some(formal) = entry.as_ref().and_then(|it| it.formal.as_ref()) else {
        return BTreeSet::new();
    };
    formal.content().split(',').map(|it| it.trim().to_owned()).collect()
}

/// The available providers of the services in `used`, by the name of their application. The
/// processes behind a link are not known.
fn find_providers<'a>(
    view: &'a View,
    statuses: &ServiceStatuses,
    used: &BTreeMap<&'a ResourceName, ServiceId>,
) -> BTreeMap<&'a str, Vec<Provider>> {
    let are_interfaces = Vec::from_iter(view.survey.fleet.services.iter().map(is_interface));
    let mut providers = BTreeMap::<_, Vec<_>>::new();
    let mut add = |service: ServiceId, interfaces: &Rc<[ServiceId]>| {
        let name = view.service(service);
        if !are_interfaces[service] && used.contains_key(name) {
            let provider = Provider { service, interfaces: interfaces.clone() };
            providers.entry(&*name.name).or_default().push(provider);
        }
    };

    for process in &view.survey.processes {
        let clients = || view.clients(process).filter(|it| it.dubbo_name.is_some());
        let registered = clients().flat_map(Client::registers);
        let interfaces = Rc::from_iter(registered.filter(|id| are_interfaces[*id]));
        clients().flat_map(available_services).for_each(|id| add(id, &interfaces));
    }

    for (service, id) in used {
        if statuses.own_status_of(service).is_none() {
            add(*id, &Rc::default());
        }
    }
    providers
}
