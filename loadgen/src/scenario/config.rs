//! `config`: publishes and queries configs, listens to them and receives notifications.
//!
//! Each client listens to several configs like a Java client: after a notification it sends its
//! MD5, queries the changed content and sends the new MD5, until the server reports no change.
//! Publishes and queries run on fixed schedules, and latency counts from the scheduled time.
//! Contents are compared byte by byte. At the end, each listener must have the latest content.

mod content;
mod listener;
pub(super) mod wire;

use super::deployments::RestartScheduler;
use super::schedule::Schedule;
use super::{CostSnapshot, Target, report_errors, report_lost_connections, report_wrong_responses};
use crate::check::ResponseChecker;
use crate::drive::{EventContext, EventLoop, Scenario};
use crate::progress::ProgressBar;
use crate::push;
use crate::report::Report;
use crate::series::Series;
use crate::session::{Event, Shared};
use crate::team::{self, ThreadGroup};
use content::ContentGenerator;
use listener::{Action, Listeners};
use nacre_proto::client::request::HealthCheckRequest;
use serde::Deserialize;
use std::collections::VecDeque;
use std::io;
use std::time::Duration;

/// Maximum sends and listener steps between socket reads. Replying to all notifications of a config
/// at once (10 µs each) would inflate the measured latency of later ones.
const WORK_PER_ITERATION: usize = 8;

/// The load generator is reported as the bottleneck if notifications sat unread for more than this
/// fraction of their latency.
const UNREAD_SHARE_MAX: f64 = 0.1;

/// Maximum publishes, queries or keep-alives to start per event-loop iteration.
const STARTS_PER_ITERATION: usize = 1_024;

/// Maximum calls in flight while the configs are created or removed.
const IN_FLIGHT: usize = 64;

/// Clients per batch while connecting and fetching configs. Nacos queues only 16,384 requests.
const SETUP_BATCH: usize = 256;

/// Multiplies the keep-alive interval during setup, so that keep-alives do not slow the setup down.
/// They cannot be disabled, because a busy Nacos would disconnect the waiting clients.
pub(super) const SETUP_KEEPALIVE_FACTOR: u32 = 2;

/// Maximum number of configs, limited by the 24 bits for the config index in a call's tag.
pub const CONFIGS_MAX: usize = 1 << 24;

/// Maximum configs per client, limited by the 8 bits for their index in a call's tag.
pub const PER_CLIENT_MAX: usize = 255;

/// Call kinds, in the low byte of a tag. The other bytes hold a global or per-client config index.
const TAG_PUBLISH: u32 = 1;
const TAG_LISTEN: u32 = 2;
const TAG_QUERY: u32 = 3;
const TAG_SCHEDULED_QUERY: u32 = 4;
const TAG_KEEPALIVE: u32 = 5;
const TAG_REMOVE: u32 = 6;
const TAG_LISTEN_ALL: u32 = 7;

#[derive(Debug, Clone)]
pub struct Plan {
    pub clients: usize,
    pub configs: usize,
    /// Number of configs that each client listens to.
    pub per_client: usize,
    pub content_bytes: usize,
    /// Publishes and queries per second.
    pub publish_rate: usize,
    pub query_rate: usize,
    pub keepalive: Duration,
    pub hold: Duration,
    pub timeout: Duration,
    pub run: String,
}

pub fn run(plan: &Plan, target: &Target) -> io::Result<Report> {
    let workload = format!(
        "{} clients, {} configs of {} B, {} listened to each, {} publishes/s, {} queries/s, {} s",
        plan.clients,
        plan.configs,
        plan.content_bytes,
        plan.per_client,
        plan.publish_rate,
        plan.query_rate,
        plan.hold.as_secs_f64()
    );
    target.check_enough_for_threads(plan.clients, "clients")?;
    target.check_enough_for_threads(plan.configs / plan.per_client.max(1), "sets of configs")?;
    // Each thread has its own configs. Listeners per config do not depend on the thread count.
    target.run_on_threads("config", workload, |target, report| {
        let team = &target.team;
        let plan = Plan {
            clients: team.thread_share(plan.clients),
            configs: team.thread_share(plan.configs),
            publish_rate: team.thread_share(plan.publish_rate),
            query_rate: team.thread_share(plan.query_rate),
            run: team.name_prefix(&plan.run),
            ..*plan
        };
        run_thread(&plan, target, report)
    })
}

fn run_thread(plan: &Plan, target: &Target, report: &mut Report) -> io::Result<()> {
    let mut drive = target.new_event_loop("config", plan.clients)?;
    let mut clients = ConfigClients::set_up(plan, &mut drive)?;
    clients.barrier(&target.team, &mut drive)?;
    drive.set_sends_per_iteration(WORK_PER_ITERATION);
    let server = target.server.as_ref();
    clients.start_load(&drive);
    clients.start_measurement(&mut drive);
    let before = CostSnapshot::capture(server, &drive)?;
    clients.run_for(plan.hold, &mut drive)?;
    let after = CostSnapshot::capture(server, &drive)?;
    let behind = clients.wait_for_convergence(&mut drive)?;
    report.add_count("clients_held", drive.ready_count() as u64, "clients held");
    after.report_server_usage(&before, Some(("publish", clients.published)), report);
    after.report_generator_cpu(&before, report);
    clients.report_results(behind, &drive, report);
    clients.remove_configs(&mut drive)
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ConfigNotification {
    data_id: String,
}

pub(super) struct ConfigClients<'a> {
    plan: &'a Plan,
    contents: ContentGenerator,
    /// The config, body and sequence number of the last correct query response.
    last_read: Option<(usize, Vec<u8>, u64)>,
    listeners: Listeners,
    publishes: Schedule,
    queries: Schedule,
    keepalives: Schedule,
    pub(super) deployments: RestartScheduler,
    /// How many calls of [`ConfigClients::run_for_all_configs`] have finished. Only calls tagged
    /// `counted_tag` count, as late publish responses may arrive while configs are being removed.
    completed: usize,
    counted_tag: u32,
    published: u64,
    health_check: Vec<u8>,
    checkers: [ResponseChecker; 5],
    publish: Series,
    query: Series,
    keepalive: Series,
    notify: Series,
    notify_last: Series,
    /// Upper bound on how long each notification waited unread in the socket.
    unread: Series,
    /// Queued listener requests, sent after the sockets have been read.
    steps: VecDeque<(u32, u8, Action)>,
    content: Series,
    content_last: Series,
    notifications: u64,
    skipped: u64,
    unexpected: u64,
    stale: u64,
    wrong: u64,
    first_wrong: Option<String>,
    buffer_full: u64,
    failed: u64,
}

impl<'a> ConfigClients<'a> {
    fn new(plan: &'a Plan) -> Self {
        let never = Schedule::new(Duration::ZERO, 0, 0);
        let kinds = [
            "ConfigPublishResponse",
            "ConfigChangeBatchListenResponse",
            "ConfigQueryResponse",
            "HealthCheckResponse",
            "ConfigRemoveResponse",
        ];
        Self {
            plan,
            contents: ContentGenerator::new(plan.content_bytes),
            last_read: None,
            listeners: Listeners::new(plan.clients, plan.per_client, plan.configs),
            publishes: never,
            queries: never,
            keepalives: never,
            deployments: RestartScheduler::new(plan.clients),
            completed: 0,
            counted_tag: 0,
            published: 0,
            health_check: Shared::encode(&HealthCheckRequest::default()),
            checkers: kinds.map(ResponseChecker::accept_any),
            publish: Series::default(),
            query: Series::default(),
            keepalive: Series::default(),
            notify: Series::default(),
            notify_last: Series::default(),
            unread: Series::default(),
            steps: VecDeque::new(),
            content: Series::default(),
            content_last: Series::default(),
            notifications: 0,
            skipped: 0,
            unexpected: 0,
            stale: 0,
            wrong: 0,
            first_wrong: None,
            buffer_full: 0,
            failed: 0,
        }
    }

    pub(super) fn set_up(plan: &'a Plan, drive: &mut EventLoop) -> io::Result<Self> {
        let mut clients = Self::new(plan);
        let period = plan.keepalive * SETUP_KEEPALIVE_FACTOR;
        clients.keepalives = Schedule::new(period, plan.clients, drive.now_ns());
        for first in (0..plan.clients).step_by(SETUP_BATCH) {
            drive.open_clients(plan.clients.min(first + SETUP_BATCH), &mut clients)?;
            clients.send_keepalives(drive);
        }
        if let (lost @ 1.., reasons) = drive.lost_connections() {
            return Err(io::Error::other(format!("{lost} clients failed to connect: {reasons:?}")));
        }
        clients.run_for_all_configs("configs published", TAG_PUBLISH, drive)?;
        if let (1.., reason) = clients.checkers[0].errors() {
            let reason = reason.unwrap_or_default();
            return Err(io::Error::other(format!("the configs cannot be published: {reason}")));
        }
        clients.start_listening(drive)?;
        Ok(clients)
    }

    pub(super) fn remove_configs(&mut self, drive: &mut EventLoop) -> io::Result<()> {
        self.run_for_all_configs("configs removed", TAG_REMOVE, drive)
    }

    pub(super) fn barrier(&mut self, team: &ThreadGroup, drive: &mut EventLoop) -> io::Result<()> {
        team.barrier(|| self.run_for(team::POLL_INTERVAL, drive))
    }

    /// The listen request of a client that has not fetched any config yet.
    fn initial_listen_request(&self, client: usize) -> Vec<u8> {
        let configs = (0..self.plan.per_client).map(|at| self.listeners.config_index(client, at));
        wire::encode_listen(&self.plan.run, configs.map(|config| (config, String::new())))
    }

    /// Publishes or removes every config, with a limited number of calls in progress.
    fn run_for_all_configs(
        &mut self,
        label: &'static str,
        tag: u32,
        drive: &mut EventLoop,
    ) -> io::Result<()> {
        let (total, mut started) = (self.plan.configs, 0);
        (self.completed, self.counted_tag) = (0, tag);
        let mut progress = ProgressBar::new(label, 0, total as u64, drive.now_ns());
        let mut last_change = (0, drive.now_ns());
        while self.completed < total && drive.ready_count() > 0 && !drive.is_interrupted() {
            while started < total && started < self.completed + IN_FLIGHT {
                let message = match tag {
                    TAG_REMOVE => wire::encode_remove(&self.plan.run, started),
                    _ => wire::publish(&self.plan.run, started, self.contents.generate(started, 0)),
                };
                let client = (started % self.plan.clients) as u32;
                if !drive.call(client, &message, tag | (started as u32) << 8, drive.now_ns()) {
                    break;
                }
                started += 1;
            }
            self.send_keepalives(drive);
            drive.run_once(Duration::from_millis(100), self)?;
            progress.update(self.completed as u64, drive.now_ns());
            if self.completed != last_change.0 {
                last_change = (self.completed, drive.now_ns());
            } else if drive.now_ns() - last_change.1 > self.plan.timeout.as_nanos() as u64 {
                let reason = format!(
                    "{} of {total} {label}, then no progress; {} calls failed; lost: {:?}",
                    self.completed,
                    self.failed,
                    drive.lost_connections().1
                );
                return Err(io::Error::new(io::ErrorKind::TimedOut, reason));
            }
        }
        Ok(())
    }

    fn start_listening(&mut self, drive: &mut EventLoop) -> io::Result<()> {
        for client in 0..self.plan.clients {
            let message = self.initial_listen_request(client);
            let started = drive.call(client as u32, &message, TAG_LISTEN_ALL, drive.now_ns());
            self.buffer_full += u64::from(!started && drive.is_ready(client as u32));
            let listening = client + 1;
            if (listening.is_multiple_of(SETUP_BATCH) || listening == self.plan.clients)
                && let behind @ 1.. = self.wait_for_contents(listening, drive)?
            {
                let reason = format!("{behind} listeners have no content: {:?}", self.first_wrong);
                return Err(io::Error::other(reason));
            }
        }
        Ok(())
    }

    pub(super) fn start_load(&mut self, drive: &EventLoop) {
        let (now_ns, plan) = (drive.now_ns(), self.plan);
        let second = Duration::from_secs(1);
        self.publishes = Schedule::new(second, plan.publish_rate, now_ns);
        self.queries = Schedule::new(second, plan.query_rate, now_ns);
        self.keepalives = Schedule::new(plan.keepalive, plan.clients, now_ns);
    }

    pub(super) fn start_measurement(&mut self, drive: &mut EventLoop) {
        let (now_ns, plan) = (drive.now_ns(), self.plan);
        (self.published, self.notifications) = (0, 0);
        for series in [
            &mut self.publish,
            &mut self.query,
            &mut self.keepalive,
            &mut self.notify,
            &mut self.notify_last,
            &mut self.unread,
            &mut self.content,
            &mut self.content_last,
        ] {
            series.restart(now_ns, plan.hold);
        }
    }

    pub(super) fn run_for(&mut self, time: Duration, drive: &mut EventLoop) -> io::Result<()> {
        let (begin_ns, seconds) = (drive.now_ns(), time.as_secs());
        let end_ns = begin_ns + time.as_nanos() as u64;
        let mut progress = ProgressBar::new("seconds", 0, seconds, begin_ns);
        while drive.now_ns() < end_ns && drive.ready_count() > 0 && !drive.is_interrupted() {
            let wake_ns = self.start_due_calls(drive).min(end_ns);
            let wait = Duration::from_nanos(wake_ns.saturating_sub(drive.now_ns()));
            drive.run_once(wait, self)?;
            progress.update((drive.now_ns() - begin_ns) / 1_000_000_000, drive.now_ns());
        }
        Ok(())
    }

    fn start_due_calls(&mut self, drive: &mut EventLoop) -> u64 {
        let now_ns = drive.now_ns();
        for _ in 0..STARTS_PER_ITERATION {
            let Some((number, intended_ns)) = self.publishes.pop_due(now_ns) else { break };
            self.publish_next_content(number as usize % self.plan.configs, intended_ns, drive);
        }
        for _ in 0..STARTS_PER_ITERATION {
            let Some((number, intended_ns)) = self.queries.pop_due(now_ns) else { break };
            let (client, at) =
                (number as usize % self.plan.clients, number as usize % self.plan.per_client);
            let message =
                wire::encode_query(&self.plan.run, self.listeners.config_index(client, at), false);
            let seen = u32::from(self.listeners.last_seen_sequence(client, at));
            let tag = TAG_SCHEDULED_QUERY | (at as u32) << 8 | seen << 16;
            self.start_call(client as u32, &message, tag, intended_ns, drive);
        }
        self.send_keepalives(drive);
        // Skip clients with a publish in flight, because a restart would lose its outcome.
        let is_eligible = |client| {
            self.listeners
                .unacked_configs()
                .all(|config| config % self.plan.clients != client as usize)
        };
        if let Some(client) = self.deployments.restart_due_client(drive, is_eligible) {
            self.listeners.reset_client(client as usize);
            self.steps.retain(|(other, ..)| *other != client);
        }
        self.run_listener_steps(drive);
        if !self.steps.is_empty() {
            return now_ns;
        }
        let calls_ns = self.publishes.due_ns().min(self.queries.due_ns());
        calls_ns.min(self.keepalives.due_ns()).min(self.deployments.due_ns())
    }

    fn send_keepalives(&mut self, drive: &mut EventLoop) {
        let now_ns = drive.now_ns();
        for _ in 0..STARTS_PER_ITERATION {
            let Some((number, intended_ns)) = self.keepalives.pop_due(now_ns) else { break };
            let client = (number % self.plan.clients as u64) as u32;
            if client as usize >= drive.opened_count() {
                continue;
            }
            let message = std::mem::take(&mut self.health_check);
            self.start_call(client, &message, TAG_KEEPALIVE, intended_ns, drive);
            self.health_check = message;
        }
    }

    fn start_call(
        &mut self,
        client: u32,
        message: &[u8],
        tag: u32,
        intended_ns: u64,
        drive: &mut EventLoop,
    ) {
        let started = drive.call(client, message, tag, intended_ns);
        self.buffer_full += u64::from(!started && drive.is_ready(client));
    }

    /// Publishes a config's next version, unless a listener has not fetched the previous one yet.
    fn publish_next_content(&mut self, config: usize, intended_ns: u64, drive: &mut EventLoop) {
        let Some(sequence) = self.listeners.next_sequence(config) else {
            self.skipped += 1;
            return;
        };
        let text = self.contents.generate(config, sequence);
        let message = wire::publish(&self.plan.run, config, text);
        let client = (config % self.plan.clients) as u32;
        if drive.call(client, &message, TAG_PUBLISH | (config as u32) << 8, intended_ns) {
            self.listeners.begin_publish(config, sequence, intended_ns);
        } else {
            self.skipped += 1;
        }
    }

    /// Stops publishing and waits for all listeners to catch up. Returns how many are still stale.
    pub(super) fn wait_for_convergence(&mut self, drive: &mut EventLoop) -> io::Result<usize> {
        self.publishes = Schedule::new(Duration::ZERO, 0, 0);
        self.queries = self.publishes;
        self.deployments.stop();
        self.wait_for_contents(self.plan.clients, drive)
    }

    /// Waits until the first `clients` clients have the latest config contents. Returns the number
    /// of listeners that are still stale at the timeout.
    fn wait_for_contents(&mut self, clients: usize, drive: &mut EventLoop) -> io::Result<usize> {
        let (mut left, mut progress_ns) = (usize::MAX, drive.now_ns());
        loop {
            let now = self.listeners.count_stale(|client| {
                (client as usize) < clients
                    && (drive.is_ready(client) || self.deployments.is_restarting(client))
            });
            if now < left {
                (left, progress_ns) = (now, drive.now_ns());
            }
            let waited_ns = drive.now_ns() - progress_ns;
            let over = waited_ns > self.plan.timeout.as_nanos() as u64 || drive.is_interrupted();
            if left == 0 || over {
                return Ok(left);
            }
            self.run_for(Duration::from_millis(50), drive)?;
        }
    }

    fn queue_listener_step(&mut self, client: u32, at: usize, step: Action) {
        if step != Action::Idle {
            self.steps.push_back((client, at as u8, step));
        }
    }

    fn run_listener_steps(&mut self, drive: &mut EventLoop) {
        for _ in 0..WORK_PER_ITERATION {
            let Some((client, at, step)) = self.steps.pop_front() else { return };
            let run = &self.plan.run;
            let config = self.listeners.config_index(client as usize, usize::from(at));
            let (message, tag) = match step {
                Action::Idle => continue,
                Action::Listen(version) => {
                    let md5 = version
                        .map_or_else(String::new, |version| self.contents.md5_hex(config, version));
                    (wire::encode_listen(run, [(config, md5)]), TAG_LISTEN)
                }
                Action::Query => (wire::encode_query(run, config, true), TAG_QUERY),
            };
            self.start_call(client, &message, tag | u32::from(at) << 8, drive.now_ns(), drive);
        }
    }

    fn on_response(&mut self, cx: &mut EventContext<'_>, kind: u32, at: usize, message: &[u8]) {
        let client = cx.client as usize;
        let is_listen = matches!(kind, TAG_LISTEN | TAG_LISTEN_ALL);
        let is_valid = self.checkers[if is_listen { 1 } else { 2 }].check(message);
        let body =
            nacre_client::envelope::decode(message).map(|payload| payload.body).unwrap_or_default();
        match kind {
            TAG_LISTEN | TAG_LISTEN_ALL => {
                let read = serde_json::from_slice::<wire::ListenResponse>(body).unwrap_or_default();
                let changed: Vec<usize> = read
                    .changed_configs
                    .iter()
                    .filter_map(|key| wire::config_number(&key.data_id))
                    .collect();
                let range = if kind == TAG_LISTEN { at..at + 1 } else { 0..self.plan.per_client };
                for at in range {
                    let differs = changed.contains(&self.listeners.config_index(client, at));
                    let step = self.listeners.on_listen_response(client, at, differs);
                    self.queue_listener_step(cx.client, at, step);
                }
            }
            _ => {
                // A scheduled query's tag holds the client's config version at send time. Compare
                // the response with that version, because the client may have received a newer one
                // since.
                let seen = if kind == TAG_SCHEDULED_QUERY {
                    (at >> 8) as u16
                } else {
                    self.listeners.last_seen_sequence(client, at)
                };
                let at = at & 0xff;
                let sequence =
                    self.verify_content(self.listeners.config_index(client, at), is_valid, body);
                self.stale += u64::from(sequence.is_some_and(|now| is_older_sequence(now, seen)));
                if kind == TAG_QUERY {
                    let (step, delivery) = self.listeners.on_query_response(client, at, sequence);
                    if let Some(delivery) = delivery {
                        let latency_ns = cx.now_ns.saturating_sub(delivery.started_ns);
                        self.content.record(cx.now_ns, latency_ns);
                        if delivery.was_last {
                            self.content_last.record(cx.now_ns, latency_ns);
                        }
                    }
                    self.queue_listener_step(cx.client, at, step);
                }
            }
        }
    }

    /// Verifies a queried config byte by byte, and returns its sequence number if it is correct.
    fn verify_content(&mut self, config: usize, is_valid: bool, body: &[u8]) -> Option<u64> {
        if !is_valid {
            return None;
        }
        if let Some((last_config, last_body, sequence)) = &self.last_read
            && *last_config == config
            && last_body == body
        {
            return Some(*sequence);
        }
        let response =
            serde_json::from_slice::<wire::QueryResponse>(body).map_err(|e| e.to_string());
        let read = response
            .and_then(|response| self.contents.verify(config, &response.content, &response.md5));
        if let Ok(sequence) = read {
            self.last_read = Some((config, body.to_vec(), sequence));
        }
        read.map_err(|reason| {
            self.wrong += 1;
            self.first_wrong.get_or_insert(reason);
        })
        .ok()
    }

    fn on_notify(&mut self, cx: &mut EventContext<'_>, body: &[u8]) {
        self.notifications += 1;
        let notified = serde_json::from_slice::<ConfigNotification>(body).ok();
        let config = notified.and_then(|notified| wire::config_number(&notified.data_id));
        let client = cx.client as usize;
        let Some(at) = config.and_then(|config| self.listeners.find_listener(client, config))
        else {
            self.unexpected += 1;
            return;
        };
        let (step, delivery) = self.listeners.on_notify(client, at);
        if let Some(delivery) = delivery {
            let latency_ns = cx.now_ns.saturating_sub(delivery.started_ns);
            self.notify.record(cx.now_ns, latency_ns);
            self.unread.record(cx.now_ns, cx.poll_gap_ns);
            if delivery.was_last {
                self.notify_last.record(cx.now_ns, latency_ns);
            }
        }
        self.queue_listener_step(cx.client, at, step);
    }

    fn report_generator_latency(&self, report: &mut Report) {
        if self.unread.is_empty() {
            return;
        }
        let median = |series: &Series| series.total_histogram().value_at_quantile(0.5) as f64;
        let (unread, notify) = (median(&self.unread), median(&self.notify));
        report.add_series(
            "notify_blind",
            "of which unread by the generator, at most",
            &self.unread,
        );
        if unread > notify * UNREAD_SHARE_MAX {
            let percent = unread / notify * 100.0;
            report.add_note(format!(
                "THE GENERATOR WAS THE BOTTLENECK of notifications: up to {percent:.0} % of p50"
            ));
        }
    }

    pub(super) fn report_results(&self, behind: usize, drive: &EventLoop, report: &mut Report) {
        report.add_count("published", self.published, "published");
        report.add_count("notifications", self.notifications, "notifications");
        report.add_series("publish", "publish", &self.publish);
        report.add_series("query", "query", &self.query);
        report.add_series("keepalive", "keep-alive", &self.keepalive);
        report.add_series("notify", "publish to each notification", &self.notify);
        report.add_series("notify_last", "publish to last notification", &self.notify_last);
        self.report_generator_latency(report);
        report.add_series("known", "publish to content, each listener", &self.content);
        report.add_series("known_last", "publish to content, last listener", &self.content_last);
        report_lost_connections(drive, report);
        if self.skipped > 0 {
            let skipped = self.skipped;
            report.add_note(format!("{skipped} publishes left out: the last was still on its way"));
        }
        if drive.is_interrupted() {
            report.add_note("interrupted: figures are of the part that was run".to_owned());
        } else {
            report_errors(&[(behind as u64, "listeners without the last content")], report);
        }
        let counts = [
            (self.wrong, "contents that are not as published"),
            (self.stale, "contents older than one before them"),
            (self.unexpected, "notifications of configs without a listener"),
            (self.buffer_full, "calls found no room"),
            (self.failed, "calls failed"),
        ];
        report_errors(&counts, report);
        if let Some(reason) = &self.first_wrong {
            report.add_note(format!("first: {reason}"));
        }
        self.checkers.iter().for_each(|checker| report_wrong_responses(checker, None, report));
    }
}

/// Returns true if `sequence` is older than `other`, comparing the low 16 bits with wraparound.
fn is_older_sequence(sequence: u64, other: u16) -> bool {
    ((sequence as u16).wrapping_sub(other) as i16) < 0
}

impl Scenario for ConfigClients<'_> {
    fn on_event(&mut self, mut cx: EventContext<'_>, event: Event<'_>) {
        match event {
            Event::Ready => {
                if self.deployments.finish_restart(cx.client) {
                    let message = self.initial_listen_request(cx.client as usize);
                    self.buffer_full += u64::from(!cx.call(&message, TAG_LISTEN_ALL, cx.now_ns));
                }
            }
            Event::Response { tag, intended_ns, message } => {
                let (kind, rest) = (tag & 0xff, (tag >> 8) as usize);
                let latency_ns = cx.now_ns - intended_ns;
                self.completed += usize::from(kind == self.counted_tag);
                match kind {
                    TAG_PUBLISH => {
                        self.checkers[0].check(message);
                        self.listeners.on_published(rest);
                        self.publish.record(cx.now_ns, latency_ns);
                        self.published += 1;
                    }
                    TAG_REMOVE => {
                        self.checkers[4].check(message);
                    }
                    TAG_KEEPALIVE => {
                        self.checkers[3].check(message);
                        self.keepalive.record(cx.now_ns, latency_ns);
                    }
                    _ => {
                        if kind == TAG_SCHEDULED_QUERY {
                            self.query.record(cx.now_ns, latency_ns);
                        }
                        self.on_response(&mut cx, kind, rest, message);
                    }
                }
            }
            Event::Failed { error: fault, .. } => {
                self.failed += 1;
                self.first_wrong.get_or_insert_with(|| fault.to_string());
            }
            Event::Push(push) => {
                self.buffer_full += u64::from(!push::acknowledge(&mut cx, &push));
                if push.kind == "ConfigChangeNotifyRequest" {
                    self.on_notify(&mut cx, push.body);
                }
            }
        }
    }
}
