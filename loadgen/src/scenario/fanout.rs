//! `fanout`: measures how long a change of one service takes to reach each of its many subscribers.
//!
//! Optional bystanders (clients of other services) change their instances on a schedule at the same
//! time. Their latencies show how a broadcast affects unrelated clients.
//!
//! Subscribers are spread over the threads. Thread 0 also runs the publisher and the bystanders.

mod h2;
mod subscribers;

use super::clients::{ClientGroup, GroupSettings};
use super::feed;
use super::{CostSnapshot, Driver, Target, report_lost_connections};
use crate::drive::{EventContext, EventLoop, Scenario};
use crate::report::{Report, format_ns};
use crate::series::Series;
use crate::session::{Event, Shared};
use crate::team::{self, ThreadGroup};
use std::io;
use std::sync::Arc;
use std::time::Duration;
use subscribers::{BroadcastChange, STALL_TIMEOUT, Subscribers};

const WARMUP_CHANGES: u64 = 3;

/// Maximum acknowledgements sent between two socket reads. Sending a thousand at once would delay
/// the next read, and so add ten milliseconds to the measured latency of later pushes.
const ACKS_PER_ITERATION: usize = 8;

/// Number of instances, and of subscribers, of each service that is unrelated to the broadcast.
const PER_SERVICE: usize = 10;

const TAG_REGISTER: u32 = 1;
const TAG_SUBSCRIBE: u32 = 2;

#[derive(Debug, Clone)]
pub struct Plan {
    pub subscribers: usize,
    pub changes: u64,
    /// Time between changes. A change waits until the previous one has arrived everywhere.
    pub interval: Duration,
    /// Number of clients of unrelated services.
    pub bystanders: usize,
    pub bystander_interval: Duration,
    /// How long the clients of unrelated services are measured before the first broadcast.
    pub quiet: Duration,
    pub run: String,
}

pub fn run(plan: &Plan, target: &Target) -> io::Result<Report> {
    let mut workload = format!(
        "{} subscribers, {} changes, one every {} ms",
        plan.subscribers,
        plan.changes,
        plan.interval.as_millis()
    );
    if plan.bystanders > 0 {
        let every = plan.bystander_interval.as_secs_f64() * 1e3;
        workload += &format!(", {} bystanders, a change every {every} ms", plan.bystanders);
    }
    target.check_enough_for_threads(plan.subscribers, "subscribers")?;
    if target.driver == Driver::H2 && plan.bystanders > 0 {
        return Err(io::Error::other("--driver h2 does not support --bystanders"));
    }
    let broadcast = Arc::new(BroadcastChange::new(plan.subscribers));
    target.run_on_threads("fanout", workload, |target, report| {
        let subscribers = target.team.thread_share(plan.subscribers);
        let bystanders = if target.team.is_leader() { plan.bystanders } else { 0 };
        let plan = Plan { subscribers, bystanders, ..plan.clone() };
        let audience = Subscribers::new(bystanders as u32, subscribers, broadcast.clone());
        match target.driver {
            Driver::Native => run_on_native_driver(&plan, audience, target, report),
            Driver::H2 => h2::run_fanout(&plan, audience, target, report),
        }
    })
}

fn run_on_native_driver(
    plan: &Plan,
    audience: Subscribers,
    target: &Target,
    report: &mut Report,
) -> io::Result<()> {
    let (team, server) = (&target.team, target.server.as_ref());
    let drive = &mut target.new_event_loop("naming", plan.bystanders + plan.subscribers + 1)?;
    let mut clients = FanoutClients::open(plan, team, audience, drive)?;
    clients.subscribe_all(drive)?;
    clients.wait_for_all_threads(drive)?;
    if team.is_leader() {
        for sequence in 1..=WARMUP_CHANGES {
            clients.broadcast(sequence, drive)?;
        }
    }
    clients.wait_for_all_threads(drive)?;
    let quiet = clients.measure_baseline(drive)?;
    clients.audience.start_measurement(plan, drive.now_ns());
    clients.wait_for_all_threads(drive)?;
    let before = CostSnapshot::capture(server, drive)?;
    if team.is_leader() {
        clients.send_measured_changes(drive)?;
    }
    clients.wait_for_all_threads(drive)?;
    let after = CostSnapshot::capture(server, drive)?;
    after.report_server_usage(&before, Some(("push", clients.audience.pushes_measured)), report);
    after.report_generator_cpu(&before, report);
    clients.report_results(quiet, drive, report)?;
    // Wait until all threads have reported, because the publisher's disconnect changes the list.
    clients.wait_for_all_threads(drive)
}

/// Reports the push latencies of unrelated clients, before (`quiet`) and during (`loaded`) load.
pub(super) fn report_bystanders(quiet: &Series, loaded: &Series, report: &mut Report) {
    report.add_series("beside_quiet", "bystanders, before", quiet);
    report.add_series("beside", "bystanders, meanwhile", loaded);
    let p99 = |series: &Series| series.total_histogram().value_at_quantile(0.99);
    if !quiet.is_empty() && !loaded.is_empty() {
        let ratio = p99(loaded) as f64 / p99(quiet).max(1) as f64;
        let (before, during) = (format_ns(p99(quiet)), format_ns(p99(loaded)));
        let text = format!("{ratio:.2} times ({before} to {during})");
        report.add_figure("beside_p99_ratio", ratio, "bystanders' p99", text);
    }
}

/// All clients, in index order: those of unrelated services, the subscribers, and the publisher.
struct FanoutClients<'a> {
    plan: &'a Plan,
    team: &'a ThreadGroup,
    bystanders: Option<ClientGroup>,
    audience: Subscribers,
    /// Push latencies of the unrelated services' changes during broadcasts.
    loaded: Series,
}

impl<'a> FanoutClients<'a> {
    fn open(
        plan: &'a Plan,
        team: &'a ThreadGroup,
        audience: Subscribers,
        drive: &mut EventLoop,
    ) -> io::Result<Self> {
        let mut group = (plan.bystanders > 0).then(|| {
            ClientGroup::new(GroupSettings {
                clients: plan.bystanders,
                per_client: 1,
                per_service: PER_SERVICE,
                metadata_bytes: 0,
                keepalive: Duration::from_secs(5),
                changers: plan.bystanders,
                change_period: plan.bystander_interval.saturating_mul(plan.bystanders as u32),
                timeout: STALL_TIMEOUT,
                run: format!("{}-beside", plan.run),
            })
        });
        if let Some(group) = &mut group {
            group.connect_up_to(plan.bystanders, drive)?;
        }
        let mut clients =
            Self { plan, team, bystanders: group, audience, loaded: Series::default() };
        drive.open_clients(
            plan.bystanders + plan.subscribers + usize::from(team.is_leader()),
            &mut clients,
        )?;
        drive.set_sends_per_iteration(ACKS_PER_ITERATION);
        Ok(clients)
    }

    fn run_once(&mut self, until_ns: u64, drive: &mut EventLoop) -> io::Result<()> {
        let due_ns =
            self.bystanders.as_mut().map_or(u64::MAX, |group| group.start_due_calls(drive));
        let wait = until_ns.min(due_ns).saturating_sub(drive.now_ns());
        drive.run_once(Duration::from_nanos(wait), self)
    }

    fn wait_for_all_threads(&mut self, drive: &mut EventLoop) -> io::Result<()> {
        let team = self.team;
        team.barrier(|| {
            self.run_once(drive.now_ns() + team::POLL_INTERVAL.as_nanos() as u64, drive)
        })
    }

    fn send_measured_changes(&mut self, drive: &mut EventLoop) -> io::Result<()> {
        for sequence in WARMUP_CHANGES + 1..=WARMUP_CHANGES + self.plan.changes {
            if drive.is_interrupted() || drive.ready_count() == 0 || self.audience.has_failed() {
                break;
            }
            let next_ns = drive.now_ns() + self.plan.interval.as_nanos() as u64;
            self.broadcast(sequence, drive)?;
            while drive.now_ns() < next_ns && !drive.is_interrupted() && drive.ready_count() > 0 {
                self.run_once(next_ns, drive)?;
            }
        }
        Ok(())
    }

    /// Registers the publisher's instance, then subscribes all subscribers to its service.
    fn subscribe_all(&mut self, drive: &mut EventLoop) -> io::Result<()> {
        if self.team.is_leader() {
            self.publish_change(0, drive)?;
        }
        self.wait_for_all_threads(drive)?;
        let message = Shared::encode(&feed::subscribe_request(&self.plan.run, 0, true));
        for at in 0..self.plan.subscribers {
            let client = (self.plan.bystanders + at) as u32;
            if !drive.call(client, &message, TAG_SUBSCRIBE, drive.now_ns()) {
                return Err(io::Error::other(format!("subscriber {at} cannot call")));
            }
        }
        let mut last_change = (0, drive.now_ns());
        while self.audience.subscribed < self.plan.subscribers && !drive.is_interrupted() {
            self.run_once(drive.now_ns() + 100_000_000, drive)?;
            self.audience.check_errors()?;
            if self.audience.subscribed != last_change.0 {
                last_change = (self.audience.subscribed, drive.now_ns());
            } else if drive.now_ns() - last_change.1 > STALL_TIMEOUT.as_nanos() as u64 {
                return Err(io::Error::other(format!("{} have subscribed", last_change.0)));
            }
        }
        Ok(())
    }

    fn publish_change(&mut self, sequence: u64, drive: &mut EventLoop) -> io::Result<()> {
        let publisher = (self.plan.bystanders + self.plan.subscribers) as u32;
        let instance = feed::instance(0, sequence, 0);
        let message = Shared::encode(&feed::register_request(&self.plan.run, 0, instance));
        self.audience.begin_change(sequence, drive.now_ns());
        if !drive.call(publisher, &message, TAG_REGISTER, drive.now_ns()) {
            return Err(io::Error::other("the publisher cannot call"));
        }
        let end_ns = drive.now_ns() + STALL_TIMEOUT.as_nanos() as u64;
        while self.audience.registered < sequence + 1 && !drive.is_interrupted() {
            self.run_once(end_ns, drive)?;
            self.audience.check_errors()?;
            if drive.now_ns() >= end_ns || !drive.is_ready(publisher) {
                return Err(io::Error::other("the publisher got no answer"));
            }
        }
        Ok(())
    }

    /// Sends a change and waits until every subscriber has acknowledged it, or progress stalls.
    /// Missed deliveries are reported at the end.
    fn broadcast(&mut self, sequence: u64, drive: &mut EventLoop) -> io::Result<()> {
        self.swap_bystander_series();
        let published = self.publish_change(sequence, drive);
        let mut last_change = (usize::MAX, drive.now_ns());
        while self.audience.remaining() > 0 && drive.ready_count() > 0 && !drive.is_interrupted() {
            // Poll, because deliveries to other threads' subscribers cause no event here.
            self.run_once(drive.now_ns() + team::POLL_INTERVAL.as_nanos() as u64, drive)?;
            if self.audience.remaining() != last_change.0 {
                last_change = (self.audience.remaining(), drive.now_ns());
            } else if drive.now_ns() - last_change.1 > STALL_TIMEOUT.as_nanos() as u64 {
                break;
            }
        }
        while !drive.is_flushed() && self.audience.remaining() == 0 && !drive.is_interrupted() {
            self.run_once(drive.now_ns(), drive)?;
        }
        // Only single-threaded runs record the ack latency: a thread cannot see the others' acks.
        if self.team.size() == 1 {
            self.audience.record_ack_latency(drive.now_ns());
        }
        self.swap_bystander_series();
        match published {
            // During the measurement, a failure is reported instead of aborting the run.
            Err(error) if self.audience.first_measured != u64::MAX => {
                self.audience.record_error(&error)
            }
            other => other?,
        }
        Ok(())
    }

    /// Switches the latency samples of unrelated services' clients to or from the `loaded` series.
    fn swap_bystander_series(&mut self) {
        if let Some(group) = &mut self.bystanders {
            std::mem::swap(&mut group.change_each, &mut self.loaded);
        }
    }

    /// Measures the latency of unrelated services' clients while no broadcast is running.
    fn measure_baseline(&mut self, drive: &mut EventLoop) -> io::Result<Series> {
        if let Some(group) = &mut self.bystanders {
            group.start_measurement(self.plan.quiet, drive);
        }
        let end_ns = drive.now_ns() + self.plan.quiet.as_nanos() as u64;
        while drive.now_ns() < end_ns && !drive.is_interrupted() && drive.ready_count() > 0 {
            self.run_once(end_ns, drive)?;
        }
        let Some(group) = &mut self.bystanders else { return Ok(Series::default()) };
        let time = self.plan.interval.saturating_mul(self.plan.changes as u32);
        self.loaded.restart(drive.now_ns(), time);
        let mut between = Series::default();
        between.restart(drive.now_ns(), time);
        Ok(std::mem::replace(&mut group.change_each, between))
    }

    fn report_results(
        &mut self,
        quiet: Series,
        drive: &mut EventLoop,
        report: &mut Report,
    ) -> io::Result<()> {
        self.audience.report_results(report);
        if self.bystanders.is_some() {
            report_bystanders(&quiet, &self.loaded, report);
            if let Some(mut group) = self.bystanders.take() {
                self.wait_for_convergence(&mut group, drive)?;
                let stale = group.oracle.count_stale(|client| drive.is_ready(client));
                group.report_results(stale, drive, report);
            }
        } else {
            report_lost_connections(drive, report);
        }
        Ok(())
    }

    fn wait_for_convergence(
        &mut self,
        group: &mut ClientGroup,
        drive: &mut EventLoop,
    ) -> io::Result<()> {
        group.stop_changes();
        let end_ns = drive.now_ns() + STALL_TIMEOUT.as_nanos() as u64;
        while group.oracle.count_stale(|client| drive.is_ready(client)) > 0
            && drive.now_ns() < end_ns
            && !drive.is_interrupted()
        {
            let mut router = EventRouter {
                base: self.audience.first_client,
                bystanders: group,
                audience: &mut self.audience,
            };
            drive.run_once(Duration::from_millis(100), &mut router)?;
        }
        Ok(())
    }
}

/// Routes each event to the clients of unrelated services or to the broadcast's subscribers.
struct EventRouter<'a> {
    base: u32,
    bystanders: &'a mut ClientGroup,
    audience: &'a mut Subscribers,
}

impl Scenario for EventRouter<'_> {
    fn on_event(&mut self, cx: EventContext<'_>, event: Event<'_>) {
        if cx.client < self.base {
            self.bystanders.on_event(cx, event);
        } else {
            self.audience.on_event(cx, event);
        }
    }
}

impl Scenario for FanoutClients<'_> {
    fn on_event(&mut self, cx: EventContext<'_>, event: Event<'_>) {
        match &mut self.bystanders {
            Some(group) if cx.client < self.audience.first_client => group.on_event(cx, event),
            _ => self.audience.on_event(cx, event),
        }
    }

    fn on_connection_lost(&mut self, client: u32, now_ns: u64) {
        if let Some(group) =
            self.bystanders.as_mut().filter(|_| client < self.audience.first_client)
        {
            group.on_connection_lost(client, now_ns);
        }
    }
}
