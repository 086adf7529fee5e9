//! The subscriptions of one stream, and how its next response is built.

use super::Xds;
use super::cluster_names::ClusterNames;
use super::limits::{RECONNECT_GRACE, RESOURCES_PER_STREAM_MAX, RESPONSE_BYTES};
use super::names::Target;
use super::resource::{Content, Resource};
use super::routes;
use super::services::Service;
use super::signal::{Changes, Signal};
use super::watch::{Entry, Kind, Protocol, Watch};
use nacre_api::typed_api::{Reader, Refusal};
use nacre_node::reactor::task_calls::Encoded;
use nacre_node::telemetry::counter::Counter;
use nacre_proto::standard::Message;
use nacre_runtime::executor::now;
use nacre_shards::auth::resource::of_service;
use nacre_shards::key::ServiceKey;
use nacre_transport::grpc::Status;
use std::cell::Cell;
use std::collections::{HashMap, HashSet};
use std::rc::Rc;
use std::time::{Duration, Instant};

/// The state of one xDS stream.
pub struct Session {
    pub xds: Rc<Xds>,
    pub protocol: Protocol,
    /// The resource type, if the method serves only one.
    pub only: Option<&'static str>,
    pub signal: Rc<Signal>,
    pub reader: Reader,
    pub watches: Vec<Watch>,
    /// The client is a gRPC library, which honours only locality weights.
    pub is_grpc: bool,
    /// The entries that are derived from each service, by service id.
    uses: HashMap<u64, Uses, ahash::RandomState>,
    /// The route entries whose rules have a service as destination, by service id.
    leading: HashMap<u64, HashSet<Place, ahash::RandomState>, ahash::RandomState>,
    /// The last processed change of the service list; `None` without a wildcard subscription.
    seen: Option<u64>,
    /// The client has subscribed to routes.
    has_routes: bool,
    /// An update is being withheld, because this node has just started.
    pub is_withholding: Cell<bool>,
    pub cluster_names: ClusterNames,
    /// Until when a reconnecting proxy may still name its clusters. See [`RECONNECT_GRACE`].
    pub grace_end: Option<Instant>,
    responses: u64,
}

/// An index into `watches`, and the name of an entry in that watch.
type Place = (usize, Rc<str>);

/// The entries derived from one service: nearly always one or two, for each of thousands of
/// services.
#[derive(Default)]
struct Uses {
    live: usize,
    /// May include removed entries.
    places: Vec<Place>,
}

impl Uses {
    fn add(&mut self, place: Place) {
        if self.places.len() < 2 {
            self.places.reserve_exact(1);
        }
        self.live += 1;
        self.places.push(place);
    }

    /// Call after an entry was removed. Returns whether any is left.
    fn remove(&mut self, watches: &[Watch]) -> bool {
        self.live -= 1;
        if self.places.len() > 2 * self.live + 2 {
            self.places.retain(|(at, key)| watches[*at].entries.contains_key(key));
        }
        self.live > 0
    }
}

/// The result of resolving an entry to a resource.
enum Found {
    /// Not known yet, or withheld: the client keeps what it has.
    Unknown,
    Absent,
    Present(Rc<Resource>),
}

type Outcome<T> = Result<T, Refusal>;

impl Session {
    pub fn new(
        xds: Rc<Xds>,
        (protocol, only): (Protocol, Option<&'static str>),
        reader: Reader,
    ) -> Self {
        Self {
            xds,
            protocol,
            only,
            signal: Rc::default(),
            reader,
            watches: Vec::new(),
            is_grpc: false,
            uses: HashMap::default(),
            leading: HashMap::default(),
            seen: None,
            has_routes: false,
            is_withholding: Cell::new(false),
            cluster_names: ClusterNames::default(),
            grace_end: Some(now() + RECONNECT_GRACE),
            responses: 0,
        }
    }

    /// Subscribes to a resource. `service` is set for wildcard entries; otherwise it is parsed from
    /// the name.
    pub fn add(&mut self, at: usize, name: &str, service: Option<ServiceKey>) -> Outcome<()> {
        let resources: usize = self.watches.iter().map(|watch| watch.entries.len()).sum();
        if resources >= RESOURCES_PER_STREAM_MAX {
            self.xds.metrics.inc(Counter::LimitXdsResources);
            let text = format!("a stream may watch at most {RESOURCES_PER_STREAM_MAX} resources");
            return Err(Refusal::new(Status::ResourceExhausted, text));
        }
        let is_of_all = service.is_some();
        let service = service.or_else(|| self.xds.names.service(name));
        let service = service.map(|key| self.service(&key)).transpose()?;
        let shared = service.as_ref().map(|service| service.shared(name));
        let key = shared.unwrap_or_else(|| name.into());
        if let Some(service) = &service {
            self.join(service);
            self.uses.entry(service.id).or_default().add((at, Rc::clone(&key)));
        }
        self.watches[at].due.insert(Rc::clone(&key));
        self.watches[at].entries.insert(Rc::clone(&key), Entry::new(service, is_of_all));
        if self.watches[at].kind == Kind::Routes {
            if !std::mem::replace(&mut self.has_routes, true) {
                self.xds.rules.follow(&self.signal);
            }
            self.follow_destinations(at, &key)?;
        }
        Ok(())
    }

    /// A randomly keyed hasher, so that clients cannot predict digests.
    pub fn hashes(&self) -> &ahash::RandomState {
        self.uses.hasher()
    }

    /// Watches the destination services of this entry's route rules, because the routes contain
    /// their cluster names.
    fn follow_destinations(&mut self, at: usize, key: &Rc<str>) -> Outcome<()> {
        let xds = Rc::clone(&self.xds);
        let Some(service) = xds.names.service(key) else { return Ok(()) };
        let Some(rules) = xds.rules.of(&service) else { return Ok(()) };
        for host in rules.destinations() {
            let Some(to) = xds.rules.service(host, service.namespace()) else { continue };
            let to = self.service(&to)?;
            self.join(&to);
            if self.leading.entry(to.id).or_default().insert((at, Rc::clone(key))) {
                let destinations = &mut self.watches[at].destinations;
                destinations.entry(Rc::clone(key)).or_default().push(to);
            }
        }
        Ok(())
    }

    fn service(&self, key: &ServiceKey) -> Outcome<Rc<Service>> {
        self.xds.services.follow(key).map_err(|_| {
            self.xds.metrics.inc(Counter::LimitXdsServices);
            let text = "the limit of watched services on this core is reached";
            Refusal::new(Status::ResourceExhausted, text)
        })
    }

    fn has_use_of(&self, service: &Service) -> bool {
        self.uses.contains_key(&service.id) || self.leading.contains_key(&service.id)
    }

    /// Subscribes to changes of the service. Call it before the first use is recorded.
    fn join(&self, service: &Service) {
        if !self.has_use_of(service) {
            service.join(&self.signal);
        }
    }

    /// Unsubscribes from a resource.
    pub fn remove(&mut self, at: usize, key: &str) {
        let Some(entry) = self.watches[at].remove(key) else { return };
        if let Some(service) = entry.service {
            let uses = self.uses.get_mut(&service.id);
            if uses.is_some_and(|uses| !uses.remove(&self.watches)) {
                self.uses.remove(&service.id);
            }
            self.leave(&service);
        }
        let Some(destinations) = self.watches[at].destinations.remove(key) else { return };
        let place: Place = (at, key.into());
        for service in destinations {
            if let Some(uses) = self.leading.get_mut(&service.id) {
                uses.remove(&place);
                if uses.is_empty() {
                    self.leading.remove(&service.id);
                }
            }
            self.leave(&service);
        }
    }

    /// Unsubscribes from changes of the service if no entry uses it any more.
    fn leave(&self, service: &Service) {
        if !self.has_use_of(service) {
            service.leave(&self.signal);
        }
    }

    /// Starts the wildcard subscription of a type.
    pub fn add_all(&mut self, at: usize) -> Outcome<()> {
        self.watches[at].is_wildcard = true;
        if self.seen.is_none() {
            self.seen = Some(self.xds.directory.list().latest());
            self.xds.directory.follow(&self.signal);
        }
        if matches!(self.watches[at].kind, Kind::Cluster | Kind::ServiceEntry) {
            let names: Vec<_> = self.xds.directory.list().names.iter().cloned().collect();
            for key in names {
                self.add(at, key.text(), Some(key.clone()))?;
            }
        }
        Ok(())
    }

    /// Ends the wildcard subscription of a type.
    pub fn remove_all(&mut self, at: usize) {
        self.watches[at].is_wildcard = false;
        let entries = self.watches[at].entries.iter().filter(|(_, entry)| entry.is_of_all);
        for key in entries.map(|(key, _)| Rc::clone(key)).collect::<Vec<_>>() {
            self.remove(at, &key);
        }
    }

    /// How much longer a response that would remove resources from a reconnecting client is
    /// withheld.
    pub fn withholding_left(&self) -> Duration {
        let grace = self.grace_end.map(|end| end.saturating_duration_since(now()));
        self.xds.redo.left().max(grace.unwrap_or_default())
    }

    /// Marks the entries that are affected by the changes as dirty.
    pub fn changed(&mut self, changes: &Changes) -> Outcome<()> {
        for id in &changes.services {
            let leading = self.leading.get(id).into_iter().flatten();
            let places = self.uses.get(id).into_iter().flat_map(|uses| &uses.places);
            for (at, key) in places.chain(leading) {
                self.watches[*at].due.insert(Rc::clone(key));
            }
        }
        if changes.rules {
            for at in 0..self.watches.len() {
                if self.watches[at].kind == Kind::Routes {
                    self.watches[at].look_at_all();
                    let keys: Vec<_> = self.watches[at].entries.keys().cloned().collect();
                    keys.iter().try_for_each(|key| self.follow_destinations(at, key))?;
                }
            }
        }
        if changes.names { self.follow_names() } else { Ok(()) }
    }

    fn follow_names(&mut self) -> Outcome<()> {
        let Some(seen) = self.seen else { return Ok(()) };
        let xds = Rc::clone(&self.xds);
        let list = xds.directory.list();
        self.seen = Some(list.latest());
        let changes: Option<Vec<_>> = list.since(seen).map(|all| all.cloned().collect());
        let of_all = |watch: &Watch| {
            watch.is_wildcard && matches!(watch.kind, Kind::Cluster | Kind::ServiceEntry)
        };
        for at in 0..self.watches.len() {
            if !of_all(&self.watches[at]) {
                continue;
            }
            if self.watches[at].kind == Kind::ServiceEntry {
                // The host of a service depends on the names of the others.
                self.watches[at].look_at_all();
            }
            let changes = match &changes {
                Some(changes) => changes.clone(),
                None => {
                    let entries = self.watches[at].entries.iter().filter(|(_, of)| of.is_of_all);
                    let had = entries.filter_map(|(_, of)| Some(of.service.as_ref()?.key.clone()));
                    let gone = had.filter(|key| !list.names.contains(key)).map(|key| (key, false));
                    let all = list.names.iter().map(|key| (key.clone(), true));
                    gone.chain(all).collect()
                }
            };
            for (key, has_come) in changes {
                let is_there = self.watches[at].entries.contains_key(key.text());
                match has_come {
                    true if !is_there => self.add(at, key.text(), Some(key.clone()))?,
                    false if is_there => self.remove(at, key.text()),
                    _ => {}
                }
            }
        }
        Ok(())
    }

    fn find(&self, watch: &Watch, key: &Rc<str>, entry: &Entry) -> Found {
        let Some(service) = &entry.service else { return Found::Absent };
        if service.is_impossible() {
            return Found::Absent;
        }
        if !self.reader.may_read(&of_service(&service.key)) {
            // Keep what was sent, so that replacing a role in two steps does not remove a proxy's
            // clusters in between.
            return if entry.sent.is_some() { Found::Unknown } else { Found::Absent };
        }
        if watch.kind == Kind::Listener {
            return Found::Present(routes::listener(key));
        }
        let Some(state) = service.state() else { return Found::Unknown };
        // The service's providers may not have re-registered yet.
        if state.is_empty && entry.sent.is_none() && watch.has_returned() && self.xds.is_early() {
            self.is_withholding.set(true);
            return Found::Unknown;
        }
        let resource = match watch.kind {
            Kind::Cluster if entry.is_of_all && state.port == 0 => None,
            Kind::Cluster if entry.is_of_all => {
                Some(state.cluster(&self.cluster_names.get(&service.key, &state)))
            }
            Kind::Cluster => Some(state.cluster(key)),
            Kind::Endpoints if self.is_grpc => Some(state.endpoints_by_weight(key)),
            Kind::Endpoints => Some(state.endpoints(key)),
            Kind::Routes => return self.routes(key, &service.key),
            Kind::ServiceEntry => {
                let is_displaced =
                    self.xds.directory.list().is_displaced(&self.xds.names, &service.key);
                let entry = state.entry(&self.xds.names, service.since(), is_displaced);
                entry.map(|entry| match self.protocol {
                    Protocol::Delta => Rc::clone(&entry.bare),
                    _ => Rc::clone(&entry.wrapped),
                })
            }
            Kind::Listener | Kind::Other => None,
        };
        resource.map_or(Found::Absent, Found::Present)
    }

    /// The routes for a service: to its cluster, or to the destinations of its rules.
    fn routes(&self, name: &Rc<str>, service: &ServiceKey) -> Found {
        let is_open = Cell::new(false);
        let cluster = |to: &ServiceKey| {
            if self.xds.names.target(name) == Target::Plain {
                return self.xds.names.host(to);
            }
            if !self.reader.may_read(&of_service(to)) {
                return self.hidden_cluster(to);
            }
            let state = self.xds.services.known(to).and_then(|service| service.state());
            is_open.set(is_open.get() || state.is_none());
            state.map(|state| (*self.cluster_names.get(to, &state)).to_owned()).unwrap_or_default()
        };
        let routes = match self.xds.rules.of(service) {
            Some(rules) => rules.routes(|host| {
                let to = self.xds.rules.service(host, service.namespace());
                to.map_or_else(|| host.to_owned(), |to| cluster(&to))
            }),
            None => routes::to_cluster(&cluster(service)),
        };
        if is_open.get() {
            return Found::Unknown;
        }
        Found::Present(Content::new(routes.encode_to_vec()).named(name))
    }

    /// The cluster name of a destination that the client may not read. It has port 0, like that of
    /// a service that does not exist, unless the client kept the cluster when it lost access.
    fn hidden_cluster(&self, key: &ServiceKey) -> String {
        let watches = self.watches.iter().filter(|watch| watch.kind == Kind::Cluster);
        let mut sent = watches.filter_map(|watch| watch.entries.get(key.text())?.sent.as_ref());
        sent.next().map_or_else(|| self.xds.names.cluster(key, 0), |sent| (*sent.name).to_owned())
    }

    /// The next response to send. It includes all changes since the previous one.
    pub fn respond(&mut self) -> Option<Encoded> {
        for kind in Kind::ALL {
            for at in 0..self.watches.len() {
                let watch = &self.watches[at];
                let is_due = watch.is_owed
                    || !watch.due.is_empty()
                    || !watch.lost.is_empty()
                    || !watch.known.is_empty();
                let is_known = !watch.is_wildcard || self.xds.directory.list().is_known;
                if watch.kind != kind || !is_due || !is_known {
                    continue;
                }
                let mut watch = std::mem::take(&mut self.watches[at]);
                let is_whole = kind.is_whole() && self.protocol != Protocol::Delta;
                let response = match is_whole {
                    true => self.whole(&mut watch),
                    false => self.part(&mut watch),
                };
                self.watches[at] = watch;
                if response.is_some() {
                    return response;
                }
            }
        }
        None
    }

    /// A response with all resources of a type, if any of them has changed.
    fn whole(&mut self, watch: &mut Watch) -> Option<Encoded> {
        if watch.is_owed && !self.is_settled(watch) {
            // The first response must not remove resources that the client already has.
            return None;
        }
        let mut is_news = watch.is_owed || !watch.lost.is_empty();
        for key in std::mem::take(&mut watch.due) {
            let Some(entry) = watch.entries.get(&key) else { continue };
            let is_owed = entry.is_owed;
            let now = match self.find(watch, &key, entry) {
                // The service sends a notification once its state is known.
                Found::Unknown => continue,
                Found::Absent => None,
                Found::Present(now) => Some(now),
            };
            let had = watch.set_sent(&key, now.clone());
            let version = |of: &Option<Rc<Resource>>| of.as_ref().map(|of| of.version);
            if version(&had) == version(&now) && (now.is_some() || !is_owed) {
                continue;
            }
            is_news = true;
            if let (Some(_), Some(now)) = (had, now)
                && watch.kind == Kind::Cluster
            {
                self.owe_endpoints(&now.name);
            }
        }
        if !is_news {
            return None;
        }
        let may_name_clusters = watch.kind == Kind::Cluster && watch.is_wildcard;
        let must_wait =
            self.xds.is_early() || (may_name_clusters && !self.withholding_left().is_zero());
        if watch.known_sum.is_some_and(|known| known != watch.sum) && must_wait {
            // The client has a resource that this node does not have yet, or has under another
            // name.
            self.is_withholding.set(true);
            return None;
        }
        watch.known_sum = None;
        (watch.is_owed, watch.lost) = (false, Vec::new());
        let resources = watch.entries.values().filter_map(|entry| entry.sent.clone()).collect();
        Some(self.encode(watch, resources, Vec::new()))
    }

    /// A response with the changed resources of a type, up to the size limit.
    fn part(&mut self, watch: &mut Watch) -> Option<Encoded> {
        let must_settle = watch.is_owed || !watch.known.is_empty();
        let is_settled = !must_settle || self.is_settled(watch);
        if watch.is_owed && !is_settled {
            // The first response is as complete as possible, because a proxy starts serving with
            // it.
            return None;
        }
        let (mut resources, mut removed, mut bytes) = (Vec::new(), Vec::new(), 0);
        removed.append(&mut watch.lost);
        while bytes < RESPONSE_BYTES
            && let Some(key) = watch.due.pop_first()
        {
            let Some(entry) = watch.entries.get(&key) else { continue };
            let is_owed = entry.is_owed;
            match self.find(watch, &key, entry) {
                // The service sends a notification once its state is known.
                Found::Unknown => {}
                Found::Absent => {
                    let had = watch.set_sent(&key, None).map(|had| Rc::clone(&had.name));
                    removed.extend(had.or(is_owed.then_some(key)));
                }
                Found::Present(now) => {
                    let known = watch.known.remove(&now.name);
                    let is_same = |had: &Rc<Resource>| had.version == now.version;
                    let has_it = entry.sent.as_ref().is_some_and(is_same) && !is_owed;
                    let had = watch.set_sent(&key, Some(Rc::clone(&now)));
                    if has_it || known == Some(now.version) {
                        continue;
                    }
                    bytes += now.content.len() + now.name.len();
                    if watch.kind == Kind::Cluster && had.is_some() {
                        self.owe_endpoints(&now.name);
                    }
                    let had = had.map(|had| Rc::clone(&had.name));
                    removed.extend(had.filter(|name| *name != now.name));
                    resources.push(now);
                }
            }
        }
        if is_settled && watch.due.is_empty() {
            self.remove_unknown(watch, &mut removed);
        }
        let is_delta = self.protocol == Protocol::Delta;
        let is_owed = std::mem::take(&mut watch.is_owed);
        if resources.is_empty() && !(is_delta && (is_owed || !removed.is_empty())) {
            return None;
        }
        Some(self.encode(watch, resources, removed))
    }

    /// Whether the client has received all requested resources that exist.
    pub fn has_answered(&self) -> bool {
        self.watches.iter().all(|watch| !watch.is_owed && self.is_settled(watch))
    }

    /// Whether every entry that has not been sent yet can be resolved.
    fn is_settled(&self, watch: &Watch) -> bool {
        let is_open = |(key, entry): (&Rc<str>, &Entry)| {
            entry.sent.is_none() && matches!(self.find(watch, key, entry), Found::Unknown)
        };
        !watch.entries.iter().any(is_open)
    }

    /// Removes resources that the client has from an earlier stream and that no longer exist,
    /// unless their providers may still be re-registering.
    fn remove_unknown(&self, watch: &mut Watch, removed: &mut Vec<Rc<str>>) {
        if !watch.known.is_empty() && self.xds.is_early() {
            self.is_withholding.set(true);
        } else {
            removed.extend(watch.known.drain().map(|(name, _)| name));
        }
    }

    /// Resends a changed cluster's endpoints: a proxy waits for them even if they are unchanged.
    fn owe_endpoints(&mut self, name: &Rc<str>) {
        let watches = self.watches.iter_mut().filter(|watch| watch.kind == Kind::Endpoints);
        for watch in watches {
            if let Some(entry) = watch.entries.get_mut(name) {
                entry.is_owed = true;
                watch.due.insert(Rc::clone(name));
            }
        }
    }

    fn encode(
        &mut self,
        watch: &mut Watch,
        resources: Vec<Rc<Resource>>,
        removed: Vec<Rc<str>>,
    ) -> Encoded {
        self.responses += 1;
        self.xds.metrics.inc(Counter::XdsResponses);
        watch.nonce = self.responses.to_string();
        let message = watch.kind.message(&watch.url, self.protocol);
        let body = self.xds.bodies.of(self.protocol, message, resources);
        super::wire::response(self.protocol, watch, body, &removed)
    }
}
