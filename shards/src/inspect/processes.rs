//! Lists a core's clients and instances, from which the processes of applications are derived.

use super::UnixTimeConverter;
use super::rollout::instances_of;
use crate::application::{
    is_dubbo_interface, name_in_dubbo_config, name_in_dubbo_instance, names_all_connections,
    relisten_ms, reported_name,
};
use crate::config::config_use::{ConfigUse, NameHash, Start};
use crate::config::fingerprint::Fingerprint;
use crate::home::HomeState;
use crate::home::conns::connection::Connection;
use crate::key::{ConfigKey, ConnKey, ServiceKey};
use crate::limits::{INSPECTION_ROWS_MAX, INSPECTION_VISITS_MAX};
use crate::message::call::CaseSensitivity;
use crate::message::inspection::InspectionReply;
use crate::message::inspection::clients::Address;
use crate::message::inspection::processes::{
    ConfigCopy, ConnectionUsage, Exclusion, ProcessPage, ProcessQuery, RegisteredInstance, Scope,
    Table,
};
use crate::message::inspection::rollout::Publisher;
use crate::message::profile::ClientProfile;
use crate::naming::host::Host;
use crate::naming::services::Service;
use crate::owner::OwnerState;
use ahash::AHashSet;
use std::collections::BTreeSet;

/// The work of copying a row, in visits.
const ROW_VISITS: usize = INSPECTION_VISITS_MAX / INSPECTION_ROWS_MAX;

impl Scope {
    fn has_host(&self, address: &str) -> bool {
        !self.hosts.is_empty() && address.parse().is_ok_and(|ip| self.hosts.contains(&ip))
    }

    fn has_name(&self, name: &str) -> bool {
        !self.name_part.is_empty() && CaseSensitivity::Insensitive.contains(name, &self.name_part)
    }

    fn has_service(&self, key: &ServiceKey) -> bool {
        self.namespaces.contains(key.namespace())
    }

    fn has_providers_of(&self, key: &ServiceKey) -> bool {
        self.has_service(key) || !is_dubbo_interface(key.service()) && self.has_name(key.service())
    }

    fn has_config(&self, key: &ConfigKey) -> bool {
        let name = key.name();
        let is_named = || name_in_dubbo_config(name.group, name.data_id);
        self.namespaces.contains(name.namespace) || is_named().is_some_and(|it| self.has_name(it))
    }
}

fn find_exclusion(service: &Service, registered: &Host) -> Option<Exclusion> {
    let host = service.apply_override(registered);
    match (host.enabled(), host.healthy()) {
        (false, _) if service.drain_of(registered).is_some() => Some(Exclusion::Drained),
        (false, _) => Some(Exclusion::Disabled),
        (true, false) => Some(Exclusion::Unhealthy),
        (true, true) => (!host.is_available()).then_some(Exclusion::ZeroWeight),
    }
}

struct PageBuilder<'a> {
    scope: &'a Scope,
    page: ProcessPage,
    visits: usize,
    /// The registrations whose Dubbo application is already in the page. Reading it from the
    /// metadata is most of the cost of a row, and a process may have a hundred instances.
    named: AHashSet<(Option<ConnKey>, &'a str, i32)>,
}

pub(crate) fn respond(
    home: &HomeState,
    owner: &OwnerState,
    clock: UnixTimeConverter,
    query: &ProcessQuery,
) -> InspectionReply {
    let mut builder = PageBuilder {
        scope: &query.scope,
        page: ProcessPage::default(),
        visits: 0,
        named: AHashSet::new(),
    };
    let (mut slot, mut index) = query.from;
    let end = match query.table {
        Table::Connections => home.cx.conns.table().slot_count(),
        Table::LongPolls => home.listeners.polls().poll_index_end(),
        Table::Pollers => owner.pollers().index_bound(),
        Table::Instances { .. } => owner.services().slot_count(),
    };

    while slot < end && builder.visits < INSPECTION_VISITS_MAX {
        match &query.table {
            Table::Connections => builder.add_connection(home, slot, clock),
            Table::LongPolls => builder.add_long_poll(home, slot),
            Table::Pollers => builder.add_poller(owner, slot),
            Table::Instances { conns, with_others } => {
                if let Some(service) = owner.services().at_slot(slot)
                    && let Some(next) = builder.add_instances(service, index, conns, *with_others)
                {
                    index = next;
                    break;
                }
            }
        }

        builder.visits += 1;
        slot += 1;
        index = 0;
    }
    InspectionReply::Processes(ProcessPage {
        next: (slot < end).then_some((slot, index)),
        ..builder.page
    })
}

impl<'a> PageBuilder<'a> {
    fn add_connection(&mut self, home: &HomeState, slot: u32, clock: UnixTimeConverter) {
        let conns = &home.cx.conns;
        let Some(connection) = conns.at(slot) else { return };
        let Some(profile) = conns.try_profile(connection) else { return };
        let name = reported_name(&profile.app);
        let former = connection.resources.as_ref().and_then(|it| it.former_service.as_deref());
        let subscribed = || home.subscriptions.watched_keys(connection);
        let listened = || home.listeners.subscriptions().watched_keys(connection);

        let scope = self.scope;
        let copies = self.find_copies(home, slot, connection);
        let has_unknown_reads = !scope.configs.is_empty()
            && profile.may_read_configs()
            && self.has_unknown_reads(home, connection, profile, clock);

        let mut is_selected = (name.is_none() || !names_all_connections(&profile.client_version))
            && scope.hosts.contains(&connection.own_ip());
        is_selected |= name.is_some_and(|it| scope.has_name(it));
        is_selected |= has_unknown_reads || !copies.is_empty();
        if !is_selected
            && (!scope.namespaces.is_empty() || name.is_none() && !scope.name_part.is_empty())
        {
            let published = connection.resources.iter().flat_map(|it| it.published.iter());
            let published = published.chain(former).map(|it| scope.has_providers_of(it));
            let services = published.chain(subscribed().map(|it| scope.has_service(it)));
            let matches = services.chain(listened().map(|it| scope.has_config(it)));
            is_selected = matches.inspect(|_| self.visits += 1).any(|is_match| is_match);
        }
        if !is_selected {
            return;
        }

        let row = ConnectionUsage {
            conn: conns.table().key_of(slot, connection),
            id: connection.id(),
            host: connection.client_id(),
            is_naming: connection.is_naming,
            sdk: profile.client_version.to_string(),
            reported_name: name.map(str::to_owned),
            user: conns.client_at(slot).map(|it| it.user.to_owned()).unwrap_or_default(),
            connected_ms: connection.connected_ms(clock.now.unix_ms, clock.run_time_ms),
            start: connection.config_use().map_or(Start::NotSeen, ConfigUse::start),
            has_unknown_reads,
            former_service: former.cloned(),
            subscribes: subscribed().cloned().collect(),
            listens: listened().cloned().collect(),
            copies,
        };
        self.visits += ROW_VISITS + row.subscribes.len() + row.listens.len();
        self.page.connections.push(row);
    }

    fn find_copies(
        &mut self,
        home: &HomeState,
        slot: u32,
        connection: &Connection,
    ) -> Vec<ConfigCopy> {
        let Some(usage) = connection.config_use().filter(|it| !it.is_idle()) else {
            return Vec::new();
        };
        self.visits += self.scope.configs.len();

        let copy = |key: &ConfigKey| {
            let first = usage.first_read(NameHash::new(key.name()));
            let listener = home.listeners.subscriptions().listener_of(slot, key);
            let latest = listener.map(|it| Fingerprint::new(it.md5));
            first.or(latest).map(|_| ConfigCopy { key: key.clone(), first, latest })
        };
        self.scope.configs.iter().filter_map(copy).collect()
    }

    /// False for a connection that may still be about to listen. The page then says for how long.
    fn has_unknown_reads(
        &mut self,
        home: &HomeState,
        connection: &Connection,
        profile: &ClientProfile,
        clock: UnixTimeConverter,
    ) -> bool {
        let (scope, usage) = (self.scope, connection.config_use());
        if usage.is_some_and(|it| !it.has_unknown_reads()) {
            return false;
        }

        // A client that shows no namespace may use any.
        let mut listened = home.listeners.subscriptions().watched_keys(connection).peekable();
        let is_in_scope = profile.tenant.is_empty() && listened.peek().is_none()
            || scope.namespaces.contains(&*profile.tenant)
            || listened.inspect(|_| self.visits += 1).any(|it| scope.has_config(it));
        if !is_in_scope || !usage.is_none_or(ConfigUse::is_idle) {
            return is_in_scope;
        }

        let age_ms = connection.age_ms(clock.run_time_ms);
        let remaining_ms = relisten_ms(&profile.client_version).saturating_sub(age_ms);
        self.page.relisten_ms = self.page.relisten_ms.max(remaining_ms);
        remaining_ms == 0
    }

    fn add_long_poll(&mut self, home: &HomeState, slot: u32) {
        let Some((address, configs)) = home.listeners.polls().poll_at(slot) else { return };
        let configs = Vec::from_iter(configs.cloned());
        self.visits += ROW_VISITS + configs.len();

        if self.scope.has_host(address) || configs.iter().any(|it| self.scope.has_config(it)) {
            let all = home.listeners.polls().copies_at(slot);
            let copies =
                all.filter(|(key, _)| self.scope.configs.contains(key)).map(|(key, md5)| {
                    ConfigCopy {
                        key: key.clone(),
                        first: None,
                        latest: Some(Fingerprint::new(md5)),
                    }
                });
            self.page.long_polls.push((address.to_owned(), configs, copies.collect()));
        }
    }

    fn add_poller(&mut self, owner: &OwnerState, slot: u32) {
        if let Some(poller) = owner.pollers().info(slot)
            && let Some(service) = owner.services().get_ref(poller.service)
            && (self.scope.has_service(&service.key) || self.scope.hosts.contains(&poller.to.ip()))
        {
            self.visits += ROW_VISITS;
            self.page.pollers.push((poller.to, poller.agent.to_owned(), service.key.clone()));
        }
    }

    /// Returns the index of the next instance if the page is full.
    fn add_instances(
        &mut self,
        service: &'a Service,
        from: u32,
        conns: &BTreeSet<ConnKey>,
        with_others: bool,
    ) -> Option<u32> {
        let has_service = self.scope.has_providers_of(&service.key);
        if !has_service && self.scope.hosts.is_empty() {
            return None;
        }

        for (index, (host, publisher)) in instances_of(service).enumerate().skip(from as usize) {
            if self.visits >= INSPECTION_VISITS_MAX {
                return Some(index as u32);
            }
            self.visits += 1;

            let is_selected = match publisher {
                Publisher::Connection(conn) => conns.contains(&conn) || with_others && has_service,
                _ => with_others && (has_service || self.scope.has_host(host.ip())),
            };
            if is_selected && host.ephemeral() {
                self.visits += ROW_VISITS;
                self.add_instance(service, host, publisher);
            }
        }
        None
    }

    fn add_instance(&mut self, service: &Service, host: &'a Host, publisher: Publisher) {
        let conn = if let Publisher::Connection(conn) = publisher { Some(conn) } else { None };
        let registration = (conn, host.ip(), host.port());
        let mut dubbo_application = None;
        if !self.named.contains(&registration)
            && let Some(name) = name_in_dubbo_instance(service.key.service(), &host.metadata())
        {
            dubbo_application = Some(name.to_owned());
            self.named.insert(registration);
        }

        self.page.instances.push(RegisteredInstance {
            service: service.key.clone(),
            address: Address { ip: host.ip().into(), port: host.port() },
            publisher,
            exclusion: find_exclusion(service, host),
            dubbo_application,
        });
    }
}
