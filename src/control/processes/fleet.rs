//! The clients of some nodes, with what they register, subscribe to and listen to.

use ahash::{AHashMap, AHashSet};
use nacre_messages::applications::InstanceState;
use nacre_shards::application::reregisters_slowly;
use nacre_shards::config::config_use::Start;
use nacre_shards::config::sharing::record::Kind;
use nacre_shards::config::sharing::rules::is_ai_registry_name;
use nacre_shards::key::{ConfigKey, ConnKey, ServiceKey};
use nacre_shards::message::inspection::processes::{
    ConfigCopy, ConnectionUsage, Exclusion, ProcessPage, RegisteredInstance,
};
use nacre_shards::message::inspection::rollout::Publisher;
use nacre_shards::naming::fuzzy::MatchableName as _;
use nacre_timeline::record::format_address;
use nacre_types::ResourceName;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

/// An index in [`Fleet::services`].
pub type ServiceId = usize;

/// An index in [`Fleet::configs`].
pub type ConfigId = usize;

#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Fleet {
    pub services: Vec<ResourceName>,
    pub configs: Vec<ResourceName>,
    pub clients: Vec<Client>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ClientKind {
    #[default]
    Naming,
    /// Any other gRPC connection.
    Config,
    /// The heartbeats of an address, the polls of a subscriber, or a long poll.
    Http,
    /// The instances at an address whose connection no node has reported.
    Retained,
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Client {
    pub kind: ClientKind,
    /// The ID of a connection, or else an address with a port. Empty for a long poll.
    pub id: String,
    pub address: String,
    pub source: Option<IpAddr>,
    pub sdk: String,
    pub user: String,
    pub reported_name: Option<String>,
    /// Its name in Dubbo, and the service whose instance shows that.
    pub dubbo_name: Option<(ServiceId, String)>,
    /// `None` without a connection.
    pub connected_ms: Option<u64>,
    /// Whether it had no configs when it connected.
    pub has_started: bool,
    /// It reads so often that a reconnect would look like a start.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_start_ambiguous: bool,
    /// It may have read the configs that the query names without this node's knowledge.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_unknown_reads: bool,
    /// For each `host:port`, its services and whether it is available in them.
    pub instances: BTreeMap<String, Vec<(ServiceId, bool)>>,
    /// Why an address of `instances` is not available.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub exclusions: BTreeMap<String, InstanceState>,
    /// The service that it has deregistered.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub former_service: Option<ServiceId>,
    pub subscribes: Vec<ServiceId>,
    pub listens: Vec<ConfigId>,
    /// Only for the configs that the query names.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub copies: Vec<HeldCopy>,
}

/// What a client has read of a config.
#[derive(Debug, Serialize, Deserialize)]
pub struct HeldCopy {
    pub config: ConfigId,
    /// The fingerprint of the first content that it has read on this connection.
    pub first: Option<u32>,
    /// That of its latest content, if it listens.
    pub latest: Option<u32>,
}

impl Client {
    pub fn registers(&self) -> impl Iterator<Item = ServiceId> {
        self.instances.values().flatten().map(|(service, _)| *service)
    }
}

/// Builds a fleet from the pages of this node, and from the fleets of others.
#[derive(Default)]
pub(super) struct FleetBuilder {
    clients: Vec<Client>,
    services: NameTable,
    configs: NameTable,
    connections: AHashMap<ConnKey, usize>,
    connectionless: AHashMap<(ClientKind, String), usize>,
}

#[derive(Default)]
struct NameTable {
    names: Vec<ResourceName>,
    ids: AHashMap<String, usize>,
}

impl NameTable {
    fn intern(&mut self, name: [&str; 3]) -> usize {
        *self.ids.entry(name.join("\0")).or_insert_with(|| {
            self.names.push(name.into());
            self.names.len() - 1
        })
    }
}

impl FleetBuilder {
    /// The pages of connections must precede those of their instances.
    pub fn add_page(&mut self, page: ProcessPage) {
        page.connections.into_iter().for_each(|it| self.add_connection(it));
        page.instances.into_iter().for_each(|it| self.add_instance(it));

        for (address, configs, copies) in page.long_polls {
            let listens = self.config_ids(&configs);
            let copies = self.convert_copies(copies);
            self.clients.push(Client {
                kind: ClientKind::Http,
                address,
                listens,
                copies,
                ..Client::default()
            });
        }
        for (address, sdk, service) in page.pollers {
            let service = self.service_id(&service);
            let at =
                self.find_or_add(ClientKind::Http, address.to_string(), &address.ip().to_string());
            self.clients[at].sdk = sdk;
            self.clients[at].subscribes.extend(service);
        }
    }

    /// Returns `None` for the AI registry, whose services are no applications.
    fn service_id(&mut self, key: &ServiceKey) -> Option<ServiceId> {
        let is_internal = is_ai_registry_name(Kind::Service, key.group(), key.service());
        (!is_internal).then(|| self.services.intern(key.parts()))
    }

    fn config_ids(&mut self, keys: &[ConfigKey]) -> Vec<ConfigId> {
        let names = keys.iter().map(ConfigKey::name);
        names.map(|it| self.configs.intern([it.namespace, it.group, it.data_id])).collect()
    }

    fn convert_copies(&mut self, copies: Vec<ConfigCopy>) -> Vec<HeldCopy> {
        let convert = |ConfigCopy { key, first, latest }| HeldCopy {
            config: self.configs.intern(key.parts()),
            first: first.map(|it| it.0),
            latest: latest.map(|it| it.0),
        };
        copies.into_iter().map(convert).collect()
    }

    fn add_connection(&mut self, row: ConnectionUsage) {
        let client = Client {
            kind: if row.is_naming { ClientKind::Naming } else { ClientKind::Config },
            id: row.id,
            address: row.host.address,
            source: row.host.source,
            sdk: row.sdk,
            user: row.user,
            reported_name: row.reported_name,
            connected_ms: Some(row.connected_ms),
            has_started: row.start != Start::NotSeen,
            is_start_ambiguous: row.start == Start::Ambiguous,
            has_unknown_reads: row.has_unknown_reads,
            former_service: row.former_service.and_then(|it| self.service_id(&it)),
            subscribes: row.subscribes.iter().filter_map(|it| self.service_id(it)).collect(),
            listens: self.config_ids(&row.listens),
            copies: self.convert_copies(row.copies),
            ..Client::default()
        };
        self.connections.insert(row.conn, self.clients.len());
        self.clients.push(client);
    }

    fn add_instance(&mut self, row: RegisteredInstance) {
        let Some(service) = self.service_id(&row.service) else { return };
        let endpoint = format_address(&row.address.ip, row.address.port.into());
        let at = match row.publisher {
            Publisher::Connection(conn) if self.connections.contains_key(&conn) => {
                self.connections[&conn]
            }
            Publisher::Connectionless => {
                self.find_or_add(ClientKind::Http, endpoint.clone(), &row.address.ip)
            }
            _ => self.find_or_add(ClientKind::Retained, endpoint.clone(), &row.address.ip),
        };

        let client = &mut self.clients[at];
        if let Some(state) = row.exclusion.map(to_state) {
            let worst = client.exclusions.entry(endpoint.clone()).or_insert(state);
            *worst = state.min(*worst);
        }
        client.instances.entry(endpoint).or_default().push((service, row.exclusion.is_none()));
        if client.dubbo_name.is_none() {
            client.dubbo_name = row.dubbo_application.map(|name| (service, name));
        }
    }

    fn find_or_add(&mut self, kind: ClientKind, id: String, address: &str) -> usize {
        *self.connectionless.entry((kind, id)).or_insert_with_key(|(_, id)| {
            self.clients.push(Client {
                kind,
                id: id.clone(),
                address: address.to_owned(),
                ..Client::default()
            });
            self.clients.len() - 1
        })
    }

    /// Adds the reply of another node. Invalid indexes in it are dropped.
    pub fn add_fleet(&mut self, other: Fleet) {
        let services =
            Vec::from_iter(other.services.iter().map(|it| self.services.intern(it.parts())));
        let configs =
            Vec::from_iter(other.configs.iter().map(|it| self.configs.intern(it.parts())));
        let convert =
            |ids: &[usize], id: &mut usize| ids.get(*id).inspect(|own| *id = **own).is_some();

        for mut client in other.clients {
            client.subscribes.retain_mut(|id| convert(&services, id));
            client.listens.retain_mut(|id| convert(&configs, id));
            client.copies.retain_mut(|it| convert(&configs, &mut it.config));
            client.dubbo_name.take_if(|(id, _)| !convert(&services, id));
            client.former_service.take_if(|id| !convert(&services, id));
            for registered in client.instances.values_mut() {
                registered.retain_mut(|(id, _)| convert(&services, id));
            }

            // A 1.x subscriber polls every node.
            if client.kind == ClientKind::Http && !client.id.is_empty() {
                let at = self.find_or_add(client.kind, client.id, &client.address);
                self.clients[at].sdk = client.sdk;
                self.clients[at].subscribes.extend(client.subscribes);
            } else {
                self.clients.push(client);
            }
        }
    }

    pub fn finish(self) -> Fleet {
        let (retained, mut clients): (Vec<_>, Vec<_>) =
            self.clients.into_iter().partition(|it| it.kind == ClientKind::Retained);

        let claimed = AHashSet::from_iter(clients.iter().flat_map(|it| it.instances.keys()));
        let retained = Vec::from_iter(retained.into_iter().filter(|it| !claimed.contains(&it.id)));

        clients.extend(retained);
        hand_over_retained(&mut clients);
        Fleet { services: self.services.names, configs: self.configs.names, clients }
    }
}

fn to_state(exclusion: Exclusion) -> InstanceState {
    match exclusion {
        Exclusion::Drained => InstanceState::Drained,
        Exclusion::Disabled => InstanceState::Disabled,
        Exclusion::Unhealthy => InstanceState::Unhealthy,
        Exclusion::ZeroWeight => InstanceState::ZeroWeight,
    }
}

/// Gives a retained instance to the connection that is about to register it again, if neither has
/// an alternative on its host.
fn hand_over_retained(clients: &mut Vec<Client>) {
    let mut hosts = AHashMap::<String, (Vec<usize>, Vec<usize>)>::new();
    for (at, client) in clients.iter().enumerate() {
        if client.kind == ClientKind::Retained {
            hosts.entry(client.address.clone()).or_default().0.push(at);
        } else if client.kind == ClientKind::Naming
            && client.instances.is_empty()
            && reregisters_slowly(&client.sdk)
        {
            hosts.entry(client.address.clone()).or_default().1.push(at);
        }
    }

    for (retained, waiting) in hosts.into_values() {
        if let (&[from], &[to]) = (&retained[..], &waiting[..]) {
            clients[to].instances = std::mem::take(&mut clients[from].instances);
            clients[to].exclusions = std::mem::take(&mut clients[from].exclusions);
        }
    }
    clients.retain(|it| it.kind != ClientKind::Retained || !it.instances.is_empty());
}

/// A process registers a service once, and listens to a config once. Registrations are the better
/// evidence, because libraries bring config clients of their own.
pub fn count_processes<'a>(clients: impl Iterator<Item = &'a Client> + Clone) -> usize {
    let most = |ids_of: &dyn Fn(&Client) -> BTreeSet<usize>| {
        let mut counts = AHashMap::<usize, usize>::new();
        clients.clone().flat_map(ids_of).for_each(|id| *counts.entry(id).or_default() += 1);
        counts.into_values().max()
    };

    // Spring Cloud and Dubbo may each register the same application.
    let registrations = |is_dubbo: bool| {
        most(&|it| it.registers().filter(|_| it.dubbo_name.is_some() == is_dubbo).collect())
    };

    registrations(true)
        .max(registrations(false))
        .or_else(|| most(&|it| it.listens.iter().copied().collect()))
        .or_else(|| most(&|it| it.subscribes.iter().copied().collect()))
        .unwrap_or(1)
}
