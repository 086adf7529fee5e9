//! Derives processes and their names from clients.
//!
//! A client is named by what it reports or registers. One without a name takes that of the only
//! application that fits it, among those with the same address and SDK.

use super::fleet::{Client, ClientKind, ConfigId, Fleet, ServiceId};
use ahash::AHashMap;
use nacre_messages::applications::NameSource;
use nacre_shards::application::{
    HostIndex, is_dubbo_interface, main_service, name_in_dubbo_config, names_all_connections,
};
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

/// A running program, or several that cannot be told apart.
#[derive(Debug)]
pub struct Process {
    /// Its application. With another number of names than one, it is a part of other processes,
    /// and these are the candidates.
    pub names: Vec<Name>,
    pub address: String,
    pub source: Option<IpAddr>,
    pub count: usize,
    /// Indexes in [`Fleet::clients`].
    pub clients: Vec<usize>,
}

impl Process {
    pub fn name(&self) -> Option<&Name> {
        self.names.first().filter(|_| self.names.len() == 1)
    }

    pub fn is_named(&self) -> bool {
        self.name().is_some_and(|it| it.origin != Origin::Address)
    }
}

struct Member<'a> {
    at: usize,
    client: &'a Client,
    /// As in [`Process::names`]; `None` until that is decided.
    names: Option<Vec<Name>>,
}

type Candidate<'a> = (Name, &'a Client);

/// Assigns each client to exactly one process.
pub fn group(fleet: &Fleet) -> Vec<Process> {
    let mut hosts = BTreeMap::<_, Vec<_>>::new();
    for (at, client) in fleet.clients.iter().enumerate() {
        let sdk = if client.kind == ClientKind::Http { None } else { Some(&client.sdk) };
        let names = own_name(fleet, client).map(|it| vec![it]);
        hosts.entry((&client.address, sdk)).or_default().push(Member { at, client, names });
    }

    let mut processes = Vec::new();
    for mut members in hosts.into_values() {
        // Containers on many hosts may report the same address.
        let is_crowded = members.len() > CANDIDATES_MAX;
        members.sort_by_key(|it| it.client.source);
        for members in
            members.chunk_by_mut(|one, next| !is_crowded || one.client.source == next.client.source)
        {
            share_reported_name(members);
            name_subscribers(fleet, members);
            name_listeners(fleet, members);
        }

        let mut applications = BTreeMap::<_, Vec<_>>::new();
        for member in &members {
            let texts = Vec::from_iter(member.names.iter().flatten().map(|it| &it.text));
            applications.entry(texts).or_default().push(member);
        }
        processes.extend(applications.values().flat_map(|members| split(members)));
    }
    processes
}

fn own_name(fleet: &Fleet, client: &Client) -> Option<Name> {
    let name = |text: &str, origin| Some(Name { text: text.to_owned(), origin });
    if let Some(text) = &client.reported_name {
        return name(text, Origin::Label);
    }
    if let Some(id) = main_service(client.registers(), |id| &fleet.services[*id].name) {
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

/// Names the naming connections of an SDK that reports its name only for configs.
fn share_reported_name(members: &mut [Member<'_>]) {
    let (naming, others): (Vec<_>, Vec<_>) =
        members.iter_mut().partition(|it| it.client.kind == ClientKind::Naming);
    let have_one_name = |all: &[&mut Member<'_>]| all.iter().all(|it| it.names == all[0].names);
    let Some(first) = others.first() else { return };

    if first.client.reported_name.is_some()
        && !names_all_connections(&first.client.sdk)
        && have_one_name(&naming)
        && have_one_name(&others)
    {
        for member in naming.into_iter().filter(|it| it.client.reported_name.is_none()) {
            member.names.clone_from(&first.names);
        }
    }
}

/// The clients whose process an unnamed one can be part of; `None` if there are too many.
fn find_candidates<'a>(members: &[Member<'a>]) -> Option<Vec<Candidate<'a>>> {
    let mut distinct = BTreeMap::new();
    for Member { client, names, .. } in members {
        if let Some([name]) = names.as_deref()
            && name.origin != Origin::Label
        {
            distinct.insert((name, &client.user, client.source), *client);
        }
    }

    let all = distinct.iter().map(|((name, ..), client)| ((*name).clone(), *client));
    (distinct.len() <= CANDIDATES_MAX).then(|| all.collect())
}

/// A naming connection that registers nothing is a process of its own, except in Dubbo, which has
/// one connection for interfaces and one for applications.
fn name_subscribers(fleet: &Fleet, members: &mut [Member<'_>]) {
    let candidates = find_candidates(members).unwrap_or_default();
    let registers = |name: &Name| {
        candidates
            .iter()
            .any(|(other, _)| other.text == name.text && matches!(other.origin, Origin::Service(_)))
    };
    let dubbo = Vec::from_iter(
        candidates.iter().filter(|(it, _)| it.origin.to_source() == NameSource::Dubbo),
    );
    let unregistered = Vec::from_iter(dubbo.iter().copied().filter(|(it, _)| !registers(it)));

    for member in
        members.iter_mut().filter(|it| it.names.is_none() && it.client.kind == ClientKind::Naming)
    {
        let services = &member.client.subscribes;
        let is_for_interfaces = !services.is_empty()
            && services.iter().all(|id| is_dubbo_interface(&fleet.services[*id].name));

        let mut fitting = unregistered.clone();
        if is_for_interfaces {
            fitting = candidates.iter().collect();
            prefer(&mut fitting, |(name, _)| matches!(name.origin, Origin::DubboConfig(_)));
        } else if services.is_empty() {
            fitting.clone_from(&dubbo);
        }
        member.names = Some(choose(member.client, fitting));
    }
}

/// Prefers the application after which a config is named, as in `orders-prod.yaml`.
fn name_listeners(fleet: &Fleet, members: &mut [Member<'_>]) {
    let Some(candidates) = find_candidates(members) else { return };

    for member in members.iter_mut().filter(|it| it.names.is_none()) {
        let mut mentioned = BTreeSet::new();
        for id in &member.client.listens {
            let names = candidates.iter().map(|(it, _)| &it.text);
            let found = names.filter(|name| contains_word(&fleet.configs[*id].name, name));
            mentioned.extend(found.max_by_key(|name| name.len()));
        }

        let mut fitting = Vec::from_iter(&candidates);
        prefer(&mut fitting, |(name, _)| mentioned.contains(&name.text));
        member.names = Some(choose(member.client, fitting));
    }
}

fn contains_word(text: &str, word: &str) -> bool {
    text.match_indices(word).any(|(at, _)| {
        !text[..at].ends_with(char::is_alphanumeric)
            && !text[at + word.len()..].starts_with(char::is_alphanumeric)
    })
}

/// Keeps the preferred candidates, if there are any.
fn prefer(all: &mut Vec<&Candidate<'_>>, is_preferred: impl Fn(&Candidate<'_>) -> bool) {
    if all.iter().any(|it| is_preferred(it)) {
        all.retain(|it| is_preferred(it));
    }
}

fn choose(client: &Client, mut fitting: Vec<&Candidate<'_>>) -> Vec<Name> {
    if fitting.is_empty() {
        return vec![Name { text: client.address.clone(), origin: Origin::Address }];
    }

    prefer(&mut fitting, |(_, other)| other.user == client.user);
    prefer(&mut fitting, |(_, other)| other.source == client.source);
    fitting.dedup_by(|one, other| one.0.text == other.0.text);
    fitting.into_iter().map(|(name, _)| name.clone()).collect()
}

/// Divides the clients that have one name, address and SDK.
fn split(members: &[&Member<'_>]) -> Vec<Process> {
    let count = count_processes(members.iter().map(|it| it.client));
    if count == 1 {
        return vec![to_process(members)];
    }
    if count == members.len() {
        return members.chunks(1).map(to_process).collect();
    }

    let naming = members.iter().map(|it| it.client).filter(|it| it.kind == ClientKind::Naming);
    let index = HostIndex::new(naming.map(|it| (it.source, &*it.address, it.source)));
    let mut by_source = BTreeMap::<_, Vec<_>>::new();
    for member in members {
        let Client { address, source, .. } = member.client;
        let source = index.find_connection(address, *source, address).unwrap_or(*source);
        by_source.entry(source).or_default().push(*member);
    }

    // If the parts add up to more, the sources are load balancers and not hosts.
    let parts = Vec::from_iter(by_source.values().map(|it| to_process(it)));
    if parts.iter().map(|it| it.count).sum::<usize>() == count {
        parts
    } else {
        vec![to_process(members)]
    }
}

fn to_process(members: &[&Member<'_>]) -> Process {
    let first = members[0].client;
    Process {
        names: members.iter().filter_map(|it| it.names.as_ref()).min().cloned().unwrap_or_default(),
        address: first.address.clone(),
        source: first.source,
        count: count_processes(members.iter().map(|it| it.client)),
        clients: members.iter().map(|it| it.at).collect(),
    }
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
