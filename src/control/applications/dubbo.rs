//! Dubbo 3 calls an interface through its own service, or through that of its application. A
//! consumer subscribes to both, so the loss of the first alone fails no call.

use crate::processes::fleet::{Client, ServiceId};
use crate::processes::view::View;
use nacre_shards::config::sharing::dubbo::MAPPING_GROUP;
use nacre_shards::config::table::Tables;
use nacre_shards::config::table::linked::config_name;
use nacre_shards::problems::names::dubbo_interface;
use nacre_types::ResourceName;
use std::collections::{BTreeMap, BTreeSet};

/// For the service of an interface, those of the applications that serve it.
pub(super) type Substitutes = BTreeMap<ResourceName, BTreeSet<ServiceId>>;

/// An available process of a Dubbo application.
struct Provider<'a> {
    service: ServiceId,
    interfaces: BTreeSet<&'a ResourceName>,
}

/// Finds the substitutes of some services of a namespace. Omits the services that have none.
pub(super) fn find_substitutes<'a>(
    view: &View,
    tables: &Tables,
    services: impl Iterator<Item = &'a ResourceName>,
) -> Substitutes {
    let mut interfaces =
        services.filter_map(|it| Some((it, dubbo_interface(&it.name)?))).peekable();
    if interfaces.peek().is_none() {
        return Substitutes::new();
    }

    let providers = find_providers(view);
    let mut substitutes = Substitutes::new();
    for (service, interface) in interfaces {
        let mapping = config_name([&service.namespace, MAPPING_GROUP, interface]);
        let mapping = tables.config_for_default_client(mapping);
        let Some(formal) = mapping.as_ref().and_then(|it| it.formal.as_ref()) else { continue };

        // Dubbo deletes no mapping. A provider with only other interfaces has dropped this one.
        let serves =
            |it: &&Provider<'_>| it.interfaces.is_empty() || it.interfaces.contains(service);
        for application in BTreeSet::from_iter(formal.content().split(',').map(str::trim)) {
            let mapped = providers.get(&[&*service.namespace, application]).into_iter().flatten();
            for provider in mapped.filter(serves) {
                substitutes.entry(service.clone()).or_default().insert(provider.service);
            }
        }
    }
    substitutes
}

/// The providers, by the namespace and the name of their application's service.
fn find_providers(view: &View) -> BTreeMap<[&str; 2], Vec<Provider<'_>>> {
    let is_interface = |it: &&ResourceName| dubbo_interface(&it.name).is_some();
    let mut providers = BTreeMap::<_, Vec<_>>::new();

    for process in &view.survey.processes {
        let clients = || view.clients(process).filter(|it| it.dubbo_name.is_some());
        let registered = clients().flat_map(Client::registers).map(|id| view.service(id));
        let interfaces = BTreeSet::from_iter(registered.filter(is_interface));

        for &(id, is_available) in clients().flat_map(|it| it.instances.values()).flatten() {
            let service = view.service(id);
            if is_available && !is_interface(&service) {
                let provider = Provider { service: id, interfaces: interfaces.clone() };
                providers.entry([&*service.namespace, &service.name]).or_default().push(provider);
            }
        }
    }
    providers
}
