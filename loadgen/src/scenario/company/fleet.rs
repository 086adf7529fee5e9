//! The event loop of the fleet: its start, its scheduled work, and the final check.

use super::connections::{Connections, Stage, TAG_KEEPALIVE};
use super::layout::Company;
use super::plan::Plan;
use super::retries::Retries;
use super::rollout::Rollout;
use crate::auth::AccessToken;
use crate::drive::EventLoop;
use crate::progress::ProgressBar;
use crate::report::Report;
use crate::scenario::config::SETUP_KEEPALIVE_FACTOR;
use crate::scenario::schedule::Schedule;
use crate::scenario::{
    CostSnapshot, Target, report_errors, report_lost_connections, report_timeouts,
};
use crate::session::Shared;
use nacre_proto::client::request::HealthCheckRequest;
use std::io;
use std::path::Path;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// Maximum number of processes that work on a stage of the start at the same time.
const STARTING_MAX: usize = 64;

/// Enough for the lists of the starting processes, or for those that a deployment changes.
const INFLATED_LISTS_MAX: usize = 128;

/// Limits the burst after a stall.
const KEEPALIVES_PER_ITERATION: usize = 1_024;

/// Maximum wait for events, because a finished login does not wake the event loop.
const WAIT_NS_MAX: u64 = 10_000_000;

const CONVERGENCE_CHECK_INTERVAL: Duration = Duration::from_millis(100);

pub(super) struct Fleet<'a> {
    plan: &'a Plan,
    target: &'a Target,
    drive: EventLoop,
    connections: Connections<'a>,
    rollout: Rollout<'a>,
    keepalives: Schedule,
    publishes: Schedule,
    health_check: Vec<u8>,
}

impl<'a> Fleet<'a> {
    pub(super) fn new(
        plan: &'a Plan,
        company: &'a Company,
        target: &'a Target,
        tokens: Vec<AccessToken>,
    ) -> io::Result<Self> {
        let mut connections = Connections::new(company, tokens, target);
        connections.retries = plan.retries_unavailable.then(Retries::default);

        // Each process adds its own token to its requests.
        let anonymous = Target { token: None, ..target.clone() };
        let mut drive = anonymous.new_event_loop("naming", connections.count())?;
        drive.set_inflate_cache_size(INFLATED_LISTS_MAX);

        let period = plan.keepalive * SETUP_KEEPALIVE_FACTOR;
        Ok(Self {
            plan,
            target,
            rollout: Rollout::new(plan, company, target),
            keepalives: Schedule::new(period, connections.count(), drive.now_ns()),
            publishes: Schedule::new(Duration::ZERO, 0, 0),
            health_check: Shared::encode(&HealthCheckRequest::default()),
            connections,
            drive,
        })
    }

    pub(super) fn capture_costs(&self) -> io::Result<CostSnapshot> {
        CostSnapshot::capture(self.target.server.as_ref(), &self.drive)
    }

    pub(super) fn connect(&mut self) -> io::Result<()> {
        let total = self.connections.count();
        self.run_to_completion("connections", total, |fleet| {
            fleet.drive.connect_more(total);
            fleet.drive.ready_count()
        })
    }

    /// Takes all processes through a stage, a few at a time.
    pub(super) fn run_stage(&mut self, stage: Stage, label: &'static str) -> io::Result<()> {
        self.connections.stage = stage;

        let total = self.plan.shape.process_count();
        let mut started = 0;
        self.run_to_completion(label, total, |Self { connections, drive, .. }| {
            while started < total && connections.busy_count() < STARTING_MAX {
                connections.wake_process(started);
                connections.send_requests(drive);
                started += 1;
            }
            started.saturating_sub(connections.busy_count())
        })
    }

    /// Runs until `total` items are done. `advance` starts more, and returns how many are done.
    fn run_to_completion(
        &mut self,
        label: &'static str,
        total: usize,
        mut advance: impl FnMut(&mut Self) -> usize,
    ) -> io::Result<()> {
        let mut progress_ns = self.drive.now_ns();
        let mut progress = ProgressBar::new(label, 0, total as u64, progress_ns);
        let mut done = 0;

        while done < total && !self.drive.is_interrupted() {
            let count = advance(self);
            if count > done {
                done = count;
                progress_ns = self.drive.now_ns();
            } else if self.has_timed_out(progress_ns) {
                let lost = self.drive.lost_connections().1;
                let reason = format!("{done} of {total} {label}, then no progress; lost: {lost:?}");
                return Err(io::Error::new(io::ErrorKind::TimedOut, reason));
            }

            self.run_once()?;
            progress.update(done as u64, self.drive.now_ns());
        }
        Ok(())
    }

    fn has_timed_out(&self, progress_ns: u64) -> bool {
        Duration::from_nanos(self.drive.now_ns() - progress_ns) > self.plan.timeout
    }

    /// Returns whether all clients are connected and have the correct lists and configs.
    pub(super) fn wait_for_convergence(&mut self) -> io::Result<bool> {
        let mut fewest = usize::MAX;
        let mut progress_ns = self.drive.now_ns();

        while !self.drive.is_interrupted() {
            let remaining = self.count_remaining().iter().sum();
            if remaining == 0 {
                return Ok(true);
            } else if remaining < fewest {
                fewest = remaining;
                progress_ns = self.drive.now_ns();
            } else if self.has_timed_out(progress_ns) {
                break;
            }
            self.run_for(CONVERGENCE_CHECK_INTERVAL)?;
        }
        Ok(false)
    }

    /// Counts wrong lists, stale listeners, and clients that are offline or busy.
    fn count_remaining(&self) -> [usize; 3] {
        let connections = &self.connections;
        [
            connections.naming.count_wrong_lists(),
            connections.configs.count_stale_listeners(),
            connections.offline_count() + connections.busy_count(),
        ]
    }

    pub(super) fn start_changes(&mut self) {
        let now_ns = self.drive.now_ns();
        self.keepalives = Schedule::new(self.plan.keepalive, self.connections.count(), now_ns);
        self.publishes = Schedule::new(Duration::from_secs(1), self.plan.publish_rate, now_ns);
        self.rollout.start(self.plan.deploy_rate, now_ns);
    }

    pub(super) fn start_measurement(&mut self) {
        self.connections.start_measurement(self.drive.now_ns(), self.plan.hold);
        self.rollout.reset_counts();
    }

    /// Runs the measured time.
    pub(super) fn hold(&mut self) -> io::Result<()> {
        self.run_until(self.plan.hold, self.plan.stop_file.as_deref())
    }

    pub(super) fn run_for(&mut self, time: Duration) -> io::Result<()> {
        self.run_until(time, None)
    }

    /// Checks once a second whether `stop_file` exists.
    fn run_until(&mut self, time: Duration, stop_file: Option<&Path>) -> io::Result<()> {
        let begin_ns = self.drive.now_ns();
        let mut progress = ProgressBar::new("seconds", 0, time.as_secs(), begin_ns);
        let mut elapsed = Duration::ZERO;

        while elapsed < time
            && !self.drive.is_interrupted()
            && !self.plan.stop.load(Ordering::Relaxed)
        {
            self.run_once()?;
            let previous = elapsed;
            elapsed = Duration::from_nanos(self.drive.now_ns() - begin_ns);
            if elapsed.as_secs() > previous.as_secs() && stop_file.is_some_and(Path::exists) {
                break;
            }
            progress.update(elapsed.as_secs(), self.drive.now_ns());
        }
        Ok(())
    }

    fn run_once(&mut self) -> io::Result<()> {
        self.rollout.advance(&mut self.connections, &mut self.drive);
        let reconnect_ns = self.connections.reconnect(&mut self.drive);
        let wake_ns = reconnect_ns.min(self.send_keepalives()).min(self.change_config());
        self.connections.send_requests(&mut self.drive);

        let wait_ns = wake_ns.saturating_sub(self.drive.now_ns()).min(WAIT_NS_MAX);
        self.drive.run_once(Duration::from_nanos(wait_ns), &mut self.connections)
    }

    /// Sends the keepalives that are due, and returns when the next one is due.
    fn send_keepalives(&mut self) -> u64 {
        let now_ns = self.drive.now_ns();
        for _ in 0..KEEPALIVES_PER_ITERATION {
            let Some((number, intended_ns)) = self.keepalives.pop_due(now_ns) else { break };
            let client = (number % self.connections.count() as u64) as u32;

            let is_sent = self.drive.call(client, &self.health_check, TAG_KEEPALIVE, intended_ns);
            if !is_sent && self.drive.is_ready(client) {
                self.connections.record_rejection("flow control blocked a keepalive".to_owned());
            }
        }
        self.keepalives.due_ns()
    }

    /// Changes a config if that is due, and returns when the next change is due.
    fn change_config(&mut self) -> u64 {
        if !self.connections.configs.can_change() {
            return u64::MAX;
        }

        if let Some((number, intended_ns)) = self.publishes.pop_due(self.drive.now_ns()) {
            self.connections.configs.begin_change(number, intended_ns);
            self.connections.wake_publisher();
        }
        self.publishes.due_ns()
    }

    /// Stops the changes, checks the final state, and closes all connections.
    pub(super) fn finish(mut self, report: &mut Report) -> io::Result<()> {
        self.publishes = Schedule::new(Duration::ZERO, 0, 0);
        self.rollout.stop();
        self.wait_for_convergence()?;

        report.add_count("clients_held", self.drive.ready_count() as u64, "clients held");
        self.rollout.report_results(report);
        self.connections.report_results(report);
        if !self.plan.allows_disconnects {
            report_lost_connections(&self.drive, report);
        } else {
            report_timeouts(&self.drive, report);
        }

        let [lists, listeners, clients] = self.count_remaining().map(|count| count as u64);
        report.add_count("wrong_final_lists", lists, "wrong final lists");
        if !self.drive.is_interrupted() {
            let counts = [
                (lists, "subscriptions have a wrong list"),
                (listeners, "listeners without the last content"),
                (clients, "clients are disconnected or have no response"),
            ];
            report_errors(&counts, report);
        }

        if let Err(error) = self.drive.close_all_and_wait(self.plan.timeout) {
            report.add_note(error.to_string());
        }
        Ok(())
    }
}
