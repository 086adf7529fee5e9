//! Names the clients that have one address and SDK.
//!
//! 1. A client has the name that it reports, of the service that it registers, or from Dubbo.
//!    On a host without any of these, a config may have the name of a service.
//! 2. Two names of one program become one.
//! 3. A client without a name takes that of the only application that fits it.

use super::fleet::{Client, ClientKind, ConfigId, Fleet, ServiceId, count_processes};
use ahash::{AHashMap, AHashSet};
use nacre_messages::applications::NameSource;
use nacre_shards::application::{main_service, name_in_dubbo_config, names_all_connections};
use nacre_shards::problems::names::{dubbo_interface, dubbo_rule_subject, stem};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

/// The most applications at one address that a client is compared with.
pub(super) const CANDIDATES_MAX: usize = 64;

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Name {
    pub text: String,
    pub origin: Origin,
}

/// Where a name comes from. Only a user who may see that resource learns the name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Origin {
    Label,
    Service(ServiceId),
    DubboInterface(ServiceId),
    DubboConfig(ConfigId),
    Address,
}

impl Origin {
    pub fn to_source(self) -> NameSource {
        match self {
            Self::Label => NameSource::Reported,
            Self::Service(_) => NameSource::Service,
            Self::DubboInterface(_) | Self::DubboConfig(_) => NameSource::Dubbo,
            Self::Address => NameSource::Address,
        }
    }
}

pub(super) struct Member<'a> {
    /// Its index in [`Fleet::clients`].
    pub at: usize,
    pub client: &'a Client,
    /// Its application, or the candidates; `None` until that is decided.
    pub names: Option<Vec<Name>>,
}

impl<'a> Member<'a> {
    pub fn new(fleet: &'a Fleet, at: usize) -> Self {
        let client = &fleet.clients[at];
        Self { at, client, names: own_name(fleet, client).map(|it| vec![it]) }
    }
}

fn own_name(fleet: &Fleet, client: &Client) -> Option<Name> {
    let name = |text: &str, origin| Some(Name { text: text.to_owned(), origin });
    if let Some(text) = &client.reported_name {
        return name(text, Origin::Label);
    }
    let services = client.registers().chain(client.former_service);
    if let Some(id) = main_service(services, |id| &fleet.services[*id].name) {
        return name(&fleet.services[id].name, Origin::Service(id));
    }
    if let Some((id, text)) = &client.dubbo_name {
        return name(text, Origin::DubboInterface(*id));
    }

    client.listens.iter().find_map(|id| {
        let config = &fleet.configs[*id];
        name(name_in_dubbo_config(&config.group, &config.name)?, Origin::DubboConfig(*id))
    })
}

/// What the clients with one name have in common.
struct Candidate<'a> {
    name: Name,
    clients: Vec<&'a Client>,
    users: BTreeSet<&'a str>,
    sources: BTreeSet<Option<IpAddr>>,
    registers: BTreeSet<ServiceId>,
    /// The interfaces and applications to whose Dubbo rules it listens.
    dubbo_subjects: BTreeSet<&'a str>,
    has_naming_client: bool,
}

/// Keeps the preferred items, if there are any.
fn prefer<T>(all: &mut Vec<T>, is_preferred: impl Fn(&T) -> bool) {
    if all.iter().any(&is_preferred) {
        all.retain(is_preferred);
    }
}

/// Whether a name is in a text, as `orders` is in `orders-prod.yaml`.
pub(super) fn contains_word(text: &str, word: &str) -> bool {
    text.match_indices(word).any(|(at, _)| {
        !text[..at].ends_with(char::is_alphanumeric)
            && !text[at + word.len()..].starts_with(char::is_alphanumeric)
    })
}

fn rename(members: &mut [Member<'_>], old: &Name, new: &Name) {
    let names = members.iter_mut().flat_map(|it| it.names.iter_mut().flatten());
    names.filter(|it| it.text == old.text).for_each(|it| it.clone_from(new));
}

pub(super) struct Namer<'a> {
    fleet: &'a Fleet,
    dubbo_applications: AHashSet<&'a str>,
    /// By namespace and name.
    services: AHashMap<[&'a str; 2], ServiceId>,
}

impl<'a> Namer<'a> {
    pub fn new(fleet: &'a Fleet) -> Self {
        let names = fleet.clients.iter().filter_map(|it| Some(&*it.dubbo_name.as_ref()?.1));
        let services = fleet.services.iter().enumerate();
        let services = services.map(|(id, it)| ([&*it.namespace, &it.name], id));
        Self { fleet, dubbo_applications: names.collect(), services: services.collect() }
    }

    /// Leaves clients without a name only if there are too many applications.
    pub fn name_host(&self, members: &mut [Member<'a>]) {
        if members.iter().all(|it| it.names.is_none()) {
            for member in members.iter_mut() {
                member.names = self.name_in_configs(member.client).map(|it| vec![it]);
            }
        }

        let Some(candidates) = self.find_candidates(members) else { return };
        for candidate in &candidates {
            if let Some(name) = self.find_other_name(candidate, &candidates, members) {
                rename(members, &candidate.name, &name);
            }
        }

        let Some(candidates) = self.find_candidates(members) else { return };
        for member in members.iter_mut().filter(|it| it.names.is_none()) {
            member.names = Some(self.choose(member.client, &candidates));
        }
        deal_out(members, &candidates);
    }

    /// Returns the service whose name one of the client's configs has, as in `orders.yaml`. While
    /// Spring starts or stops, it has only its connection for configs.
    fn name_in_configs(&self, client: &Client) -> Option<Name> {
        let configs = client.listens.iter().map(|id| &self.fleet.configs[*id]);
        let found = configs.filter_map(|it| self.services.get(&[&*it.namespace, stem(&it.name)]));
        let mut found = BTreeSet::from_iter(found);

        let id = *found.pop_first().filter(|_| found.is_empty())?;
        Some(Name { text: self.fleet.services[id].name.clone(), origin: Origin::Service(id) })
    }

    fn find_candidates(&self, members: &[Member<'a>]) -> Option<Vec<Candidate<'a>>> {
        let mut by_name = BTreeMap::<_, Vec<_>>::new();
        for Member { client, names, .. } in members {
            if let Some([name]) = names.as_deref() {
                by_name.entry(&name.text).or_default().push((name, *client));
            }
        }
        if by_name.len() > CANDIDATES_MAX {
            return None;
        }

        let describe = |named: Vec<(&Name, &'a Client)>| {
            let clients = || named.iter().map(|(_, client)| *client);
            let configs = clients().flat_map(|it| &it.listens).map(|id| &self.fleet.configs[*id]);
            Some(Candidate {
                name: named.iter().map(|(name, _)| *name).min()?.clone(),
                clients: clients().collect(),
                users: clients().map(|it| &*it.user).collect(),
                sources: clients().map(|it| it.source).collect(),
                registers: clients().flat_map(Client::registers).collect(),
                dubbo_subjects: configs.filter_map(|it| dubbo_rule_subject(&it.name)).collect(),
                has_naming_client: clients().any(|it| it.kind == ClientKind::Naming),
            })
        };
        by_name.into_values().map(describe).collect()
    }

    /// The applications after which the client's configs are named.
    fn mentioned<'b>(&self, client: &Client, all: &'b [Candidate<'a>]) -> BTreeSet<&'b str> {
        let longest = |id: &ConfigId| {
            let names = all.iter().map(|it| &*it.name.text);
            let found = names.filter(|name| contains_word(&self.fleet.configs[*id].name, name));
            found.max_by_key(|name| name.len())
        };
        client.listens.iter().filter_map(longest).collect()
    }

    /// Returns the name that replaces a derived one: the label of an SDK that sends it only for
    /// configs, or else `orders` for `orders-dubbo`.
    fn find_other_name(
        &self,
        own: &Candidate<'a>,
        all: &[Candidate<'a>],
        members: &[Member<'a>],
    ) -> Option<Name> {
        if own.name.origin == Origin::Label {
            return None;
        }
        let base = own.name.text.strip_suffix("-dubbo");
        let own = all.iter().find(|it| Some(&*it.name.text) == base).unwrap_or(own);

        let is_label = |it: &&Candidate<'_>| it.name.origin == Origin::Label;
        let mut labels = Vec::from_iter(
            all.iter()
                .filter(is_label)
                .filter(|it| !it.has_naming_client && !names_all_connections(&it.clients[0].sdk)),
        );

        // Without a config that is named after it, the two must be alone on their host.
        let is_alone = all
            .iter()
            .all(|it| is_label(&it) || it.name.text.starts_with(&own.name.text))
            && members.iter().all(|it| it.names.is_some() || it.client.kind == ClientKind::Naming);
        let mentions = |label: &&Candidate<'a>| {
            label.clients.iter().any(|it| self.mentioned(it, all).contains(&*own.name.text))
        };
        prefer(&mut labels, mentions);

        match labels[..] {
            [label] if is_alone || mentions(&label) => Some(label.name.clone()),
            _ => Some(own.name.clone()),
        }
    }

    fn choose(&self, client: &Client, all: &[Candidate<'a>]) -> Vec<Name> {
        // A client that would have reported a name is no part of a program that has one.
        let is_naming = client.kind == ClientKind::Naming;
        let may_omit_label = is_naming && !names_all_connections(&client.sdk);
        let mut fitting = Vec::from_iter(
            all.iter().filter(|it| it.name.origin != Origin::Label || may_omit_label),
        );

        if is_naming {
            self.keep_callers(client, &mut fitting);
        } else {
            let mentioned = self.mentioned(client, all);
            prefer(&mut fitting, |it| mentioned.contains(&*it.name.text));
        }
        prefer(&mut fitting, |it| it.users.contains(&*client.user));
        prefer(&mut fitting, |it| it.sources.contains(&client.source));

        if fitting.is_empty() {
            return vec![Name { text: client.address.clone(), origin: Origin::Address }];
        }
        fitting.into_iter().map(|it| it.name.clone()).collect()
    }

    /// Keeps the applications that may have a connection which only subscribes. None calls itself
    /// that way. Unless Dubbo or Seata has opened it, a caller of a neighbour is a program of its
    /// own.
    fn keep_callers(&self, client: &Client, fitting: &mut Vec<&Candidate<'a>>) {
        let services = || client.subscribes.iter().map(|id| &self.fleet.services[*id]);
        let is_library = services().all(|it| {
            dubbo_interface(&it.name).is_some()
                || self.dubbo_applications.contains(&*it.name)
                || [&it.group, &it.name].iter().any(|it| it.to_lowercase().contains("seata"))
        });

        let count = fitting.len();
        fitting.retain(|it| !client.subscribes.iter().any(|id| it.registers.contains(id)));
        if fitting.len() < count && !is_library {
            fitting.clear();
        }

        let subjects =
            Vec::from_iter(services().map(|it| dubbo_interface(&it.name).unwrap_or(&it.name)));
        if services().any(|it| {
            self.dubbo_applications.contains(&*it.name) || dubbo_interface(&it.name).is_some()
        }) {
            prefer(fitting, |it| !it.dubbo_subjects.is_empty());
        }
        prefer(fitting, |it| subjects.iter().all(|name| it.dubbo_subjects.contains(name)));
    }
}

/// If as many connections have the same subscriptions as their candidates have processes, each
/// process has one of them, as with Seata. They are paired in the order in which they connected.
fn deal_out(members: &mut [Member<'_>], all: &[Candidate<'_>]) {
    let mut groups = BTreeMap::<_, Vec<_>>::new();
    for member in members.iter_mut().filter(|it| it.client.kind == ClientKind::Naming) {
        if let Some(names) = member.names.clone().filter(|it| it.len() > 1) {
            let services = BTreeSet::from_iter(&member.client.subscribes);
            groups.entry((names, services)).or_default().push(member);
        }
    }
    groups.retain(|(_, services), group| !services.is_empty() && group.len() > 1);
    if groups.is_empty() {
        return;
    }

    let mut processes = Vec::new();
    for Candidate { name, clients, .. } in all {
        let connected_ms = clients.iter().filter_map(|it| it.connected_ms).min();
        let count = count_processes(clients.iter().copied());
        processes.extend(std::iter::repeat_n((connected_ms, name), count));
    }
    processes.sort_unstable();

    for ((names, _), mut group) in groups {
        let own = || processes.iter().filter(|(_, name)| names.contains(name));
        if own().take(group.len() + 1).count() == group.len() {
            group.sort_by_key(|it| it.client.connected_ms);
            for (member, (_, name)) in group.into_iter().zip(own()) {
                member.names = Some(vec![(*name).clone()]);
            }
        }
    }
}
