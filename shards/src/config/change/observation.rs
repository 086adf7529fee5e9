//! What the leader knows about the clients of a rollout: who listens, and whose instances are up.

use super::finding::{Finding, FindingCode};
use super::plan::ServiceName;
use super::selection::{ClientId, rollout_position};
use super::{Change, ChangeItem};
use crate::application::HostIndex;
use crate::codec::fields::named;
use crate::config::md5::Md5;
use crate::key::{DEFAULT_GROUP, ServiceKey};
use crate::naming::maintenance::{MaintenanceTable, canonical_host};
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::net::IpAddr;
use std::sync::Arc;

/// The listeners of one client on one staged item, without those that a gray release serves.
#[derive(Debug, Clone)]
pub struct Listeners {
    pub client: ClientId,
    /// The index in the change's items.
    pub item: usize,
    pub total: u32,
    /// The number that have the new content.
    pub updated: u32,
    /// The Unix time of their newest connection, in milliseconds. `None` for long polls.
    pub connected_ms: Option<u64>,
    /// Whether the process was already running before that connection.
    pub is_resumed: bool,
    /// Whether their SDK takes long to register its instances again after a reconnect.
    pub is_slow_sdk: bool,
}

named! {
    #[derive(PartialOrd, Ord)]
    pub enum SignalKind {
        Deregistered = (1, "deregistered"),
        /// Only for requests over HTTP.
        Registered = (2, "registered"),
        PollAborted = (3, "poll-aborted"),
        /// A connection without listeners has read a rollout's content, as a starting process does.
        InitialRead = (4, "initial-read"),
    }
}

/// An action of a client that its listeners and instances do not reveal.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Signal {
    pub kind: SignalKind,
    /// For a request without a connection, the address of its instance.
    pub client: ClientId,
    pub unix_ms: u64,
}

#[derive(Debug, Clone)]
pub enum Registrar {
    Connection(ClientId),
    /// An HTTP client or the server. The address is that of the last request, if it is known.
    Request(Option<IpAddr>),
}

/// What the drain of an instance means for its application.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DrainKind {
    /// It is about to stop, as planned or after a failure.
    Stop,
    /// An operator has taken it out of service, so it proves nothing about the change.
    Maintenance,
}

/// The drains of a service, by IP address and port. Their instances may be gone.
pub type Drains = BTreeMap<(String, i32), DrainKind>;

/// A healthy, enabled instance of a watched service. It may be drained.
#[derive(Debug, Clone)]
pub struct Instance {
    pub service: ServiceKey,
    pub ip: String,
    pub port: i32,
    pub registrar: Registrar,
}

/// The responses of all nodes, before instances are matched to clients.
#[derive(Debug, Clone, Default)]
pub struct Survey {
    pub signals: BTreeSet<Signal>,
    pub listeners: Vec<Listeners>,
    pub instances: Vec<Instance>,
    /// The instances in the leader's list whose client no node has reported.
    pub retained: Vec<Instance>,
    pub drains: HashMap<ServiceKey, Drains>,
    pub maintenance: Arc<MaintenanceTable>,
    /// Each watched service, with the number of its healthy instances in the leader's list.
    pub services: Vec<(ServiceKey, u32)>,
    pub has_incomplete_lists: bool,
    /// The nodes that did not respond.
    pub unreachable: Vec<String>,
    /// The nodes that are late, or have just lost clients through their lateness.
    pub late: Vec<String>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SubjectKind {
    /// The listeners of the item with this index.
    Config(usize),
    Service(ServiceKey),
}

/// What the gate judges by itself: the instances of a service, or the listeners of a config.
#[derive(Debug, Clone)]
pub struct Subject {
    /// A hash of the name, which is stable across releases.
    pub id: u64,
    pub kind: SubjectKind,
    pub name: String,
    /// The healthy instances in the leader's list, also those of no listening client.
    pub listed: u32,
    pub shares: Vec<Share>,
    pub drains: Drains,
    /// Whether a client listens while its instance is only retained. Its health is then unknown:
    /// the Python SDK registers again only after up to 30 s, and a broken process may never do so.
    pub awaits_registration: bool,
}

/// One client's part of a subject.
#[derive(Debug, Clone)]
pub struct Share {
    pub position: u64,
    /// The client's healthy instances of the service, or its listeners of the config.
    pub count: u32,
    /// The address of one of those instances, or that of the client.
    pub label: String,
    /// The IP addresses and ports of all those instances.
    pub addresses: Vec<(String, i32)>,
}

#[derive(Debug, Clone)]
pub struct Client {
    pub id: ClientId,
    /// Above 1 if several applications have this ID, and therefore cannot be told apart.
    pub applications: u32,
    pub listeners: u32,
    pub updated: u32,
    /// As in [`Listeners`]. It changes when the client restarts or reconnects.
    pub connected_ms: Option<u64>,
    pub is_resumed: bool,
    pub is_slow_sdk: bool,
    /// Indexes of [`Observation::subjects`], sorted.
    pub subjects: Vec<usize>,
    /// The number of its healthy instances.
    pub instances: u32,
    /// The distinct IP addresses of its instances.
    pub instance_ips: Vec<String>,
    /// Whether one of its instances is drained. No stage chooses such a client.
    pub is_drained: bool,
}

impl Client {
    pub fn has_new_content(&self) -> bool {
        self.updated == self.listeners
    }
}

#[derive(Debug, Clone, Default)]
pub struct Observation {
    pub signals: BTreeSet<Signal>,
    /// The listening clients, by their position in the rollout order.
    pub clients: BTreeMap<u64, Client>,
    /// The listening clients in maintenance, which `clients` and the subjects omit.
    pub set_aside: BTreeSet<u64>,
    maintenance: Arc<MaintenanceTable>,
    namespace: String,
    pub subjects: Vec<Subject>,
    pub has_incomplete_lists: bool,
    pub unreachable: Vec<String>,
    late: Vec<String>,
}

impl Observation {
    pub fn new(change: &Change, survey: Survey) -> Self {
        let mut observed = Self {
            signals: survey.signals,
            maintenance: survey.maintenance,
            namespace: change.namespace.clone(),
            // A late node lists the instances of clients that have long given up on it.
            has_incomplete_lists: survey.has_incomplete_lists || !survey.late.is_empty(),
            late: survey.late,
            unreachable: survey.unreachable,
            ..Self::default()
        };

        observed.add_listeners(change, survey.listeners);
        observed.add_instances(change, survey.services, survey.instances, survey.drains);
        observed.set_maintenance_aside();
        observed.mark_awaited_services(change, &survey.retained);

        for (index, subject) in observed.subjects.iter().enumerate() {
            for share in &subject.shares {
                observed.clients.entry(share.position).and_modify(|it| it.subjects.push(index));
            }
        }
        observed
    }

    fn add_listeners(&mut self, change: &Change, all: Vec<Listeners>) {
        let mut counts = BTreeMap::<usize, BTreeMap<u64, u32>>::new();
        for Listeners { client, item, total, updated, connected_ms, is_resumed, is_slow_sdk } in all
        {
            let position = rollout_position(change.id, &client.address, client.source);
            let count = counts.entry(item).or_default().entry(position).or_default();
            *count = count.saturating_add(total);

            let client = self.clients.entry(position).or_insert_with(|| Client {
                id: client,
                applications: 0,
                listeners: 0,
                updated: 0,
                connected_ms,
                is_resumed,
                is_slow_sdk,
                subjects: Vec::new(),
                instances: 0,
                instance_ips: Vec::new(),
                is_drained: false,
            });
            client.applications = client.applications.max(*count);
            client.listeners = client.listeners.saturating_add(total);
            client.updated = client.updated.saturating_add(updated);
            client.is_slow_sdk |= is_slow_sdk;
            if connected_ms > client.connected_ms {
                client.connected_ms = connected_ms;
                client.is_resumed = is_resumed;
            }
        }

        for (index, item) in change.staged_items() {
            let share = |(position, count): (u64, u32)| Share {
                position,
                count,
                label: self.clients[&position].id.to_string(),
                addresses: Vec::new(),
            };
            let shares = counts.remove(&index).into_iter().flatten().map(share).collect();
            self.subjects.push(Subject { shares, ..Subject::for_config(index, item) });
        }
    }

    fn add_instances(
        &mut self,
        change: &Change,
        mut services: Vec<(ServiceKey, u32)>,
        instances: Vec<Instance>,
        mut drains: HashMap<ServiceKey, Drains>,
    ) {
        let owners = self.match_instances(&instances);
        let mut shares = HashMap::<ServiceKey, BTreeMap<u64, Share>>::new();
        // A client that has reconnected may have its instance twice for a while.
        let mut seen = HashSet::new();
        for (Instance { service, ip, port, .. }, owner) in instances.iter().zip(owners) {
            let is_first = |position: &u64| seen.insert((service, ip, port, *position));
            let Some(position) = owner.filter(is_first) else { continue };
            let client = self.clients.get_mut(&position).expect("a listening client");

            let address = (ip.clone(), *port);
            let drain = drains.get(service).and_then(|drains| drains.get(&address));
            client.is_drained |= drain.is_some();
            if drain == Some(&DrainKind::Maintenance) {
                continue;
            }

            let label = format!("{ip}:{port}");
            let empty = Share { position, count: 0, label, addresses: Vec::new() };
            let share = shares.entry(service.clone()).or_default().entry(position).or_insert(empty);
            share.count += 1;
            share.addresses.push(address);
            client.instances += 1;
            if !client.instance_ips.contains(ip) {
                client.instance_ips.push(ip.clone());
            }
        }

        services.sort_by(|(a, _), (b, _)| service_parts(a).cmp(&service_parts(b)));
        for (key, listed) in services {
            let shares = shares.remove(&key).unwrap_or_default().into_values().collect();
            let drains = drains.remove(&key).unwrap_or_default();
            let subject = Subject::for_service(change, key);
            self.subjects.push(Subject { listed, shares, drains, ..subject });
        }
    }

    pub fn is_host_in_maintenance(&self, client: &ClientId) -> bool {
        self.maintenance.covers_host(&self.namespace, &client.address)
    }

    /// Removes the clients in maintenance. One that is starting or stopping has no instance, so its
    /// address must tell.
    fn set_maintenance_aside(&mut self) {
        let drains = self.subjects.iter().flat_map(|subject| &subject.drains);
        let maintained = drains.filter(|(_, kind)| **kind == DrainKind::Maintenance);
        let hosts: HashSet<_> = maintained.map(|((ip, _), _)| canonical_host(ip)).collect();

        let unregistered = self.clients.iter().filter(|(_, it)| it.instance_ips.is_empty());
        let found = unregistered.filter(|(_, it)| {
            it.is_drained
                || hosts.contains(&canonical_host(&it.id.address))
                || self.is_host_in_maintenance(&it.id)
        });
        self.set_aside = found.map(|(position, _)| *position).collect();

        self.clients.retain(|position, _| !self.set_aside.contains(position));
        for subject in &mut self.subjects {
            subject.shares.retain(|share| !self.set_aside.contains(&share.position));
        }
    }

    /// Sets [`Subject::awaits_registration`].
    fn mark_awaited_services(&mut self, change: &Change, retained: &[Instance]) {
        if retained.is_empty() {
            return;
        }
        let is_unregistered = |client: &Client| client.instance_ips.is_empty();
        let has_unregistered =
            self.clients.values().any(|it| is_unregistered(it) && change.selects(&it.id));

        // A client may register another address than it reports. Only a slow SDK stays without
        // its instance for long enough to matter.
        let has_slow_sdk = self.clients.values().any(|it| is_unregistered(it) && it.is_slow_sdk);

        // For each service, whether a retained instance may belong to a client that lacks one.
        let mut retaining = HashMap::<&ServiceKey, bool>::new();
        for (instance, owner) in retained.iter().zip(self.match_instances(retained)) {
            *retaining.entry(&instance.service).or_default() |=
                owner.map_or(has_slow_sdk, |position| is_unregistered(&self.clients[&position]));
        }

        for index in 0..self.subjects.len() {
            let service = &self.subjects[index];
            let SubjectKind::Service(key) = &service.kind else { continue };
            let Some(has_listener) = retaining.get(key).copied() else { continue };

            let baseline = change.progress.baselines.iter().find(|it| it.subject == service.id);
            let lacks_selected = baseline.is_some_and(|it| {
                service.listed >= it.listed && self.selected_count(change, service) < it.selected
            });
            self.subjects[index].awaits_registration = match change.progress.stage {
                // The first stage may select any client, and would not watch a retained instance.
                0 => has_listener,
                _ => has_unregistered && lacks_selected,
            };
        }
    }

    /// Returns the position of the listening client that each instance belongs to.
    fn match_instances(&self, instances: &[Instance]) -> Vec<Option<u64>> {
        let clients =
            self.clients.iter().map(|(position, it)| (*position, &*it.id.address, it.id.source));
        let index = HostIndex::new(clients);

        let owner = |instance: &Instance| match &instance.registrar {
            Registrar::Connection(id) => {
                index.find_connection(&id.address, id.source, &instance.ip)
            }
            Registrar::Request(source) => index.find_instance(&instance.ip, *source),
        };
        instances.iter().map(owner).collect()
    }

    pub fn is_complete(&self) -> bool {
        self.unreachable.is_empty() && !self.has_incomplete_lists
    }

    pub fn applications(&self) -> u32 {
        self.clients.values().map(|client| client.applications).sum()
    }

    /// The instances or listeners of a subject that belong to selected clients.
    pub fn selected_count(&self, change: &Change, subject: &Subject) -> u32 {
        let is_selected =
            |it: &&Share| change.selects_at(it.position, &self.clients[&it.position].id);
        subject.shares.iter().filter(is_selected).map(|share| share.count).sum()
    }

    /// Names the services of the plan of which no listening client has a healthy instance.
    pub fn unmatched_services(&self, change: &Change) -> Option<Finding> {
        let is_matched = |name: &ServiceName| {
            self.subjects.iter().any(|it| it.is_service(name) && !it.shares.is_empty())
        };
        let unmatched = change.watched_services().iter().filter(|name| !is_matched(name));
        Finding::for_names(FindingCode::ServiceUnmatched, unmatched.map(ToString::to_string))
    }

    /// Names the configs, and the services of the plan, that have clients but no selected one.
    pub fn unselected_subjects(&self, change: &Change) -> Option<Finding> {
        let is_reached = |subject: &Subject| self.selected_count(change, subject) > 0;
        let configs = self.configs().filter(|it| !it.shares.is_empty() && !is_reached(it));
        let services = change.watched_services().iter().filter(|name| {
            let mut named = self.subjects.iter().filter(|it| it.is_service(name));
            named.clone().any(|it| !it.shares.is_empty()) && !named.any(is_reached)
        });

        let names = configs.map(|it| it.name.clone()).chain(services.map(ToString::to_string));
        Finding::for_names(FindingCode::NotSelected, names)
    }

    /// Names the staged configs that have no listeners.
    pub fn unused_configs(&self) -> Option<Finding> {
        let unused = self.configs().filter(|subject| subject.shares.is_empty());
        Finding::for_names(FindingCode::ConfigUnused, unused.map(|subject| &subject.name))
    }

    /// Describes the largest group of clients that cannot be told apart.
    pub fn shared_address(&self) -> Option<Finding> {
        let largest = self.clients.values().max_by_key(|client| client.applications)?;
        let finding =
            Finding::new(FindingCode::SharedAddress, &[&largest.applications, &largest.id]);
        (largest.applications > 1).then_some(finding)
    }

    pub fn missing_data(&self) -> Option<Finding> {
        let lists = || Finding::new(FindingCode::ListsIncomplete, &[]);
        Finding::for_names(FindingCode::NoResponse, &self.unreachable)
            .or_else(|| {
                let late = Finding::for_names(FindingCode::NoResponse, &self.late)?;
                Some(late.with_remark(" in time"))
            })
            .or_else(|| self.has_incomplete_lists.then(lists))
            .or_else(|| {
                let name = &self.subjects.iter().find(|it| it.awaits_registration)?.name;
                Some(lists().with_remark(&format!(": an instance of {name} is only retained")))
            })
    }

    /// Everything that the gate cannot see, for people who propose, review or follow the change.
    pub fn warnings(&self, change: &Change) -> Vec<Finding> {
        let blind = self.clients.values().filter(|client| client.instance_ips.is_empty());
        let blind: u32 = blind.map(|client| client.applications).sum();
        let without_instances =
            Finding::new(FindingCode::WithoutInstances, &[&blind, &self.applications()]);
        let has_stage = change.state.in_rollout() && change.progress.stage > 0;

        let all = [
            self.missing_data(),
            self.unmatched_services(change),
            self.unused_configs(),
            self.unselected_subjects(change).filter(|_| has_stage),
            self.shared_address(),
            (blind > 0).then_some(without_instances),
        ];
        all.into_iter().flatten().collect()
    }

    pub fn configs(&self) -> impl Iterator<Item = &Subject> {
        self.subjects.iter().filter(|subject| subject.is_config())
    }
}

fn service_parts(key: &ServiceKey) -> [&str; 3] {
    [key.namespace(), key.group(), key.service()]
}

impl Subject {
    fn new(kind: SubjectKind, unique_name: &str, name: String) -> Self {
        let id = (u128::from_be_bytes(Md5::digest(unique_name).0) >> 64) as u64;
        Self {
            id,
            kind,
            name,
            listed: 0,
            shares: Vec::new(),
            drains: Drains::new(),
            awaits_registration: false,
        }
    }

    fn for_config(index: usize, item: &ChangeItem) -> Self {
        let subject = Self::new(SubjectKind::Config(index), &item.label(), item.label());
        Self { id: !subject.id, ..subject }
    }

    /// The ID of a config in the baselines of release 0.3.0, which also count its listeners that
    /// have instances.
    pub fn all_listeners_id(&self) -> u64 {
        !self.id
    }

    pub fn is_config(&self) -> bool {
        matches!(self.kind, SubjectKind::Config(_))
    }

    /// The name omits the change's namespace, and the default group.
    fn for_service(change: &Change, key: ServiceKey) -> Self {
        let [namespace, group, service] = service_parts(&key);
        let mut name = match group {
            DEFAULT_GROUP => service.to_owned(),
            _ => format!("{group}@@{service}"),
        };
        if namespace != change.namespace {
            name = format!("{namespace}/{name}");
        }

        let unique_name = service_parts(&key).join("\0");
        Self::new(SubjectKind::Service(key), &unique_name, name)
    }

    fn is_service(&self, name: &ServiceName) -> bool {
        matches!(&self.kind, SubjectKind::Service(key) if name.is(key))
    }
}
