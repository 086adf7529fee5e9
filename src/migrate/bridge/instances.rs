//! Mirrors the ephemeral instances of each server to the other.
//!
//! Each round compares the full lists of both servers, so it repairs any missed changes.

mod operator_edits;

use super::access::instance_digest;
use super::discovery::PersistentInstances;
use super::holds::HoldTracker;
use super::liveness::LivenessMonitor;
use super::mirrors::{self, BRIDGE_KEYS, MARK, MirrorRecord, MirrorRecords, MirrorStep, is_mirror};
use super::options::SIDE_NAMES;
use super::overrides::OverrideTracker;
use super::precedence::PrecedenceTracker;
use super::service_names::ServiceNames;
use super::writer::{MirrorWriteResult, MirrorWriter};
use crate::ai_layout::MCP_SERVICE_GROUP;
use crate::http::HttpError;
use crate::item::Item;
use crate::parallel;
use crate::services::{Instance, InstanceKey, ServiceName};
use crate::side::{ApiVersion, Server};
use nacre_runtime::clock::Epoch;
use std::collections::{BTreeSet, HashMap, HashSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// How long clients may need to re-register after their server was down or its address was taken
/// over. Most take seconds; a Java client took 100 s after a one-minute Nacos outage.
const REREGISTER_MS: u64 = 120_000;

/// How long a mirror left by an earlier bridge run is kept while its source instance is unlisted,
/// as after a server restart. The mirror gets no heartbeats meanwhile, so it may expire sooner.
const ADOPTED_GRACE_MS: u64 = 15_000;

/// How long after startup Nacos may still be replaying its Raft log although it reports being up.
/// Persistent instances that appear or disappear meanwhile may be replayed changes.
const REPLAY_MS: u64 = 30_000;

/// How long the instances of an unreachable server are kept on the other one.
pub const RETENTION_MS: u64 = 600_000;

/// How long a server must be unreachable before its host name is resolved again.
const RESOLVE_AFTER_MS: u64 = 10_000;

/// How long a round waits for an unreachable server. Short, so that mirrors get their heartbeats.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(2);

const CONNECTIONS_POLL_MS: u64 = 5_000;

#[derive(Debug, Clone)]
struct ListedInstance {
    instance: Instance,
    /// When its server last listed the instance; `None` if only an earlier run's mirror shows it.
    at_ms: Option<u64>,
}

type Originals = HashMap<ServiceName, HashMap<InstanceKey, ListedInstance>>;

/// The bridge's state for one server, including the instances that its clients have registered.
struct ServerState<'a> {
    side: &'a Server,
    liveness: LivenessMonitor,
    /// Whether a request has timed out since the last [`ServerState::check_liveness`].
    has_timed_out: AtomicBool,
    /// The mirrors that the bridge has registered on this server.
    records: HashMap<ServiceName, MirrorRecords>,
    connections: Option<u64>,
    /// The instances that clients registered (not the bridge), as of the last reliable listing.
    originals: Originals,
    /// When the server last became reachable. Instances that it has not listed since then are kept
    /// for [`REREGISTER_MS`], or for [`ADOPTED_GRACE_MS`] if the server has never been seen down.
    up_since_ms: u64,
    has_been_down: bool,
    down_since_ms: Option<u64>,
    /// Whether the server accepts mirrored instances although it counts as down, being not ready.
    is_write_only: bool,
    /// Whether the mirrors that earlier bridge runs left on this server have been adopted.
    has_adopted: bool,
}

#[derive(Debug, Clone, Default)]
pub struct RoundReport {
    /// Number of instances that clients have registered on the old and on the new server.
    pub instances: [usize; 2],
    pub services: usize,
    /// Number of mirrored instances and holds (disabled addresses) created, changed or removed.
    pub changes: usize,
    /// Number of changes to mirrored instances that a server rejected.
    pub rejected: usize,
    /// Whether the old and the new server are reachable.
    pub is_up: [bool; 2],
    pub took_ms: u64,
    /// Whether the bridge's old and new addresses both lead to the new server.
    pub is_same_server: bool,
    /// Whether the bridge is done: both addresses reach the new server, and no mirrors remain.
    pub is_finished: bool,
    /// The gRPC connections to all members of the old and of the new cluster; `None` if unknown.
    pub connections: [Option<u64>; 2],
    pub failures: Vec<String>,
    /// Report lines for mirrors that an operator edited, and for MCP services left unmirrored.
    pub unsynced: Vec<String>,
    /// Report lines for the instances that the bridge keeps disabled on the new server.
    pub held: Vec<String>,
    pub persistent: Arc<PersistentInstances>,
}

pub struct EphemeralReconciler<'a> {
    servers: [ServerState<'a>; 2],
    /// Tracks operators' instance overrides on the old server, if it does not report them.
    pub overrides: OverrideTracker,
    pub holds: HoldTracker,
    pub precedence: PrecedenceTracker,
    clock: Epoch,
    jobs: usize,
    is_read_only: bool,
    services: BTreeSet<ServiceName>,
    /// When the old and the new address were first found to lead to the same server.
    same_since_ms: Option<u64>,
    connections_due_ms: u64,
    failures: Vec<String>,
    /// A report line for each MCP service that was not mirrored because of its visibility scope.
    mismatches: BTreeSet<String>,
}

/// The instances of each service on the two servers.
type ListsBySide = [HashMap<ServiceName, Vec<Instance>>; 2];

impl<'a> EphemeralReconciler<'a> {
    pub fn new(sides: [&'a Server; 2], jobs: usize, is_read_only: bool, clock: Epoch) -> Self {
        let server = |side: &'a Server| ServerState {
            side,
            liveness: LivenessMonitor::start(side.http.resolver().clone(), clock),
            has_timed_out: AtomicBool::new(false),
            records: HashMap::new(),
            connections: None,
            originals: Originals::new(),
            up_since_ms: clock.elapsed_ms(),
            has_been_down: false,
            down_since_ms: None,
            is_write_only: false,
            has_adopted: false,
        };
        Self {
            servers: sides.map(server),
            overrides: OverrideTracker::default(),
            holds: HoldTracker::default(),
            precedence: PrecedenceTracker::default(),
            clock,
            jobs,
            is_read_only,
            services: BTreeSet::new(),
            same_since_ms: None,
            connections_due_ms: 0,
            mismatches: BTreeSet::new(),
            failures: Vec::new(),
        }
    }

    /// Reads both servers and syncs their mirrors. `has_same_id`: both report the same cluster ID.
    pub fn run_round(
        &mut self,
        names: &[ServiceNames; 2],
        has_same_id: bool,
        now_ms: u64,
    ) -> RoundReport {
        for (server, names) in self.servers.iter_mut().zip(names) {
            let has_stayed_up = server.check_liveness(now_ms);
            if !names.is_listed {
                server.mark_down(now_ms);
            }
            server.mark_up_if_recovered(has_stayed_up, names.is_listed, now_ms);
        }
        self.failures = names.iter().flat_map(|it| it.failures.clone()).collect();
        let tracked = self
            .servers
            .iter()
            .flat_map(|server| server.originals.keys().chain(server.records.keys()))
            .chain(self.overrides.services())
            .chain(self.holds.services())
            .chain(self.precedence.services());
        self.services = names.iter().flat_map(|it| &it.names).chain(tracked).cloned().collect();
        let mut lists = self.read_lists(now_ms);
        // Poll connection counts after listing, when a hung server is already marked as down.
        if now_ms >= self.connections_due_ms {
            self.connections_due_ms = now_ms + CONNECTIONS_POLL_MS;
            for server in &mut self.servers {
                server.connections =
                    server.require_reachable().ok().and_then(Server::connection_count);
            }
        }
        for at in [0, 1] {
            self.read_overrides(at, &mut lists);
        }
        if self.servers[0].side.hides_overrides() && self.same_since_ms.is_none() && !has_same_id {
            self.track_overrides(&mut lists[0], now_ms);
        }
        self.adopt_existing_mirrors(&lists);
        for at in [0, 1] {
            self.servers[at].update_mirror_records(&mut lists[at], SIDE_NAMES[at], now_ms);
        }
        if self.same_since_ms.is_some() || has_same_id || is_same_server(&lists) {
            // The old server is gone, so only an operator can resolve the instances still held.
            let [held, unsynced] = HoldTracker::default().report_lines(&lists[1]);
            return RoundReport { held, unsynced, ..self.run_round_after_takeover(&lists, now_ms) };
        }
        // Sync holds before mirrors: a hold can be changed only while its address has an instance.
        let edit_changes = self.follow_nacos_edits(&lists, now_ms);
        let [held, unresolved] = self.holds.report_lines(&lists[1]);
        for at in [0, 1] {
            self.servers[at].update_originals(&lists[at], now_ms);
            if self.servers[at].is_write_only {
                lists[at] = self.servers[at].recorded_lists(&self.services);
            }
        }
        let (changes, rejected) = self.sync_mirrors(&lists, &[0, 1], now_ms);
        let (persistent, mut unsynced) = (
            Arc::new(self.persistent_instances(&lists, now_ms)),
            self.describe_edited_mirrors(&lists, now_ms),
        );
        unsynced.extend(std::mem::take(&mut self.mismatches));
        unsynced.extend(self.overrides.describe_lost_overrides());
        unsynced.extend(unresolved);
        let changes = changes + edit_changes;
        RoundReport { changes, rejected, persistent, unsynced, held, ..self.base_report() }
    }

    /// Returns a report line for each mirror that an operator has edited or a client has claimed.
    fn describe_edited_mirrors(&self, lists: &ListsBySide, now_ms: u64) -> Vec<String> {
        let mut lines = Vec::new();
        for (at, server) in self.servers.iter().enumerate() {
            for (name, records) in &server.records {
                let list = lists[at].get(name).map(Vec::as_slice).unwrap_or_default();
                let edited = mirrors::edited_mirrors(list, records, now_ms).into_iter();
                let edited = edited.map(|it| (it.key(), "its mirror has an override"));
                let claimed = records.iter().filter(|(_, it)| it.is_claimed());
                let claimed =
                    claimed.map(|(key, _)| (key.clone(), "its client has a mirror's values"));
                lines.extend(edited.chain(claimed).map(|(key, text)| {
                    let item = Item::Instance(name.clone(), key);
                    format!("{item}: {text} on the {} server", SIDE_NAMES[at])
                }));
            }
        }
        lines.sort();
        lines
    }

    /// On the first read of each server, takes over the mirrors that an earlier bridge run left.
    fn adopt_existing_mirrors(&mut self, lists: &ListsBySide) {
        for (to, from) in [(0, 1), (1, 0)] {
            if self.servers[to].has_adopted {
                continue;
            }
            self.servers[to].has_adopted = self.servers[to].down_since_ms.is_none();
            for (name, list) in &lists[to] {
                for mirror in list.iter().filter(|it| is_mirror(it)) {
                    let key = mirror.key();
                    let other =
                        lists[from].get(name).into_iter().flatten().find(|it| it.key() == key);
                    let has_client = || list.iter().any(|it| it.key() == key && !is_mirror(it));
                    // If the other server mirrors this mirror, a client took it in an earlier run.
                    let is_claimed = !self.servers[to].side.has_conditional_mirrors()
                        && self.servers[from].side.has_conditional_mirrors()
                        && other.is_some_and(is_mirror)
                        && !has_client();
                    let records = self.servers[to].records.entry(name.clone()).or_default();
                    if records.contains_key(&key) {
                        continue;
                    }
                    if is_claimed {
                        records.insert(key, MirrorRecord::new_claimed(mirror));
                        continue;
                    }
                    records.insert(key.clone(), MirrorRecord::from_earlier_run(mirror, other));
                    let originals = self.servers[from].originals.entry(name.clone()).or_default();
                    let adopted =
                        ListedInstance { instance: mirrors::to_original(mirror), at_ms: None };
                    originals.entry(key).or_insert(adopted);
                }
            }
        }
    }

    fn persistent_instances(&self, lists: &ListsBySide, now_ms: u64) -> PersistentInstances {
        let incarnation = |server: &ServerState<'_>| {
            let is_current = server.down_since_ms.is_none() && !server.is_replaying(now_ms);
            is_current.then_some(server.up_since_ms)
        };
        let incarnations = self.servers.each_ref().map(incarnation);
        let mut found = PersistentInstances { incarnations, ..PersistentInstances::default() };
        for at in [0, 1] {
            for (name, list) in &lists[at] {
                for instance in list.iter().filter(|it| !it.ephemeral) {
                    let item = Item::Instance(name.clone(), instance.key());
                    found.unhealthy[at].extend((!instance.healthy).then(|| item.clone()));
                    found.digests.entry(item).or_default()[at] = Some(instance_digest(instance));
                }
            }
        }
        found
    }

    /// Runs a sync round after the new server has taken over the old server's address. Mirrored
    /// instances are kept until the old server's clients have re-registered.
    fn run_round_after_takeover(&mut self, lists: &ListsBySide, now_ms: u64) -> RoundReport {
        let since_ms = *self.same_since_ms.get_or_insert(now_ms);
        let originals = &mut self.servers[0].originals;
        if now_ms >= since_ms + REREGISTER_MS {
            originals.clear();
        }
        for (name, list) in &lists[1] {
            let Some(pending) = originals.get_mut(name) else { continue };
            for listed in list.iter().filter(|one| !is_mirror(one)) {
                pending.remove(&listed.key());
            }
            if pending.is_empty() {
                originals.remove(name);
            }
        }
        let (changes, rejected) = self.sync_mirrors(lists, &[1], now_ms);
        let is_finished = self.servers[0].originals.is_empty() && changes + rejected == 0;
        RoundReport { changes, rejected, is_same_server: true, is_finished, ..self.base_report() }
    }

    fn base_report(&self) -> RoundReport {
        let count = |server: &ServerState<'_>| server.originals.values().map(HashMap::len).sum();
        RoundReport {
            instances: [count(&self.servers[0]), count(&self.servers[1])],
            services: self.services.len(),
            is_up: self.servers.each_ref().map(|server| server.down_since_ms.is_none()),
            connections: self.servers.each_ref().map(|server| server.connections),
            failures: self.failures.clone(),
            ..RoundReport::default()
        }
    }

    /// Lists all services' instances on both servers, omitting services that could not be read.
    fn read_lists(&mut self, now_ms: u64) -> ListsBySide {
        let queries: Vec<(usize, ServiceName)> = self
            .services
            .iter()
            .flat_map(|name| [(0, name.clone()), (1, name.clone())])
            .filter(|(at, _)| self.servers[*at].down_since_ms.is_none())
            .collect();
        let (mut lists, mut is_unreachable) = self.read_namespace_lists(&queries);
        let mut queries = queries;
        queries.retain(|(at, name)| !is_unreachable[*at] && !lists[*at].contains_key(name));
        let servers = &self.servers;
        let result = parallel::map(&queries, self.jobs, |(at, name)| {
            servers[*at].call(|it| it.get_instances(name))
        });
        for ((at, name), result) in queries.into_iter().zip(result) {
            match result {
                Ok(list) => {
                    lists[at].insert(name, list);
                }
                Err(error) if error.is_not_found() => {
                    lists[at].insert(name, Vec::new());
                }
                Err(error) => {
                    is_unreachable[at] |= error.is_retryable();
                    self.failures
                        .push(format!("service {name} on the {} server: {error}", SIDE_NAMES[at]));
                }
            }
        }
        for at in [0, 1] {
            // The server may have restarted during the requests; then its empty lists are wrong.
            let server = &mut self.servers[at];
            if is_unreachable[at] {
                server.mark_down(now_ms);
            }
            server.check_liveness(now_ms);
        }
        lists
    }

    /// Lists the instances of whole namespaces (Nacos 3.x API), and reports which servers are
    /// unreachable. A service that these lists omit may still exist, so it is queried separately.
    fn read_namespace_lists(
        &mut self,
        queries: &[(usize, ServiceName)],
    ) -> (ListsBySide, [bool; 2]) {
        let servers = &self.servers;
        let is_v3 = |at: usize| servers[at].side.generation == ApiVersion::V3;
        let namespaces: BTreeSet<(usize, &str)> =
            queries.iter().map(|(at, name)| (*at, &*name.namespace)).collect();
        let namespaces: Vec<_> = namespaces.into_iter().filter(|(at, _)| is_v3(*at)).collect();
        let result = parallel::map(&namespaces, self.jobs, |(at, namespace)| {
            servers[*at].call(|side| side.list_namespace_instances(namespace))
        });
        let (mut lists, mut is_unreachable) = (ListsBySide::default(), [false; 2]);
        for ((at, namespace), result) in namespaces.into_iter().zip(result) {
            match result {
                Ok(services) => lists[at].extend(services),
                Err(error) if error.is_retryable() => {
                    is_unreachable[at] = true;
                    let side = SIDE_NAMES[at];
                    self.failures
                        .push(format!("namespace {namespace} on the {side} server: {error}"));
                }
                Err(_) => {}
            }
        }
        (lists, is_unreachable)
    }

    /// Returns the services that must not be mirrored to server `to`: the endpoints of MCP servers
    /// whose visibility scope on that server is different or unknown.
    fn withheld_services(&mut self, to: usize, lists: &ListsBySide) -> HashSet<ServiceName> {
        let (origin, target) = (&self.servers[1 - to], &self.servers[to]);
        let names = origin.originals.keys().filter(|name| name.group == MCP_SERVICE_GROUP);
        let names: Vec<_> = names.filter(|name| lists[to].contains_key(*name)).cloned().collect();
        let results = parallel::map(&names, self.jobs, |it| {
            origin.require_reachable()?.scope_mismatch(target.require_reachable()?, it)
        });
        let mut withheld = HashSet::new();
        for (name, result) in names.into_iter().zip(results) {
            if let Ok(Some(mismatch)) = result {
                let line = format!("service {name}: {}", mismatch.reason());
                self.mismatches.insert(nacre_runtime::escape::one_line(&line).to_string());
            }
            let is_withheld = result.map(|it| it.is_some()).unwrap_or_else(|error| {
                self.failures.push(format!("scope of service {name}: {error}"));
                // If the origin server is only temporarily down, keep the service's mirrors.
                !error.is_retryable() || !self.servers[to].records.contains_key(&name)
            });
            withheld.extend(is_withheld.then_some(name));
        }
        withheld
    }

    /// Plans the steps for the mirrors of one service on server `to`, which lists `listed`.
    fn plan_mirrors(
        &self,
        to: usize,
        name: &ServiceName,
        listed: &[Instance],
        is_withheld: bool,
        now_ms: u64,
    ) -> Vec<MirrorStep> {
        let (origin, target, none) = (&self.servers[1 - to], &self.servers[to], HashMap::new());
        let registered = origin.originals.get(name).filter(|_| !is_withheld);
        let records = target.records.get(name).unwrap_or(&none);
        let originals: Vec<_> = (registered.into_iter().flat_map(HashMap::values))
            .map(|it| {
                mirrors::with_probe_values(&it.instance, records, target.side.hides_overrides())
            })
            .collect();
        let originals = originals.iter().map(AsRef::as_ref);
        let mut steps =
            mirrors::plan_mirror_steps(originals, listed, records, SIDE_NAMES[to], now_ms);
        steps.retain_mut(|step| match step {
            MirrorStep::Heartbeat(it) | MirrorStep::Register { original: it, .. } => {
                self.same_since_ms.is_some() || !origin.awaits_original(name, &it.key())
            }
            MirrorStep::InheritOverride(mirror) => {
                let Some(original) = origin.original(name, &mirror.key()) else { return false };
                mirror.overridden = match target.side.is_nacre() {
                    // Overrides on nacre were copied while the client was registered there.
                    true => original.overridden,
                    false => self.precedence.baseline(name, &mirror.key()).merge(original, mirror),
                };
                true
            }
            _ => true,
        });
        steps
    }

    /// Makes the mirrors (instance copies) on each server in `sides` match the instances registered
    /// on the other server. Returns the number of changes and the number of rejected changes.
    fn sync_mirrors(
        &mut self,
        lists: &ListsBySide,
        sides: &[usize],
        now_ms: u64,
    ) -> (usize, usize) {
        let mut steps = Vec::new();
        for &to in sides {
            let withheld = self.withheld_services(to, lists);
            for (name, listed) in &lists[to] {
                let planned = self.plan_mirrors(to, name, listed, withheld.contains(name), now_ms);
                steps.extend(planned.into_iter().map(|step| (to, name, step)));
            }
        }
        let changes =
            steps.iter().filter(|(.., step)| !matches!(step, MirrorStep::Heartbeat(_))).count();
        if self.is_read_only {
            return (changes, 0);
        }
        let servers = &self.servers;
        let writer = |to: usize, service, step: &MirrorStep| MirrorWriter {
            target: servers[to].side,
            side_name: SIDE_NAMES[to],
            service,
            record: servers[to].records.get(service).and_then(|it| it.get(&step.instance().key())),
        };
        steps.retain(|(to, name, step)| {
            !matches!(step, MirrorStep::Remove(_))
                || writer(*to, *name, step).conditional_mirror_form().is_some()
        });
        let results = parallel::map(&steps, self.jobs, |(to, name, step)| {
            execute_mirror_step([&servers[1 - *to], &servers[*to]], &writer(*to, *name, step), step)
        });
        // Re-read the clock, so that a slow round does not make a mirror look older than it is.
        let now_ms = self.clock.elapsed_ms();
        let mut rejected = 0;
        for ((to, name, step), result) in steps.into_iter().zip(results) {
            match result {
                Ok(form) => {
                    let records = self.servers[to].records.entry(name.clone()).or_default();
                    mirrors::record_step(records, step, form, SIDE_NAMES[to], now_ms);
                }
                Err(error) => {
                    rejected += usize::from(!error.is_retryable());
                    let item = Item::Instance(name.clone(), step.instance().key());
                    self.failures.push(format!("{item} on the {} server: {error}", SIDE_NAMES[to]));
                }
            }
        }
        (changes, rejected)
    }
}

fn execute_mirror_step(
    [origin, target]: [&ServerState<'_>; 2],
    writer: &MirrorWriter<'_>,
    step: &MirrorStep,
) -> MirrorWriteResult {
    let name = writer.service;
    match step {
        MirrorStep::Register { original, with_override, occupant } => {
            let form = target.call(|_| writer.register_mirror(original, *occupant))?;
            if *with_override {
                target.call(|side| side.set_override(name, original, original.overridden))?;
            }
            Ok(form)
        }
        MirrorStep::Heartbeat(original) => target.call(|_| writer.renew_mirror(original)),
        MirrorStep::Remove(mirror) => {
            target.call(|it| it.remove_mirror(name, &mirror.key())).map(|()| None)
        }
        MirrorStep::RemoveDuplicate(mirror) => {
            target.call(|_| writer.remove_duplicate_mirror(mirror)).map(|()| None)
        }
        MirrorStep::InheritOverride(mirror) => {
            let (key, merged) = (mirror.key(), mirror.overridden);
            let planned_from = origin.original(name, &key).map(|it| it.overridden);
            if merged.is_empty() || planned_from == Some(merged) {
                return Ok(None);
            }
            // An edit that an operator has made since the lists were read is the latest one.
            let current =
                origin.call(|it| it.get_overrides(name))?.remove(&key).unwrap_or_default();
            if planned_from == Some(current) {
                origin.call(|it| it.set_override(name, mirror, merged))?;
            }
            Ok(None)
        }
        MirrorStep::RemoveBridgeKeys(mirror) => target
            .call(|it| it.remove_override_keys(name, &mirror.key(), &BRIDGE_KEYS))
            .map(|()| None),
    }
}

impl ServerState<'_> {
    fn require_reachable(&self) -> Result<&Server, HttpError> {
        let responds = self.down_since_ms.is_none() || self.is_write_only;
        match responds && !self.has_timed_out.load(Ordering::Relaxed) {
            true => Ok(self.side),
            false => Err(HttpError::no_response("the server is unreachable")),
        }
    }

    /// Sends a request to this server. After a timeout, further requests fail immediately, so that
    /// a hung server delays the bridge's heartbeats to the other server only once.
    fn call<T>(
        &self,
        request: impl FnOnce(&Server) -> Result<T, HttpError>,
    ) -> Result<T, HttpError> {
        request(self.require_reachable()?).inspect_err(|error| {
            self.has_timed_out.fetch_or(error.is_timeout(), Ordering::Relaxed);
        })
    }

    /// Marks the server as down and returns false if it has restarted or become unreachable.
    fn check_liveness(&mut self, now_ms: u64) -> bool {
        let has_timed_out = std::mem::take(self.has_timed_out.get_mut());
        let has_stayed_up = self.liveness.stayed_up() && !has_timed_out;
        if !has_stayed_up {
            self.mark_down(now_ms);
        }
        has_stayed_up
    }

    /// Marks an unreachable server as up if it is ready again, and its services have been listed.
    fn mark_up_if_recovered(&mut self, has_stayed_up: bool, is_listed: bool, now_ms: u64) {
        let Some(down_since_ms) = self.down_since_ms else { return };
        let responds = has_stayed_up
            && self.side.http.responds_within(RECOVERY_TIMEOUT)
            && self.side.refresh_features().is_ok();
        let is_ready = responds && is_listed && self.side.is_ready();
        self.is_write_only = responds && !is_ready && self.side.has_conditional_mirrors();
        if is_ready {
            (self.down_since_ms, self.up_since_ms) = (None, now_ms);
            return;
        }
        self.mark_down(now_ms);
        if now_ms >= down_since_ms + RESOLVE_AFTER_MS {
            // If the DNS lookup fails, the old addresses are kept and the server stays unreachable.
            let _ = self.side.http.resolver().refresh();
        }
    }

    fn original(&self, name: &ServiceName, key: &InstanceKey) -> Option<&Instance> {
        Some(&self.originals.get(name)?.get(key)?.instance)
    }

    /// Whether the server has never been down but has not yet listed an adopted mirror's original.
    fn awaits_original(&self, name: &ServiceName, key: &InstanceKey) -> bool {
        let listed = self.originals.get(name).and_then(|originals| originals.get(key));
        !self.has_been_down && listed.is_some_and(|it| it.at_ms.is_none())
    }

    /// Whether the server is a Nacos that may still be applying its Raft log.
    fn is_replaying(&self, now_ms: u64) -> bool {
        self.has_been_down && !self.side.is_nacre() && now_ms < self.up_since_ms + REPLAY_MS
    }

    fn mark_down(&mut self, now_ms: u64) {
        self.has_been_down = true;
        let since = *self.down_since_ms.get_or_insert(now_ms);
        if now_ms >= since + RETENTION_MS {
            self.originals.clear();
        }
    }

    /// Flags the listed instances that the bridge registered, and forgets those that are gone.
    fn update_mirror_records(
        &mut self,
        lists: &mut HashMap<ServiceName, Vec<Instance>>,
        side_name: &str,
        now_ms: u64,
    ) {
        self.records.retain(|name, records| {
            if let Some(list) = lists.get_mut(name) {
                mirrors::mark_unmarked_mirrors(list, records, side_name, now_ms);
                mirrors::update_records_from_list(list, records, self.up_since_ms, now_ms);
            }
            !records.is_empty()
        });
    }

    /// Builds instance lists from the bridge's records of its mirrors. They stand in for the lists
    /// of a node that is not ready, so that its cluster does not lose its mirrors.
    fn recorded_lists(&self, names: &BTreeSet<ServiceName>) -> HashMap<ServiceName, Vec<Instance>> {
        let mirrors = |name| {
            let records = self.records.get(name).into_iter().flat_map(MirrorRecords::values);
            records.filter_map(MirrorRecord::live_mirror).cloned().collect()
        };
        names.iter().map(|name| (name.clone(), mirrors(name))).collect()
    }

    fn update_originals(&mut self, lists: &HashMap<ServiceName, Vec<Instance>>, now_ms: u64) {
        for (name, list) in lists {
            let originals = self.originals.entry(name.clone()).or_default();
            let registered: Vec<_> =
                list.iter().filter(|one| one.ephemeral && !is_mirror(one)).collect();
            let addresses: HashSet<InstanceKey> = registered.iter().map(|one| one.key()).collect();
            // Keep all instances if the server restarted in this round, as its lists may be empty.
            if self.down_since_ms.is_none() {
                let grace_ms = if self.has_been_down { REREGISTER_MS } else { ADOPTED_GRACE_MS };
                let is_over = now_ms >= self.up_since_ms + grace_ms;
                originals.retain(|address, seen| {
                    let may_return = !is_over && seen.at_ms < Some(self.up_since_ms);
                    may_return || addresses.contains(address)
                });
            }
            let seen = |one: &&Instance| {
                (one.key(), ListedInstance { instance: (*one).clone(), at_ms: Some(now_ms) })
            };
            originals.extend(registered.iter().map(seen));
            if originals.is_empty() {
                self.originals.remove(name);
            }
        }
    }
}

/// Detects that both addresses reach one server: one lists a mirror registered via the other.
fn is_same_server(lists: &ListsBySide) -> bool {
    [0, 1].iter().any(|&at| {
        let all = lists[at].values().flatten();
        let mut marks = all.filter_map(|instance| instance.metadata.get(MARK));
        marks.any(|mark| mark == SIDE_NAMES[1 - at])
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mirror_markers_reveal_that_both_addresses_reach_one_server() {
        let text = str::to_owned;
        let name = ServiceName { namespace: text("public"), group: text("G"), service: text("s") };
        let marked = |side: &str| Instance {
            ip: text("10.0.0.1"),
            port: 1,
            cluster: text("DEFAULT"),
            weight: 1.0,
            healthy: true,
            enabled: true,
            ephemeral: true,
            metadata: [(MARK.to_owned(), side.to_owned())].into(),
            ..Instance::default()
        };
        let lists = |marks: [&str; 2]| marks.map(|it| [(name.clone(), vec![marked(it)])].into());
        assert!(!is_same_server(&lists(["old", "new"])));
        assert!(is_same_server(&lists(["new", "new"])));
    }
}
