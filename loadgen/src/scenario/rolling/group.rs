//! The event loop of one thread's providers or subscribers, with their keep-alives.

use super::Plan;
use crate::check::ResponseChecker;
use crate::drive::{EventContext, EventLoop, Scenario};
use crate::push;
use crate::report::Report;
use crate::scenario::schedule::Schedule;
use crate::scenario::{Target, report_errors, report_lost_connections, report_wrong_responses};
use crate::session::{Event, Shared};
use crate::team::{self, ThreadGroup};
use nacre_proto::client::request::HealthCheckRequest;
use std::io;
use std::time::Duration;

const TAG_KEEPALIVE: u32 = 0;
const TAG_REQUEST: u32 = 1;

const IN_FLIGHT_MAX: usize = 64;

const POLL_WAIT_MAX: Duration = Duration::from_millis(10);

/// Callback for the body of each response and each pushed instance list.
pub(super) trait ListReceiver {
    fn on_instance_list(&mut self, client: u32, body: &[u8], now_ns: u64);
}

pub(super) struct RollingGroup<R> {
    pub(super) drive: EventLoop,
    pub(super) events: GroupEventHandler<R>,
    clients: usize,
    team: ThreadGroup,
    timeout: Duration,
    keepalives: Schedule,
    health_check: Vec<u8>,
}

pub(super) struct GroupEventHandler<R> {
    pub(super) receiver: R,
    checker: ResponseChecker,
    keepalive_checker: ResponseChecker,
    /// For each client, whether its request is in flight.
    calling: Vec<bool>,
    in_flight: usize,
    failed: u64,
    buffer_full: u64,
}

impl<R: ListReceiver> RollingGroup<R> {
    /// Creates a group whose clients each make one request. `response` is the expected type name.
    pub(super) fn new(
        plan: &Plan,
        clients: usize,
        response: &'static str,
        receiver: R,
        target: &Target,
    ) -> io::Result<Self> {
        let drive = target.new_event_loop("naming", clients)?;
        Ok(Self {
            keepalives: Schedule::new(plan.keepalive, clients, drive.now_ns()),
            drive,
            events: GroupEventHandler {
                receiver,
                checker: ResponseChecker::accept_any(response),
                keepalive_checker: ResponseChecker::accept_any("HealthCheckResponse"),
                calling: vec![false; clients],
                in_flight: 0,
                failed: 0,
                buffer_full: 0,
            },
            clients,
            team: target.team.clone(),
            timeout: plan.timeout,
            health_check: Shared::encode(&HealthCheckRequest::default()),
        })
    }

    fn run_once(&mut self, wait: Duration) -> io::Result<()> {
        while let Some((number, due_ns)) = self.keepalives.pop_due(self.drive.now_ns()) {
            let client = (number % self.clients as u64) as u32;
            let started = self.drive.call(client, &self.health_check, TAG_KEEPALIVE, due_ns);
            self.events.buffer_full += u64::from(!started && self.drive.is_ready(client));
        }
        self.drive.run_once(wait, &mut self.events)
    }

    pub(super) fn wait_for_other_threads(&mut self) -> io::Result<()> {
        self.team.clone().barrier(|| self.run_once(team::POLL_INTERVAL))
    }

    pub(super) fn run_until(&mut self, end_ns: u64) -> io::Result<()> {
        while self.drive.now_ns() < end_ns && !self.drive.is_interrupted() {
            self.run_once(Duration::from_nanos(end_ns - self.drive.now_ns()).min(POLL_WAIT_MAX))?;
        }
        Ok(())
    }

    /// Runs the event loop until `step`, which returns the remaining work, reaches zero or has not
    /// decreased for the plan's timeout. Returns the work that remains.
    pub(super) fn run_until_converged(
        &mut self,
        mut step: impl FnMut(&mut Self) -> usize,
    ) -> io::Result<usize> {
        let mut best = (usize::MAX, self.drive.now_ns());
        loop {
            let (left, now_ns) = (step(self), self.drive.now_ns());
            if left < best.0 {
                best = (left, now_ns);
            }
            let is_stalled = now_ns - best.1 > self.timeout.as_nanos() as u64;
            if left == 0 || is_stalled || self.drive.is_interrupted() {
                return Ok(left);
            }
            self.run_once(POLL_WAIT_MAX)?;
        }
    }

    pub(super) fn connect_clients_up_to(&mut self, end: usize) -> io::Result<()> {
        let left = self.run_until_converged(|group| {
            group.drive.connect_more(end);
            end - group.drive.opened_count() + group.drive.connecting_count()
        })?;
        self.fail_if_remaining(left, "connection setups")
    }

    /// Sends `message(client)` from each connected client in `clients` and awaits the responses.
    pub(super) fn call_from_each(
        &mut self,
        mut clients: std::ops::Range<usize>,
        message: impl Fn(usize) -> Vec<u8>,
    ) -> io::Result<()> {
        let left = self.run_until_converged(|Self { drive, events, .. }| {
            while events.in_flight < IN_FLIGHT_MAX {
                let Some(client) = clients.next() else { break };
                let started = drive.call(client as u32, &message(client), TAG_REQUEST, 0);
                events.buffer_full += u64::from(!started && drive.is_ready(client as u32));
                events.calling[client] = started;
                events.in_flight += usize::from(started);
            }
            clients.len() + events.in_flight
        })?;
        self.fail_if_remaining(left, "requests")
    }

    fn fail_if_remaining(&self, left: usize, what: &str) -> io::Result<()> {
        if left == 0 || self.drive.is_interrupted() {
            return Ok(());
        }
        Err(io::Error::new(io::ErrorKind::TimedOut, format!("{left} {what} made no progress")))
    }

    pub(super) fn report_results(&self, report: &mut Report) {
        report.add_count("disconnects", self.drive.lost_connections().0, "disconnects");
        report_lost_connections(&self.drive, report);
        let GroupEventHandler { checker, keepalive_checker, failed, buffer_full, .. } =
            &self.events;
        report_wrong_responses(checker, None, report);
        report_wrong_responses(keepalive_checker, None, report);
        let counts = [(*failed, "calls failed"), (*buffer_full, "calls or acks found no room")];
        report_errors(&counts, report);
    }
}

impl<R> GroupEventHandler<R> {
    fn mark_request_finished(&mut self, client: u32) {
        self.in_flight -= usize::from(std::mem::take(&mut self.calling[client as usize]));
    }
}

impl<R: ListReceiver> Scenario for GroupEventHandler<R> {
    fn on_event(&mut self, mut cx: EventContext<'_>, event: Event<'_>) {
        match event {
            Event::Ready => {}
            Event::Response { tag: TAG_KEEPALIVE, message, .. } => {
                self.keepalive_checker.check(message);
            }
            Event::Response { message, .. } => {
                self.mark_request_finished(cx.client);
                if self.checker.check(message)
                    && let Ok(payload) = nacre_client::envelope::decode(message)
                {
                    self.receiver.on_instance_list(cx.client, payload.body, cx.now_ns);
                }
            }
            Event::Failed { tag, .. } => {
                self.failed += 1;
                if tag == TAG_REQUEST {
                    self.mark_request_finished(cx.client);
                }
            }
            Event::Push(push) => {
                self.buffer_full += u64::from(!push::acknowledge(&mut cx, &push));
                if push.kind == "NotifySubscriberRequest" {
                    self.receiver.on_instance_list(cx.client, push.body, cx.now_ns);
                }
            }
        }
    }

    fn on_connection_lost(&mut self, client: u32, _now_ns: u64) {
        self.mark_request_finished(client);
    }
}
