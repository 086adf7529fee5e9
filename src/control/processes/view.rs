//! A survey as one user may see it.

use super::fleet::{Client, ConfigId, ServiceId};
use super::grouping::Process;
use super::naming::{Name, Origin, contains_word};
use super::survey::Survey;
use nacre_runtime::executor::for_each;
use nacre_shards::auth::{Resource, ResourceKind};
use nacre_types::ResourceName;
use std::collections::BTreeSet;

/// Decides whether the user may see the name and the clients of a resource.
pub type Visibility<'a> = &'a dyn Fn(&Resource<'_>) -> bool;

#[derive(Debug, Default)]
pub struct View {
    pub survey: Survey,
    visible_services: Vec<bool>,
    visible_configs: Vec<bool>,
}

/// The visible resources that a process uses in one namespace.
#[derive(Debug, Default)]
pub struct Usage {
    pub registers: BTreeSet<ServiceId>,
    /// Spring Cloud applications subscribe to their own service, which is not a call.
    pub calls: BTreeSet<ServiceId>,
    pub listens: BTreeSet<ConfigId>,
}

impl Usage {
    pub fn is_empty(&self) -> bool {
        self.registers.is_empty() && self.calls.is_empty() && self.listens.is_empty()
    }
}

async fn check_all(
    names: &[ResourceName],
    kind: ResourceKind,
    may_see: Visibility<'_>,
) -> Vec<bool> {
    let mut visible = Vec::with_capacity(names.len());
    for_each(names, |ResourceName { namespace, group, name }| {
        visible.push(may_see(&Resource::Item { namespace, group, kind, name }));
    })
    .await;
    visible
}

impl View {
    pub async fn new(survey: Survey, may_see: Visibility<'_>) -> Self {
        Self {
            visible_services: check_all(&survey.fleet.services, ResourceKind::Naming, may_see)
                .await,
            visible_configs: check_all(&survey.fleet.configs, ResourceKind::Config, may_see).await,
            survey,
        }
    }

    #[cfg(test)]
    pub(crate) fn unrestricted(survey: Survey) -> Self {
        let (services, configs) = (survey.fleet.services.len(), survey.fleet.configs.len());
        Self {
            survey,
            visible_services: vec![true; services],
            visible_configs: vec![true; configs],
        }
    }

    pub fn clients<'a>(&'a self, process: &'a Process) -> impl Iterator<Item = &'a Client> + Clone {
        process.clients.iter().map(|at| &self.survey.fleet.clients[*at])
    }

    pub fn service(&self, id: ServiceId) -> &ResourceName {
        &self.survey.fleet.services[id]
    }

    pub fn config(&self, id: ConfigId) -> &ResourceName {
        &self.survey.fleet.configs[id]
    }

    pub fn may_see_service(&self, id: ServiceId) -> bool {
        self.visible_services[id]
    }

    pub fn may_see_config(&self, id: ConfigId) -> bool {
        self.visible_configs[id]
    }

    /// Returns one of a process's names, or its address if that name would reveal a resource.
    pub fn restrict<'a>(&self, process: &'a Process, name: &'a Name) -> (&'a str, Origin) {
        let is_visible = match name.origin {
            Origin::Service(id) | Origin::DubboInterface(id) => self.visible_services[id],
            Origin::DubboConfig(id) => self.visible_configs[id],
            Origin::Label | Origin::Address => true,
        };

        // Several groups may have a service of that name, and a config may be named after it.
        let mut registered = self.clients(process).flat_map(Client::registers);
        let mut listened = self.clients(process).flat_map(|it| &it.listens);
        if is_visible
            || registered.any(|id| self.visible_services[id] && self.service(id).name == name.text)
            || listened.any(|id| {
                self.visible_configs[*id] && contains_word(&self.config(*id).name, &name.text)
            })
        {
            (&name.text, name.origin)
        } else {
            (&process.address, Origin::Address)
        }
    }

    /// Returns `None` if the clients may belong to several applications.
    pub fn name<'a>(&self, process: &'a Process) -> Option<(&'a str, Origin)> {
        Some(self.restrict(process, process.name()?))
    }

    /// The namespaces in which a process uses something visible.
    pub fn namespaces<'a>(&'a self, process: &'a Process) -> BTreeSet<&'a str> {
        let mut names = Vec::new();
        for client in self.clients(process) {
            let services = client.registers().chain(client.subscribes.iter().copied());
            names.extend(
                services.filter(|id| self.visible_services[*id]).map(|id| self.service(id)),
            );
            let configs = client.listens.iter().filter(|id| self.visible_configs[**id]);
            names.extend(configs.map(|id| self.config(*id)));
        }
        names.into_iter().map(|it| &*it.namespace).collect()
    }

    pub fn usage(&self, process: &Process, namespace: &str) -> Usage {
        let has_service =
            |id: &ServiceId| self.visible_services[*id] && self.service(*id).namespace == namespace;
        let has_config =
            |id: &ConfigId| self.visible_configs[*id] && self.config(*id).namespace == namespace;

        let clients = || self.clients(process);
        let registers =
            BTreeSet::from_iter(clients().flat_map(Client::registers).filter(has_service));
        let subscribed = clients().flat_map(|it| &it.subscribes).copied().filter(has_service);
        let former = BTreeSet::from_iter(clients().filter_map(|it| it.former_service));
        Usage {
            calls: subscribed
                .filter(|id| !registers.contains(id) && !former.contains(id))
                .collect(),
            listens: clients().flat_map(|it| &it.listens).copied().filter(has_config).collect(),
            registers,
        }
    }
}
