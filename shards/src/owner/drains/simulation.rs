//! Drains on a simulated node, with restarts, reconnects, restores, lost quorums and reused
//! addresses. `NACRE_DRAIN_SEEDS` sets the number of seeds.
//!
//! Every second, the lists are compared with a model that has a flag and a deadline per instance:
//! * a host in maintenance is never listed;
//! * any other running process is listed after the deadline;
//! * a drained process stays out until then, also when it is redirected or the node restarts.

use crate::durable::answer::CommandReply;
use crate::durable::drain::{DrainCommand, MaintenanceCommand, Target};
use crate::durable::state::ReplicatedState;
use crate::durable::test_disk::{self, Disk};
use crate::key::{ConnKey, Core, CoreMap, Home, ServiceKey};
use crate::message::effect::Effect;
use crate::message::waiter::Waiter;
use crate::message::{CoreReply, CoreRequest, RetainReason, SubscribeRequest};
use crate::naming::host::{Host, IdGenerator, Publication};
use crate::naming::maintenance::{Rule, Scope};
use crate::naming::replicated::Drain;
use crate::naming::rules::NamingSettings;
use crate::naming::view::Filter;
use crate::owner::{OwnerState, SendCredit};
use crate::sim::random::Random;
use crate::time::Now;
use nacre_proto::naming::Instance;
use serde_json::Value;

const NAMESPACES: [&str; 2] = ["dev", "prod"];
const HOSTS: [&str; 2] = ["10.0.0.1", "10.0.0.2"];
const PORTS: [u32; 2] = [80, 81];

/// What the model knows about one address of one service.
#[derive(Debug, Clone)]
struct Endpoint {
    key: ServiceKey,
    ip: &'static str,
    port: u32,
    /// The connection of the running process.
    conn: Option<ConnKey>,
    is_in_maintenance: bool,
    deadline_unix_ms: u64,
    /// Whether the process has run its hook, and nothing since has looked like a restart.
    is_stopping: bool,
}

impl Endpoint {
    fn host(&self, now: Now) -> Host {
        let ip = Some(self.ip.into());
        let instance = Instance { ip, port: self.port.into(), ..Instance::default() };
        Host::new(&instance, &self.key, &mut IdGenerator::new(Core(0)), now)
    }
}

struct World {
    random: Random,
    now: Now,
    disk: Disk,
    state: ReplicatedState,
    owner: OwnerState,
    has_quorum: bool,
    endpoints: Vec<Endpoint>,
    backup: (Disk, Vec<Endpoint>),
    connections: u32,
    /// How often a new process was kept out by its predecessor's drain until the deadline.
    missed_restarts: u64,
}

fn start_node(disk: &Disk) -> (ReplicatedState, OwnerState) {
    let state = test_disk::reload(disk);
    let mut owner = OwnerState::new(Core(0), CoreMap { cores: 1 }, 7, NamingSettings::default());
    owner.set_tables(state.tables().clone());
    (state, owner)
}

impl World {
    fn new(seed: u64) -> Self {
        let endpoints = Vec::from_iter((0..8).map(|number| Endpoint {
            key: ServiceKey::from_valid(NAMESPACES[number % 2], "g", "s"),
            ip: HOSTS[number / 2 % 2],
            port: PORTS[number / 4],
            conn: None,
            is_in_maintenance: false,
            deadline_unix_ms: 0,
            is_stopping: false,
        }));
        let (state, owner) = start_node(&Disk::new());

        Self {
            random: Random::new(seed),
            now: Now { tick_ms: 1, unix_ms: 1_800_000_000_000 },
            disk: Disk::new(),
            state,
            owner,
            has_quorum: true,
            backup: (Disk::new(), endpoints.clone()),
            endpoints,
            connections: 0,
            missed_restarts: 0,
        }
    }

    fn commit(&mut self, command: &[u8]) {
        let mut records = Vec::new();
        let reply = self.state.apply(1, command, &mut records);
        assert!(matches!(reply, CommandReply::Done { .. }), "{reply:?}");

        test_disk::store(&mut self.disk, records);
        self.state.swap_tables();
    }

    fn send(&mut self, request: CoreRequest) -> CoreReply {
        self.owner.handle(self.now, Core(0), request)
    }

    fn new_waiter(&mut self) -> Waiter {
        self.connections += 1;
        let conn = ConnKey { home: Home(Core(0)), slot: self.connections, generation: 0 };
        Waiter { conn, stream: 1 }
    }

    fn register(&mut self, at: usize, age_ms: u32) {
        let waiter = self.new_waiter();
        let endpoint = &mut self.endpoints[at];
        endpoint.conn = Some(waiter.conn);

        let service = endpoint.key.clone();
        let publication = Box::new(Publication::One(endpoint.host(self.now)));
        self.send(CoreRequest::Register { waiter, service, publication, age_ms });
    }

    /// Closes the connection, with or without a deregistration.
    fn disconnect(&mut self, at: usize) {
        let endpoint = &mut self.endpoints[at];
        let Some(conn) = endpoint.conn.take() else { return };
        endpoint.is_stopping = false;

        let service = endpoint.key.clone();
        let waiter = Waiter { conn, stream: self.random.pick(&[0, 1]) };
        self.send(CoreRequest::Deregister { waiter, service });
    }

    /// Retains the instance, until the same process or its successor registers it.
    fn redirect(&mut self, at: usize) {
        let Some(conn) = self.endpoints[at].conn else { return };
        let service = self.endpoints[at].key.clone();
        self.send(CoreRequest::Retain { conn, service, reason: RetainReason::Disconnected });

        self.endpoints[at].is_stopping &= self.random.chance(50);
        self.register(at, 0);
    }

    fn restart_node(&mut self) {
        self.now = Now { tick_ms: 1, unix_ms: self.now.unix_ms + self.random.below(30) * 1_000 };
        (self.state, self.owner) = start_node(&self.disk);

        for at in 0..self.endpoints.len() {
            if self.endpoints[at].conn.is_some() {
                // The node lists the instances of its last run, which are older than any drain.
                self.register(at, u32::MAX);
                self.redirect(at);
            }
        }
    }

    fn restore(&mut self) {
        self.disk = self.backup.0.clone();
        for (endpoint, saved) in self.endpoints.iter_mut().zip(&self.backup.1) {
            *endpoint = Endpoint { conn: endpoint.conn, is_stopping: false, ..saved.clone() };
        }
        self.restart_node();
    }

    fn run_hook(&mut self, at: usize) {
        let (deadline_seconds, duration_ms) = self.random.pick(&[(0, 90_000), (20, 20_000)]);
        let since_unix_ms = self.now.unix_ms;
        let drain =
            Drain { since_unix_ms, is_stopping: true, deadline_seconds, ..Drain::default() };

        let endpoint = &mut self.endpoints[at];
        endpoint.deadline_unix_ms = since_unix_ms + duration_ms;
        endpoint.is_stopping = endpoint.conn.is_some();

        let targets = vec![Target::new(&endpoint.host(self.now), 0)];
        let end = DrainCommand::to_end(&endpoint.key, targets);
        self.commit(&DrainCommand { start: Some(drain), ..end }.encode());
    }

    /// Starts or ends the maintenance of an endpoint's host, or of a part of it.
    fn maintain(&mut self, at: usize, starts: bool) {
        let Endpoint { key, ip, port, .. } = self.endpoints[at].clone();
        let namespace = Scope::Namespace { namespace: key.namespace().to_owned() };
        let scope = self.random.pick(&[Scope::All, namespace, Scope::from_key(&key)]);
        let port = self.random.chance(30).then_some(port);

        for other in self.endpoints.iter_mut().filter(|it| it.ip == ip) {
            if (scope == Scope::All || other.key == key) && port.is_none_or(|it| it == other.port) {
                other.is_in_maintenance = starts;
            }
        }

        let drain = starts.then(|| Drain { is_maintenance: true, ..Drain::default() });
        let rules = vec![Rule { scope, port, drain }];
        self.commit(&MaintenanceCommand { ip: ip.into(), rules }.encode());
    }

    fn act(&mut self) {
        let at = self.random.below(self.endpoints.len() as u64) as usize;
        match self.random.below(150) {
            0..15 if self.endpoints[at].conn.is_none() => self.register(at, 0),
            15..20 => self.disconnect(at),
            20..25 => {
                self.disconnect(at);
                self.register(at, 0);
            }
            25..35 => self.redirect(at),
            35..50 if self.has_quorum => self.run_hook(at),
            50..53 if self.has_quorum => self.maintain(at, true),
            53..60 if self.has_quorum => self.maintain(at, false),
            60..62 => self.has_quorum = self.random.chance(70),
            62..64 => self.backup = (self.disk.clone(), self.endpoints.clone()),
            64 => self.restart_node(),
            65 => self.restore(),
            _ => {}
        }
    }

    fn tick(&mut self) {
        self.now = Now { tick_ms: self.now.tick_ms + 1_000, unix_ms: self.now.unix_ms + 1_000 };
        self.owner.tick(self.now);

        let mut effects = Vec::new();
        self.owner.drain(self.now, &mut SendCredit::unbounded(1), &mut effects);
        for effect in effects {
            if let Effect::CoreRequest { core_request, .. } = effect
                && let CoreRequest::Propose { command, .. } = core_request
                && self.has_quorum
            {
                self.commit(&command);
            }
        }
    }

    fn is_listed(&mut self, endpoint: &Endpoint) -> bool {
        let waiter = self.new_waiter();
        let service = endpoint.key.clone();
        let filter = Box::new(Filter::all());
        let reply = self.send(CoreRequest::Subscribe(SubscribeRequest {
            waiter,
            service,
            filter,
            age_ms: None,
            is_eager: false,
        }));
        let CoreReply::Subscribed { view, .. } = reply else { panic!("{reply:?}") };

        let list: Value = serde_json::from_slice(&view.body(&Filter::all())).unwrap();
        let mut hosts = list["hosts"].as_array().unwrap().iter();
        hosts.any(|it| it["ip"] == endpoint.ip && it["port"] == endpoint.port)
    }

    fn check(&mut self, seed: u64) {
        for endpoint in self.endpoints.clone() {
            let is_listed = self.is_listed(&endpoint);
            let left_ms = endpoint.deadline_unix_ms.saturating_sub(self.now.unix_ms);

            if endpoint.is_in_maintenance || (endpoint.is_stopping && left_ms > 0) {
                assert!(!is_listed, "seed {seed}: listed at {:?}: {endpoint:?}", self.now);
            } else if endpoint.conn.is_some() && !is_listed {
                assert!(left_ms > 0, "seed {seed}: drained at {:?}: {endpoint:?}", self.now);
                self.missed_restarts += u64::from(left_ms == 1_000);
            }
        }
    }
}

#[test]
fn drain_invariants() {
    let seeds: u64 = std::env::var("NACRE_DRAIN_SEEDS").map_or(10, |seeds| seeds.parse().unwrap());
    let mut missed_restarts = 0;

    for seed in 0..seeds {
        let mut world = World::new(seed);
        for _ in 0..600 {
            world.act();
            world.tick();
            world.check(seed);
        }
        missed_restarts += world.missed_restarts;

        world.has_quorum = true;
        (0..100).for_each(|_| world.tick());
        assert_eq!(world.state.service_counts(), (0, 0, 0), "seed {seed}: a drain is still stored");
    }
    assert!(missed_restarts > 0, "no drain needed its deadline");
}

#[test]
fn a_second_connection_of_a_stopping_process_ends_no_drain_while_a_member_is_late() {
    for is_late in [false, true] {
        let mut world = World::new(0);
        world.register(0, 0);
        world.run_hook(0);
        world.tick();

        world.owner.env.reachability.conditions.is_late = is_late;
        world.register(0, 0);
        (0..5).for_each(|_| world.tick());

        assert_eq!(world.is_listed(&world.endpoints[0].clone()), !is_late);
    }
}
