//! The `unary` scenario on the h2 driver, with one task per in-flight call.

use super::load::DRAIN_TIMEOUT;
use super::{Plan, Request, end_warmup, etcd, requests_and_response_checker, setup_requests};
use crate::check::ResponseChecker;
use crate::engine::interrupt;
use crate::h2_driver::{self, Connection};
use crate::report::Report;
use crate::scenario::feed::RequestSource;
use crate::scenario::schedule::Schedule;
use crate::scenario::{
    CostSnapshot, Target, report_conn_loss, report_errors, report_wrong_responses,
};
use crate::series::Series;
use crate::team::ThreadGroup;
use bytes::Bytes;
use glommio::spawn_local;
use glommio::timer::sleep;
use std::cell::RefCell;
use std::io;
use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;

/// Maximum number of calls in progress in the open loop.
const IN_FLIGHT_MAX: u64 = 1 << 16;

const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Seeding the test data fails after this long without a response.
const PREPARATION_TIMEOUT_NS: u64 = 30_000_000_000;

struct H2Workload {
    team: ThreadGroup,
    connections: Rc<[Connection]>,
    closed_loop: bool,
    /// The measurement period. Only latencies within it are recorded.
    window: Range<u64>,
    state: RefCell<WorkloadState>,
}

struct WorkloadState {
    feed: RequestSource,
    checker: ResponseChecker,
    started: u64,
    finished: u64,
    succeeded: u64,
    failed: u64,
    first_failure: Option<String>,
    /// Scheduled calls that were omitted because too many were in progress.
    omitted: u64,
    latency: Series,
}

pub(super) fn run(plan: &Plan, target: &Target, report: &mut Report) -> io::Result<()> {
    h2_driver::block_on(target, async {
        let connections = connect(plan, target, plan.request).await?;
        preload(plan, target, &connections).await?;
        h2_driver::barrier(&target.team).await?;
        run_measurement(plan, target, &connections, report).await?;
        close_connections(&connections).await;
        Ok(())
    })
}

async fn connect(plan: &Plan, target: &Target, request: Request) -> io::Result<Rc<[Connection]>> {
    let mut connections = Vec::new();
    for client in 0..plan.connections {
        let address = target.node_address(target.first_node(client));
        connections.push(match request {
            Request::EtcdPut => Connection::open(address, etcd::PUT_PATH).await?,
            Request::EtcdRange => Connection::open(address, etcd::RANGE_PATH).await?,
            _ => Connection::open_nacos(address, |_| {}).await?,
        });
    }
    Ok(connections.into())
}

async fn close_connections(connections: &[Connection]) {
    for connection in connections {
        connection.close().await;
    }
}

async fn preload(plan: &Plan, target: &Target, connections: &Rc<[Connection]>) -> io::Result<()> {
    let Some((feed, checker)) = setup_requests(plan) else { return Ok(()) };
    let writers = match plan.request {
        Request::EtcdRange => connect(plan, target, Request::EtcdPut).await?,
        _ => connections.clone(),
    };
    let load = H2Workload::new(&target.team, &writers, (feed, checker), true, 0..0);
    load.start_closed_loop(plan.connections, |state, _| !state.feed.all_sent(state.started));
    let mut last_change = (0, target.team.now_ns());
    loop {
        sleep(POLL_INTERVAL).await;
        let (state, now_ns) = (load.state.borrow(), target.team.now_ns());
        if let Some(reason) = state.checker.errors().1.or(state.first_failure.as_deref()) {
            return Err(io::Error::other(format!("preparing failed: {reason}")));
        }
        if state.finished == state.started && state.feed.all_sent(state.started) {
            break;
        }
        if state.finished != last_change.0 {
            last_change = (state.finished, now_ns);
        }
        if now_ns - last_change.1 > PREPARATION_TIMEOUT_NS || interrupt::is_interrupted() {
            return Err(io::Error::other(format!(
                "preparing stopped after {} calls",
                last_change.0
            )));
        }
    }
    if !Rc::ptr_eq(&writers, connections) {
        close_connections(&writers).await;
    }
    Ok(())
}

async fn run_measurement(
    plan: &Plan,
    target: &Target,
    connections: &Rc<[Connection]>,
    report: &mut Report,
) -> io::Result<()> {
    let (team, server) = (&target.team, target.server.as_ref());
    let start_ns = team.now_ns();
    let begin_ns = start_ns + plan.warmup.as_nanos() as u64;
    let end_ns = begin_ns + plan.duration.as_nanos() as u64;
    let load = H2Workload::new(
        team,
        connections,
        requests_and_response_checker(plan),
        plan.rate.is_none(),
        begin_ns..end_ns,
    );
    load.state.borrow_mut().latency.restart(begin_ns, plan.duration);
    let pacer = plan.rate.map(|rate| spawn_local(load.clone().run_open_loop(rate, start_ns)));
    if pacer.is_none() {
        load.start_closed_loop(plan.in_flight, move |_, now_ns| now_ns < end_ns);
    }
    load.sleep_until(begin_ns).await;
    end_warmup(&mut load.state.borrow_mut().checker, report);
    let (before, done_before) =
        (CostSnapshot::capture_at(server, team.now_ns())?, load.state.borrow().succeeded);
    load.sleep_until(end_ns).await;
    let (after, done) =
        (CostSnapshot::capture_at(server, team.now_ns())?, load.state.borrow().succeeded);
    if let Some(pacer) = pacer {
        pacer.await;
    }
    let drained_ns = team.now_ns() + DRAIN_TIMEOUT.as_nanos() as u64;
    while load.in_flight() > 0 && team.now_ns() < drained_ns {
        sleep(POLL_INTERVAL).await;
    }
    let state = load.state.borrow();
    after.report_requests(&before, done - done_before, &state.latency, report);
    let (lost, reasons) = h2_driver::count_lost_connections(connections.iter());
    report_conn_loss(lost, &reasons, report);
    report_wrong_responses(&state.checker, None, report);
    let failure = format!("calls failed, first: {}", state.first_failure.as_deref().unwrap_or(""));
    let counts = [
        (state.failed, failure.as_str()),
        (load.in_flight(), "calls without a response after the end"),
        (state.omitted, "scheduled calls omitted: too many in progress"),
    ];
    report_errors(&counts, report);
    if interrupt::is_interrupted() {
        report.add_note("interrupted: figures are of the part that was run".to_owned());
    }
    Ok(())
}

impl H2Workload {
    fn new(
        team: &ThreadGroup,
        connections: &Rc<[Connection]>,
        (feed, checker): (RequestSource, ResponseChecker),
        closed_loop: bool,
        window: Range<u64>,
    ) -> Rc<Self> {
        let state = RefCell::new(WorkloadState {
            feed,
            checker,
            started: 0,
            finished: 0,
            succeeded: 0,
            failed: 0,
            first_failure: None,
            omitted: 0,
            latency: Series::default(),
        });
        let (team, connections) = (team.clone(), connections.clone());
        Rc::new(Self { team, connections, closed_loop, window, state })
    }

    fn in_flight(&self) -> u64 {
        let state = self.state.borrow();
        state.started - state.finished
    }

    fn is_stopped(&self) -> bool {
        interrupt::is_interrupted() || self.connections.iter().all(Connection::is_lost)
    }

    async fn sleep_until(&self, end_ns: u64) {
        while self.team.now_ns() < end_ns && !self.is_stopped() {
            sleep(
                Duration::from_nanos(end_ns.saturating_sub(self.team.now_ns())).min(POLL_INTERVAL),
            )
            .await;
        }
    }

    /// Spawns `tasks` tasks that make sequential calls until `continues` is false or one fails.
    fn start_closed_loop(
        self: &Rc<Self>,
        tasks: usize,
        continues: impl Fn(&WorkloadState, u64) -> bool + Copy + 'static,
    ) {
        for task in 0..tasks {
            let (load, client) = (self.clone(), task % self.connections.len());
            let calls = async move {
                loop {
                    let now_ns = load.team.now_ns();
                    let is_due =
                        continues(&load.state.borrow(), now_ns) && !interrupt::is_interrupted();
                    if !is_due || !load.call(client, load.next_message(client), now_ns).await {
                        return;
                    }
                }
            };
            spawn_local(calls).detach();
        }
    }

    async fn run_open_loop(self: Rc<Self>, rate: u64, start_ns: u64) {
        let mut schedule = Schedule::new(Duration::from_secs(1), rate as usize, start_ns);
        while schedule.due_ns() < self.window.end && !self.is_stopped() {
            let now_ns = self.team.now_ns();
            let Some((number, intended_ns)) = schedule.pop_due(now_ns) else {
                sleep(Duration::from_nanos(schedule.due_ns() - now_ns)).await;
                continue;
            };
            if self.in_flight() >= IN_FLIGHT_MAX {
                self.state.borrow_mut().omitted += 1;
                continue;
            }
            let (load, client) = (self.clone(), number as usize % self.connections.len());
            let message = self.next_message(client);
            spawn_local(async move { load.call(client, message, intended_ns).await }).detach();
            glommio::yield_if_needed().await;
        }
    }

    /// Counts a new call and returns its message.
    fn next_message(&self, client: usize) -> Bytes {
        let state = &mut *self.state.borrow_mut();
        state.started += 1;
        Bytes::copy_from_slice(state.feed.next_message(client as u32, state.started - 1))
    }

    /// Makes a call and records its result. Returns false if the call got no response.
    async fn call(&self, client: usize, message: Bytes, intended_ns: u64) -> bool {
        let result = self.connections[client].call(message).await;
        let (state, now_ns) = (&mut *self.state.borrow_mut(), self.team.now_ns());
        state.finished += 1;
        match &result {
            Ok(response) => {
                state.succeeded += u64::from(state.checker.check(response));
                if self.window.contains(if self.closed_loop { &now_ns } else { &intended_ns }) {
                    state.latency.record(now_ns, now_ns - intended_ns);
                }
            }
            Err(error) => {
                state.failed += 1;
                state.first_failure.get_or_insert_with(|| error.to_string());
            }
        }
        result.is_ok()
    }
}
