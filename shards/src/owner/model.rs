//! Compares the owner core with a naive model under random requests, send credits and clock jumps.
//! The state last sent to each home core must equal the published state.

use super::*;
use crate::key::ConnKey;
use crate::key::Home;
use crate::message::SubscribeRequest;
use crate::message::waiter::QueryPurpose;
use crate::naming::host::Publication;
use crate::naming::host::{Host, IdGenerator};
use crate::naming::view::{Filter, View};
use nacre_proto::naming::Instance;
use proptest::prelude::*;
use serde_json::Value;
use std::collections::BTreeMap;

const CORES: u16 = 3;
const CORE_MAP: CoreMap = CoreMap { cores: CORES };

#[derive(Debug, Clone)]
enum ModelStep {
    /// The connection (home core, slot) publishes one instance per port for a service.
    Publish(u16, u32, usize, Vec<i64>),
    Withdraw(u16, u32, usize),
    Subscribe(u16, usize),
    NoSubscribers(u16, usize),
    Query(usize),
    Wait(u64),
    Drain([usize; 3]),
}

fn arb_steps() -> impl Strategy<Value = Vec<ModelStep>> {
    let home = 0..CORES;
    let service = 0usize..4;
    let ports = proptest::collection::vec(1i64..5, 1..4);
    let step = prop_oneof![
        6 => (home.clone(), 0u32..3, service.clone(), ports)
            .prop_map(|(home, slot, name, ports)| ModelStep::Publish(home, slot, name, ports)),
        4 => (home.clone(), 0u32..3, service.clone())
            .prop_map(|(home, slot, service)| ModelStep::Withdraw(home, slot, service)),
        3 => (home.clone(), service.clone())
            .prop_map(|(home, service)| ModelStep::Subscribe(home, service)),
        2 => (home, service.clone())
            .prop_map(|(home, service)| ModelStep::NoSubscribers(home, service)),
        1 => service.prop_map(ModelStep::Query),
        1 => prop_oneof![Just(0), Just(5), Just(61_000), Just(400_000)].prop_map(ModelStep::Wait),
        4 => (0usize..3, 0usize..3, 0usize..3).prop_map(|(a, b, c)| ModelStep::Drain([a, b, c])),
    ];
    proptest::collection::vec(step, 1..150)
}

struct Harness {
    state: OwnerState,
    now: Now,
    keys: Vec<ServiceKey>,
    /// The expected (connection, ports) pairs of each service, in order of first registration.
    published: Vec<Vec<(ConnKey, Vec<i64>)>>,
    /// The latest revision and ports that were sent to subscribers, keyed by (home core, service).
    sent: BTreeMap<(u16, usize), (u64, Vec<i64>)>,
    highest: Vec<u64>,
    /// The (listed, published) state of each service that was last sent to the directory core.
    directory: BTreeMap<usize, (bool, bool)>,
}

fn listed_ports(info: &Value) -> Vec<i64> {
    let hosts = info["hosts"].as_array().unwrap();
    hosts.iter().map(|host| host["port"].as_i64().unwrap()).collect()
}

fn view_ports(view: &View) -> Vec<i64> {
    listed_ports(&serde_json::from_slice(&view.body(&Filter::all())).unwrap())
}

impl Harness {
    fn new() -> Self {
        let owned = |key: &ServiceKey| CORE_MAP.owner(key).0 == Core(0);
        let names = (0..).map(|name| ServiceKey::from_valid("public", "G", &format!("s{name}")));
        Self {
            state: OwnerState::new(Core(0), CORE_MAP, 3, NamingSettings::default()),
            now: Now { tick_ms: 0, unix_ms: 1_000_000 },
            keys: names.filter(owned).take(4).collect(),
            published: vec![vec![]; 4],
            sent: BTreeMap::new(),
            highest: vec![0; 4],
            directory: BTreeMap::new(),
        }
    }

    fn service_index(&self, key: &ServiceKey) -> usize {
        self.keys.iter().position(|other| other == key).unwrap()
    }

    fn publication(&self, service: usize, ports: &[i64]) -> Box<Publication> {
        let host = |port: &i64| {
            let instance = Instance { ip: Some("1".into()), port: *port, ..Instance::default() };
            Host::new(&instance, &self.keys[service], &mut IdGenerator::new(Core(0)), self.now)
        };
        match ports {
            [port] => Box::new(Publication::One(host(port))),
            _ => Box::new(Publication::Batch(ports.iter().map(host).collect())),
        }
    }

    /// The ports that the service should list. Duplicate instances are listed once.
    fn expected_ports(&self, service: usize) -> Vec<i64> {
        let mut listed = vec![];
        for port in self.published[service].iter().flat_map(|(_, ports)| ports) {
            if !listed.contains(port) {
                listed.push(*port);
            }
        }
        listed
    }

    fn request(&mut self, home: u16, core_request: CoreRequest) -> CoreReply {
        self.state.handle(self.now, Core(home), core_request)
    }

    fn apply_step(&mut self, step: ModelStep) {
        match step {
            ModelStep::Publish(home, slot, service, ports) => {
                let conn = ConnKey { home: Home(Core(home)), slot, generation: 0 };
                let publication = self.publication(service, &ports);
                let key = self.keys[service].clone();
                let waiter = Waiter { conn, stream: 1 };
                self.request(
                    home,
                    CoreRequest::Register { waiter, service: key, publication, age_ms: 0 },
                );
                let entries = &mut self.published[service];
                match entries.iter_mut().find(|(other, _)| *other == conn) {
                    Some(entry) => entry.1 = ports,
                    None => entries.push((conn, ports)),
                }
            }
            ModelStep::Withdraw(home, slot, service) => {
                let conn = ConnKey { home: Home(Core(home)), slot, generation: 0 };
                let waiter = Waiter::without_response(conn);
                let key = self.keys[service].clone();
                self.request(home, CoreRequest::Deregister { waiter, service: key });
                self.published[service].retain(|(other, _)| *other != conn);
            }
            ModelStep::Subscribe(home, service) => self.subscribe(home, service),
            ModelStep::NoSubscribers(home, service) => {
                let key = self.keys[service].clone();
                self.request(home, CoreRequest::NoSubscribers { service: key });
                self.sent.remove(&(home, service));
            }
            ModelStep::Query(service) => self.query(service),
            ModelStep::Wait(ms) => {
                self.now.tick_ms += ms;
                self.now.unix_ms += ms;
                self.state.tick(self.now);
            }
            ModelStep::Drain(credit) => self.drain_with_credit(credit),
        }
    }

    fn subscribe(&mut self, home: u16, service: usize) {
        let conn = ConnKey { home: Home(Core(home)), slot: 9, generation: 0 };
        let (waiter, key) = (Waiter { conn, stream: 1 }, self.keys[service].clone());
        let filter = Box::new(Filter::all());
        match self.request(
            home,
            CoreRequest::Subscribe(SubscribeRequest {
                waiter,
                service: key,
                filter,
                age_ms: None,
                is_eager: false,
            }),
        ) {
            CoreReply::Subscribed { view, .. } => {
                assert_eq!(view_ports(&view), self.expected_ports(service), "read your writes");
                self.record_view(home, service, &view);
            }
            other => panic!("{other:?}"),
        }
    }

    fn query(&mut self, service: usize) {
        let conn = ConnKey { home: Home(Core(1)), slot: 8, generation: 0 };
        let core_request = CoreRequest::Query {
            waiter: Waiter { conn, stream: 1 },
            service: self.keys[service].clone(),
            filter: Box::new(Filter::all()),
            purpose: QueryPurpose::Query,
        };
        let (CoreReply::Response { body, .. } | CoreReply::Queried { body, .. }) =
            self.request(1, core_request)
        else {
            panic!("expected a response")
        };
        let json: Value = serde_json::from_slice(&body.json.chunks().concat()).unwrap();
        let info = &json["serviceInfo"];
        assert_eq!(listed_ports(info), self.expected_ports(service));
        self.assert_revision_monotonic(service, info["lastRefTime"].as_u64().unwrap());
    }

    fn assert_revision_monotonic(&mut self, service: usize, revision: u64) {
        assert!(revision >= self.highest[service]);
        self.highest[service] = revision;
    }

    fn record_view(&mut self, home: u16, service: usize, view: &View) {
        self.assert_revision_monotonic(service, view.revision);
        let ports = view_ports(view);
        if let Some((revision, previous)) = self.sent.get(&(home, service)) {
            assert!(view.revision >= *revision);
            assert!(view.revision > *revision || *previous == ports, "one revision, one list");
        }
        self.sent.insert((home, service), (view.revision, ports));
    }

    fn drain_with_credit(&mut self, limits: [usize; 3]) {
        let mut credit = SendCredit { replies: limits.to_vec(), requests: limits.to_vec() };
        let mut out = vec![];
        self.state.drain(self.now, &mut credit, &mut out);
        for (core, limits) in limits.into_iter().enumerate() {
            let to = |effect: &&Effect| match effect {
                Effect::CoreReply { to, .. } => usize::from(to.0.0) == core,
                _ => false,
            };
            assert!(out.iter().filter(to).count() <= limits, "the send credit is never exceeded");
        }
        for effect in out {
            match effect {
                Effect::CoreReply { to, core_reply: CoreReply::ViewChanged { service, view } } => {
                    let service = self.service_index(&service);
                    self.record_view(to.0.0, service, &view);
                }
                Effect::CoreRequest {
                    core_request: CoreRequest::UpdateName { service, listed, published },
                    ..
                } => {
                    let service = self.service_index(&service);
                    self.directory.insert(service, (listed, published));
                }
                other => panic!("{other:?}"),
            }
        }
    }

    fn drain_and_verify(&mut self) {
        while self.state.has_pending_output() {
            self.drain_with_credit([1, 2, 3]);
        }
        for ((home, service), (_, ports)) in &self.sent {
            assert_eq!(*ports, self.expected_ports(*service), "core {home}, service {service}");
        }
        for service in 0..self.keys.len() {
            let published = !self.published[service].is_empty();
            let named = self.directory.get(&service).copied().unwrap_or_default();
            assert_eq!(named.1, published);
            assert!(named.0 || !published, "a published service is listed");
        }
        let publications: usize = self.published.iter().map(Vec::len).sum();
        assert_eq!(self.state.service_counts().publications, publications);
    }

    /// Removes all instances and subscriptions, and asserts that two cleanup scans empty the table.
    fn remove_all_and_verify(&mut self) {
        for service in 0..self.keys.len() {
            for (conn, _) in self.published[service].clone() {
                self.apply_step(ModelStep::Withdraw(conn.home.0.0, conn.slot, service));
            }
            for home in 0..CORES {
                self.apply_step(ModelStep::NoSubscribers(home, service));
            }
        }
        self.apply_step(ModelStep::Wait(100_000));
        self.apply_step(ModelStep::Wait(100_000));
        self.drain_and_verify();
        assert!(self.directory.values().all(|named| *named == (false, false)));
        assert_eq!(self.state.service_counts(), ServiceCounts::default());
    }
}

proptest! {
    #[test]
    fn subscribers_converge_to_published_state(steps in arb_steps()) {
        let mut world = Harness::new();
        for step in steps {
            world.apply_step(step);
        }
        world.drain_and_verify();
        world.remove_all_and_verify();
    }
}
