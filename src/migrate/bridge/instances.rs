//! Mirrors the ephemeral instances of each server to the other.
//!
//! Each round reads the lists of both sides and makes them equal, so it does not matter which
//! change was missed.

use super::access::instance_digest;
use super::alive::Alive;
use super::copies::{self, FORMS, Form, MARK, OWN_KEYS, Record, Records, Step, is_copy};
use super::discovery::PersistentInstances;
use super::options::SIDE_NAMES;
use crate::ai_layout::MCP_SERVICE_GROUP;
use crate::http::Fault;
use crate::item::Item;
use crate::parallel;
use crate::provenance::Override;
use crate::services::{Instance, Place, ServiceName};
use crate::side::{Generation, Side};
use std::collections::{BTreeSet, HashMap, HashSet};
use std::sync::Arc;

/// How long clients may need to register again after their server was down, or after another
/// machine has taken over its address. Most take seconds; a Java client took 100 s after Nacos had
/// been down for a minute.
const HELD_MS: u64 = 120_000;

/// How long a copy of an earlier run of the bridge waits for its original, whose server may have
/// restarted a moment ago. It gets no heartbeats meanwhile, so it is unhealthy after 30 s in all.
const ADOPTED_MS: u64 = 15_000;

/// Nacos reports that it is up before it has applied its Raft log. For this long, a persistent
/// instance that appears or disappears there may come from that log.
const REPLAY_MS: u64 = 30_000;

/// How long the instances of an unreachable server are kept on the other one.
pub const KEPT_MS: u64 = 600_000;

/// How long a server is unreachable before its name is resolved again.
const RESOLVE_AFTER_MS: u64 = 10_000;

/// Interval of reading the number of connections.
const CONNECTIONS_EVERY_MS: u64 = 5_000;

/// Services that a side may have.
const SERVICES_MAX: usize = 50_000;

/// An instance, and when its server last listed it.
#[derive(Debug, Clone)]
struct Seen {
    instance: Instance,
    /// `None` if only a copy of an earlier run is known.
    at_ms: Option<u64>,
}

type Known = HashMap<ServiceName, HashMap<Place, Seen>>;

/// One server, and what its own clients have registered there.
struct End<'a> {
    side: &'a Side,
    alive: Alive,
    /// The copies that the bridge has made here.
    records: HashMap<ServiceName, Records>,
    connections: Option<u64>,
    /// The instances that are not copies, as of the server's last reliable list.
    known: Known,
    /// Since when it is reachable again. An instance that it has not listed since then may still
    /// return, for [`REREGISTER_MS`], or for [`ADOPTED_MS`] if it has been up since the bridge
    /// started.
    since_ms: u64,
    has_been_down: bool,
    /// Since when it is unreachable.
    down_since_ms: Option<u64>,
}

/// What a round found and did.
#[derive(Debug, Clone, Default)]
pub struct Round {
    /// Instances that clients have registered on the old and the new server.
    pub instances: [usize; 2],
    pub services: usize,
    /// Copies that had to be made, changed or removed.
    pub changes: usize,
    /// Changes that a server rejected.
    pub refused: usize,
    /// Whether the old and the new server are reachable.
    pub answers: [bool; 2],
    /// The duration of the round.
    pub took_ms: u64,
    /// Both addresses lead to the new server.
    pub is_one: bool,
    /// Both addresses lead to the new server and no copies remain, so the bridge is done.
    pub is_over: bool,
    /// Clients that are connected over gRPC.
    pub connections: [Option<u64>; 2],
    /// What failed in this round.
    pub failures: Vec<String>,
    /// Copies that an operator has edited.
    pub unsynced: Vec<String>,
    pub persistent: Arc<PersistentInstances>,
}

/// The services of all namespaces of a server.
#[derive(Debug, Clone, Default)]
pub struct ServiceNames {
    names: BTreeSet<ServiceName>,
    failures: Vec<String>,
    /// The server has listed its namespaces at least once.
    is_listed: bool,
}

impl ServiceNames {
    /// Lists the services again. A namespace that fails keeps its previous names.
    pub fn refresh(&self, side: &Side, more: &[String]) -> Self {
        let failure =
            |what: &str, fault: &Fault| format!("{what} on {}: {fault}", side.http.base());
        let listed = side.namespaces().and_then(|all| Ok((all, side.service_namespaces()?)));
        let (created, mut ids) = match listed {
            Ok(listed) => listed,
            Err(fault) => {
                return Self { failures: vec![failure("namespaces", &fault)], ..self.clone() };
            }
        };
        ids.extend(created.into_iter().map(|it| it.id).chain(more.iter().cloned()));
        let mut fresh = Self { is_listed: true, ..Self::default() };
        for id in ids {
            let listed = side.services(&id).and_then(|names| {
                let fits = fresh.names.len() + names.len() <= SERVICES_MAX;
                let too_many = || Fault::rejected(format!("more than {SERVICES_MAX} services"));
                fits.then_some(names).ok_or_else(too_many)
            });
            match listed {
                Ok(names) => fresh.names.extend(names),
                Err(fault) => {
                    fresh.names.extend(self.names.iter().filter(|it| it.namespace == id).cloned());
                    fresh.failures.push(failure(&format!("services of namespace {id}"), &fault));
                }
            }
        }
        fresh
    }
}

/// Both servers.
pub struct Instances<'a> {
    ends: [End<'a>; 2],
    jobs: usize,
    is_read_only: bool,
    has_begun: bool,
    services: BTreeSet<ServiceName>,
    /// Since when both addresses lead to one server.
    one_since_ms: Option<u64>,
    connections_due_ms: u64,
    failures: Vec<String>,
}

type Lists = [HashMap<ServiceName, Vec<Instance>>; 2];

impl<'a> Instances<'a> {
    pub fn new(sides: [&'a Side; 2], jobs: usize, is_read_only: bool, now_ms: u64) -> Self {
        let end = |side: &'a Side| End {
            side,
            alive: Alive::new(side.http.resolver().clone()),
            records: HashMap::new(),
            connections: None,
            known: Known::new(),
            since_ms: now_ms,
            has_been_down: false,
            down_since_ms: None,
        };
        Self {
            ends: sides.map(end),
            jobs,
            is_read_only,
            has_begun: false,
            services: BTreeSet::new(),
            one_since_ms: None,
            connections_due_ms: 0,
            failures: Vec::new(),
        }
    }

    /// Reads both sides and makes them equal. `has_one_id`: both report the same cluster id.
    pub fn round(&mut self, names: &[ServiceNames; 2], has_one_id: bool, now_ms: u64) -> Round {
        let counts_connections = now_ms >= self.connections_due_ms;
        for end in &mut self.ends {
            end.look(now_ms);
            if counts_connections {
                end.connections =
                    end.down_since_ms.is_none().then(|| end.side.connections()).flatten();
                self.connections_due_ms = now_ms + CONNECTIONS_EVERY_MS;
            }
        }
        self.failures = names.iter().flat_map(|it| it.failures.clone()).collect();
        // The first round must know all copies of an earlier run.
        if !names.iter().all(|it| it.is_listed) {
            return self.counts();
        }
        let known = self.ends.iter().flat_map(|end| end.known.keys().chain(end.records.keys()));
        self.services = names.iter().flat_map(|it| &it.names).chain(known).cloned().collect();
        let mut lists = self.lists(now_ms);
        for at in [0, 1] {
            self.ends[at].complete(&mut lists[at], SIDE_NAMES[at], now_ms);
            self.add_overrides(at, &mut lists[at]);
        }
        if !std::mem::replace(&mut self.has_begun, true) {
            self.adopt(&lists);
        }
        if self.one_since_ms.is_some() || has_one_id || is_one(&lists) {
            return self.join(&lists, now_ms);
        }
        for at in [0, 1] {
            self.ends[at].learn(&lists[at], now_ms);
        }
        let (changes, refused) = self.settle(&lists, &[0, 1], now_ms);
        let (persistent, unsynced) =
            (Arc::new(self.persistent(&lists, now_ms)), self.edited(&lists, now_ms));
        Round { changes, refused, persistent, unsynced, ..self.counts() }
    }

    /// Reads the overrides of the services in which an operator may have set or removed one.
    fn add_overrides(&mut self, at: usize, lists: &mut HashMap<ServiceName, Vec<Instance>>) {
        let end = &self.ends[at];
        let is_original = |it: &&Instance| it.ephemeral && !is_copy(it);
        let may_have_one = |it: &Instance| it.may_be_overridden() || !it.overridden.is_empty();
        let is_read = |(name, list): &(&ServiceName, &Vec<Instance>)| {
            let known = end.known.get(*name).into_iter().flatten().map(|(_, it)| &it.instance);
            end.side.is_nacre() && list.iter().filter(is_original).chain(known).any(may_have_one)
        };
        let names: Vec<_> = lists.iter().filter(is_read).map(|(name, _)| name.clone()).collect();
        let results = parallel::each(&names, self.jobs, |name| end.side.overrides(name));
        for (name, result) in names.iter().zip(results) {
            match result {
                Ok(overrides) => lists.get_mut(name).into_iter().flatten().for_each(|instance| {
                    instance.overridden =
                        overrides.get(&instance.place()).copied().unwrap_or_default();
                }),
                Err(fault) => self.failures.push(format!(
                    "overrides of service {name} on the {} server: {fault}",
                    SIDE_NAMES[at]
                )),
            }
        }
    }

    /// Names the copies that differ from their originals because of an override.
    fn edited(&self, lists: &Lists, now_ms: u64) -> Vec<String> {
        let mut lines = Vec::new();
        for (at, end) in self.ends.iter().enumerate() {
            for (name, records) in &end.records {
                let list = lists[at].get(name).map(Vec::as_slice).unwrap_or_default();
                lines.extend(copies::edited(list, records, now_ms).into_iter().map(|copy| {
                    let item = Item::Instance(name.clone(), copy.place());
                    format!("{item}: its mirror has an override on the {} server", SIDE_NAMES[at])
                }));
            }
        }
        lines.sort();
        lines
    }

    /// Takes over the copies that an earlier run of the bridge has made.
    fn adopt(&mut self, lists: &Lists) {
        for (to, from) in [(0, 1), (1, 0)] {
            for (name, list) in &lists[to] {
                for copy in list.iter().filter(|it| is_copy(it)) {
                    let place = copy.place();
                    let mut listed = lists[from].get(name).into_iter().flatten();
                    let record = Record::adopted(copy, listed.find(|it| it.place() == place));
                    let records = self.ends[to].records.entry(name.clone()).or_default();
                    records.insert(place.clone(), record);
                    let known = self.ends[from].known.entry(name.clone()).or_default();
                    known.insert(place, Seen { instance: copies::original(copy), at_ms: None });
                }
            }
        }
    }

    fn persistent(&self, lists: &Lists, now_ms: u64) -> PersistentInstances {
        let incarnation = |end: &End<'_>| {
            let may_replay = end.has_been_down && !end.side.is_nacre();
            let is_replaying = may_replay && now_ms < end.since_ms + REPLAY_MS;
            (end.down_since_ms.is_none() && !is_replaying).then_some(end.since_ms)
        };
        let incarnations = self.ends.each_ref().map(incarnation);
        let mut found = PersistentInstances { incarnations, ..PersistentInstances::default() };
        for at in [0, 1] {
            for (name, list) in &lists[at] {
                for instance in list.iter().filter(|it| !it.ephemeral) {
                    let item = Item::Instance(name.clone(), instance.place());
                    found.unhealthy[at].extend((!instance.healthy).then(|| item.clone()));
                    found.digests.entry(item).or_default()[at] = Some(instance_digest(instance));
                }
            }
        }
        found
    }

    /// A round after the new server has taken over the old one's address. The old server's clients
    /// register there; until then their copies stay.
    fn join(&mut self, lists: &Lists, now_ms: u64) -> Round {
        let since_ms = *self.one_since_ms.get_or_insert(now_ms);
        let known = &mut self.ends[0].known;
        if now_ms >= since_ms + HELD_MS {
            known.clear();
        }
        for (name, list) in &lists[1] {
            let Some(waiting) = known.get_mut(name) else { continue };
            for there in list.iter().filter(|one| !is_copy(one)) {
                waiting.remove(&there.place());
            }
            if waiting.is_empty() {
                known.remove(name);
            }
        }
        let (changes, refused) = self.settle(lists, &[1], now_ms);
        let is_over = self.ends[0].known.is_empty() && changes + refused == 0;
        Round { changes, refused, is_one: true, is_over, ..self.counts() }
    }

    fn counts(&self) -> Round {
        let count = |end: &End<'_>| end.known.values().map(HashMap::len).sum();
        Round {
            instances: [count(&self.ends[0]), count(&self.ends[1])],
            services: self.services.len(),
            answers: self.ends.each_ref().map(|end| end.down_since_ms.is_none()),
            connections: self.ends.each_ref().map(|end| end.connections),
            failures: self.failures.clone(),
            ..Round::default()
        }
    }

    /// The instances of all services on both sides. A service that could not be read from a server
    /// is absent from that server's lists.
    fn lists(&mut self, now_ms: u64) -> Lists {
        let asked: Vec<(usize, ServiceName)> = self
            .services
            .iter()
            .flat_map(|name| [(0, name.clone()), (1, name.clone())])
            .filter(|(at, _)| self.ends[*at].down_since_ms.is_none())
            .collect();
        let (mut lists, mut lost) = self.whole_lists(&asked);
        let mut asked = asked;
        asked.retain(|(at, name)| !lost[*at] && !lists[*at].contains_key(name));
        let ends = &self.ends;
        let told = parallel::each(&asked, self.jobs, |(at, name)| ends[*at].side.instances(name));
        for ((at, name), told) in asked.into_iter().zip(told) {
            match told {
                Ok(list) => {
                    lists[at].insert(name, list);
                }
                Err(fault) if fault.is_absent() => {
                    lists[at].insert(name, Vec::new());
                }
                Err(fault) => {
                    lost[at] |= fault.may_pass();
                    self.failures
                        .push(format!("service {name} on the {} server: {fault}", SIDE_NAMES[at]));
                }
            }
        }
        for at in [0, 1] {
            // It may have restarted during the requests, so an empty list may be from its next run.
            let end = &mut self.ends[at];
            if lost[at] {
                end.lost(now_ms);
            }
            end.look(now_ms);
        }
        lists
    }

    /// The instances of whole namespaces, which only 3.x can list, and whether each server is
    /// unreachable. A service that these lists omit may still exist, so it is queried separately.
    fn whole_lists(&self, asked: &[(usize, ServiceName)]) -> (Lists, [bool; 2]) {
        let ends = &self.ends;
        let is_third = |at: usize| ends[at].side.generation == Generation::Third;
        let namespaces: BTreeSet<(usize, &str)> =
            asked.iter().map(|(at, name)| (*at, &*name.namespace)).collect();
        let namespaces: Vec<_> = namespaces.into_iter().filter(|(at, _)| is_third(*at)).collect();
        let told = parallel::each(&namespaces, self.jobs, |(at, namespace)| {
            ends[*at].side.all_instances(namespace)
        });
        let (mut lists, mut lost) = (Lists::default(), [false; 2]);
        for ((at, _), told) in namespaces.into_iter().zip(told) {
            match told {
                Ok(services) => lists[at].extend(services),
                Err(fault) => lost[at] |= fault.may_pass(),
            }
        }
        (lists, lost)
    }

    /// The services whose instances must not be mirrored to a side: those of private MCP servers,
    /// and those whose scope is unknown.
    fn withheld(&mut self, to: usize) -> HashSet<ServiceName> {
        let (origin, target) = (&self.ends[1 - to], self.ends[to].side);
        let names = origin.known.keys().filter(|name| name.group == MCP_SERVICE_GROUP);
        let names: Vec<_> = names.cloned().collect();
        let results = parallel::each(&names, self.jobs, |it| origin.side.withholds(target, it));
        let mut withheld = HashSet::new();
        for (name, result) in names.into_iter().zip(results) {
            let is_withheld = result.unwrap_or_else(|fault| {
                self.failures.push(format!("scope of service {name}: {fault}"));
                // Mirrors outlast an outage of their server.
                !fault.may_pass() || !self.ends[to].records.contains_key(&name)
            });
            withheld.extend(is_withheld.then_some(name));
        }
        withheld
    }

    /// Makes the copies on each side match what the other side's clients have registered.
    fn settle(&mut self, lists: &Lists, sides: &[usize], now_ms: u64) -> (usize, usize) {
        let (mut steps, none) = (Vec::new(), Records::new());
        for &to in sides {
            let withheld = self.withheld(to);
            for (name, listed) in &lists[to] {
                let known = self.ends[1 - to].known.get(name).filter(|_| !withheld.contains(name));
                let originals = known.into_iter().flatten().map(|(_, seen)| &seen.instance);
                let records = self.ends[to].records.get(name).unwrap_or(&none);
                let planned = copies::steps(originals, listed, records, SIDE_NAMES[to], now_ms);
                let origin = &self.ends[1 - to];
                let is_due = |step: &Step| {
                    let keeps_alive = matches!(step, Step::Beat(_) | Step::Register { .. });
                    let is_awaited = || origin.awaits(name, &step.instance().place());
                    !(keeps_alive && self.one_since_ms.is_none() && is_awaited())
                };
                steps.extend(planned.into_iter().filter(is_due).map(|step| (to, name, step)));
            }
        }
        let changes = steps.iter().filter(|(.., step)| !matches!(step, Step::Beat(_))).count();
        if self.is_read_only {
            return (changes, 0);
        }
        self.drop_outdated(&mut steps, now_ms);
        let ends = &self.ends;
        let results = parallel::each(&steps, self.jobs, |(to, name, step)| {
            execute([ends[1 - *to].side, ends[*to].side], SIDE_NAMES[*to], name, step)
        });
        let mut refused = 0;
        for ((to, name, step), result) in steps.into_iter().zip(results) {
            match result {
                Ok(form) => {
                    let records = self.ends[to].records.entry(name.clone()).or_default();
                    copies::record(records, step, form, SIDE_NAMES[to], now_ms);
                }
                Err(fault) => {
                    refused += usize::from(!fault.may_pass());
                    let item = Item::Instance(name.clone(), step.instance().place());
                    self.failures.push(format!("{item} on the {} server: {fault}", SIDE_NAMES[to]));
                }
            }
        }
        (changes, refused)
    }

    /// Reads the affected services again, and drops the steps for addresses at which a client has
    /// registered since the round began. An HTTP client and a mirror share one entry, so such a
    /// step would replace or remove the client's instance.
    fn drop_outdated(&mut self, steps: &mut Vec<(usize, &ServiceName, Step)>, now_ms: u64) {
        let replaces = |step: &Step| matches!(step, Step::Register { .. } | Step::Remove(_));
        let affected = steps.iter().filter(|(.., step)| replaces(step));
        let affected: BTreeSet<_> = affected.map(|(to, name, _)| (*to, *name)).collect();
        let affected = Vec::from_iter(affected);
        let ends = &self.ends;
        let lists =
            parallel::each(&affected, self.jobs, |(to, name)| ends[*to].side.instances(name));
        let mut clients = HashMap::new();
        for ((to, name), list) in affected.into_iter().zip(lists) {
            let mut list = match list {
                Ok(list) => list,
                Err(fault) if fault.is_absent() => Vec::new(),
                Err(fault) => {
                    self.failures
                        .push(format!("service {name} on the {} server: {fault}", SIDE_NAMES[to]));
                    continue;
                }
            };
            if let Some(records) = ends[to].records.get(name) {
                copies::mark_unmarked(&mut list, records, SIDE_NAMES[to], now_ms);
            }
            clients.insert((to, name), copies::client_addresses(&list));
        }
        steps.retain(|(to, name, step)| {
            let is_free = |used: &HashSet<_>| !used.contains(&step.instance().place());
            !replaces(step) || clients.get(&(*to, *name)).is_some_and(is_free)
        });
    }
}

/// Sends a step. Returns the form of the copy if one was registered.
fn execute(
    [origin, side]: [&Side; 2],
    side_name: &str,
    name: &ServiceName,
    step: &Step,
) -> Result<Option<Form>, Fault> {
    let register = |original: &Instance| {
        let attempt =
            |form| side.register(name, &copies::copy(original, side_name, form)).map(|()| form);
        let mut result = attempt(FORMS[0]);
        for form in &FORMS[1..] {
            if result.as_ref().is_err_and(|fault| fault.text.contains("Param 'Metadata'")) {
                result = attempt(*form);
            }
        }
        result.map(Some)
    };
    match step {
        Step::Register { original, with_override } => {
            let form = register(original)?;
            if *with_override {
                side.set_override(name, original, original.overridden)?;
            }
            Ok(form)
        }
        Step::Beat(original) if side.beat(name, &original.place())? => Ok(None),
        Step::Beat(original) => register(original),
        Step::Remove(copy) => side.deregister(name, &copy.place(), true).map(|()| None),
        // nacre's overrides were copied while the client was there.
        Step::Inherit(_) if side.is_nacre() => Ok(None),
        Step::Inherit(copy) => {
            origin.set_override(name, copy, Override::from_instance(copy)).map(|()| None)
        }
        Step::Unmark(copy) => {
            side.remove_override_keys(name, &copy.place(), &OWN_KEYS).map(|()| None)
        }
    }
}

impl End<'_> {
    /// Checks whether the server has restarted or is unreachable.
    fn look(&mut self, now_ms: u64) {
        if !self.alive.has_stayed(now_ms) {
            self.lost(now_ms);
            if self.down_since_ms.is_some_and(|since| now_ms >= since + RESOLVE_AFTER_MS) {
                // A failed lookup keeps the addresses, and the server is reported as unreachable.
                let _ = self.side.http.resolver().refresh();
            }
        } else if self.down_since_ms.is_some() && self.side.is_ready() {
            self.down_since_ms = None;
            self.since_ms = now_ms;
        }
    }

    /// Whether the server is up, and has not listed the original of an adopted copy.
    fn awaits(&self, name: &ServiceName, place: &Place) -> bool {
        let seen = self.known.get(name).and_then(|known| known.get(place));
        !self.has_been_down && seen.is_some_and(|it| it.at_ms.is_none())
    }

    fn lost(&mut self, now_ms: u64) {
        self.has_been_down = true;
        let since = *self.down_since_ms.get_or_insert(now_ms);
        if now_ms >= since + KEPT_MS {
            self.known.clear();
        }
    }

    /// Marks the unmarked copies in this server's lists, and drops the records of removed copies.
    fn complete(
        &mut self,
        lists: &mut HashMap<ServiceName, Vec<Instance>>,
        side_name: &str,
        now_ms: u64,
    ) {
        self.records.retain(|name, records| {
            if let Some(list) = lists.get_mut(name) {
                copies::mark_unmarked(list, records, side_name, now_ms);
                copies::forget_gone(list, records, now_ms);
            }
            !records.is_empty()
        });
    }

    /// Updates the instances that clients have registered here.
    fn learn(&mut self, lists: &HashMap<ServiceName, Vec<Instance>>, now_ms: u64) {
        for (name, list) in lists {
            let known = self.known.entry(name.clone()).or_default();
            let own: Vec<_> = list.iter().filter(|one| one.ephemeral && !is_copy(one)).collect();
            let places: HashSet<Place> = own.iter().map(|one| one.place()).collect();
            // A server that restarted during this round may have responded with the empty lists of
            // its next run.
            if self.down_since_ms.is_none() {
                let held_ms = if self.has_been_down { HELD_MS } else { ADOPTED_MS };
                let is_over = now_ms >= self.since_ms + held_ms;
                known.retain(|place, seen| {
                    let may_come_back = !is_over && seen.at_ms < Some(self.since_ms);
                    may_come_back || places.contains(place)
                });
            }
            let seen = |one: &&Instance| {
                (one.place(), Seen { instance: (*one).clone(), at_ms: Some(now_ms) })
            };
            known.extend(own.iter().map(seen));
            if known.is_empty() {
                self.known.remove(name);
            }
        }
    }
}

/// Whether one side lists a copy that was made on the other one, so that both are the same server.
fn is_one(lists: &Lists) -> bool {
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
    fn one_server_at_both_addresses_is_recognised() {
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
        assert!(!is_one(&lists(["old", "new"])));
        assert!(is_one(&lists(["new", "new"])));
    }
}
