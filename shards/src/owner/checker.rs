//! Health checks of persistent instances (`naming.md` 10), run on the service's owner core.
//!
//! A timer marks an instance as due, and it then waits in a queue for a free probe slot. The caller
//! runs the probe and returns a [`ProbeOutcome`]. A resulting [`HealthUpdate`] is
//! proposed to Raft, and takes effect here through [`Scheduler::upsert`] once it is applied. If a
//! proposal is lost, the next result leads to another one. Unhealthy instances are never removed.
//!
//! Ephemeral instances are checked too if they opt in (`health/opt_in_checks.rs`). Their results
//! apply immediately ([`EphemeralCheckResult`]), with different thresholds.
//!
//! Times exclude process stalls, and a probe that timed out while the node was late is ignored.

use crate::containers::index::RecordIndex;
use crate::containers::intern::Interner;
use crate::containers::slab::Slab;
use crate::distro::LiveNodes;
use crate::health::check::{
    CheckCounters, NamedTarget, ProbeId, ProbeOutcome, ProbeRequest, ProbeTarget, SkipReason,
};
use crate::health::policy::Policy;
use crate::health::probe::Probe;
use crate::key::ServiceKey;
use crate::limits::{
    CHECKED_PER_CORE_MAX, CHECKS_BY_NAME_MAX, CHECKS_IN_FLIGHT_MAX, CHECKS_PER_HOST_MAX,
    CHECKS_STARTED_MAX, INSPECTION_VISITS_MAX, OPT_IN_CHECKS_IN_FLIGHT_MAX,
};
use crate::message::inspection::clients::Address;
use crate::message::inspection::diagnosis::{FailedCheck, ForbiddenInstance};
use crate::naming::host::CheckStatus;
use crate::naming::switches::{CheckInterval, Switches};
use crate::wheel::{NO_TICK, Tick, Timer, Wheel};
use ahash::RandomState;
use std::collections::{HashMap, VecDeque};
use std::net::{IpAddr, SocketAddr};

/// Minimum delay of the first check, as in Nacos.
const FIRST_CHECK_MS: u32 = 2_000;

/// Delay of a probe whose host has [`CHECKS_PER_HOST_MAX`] running. Jitter adds up to as much.
const POSTPONE_DELAY_MS: u64 = 128;

/// The [`CheckedInstance::revision`] of ephemeral instances.
pub const EPHEMERAL_REVISION: u64 = u64::MAX;

/// Interval between checks of an ephemeral instance, with 10 % jitter.
const EPHEMERAL_INTERVAL_MS: u32 = 20_000;

/// Delay after the first failure of a TCP or HTTP check. An application may have been warming up.
const FIRST_RETRY_MS: u64 = 2_000;

/// Consecutive failures after which an ephemeral instance is hidden.
const HIDE_AFTER_FAILURES: u16 = 3;

/// The properties of an instance that its checks depend on. Its address is unique in its service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CheckedInstance<'a> {
    pub service: &'a ServiceKey,
    /// The registered address or host name.
    pub ip: &'a str,
    pub port: i32,
    pub check_port: i32,
    /// The kind of probe; `None` if the health checker of the instance's cluster is unusable.
    pub probe: Option<Probe>,
    /// The health status in the replicated state.
    pub healthy: bool,
    /// The registration's revision, sent with proposals; [`EPHEMERAL_REVISION`] if ephemeral.
    pub revision: u64,
}

pub struct CheckContext<'a> {
    /// Milliseconds for which the process has been running.
    pub now_ms: u64,
    /// Total time for which the node has been late, including its stalls.
    pub late_ms: u64,
    pub switches: &'a Switches,
    pub policy: &'a Policy,
    pub wheel: &'a mut Wheel,
    /// The nodes that share the checks; `None` on a standalone node.
    pub members: Option<&'a LiveNodes>,
    /// No member serves the naming module, so no probe starts.
    pub is_paused: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ProbeState {
    Idle,
    /// Due, and waiting for a free probe slot.
    Due,
    RunningProbe,
    Unchecked(SkipReason),
}

#[derive(Debug)]
struct Record {
    service: ServiceKey,
    ip: Box<str>,
    due_ms: u64,
    revision: u64,
    /// Time until the next check, adapted as in Nacos (its "normalized round trip").
    interval_ms: u32,
    generation: u32,
    tick: Tick,
    port: i32,
    /// Index into [`Scheduler::probes`].
    probe: u32,
    check_port: u16,
    /// Number of consecutive probe results that disagree with `healthy`.
    streak: u16,
    /// Process uptime in seconds when the instance became unhealthy; 0 if it was added unhealthy.
    unhealthy_s: u32,
    state: ProbeState,
    last: Option<ProbeOutcome>,
    healthy: bool,
    is_update_queued: bool,
}

// Keep records small: a core may hold 100,000. Each address takes about 16 more bytes.
const _: () = assert!(size_of::<Record>() <= 96);

/// The health check state of one instance, for operators. Times exclude process stalls.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CheckState {
    pub unchecked: Option<SkipReason>,
    /// The last result, and when that check began.
    pub last: Option<(ProbeOutcome, u64)>,
    /// When the instance became unhealthy; `None` if healthy, or if that was before startup.
    pub unhealthy_ms: Option<u64>,
}

#[derive(Debug)]
struct RunningProbe {
    record: u32,
    record_generation: u32,
    generation: u32,
    is_opt_in: bool,
    /// `None` for a host name.
    host: Option<IpAddr>,
    started_ms: u64,
    late_ms: u64,
}

impl Record {
    fn key(&self) -> (&ServiceKey, &str, i32) {
        (&self.service, &self.ip, self.port)
    }

    fn is_ephemeral(&self) -> bool {
        self.revision == EPHEMERAL_REVISION
    }

    /// Why the instance is not probed. For a host name, that depends on its latest lookup.
    fn skip_reason(&self) -> Option<SkipReason> {
        match self.state {
            ProbeState::Unchecked(reason) => Some(reason),
            _ => (self.last == Some(ProbeOutcome::Forbidden)).then_some(SkipReason::Forbidden),
        }
    }

    fn target(&self, policy: &Policy) -> ProbeTarget {
        let port = self.check_port;
        match self.ip.parse() {
            Ok(ip) => ProbeTarget::Address(SocketAddr::new(ip, port)),
            Err(_) => {
                let named = NamedTarget { host: self.ip.clone(), port, policy: policy.clone() };
                ProbeTarget::Name(Box::new(named))
            }
        }
    }
}

#[derive(Debug, PartialEq, Eq)]
pub struct EphemeralCheckResult {
    pub service: ServiceKey,
    pub ip: Box<str>,
    pub port: i32,
    pub status: CheckStatus,
}

#[derive(Debug)]
pub struct Scheduler {
    records: Slab<Record>,
    index: RecordIndex,
    /// Interned probes; most instances share the same one.
    probes: Interner<Option<Probe>>,
    /// The queue of records due for a probe, as (index, generation). Some may have been removed.
    queue: VecDeque<(u32, u32)>,
    in_flight: Slab<RunningProbe>,
    opt_in_in_flight: usize,
    ephemeral_count: usize,
    /// Number of probes in flight by [`RunningProbe::host`].
    hosts: HashMap<Option<IpAddr>, usize, RandomState>,
    /// The records with a health change to propose, as (index, generation).
    updates: VecDeque<(u32, u32)>,
    generation: u32,
    rng: u64,
    stopped: bool,
    counters: CheckCounters,
}

impl Scheduler {
    /// Creates a scheduler. `seed` fixes the random delays, so that simulations are reproducible.
    pub fn new(hasher: RandomState, seed: u64) -> Self {
        Self {
            records: Slab::default(),
            index: RecordIndex::new(hasher.clone()),
            queue: VecDeque::new(),
            in_flight: Slab::default(),
            opt_in_in_flight: 0,
            ephemeral_count: 0,
            hosts: HashMap::with_hasher(hasher.clone()),
            probes: Interner::new(hasher),
            updates: VecDeque::new(),
            generation: 0,
            rng: seed,
            stopped: false,
            counters: CheckCounters::default(),
        }
    }

    pub fn counters(&self) -> CheckCounters {
        let unchecked: usize = self.counters.unchecked.iter().sum();
        CheckCounters {
            checked: self.records.len() - unchecked,
            in_flight: self.in_flight.len(),
            waiting: self.queue.len(),
            ..self.counters
        }
    }

    pub fn checks_ephemeral_instances(&self) -> bool {
        self.ephemeral_count > 0
    }

    fn find_record(&self, key: (&ServiceKey, &str, i32)) -> Option<u32> {
        self.index.find(&key, |at| self.records[at].key() == key)
    }

    /// Adds or updates an instance: its kind of probe, health and revision. Returns false if the
    /// limit [`CHECKED_PER_CORE_MAX`] is reached; the instance then keeps its health.
    pub fn upsert(
        &mut self,
        instance: &CheckedInstance<'_>,
        context: &mut CheckContext<'_>,
    ) -> bool {
        let CheckedInstance { service, ip, port, .. } = *instance;
        if let Some(at) = self.find_record((service, ip, port)) {
            self.update(at, instance, context);
            return true;
        }
        if self.records.len() >= CHECKED_PER_CORE_MAX {
            return false;
        }
        self.generation = self.generation.wrapping_add(1);
        let interval_ms = self.random_first_interval(context.switches);
        let (probe, check_port) = self.intern_probe(instance);
        let at = self.records.insert(Record {
            service: service.clone(),
            ip: ip.into(),
            due_ms: 0,
            revision: instance.revision,
            interval_ms,
            generation: self.generation,
            tick: NO_TICK,
            port,
            probe,
            check_port,
            streak: 0,
            unhealthy_s: 0,
            state: ProbeState::Idle,
            last: None,
            healthy: instance.healthy,
            is_update_queued: false,
        });
        self.index.insert(&(service, ip, port), at);
        self.ephemeral_count += usize::from(instance.revision == EPHEMERAL_REVISION);
        self.update_skip_reason(at, context.policy);
        self.arm_timer(at, context.now_ms + u64::from(interval_ms), context.wheel);
        true
    }

    /// Interns an instance's probe. Returns its index, to be released later, and the check port.
    fn intern_probe(&mut self, instance: &CheckedInstance<'_>) -> (u32, u16) {
        let port = u16::try_from(instance.check_port).ok();
        let probe = instance.probe.clone().filter(|_| port.is_some());
        (self.probes.intern(probe), port.unwrap_or(0))
    }

    /// A random first delay of 2 to 7 s, skewed low, to spread out checks as Nacos does.
    fn random_first_interval(&mut self, switches: &Switches) -> u32 {
        let bound = self.random_below(switches.tcp.max_ms);
        FIRST_CHECK_MS + self.random_below(bound)
    }

    /// Returns a pseudo-random number below `bound`, or 0 if `bound` is 0.
    fn random_below(&mut self, bound: u32) -> u32 {
        let high = crate::key::splitmix64(self.rng) >> 32;
        self.rng = self.rng.wrapping_add(0x9e37_79b9_7f4a_7c15);
        ((high * u64::from(bound)) >> 32) as u32
    }

    fn update(&mut self, at: u32, instance: &CheckedInstance<'_>, context: &mut CheckContext<'_>) {
        let (probe, check_port) = self.intern_probe(instance);
        let record = &mut self.records[at];
        self.ephemeral_count -= usize::from(record.is_ephemeral());
        record.revision = instance.revision;
        self.ephemeral_count += usize::from(record.is_ephemeral());
        if record.is_ephemeral() {
            // A new registration resets the failure count.
            record.streak = 0;
        }
        if record.healthy != instance.healthy {
            record.healthy = instance.healthy;
            record.unhealthy_s = u32::try_from(context.now_ms / 1_000).unwrap_or(u32::MAX).max(1);
            record.streak = 0;
            record.is_update_queued = false;
        }
        let old = std::mem::replace(&mut record.probe, probe);
        let old_port = std::mem::replace(&mut record.check_port, check_port);
        self.probes.release_reference(old);
        if (old, old_port) == (probe, check_port) {
            return;
        }
        record.streak = 0;
        record.is_update_queued = false;
        let was_unchecked = matches!(record.state, ProbeState::Unchecked(_));
        self.update_skip_reason(at, context.policy);
        if was_unchecked && self.records[at].state == ProbeState::Idle {
            let interval_ms = self.random_first_interval(context.switches);
            self.records[at].interval_ms = interval_ms;
            self.arm_timer(at, context.now_ms + u64::from(interval_ms), context.wheel);
        }
    }

    /// Whether [`Self::upsert`] would lead to probes of a further ephemeral instance at this host.
    pub fn can_check_ephemeral(&self, ip: &str, policy: &Policy) -> bool {
        self.records.len() < CHECKED_PER_CORE_MAX && ip.parse().is_ok_and(|ip| policy.allows(ip))
    }

    /// Continues the count of failures of an ephemeral instance that already has this status. Its
    /// next check is soon, because a repaired application may have registered it.
    pub fn resume_failures(
        &mut self,
        instance: &CheckedInstance<'_>,
        status: CheckStatus,
        context: &mut CheckContext<'_>,
    ) {
        let streak = match status {
            CheckStatus::Healthy => return,
            CheckStatus::Unhealthy => 1,
            CheckStatus::Hidden => HIDE_AFTER_FAILURES,
        };
        let Some(at) = self.find_record((instance.service, instance.ip, instance.port)) else {
            return;
        };

        self.records[at].streak = streak;
        let due_ms = self.records[at].due_ms.min(context.now_ms + FIRST_RETRY_MS);
        self.arm_timer(at, due_ms, context.wheel);
    }

    fn update_skip_reason(&mut self, at: u32, policy: &Policy) {
        let record = &mut self.records[at];
        let reason = match (self.probes.get(record.probe), record.ip.parse::<IpAddr>()) {
            (None, _) => Some(SkipReason::InvalidChecker),
            (_, Err(_)) if record.is_ephemeral() => Some(SkipReason::HostName),
            (_, Ok(ip)) if !policy.allows(ip) => Some(SkipReason::Forbidden),
            _ => None,
        };
        if let ProbeState::Unchecked(before) = record.state {
            self.counters.unchecked[before as usize] -= 1;
            record.state = ProbeState::Idle;
        }
        if let Some(reason) = reason {
            self.counters.unchecked[reason as usize] += 1;
            record.state = ProbeState::Unchecked(reason);
            record.tick = NO_TICK;
            record.is_update_queued = false;
        }
    }

    /// The check state of an instance; `None` if it is not checked here.
    pub fn check_state(&self, service: &ServiceKey, ip: &str, port: i32) -> Option<CheckState> {
        let record = &self.records[self.find_record((service, ip, port))?];
        let unhealthy_ms = u64::from(record.unhealthy_s) * 1_000;
        Some(CheckState {
            unchecked: record.skip_reason(),
            // The last check began one interval before the next is due.
            last: record.last.map(|outcome| {
                (outcome, record.due_ms.saturating_sub(u64::from(record.interval_ms)))
            }),
            unhealthy_ms: (!record.healthy && unhealthy_ms > 0).then_some(unhealthy_ms),
        })
    }

    /// Lists the instances whose address may not be probed, among a page of the records that starts
    /// at `from`. Also returns the start of the next page.
    pub fn list_forbidden(&self, from: u32) -> (Vec<ForbiddenInstance>, Option<u32>) {
        let end = self.records.index_bound();
        let last = from.saturating_add(INSPECTION_VISITS_MAX as u32).min(end);

        let records = (from..last).filter_map(|at| self.records.get(at));
        let rows = records.filter(|it| it.skip_reason() == Some(SkipReason::Forbidden)).map(|it| {
            ForbiddenInstance { service: it.service.clone(), host: it.ip.clone(), port: it.port }
        });
        (rows.collect(), (last < end).then_some(last))
    }

    /// Like [`Self::list_forbidden`], for the ephemeral instances whose latest check has failed.
    pub fn list_failed(&self, from: u32) -> (Vec<FailedCheck>, Option<u32>) {
        let end = self.records.index_bound();
        let last = from.saturating_add(INSPECTION_VISITS_MAX as u32).min(end);

        let records = (from..last).filter_map(|at| self.records.get(at));
        let rows = records.filter(|it| it.is_ephemeral() && it.streak > 0).filter_map(|it| {
            Some(FailedCheck {
                service: it.service.clone(),
                instance: Address { ip: it.ip.clone(), port: it.port },
                conn: None,
                check_port: it.check_port,
                probe: self.probes.get(it.probe).clone()?,
                outcome: it.last?,
            })
        });
        (rows.collect(), (last < end).then_some(last))
    }

    /// Stops checking an instance. The result of a probe in flight is ignored.
    pub fn remove_instance(&mut self, service: &ServiceKey, ip: &str, port: i32) {
        let Some(at) = self.find_record((service, ip, port)) else { return };
        let Some(record) = self.records.remove(at) else { return };
        self.probes.release_reference(record.probe);
        self.ephemeral_count -= usize::from(record.is_ephemeral());
        if let ProbeState::Unchecked(reason) = record.state {
            self.counters.unchecked[reason as usize] -= 1;
        }
        self.index.remove(&record.key(), at);
    }

    fn arm_timer(&mut self, at: u32, due_ms: u64, wheel: &mut Wheel) {
        let record = &mut self.records[at];
        record.due_ms = due_ms;
        if record.state == ProbeState::Idle && !wheel.entry_fires_by(record.tick, due_ms) {
            record.tick = wheel.insert(due_ms, Timer::Check(at));
        }
    }

    pub fn on_timer(&mut self, at: u32, tick: Tick, context: &mut CheckContext<'_>) {
        let Some(record) = self.records.get_mut(at).filter(|record| record.tick == tick) else {
            return;
        };
        record.tick = NO_TICK;
        if record.state != ProbeState::Idle {
            return;
        }
        if record.due_ms > context.now_ms {
            let due_ms = record.due_ms;
            return self.arm_timer(at, due_ms, context.wheel);
        }
        // Keep the timer running even if another node checks the instance: that node may leave.
        let shared = context.members.filter(|_| !record.is_ephemeral());
        let is_remote = shared.and_then(|all| all.remote_owner(&record.ip, record.port)).is_some();
        if is_remote || context.is_paused || !context.switches.health_check_enabled || self.stopped
        {
            // The name is no longer resolved here, so that finding would never be updated.
            record.last.take_if(|last| *last == ProbeOutcome::Forbidden);
            let due_ms = context.now_ms + u64::from(record.interval_ms);
            return self.arm_timer(at, due_ms, context.wheel);
        }
        record.state = ProbeState::Due;
        self.queue.push_back((at, record.generation));
    }

    pub fn can_start_probe(&self) -> bool {
        !self.queue.is_empty() && self.in_flight.len() < CHECKS_IN_FLIGHT_MAX
    }

    /// Starts probes for queued instances: at most [`CHECKS_STARTED_MAX`] a call, with at most
    /// [`CHECKS_IN_FLIGHT_MAX`] in flight.
    pub fn start_probes(&mut self, context: &mut CheckContext<'_>, out: &mut Vec<ProbeRequest>) {
        for _ in 0..CHECKS_STARTED_MAX {
            if self.in_flight.len() >= CHECKS_IN_FLIGHT_MAX {
                return;
            }
            let Some((at, generation)) = self.queue.pop_front() else { return };
            let is_current = |record: &&Record| {
                record.generation == generation && record.state == ProbeState::Due
            };
            let Some(record) = self.records.get(at).filter(is_current) else { continue };
            let to = record.target(context.policy);
            let (host, probes_max) = match &to {
                ProbeTarget::Address(address) => (Some(address.ip()), CHECKS_PER_HOST_MAX),
                ProbeTarget::Name(_) => (None, CHECKS_BY_NAME_MAX),
            };
            let Some(probe) = self.probes.get(record.probe).clone() else { continue };
            let is_opt_in = record.is_ephemeral() || matches!(probe, Probe::Grpc(_));
            if is_opt_in && self.opt_in_in_flight >= OPT_IN_CHECKS_IN_FLIGHT_MAX {
                self.postpone_probe(at, context);
                continue;
            }
            let probes = self.hosts.entry(host).or_insert(0);
            if *probes >= probes_max {
                self.postpone_probe(at, context);
                continue;
            }
            *probes += 1;
            self.opt_in_in_flight += usize::from(is_opt_in);
            match &probe {
                Probe::Connect => self.counters.tcp_probes += 1,
                Probe::Get(_) => self.counters.http_probes += 1,
                Probe::Grpc(_) => self.counters.grpc_probes += 1,
                Probe::Query(_) => self.counters.mysql_probes += 1,
            }
            self.records[at].state = ProbeState::RunningProbe;
            self.generation = self.generation.wrapping_add(1);
            let id = ProbeId {
                slot: self.in_flight.insert(RunningProbe {
                    record: at,
                    record_generation: generation,
                    generation: self.generation,
                    is_opt_in,
                    host,
                    started_ms: context.now_ms,
                    late_ms: context.late_ms,
                }),
                generation: self.generation,
            };
            out.push(ProbeRequest { id, to, probe, is_opt_in });
        }
    }

    fn postpone_probe(&mut self, at: u32, context: &mut CheckContext<'_>) {
        self.counters.postponed += 1;
        let jitter_ms = u64::from(self.random_below(POSTPONE_DELAY_MS as u32));
        self.records[at].state = ProbeState::Idle;
        self.arm_timer(at, context.now_ms + POSTPONE_DELAY_MS + jitter_ms, context.wheel);
    }

    /// Handles the result of a probe. Returns the new status of an ephemeral instance.
    pub fn on_probe_done(
        &mut self,
        id: ProbeId,
        outcome: ProbeOutcome,
        context: &mut CheckContext<'_>,
    ) -> Option<EphemeralCheckResult> {
        let is_current = |probe: &&RunningProbe| probe.generation == id.generation;
        self.in_flight.get(id.slot).filter(is_current)?;
        let probe = self.in_flight.remove(id.slot)?;
        self.opt_in_in_flight -= usize::from(probe.is_opt_in);
        if let Some(probes) = self.hosts.get_mut(&probe.host) {
            *probes -= 1;
            if *probes == 0 {
                self.hosts.remove(&probe.host);
            }
        }
        let was_late = context.late_ms != probe.late_ms;
        let outcome = match outcome {
            ProbeOutcome::TimedOut | ProbeOutcome::Failed if was_late => ProbeOutcome::NotSent,
            outcome => outcome,
        };
        match outcome {
            ProbeOutcome::Passed => self.counters.passed += 1,
            _ if outcome.is_inconclusive() => self.counters.unsent += 1,
            _ => self.counters.failed += 1,
        }
        let at = probe.record;
        let is_same_record = |record: &&mut Record| record.generation == probe.record_generation;
        let record = self.records.get_mut(at).filter(is_same_record)?;
        if record.state != ProbeState::RunningProbe {
            return None;
        }
        record.state = ProbeState::Idle;
        if record.is_ephemeral() {
            let is_grpc = matches!(self.probes.get(record.probe), Some(Probe::Grpc(_)));
            let has_failed = outcome != ProbeOutcome::Passed && !outcome.is_inconclusive();
            let retry_ms = (has_failed && record.streak == 0 && !is_grpc)
                .then_some(context.now_ms + FIRST_RETRY_MS);

            let spread = EPHEMERAL_INTERVAL_MS / 5;
            let interval_ms = EPHEMERAL_INTERVAL_MS - spread / 2 + self.random_below(spread);
            let due_ms = retry_ms.unwrap_or(probe.started_ms + u64::from(interval_ms));
            self.arm_timer(at, due_ms, context.wheel);
            return self.evaluate_ephemeral_probe(at, outcome, context.switches);
        }
        let interval = match self.probes.get(record.probe) {
            Some(Probe::Get(_)) => context.switches.http,
            Some(Probe::Query(_)) => context.switches.mysql,
            _ => context.switches.tcp,
        };
        let elapsed_ms = context.now_ms.saturating_sub(probe.started_ms);
        record.interval_ms = adapt_interval(interval, record.interval_ms, outcome, elapsed_ms);
        let due_ms = (probe.started_ms + u64::from(record.interval_ms)).max(context.now_ms + 1);
        self.arm_timer(at, due_ms, context.wheel);
        self.evaluate_persistent_probe(at, outcome, context.switches);
        None
    }

    /// Applies a probe outcome to an ephemeral instance: unhealthy after one failure and hidden
    /// after three, until a check passes. An instance without a gRPC health service stays healthy.
    fn evaluate_ephemeral_probe(
        &mut self,
        at: u32,
        outcome: ProbeOutcome,
        switches: &Switches,
    ) -> Option<EphemeralCheckResult> {
        if outcome == ProbeOutcome::NotSent || !switches.health_check_enabled || self.stopped {
            return None;
        }
        let record = &mut self.records[at];
        record.last = Some(outcome);
        let status = if matches!(outcome, ProbeOutcome::Passed | ProbeOutcome::Unimplemented) {
            if std::mem::take(&mut record.streak) == 0 {
                return None;
            }
            self.counters.became_healthy += 1;
            CheckStatus::Healthy
        } else {
            record.streak = record.streak.saturating_add(1);
            self.counters.became_unhealthy += u64::from(record.streak == 1);
            if record.streak < HIDE_AFTER_FAILURES {
                CheckStatus::Unhealthy
            } else {
                CheckStatus::Hidden
            }
        };
        let Record { service, ip, port, .. } = record;
        Some(EphemeralCheckResult { service: service.clone(), ip: ip.clone(), port: *port, status })
    }

    /// Applies Nacos' thresholds: health changes after a number of consecutive results that
    /// contradict the replicated state, or after a single unambiguous one.
    fn evaluate_persistent_probe(&mut self, at: u32, outcome: ProbeOutcome, switches: &Switches) {
        if outcome == ProbeOutcome::NotSent || !switches.health_check_enabled || self.stopped {
            return;
        }
        let record = &mut self.records[at];
        record.last = Some(outcome);
        if outcome.is_inconclusive() {
            return;
        }
        let passed = outcome == ProbeOutcome::Passed;
        if passed == record.healthy {
            record.streak = 0;
            record.is_update_queued = false;
            return;
        }
        record.streak = record.streak.saturating_add(1);
        let is_conclusive = matches!(
            outcome,
            ProbeOutcome::Refused | ProbeOutcome::BadStatus | ProbeOutcome::DatabaseError
        );
        if (is_conclusive || record.streak >= switches.check_times) && !record.is_update_queued {
            record.is_update_queued = true;
            self.updates.push_back((at, record.generation));
        }
    }

    pub fn has_health_updates(&self) -> bool {
        !self.updates.is_empty()
    }

    /// Takes at most `max` health changes to propose. If a proposal fails, the instance keeps its
    /// health, and the next result leads to another proposal.
    pub fn take_updates(&mut self, max: usize) -> Vec<HealthUpdate> {
        let mut updates = Vec::with_capacity(max.min(self.updates.len()));
        while updates.len() < max
            && let Some((at, generation)) = self.updates.pop_front()
        {
            let is_current =
                |record: &&mut Record| record.generation == generation && record.is_update_queued;
            let Some(record) = self.records.get_mut(at).filter(is_current) else { continue };
            record.is_update_queued = false;
            let healthy = !record.healthy;
            match healthy {
                true => self.counters.became_healthy += 1,
                false => self.counters.became_unhealthy += 1,
            }
            updates.push(HealthUpdate {
                service: record.service.clone(),
                ip: record.ip.clone(),
                port: record.port,
                healthy,
                revision: record.revision,
            });
        }
        updates
    }

    pub fn stop_checks(&mut self) {
        self.stopped = true;
        self.queue.clear();
        self.updates.clear();
    }
}

/// Adapts the check interval to the probe's duration, as Nacos does. Failures lengthen it.
fn adapt_interval(
    bounds: CheckInterval,
    interval_ms: u32,
    outcome: ProbeOutcome,
    elapsed_ms: u64,
) -> u32 {
    let old = f64::from(interval_ms);
    let sample = match outcome {
        ProbeOutcome::NotSent | ProbeOutcome::Unimplemented => return interval_ms,
        ProbeOutcome::Passed => elapsed_ms as f64,
        ProbeOutcome::TimedOut | ProbeOutcome::Busy => old * 2.0,
        ProbeOutcome::Refused
        | ProbeOutcome::BadStatus
        | ProbeOutcome::DatabaseError
        | ProbeOutcome::ReadOnly
        | ProbeOutcome::Unresolved
        | ProbeOutcome::Forbidden
        | ProbeOutcome::Failed => f64::from(bounds.max_ms),
    };
    let next = bounds.factor * old + (1.0 - bounds.factor) * sample;
    (next as u32).clamp(bounds.min_ms, bounds.max_ms)
}

/// A probed health state that differs from the replicated one.
#[derive(Debug, Clone, PartialEq)]
pub struct HealthUpdate {
    pub service: ServiceKey,
    pub ip: Box<str>,
    pub port: i32,
    pub healthy: bool,
    /// The `CheckTarget::revision` of the registration that was checked.
    pub revision: u64,
}

#[cfg(test)]
mod tests;
