//! The subscriptions of one stream, and how its next response is built.

use super::XdsServer;
use super::cluster_names::ClusterNames;
use super::limits::{RECONNECT_GRACE, RESOURCES_PER_STREAM_MAX, RESPONSE_BYTES};
use super::names::RouteTarget;
use super::resource::{Resource, UnnamedResource};
use super::services::WatchedService;
use super::signal::{ChangeSignal, PendingChanges};
use super::watch::{Kind, Protocol, Watch, WatchEntry};
use super::{endpoints, routes};
use nacre_api::typed_api::{RpcError, StreamAccess};
use nacre_node::reactor::task_calls::EncodedMessage;
use nacre_node::telemetry::counter::Counter;
use nacre_proto::standard::Message;
use nacre_runtime::executor::now;
use nacre_shards::auth::private::may_be_private;
use nacre_shards::auth::resource::for_service;
use nacre_shards::key::ServiceKey;
use nacre_transport::grpc::Status;
use std::cell::Cell;
use std::collections::{HashMap, HashSet};
use std::rc::Rc;
use std::time::{Duration, Instant};

pub struct Session {
    pub xds: Rc<XdsServer>,
    pub protocol: Protocol,
    /// The xDS resource type, if the stream's gRPC method serves only one type.
    pub fixed_type: Option<&'static str>,
    pub signal: Rc<ChangeSignal>,
    pub access: StreamAccess,
    pub watches: Vec<Watch>,
    /// True if the client is a gRPC library, which honours only locality weights.
    pub is_grpc_library: bool,
    /// For each service id, the watch entries whose resources are built from that service.
    uses: HashMap<u64, ServiceUses, ahash::RandomState>,
    /// For each service id, the route entries whose rules have that service as a destination.
    route_uses: HashMap<u64, HashSet<EntryRef, ahash::RandomState>, ahash::RandomState>,
    /// The last processed change of the service list; `None` without a wildcard subscription.
    last_list_change: Option<u64>,
    /// The copy of `access` for which the catalog lists linked services; `None` if it is outdated.
    catalog_reader: Option<Rc<StreamAccess>>,
    has_routes: bool,
    /// True while an update is withheld because this node has just started.
    pub is_withholding: Cell<bool>,
    pub cluster_names: ClusterNames,
    /// End of the [`RECONNECT_GRACE`] in which a reconnecting proxy may report its cluster names.
    pub grace_end: Option<Instant>,
    pub started_unix_ms: u64,
    pub redirects_at_start: u64,
    responses: u64,
}

/// An index into `watches`, and the name of an entry in that watch.
type EntryRef = (usize, Rc<str>);

/// The watch entries that depend on one service. Compact, as a stream may watch thousands of them.
#[derive(Default)]
struct ServiceUses {
    live: usize,
    /// The entries that use the service. May include removed ones, which are pruned lazily.
    entries: Vec<EntryRef>,
}

impl ServiceUses {
    fn add_entry(&mut self, entry: EntryRef) {
        if self.entries.len() < 2 {
            self.entries.reserve_exact(1);
        }
        self.live += 1;
        self.entries.push(entry);
    }

    /// Records that an entry was removed. Returns whether any entries are left.
    fn on_entry_removed(&mut self, watches: &[Watch]) -> bool {
        self.live -= 1;
        if self.entries.len() > 2 * self.live + 2 {
            self.entries.retain(|(at, key)| watches[*at].entries.contains_key(key));
        }
        self.live > 0
    }
}

enum ResolvedResource {
    /// The resource is not known yet or is withheld. The client keeps its current version.
    Unknown,
    Absent,
    Present(Rc<Resource>),
}

type RpcResult<T> = Result<T, RpcError>;

fn lists_services(watch: &Watch) -> bool {
    watch.is_wildcard && matches!(watch.kind, Kind::Cluster | Kind::ServiceEntry)
}

impl Session {
    pub fn new(
        xds: Rc<XdsServer>,
        (protocol, fixed_type): (Protocol, Option<&'static str>),
        access: StreamAccess,
    ) -> Self {
        Self {
            started_unix_ms: xds.epoch.unix_ms(),
            redirects_at_start: xds.readiness.stream_redirect_count(),
            xds,
            protocol,
            fixed_type,
            signal: Rc::default(),
            access,
            watches: Vec::new(),
            is_grpc_library: false,
            uses: HashMap::default(),
            route_uses: HashMap::default(),
            last_list_change: None,
            catalog_reader: None,
            has_routes: false,
            is_withholding: Cell::new(false),
            cluster_names: ClusterNames::default(),
            grace_end: Some(now() + RECONNECT_GRACE),
            responses: 0,
        }
    }

    /// Subscribes to a resource. Wildcard entries pass `service`; others derive it from `name`.
    pub fn add_entry(
        &mut self,
        watch_index: usize,
        name: &str,
        service: Option<ServiceKey>,
    ) -> RpcResult<()> {
        let resources: usize = self.watches.iter().map(|watch| watch.entries.len()).sum();
        if resources >= RESOURCES_PER_STREAM_MAX {
            self.xds.metrics.inc(Counter::LimitXdsResources);
            let text = format!("a stream may watch at most {RESOURCES_PER_STREAM_MAX} resources");
            return Err(RpcError::new(Status::ResourceExhausted, text));
        }
        let is_wildcard = service.is_some();
        let service = service.or_else(|| self.xds.names.parse_key(name));
        let service = service.map(|key| self.watch_service(&key)).transpose()?;
        let shared = service.as_ref().map(|service| service.intern_name(name));
        let key = shared.unwrap_or_else(|| name.into());
        if let Some(service) = &service {
            self.subscribe_on_first_use(service);
            self.uses.entry(service.id).or_default().add_entry((watch_index, Rc::clone(&key)));
        }
        self.watches[watch_index].dirty.insert(Rc::clone(&key));
        self.watches[watch_index]
            .entries
            .insert(Rc::clone(&key), WatchEntry::new(service, is_wildcard));
        if self.watches[watch_index].kind == Kind::Routes {
            if !std::mem::replace(&mut self.has_routes, true) {
                self.xds.rules.subscribe(&self.signal);
            }
            self.watch_destinations(watch_index, &key)?;
        }
        Ok(())
    }

    /// A randomly keyed hasher, so that clients cannot predict digests.
    pub fn hasher(&self) -> &ahash::RandomState {
        self.uses.hasher()
    }

    /// Watches the services that an entry routes to, because routes contain their cluster names.
    fn watch_destinations(&mut self, at: usize, key: &Rc<str>) -> RpcResult<()> {
        let xds = Rc::clone(&self.xds);
        let Some(service) = xds.names.parse_key(key) else { return Ok(()) };
        let Some(rules) = xds.rules.rules_for_service(&service) else { return Ok(()) };
        for host in rules.destinations() {
            let Some(destination) = xds.rules.resolve(host, service.namespace()) else { continue };
            let destination = self.watch_service(&destination)?;
            self.subscribe_on_first_use(&destination);
            if self.route_uses.entry(destination.id).or_default().insert((at, Rc::clone(key))) {
                let destinations = &mut self.watches[at].destinations;
                destinations.entry(Rc::clone(key)).or_default().push(destination);
            }
        }
        Ok(())
    }

    fn watch_service(&self, key: &ServiceKey) -> RpcResult<Rc<WatchedService>> {
        self.xds.services.watch(key).map_err(|_| {
            self.xds.metrics.inc(Counter::LimitXdsServices);
            let text = "the limit of watched services on this core is reached";
            RpcError::new(Status::ResourceExhausted, text)
        })
    }

    fn uses_service(&self, service: &WatchedService) -> bool {
        self.uses.contains_key(&service.id) || self.route_uses.contains_key(&service.id)
    }

    /// Subscribes to the service's changes if nothing uses it yet. Call it before adding a use.
    fn subscribe_on_first_use(&self, service: &WatchedService) {
        if !self.uses_service(service) {
            service.subscribe(&self.signal);
        }
    }

    pub fn remove_entry(&mut self, at: usize, key: &str) {
        let Some(entry) = self.watches[at].remove(key) else { return };
        if let Some(service) = entry.service {
            let uses = self.uses.get_mut(&service.id);
            if uses.is_some_and(|uses| !uses.on_entry_removed(&self.watches)) {
                self.uses.remove(&service.id);
            }
            self.unsubscribe_if_unused(&service);
        }
        let Some(destinations) = self.watches[at].destinations.remove(key) else { return };
        let entry_ref: EntryRef = (at, key.into());
        for service in destinations {
            if let Some(uses) = self.route_uses.get_mut(&service.id) {
                uses.remove(&entry_ref);
                if uses.is_empty() {
                    self.route_uses.remove(&service.id);
                }
            }
            self.unsubscribe_if_unused(&service);
        }
    }

    fn unsubscribe_if_unused(&self, service: &WatchedService) {
        if !self.uses_service(service) {
            service.unsubscribe(&self.signal);
        }
    }

    pub fn subscribe_wildcard(&mut self, at: usize) -> RpcResult<()> {
        self.watches[at].is_wildcard = true;
        if self.last_list_change.is_none() {
            self.last_list_change = Some(self.xds.catalog.list().latest_change());
            self.xds.catalog.subscribe(&self.signal);
        }
        if lists_services(&self.watches[at]) {
            let names: Vec<_> = self.xds.catalog.list().names.iter().cloned().collect();
            names.iter().try_for_each(|key| self.add_wildcard_entry(at, key))?;
        }
        Ok(())
    }

    /// Watches a listed service, unless the client may not read it.
    fn add_wildcard_entry(&mut self, at: usize, key: &ServiceKey) -> RpcResult<()> {
        if !self.access.may_read(&for_service(key)) {
            return Ok(());
        }
        self.add_entry(at, key.text(), Some(key.clone()))
    }

    /// Makes the next [`Self::load_readable_services`] apply the current permissions.
    pub fn on_permission_change(&mut self) {
        self.catalog_reader = None;
    }

    /// Completes the wildcard subscriptions after the first of them, or a change of permissions.
    /// Call it before building a response, which would otherwise lack linked services.
    pub async fn load_readable_services(&mut self) -> RpcResult<()> {
        if self.catalog_reader.is_some() || !self.watches.iter().any(lists_services) {
            return Ok(());
        }
        let reader = self.catalog_reader.insert(Rc::new(self.access.clone()));
        self.xds.catalog.add_reader(reader).await;
        self.update_wildcard_watches(None)
    }

    /// Whether a name has left the list only because the client may no longer read it. Like an own
    /// service, it keeps the resource that was sent.
    fn is_revoked_link(&self, at: usize, key: &ServiceKey) -> bool {
        self.watches[at].entries.get(key.text()).is_some_and(|entry| entry.sent.is_some())
            && !self.access.may_read(&for_service(key))
            && self.xds.catalog.is_linked(key)
    }

    pub fn unsubscribe_wildcard(&mut self, at: usize) {
        self.watches[at].is_wildcard = false;
        let entries = self.watches[at].entries.iter().filter(|(_, entry)| entry.is_wildcard);
        for key in entries.map(|(key, _)| Rc::clone(key)).collect::<Vec<_>>() {
            self.remove_entry(at, &key);
        }
    }

    /// How much longer to withhold responses that would remove a reconnecting client's resources.
    pub fn withhold_time_left(&self) -> Duration {
        let grace = self.grace_end.map(|end| end.saturating_duration_since(now()));
        self.xds.reregistration.remaining().max(grace.unwrap_or_default())
    }

    pub fn on_changes(&mut self, changes: &PendingChanges) -> RpcResult<()> {
        for id in &changes.services {
            let routes = self.route_uses.get(id).into_iter().flatten();
            let direct = self.uses.get(id).into_iter().flat_map(|uses| &uses.entries);
            for (at, key) in direct.chain(routes) {
                self.watches[*at].dirty.insert(Rc::clone(key));
            }
        }
        if changes.rules {
            for at in 0..self.watches.len() {
                if self.watches[at].kind == Kind::Routes {
                    self.watches[at].mark_all_dirty();
                    let keys: Vec<_> = self.watches[at].entries.keys().cloned().collect();
                    keys.iter().try_for_each(|key| self.watch_destinations(at, key))?;
                }
            }
        }
        match self.last_list_change {
            Some(seen) if changes.names => self.update_wildcard_watches(Some(seen)),
            _ => Ok(()),
        }
    }

    /// Applies the changes of the service list after number `seen`, or for `None` the whole list.
    fn update_wildcard_watches(&mut self, seen: Option<u64>) -> RpcResult<()> {
        let xds = Rc::clone(&self.xds);
        let list = xds.catalog.list();
        self.last_list_change = Some(list.latest_change());
        let changes: Option<Vec<_>> =
            seen.and_then(|seen| list.changes_since(seen)).map(|all| all.cloned().collect());
        for at in 0..self.watches.len() {
            if !lists_services(&self.watches[at]) {
                continue;
            }
            if self.watches[at].kind == Kind::ServiceEntry {
                // Adding or removing a service can change another's host or address in a collision.
                self.watches[at].mark_all_dirty();
            }
            let changes = match &changes {
                Some(changes) => changes.clone(),
                None => {
                    let entries =
                        self.watches[at].entries.iter().filter(|(_, entry)| entry.is_wildcard);
                    let current =
                        entries.filter_map(|(_, entry)| Some(entry.service.as_ref()?.key.clone()));
                    let removed =
                        current.filter(|key| !list.names.contains(key)).map(|key| (key, false));
                    let all = list.names.iter().map(|key| (key.clone(), true));
                    removed.chain(all).collect()
                }
            };
            for (key, is_added) in changes {
                let exists = self.watches[at].entries.contains_key(key.text());
                match is_added {
                    true if !exists => self.add_wildcard_entry(at, &key)?,
                    false if exists && !self.is_revoked_link(at, &key) => {
                        self.remove_entry(at, key.text())
                    }
                    _ => {}
                }
            }
        }
        Ok(())
    }

    fn resolve_entry(&self, watch: &Watch, key: &Rc<str>, entry: &WatchEntry) -> ResolvedResource {
        let Some(service) = &entry.service else { return ResolvedResource::Absent };
        if service.has_invalid_name() {
            return ResolvedResource::Absent;
        }
        if !self.access.may_read(&for_service(&service.key)) {
            // Keep a resource that was already sent: a role change may revoke access only briefly.
            if entry.sent.is_some() && !self.access.is_hidden_from_user(&service.key) {
                return ResolvedResource::Unknown;
            }
            // Send an empty endpoint list; if it were omitted, the client would keep the old one.
            if watch.kind == Kind::Endpoints && may_be_private(&service.key) {
                let empty = endpoints::build_endpoints(&[]).assignment.encode_to_vec();
                return ResolvedResource::Present(UnnamedResource::new(empty).with_name(key));
            }
            return ResolvedResource::Absent;
        }
        if watch.kind == Kind::Listener {
            return ResolvedResource::Present(routes::rds_listener(key));
        }
        let Some(state) = service.state() else { return ResolvedResource::Unknown };
        // The service's providers may not have re-registered yet.
        if state.is_empty && entry.sent.is_none() && watch.is_resumed() && self.xds.is_warming_up()
        {
            self.is_withholding.set(true);
            return ResolvedResource::Unknown;
        }
        if self.should_withhold_resource(watch, entry) {
            return ResolvedResource::Unknown;
        }
        let resource = match watch.kind {
            Kind::Cluster if entry.is_wildcard && state.port == 0 => None,
            Kind::Cluster if entry.is_wildcard => {
                Some(state.cluster(&self.cluster_names.name_for_service(&service.key, &state)))
            }
            Kind::Cluster => Some(state.cluster(key)),
            Kind::Endpoints if self.is_grpc_library => Some(state.endpoints_by_weight(key)),
            Kind::Endpoints => Some(state.endpoints(key)),
            Kind::Routes => return self.resolve_routes(key, &service.key),
            Kind::ServiceEntry => {
                let XdsServer { catalog, names, entry_options, .. } = &*self.xds;
                let identity = catalog.list().entry_identity(names, &service.key);
                let first_seen_ms = service.first_seen_ms();
                let entry = identity.and_then(|identity| {
                    state.istio_service_entry(names, *entry_options, identity, first_seen_ms)
                });
                if entry.is_none() && state.port > 0 && !service.is_omission_reported.replace(true)
                {
                    self.xds.report_omitted_entry(&service.key);
                }
                entry.map(|entry| match self.protocol {
                    Protocol::Delta => entry.bare,
                    _ => entry.wrapped,
                })
            }
            Kind::Listener | Kind::Other => None,
        };
        resource.map_or(ResolvedResource::Absent, ResolvedResource::Present)
    }

    /// Builds a service's routes, which lead to its own cluster or to its rules' destinations.
    fn resolve_routes(&self, name: &Rc<str>, service: &ServiceKey) -> ResolvedResource {
        let is_pending = Cell::new(false);
        let cluster = |destination: &ServiceKey| {
            if self.xds.names.route_target(name) == RouteTarget::Plain {
                return self.xds.names.host_name(destination);
            }
            if !self.access.may_read(&for_service(destination)) {
                return self.hidden_cluster_name(destination);
            }
            let state = self.xds.services.get(destination).and_then(|service| service.state());
            is_pending.set(is_pending.get() || state.is_none());
            state
                .map(|state| (*self.cluster_names.name_for_service(destination, &state)).to_owned())
                .unwrap_or_default()
        };
        let routes = match self.xds.rules.rules_for_service(service) {
            Some(rules) => rules.to_route_config(|host| {
                let destination = self.xds.rules.resolve(host, service.namespace());
                destination.map_or_else(|| host.to_owned(), |destination| cluster(&destination))
            }),
            None => routes::route_all_to_cluster(&cluster(service)),
        };
        if is_pending.get() {
            return ResolvedResource::Unknown;
        }
        ResolvedResource::Present(UnnamedResource::new(routes.encode_to_vec()).with_name(name))
    }

    /// The cluster name of a destination that the client may not read: the name sent before it lost
    /// access, if any. Otherwise the name has port 0, as if the service did not exist.
    fn hidden_cluster_name(&self, key: &ServiceKey) -> String {
        let watches = self.watches.iter().filter(|watch| watch.kind == Kind::Cluster);
        let mut sent = watches.filter_map(|watch| watch.entries.get(key.text())?.sent.as_ref());
        sent.next()
            .map_or_else(|| self.xds.names.cluster_name(key, 0), |sent| (*sent.name).to_owned())
    }

    /// Builds the next response, if any. It includes all changes since the previous one.
    pub fn next_response(&mut self) -> Option<EncodedMessage> {
        for kind in Kind::ALL {
            for at in 0..self.watches.len() {
                let watch = &self.watches[at];
                let is_due = watch.must_respond
                    || !watch.dirty.is_empty()
                    || !watch.removed.is_empty()
                    || !watch.initial_versions.is_empty();
                // A request can wake the stream before it has applied the latest service list.
                let is_loaded =
                    !watch.is_wildcard || self.xds.catalog.list().is_current(self.last_list_change);
                if watch.kind != kind || !is_due || !is_loaded {
                    continue;
                }
                let mut watch = std::mem::take(&mut self.watches[at]);
                let is_full = kind.needs_full_state() && self.protocol != Protocol::Delta;
                let response = match is_full {
                    true => self.full_response(&mut watch),
                    false => self.changed_resources_response(&mut watch),
                };
                self.watches[at] = watch;
                if response.is_some() {
                    return response;
                }
            }
        }
        None
    }

    /// Builds a response with all resources of a type, if any of them has changed.
    fn full_response(&mut self, watch: &mut Watch) -> Option<EncodedMessage> {
        if watch.must_respond && !self.is_watch_resolved(watch) {
            // Wait until all services are known; a partial response would delete resources.
            return None;
        }
        let mut has_changed = watch.must_respond || !watch.removed.is_empty();
        for key in std::mem::take(&mut watch.dirty) {
            let Some(entry) = watch.entries.get(&key) else { continue };
            let must_send = entry.must_send;
            let current = match self.resolve_entry(watch, &key, entry) {
                // Skip it for now; the stream is woken once the service's state is known.
                ResolvedResource::Unknown => continue,
                ResolvedResource::Absent => None,
                ResolvedResource::Present(current) => Some(current),
            };
            let previous = watch.set_sent(&key, current.clone());
            let version = |it: &Option<Rc<Resource>>| it.as_ref().map(|it| it.version);
            if version(&previous) == version(&current) && (current.is_some() || !must_send) {
                continue;
            }
            has_changed = true;
            if let (Some(_), Some(current)) = (previous, current)
                && watch.kind == Kind::Cluster
            {
                self.resend_endpoints(&current.name);
            }
        }
        if !has_changed {
            return None;
        }
        let may_name_clusters = watch.kind == Kind::Cluster && watch.is_wildcard;
        let must_wait =
            self.xds.is_warming_up() || (may_name_clusters && !self.withhold_time_left().is_zero());
        let differs = watch.initial_version_sum.is_some_and(|sum| sum != watch.version_sum);
        if differs && (must_wait || self.should_withhold_resource_set(watch)) {
            // The client may have a resource that this node still lacks or names differently.
            self.is_withholding.update(|is_withholding| is_withholding || must_wait);
            return None;
        }
        watch.initial_version_sum = None;
        (watch.must_respond, watch.removed) = (false, Vec::new());
        let resources = watch.entries.values().filter_map(|entry| entry.sent.clone()).collect();
        Some(self.encode_response(watch, resources, Vec::new()))
    }

    fn changed_resources_response(&mut self, watch: &mut Watch) -> Option<EncodedMessage> {
        let must_settle = watch.must_respond || !watch.initial_versions.is_empty();
        let is_settled = !must_settle || self.is_watch_resolved(watch);
        if watch.must_respond && !is_settled {
            // Wait for a complete first response, because a proxy starts serving with it.
            return None;
        }
        let (mut resources, mut removed, mut bytes) = (Vec::new(), Vec::new(), 0);
        removed.append(&mut watch.removed);
        while bytes < RESPONSE_BYTES
            && let Some(key) = watch.dirty.pop_first()
        {
            let Some(entry) = watch.entries.get(&key) else { continue };
            let is_required = entry.must_send;
            match self.resolve_entry(watch, &key, entry) {
                // Skip it for now; the stream is woken once the service's state is known.
                ResolvedResource::Unknown => {}
                ResolvedResource::Absent => {
                    let previous =
                        watch.set_sent(&key, None).map(|previous| Rc::clone(&previous.name));
                    removed.extend(previous.or(is_required.then_some(key)));
                }
                ResolvedResource::Present(current) => {
                    let initial = watch.initial_versions.remove(&current.name);
                    let is_same = |previous: &Rc<Resource>| previous.version == current.version;
                    let is_unchanged = entry.sent.as_ref().is_some_and(is_same) && !is_required;
                    let previous = watch.set_sent(&key, Some(Rc::clone(&current)));
                    if is_unchanged || initial == Some(current.version) {
                        continue;
                    }
                    bytes += current.content.len() + current.name.len();
                    if watch.kind == Kind::Cluster && previous.is_some() {
                        self.resend_endpoints(&current.name);
                    }
                    let previous = previous.map(|previous| Rc::clone(&previous.name));
                    removed.extend(previous.filter(|name| *name != current.name));
                    resources.push(current);
                }
            }
        }
        if is_settled && watch.dirty.is_empty() {
            self.remove_stale_resources(watch, &mut removed);
        }
        let is_delta = self.protocol == Protocol::Delta;
        let is_required = std::mem::take(&mut watch.must_respond);
        if resources.is_empty() && !(is_delta && (is_required || !removed.is_empty())) {
            return None;
        }
        Some(self.encode_response(watch, resources, removed))
    }

    /// Whether the client has received all requested resources that exist.
    pub fn is_up_to_date(&self) -> bool {
        self.watches.iter().all(|watch| !watch.must_respond && self.is_watch_resolved(watch))
    }

    /// Whether the content (or absence) of every resource that has not been sent yet is known.
    fn is_watch_resolved(&self, watch: &Watch) -> bool {
        let is_pending = |(key, entry): (&Rc<str>, &WatchEntry)| {
            entry.sent.is_none()
                && matches!(self.resolve_entry(watch, key, entry), ResolvedResource::Unknown)
        };
        !watch.entries.iter().any(is_pending)
    }

    /// Removes resources that the client has from an earlier stream and that no longer exist,
    /// unless their providers may still be re-registering, or may be on unreachable nodes.
    fn remove_stale_resources(&self, watch: &mut Watch, removed: &mut Vec<Rc<str>>) {
        if !watch.initial_versions.is_empty() && self.xds.is_warming_up() {
            self.is_withholding.set(true);
        } else if !self.xds.is_isolated() {
            removed.extend(watch.initial_versions.drain().map(|(name, _)| name));
        }
    }

    /// Resends a changed cluster's endpoints: a proxy waits for them even if they are unchanged.
    fn resend_endpoints(&mut self, name: &Rc<str>) {
        let watches = self.watches.iter_mut().filter(|watch| watch.kind == Kind::Endpoints);
        for watch in watches {
            if let Some(entry) = watch.entries.get_mut(name) {
                entry.must_send = true;
                watch.dirty.insert(Rc::clone(name));
            }
        }
    }

    fn encode_response(
        &mut self,
        watch: &mut Watch,
        resources: Vec<Rc<Resource>>,
        removed: Vec<Rc<str>>,
    ) -> EncodedMessage {
        self.responses += 1;
        self.xds.metrics.inc(Counter::XdsResponses);
        watch.nonce = self.responses.to_string();
        let message = watch.kind.type_url(&watch.url, self.protocol);
        let body = self.xds.bodies.get_or_encode(self.protocol, message, resources);
        super::wire::encode_response(self.protocol, watch, body, &removed)
    }
}
