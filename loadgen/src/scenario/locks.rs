//! Clients that acquire and release locks in a closed loop, on the h2 driver.

mod api;

use super::{CostSnapshot, Driver, Target};
use crate::engine::interrupt;
use crate::h2_driver::{self, Connection};
use crate::report::Report;
use crate::series::Series;
use crate::team::ThreadGroup;
use api::LockClient;
use glommio::spawn_local;
use glommio::timer::sleep;
use std::cell::{Cell, RefCell};
use std::io;
use std::rc::Rc;
use std::time::Duration;

const CONNECTIONS_MAX: usize = 16;

/// Timeout for the clients' last calls after the measurement.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(60);

const POLL_INTERVAL: Duration = Duration::from_millis(10);

#[derive(Debug, Clone)]
pub struct Plan {
    pub is_etcd: bool,
    pub clients: usize,
    pub is_contended: bool,
    pub warmup: Duration,
    pub duration: Duration,
    /// The prefix of the lock names in this run.
    pub run: String,
}

#[derive(Default)]
struct LockStats {
    is_finished: bool,
    lock_cycles: u64,
    latency: Series,
    handover: Series,
}

#[derive(Clone, Copy)]
struct LastRelease {
    client: usize,
    sent_ns: u64,
}

/// Runs the scenario. The report counts each acquire-release pair as one request.
pub fn run(plan: &Plan, target: &Target) -> io::Result<Report> {
    let locks = if plan.is_contended { "one lock" } else { "separate locks" };
    let target = Target { driver: Driver::H2, ..target.clone() };
    target.run_on_n_threads(
        1,
        "locks",
        format!("{} clients, {locks}", plan.clients),
        |target, report| h2_driver::block_on(target, measure_locks(plan, target, report)),
    )
}

async fn measure_locks(plan: &Plan, target: &Target, report: &mut Report) -> io::Result<()> {
    let mut connections = Vec::new();
    for index in 0..plan.clients.min(CONNECTIONS_MAX) {
        let address = target.node_address(target.first_node(index));
        connections.push(Rc::new(Connection::open(address, "/").await?));
    }
    let (totals, shared) = (Rc::new(RefCell::new(LockStats::default())), Rc::new(Cell::new(None)));
    let mut sessions = Vec::new();
    for (client, connection) in (0..plan.clients).zip(connections.iter().cycle()) {
        let name = format!("{}-{}", plan.run, if plan.is_contended { 0 } else { client });
        let session = LockClient::open(connection.clone(), plan.is_etcd, name, client);
        sessions.push(h2_driver::timeout(DRAIN_TIMEOUT, "the lease", session).await?);
    }
    let spawn = |(client, session)| {
        let last_release = if plan.is_contended { shared.clone() } else { Rc::default() };
        spawn_local(run_client(client, session, last_release, totals.clone(), target.team.clone()))
    };
    let tasks: Vec<_> = sessions.into_iter().enumerate().map(spawn).collect();

    sleep_interruptibly(&target.team, plan.warmup).await;
    let before = CostSnapshot::capture_at(target.server.as_ref(), target.team.now_ns())?;
    totals.borrow_mut().latency.restart(before.at_ns, plan.duration);
    totals.borrow_mut().handover.restart(before.at_ns, plan.duration);
    totals.borrow_mut().lock_cycles = 0;
    sleep_interruptibly(&target.team, plan.duration).await;
    let after = CostSnapshot::capture_at(target.server.as_ref(), target.team.now_ns())?;
    let measured = totals.replace(LockStats { is_finished: true, ..LockStats::default() });
    after.report_requests(&before, measured.lock_cycles, &measured.latency, report);
    report.add_series("handover", "handover", &measured.handover);

    for task in tasks {
        if let Err(error) = h2_driver::timeout(DRAIN_TIMEOUT, "the last call", task).await {
            report.fail(format!("a client failed: {error}"));
            break;
        }
    }
    for connection in &connections {
        connection.close().await;
    }
    Ok(())
}

async fn sleep_interruptibly(team: &ThreadGroup, time: Duration) {
    let end_ns = team.now_ns() + time.as_nanos() as u64;
    while team.now_ns() < end_ns && !interrupt::is_interrupted() {
        sleep(POLL_INTERVAL).await;
    }
}

async fn run_client(
    client: usize,
    session: LockClient,
    last_release: Rc<Cell<Option<LastRelease>>>,
    totals: Rc<RefCell<LockStats>>,
    team: ThreadGroup,
) -> io::Result<()> {
    while !totals.borrow().is_finished {
        let started_ns = team.now_ns();
        let release = session.acquire().await?;
        let granted_ns = team.now_ns();
        let previous = last_release.replace(Some(LastRelease { client, sent_ns: granted_ns }));
        session.release(release).await?;
        let (now_ns, totals) = (team.now_ns(), &mut *totals.borrow_mut());
        totals.lock_cycles += 1;
        totals.latency.record(now_ns, now_ns - started_ns);
        if let Some(previous) = previous.filter(|previous| previous.client != client) {
            totals.handover.record(now_ns, granted_ns - previous.sent_ns);
        }
    }
    Ok(())
}
