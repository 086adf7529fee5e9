//! A group of naming clients, shared by `fleet` and the scenarios that build on it.
//!
//! Each client sets up its connection, registers its instances, subscribes to its services, sends
//! keep-alives and acknowledges pushes. A client is *complete* once all its registrations and
//! subscriptions are confirmed. Clients then change their metadata on a fixed schedule. Latency
//! runs from a change's scheduled time until every subscriber has received it. At the end, every
//! client must have the correct instance lists. An optional [`Reconnector`] handles disconnects.

pub(super) mod keepalive_timers;
pub(super) mod mix;
pub(super) mod oracle;
pub(super) mod phases;
pub(super) mod redo;
mod topology;

use super::deployments::RestartScheduler;
use super::feed;
use super::schedule::Schedule;
use super::{report_errors, report_lost_connections, report_wrong_responses};
use crate::check::ResponseChecker;
use crate::drive::{EventContext, EventLoop, Scenario};
use crate::progress::ProgressBar;
use crate::push;
use crate::report::Report;
use crate::series::Series;
use crate::session::{Event, SessionError, Shared};
use crate::team::{self, ThreadGroup};
use keepalive_timers::KeepaliveTimers;
use mix::MixedCalls;
use nacre_proto::client::request::HealthCheckRequest;
use oracle::{ListCache, ListOracle, ListSource};
use redo::{Reconnector, RedoClients};
use std::io;
use std::time::Duration;
use topology::Topology;

/// Limits the calls of one kind per event-loop iteration, so that a stall causes no large burst.
const STARTS_PER_ITERATION: usize = 4_096;

/// Maximum wait per event-loop iteration while clients connect.
const CONNECT_WAIT_NS: u64 = 10_000_000;

/// Clients tried per scheduled change, skipping those whose service has a change in flight.
const CHANGE_ATTEMPTS: u64 = 8;

/// An event-loop iteration longer than this delays acks so much that the server may push again.
const SLOW_ITERATION_NS: u64 = 400_000_000;

/// Call kinds, stored in the low byte of a call's tag.
const TAG_REGISTER: u32 = 1;
const TAG_SUBSCRIBE: u32 = 2;
const TAG_KEEPALIVE: u32 = 3;
const TAG_CHANGE: u32 = 4;
const TAG_MIX: u32 = 5;

#[derive(Debug, Clone)]
pub(super) struct GroupSettings {
    pub(super) clients: usize,
    /// Number of registered instances, and also of subscriptions, per client.
    pub(super) per_client: usize,
    /// Number of instances, and also of subscribers, per service.
    pub(super) per_service: usize,
    /// Approximate bytes of metadata per instance.
    pub(super) metadata_bytes: usize,
    /// HealthCheck period of each client; zero for none.
    pub(super) keepalive: Duration,
    /// The number of clients that change their metadata, and the period in which each does so once.
    pub(super) changers: usize,
    pub(super) change_period: Duration,
    /// Maximum time without progress while waiting for clients to complete setup or converge.
    pub(super) timeout: Duration,
    pub(super) run: String,
}

pub(super) struct ClientGroup {
    settings: GroupSettings,
    topology: Topology,
    pub(super) oracle: ListOracle,
    lists: ListCache,
    /// Per client, the number of confirmed setup steps (registrations and subscriptions).
    setup_steps: Vec<u8>,
    /// Total registrations and subscriptions confirmed for all clients; used to detect progress.
    pub(super) steps_done: u64,
    pub(super) complete: usize,
    requested: usize,
    keepalives: Schedule,
    /// If set, these replace the schedule for each client that has had a response.
    pub(super) keepalive_timers: Option<KeepaliveTimers>,
    changes: Schedule,
    changer_stride: u64,
    pub(super) deployments: RestartScheduler,
    pub(super) redo: Option<Reconnector>,
    pub(super) mix: Option<MixedCalls>,
    health_check: Vec<u8>,
    pub(super) keepalives_done: u64,
    pub(super) keepalive: Series,
    change_response: Series,
    pub(super) change_each: Series,
    change_last: Series,
    checkers: [ResponseChecker; 3],
    pushes: u64,
    changed: u64,
    skipped: u64,
    unreadable: u64,
    buffer_full: u64,
    failed: u64,
    first_failure: Option<String>,
}

impl ClientGroup {
    pub(super) fn new(settings: GroupSettings) -> Self {
        Self::with_fan_out(settings, 1)
    }

    /// A group whose clients have `fan_out` times as many subscriptions as registrations.
    pub(super) fn with_fan_out(settings: GroupSettings, fan_out: usize) -> Self {
        let topology = Topology::new(settings.clients, settings.per_client, settings.per_service)
            .with_fan_out(fan_out);
        let kinds = ["InstanceResponse", "SubscribeServiceResponse", "HealthCheckResponse"];
        Self {
            oracle: ListOracle::new(topology),
            lists: ListCache::default(),
            setup_steps: vec![0; topology.clients],
            steps_done: 0,
            complete: 0,
            requested: 0,
            keepalives: Schedule::new(Duration::ZERO, 0, 0),
            keepalive_timers: None,
            changes: Schedule::new(Duration::ZERO, 0, 0),
            changer_stride: coprime_stride(settings.changers as u64),
            deployments: RestartScheduler::new(topology.clients),
            redo: None,
            mix: None,
            health_check: Shared::encode(&HealthCheckRequest::default()),
            keepalives_done: 0,
            keepalive: Series::default(),
            change_response: Series::default(),
            change_each: Series::default(),
            change_last: Series::default(),
            checkers: kinds.map(ResponseChecker::accept_any),
            pushes: 0,
            changed: 0,
            skipped: 0,
            unreadable: 0,
            buffer_full: 0,
            failed: 0,
            first_failure: None,
            topology,
            settings,
        }
    }

    /// Each client sends its keep-alive at a fixed offset; unconnected clients are skipped.
    pub(super) fn schedule_keepalives(&mut self, clients: usize, now_ns: u64) {
        self.requested = clients;
        self.keepalives = Schedule::new(self.settings.keepalive, clients, now_ns);
    }

    /// Connects clients, sending keep-alives, until `until` have finished setup or Ctrl-C arrives.
    pub(super) fn connect_up_to(&mut self, until: usize, drive: &mut EventLoop) -> io::Result<()> {
        self.schedule_keepalives(until, drive.now_ns());
        let mut progress =
            ProgressBar::new("clients", self.complete as u64, until as u64, drive.now_ns());
        let mut last_change = ((0, 0, 0), drive.now_ns());
        // If clients reconnect automatically, closed connections do not count as lost clients.
        let reconnects = self.redo.is_some();
        let lost_count =
            |drive: &EventLoop| if reconnects { 0 } else { drive.lost_connections().0 };
        while self.complete + lost_count(drive) as usize + (self.failed as usize) < until {
            if drive.is_interrupted() {
                return Ok(());
            }
            drive.connect_more(until);
            self.run_once(drive.now_ns() + CONNECT_WAIT_NS, drive)?;
            progress.update(self.complete as u64, drive.now_ns());
            let now = (drive.ready_count(), lost_count(drive), self.steps_done);
            if now != last_change.0 {
                last_change = (now, drive.now_ns());
            } else if drive.now_ns() - last_change.1 > self.settings.timeout.as_nanos() as u64 {
                let (ready, complete) = (drive.ready_count(), self.complete);
                let reason = format!(
                    "{complete} of {until} clients complete, {ready} set up, then no progress; \
                     lost: {:?}",
                    drive.lost_connections().1
                );
                return Err(io::Error::new(io::ErrorKind::TimedOut, reason));
            }
        }
        self.keepalives.restart(drive.now_ns());
        Ok(())
    }

    /// Starts recording latencies and changing metadata. If all clients have the correct instance
    /// lists at this point, any wrong list from now on counts as stale.
    pub(super) fn start_measurement(&mut self, time: Duration, drive: &mut EventLoop) {
        let now_ns = drive.now_ns();
        for series in [
            &mut self.keepalive,
            &mut self.change_response,
            &mut self.change_each,
            &mut self.change_last,
        ] {
            series.restart(now_ns, time);
        }
        drive.take_max_poll_gap_ns();
        self.changes = Schedule::new(self.settings.change_period, self.settings.changers, now_ns);
        self.oracle.set_steady(self.oracle.count_stale(|_| true) == 0);
    }

    pub(super) fn set_keepalive(&mut self, period: Duration, now_ns: u64) {
        self.settings.keepalive = period;
        self.keepalives = Schedule::new(period, self.requested, now_ns);
    }

    pub(super) fn client_count(&self) -> usize {
        self.topology.clients
    }

    pub(super) fn barrier(&mut self, team: &ThreadGroup, drive: &mut EventLoop) -> io::Result<()> {
        team.barrier(|| {
            self.run_once(drive.now_ns() + team::POLL_INTERVAL.as_nanos() as u64, drive)
        })
    }

    pub(super) fn stop_changes(&mut self) {
        self.changes = Schedule::new(Duration::ZERO, 0, 0);
        self.deployments.stop();
        self.mix.iter_mut().for_each(MixedCalls::stop);
    }

    /// Runs the scheduled calls for `time`. Ends early when no client is left, or on Ctrl-C.
    pub(super) fn run_for(&mut self, time: Duration, drive: &mut EventLoop) -> io::Result<()> {
        let (begin_ns, seconds) = (drive.now_ns(), time.as_secs());
        let end_ns = begin_ns + time.as_nanos() as u64;
        let mut progress = ProgressBar::new("seconds", 0, seconds, begin_ns);
        while drive.now_ns() < end_ns
            && self.has_connected_clients(drive)
            && !drive.is_interrupted()
        {
            self.run_once(end_ns, drive)?;
            progress.update((drive.now_ns() - begin_ns) / 1_000_000_000, drive.now_ns());
        }
        Ok(())
    }

    fn has_connected_clients(&self, drive: &EventLoop) -> bool {
        drive.ready_count() > 0 || self.redo.is_some()
    }

    /// Runs one event-loop iteration: starts the due calls, then waits until `until_ns` at most.
    pub(super) fn run_once(&mut self, until_ns: u64, drive: &mut EventLoop) -> io::Result<()> {
        let wake_ns = until_ns.min(self.start_due_calls(drive));
        drive.run_once(Duration::from_nanos(wake_ns.saturating_sub(drive.now_ns())), self)
    }

    /// Starts all calls that are due, and returns when the next one is due.
    pub(super) fn start_due_calls(&mut self, drive: &mut EventLoop) -> u64 {
        let mut wake_ns = self.start_due_keepalives(drive).min(self.start_due_changes(drive));
        wake_ns = wake_ns.min(self.restart_next_due_client(drive));
        if let Some(mut redo) = self.redo.take() {
            wake_ns = wake_ns.min(redo.redo_due(self, drive));
            self.redo = Some(redo);
        }
        if let Some(mut mix) = self.mix.take() {
            wake_ns = wake_ns.min(mix.start_due_calls(self, drive));
            self.mix = Some(mix);
        }
        wake_ns
    }

    fn start_due_keepalives(&mut self, drive: &mut EventLoop) -> u64 {
        for _ in 0..STARTS_PER_ITERATION {
            let Some((number, intended_ns)) = self.keepalives.pop_due(drive.now_ns()) else {
                break;
            };
            let client = (number % self.requested.max(1) as u64) as u32;
            if self.keepalive_timers.as_ref().is_none_or(|timers| !timers.has_timer(client)) {
                let started = drive.call(client, &self.health_check, TAG_KEEPALIVE, intended_ns);
                self.buffer_full += u64::from(!started && drive.is_ready(client));
            }
        }
        self.keepalives.due_ns().min(self.start_timed_keepalives(drive))
    }

    fn start_timed_keepalives(&mut self, drive: &mut EventLoop) -> u64 {
        let Some(timers) = &mut self.keepalive_timers else { return u64::MAX };

        for _ in 0..STARTS_PER_ITERATION {
            let Some((client, intended_ns)) = timers.pop_due(drive.now_ns()) else { break };
            if !drive.call(client, &self.health_check, TAG_KEEPALIVE, intended_ns) {
                timers.cancel(client);
            }
        }
        timers.next_due_ns()
    }

    /// Restarts a client if that is due, and returns when the next restart is due.
    fn restart_next_due_client(&mut self, drive: &mut EventLoop) -> u64 {
        let Self { topology, oracle, deployments, .. } = self;
        let is_quiescent = |client: u32| {
            (0..topology.per_client)
                .map(|at| topology.service_of(topology.instance_index(client as usize, at)))
                .all(|service| !oracle.is_pending(service))
        };
        if let Some(client) = deployments.restart_due_client(drive, is_quiescent) {
            self.reset_client(client);
            self.oracle.forget_revisions(client as usize);
        }
        self.deployments.due_ns()
    }

    /// Gives a restarted client's next registration new metadata, to measure its push latency.
    fn begin_change_after_restart(&mut self, client: u32, now_ns: u64) {
        let step = usize::from(self.setup_steps[client as usize]);
        if step >= self.topology.per_client || !self.deployments.is_restarting(client) {
            return;
        }
        let instance = self.topology.instance_index(client as usize, step);
        if !self.oracle.is_pending(self.topology.service_of(instance)) {
            self.changed += 1;
            self.oracle.begin_change(instance, self.oracle.last_sequence(instance) + 1, now_ns);
        }
    }

    fn start_due_changes(&mut self, drive: &mut EventLoop) -> u64 {
        for _ in 0..STARTS_PER_ITERATION {
            let Some((number, intended_ns)) = self.changes.pop_due(drive.now_ns()) else { break };
            let started = (0..CHANGE_ATTEMPTS)
                .any(|at| self.change_metadata(number + at, intended_ns, drive));
            self.skipped += u64::from(!started);
        }
        self.changes.due_ns()
    }

    /// Changes the metadata of one instance. Returns false if its client or service is busy.
    fn change_metadata(&mut self, number: u64, intended_ns: u64, drive: &mut EventLoop) -> bool {
        // The stride spreads changes over the services and visits each changer once per round.
        let changers = self.settings.changers.max(1) as u64;
        let changer = (u128::from(number) * u128::from(self.changer_stride)) % u128::from(changers);
        let client = (changer * self.topology.clients as u128 / u128::from(changers)) as usize;
        let at = (number / changers) as usize % self.topology.per_client;
        let instance = self.topology.instance_index(client, at);
        let busy = self.oracle.is_pending(self.topology.service_of(instance));
        if busy || usize::from(self.setup_steps[client]) < self.topology.setup_step_count() {
            return false;
        }
        let sequence = self.oracle.last_sequence(instance) + 1;
        let message = self.registration_request(instance, sequence);
        let started = drive.call(client as u32, &message, TAG_CHANGE, intended_ns);
        if started {
            self.changed += 1;
            self.oracle.begin_change(instance, sequence, intended_ns);
        }
        started
    }

    fn registration_request(&self, instance: usize, sequence: u64) -> Vec<u8> {
        let service = self.topology.service_of(instance);
        let instance = feed::instance(instance, sequence, self.settings.metadata_bytes);
        Shared::encode(&feed::register_request(&self.settings.run, service, instance))
    }

    /// Returns the client's next registration or subscription and its tag, or `None` if complete.
    fn next_setup_request(&self, client: u32) -> Option<(Vec<u8>, u32)> {
        let (client, step) = (client as usize, usize::from(self.setup_steps[client as usize]));
        let each = self.topology.per_client;
        if step < each {
            let instance = self.topology.instance_index(client, step);
            let message = self.registration_request(instance, self.oracle.last_sequence(instance));
            return Some((message, TAG_REGISTER));
        }
        let service = (step < self.topology.setup_step_count())
            .then(|| self.topology.subscribed_service(client, step - each))?;
        let message = Shared::encode(&feed::subscribe_request(&self.settings.run, service, true));
        Some((message, TAG_SUBSCRIBE))
    }

    fn on_setup_step_done(&mut self, cx: &mut EventContext<'_>) {
        let client = cx.client;
        self.setup_steps[client as usize] += 1;
        self.steps_done += 1;
        self.begin_change_after_restart(client, cx.now_ns);
        match self.next_setup_request(client) {
            Some((message, tag)) => self.start_call(cx, &message, tag),
            None => {
                self.complete += 1;
                self.deployments.finish_restart(client);
                self.redo.iter_mut().for_each(|redo| redo.on_client_restored(client, cx.now_ns));
            }
        }
    }

    fn start_call(&mut self, cx: &mut EventContext<'_>, message: &[u8], tag: u32) {
        let now_ns = cx.now_ns;
        self.buffer_full += u64::from(!cx.call(message, tag, now_ns));
    }

    /// Waits until all clients have the correct lists. Returns the number of stale subscriptions.
    pub(super) fn wait_for_convergence(&mut self, drive: &mut EventLoop) -> io::Result<usize> {
        self.stop_changes();
        let count_stale =
            |group: &Self, drive: &EventLoop| group.oracle.count_stale(|c| drive.is_ready(c));
        let (mut left, mut progress_ns) = (count_stale(self, drive), drive.now_ns());
        while left > 0
            && drive.now_ns() - progress_ns < self.settings.timeout.as_nanos() as u64
            && !drive.is_interrupted()
        {
            self.run_for(Duration::from_millis(100), drive)?;
            let now = count_stale(self, drive);
            if now < left {
                progress_ns = drive.now_ns();
            }
            left = now;
        }
        Ok(left)
    }

    fn on_list(&mut self, client: u32, now_ns: u64, body: &[u8], source: ListSource) {
        let Some(list) = self.lists.get_or_decode(body) else {
            self.unreadable += 1;
            return;
        };
        let change = self.oracle.check(client as usize, &list, source);
        // The latency of a restarting subscriber would include its own downtime.
        if let Some(change) = change.filter(|_| !self.deployments.is_restarting(client)) {
            let latency_ns = now_ns.saturating_sub(change.started_ns);
            self.change_each.record(now_ns, latency_ns);
            if change.was_last {
                self.change_last.record(now_ns, latency_ns);
            }
        }
    }

    fn record_failure(&mut self, error: SessionError) {
        self.failed += 1;
        self.first_failure.get_or_insert_with(|| error.to_string());
    }

    pub(super) fn report_results(
        &mut self,
        stale: usize,
        drive: &mut EventLoop,
        report: &mut Report,
    ) {
        report.add_count("pushes", self.pushes, "pushes");
        report.add_count("changes", self.changed, "changes");
        report.add_series("keepalive", "keep-alive", &self.keepalive);
        report.add_series("change_answer", "change to its answer", &self.change_response);
        report.add_series("change_each", "change to each subscriber", &self.change_each);
        report.add_series("change_last", "change to last subscriber", &self.change_last);
        self.mix.iter().for_each(|mix| mix.report_results(report));
        report_lost_connections(drive, report);
        let errors = self.oracle.errors();
        let longest_ns = drive.take_max_poll_gap_ns();
        let interrupted = drive.is_interrupted();
        if interrupted {
            report.add_note("interrupted: figures are of the part that was run".to_owned());
        }
        let mut counts = vec![
            (errors.out_of_order, "lists older than one before them"),
            (errors.stale, "stale lists, without a change received before"),
            (errors.unexpected, "lists of services not subscribed to"),
            (self.unreadable, "pushes that cannot be read"),
            (self.buffer_full, "calls or acks found no room"),
            (self.failed, "calls failed"),
        ];
        if !interrupted {
            counts.push((stale as u64, "subscriptions have a wrong list"));
        }
        if longest_ns < SLOW_ITERATION_NS {
            counts.push((errors.duplicate, "repeated pushes"));
        } else if errors.duplicate > 0 {
            let own = crate::report::format_ns(longest_ns);
            let count = errors.duplicate;
            report.add_note(format!(
                "{count} repeated pushes; the generator's acks were up to {own} late"
            ));
        }
        if self.skipped > 0 {
            let skipped = self.skipped;
            report
                .add_note(format!("{skipped} changes left out: the last one was still on its way"));
        }
        report_errors(&counts, report);
        self.report_wrong_responses(report);
    }

    pub(super) fn report_wrong_responses(&self, report: &mut Report) {
        for checker in &self.checkers {
            report_wrong_responses(checker, self.first_failure.as_deref(), report);
        }
    }
}

/// Returns a stride coprime to `count`, so that stepping by it modulo `count` visits every index.
pub(super) fn coprime_stride(count: u64) -> u64 {
    let gcd = |mut a: u64, mut b: u64| {
        while b > 0 {
            (a, b) = (b, a % b);
        }
        a
    };
    (7_919..).find(|step| gcd(*step, count.max(1)) == 1).unwrap_or(1)
}

impl RedoClients for ClientGroup {
    fn reset_client(&mut self, client: u32) -> bool {
        let step = std::mem::take(&mut self.setup_steps[client as usize]);
        let was_complete = usize::from(step) == self.topology.setup_step_count();
        self.complete -= usize::from(was_complete);
        self.oracle.clear_push_history(client as usize);
        // Other clients now receive lists without this client's instances, which is not an error.
        self.oracle.set_steady(false);
        was_complete
    }

    fn redo_client(&mut self, client: u32, drive: &mut EventLoop) {
        if let Some((message, tag)) = self.next_setup_request(client) {
            // If the client has disconnected again, its next reconnect reschedules this step.
            let _ = drive.call(client, &message, tag, drive.now_ns());
        }
    }
}

impl Scenario for ClientGroup {
    fn on_event(&mut self, mut cx: EventContext<'_>, event: Event<'_>) {
        match event {
            Event::Ready => {
                let client = cx.client;
                self.keepalive_timers
                    .iter_mut()
                    .for_each(|timers| timers.restart(client, cx.now_ns));
                if self.redo.as_mut().is_some_and(|redo| redo.schedule_redo(client, cx.now_ns)) {
                    return;
                }
                self.begin_change_after_restart(client, cx.now_ns);
                if let Some((message, tag)) = self.next_setup_request(client) {
                    self.start_call(&mut cx, &message, tag);
                }
            }
            Event::Response { tag: TAG_REGISTER, message, .. } => {
                self.checkers[0].check(message);
                let at = usize::from(self.setup_steps[cx.client as usize]);
                self.oracle.on_registered(self.topology.instance_index(cx.client as usize, at));
                self.on_setup_step_done(&mut cx);
            }
            Event::Response { tag: TAG_SUBSCRIBE, message, .. } => {
                self.checkers[1].check(message);
                match nacre_client::envelope::decode(message) {
                    Ok(payload) => {
                        self.on_list(cx.client, cx.now_ns, payload.body, ListSource::Response)
                    }
                    Err(_) => self.unreadable += 1,
                }
                self.on_setup_step_done(&mut cx);
            }
            Event::Response { tag: TAG_KEEPALIVE, intended_ns, message } => {
                self.checkers[2].check(message);
                self.keepalives_done += 1;
                self.keepalive.record(cx.now_ns, cx.now_ns - intended_ns);
                self.keepalive_timers.iter_mut().for_each(|it| it.restart(cx.client, cx.now_ns));
            }
            Event::Response { tag: TAG_CHANGE, intended_ns, message } => {
                self.checkers[0].check(message);
                self.change_response.record(cx.now_ns, cx.now_ns - intended_ns);
            }
            Event::Response { tag, intended_ns, message } => {
                if let Some(mut mix) = self.mix.take() {
                    mix.on_response(self, &mut cx, tag, intended_ns, message);
                    self.mix = Some(mix);
                }
            }
            Event::Failed { error, .. } => self.record_failure(error),
            Event::Push(push) => {
                self.pushes += 1;
                self.buffer_full += u64::from(!push::acknowledge(&mut cx, &push));
                match push.kind {
                    "NotifySubscriberRequest" => {
                        self.on_list(cx.client, cx.now_ns, push.body, ListSource::Push);
                    }
                    "ConnectResetRequest" => {
                        if let Some(redo) = &mut self.redo {
                            redo.on_connect_reset(cx.client, push.body);
                        }
                    }
                    _ => {}
                }
            }
        }
    }

    fn on_connection_lost(&mut self, client: u32, now_ns: u64) {
        let was_complete = self.reset_client(client);
        if let Some(redo) = &mut self.redo {
            redo.on_disconnected(client, was_complete, now_ns);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stride_visits_every_index_once_per_round() {
        for count in [1u64, 2, 10, 7_919, 15_838, 150_000] {
            let step = coprime_stride(count);
            let visited: std::collections::BTreeSet<_> =
                (0..count).map(|at| at * step % count).collect();
            assert_eq!(visited.len() as u64, count);
        }
    }
}
