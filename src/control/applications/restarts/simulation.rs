//! Restarts processes, nodes and a proxy around a change, with each SDK's reconnect times.
//!
//! The connections and the nodes keep their real records. Time advances in steps of a second.

use super::*;
use crate::processes::fleet::{ClientKind, Fleet};
use crate::processes::grouping::group;
use crate::processes::survey::Survey;
use nacre_shards::absences::Absences;
use nacre_shards::application::{longest_pause_ms, relisten_ms};
use nacre_shards::config::config_use::{ConfigUse, NameHash, Start};
use nacre_shards::config::departed_holder::DepartedHolder;
use nacre_shards::config::fingerprint::Fingerprint;
use nacre_shards::config::md5::Md5;
use nacre_shards::key::ConfigKey;
use nacre_shards::presence::{Departure, LossCause, Symptom};
use nacre_shards::sim::random::Random;

const SEEDS: u64 = 150;
const STEP_MS: u64 = 1_000;
const CHANGE_MS: u64 = 400_000;
const SDKS: [&str; 4] =
    ["Nacos-Java-Client", "Nacos-Go-Client", "Nacos-Python-Client", "Nacos-Rust-Client"];
const NAME: ConfigName<'_> = ConfigName { namespace: "n", group: "g", data_id: "db" };

struct Connection {
    node: usize,
    connected_ms: u64,
    usage: ConfigUse,
    /// When it listens again after a reconnect.
    listen_ms: u64,
}

struct App {
    sdk: &'static str,
    /// Otherwise it reads the config once, and listens to another one.
    listens: bool,
    is_old: bool,
    connection: Option<Connection>,
    next_attempt_ms: u64,
}

#[derive(Default)]
struct Node {
    absences: Absences,
    down_until_ms: u64,
}

struct World {
    random: Random,
    now_ms: u64,
    nodes: [Node; 3],
    proxy_down_until_ms: u64,
    apps: Vec<App>,
}

impl World {
    fn new(seed: u64) -> Self {
        let (random, nodes) = (Random::new(seed), Default::default());
        let mut world =
            Self { random, now_ms: 200_000, nodes, proxy_down_until_ms: 0, apps: Vec::new() };
        for _ in 0..world.random.in_range(2, 4) {
            let (sdk, listens) = (world.random.pick(&SDKS), world.random.below(3) > 0);
            world.start(sdk, listens);
        }
        world
    }

    fn content(&self) -> Option<Md5> {
        Some(Md5::digest(if self.now_ms < CHANGE_MS { "old" } else { "new" }))
    }

    fn reachable_node(&mut self) -> Option<usize> {
        let node = self.random.below(3) as usize;
        (self.nodes[node].down_until_ms.max(self.proxy_down_until_ms) <= self.now_ms)
            .then_some(node)
    }

    /// A process that reaches no node fails to start.
    fn start(&mut self, sdk: &'static str, listens: bool) {
        let Some(node) = self.reachable_node() else { return };
        let mut usage = ConfigUse::default();
        usage.record_request(0);
        usage.record_read(NameHash::new(NAME), self.content(), 0);
        usage.record_listen(|| false);

        let connection = Some(Connection { node, connected_ms: self.now_ms, usage, listen_ms: 0 });
        let is_old = self.now_ms < CHANGE_MS;
        self.apps.push(App { sdk, listens, is_old, connection, next_attempt_ms: 0 });
    }

    fn disconnect(&mut self, at: usize, departure: Departure) {
        let app = &mut self.apps[at];
        let Some(Connection { node, connected_ms, usage, .. }) = app.connection.take() else {
            return;
        };
        let holder = DepartedHolder { usage: &usage, departure, sdk: app.sdk, connected_ms };
        let modified_ms = if self.now_ms < CHANGE_MS { 0 } else { CHANGE_MS };
        let listened =
            (app.listens && !usage.is_idle()).then(|| (NameHash::new(NAME), Some(modified_ms)));

        holder.record(&self.nodes[node].absences, listened.into_iter(), self.now_ms);
        if usage.has_unknown_reads() {
            holder.record_unknown_reads(&self.nodes[node].absences, NAME.namespace, self.now_ms);
        }
        app.next_attempt_ms = self.now_ms + self.random.below(5_000);
    }

    fn redeploy(&mut self, at: usize) {
        let departure = self.random.pick(&[Departure::Left, Departure::Crashed(Symptom::Closed)]);
        self.disconnect(at, departure);
        let App { sdk, listens, .. } = self.apps.remove(at);
        self.start(sdk, listens);
    }

    fn disturb(&mut self) {
        let (node, down_ms) = (self.random.below(3) as usize, self.random.in_range(2_000, 120_000));
        let app = self.random.below(self.apps.len().max(1) as u64) as usize;
        let (departure, is_hit): (_, &dyn Fn(usize, usize) -> bool) = match self.random.below(4) {
            0 => (Departure::Lost(LossCause::Redirected), &|_, other| other == node),
            1 => {
                self.proxy_down_until_ms = self.now_ms + down_ms;
                let causes =
                    [Departure::Lost(LossCause::ProxyRestart), Departure::Crashed(Symptom::Closed)];
                (self.random.pick(&causes), &|_, _| true)
            }
            2 => (Departure::Crashed(Symptom::Unresponsive), &|at, _| at == app),
            _ => (Departure::Lost(LossCause::Moved), &|at, _| at == app),
        };

        for at in 0..self.apps.len() {
            if self.apps[at].connection.as_ref().is_some_and(|it| is_hit(at, it.node)) {
                self.disconnect(at, departure);
                self.apps[at].next_attempt_ms +=
                    if departure.has_timed_out() { down_ms } else { 0 };
            }
        }
        if departure == Departure::Lost(LossCause::Redirected) {
            self.nodes[node] =
                Node { absences: Absences::default(), down_until_ms: self.now_ms + down_ms };
            self.nodes[node].absences.record_closed(self.now_ms + down_ms);
        }
    }

    fn step(&mut self) {
        self.now_ms += STEP_MS;
        for node in self.nodes.iter().filter(|_| self.now_ms >= CHANGE_MS) {
            node.absences.record_config_write(CHANGE_MS);
        }

        for at in 0..self.apps.len() {
            let (now_ms, node) = (self.now_ms, self.reachable_node());
            let app = &mut self.apps[at];
            match (&mut app.connection, node) {
                (Some(it), _) if now_ms >= it.listen_ms => it.usage.record_listen(|| false),
                (None, Some(node)) if now_ms >= app.next_attempt_ms => {
                    let listen_ms = now_ms + self.random.below(relisten_ms(app.sdk) - STEP_MS);
                    let usage = ConfigUse::default();
                    app.connection =
                        Some(Connection { node, connected_ms: now_ms, usage, listen_ms });
                }
                (None, None) if now_ms >= app.next_attempt_ms => {
                    app.next_attempt_ms = now_ms + longest_pause_ms(app.sdk).max(5_000);
                }
                _ => {}
            }
        }
    }

    fn to_client(&self, at: usize, app: &App, connection: &Connection) -> Client {
        let usage = &connection.usage;
        let first = usage.first_read(NameHash::new(NAME)).map(|it| it.0);
        let latest = (app.listens && !usage.is_idle()).then(|| Fingerprint::new(self.content()).0);
        Client {
            kind: ClientKind::Config,
            address: format!("10.0.0.{at}"),
            sdk: app.sdk.to_owned(),
            connected_ms: Some(connection.connected_ms),
            has_started: usage.start() != Start::NotSeen,
            has_unknown_reads: usage.has_unknown_reads() && !usage.is_idle(),
            listens: Vec::from_iter(latest.map(|_| 0)),
            copies: Vec::from_iter(first.or(latest).map(|_| HeldCopy { config: 0, first, latest })),
            ..Client::default()
        }
    }

    fn verdict(&self) -> Verdict {
        let name = ResourceName::new(NAME.namespace, NAME.group, NAME.data_id);
        let mut survey = Survey {
            fleet: Fleet { configs: vec![name.clone()], ..Fleet::default() },
            ..Survey::default()
        };
        for node in &self.nodes {
            survey.coverage.silent.extend((node.down_until_ms > self.now_ms).then(String::new));
            let returns =
                node.absences.expected_returns(NameHash::new(NAME), self.now_ms, self.now_ms);
            let others = node.absences.expected_unknown_returns(NAME.namespace, self.now_ms);
            survey.returns = [survey.returns[0].merge(returns), survey.returns[1].merge(others)];
        }
        for (at, app) in self.apps.iter().enumerate() {
            let Some(connection) = &app.connection else { continue };
            survey.fleet.clients.push(self.to_client(at, app, connection));
            let end_ms = connection.connected_ms + relisten_ms(app.sdk);
            let wait_ms = if connection.usage.is_idle() { end_ms - self.now_ms } else { 0 };
            survey.returns[0].wait_ms = survey.returns[0].wait_ms.max(wait_ms);
        }
        survey.processes = group(&survey.fleet);

        let content =
            ExpectedContent { key: ConfigKey::new(NAME).unwrap(), accepted: vec![self.content()] };
        let view = View::unrestricted(survey);
        Audience::new(view, &[(name, content)].into(), CHANGE_MS, Assumptions::default())
            .to_report(self.now_ms)
            .verdict
    }
}

#[test]
fn the_verdict_is_never_yes_while_an_old_process_runs() {
    let mut confirmations = 0;
    for seed in 0..SEEDS {
        let mut world = World::new(seed);
        while world.now_ms < CHANGE_MS + 400_000 {
            world.step();
            if world.random.below(100) == 0 {
                world.disturb();
            }
            if world.random.below(40) == 0 && !world.apps.is_empty() {
                let at = world.random.below(world.apps.len() as u64) as usize;
                world.redeploy(at);
            }

            if world.now_ms >= CHANGE_MS && world.verdict() == Verdict::Yes {
                let is_old_running = world.apps.iter().any(|it| it.is_old);
                assert!(!is_old_running, "seed {seed}, at {} ms", world.now_ms);
                confirmations += 1;
            }
        }
    }
    assert!(confirmations > 0);
}

#[test]
fn the_verdict_is_yes_within_two_minutes_of_a_redeployment() {
    for seed in 0..SEEDS {
        let mut world = World::new(seed);
        while world.now_ms < CHANGE_MS {
            world.step();
        }

        for _ in 0..world.apps.len() {
            assert_eq!(world.verdict(), Verdict::No, "seed {seed}");
            world.redeploy(0);
            (0..world.random.below(30)).for_each(|_| world.step());
        }
        (0..120).for_each(|_| world.step());
        assert_eq!(world.verdict(), Verdict::Yes, "seed {seed}");
    }
}
