//! Starts calls, checks responses, and maintains the configured load.

use super::Plan;
use crate::check::ResponseChecker;
use crate::drive::{EventContext, EventLoop, Scenario};
use crate::push;
use crate::report::Report;
use crate::scenario::feed::RequestSource;
use crate::scenario::report_lost_connections;
use crate::series::Series;
use crate::session::Event;
use std::collections::VecDeque;
use std::io;
use std::time::Duration;

/// How long to wait for outstanding responses after the measurement.
pub(super) const DRAIN_TIMEOUT: Duration = Duration::from_secs(5);

/// Maximum number of scheduled calls that wait for capacity on a connection.
const BACKLOG_MAX: usize = 1 << 20;

struct OpenLoopSchedule {
    from_ns: u64,
    rate: u64,
    started: u64,
}

impl OpenLoopSchedule {
    fn due_ns(&self) -> u64 {
        self.from_ns + (u128::from(self.started) * 1_000_000_000 / u128::from(self.rate)) as u64
    }
}

pub(super) struct OpenLoopPacer<'a> {
    plan: &'a Plan,
    schedule: Option<OpenLoopSchedule>,
    next_client: usize,
    backlog: VecDeque<u64>,
}

impl<'a> OpenLoopPacer<'a> {
    pub(super) fn new(plan: &'a Plan, now_ns: u64) -> Self {
        let schedule = plan.rate.map(|rate| OpenLoopSchedule { from_ns: now_ns, rate, started: 0 });
        Self { plan, schedule, next_client: 0, backlog: VecDeque::new() }
    }

    pub(super) fn backlog_len(&self) -> u64 {
        self.backlog.len() as u64
    }

    pub(super) fn run_until(
        &mut self,
        end_ns: u64,
        drive: &mut EventLoop,
        load: &mut UnaryWorkload,
    ) -> io::Result<()> {
        if self.schedule.is_none() && load.started == 0 {
            load.start_closed_loop(drive, self.plan.connections, self.plan.in_flight);
        }
        while drive.now_ns() < end_ns && drive.ready_count() > 0 && !drive.is_interrupted() {
            let now_ns = drive.now_ns();
            let mut wake_ns = end_ns;
            if let Some(schedule) = &mut self.schedule {
                while schedule.due_ns() <= now_ns && self.backlog.len() < BACKLOG_MAX {
                    self.backlog.push_back(schedule.due_ns());
                    schedule.started += 1;
                }
                wake_ns = wake_ns.min(schedule.due_ns());
                self.start_due_calls(drive, load);
            } else {
                load.retry_blocked_calls(drive);
            }
            let wait = Duration::from_nanos(wake_ns.saturating_sub(now_ns));
            drive.run_once(wait, load)?;
        }
        Ok(())
    }

    fn start_due_calls(&mut self, drive: &mut EventLoop, load: &mut UnaryWorkload) {
        let mut full = 0;
        while let Some(&intended_ns) = self.backlog.front() {
            let client = self.next_client as u32;
            self.next_client = (self.next_client + 1) % self.plan.connections;
            if load.start_call(drive, client, intended_ns) {
                self.backlog.pop_front();
                full = 0;
            } else {
                full += 1;
                if full == self.plan.connections {
                    return;
                }
            }
        }
    }
}

pub(super) struct UnaryWorkload {
    pub(super) feed: RequestSource,
    pub(super) checker: ResponseChecker,
    closed_loop: bool,
    stopping: bool,
    pub(super) limit: u64,
    started: u64,
    responded: u64,
    failed: u64,
    first_failure: Option<String>,
    /// The clients whose closed-loop call could not start for lack of capacity.
    blocked: VecDeque<u32>,
    acks_missed: u64,
    /// Only latencies between these two times, in ns, are recorded.
    pub(super) window: (u64, u64),
    /// Valid responses since the counter was last reset.
    pub(super) succeeded: u64,
    pub(super) latency: Series,
}

impl UnaryWorkload {
    /// Creates a workload. With `closed_loop`, each response starts a new call.
    pub(super) fn new(feed: RequestSource, checker: ResponseChecker, closed_loop: bool) -> Self {
        Self {
            feed,
            checker,
            closed_loop,
            stopping: false,
            limit: u64::MAX,
            started: 0,
            responded: 0,
            failed: 0,
            first_failure: None,
            blocked: VecDeque::new(),
            acks_missed: 0,
            window: (u64::MAX, u64::MAX),
            succeeded: 0,
            latency: Series::default(),
        }
    }

    /// Returns true once every distinct request has been sent, and then stops further calls.
    pub(super) fn stop_if_all_sent(&mut self) -> bool {
        let covered = self.feed.all_sent(self.started);
        if covered {
            self.limit = self.limit.min(self.started);
        }
        covered
    }

    pub(super) fn completed(&self) -> u64 {
        self.responded + self.failed
    }

    pub(super) fn start_closed_loop(
        &mut self,
        drive: &mut EventLoop,
        connections: usize,
        in_flight: usize,
    ) {
        for at in 0..in_flight {
            let client = (at % connections) as u32;
            if self.started < self.limit && !self.start_call(drive, client, drive.now_ns()) {
                self.blocked.push_back(client);
            }
        }
    }

    pub(super) fn retry_blocked_calls(&mut self, drive: &mut EventLoop) {
        for _ in 0..self.blocked.len() {
            let Some(client) = self.blocked.pop_front() else { return };
            if self.started < self.limit && !self.start_call(drive, client, drive.now_ns()) {
                self.blocked.push_back(client);
            }
        }
    }

    fn start_call(&mut self, drive: &mut EventLoop, client: u32, intended_ns: u64) -> bool {
        let started =
            drive.call(client, self.feed.next_message(client, self.started), 0, intended_ns);
        self.started += u64::from(started);
        started
    }

    fn start_next_call(&mut self, cx: &mut EventContext<'_>) {
        if !self.closed_loop || self.stopping || self.started >= self.limit {
            return;
        }
        let message = self.feed.next_message(cx.client, self.started);
        if cx.call(message, 0, cx.now_ns) {
            self.started += 1;
        } else {
            self.blocked.push_back(cx.client);
        }
    }

    pub(super) fn drain_in_flight(&mut self, drive: &mut EventLoop) -> io::Result<()> {
        self.stopping = true;
        let end_ns = drive.now_ns() + DRAIN_TIMEOUT.as_nanos() as u64;
        while self.completed() < self.started && drive.now_ns() < end_ns && drive.ready_count() > 0
        {
            drive.run_once(Duration::from_millis(10), self)?;
        }
        Ok(())
    }

    pub(super) fn check_preparation(&self, drive: &EventLoop) -> io::Result<()> {
        let (lost, reasons) = drive.lost_connections();
        if lost > 0 || self.failed > 0 {
            let reason = self.first_failure.as_deref().unwrap_or_default();
            return Err(io::Error::other(format!("preparing failed: {reasons:?} {reason}")));
        }
        Ok(())
    }

    pub(super) fn report_failures(&self, drive: &EventLoop, late: u64, report: &mut Report) {
        report_lost_connections(drive, report);
        if drive.is_interrupted() {
            report.add_note("interrupted: figures are of the part that was run".to_owned());
        }
        if let (count @ 1.., reason) = self.checker.errors() {
            report.fail(format!("{count} wrong answers, first: {}", reason.unwrap_or_default()));
        }
        if self.failed > 0 {
            let reason = self.first_failure.as_deref().unwrap_or_default();
            report.fail(format!("{} calls failed, first: {reason}", self.failed));
        }
        if self.completed() < self.started {
            let count = self.started - self.completed();
            report.fail(format!(
                "{count} calls unanswered {} s after the end",
                DRAIN_TIMEOUT.as_secs()
            ));
        }
        if late > 0 {
            report.fail(format!("{late} scheduled calls could not begin: no room"));
        }
        if self.acks_missed > 0 {
            report.fail(format!("{} pushes found no window to be acked", self.acks_missed));
        }
    }
}

impl Scenario for UnaryWorkload {
    fn on_event(&mut self, mut cx: EventContext<'_>, event: Event<'_>) {
        match event {
            Event::Ready => {}
            Event::Push(push) => {
                let acked = push::acknowledge(&mut cx, &push);
                self.acks_missed += u64::from(!acked);
            }
            Event::Response { intended_ns, message, .. } => {
                self.responded += 1;
                if self.checker.check(message) {
                    self.succeeded += 1;
                }
                // A closed loop selects samples by completion time, an open loop by scheduled time.
                let time_ns = if self.closed_loop { cx.now_ns } else { intended_ns };
                if (self.window.0..self.window.1).contains(&time_ns) {
                    self.latency.record(cx.now_ns, cx.now_ns - intended_ns);
                }
                self.start_next_call(&mut cx);
            }
            Event::Failed { error, .. } => {
                self.failed += 1;
                self.first_failure.get_or_insert_with(|| error.to_string());
                self.start_next_call(&mut cx);
            }
        }
    }
}
