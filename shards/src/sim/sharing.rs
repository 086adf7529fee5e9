//! Simulation of cross-namespace sharing (exports and links). Each round changes rules, instances
//! and configs while earlier changes are in flight, then compares every client with the [`model`].
//!
//! | Invariant | Statement |
//! |---|---|
//! | S1 | Data crosses only with an export and a link, and stops within a second without them |
//! | S2 | Writes and operators' reads address own data |
//! | S3 | A source supplies only its own data |
//! | S4 | Responses and pushes carry the requested name |
//! | S5 | A different list has a higher revision |
//! | S6 | Subscribers, listeners, long polls and fuzzy watches miss no change |
//! | S7 | Subscribers of a revision share one encoding; only linked names have additional state |

mod model;
mod node;

use crate::config::md5::Md5;
use crate::config::sharing::record::{Edit, Kind, Mode, Side};
use crate::config::table::linked::config_name;
use crate::durable::answer::CommandReply;
use crate::durable::command::{Command, NamespaceDraft};
use crate::durable::sharing::{self, examples};
use crate::key::{ConfigKey, ConnKey};
use crate::message::body::{Body, Json};
use crate::message::call::{Call, ExistenceCheck, RawName};
use crate::message::config::{Poll, PollItem};
use crate::message::result::CallResult;
use crate::message::{self, Message};
use bytes::Bytes;
use model::{GROUPS, NAMES, NAMESPACES, SharingModel, name_parts};
use nacre_proto::request::Kind as Request;
use node::SimNode;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

const STABLE_SECONDS: u32 = 2;
const CLIENT_IP: &str = "10.1.0.1";

/// A client that watches one name in all three ways (subscribe, listen, fuzzy) and may register it.
#[derive(Debug, Default)]
struct Client {
    name: usize,
    revision: u64,
    ports: BTreeSet<usize>,
    list: Bytes,
    content: Option<String>,
    /// Whether the fuzzy watches report that the service (index 0) and the config (index 1) exist.
    exists: [bool; 2],
}

struct World {
    node: SimNode,
    model: SharingModel,
    conns: Vec<ConnKey>,
    clients: BTreeMap<ConnKey, Client>,
    /// Each (kind, requested name, source name) that the sharing rules allowed in this round.
    allowed: BTreeSet<(&'static str, usize, usize)>,
}

/// Runs the simulation for one seed, and panics if an invariant is violated. Returns how many
/// checked instance lists and config contents, respectively, came from another namespace.
pub fn run(seed: u64) -> [usize; 2] {
    let (mut world, mut crossed) = (World::new(seed), [0; 2]);
    for _ in 0..12 {
        let polls = world.start_long_polls();
        for _ in 0..world.node.random.in_range(1, 24) {
            world.run_random_action();
            let pause_ms = world.node.random.pick(&[0, 0, 1, 3, 600]);
            world.advance(pause_ms);
        }
        world.advance(900);
        world.allowed.clear();
        world.record_allowed_sources();
        world.check_after_one_second(&polls);
        world.advance(u64::from(STABLE_SECONDS + 2) * 1_000);
        world.check_final_state();
        for client in world.clients.values() {
            crossed[0] += usize::from(client.ports.iter().any(|port| port / 10 != client.name));
            crossed[1] +=
                usize::from(client.content.iter().any(|it| source_name_index(it) != client.name));
        }
    }
    world.check_nothing_leaks();
    crossed
}

/// Checks that a link fails over to its source at once, and back only when the service is stable.
pub fn run_failover_scenario(seed: u64) {
    let mut world = World::new(seed);
    let header = |namespace| examples::header(Kind::Service, [namespace, "r", "*", "*"]);
    world.apply_sharing_edit(examples::put_export_edit(header("b"), &["a"]));
    world.apply_sharing_edit(Edit::PutLink { link: examples::link(header("a"), &[["b", ""]]) });
    let (own, base) = (1, 41);
    world.update_instance(0, Some(true));
    world.advance(900);
    world.update_instance(4, Some(true));
    for (health, after_ms, expected) in [
        (Some(true), 900, &[own][..]),
        (None, 200, &[base]),
        (Some(true), 20_000, &[own, base]),
        (Some(false), 200, &[own, base]),
        (Some(true), 29_500, &[own, base]),
        (Some(true), 2_500, &[own]),
    ] {
        world.update_instance(0, health);
        let end_ms = world.node.now_ms + after_ms;
        while world.node.now_ms < end_ms {
            world.node.step();
            while let Some((conn, body)) = world.node.received.pop_front() {
                world.receive(conn, &body);
                assert!(!world.clients[&world.conns[0]].ports.is_empty(), "an empty list");
            }
        }
        assert_eq!(Vec::from_iter(world.clients[&world.conns[0]].ports.clone()), expected);
    }
}

/// Returns the index of the name under which this config content was published.
fn source_name_index(content: &str) -> usize {
    content.split(':').next().and_then(|name| name.parse().ok()).expect("a published content")
}

fn instance_ports(list: &Value) -> BTreeSet<usize> {
    let hosts = list["hosts"].as_array().expect("hosts");
    hosts.iter().map(|host| host["port"].as_u64().expect("a port") as usize).collect()
}

fn request_name_fields(name: usize) -> Value {
    let [namespace, group, item] = name_parts(name);
    json!({
        "namespace": namespace, "groupName": group, "serviceName": item, "clusters": "",
        "tenant": namespace, "group": group, "dataId": item, "subscribe": true,
        "groupKeyPattern": format!("{namespace}>>{group}>>{item}"), "watchType": "WATCH",
    })
}

impl World {
    fn new(seed: u64) -> Self {
        let mut node = SimNode::new(seed);
        for id in NAMESPACES {
            let draft = NamespaceDraft { at_ms: 1, id, name: id, description: "" };
            node.commit(&Command::CreateNamespace(draft).encode());
        }
        let (model, conns, clients, allowed) = Default::default();
        let mut world = Self { node, model, conns, clients, allowed };
        world.conns = (0..2 * NAMES).map(|at| world.connect_client(at % NAMES)).collect();
        world.record_allowed_sources();
        world.advance(1_000);
        world
    }

    fn connect_client(&mut self, name: usize) -> ConnKey {
        let conn = self.node.connect();
        self.clients.insert(conn, Client { name, ..Client::default() });
        let listen = json!({ "listen": true, "configListenContexts": [request_name_fields(name)] });
        self.node.send_request(conn, Request::ConfigBatchListen, &listen);
        for kind in
            [Request::SubscribeService, Request::NamingFuzzyWatch, Request::ConfigFuzzyWatch]
        {
            self.node.send_request(conn, kind, &request_name_fields(name));
        }
        conn
    }

    fn record_allowed_sources(&mut self) {
        for (kind, name) in Kind::ALL.iter().flat_map(|it| (0..NAMES).map(move |name| (it, name))) {
            let layers = self.model.name_and_sources(*kind, name).into_iter();
            self.allowed.extend(layers.map(|layer| (kind.name(), name, layer)));
        }
    }

    fn run_random_action(&mut self) {
        let at = self.node.random.below(self.conns.len() as u64) as usize;
        match self.node.random.below(10) {
            0..=3 => {
                let edit = self.random_sharing_edit();
                self.apply_sharing_edit(edit);
            }
            4..=6 => {
                let health =
                    self.node.random.pick(&[None, None, Some(true), Some(true), Some(false)]);
                self.update_instance(at, health);
            }
            7 if at >= NAMES => {
                self.disconnect(at);
                self.conns[at] = self.connect_client(at % NAMES);
            }
            _ => self.write_config(at % NAMES),
        }
    }

    fn disconnect(&mut self, at: usize) {
        let conn = self.conns[at];
        self.update_instance(at, None);
        self.clients.remove(&conn);
        self.node.handle(conn.home.0, Message::Disconnected { conn });
    }

    fn random_sharing_edit(&mut self) -> Edit {
        let random = &mut self.node.random;
        let (kind, namespace) = (random.pick(Kind::ALL), random.pick(&NAMESPACES));
        let name = format!("{}{}", kind.name(), random.below(2));
        let (group, pattern) = (random.pick(&["*", "*", "G", "H"]), random.pick(&["*", "*", "x"]));
        let header = examples::header(kind, [namespace, &name, group, pattern]);
        match random.below(8) {
            0 => Edit::Delete { side: random.pick(Side::ALL), namespace: namespace.into(), name },
            1 | 2 => {
                let consumers: Vec<_> =
                    NAMESPACES.into_iter().filter(|_| random.chance(80)).collect();
                examples::put_export_edit(header, &consumers)
            }
            _ => {
                let groups: &[_] = if group == "*" { &[""] } else { &GROUPS };
                let sources: Vec<_> = (0..random.in_range(1, 2))
                    .map(|_| [random.pick(&NAMESPACES), random.pick(groups)])
                    .collect();
                let mut link = examples::link(header, &sources);
                if kind == Kind::Service {
                    link.mode = random.pick(&[Mode::Fallback, Mode::Fallback, Mode::Merge]);
                    link.min_available = random.in_range(1, 2) as u32;
                    link.stable_seconds = STABLE_SECONDS;
                }
                Edit::PutLink { link }
            }
        }
    }

    fn apply_sharing_edit(&mut self, edit: Edit) {
        if let CommandReply::Done { .. } =
            self.node.commit(&sharing::edit_command(None, edit.clone()))
        {
            self.model.apply_edit(edit);
            self.record_allowed_sources();
        }
    }

    fn update_instance(&mut self, at: usize, health: Option<bool>) {
        let (mut body, port) = (request_name_fields(at % NAMES), at % NAMES * 10 + 1 + at / NAMES);
        body["type"] = health.map_or("deregisterInstance", |_| "registerInstance").into();
        body["instance"] =
            json!({ "ip": "192.0.2.1", "port": port, "healthy": health == Some(true) });
        self.node.send_request(self.conns[at], Request::Instance, &body);
        self.model.instances.remove(&port);
        self.model.instances.extend(health.map(|healthy| (port, healthy)));
    }

    fn write_config(&mut self, name: usize) {
        let (mut body, content) =
            (request_name_fields(name), format!("{name}:{}", self.node.random.next_u64()));
        body["content"] = content.clone().into();
        let mut kind = Request::ConfigPublish;
        match self.node.random.below(8) {
            0..=2 => _ = self.model.formal.insert(name, content),
            3 => {
                let ip = self.node.random.pick(&[CLIENT_IP, "192.0.2.9"]);
                body["additionMap"] = json!({ "betaIps": ip });
                self.model.beta.remove(&name);
                self.model.beta.extend((ip == CLIENT_IP).then_some((name, content)));
            }
            _ => {
                kind = Request::ConfigRemove;
                self.model.formal.remove(&name);
            }
        }
        self.node.send_request(self.conns[name], kind, &body);
    }

    fn advance(&mut self, ms: u64) {
        let end_ms = self.node.now_ms + ms;
        while self.node.now_ms < end_ms {
            self.node.step();
            while let Some((conn, body)) = self.node.received.pop_front() {
                self.receive(conn, &body);
            }
        }
    }

    fn receive(&mut self, conn: ConnKey, body: &Body) {
        let Some(client) = self.clients.get_mut(&conn) else { return };
        let text = String::from_utf8(body.json.chunks().concat()).expect("text");
        let json: Value = serde_json::from_str(&text).expect("JSON");
        let (name, [namespace, group, item]) = (client.name, name_parts(client.name));
        let allows = |kind: &str, from| self.allowed.contains(&(kind, name, from));
        if let (Some(list), Json::List { list: shared, .. }) = (json.get("serviceInfo"), &body.json)
        {
            let shared = shared.json();
            assert_eq!([&list["groupName"], &list["name"]], [group, item], "S4");
            for host in list["hosts"].as_array().expect("hosts") {
                assert_eq!(host["serviceName"], format!("{group}@@{item}"), "S4");
            }
            let revision = list["lastRefTime"].as_u64().expect("a revision");
            assert!(revision > client.revision || shared == client.list, "S5: {client:?} {list}");
            (client.revision, client.ports, client.list) = (revision, instance_ports(list), shared);
            assert!(client.ports.iter().all(|it| allows("service", it / 10)), "S1, S3: {client:?}");
        }
        for (exists, kind) in client.exists.iter_mut().zip(["SERVICE", "CONFIG"]) {
            *exists |=
                text.contains(&format!("ADD_{kind}")) || text.contains(&format!("{kind}_CHANGED"));
            *exists &= !text.contains(&format!("DELETE_{kind}"));
        }
        if body.kind == "ConfigQueryResponse" {
            client.content = json["content"].as_str().map(str::to_owned);
            assert!(
                client.content.iter().all(|it| allows("config", source_name_index(it))),
                "S1, S3: {json}"
            );
        } else {
            assert_eq!(body.error_code, 0, "{json}");
        }
        if let Some(request_id) = json["requestId"].as_str().and_then(|id| id.parse().ok()) {
            self.node.handle(conn.home.0, Message::Ack { conn, request_id, accepted: true });
        }
        let notified = (body.kind == "ConfigChangeNotifyRequest").then_some(&json);
        if let Some(changed) = notified.or(json["changedConfigs"].get(0)) {
            assert_eq!(
                ["tenant", "group", "dataId"].map(|it| &changed[it]),
                [namespace, group, item],
                "S4"
            );
            self.node.send_request(conn, Request::ConfigQuery, &request_name_fields(name));
        }
    }

    /// Starts a long poll for each config. Returns each poll's ticket and initial content.
    fn start_long_polls(&mut self) -> Vec<(u32, Option<String>)> {
        let start = |name| {
            let content = self.model.expected_content(name).cloned();
            let md5 = content.as_ref().map(|it| Md5::digest(it).to_hex());
            let key = ConfigKey::from_valid(config_name(name_parts(name)));
            let items =
                vec![PollItem { key, md5: md5.unwrap_or_default().into(), with_tenant: true }];
            let poll =
                Poll { items, client_ip: CLIENT_IP.into(), tag: None, hold_ms: Some(30_000) };
            let ticket = self.node.call(Call::Config(message::config::Call::Poll(Box::new(poll))));
            assert_eq!(self.node.results.get(&ticket), None, "a current poll must be held");
            (ticket, content)
        };
        (0..NAMES).map(start).collect()
    }

    /// Checks the invariants that must hold one second after the last change.
    fn check_after_one_second(&self, polls: &[(u32, Option<String>)]) {
        for client @ Client { name, ports, content, .. } in self.clients.values() {
            let is_allowed = |port: &usize| self.allowed.contains(&("service", *name, port / 10));
            assert!(ports.iter().all(is_allowed), "S1: {client:?}");
            assert!(ports.is_superset(&self.model.expected_ports(*name)), "S6: {client:?}");
            assert_eq!(content.as_ref(), self.model.expected_content(*name), "S6: {client:?}");
            let (ticket, polled) = &polls[*name];
            assert!(polled == content || self.node.results.contains_key(ticket), "S6: poll {name}");
        }
    }

    fn query_ports(&mut self, name: usize, needs: ExistenceCheck) -> BTreeSet<usize> {
        let [namespace, group, service] = name_parts(name).map(str::to_owned);
        let (name, clusters) = (RawName { namespace, group, service }, String::new());
        let ticket =
            self.node.call(Call::List { name, clusters, healthy_only: false, needs, poller: None });
        while !self.node.results.contains_key(&ticket) {
            self.advance(1);
        }
        let CallResult::Instances { view, filter } = &self.node.results[&ticket] else {
            panic!("no list")
        };
        instance_ports(&serde_json::from_slice(&view.body(filter)).expect("JSON"))
    }

    fn check_final_state(&mut self) {
        for name in 0..NAMES {
            assert_eq!(
                self.query_ports(name, ExistenceCheck::OwnOrEmpty),
                self.model.own_ports(name),
                "S2"
            );
            assert_eq!(
                self.query_ports(name, ExistenceCheck::Nothing),
                self.model.expected_ports(name),
                "query {name}"
            );
            let stored = self.node.state.tables().get(config_name(name_parts(name)));
            let stored = stored.and_then(|it| Some(it.formal.as_ref()?.content().into_owned()));
            assert_eq!(stored.as_ref(), self.model.formal.get(&name), "S2");
        }
        for client @ Client { name, ports, .. } in self.clients.values() {
            assert_eq!(*ports, self.model.expected_ports(*name), "S6: {client:?}");
            let layers = self.model.name_and_sources(Kind::Config, *name);
            let has_config = layers.iter().any(|it| self.model.formal.contains_key(it));
            assert_eq!(client.exists, [!ports.is_empty(), has_config], "S6: watch {client:?}");

            // An unchanged list is not pushed, so subscribers may have different revisions of it.
            let other = &self.clients[&self.conns[*name]].list;
            assert!(client.list != *other || client.list.as_ptr() == other.as_ptr(), "S7");
        }
        let linked =
            (0..NAMES).filter(|name| self.model.name_and_sources(Kind::Service, *name).len() > 1);
        let counts = self.node.shards.iter().map(|shard| shard.metrics().owner.linked);
        assert_eq!(counts.sum::<usize>(), linked.count(), "S7");
    }

    fn check_nothing_leaks(&mut self) {
        (0..self.conns.len()).for_each(|at| self.disconnect(at));
        self.advance(130_000);
        for counts in self.node.shards.iter().map(|shard| shard.metrics().owner) {
            assert_eq!((counts.services, counts.linked, counts.fallbacks), (0, 0, 0));
        }
        let sharing = self.node.state.tables().sharing().load();
        assert!(NAMESPACES.iter().all(|it| sharing.copies.keys_in_namespace(it).is_empty()));
    }
}
