use super::members::SimCluster;
use crate::raft::network::{CallError, PeerChannel, ResponseFuture, Transport};
use crate::raft::runtime::spawn;
use bytes::Bytes;
use nacre_runtime::executor::{now, simulated, sleep, with_timeout};
use rand::RngExt;
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::fmt;
use std::time::{Duration, Instant};

/// Delays, drops and partitions messages. Members are numbered from 0.
#[derive(Debug)]
pub struct SimNetwork {
    pub delay_ms_max: Cell<u64>,
    pub lost_percent: Cell<u32>,
    /// End time of each one-way partition, keyed by (sender, receiver).
    partitions: RefCell<BTreeMap<(usize, usize), Instant>>,
    /// The time at which each member's simulated network stall ends.
    stalled: RefCell<BTreeMap<usize, Instant>>,
    pub lost: Cell<u64>,
    pub late: Cell<u64>,
}

/// A connection fails after this long without traffic from its peer.
const IDLE_TIMEOUT: Duration = Duration::from_secs(3);

/// Maximum delay of a message that arrives after its sender has timed out.
const LATE_MS_MAX: u64 = 6_000;

impl SimNetwork {
    pub fn new() -> Self {
        let mut random = simulated::random();
        Self {
            delay_ms_max: Cell::new([1, 10, 60][random.random_range(0..3)]),
            lost_percent: Cell::new([0, 1, 5][random.random_range(0..3)]),
            partitions: RefCell::default(),
            stalled: RefCell::default(),
            lost: Cell::new(0),
            late: Cell::new(0),
        }
    }

    pub fn partition(&self, from: usize, to: usize, time: Duration) {
        self.partitions.borrow_mut().insert((from, to), now() + time);
    }

    pub fn stall(&self, member: usize, time: Duration) {
        self.stalled.borrow_mut().insert(member, now() + time);
    }

    pub fn heal(&self) {
        self.partitions.borrow_mut().clear();
        self.stalled.borrow_mut().clear();
        self.lost_percent.set(0);
    }

    /// Simulates the transit of a message. Returns false if the message is dropped.
    async fn deliver(&self, from: usize, to: usize) -> bool {
        let mut random = simulated::random();
        for member in [from, to] {
            let until = self.stalled.borrow().get(&member).copied();
            sleep(until.map_or(Duration::ZERO, |until| until.saturating_duration_since(now())))
                .await;
        }
        let is_partitioned =
            self.partitions.borrow().get(&(from, to)).is_some_and(|until| now() < *until);
        if is_partitioned || random.random_range(0..100) < self.lost_percent.get() {
            self.lost.set(self.lost.get() + 1);
            return false;
        }
        sleep(Duration::from_micros(random.random_range(0..=self.delay_ms_max.get() * 1_000)))
            .await;
        true
    }
}

pub struct SimTransport {
    pub members: SimCluster,
    pub from: usize,
    pub incarnation: u64,
}

impl fmt::Debug for SimTransport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Way from {}", self.from)
    }
}

impl Transport for SimTransport {
    fn call(
        &self,
        to: u64,
        _: &str,
        _: PeerChannel,
        request: Bytes,
        timeout: Duration,
    ) -> ResponseFuture {
        let (members, from, incarnation) = (self.members.clone(), self.from, self.incarnation);
        Box::pin(async move {
            let called =
                with_timeout(timeout, simulate_call(members, (from, incarnation), to, request))
                    .await;
            called.unwrap_or_else(|| Err(CallError::NoResponse("silence".to_owned())))
        })
    }
}

async fn simulate_call(
    members: SimCluster,
    (from, incarnation): (usize, u64),
    node: u64,
    request: Bytes,
) -> Result<Bytes, CallError> {
    let (to, caller) = (SimCluster::index_of_node(node), members.node_id(from));
    if members.incarnation(from) != Some(incarnation) {
        return Err(CallError::NotSent("this run is over".to_owned()));
    }
    let network = members.network();
    if !network.deliver(from, to).await {
        if simulated::random().random_bool(0.5) {
            network.late.set(network.late.get() + 1);
            let members = members.clone();
            spawn(async move {
                let late_ms = simulated::random().random_range(0..LATE_MS_MAX);
                sleep(Duration::from_millis(late_ms)).await;
                if let Some((group, _)) = members.group_by_id(node) {
                    group.handle(caller, &format!("member-{from}"), request).await;
                }
            });
        }
        return simulate_timeout().await;
    }
    let Some((group, incarnation)) = members.group_by_id(node) else {
        return Err(CallError::NotSent("refused".to_owned()));
    };
    // The handler keeps running if the caller stops waiting.
    let response =
        spawn(async move { group.handle(caller, &format!("member-{from}"), request).await }).await;
    let response = response.map_err(|error| CallError::NoResponse(error.to_string()))?;
    if members.incarnation(to) != Some(incarnation) || !network.deliver(to, from).await {
        return simulate_timeout().await;
    }
    Ok(response)
}

async fn simulate_timeout() -> Result<Bytes, CallError> {
    sleep(IDLE_TIMEOUT).await;
    Err(CallError::NoResponse("silence".to_owned()))
}
