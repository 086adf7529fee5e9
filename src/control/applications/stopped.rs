//! Finds the applications whose services are down, although no process registers them.

use super::dubbo;
use crate::caller::Caller;
use crate::processes::view::View;
use nacre_messages::timeline::TimelineName;
use nacre_runtime::executor::for_each;
use nacre_shards::application::main_service;
use nacre_shards::auth::{Resource, ResourceKind};
use nacre_shards::config::table::Tables;
use nacre_timeline::outages::Outages;
use nacre_types::ResourceName;
use std::collections::{BTreeMap, BTreeSet};

/// The services of one or all namespaces that are down, as far as the caller may see them.
pub(super) async fn visible_outages(
    caller: &dyn Caller,
    outages: &Outages,
    namespace: Option<&str>,
) -> BTreeSet<ResourceName> {
    let mut visible = BTreeSet::new();
    let all = outages.services.iter();
    for_each(all.filter(|it| namespace.is_none_or(|id| it.service.namespace == id)), |outage| {
        let [namespace, group, name] = outage.name();
        let resource = Resource::Item { namespace, group, kind: ResourceKind::Naming, name };
        visible.extend(caller.may_see_clients_of(&resource).then(|| outage.service.clone()));
    })
    .await;
    visible
}

/// Names the providers of the services that are down, and that no process registers. Services that
/// have lost the same providers, such as Dubbo's interfaces, belong to one application. It has the
/// name of a process that has deregistered one of them, or else of the main service.
pub(super) fn stopped_applications(
    view: &View,
    tables: &Tables,
    outages: &Outages,
    mut down: BTreeSet<ResourceName>,
) -> BTreeMap<String, BTreeSet<ResourceName>> {
    for id in view.survey.fleet.clients.iter().flat_map(|it| it.registers()) {
        down.remove(view.service(id));
    }

    let mut former_providers = BTreeMap::new();
    for process in view.survey.processes.iter().filter(|it| it.is_named()) {
        for id in view.clients(process).filter_map(|it| it.former_service) {
            former_providers.extend(view.name(process).map(|(name, _)| (view.service(id), name)));
        }
    }

    let mut stopped = BTreeMap::<_, BTreeSet<_>>::new();
    for row in outages.to_rows(&|name| down.contains(&name.into()), true) {
        let to_resource =
            |it: &TimelineName| ResourceName::new(&row.namespace_id, &it.group_name, &it.name);
        let services = BTreeSet::from_iter(row.services.iter().map(to_resource));

        let former = services.iter().find_map(|it| former_providers.get(it).copied());
        let main = main_service(services.iter(), |it| &it.name).map(|it| &*it.name);
        let of_interface = || {
            let first = services.first()?;
            Some(dubbo::find_former_provider(tables, first).unwrap_or_else(|| first.name.clone()))
        };

        if let Some(name) = former.or(main).map(str::to_owned).or_else(of_interface) {
            stopped.entry(name).or_default().extend(services);
        }
    }
    stopped
}
