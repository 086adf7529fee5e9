//! Two sites that mirror each other under random changes and faults, from a seed. Checks the
//! invariants F1 to F6 of the README. `NACRE_SITE_SEEDS` sets the number of seeds.

mod node;
mod scenarios;

use crate::follower::{Follower, WriteOutcome};
use crate::limits::{SERVICE_BYTES_MAX, STALE_MS};
use crate::publisher::{Grant, OriginNode, Publisher};
use crate::{peers, wire};
use nacre_messages::sites::MirrorStatus;
use nacre_proto::standard::Message;
use nacre_shards::config::rules::ConfigSettings;
use nacre_shards::config::sharing::pattern;
use nacre_shards::config::sharing::record::Kind;
use nacre_shards::config::sharing::sites::DEFAULT_QUOTA_BYTES;
use nacre_shards::durable::answer::CommandReply;
use nacre_shards::time::Now;
use node::{MIRROR, Model, PROD, ROLE, Site, Stream};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// The exports' patterns cover the first three names, or only the first two. None covers the last.
const NAMES: [&str; 4] = ["shop-a1", "shop-a2", "shop-b", "secret"];
const PATTERNS: [Option<&str>; 4] = [Some("shop-*"), Some("shop-*"), Some("shop-a*"), None];

/// The messages that the network holds for one reader.
const IN_FLIGHT_MAX: usize = 4;

fn grant() -> Grant {
    Grant { namespace: PROD.to_owned(), role: ROLE.to_owned() }
}

fn is_exported(pattern: Option<&str>, name: &str) -> bool {
    pattern.is_some_and(|pattern| pattern::matches(pattern, name))
}

struct World {
    sites: [Site; 2],
    now: Now,
    /// For each site: whether its token is revoked at the other, and whether it is settling.
    is_revoked: [bool; 2],
    is_settling: [bool; 2],
    /// For each site, the instances that it has ever exported, and when it published each content.
    exported_ports: [BTreeSet<(String, u16)>; 2],
    published_ms: BTreeMap<String, u64>,
}

impl World {
    fn new(delay_seconds: u32) -> Self {
        let now = Now { tick_ms: 1_000, unix_ms: 1_700_000_000_000 };
        Self {
            sites: [Site::new("a", "b", delay_seconds, now), Site::new("b", "a", 0, now)],
            now,
            is_revoked: [false; 2],
            is_settling: [false; 2],
            exported_ports: Default::default(),
            published_ms: BTreeMap::new(),
        }
    }

    /// The importing site `at`, and its origin.
    fn pair(&mut self, at: usize) -> (&mut Site, &mut Site) {
        let [first, second] = &mut self.sites;
        if at == 0 { (first, second) } else { (second, first) }
    }

    fn follower(&mut self, at: usize, node: usize) -> &mut Follower {
        self.sites[at].nodes[node].follower.as_mut().unwrap()
    }

    fn status(&mut self, at: usize, node: usize) -> MirrorStatus {
        let now = self.now;
        self.follower(at, node).status(now)
    }

    fn advance(&mut self, ms: u64) {
        self.now = Now { tick_ms: self.now.tick_ms + ms, unix_ms: self.now.unix_ms + ms };
        let nodes = self.sites.iter_mut().flat_map(|site| &mut site.nodes);
        nodes.for_each(|node| node.run(self.now));
    }

    fn disconnect(&mut self, at: usize, node: usize) {
        self.sites[at].nodes[node].stream = None;
        self.follower(at, node).end_stream();
    }

    fn connect(&mut self, at: usize, node: usize, origin_node: usize) {
        if self.is_revoked[at] || self.sites[at].nodes[node].stream.is_some() {
            return;
        }

        let tables = &self.sites[1 - at].nodes[origin_node].tables;
        let listing = grant().list_configs(tables).unwrap();
        let publisher = Publisher::new(grant(), tables.sharing().load_full(), listing);
        // Each site's second node reads as nacre 0.3 does.
        let publisher = publisher.with_patches(node == 0);
        let stream = Stream { origin_node, publisher, in_flight: VecDeque::new() };
        self.sites[at].nodes[node].stream = Some(stream);
        self.follower(at, node).begin_stream("origin");
    }

    /// Lets the origin build one message for a reader. Its listing of configs may lag.
    fn send(&mut self, at: usize, node: usize, lists_configs: bool) {
        let (is_settling, unix_ms) = (self.is_settling[1 - at], self.now.unix_ms);
        let (importer, origin) = self.pair(at);
        let stream = importer.nodes[node].stream.as_mut();
        let Some(stream) = stream.filter(|it| it.in_flight.len() < IN_FLIGHT_MAX) else { return };

        let tables = &origin.nodes[stream.origin_node].tables;
        stream.publisher.set_sharing(tables.sharing().load_full());
        if lists_configs {
            stream.publisher.set_configs(grant().list_configs(tables).unwrap());
        }
        let node = OriginNode { cluster_id: &origin.cluster_id, is_settling, unix_ms };
        let message = stream.publisher.next_message(node).unwrap();

        for name in message.services.iter().map(|it| &it.name.as_ref().unwrap().name) {
            assert!(is_exported(origin.model.exports[0], name), "F2: service {name} crossed");
        }
        assert!(message.encoded_len() <= SERVICE_BYTES_MAX, "F6: a message is too large");
        stream.in_flight.push_back(message);
    }

    fn deliver(&mut self, at: usize, node: usize) {
        let stream = self.sites[at].nodes[node].stream.as_mut();
        let Some(message) = stream.and_then(|it| it.in_flight.pop_front()) else { return };

        let now = self.now;
        let is_complete = message.checkpoint.is_some();
        let named = message.services.iter().filter_map(|it| it.name.as_ref());
        let named =
            Vec::from_iter(named.chain(&message.removed_services).map(|it| it.name.clone()));
        let before = self.mirrored_ports(at, node);

        if let Err(error) = self.follower(at, node).receive(message, now) {
            assert!(error.to_string().contains("quota"), "{error}");
            self.follower(at, node).record_error(error.to_reason("origin"), now);
            self.disconnect(at, node);
        }
        self.sites[at].nodes[node].run(now);

        for (name, ports) in self.mirrored_ports(at, node) {
            let may_change = named.contains(&name) || is_complete && ports.is_empty();
            assert!(ports == before[&name] || may_change, "F4: {name} changed without a message");
        }
    }

    /// Lets the leader write one batch.
    fn write_configs(&mut self, at: usize) {
        let (now, leader) = (self.now, self.sites[at].leader);
        if let Some(record) = self.follower(at, leader).due_record() {
            self.sites[at].commit(record, now);
        }

        let mut writes = self.follower(at, leader).due_writes(now);
        let Some(stream) = &self.sites[at].nodes[leader].stream else { return };

        let names = Vec::from_iter(writes.iter().map(|it| wire::name("g", it.key.name().data_id)));
        let origin = &self.sites[1 - at];
        let configs = grant().read_configs(&origin.nodes[stream.origin_node].tables, &names);
        let expected = origin.model.clone();

        let limits = ConfigSettings::default().limits();
        let batch = self.follower(at, leader).build_batch(&mut writes, &configs, limits, now);
        let Some(batch) = batch else { return };
        let reply = self.sites[at].commit(batch, now);
        assert!(matches!(reply, CommandReply::Done { .. }), "{reply:?}");
        self.follower(at, leader).finish_batch(&writes, &WriteOutcome::Done, now);

        // Only what the origin exports at this moment is written: F2, F4, and the rule of delays.
        for name in writes.iter().map(|it| it.key.name().data_id) {
            let current =
                expected.contents.get(name).filter(|_| is_exported(expected.exports[1], name));
            assert_eq!(self.sites[at].nodes[0].content(MIRROR, name).as_ref(), current, "{name}");
        }
    }

    fn mirrored_ports(&mut self, at: usize, node: usize) -> BTreeMap<String, BTreeSet<u16>> {
        let node = &mut self.sites[at].nodes[node];
        NAMES.map(|name| (name.to_owned(), node.ports(MIRROR, name, self.now))).into()
    }

    /// Everything that the mirror of one node holds.
    fn copies(&mut self, at: usize, node: usize) -> String {
        let contents = NAMES.map(|name| self.sites[at].nodes[node].content(MIRROR, name));
        format!("{:?} {contents:?}", self.mirrored_ports(at, node))
    }

    fn restart(&mut self, at: usize, node: usize) {
        self.sites[at].restart(node, self.now);
        let page =
            peers::read_page(&self.sites[at].nodes[1 - node].tables, MIRROR, &Default::default());
        if self.follower(at, node).add_peer_copies(&page.services).is_ok() {
            self.sites[at].nodes[node].run(self.now);
            assert_eq!(
                self.mirrored_ports(at, node),
                self.mirrored_ports(at, 1 - node),
                "F4: a restart"
            );
        }

        for reader in 0..2 {
            let stream = &self.sites[1 - at].nodes[reader].stream;
            if stream.as_ref().is_some_and(|it| it.origin_node == node) {
                self.disconnect(1 - at, reader);
            }
        }
    }

    /// Restores a site from a backup, which gives it a new cluster ID.
    fn restore(&mut self, at: usize, (log_len, model): (usize, Model)) {
        let site = &mut self.sites[at];
        site.log.truncate(log_len);
        site.model = model;
        site.cluster_id += "'";
        site.restart(1, self.now);
        (0..2).for_each(|node| self.restart(at, node));
    }

    fn confirm(&mut self, at: usize) {
        let status = self.status(at, 0);
        if status.state == "paused" {
            self.sites[at].edit_mirror(self.now, |mirror| {
                mirror.confirmations += 1;
                mirror.holds_deletions = false;
                mirror.origin_cluster_id = status.origin_cluster_id;
            });
        }
    }

    /// Runs both sites without faults for `seconds`.
    fn settle(&mut self, seconds: u32) {
        for _ in 0..seconds {
            for (at, node) in [(0, 0), (0, 1), (1, 0), (1, 1)] {
                self.connect(at, node, node);
                self.send(at, node, true);
                (0..IN_FLIGHT_MAX).for_each(|_| self.deliver(at, node));
                self.write_configs(at);
            }
            self.advance(1_000);
        }
    }

    fn change_data(&mut self, at: usize, rng: &mut StdRng) {
        let (name, now) = (NAMES[rng.random_range(0..NAMES.len())], self.now);
        match rng.random_range(0..10) {
            0..5 => {
                // The sites use different ports, so that an instance shows where it is from.
                let port = 1_000 * (at as u16 + 1) + rng.random_range(0..4);
                self.sites[at].set_instance(name, port, rng.random_bool(0.6), now);
            }
            5..8 => {
                let content = format!("{at} {}", self.published_ms.len());
                self.published_ms.insert(content.clone(), now.tick_ms);
                self.sites[at].set_config(name, Some(&content), now);
            }
            8 => self.sites[at].set_config(name, None, now),
            _ => {
                let kind = Kind::ALL[rng.random_range(0..2)];
                self.sites[at].set_export(kind, PATTERNS[rng.random_range(0..4)], now);
            }
        }
    }

    /// A fault, or silence. None of them may change a copy (F4).
    fn disturb(&mut self, at: usize, node: usize, rng: &mut StdRng) {
        let before = self.copies(at, node);
        match rng.random_range(0..8) {
            0..2 => self.advance(rng.random_range(0..2 * STALE_MS)),
            2 => self.disconnect(at, node),
            3 => self.restart(1 - at, node),
            4 => {
                self.is_revoked[at] = rng.random_bool(0.3);
                (0..2).for_each(|node| self.disconnect(at, node));
            }
            5 => self.is_settling[1 - at] = rng.random_bool(0.3),
            6 => self.sites[at].leader = node,
            _ => {
                let quota = if rng.random_bool(0.3) { 3_000 } else { DEFAULT_QUOTA_BYTES };
                self.sites[at].edit_mirror(self.now, |mirror| mirror.quota_bytes = quota);
            }
        }
        assert_eq!(self.copies(at, node), before, "F4: a fault changed a copy");
    }

    fn check(&mut self, at: usize, node: usize) {
        let model = self.sites[1 - at].model.clone();
        let exported = model.ports.iter().filter(|(name, _)| is_exported(model.exports[0], name));
        let exported =
            exported.flat_map(|(name, ports)| ports.iter().map(|it| (name.clone(), *it)));
        self.exported_ports[1 - at].extend(exported);

        let status = self.status(at, node);
        let delay_ms = u64::from(self.follower(at, node).mirror().delay_seconds) * 1_000;
        for (name, mirrored) in self.mirrored_ports(at, node) {
            for port in &mirrored {
                let instance = (name.clone(), *port);
                assert!(self.exported_ports[1 - at].contains(&instance), "F2, F3: {instance:?}");
            }

            // F1: own instances are always served. A stale mirror only replaces them.
            let site = &mut self.sites[at];
            let mut expected = site.model.ports.get(&name).cloned().unwrap_or_default();
            if !matches!(&*status.state, "stale" | "connecting") || expected.is_empty() {
                expected.extend(mirrored);
            }
            assert_eq!(site.nodes[node].ports(PROD, &name, self.now), expected, "F1: {name}");
            assert_eq!(
                site.nodes[node].content(PROD, &name).as_ref(),
                site.model.contents.get(&name)
            );

            if let Some(content) = site.nodes[node].content(MIRROR, &name) {
                assert!(name != "secret" && content.starts_with(&format!("{} ", 1 - at)), "F2, F3");
                assert!(self.now.tick_ms >= self.published_ms[&content] + delay_ms, "too early");
            }
        }
    }

    fn check_converged(&mut self, at: usize, node: usize) {
        let (model, status) = (self.sites[1 - at].model.clone(), self.status(at, node));
        for (name, ports) in self.mirrored_ports(at, node) {
            let expected = model.ports.get(&name).filter(|_| is_exported(model.exports[0], &name));
            assert_eq!(ports, expected.cloned().unwrap_or_default(), "F5: {name}");

            let expected =
                model.contents.get(&name).filter(|_| is_exported(model.exports[1], &name));
            let is_equal = self.sites[at].nodes[node].content(MIRROR, &name).as_ref() == expected;
            assert!(is_equal || status.reason.contains("nacre site confirm"), "F5: {status:?}");
        }
    }
}

fn run_seed(seed: u64) {
    let mut rng = StdRng::seed_from_u64(seed);
    let mut world = World::new(if seed.is_multiple_of(2) { 20 } else { 0 });
    for (at, kind) in [(0, Kind::Service), (0, Kind::Config), (1, Kind::Service), (1, Kind::Config)]
    {
        world.sites[at].set_export(kind, PATTERNS[0], world.now);
    }
    let mut backups = world.sites.each_ref().map(|site| (site.log.len(), site.model.clone()));

    for _ in 0..400 {
        let (at, node) = (rng.random_range(0..2), rng.random_range(0..2));
        let bytes = world.status(at, node).instance_bytes;
        match rng.random_range(0..100) {
            0..22 => world.change_data(at, &mut rng),
            22..32 => world.connect(at, node, rng.random_range(0..2)),
            32..54 => world.send(at, node, rng.random_bool(0.7)),
            54..76 => world.deliver(at, node),
            76..86 => world.write_configs(at),
            86..96 => world.disturb(at, node, &mut rng),
            96 => world.restart(at, node),
            97 => backups[at] = (world.sites[at].log.len(), world.sites[at].model.clone()),
            98 if rng.random_bool(0.3) => world.restore(at, backups[at].clone()),
            _ => world.confirm(at),
        }

        let limit = world.follower(at, node).mirror().quota_bytes.max(bytes);
        assert!(world.status(at, node).instance_bytes <= limit, "F6: the mirror exceeds its quota");
        [(0, 0), (0, 1), (1, 0), (1, 1)].into_iter().for_each(|(at, node)| world.check(at, node));
    }

    (world.is_revoked, world.is_settling) = Default::default();
    for at in 0..2 {
        world.sites[at].edit_mirror(world.now, |mirror| mirror.quota_bytes = DEFAULT_QUOTA_BYTES);
    }
    for is_confirmed in [false, true] {
        world.settle(25);
        for (at, node) in [(0, 0), (0, 1), (1, 0), (1, 1)] {
            world.check_converged(at, node);
            assert!(!is_confirmed || world.status(at, node).state != "paused", "F5: still paused");
        }
        (0..2).for_each(|at| world.confirm(at));
    }
}

#[test]
fn site_invariants_hold_under_random_faults() {
    let seeds = std::env::var("NACRE_SITE_SEEDS").map_or(8, |text| text.parse().unwrap());
    for seed in 0..seeds {
        println!("seed {seed}");
        run_seed(seed);
    }
}
