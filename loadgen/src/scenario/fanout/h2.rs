//! `fanout` on the h2 driver: a task per subscriber.

use super::subscribers::{STALL_TIMEOUT, Subscribers};
use super::{Plan, WARMUP_CHANGES};
use crate::engine::interrupt;
use crate::h2_driver::{self, Connection, barrier, timeout};
use crate::report::Report;
use crate::scenario::{CostSnapshot, Target, feed, report_conn_loss};
use crate::session::Shared;
use crate::team::{self, ThreadGroup};
use bytes::Bytes;
use glommio::timer::sleep;
use std::cell::RefCell;
use std::io;
use std::rc::Rc;
use std::time::Duration;

/// The client that changes the service; only the first load thread has a publisher.
struct Publisher<'a> {
    plan: &'a Plan,
    team: &'a ThreadGroup,
    connection: Connection,
    subscribers: &'a RefCell<Subscribers>,
}

pub(super) fn run_fanout(
    plan: &Plan,
    audience: Subscribers,
    target: &Target,
    report: &mut Report,
) -> io::Result<()> {
    let (team, server) = (&target.team, target.server.as_ref());
    let audience = Rc::new(RefCell::new(audience));
    h2_driver::block_on(target, async {
        let mut publisher = None;
        if team.is_leader() {
            let connection = Connection::open_nacos(target.address, |_| {}).await?;
            publisher
                .insert(Publisher { plan, team, connection, subscribers: &audience })
                .publish_change(0)
                .await?;
        }
        barrier(team).await?;
        let subscribers = connect_subscribers(plan, target, &audience).await?;
        barrier(team).await?;
        if let Some(publisher) = &publisher {
            for sequence in 1..=WARMUP_CHANGES {
                publisher.broadcast(sequence).await?;
            }
        }
        barrier(team).await?;
        sleep(plan.quiet).await;
        audience.borrow_mut().start_measurement(plan, team.now_ns());
        barrier(team).await?;
        let before = CostSnapshot::capture_at(server, team.now_ns())?;
        if let Some(publisher) = &publisher
            && let Err(error) = publisher.send_measured_changes().await
        {
            audience.borrow_mut().record_error(&error);
        }
        barrier(team).await?;
        let after = CostSnapshot::capture_at(server, team.now_ns())?;
        after.report_server_usage(
            &before,
            Some(("push", audience.borrow().pushes_measured)),
            report,
        );
        after.report_generator_cpu(&before, report);
        audience.borrow().report_results(report);
        let all = || subscribers.iter().chain(publisher.iter().map(|it| &it.connection));
        let (lost, reasons) = h2_driver::count_lost_connections(all());
        report_conn_loss(lost, &reasons, report);
        // Wait until all threads have reported, since the publisher's disconnect changes the list.
        barrier(team).await?;
        for connection in all() {
            connection.close().await;
        }
        Ok(())
    })
}

async fn connect_subscribers(
    plan: &Plan,
    target: &Target,
    audience: &Rc<RefCell<Subscribers>>,
) -> io::Result<Vec<Connection>> {
    let message = Bytes::from(Shared::encode(&feed::subscribe_request(&plan.run, 0, true)));
    let mut subscribers = Vec::new();
    for client in (0..plan.subscribers).take_while(|_| !interrupt::is_interrupted()) {
        let (shared, team) = (audience.clone(), target.team.clone());
        let connection =
            Connection::open_nacos(target.node_address(target.first_node(client)), move |push| {
                shared.borrow_mut().on_push(client as u32, push, team.now_ns());
            });
        let connection = connection.await?;
        let response =
            timeout(STALL_TIMEOUT, "subscribe", connection.call(message.clone())).await?;
        audience.borrow_mut().on_subscribed(client as u32, &response, target.team.now_ns());
        audience.borrow().check_errors()?;
        subscribers.push(connection);
    }
    Ok(subscribers)
}

impl Publisher<'_> {
    async fn publish_change(&self, sequence: u64) -> io::Result<()> {
        let instance = feed::instance(0, sequence, 0);
        let message = Shared::encode(&feed::register_request(&self.plan.run, 0, instance));
        self.subscribers.borrow_mut().begin_change(sequence, self.team.now_ns());
        let response =
            timeout(STALL_TIMEOUT, "register", self.connection.call(message.into())).await?;
        self.subscribers.borrow_mut().on_registered(&response);
        self.subscribers.borrow().check_errors()
    }

    /// Sends a change and waits until every subscriber has it, or until the broadcast stalls.
    async fn broadcast(&self, sequence: u64) -> io::Result<()> {
        self.publish_change(sequence).await?;
        let mut last_change = (usize::MAX, self.team.now_ns());
        loop {
            let (waiting, now_ns) = (self.subscribers.borrow().remaining(), self.team.now_ns());
            if waiting != last_change.0 {
                last_change = (waiting, now_ns);
            }
            let is_stalled = now_ns - last_change.1 > STALL_TIMEOUT.as_nanos() as u64;
            if waiting == 0 || is_stalled || interrupt::is_interrupted() {
                return Ok(());
            }
            sleep(team::POLL_INTERVAL).await;
        }
    }

    async fn send_measured_changes(&self) -> io::Result<()> {
        for change in (1..=self.plan.changes).take_while(|_| !interrupt::is_interrupted()) {
            let next_ns = self.team.now_ns() + self.plan.interval.as_nanos() as u64;
            self.broadcast(WARMUP_CHANGES + change).await?;
            sleep(Duration::from_nanos(next_ns.saturating_sub(self.team.now_ns()))).await;
        }
        Ok(())
    }
}
