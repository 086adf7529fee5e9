//! Reconnects clients as the Java SDK does.
//!
//! A lost connection is reopened immediately; each further attempt waits 100 ms longer, 5 s at most
//! (`RpcClient.reconnect`). A task that runs every 3 s registers and subscribes again
//! (`NamingGrpcRedoService`), so each client first waits for its next run. A client also reconnects
//! when the server sends it a `ConnectResetRequest`. In a cluster each attempt goes to the next
//! node, or to the one that the request names.

use crate::drive::EventLoop;
use crate::sdk::Sdk;
use crate::series::Series;
use nacre_proto::client::push::ConnectResetRequest;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap, HashMap};
use std::net::IpAddr;
use std::time::Duration;

/// Linear reconnect backoff: the delay added per attempt, and the maximum number of increments.
const BACKOFF_STEP_NS: u64 = 100_000_000;
const BACKOFF_STEPS_MAX: u8 = 50;

/// Limits concurrent reconnects to a quarter of the usual listen backlog. This is higher than the
/// limit for initial connects, because real clients do not wait for each other.
const CONNECTING_MAX: usize = 1_024;

/// The same limit for clients that give up. It is twice the usual listen backlog, so that they can
/// overflow it, but no more than one thread sets up within their timeout.
pub(in crate::scenario) const STORM_CONNECTING_MAX: usize = 8_192;

const NO_OUTAGE: u64 = u64::MAX;

/// The gRPC port minus the HTTP port. Needed because a redirect names the HTTP port.
const GRPC_OFFSET: u16 = 1_000;

/// The clients that a [`Reconnector`] restores.
pub(in crate::scenario) trait RedoClients {
    /// Resets a client whose connection was lost. Returns whether it had finished its setup.
    fn reset_client(&mut self, client: u32) -> bool;

    /// Starts to register and subscribe again.
    fn redo_client(&mut self, client: u32, drive: &mut EventLoop);
}

/// Counts the clients whose connection has failed, excluding those that were only redirected.
#[derive(Debug, Clone, Copy, Default)]
pub(in crate::scenario) struct FailoverStats {
    pub(in crate::scenario) lost: u64,
    pub(in crate::scenario) recovered: u64,
    /// When the first client lost its connection, and when the last client recovered.
    pub(in crate::scenario) first_ns: Option<u64>,
    pub(in crate::scenario) last_ns: u64,
}

#[derive(Debug)]
pub(in crate::scenario) struct Reconnector {
    /// Period of the task that registers and subscribes again.
    period_ns: u64,
    connecting_max: usize,
    attempts: Vec<u8>,
    /// Start of each client's current outage, or `NO_OUTAGE`.
    lost_ns: Vec<u64>,
    /// Min-heaps of (due time, client): reconnects, and redos of registrations and subscriptions.
    reconnects: BinaryHeap<Reverse<(u64, u32)>>,
    redos: BinaryHeap<Reverse<(u64, u32)>>,
    awaits_redo: Vec<bool>,
    /// Per client: true from when `failover` counts its connection as lost until it recovers.
    failing_over: Vec<bool>,
    /// The clients that have acknowledged a redirect, and are still connected.
    pending_disconnects: BTreeSet<u32>,
    /// The IP address and gRPC port to which a client was redirected.
    redirects: HashMap<u32, (IpAddr, Option<u16>)>,
    pub(in crate::scenario) failover: FailoverStats,
    pub(in crate::scenario) first_lost_ns: Option<u64>,
    pub(in crate::scenario) last_complete_ns: u64,
    pub(in crate::scenario) lost: u64,
    pub(in crate::scenario) redirected: u64,
    /// Time from losing a connection until all registrations and subscriptions were restored.
    pub(in crate::scenario) outage: Series,
}

impl Reconnector {
    pub(in crate::scenario) fn new(clients: usize, period: Duration) -> Self {
        Self {
            period_ns: period.as_nanos() as u64,
            connecting_max: CONNECTING_MAX,
            attempts: vec![0; clients],
            lost_ns: vec![NO_OUTAGE; clients],
            reconnects: BinaryHeap::new(),
            redos: BinaryHeap::new(),
            awaits_redo: vec![false; clients],
            failing_over: vec![false; clients],
            pending_disconnects: BTreeSet::new(),
            redirects: HashMap::new(),
            failover: FailoverStats::default(),
            first_lost_ns: None,
            last_complete_ns: 0,
            lost: 0,
            redirected: 0,
            outage: Series::default(),
        }
    }

    /// Without an SDK, clients reconnect as Java's do, but fewer of them at a time.
    pub(in crate::scenario) fn for_sdk(clients: usize, sdk: Option<Sdk>) -> Self {
        let connecting_max = if sdk.is_some() { STORM_CONNECTING_MAX } else { CONNECTING_MAX };
        Self { connecting_max, ..Self::new(clients, sdk.unwrap_or(Sdk::Java).redo_period()) }
    }

    /// Sets the redo period and resets the statistics. Reconnects in progress continue.
    pub(in crate::scenario) fn reset_stats(&mut self, period: Duration) {
        self.period_ns = period.as_nanos() as u64;
        (self.first_lost_ns, self.lost, self.redirected) = (None, 0, 0);
        (self.failover, self.outage) = Default::default();
        self.failing_over.fill(false);
    }

    pub(in crate::scenario) fn on_disconnected(
        &mut self,
        client: u32,
        was_complete: bool,
        now_ns: u64,
    ) {
        // A server may close a connection as soon as it has the acknowledgement of its redirect.
        let was_redirected = self.pending_disconnects.contains(&client);
        if !was_redirected && !std::mem::replace(&mut self.failing_over[client as usize], true) {
            self.failover.lost += 1;
            self.failover.first_ns.get_or_insert(now_ns);
        }
        self.schedule_reconnect(client, was_complete, now_ns);
    }

    fn schedule_reconnect(&mut self, client: u32, was_complete: bool, now_ns: u64) {
        self.awaits_redo[client as usize] = false;
        self.pending_disconnects.remove(&client);
        if was_complete {
            self.lost += 1;
            self.lost_ns[client as usize] = now_ns;
            if self.first_lost_ns.is_none() {
                self.first_lost_ns = Some(now_ns);
                self.outage.restart(now_ns, Duration::from_secs(60));
            }
        }
        let attempts = &mut self.attempts[client as usize];
        let due_ns = now_ns + u64::from(*attempts) * BACKOFF_STEP_NS;
        *attempts = (*attempts + 1).min(BACKOFF_STEPS_MAX);
        self.reconnects.push(Reverse((due_ns, client)));
    }

    /// Handles a completed connection setup. If the client had finished registering and subscribing
    /// before it lost its connection, schedules its redo task and returns true.
    pub(in crate::scenario) fn schedule_redo(&mut self, client: u32, now_ns: u64) -> bool {
        self.attempts[client as usize] = 0;
        let redoes = self.lost_ns[client as usize] != NO_OUTAGE;
        if redoes {
            self.awaits_redo[client as usize] = true;
            let phase_ns = redo_offset_ns(client) % self.period_ns.max(1);
            self.redos.push(Reverse((now_ns + phase_ns, client)));
        }
        redoes
    }

    pub(in crate::scenario) fn on_client_restored(&mut self, client: u32, now_ns: u64) {
        if std::mem::take(&mut self.failing_over[client as usize]) {
            self.failover.recovered += 1;
            self.failover.last_ns = now_ns;
        }
        let lost_ns = std::mem::replace(&mut self.lost_ns[client as usize], NO_OUTAGE);
        if lost_ns != NO_OUTAGE {
            self.outage.record(now_ns, now_ns - lost_ns);
            self.last_complete_ns = now_ns;
        }
    }

    pub(in crate::scenario) fn has_lost_connection(&self) -> bool {
        self.first_lost_ns.is_some()
    }

    pub(in crate::scenario) fn on_connect_reset(&mut self, client: u32, body: &[u8]) {
        let request: ConnectResetRequest = serde_json::from_slice(body).unwrap_or_default();
        if let Some(ip) = request.server_ip.and_then(|ip| ip.parse().ok()) {
            let port = request.server_port.and_then(|port| port.parse::<u16>().ok());
            self.redirects.insert(client, (ip, port.and_then(|it| it.checked_add(GRPC_OFFSET))));
        }
        self.redirected += 1;
        self.pending_disconnects.insert(client);
    }

    pub(in crate::scenario) fn redo_due(
        &mut self,
        group: &mut impl RedoClients,
        drive: &mut EventLoop,
    ) -> u64 {
        let now_ns = drive.now_ns();
        // A redirected client disconnects only after sending its ack of the `ConnectResetRequest`.
        let (sending, sent): (BTreeSet<_>, BTreeSet<_>) =
            std::mem::take(&mut self.pending_disconnects)
                .into_iter()
                .partition(|client| drive.is_sending(*client));
        for client in sent {
            if drive.disconnect(client) {
                let was_complete = group.reset_client(client);
                self.schedule_reconnect(client, was_complete, now_ns);
            }
        }
        self.pending_disconnects = sending;
        while drive.connecting_count() < self.connecting_max {
            let Some(client) = pop_due(&mut self.reconnects, now_ns) else { break };
            drive.reopen(client, self.redirects.remove(&client));
        }
        while let Some(client) = pop_due(&mut self.redos, now_ns) {
            if std::mem::take(&mut self.awaits_redo[client as usize]) {
                group.redo_client(client, drive);
            }
        }
        let next = |heap: &BinaryHeap<Reverse<(u64, u32)>>| {
            heap.peek().map_or(u64::MAX, |Reverse((due_ns, _))| *due_ns)
        };
        // Reconnects that the limit holds back are retried after the next event.
        let reconnect_ns = next(&self.reconnects);
        let waits = reconnect_ns <= now_ns;
        next(&self.redos).min(if waits { u64::MAX } else { reconnect_ns })
    }

    pub(in crate::scenario) fn describe_losses(reasons: &BTreeMap<String, u64>) -> String {
        let all: Vec<_> =
            reasons.iter().map(|(reason, count)| format!("{reason}: {count}")).collect();
        format!("connections ended or refused meanwhile: {}", all.join(", "))
    }
}

fn pop_due(heap: &mut BinaryHeap<Reverse<(u64, u32)>>, now_ns: u64) -> Option<u32> {
    let Reverse((due_ns, client)) = *heap.peek()?;
    if due_ns > now_ns {
        return None;
    }
    heap.pop();
    Some(client)
}

/// A fixed pseudo-random offset, which spreads the clients' redo tasks over the period.
fn redo_offset_ns(client: u32) -> u64 {
    u64::from(client).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 20
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_close_after_a_redirect_is_no_failure() {
        let mut redo = Reconnector::new(2, Duration::from_secs(3));
        redo.on_connect_reset(0, b"{}");

        (0..2).for_each(|client| redo.on_disconnected(client, true, 1_000));

        assert_eq!((redo.redirected, redo.failover.lost, redo.reconnects.len()), (1, 1, 2));
    }

    #[test]
    fn reconnect_backoff_grows_and_resets_on_success() {
        let mut redo = Reconnector::new(2, Duration::from_secs(3));
        let due_ns = |redo: &mut Reconnector| redo.reconnects.pop().unwrap().0.0;
        redo.schedule_reconnect(0, true, 1_000);
        assert_eq!((due_ns(&mut redo), redo.lost), (1_000, 1));
        for attempt in 1..=60u64 {
            redo.schedule_reconnect(0, false, 2_000);
            let waited = due_ns(&mut redo) - 2_000;
            assert_eq!(waited, attempt.min(50) * BACKOFF_STEP_NS);
        }
        assert!(redo.schedule_redo(0, 5_000), "client 0 was complete before");
        assert!(!redo.schedule_redo(1, 5_000), "client 1 connects for the first time");
        let Reverse((redo_ns, client)) = redo.redos.pop().unwrap();
        assert!(client == 0 && (5_000..5_000 + 3_000_000_000).contains(&redo_ns));
        redo.on_client_restored(0, 9_000);
        let outage = redo.outage.total_histogram();
        assert!(outage.len() == 1 && (8_000..8_010).contains(&outage.max()));
        redo.schedule_reconnect(0, true, 10_000);
        assert_eq!(due_ns(&mut redo), 10_000, "the backoff was reset");
    }
}
