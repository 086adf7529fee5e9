//! Simulated applications, and a leader that observes them once per second during one rollout.

use crate::rollout::gate::{GateInput, RolloutGate};
use nacre_shards::config::change::metrics::{MetricResult, Reading, ServiceReading};
use nacre_shards::config::change::observation::{
    DrainKind, Instance, Listeners, Observation, Registrar, Signal, SignalKind, Survey,
};
use nacre_shards::config::change::plan::Plan;
use nacre_shards::config::change::selection::ClientId;
use nacre_shards::config::change::{Change, ChangeAction, ChangeState, Reason};
use nacre_shards::key::{DEFAULT_GROUP, ServiceKey};
use nacre_shards::sim::changes::{Replicas, client, policy};
use std::collections::{BTreeMap, BTreeSet};

/// In seconds.
pub const FOREVER: u64 = 1 << 20;

/// What an application does when it gets the new content.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reaction {
    Works,
    Exits,
    /// Deregisters, and exits.
    Stops,
    /// Exits after `up` seconds, and is restarted after `down` seconds.
    Loops {
        up: u64,
        down: u64,
    },
    /// Keeps listening, but its instance becomes unhealthy.
    Sickens,
    /// Never confirms the new content.
    Hangs,
}

/// How the applications connect, exit and come back.
#[derive(Debug, Clone, Copy, Default)]
pub struct Style {
    pub uses_http: bool,
    pub changes_address: bool,
    /// Whether an application in a crash loop deregisters first.
    pub loops_gracefully: bool,
    /// Whether a drain precedes every exit, also a crash.
    pub has_hook: bool,
}

#[derive(Debug, Clone)]
pub struct App {
    pub id: ClientId,
    /// Empty if it registers no instance.
    pub service: &'static str,
    pub instance_ip: String,
    pub reaction: Reaction,
    /// The second in which it got the new content.
    pub reached_at: Option<u64>,
    pub connected_ms: u64,
    /// Whether it has moved to another node since it started.
    pub has_moved: bool,
    /// Whether its instance is listed, although it has not registered on its new node yet.
    pub is_retained: bool,
    /// The second in which its process starts or has started.
    pub starts_at: u64,
    /// The second since which this process has had the new content.
    updated_at: Option<u64>,
}

/// Builds stages from (clients, percent) pairs.
pub struct Fleet {
    pub replicas: Replicas,
    pub apps: Vec<App>,
    pub gate: RolloutGate,
    pub second: u64,
    /// The explanation of the last step.
    pub verdict: String,
    pub is_node_down: bool,
    pub style: Style,
    /// The reading of a service in a second. `None` if Prometheus never answers.
    pub metrics: Option<fn(&str, u64) -> Reading>,
    signals: BTreeSet<Signal>,
    /// By service and IP address.
    pub drains: BTreeMap<(&'static str, String), DrainKind>,
    /// The most running applications that have had the new content, by stage.
    pub peak_reach: BTreeMap<u32, usize>,
    started: usize,
    services: BTreeSet<&'static str>,
}

impl Fleet {
    /// Starts the rollout of config `a`, whose new content is `1`.
    pub fn new(plan: Plan) -> Self {
        Self::in_cluster(1, plan)
    }

    pub fn in_cluster(cluster: u64, plan: Plan) -> Self {
        let mut replicas = Replicas::new(&["a"], policy(1));
        replicas.cluster = cluster;
        let change = replicas.save_draft("ann", None, &[("a", "1")], Some(plan)).unwrap();
        replicas.apply_action("ann", &change, ChangeAction::Publish).unwrap();

        Self {
            gate: RolloutGate::new(&replicas.change(1), 0),
            replicas,
            apps: Vec::new(),
            second: 0,
            verdict: String::new(),
            is_node_down: false,
            metrics: None,
            style: Style::default(),
            signals: BTreeSet::new(),
            drains: BTreeMap::new(),
            peak_reach: BTreeMap::new(),
            started: 0,
            services: BTreeSet::new(),
        }
    }

    /// Starts applications, each with an address that no other has had.
    pub fn start(&mut self, count: usize, service: &'static str, reaction: Reaction) {
        for _ in 0..count {
            self.started += 1;
            let instance_ip = format!("10.0.{}.{}", self.started / 256, self.started % 256);
            let id = client(&instance_ip);
            let connected_ms = self.unix_ms();
            self.apps.push(App {
                id,
                service,
                instance_ip,
                reaction,
                reached_at: None,
                has_moved: false,
                is_retained: false,
                starts_at: self.second,
                updated_at: None,
                connected_ms,
            });
        }
        self.services.extend((!service.is_empty()).then_some(service));
    }

    pub fn unix_ms(&self) -> u64 {
        (3_600 + self.second) * 1_000
    }

    pub fn change(&self) -> Change {
        self.replicas.change(1)
    }

    pub fn act(&mut self, action: ChangeAction) {
        self.replicas.apply_action("ann", &self.change(), action).unwrap();
    }

    pub fn elect_leader(&mut self) {
        self.replicas.restart();
        self.gate = RolloutGate::new(&self.change(), self.second * 1_000);
    }

    /// The number of applications that have ever had the new content, among those that remain.
    pub fn reached(&self) -> usize {
        self.apps.iter().filter(|app| app.reached_at.is_some()).count()
    }

    pub fn signal(&mut self, kind: SignalKind, index: usize) {
        let app = &self.apps[index];
        let is_sent = match kind {
            SignalKind::Deregistered => !app.service.is_empty(),
            SignalKind::Registered => self.style.uses_http && !app.service.is_empty(),
            SignalKind::PollAborted => self.style.uses_http,
            SignalKind::InitialRead => {
                !self.style.uses_http && self.replicas.content_for("a", &app.id).unwrap() == "1"
            }
        };
        let signal = Signal { kind, client: app.id.clone(), unix_ms: self.unix_ms() };
        self.signals.extend(is_sent.then_some(signal));
    }

    pub fn drain(&mut self, index: usize, kind: DrainKind) {
        let app = &self.apps[index];
        self.drains.entry((app.service, app.instance_ip.clone())).or_insert(kind);
    }

    /// Ends the process of an application, and starts another after `down` seconds.
    pub fn restart(&mut self, index: usize, down: u64, is_graceful: bool) {
        if self.style.has_hook && !self.apps[index].service.is_empty() {
            self.drain(index, DrainKind::Stop);
        }
        if is_graceful && self.apps[index].starts_at <= self.second {
            self.signal(SignalKind::Deregistered, index);
        }
        self.signal(SignalKind::PollAborted, index);

        if self.style.changes_address {
            self.start(1, self.apps[index].service, self.apps[index].reaction);
            self.apps.swap_remove(index);
        }
        let connected_ms = self.unix_ms() + down * 1_000;
        let app = &mut self.apps[index];
        *app = App {
            connected_ms,
            starts_at: self.second + down,
            updated_at: None,
            has_moved: false,
            is_retained: false,
            ..app.clone()
        };
    }

    /// Ends the first applications for good.
    pub fn stop(&mut self, count: usize, is_graceful: bool) {
        (0..count).for_each(|index| self.restart(index, FOREVER, is_graceful));
        self.apps.drain(..count);
    }

    fn react(&mut self, index: usize) {
        let app = &mut self.apps[index];
        if app.starts_at <= self.second && self.replicas.content_for("a", &app.id).unwrap() == "1" {
            app.reached_at.get_or_insert(self.second);
            let age = self.second - *app.updated_at.get_or_insert(self.second);
            match app.reaction {
                Reaction::Exits => self.restart(index, FOREVER, false),
                Reaction::Stops => self.restart(index, FOREVER, true),
                Reaction::Loops { up, down } if age >= up => {
                    self.restart(index, down, self.style.loops_gracefully);
                }
                _ => {}
            }
        }
        if self.apps[index].starts_at == self.second {
            self.signal(SignalKind::InitialRead, index);
            self.signal(SignalKind::Registered, index);
        }
    }

    fn read_metrics(&self, change: &Change, observed: &Observation) -> Option<MetricResult> {
        let read = self.metrics?;
        let stage = change.progress.stage;
        let services = observed.subjects.iter().filter(|it| {
            !it.is_config() && (stage == 0 || observed.selected_count(change, it) > 0)
        });
        let readings = services.map(|it| ServiceReading {
            condition: 0,
            subject: it.id,
            name: it.name.clone(),
            is_service: true,
            reading: read(&it.name, self.second),
        });
        Some(MetricResult { stage, asked_ms: self.second * 1_000, readings: readings.collect() })
    }

    fn survey(&mut self) -> Survey {
        (0..self.apps.len()).for_each(|index| self.react(index));

        let key = |service: &str| ServiceKey::new("n", DEFAULT_GROUP, service).unwrap();
        let mut survey = Survey { signals: std::mem::take(&mut self.signals), ..Survey::default() };
        for ((service, ip), kind) in &self.drains {
            survey.drains.entry(key(service)).or_default().insert((ip.clone(), 80), *kind);
        }

        for app in self.apps.iter().filter(|app| app.starts_at <= self.second) {
            let has_new_content = app.updated_at.is_some();
            let reaction = if has_new_content { app.reaction } else { Reaction::Works };
            survey.listeners.push(Listeners {
                client: app.id.clone(),
                item: 0,
                total: 1,
                updated: (has_new_content && reaction != Reaction::Hangs).into(),
                connected_ms: (!self.style.uses_http).then_some(app.connected_ms),
                is_resumed: app.has_moved,
                is_slow_sdk: false,
            });
            if !app.service.is_empty() && reaction != Reaction::Sickens {
                let registrar = Registrar::Connection(app.id.clone());
                let ip = app.instance_ip.clone();
                let list =
                    if app.is_retained { &mut survey.retained } else { &mut survey.instances };
                list.push(Instance { service: key(app.service), ip, port: 80, registrar });
            }

            let instance = (app.service, app.instance_ip.clone());
            if app.starts_at == self.second && self.drains.get(&instance) == Some(&DrainKind::Stop)
            {
                self.drains.remove(&instance);
            }
        }
        for app in self.apps.iter().filter(|app| app.is_retained && app.starts_at > self.second) {
            let registrar = Registrar::Request(None);
            let ip = app.instance_ip.clone();
            survey.retained.push(Instance { service: key(app.service), ip, port: 80, registrar });
        }

        for service in self.services.iter().map(|name| key(name)) {
            let all = survey.instances.iter().chain(&survey.retained);
            let listed = all.filter(|it| it.service == service).count();
            survey.services.push((service, listed as u32));
        }
        survey.unreachable.extend(self.is_node_down.then(|| "node".to_owned()));
        survey
    }

    pub fn tick(&mut self) {
        let change = &self.change();
        let survey = self.survey();
        let reach = survey.listeners.iter().filter(|it| it.updated > 0).count();
        let peak = self.peak_reach.entry(change.progress.stage).or_default();
        *peak = reach.max(*peak);

        let now_ms = self.second * 1_000;
        let observed = &Observation::new(change, survey);
        let metrics = self.read_metrics(change, observed);
        let input = GateInput {
            change,
            observed,
            metrics: metrics.as_ref(),
            cluster: self.replicas.cluster,
            now_ms,
        };
        if let Some((step, finding)) = self.gate.next_step(&input) {
            self.verdict = finding.map(|it| it.to_string()).unwrap_or_default();
            self.replicas.extras.gate = self.gate.record();
            self.replicas.apply_step(change, step).unwrap();
        }
        self.second += 1;
    }

    /// Runs for some seconds, or until the rollout has ended.
    pub fn run(&mut self, seconds: u64) {
        let end = self.second + seconds;
        while self.second < end && self.change().state.in_rollout() {
            self.tick();
        }
    }

    /// Runs for up to 15 minutes, and returns the state with the reason of the last event.
    pub fn finish(&mut self) -> (ChangeState, Reason) {
        self.run(900);
        self.state()
    }

    pub fn state(&self) -> (ChangeState, Reason) {
        let change = self.change();
        (change.state, change.events.last().unwrap().reason)
    }

    pub fn failed_applications(&self) -> u32 {
        self.change().extras.gate.unwrap().failed_applications
    }

    pub fn blocker(&self) -> String {
        self.gate.status().blocker.as_ref().map(ToString::to_string).unwrap_or_default()
    }

    /// Replaces all applications, `batch` at a time. New ones need `startup` seconds. With `surge`,
    /// old ones stop only when their successors run.
    pub fn deploy(&mut self, batch: usize, startup: u64, surge: bool, is_graceful: bool) {
        let mut remaining = self.apps.len();
        while remaining > 0 {
            let count = batch.min(remaining);
            let old = self.apps[..count].to_vec();
            remaining -= count;
            if !surge {
                self.stop(count, is_graceful);
            }

            self.run(startup);
            old.iter().for_each(|app| self.start(1, app.service, app.reaction));
            self.run(2);
            if surge {
                self.stop(count, is_graceful);
            }
        }
    }
}
