//! The owner core's CPU time and memory for health-checked instances, excluding the probes' I/O.
//!
//! `cargo run --profile dist -p nacre-bench --bin checks`. Measures the CPU time of this thread,
//! which is less sensitive to a busy machine. Sockets are not included.

use ahash::RandomState;
use nacre_bench::alloc::{CountingAllocator, live_bytes};
use nacre_shards::health::check::{ProbeOutcome, ProbeRequest};
use nacre_shards::health::policy::Policy;
use nacre_shards::health::probe::Probe;
use nacre_shards::key::ServiceKey;
use nacre_shards::naming::switches::Switches;
use nacre_shards::owner::checker::{CheckContext, CheckedInstance, Scheduler};
use nacre_shards::wheel::{Timer, Wheel};

#[global_allocator]
static ALLOCATOR: CountingAllocator = CountingAllocator;

const INSTANCES: usize = 100_000;
const PER_SERVICE: usize = 10;
/// The interval at which the reactor advances the timer wheel: about the width of one bucket.
const STEP_MS: u64 = 16;
/// After the warm-up, every instance is checked once per second, the fastest check interval.
const WARM_UP_MS: u64 = 20_000;
const MEASURED_MS: u64 = 10_000;

fn cpu_ns() -> u64 {
    let stat = std::fs::read_to_string("/proc/thread-self/schedstat").expect("Linux");
    let ran = stat.split(' ').next().expect("three numbers");
    ran.parse().expect("a number")
}

struct CheckFixture {
    checks: Scheduler,
    wheel: Wheel,
    switches: Switches,
    policy: Policy,
    started: Vec<ProbeRequest>,
    completed: usize,
    updates: usize,
}

impl CheckFixture {
    fn with_context<T>(
        &mut self,
        now_ms: u64,
        action: impl FnOnce(&mut Scheduler, &mut CheckContext<'_>) -> T,
    ) -> T {
        let mut context = CheckContext {
            now_ms,
            stalled_ms: 0,
            switches: &self.switches,
            policy: &self.policy,
            wheel: &mut self.wheel,
            members: None,
            is_paused: false,
        };
        action(&mut self.checks, &mut context)
    }

    /// Starts the due checks and completes them immediately; 1 % of the instances are down.
    fn run_due_checks(&mut self, now_ms: u64) {
        while let Some((timer, tick)) = self.wheel.pop_due(now_ms) {
            let Timer::Check(at) = timer else { unreachable!("nothing else is in the wheel") };
            self.with_context(now_ms, |checks, context| checks.on_timer(at, tick, context));
        }
        let mut started = std::mem::take(&mut self.started);
        while self.checks.can_start_probe() {
            self.with_context(now_ms, |checks, context| checks.start_probes(context, &mut started));
            self.completed += started.len();
            for check in started.drain(..) {
                let down = check.to.port().is_multiple_of(100);
                let outcome = if down { ProbeOutcome::Refused } else { ProbeOutcome::Passed };
                self.with_context(now_ms, |checks, context| {
                    checks.on_probe_done(check.id, outcome, context)
                });
            }
        }
        self.started = started;
        self.updates += self.checks.take_updates(usize::MAX).len();
    }
}

fn main() {
    let hasher = RandomState::with_seeds(1, 2, 3, 4);
    let mut core = CheckFixture {
        checks: Scheduler::new(hasher, 7),
        wheel: Wheel::default(),
        switches: Switches::default(),
        policy: Policy::default(),
        started: Vec::new(),
        completed: 0,
        updates: 0,
    };
    let named = |at| {
        ServiceKey::new("public", "DEFAULT_GROUP", &format!("service-{at:06}"))
            .expect("a valid name")
    };
    let services: Vec<ServiceKey> = (0..INSTANCES / PER_SERVICE).map(named).collect();
    let before = live_bytes();
    for at in 0..INSTANCES {
        let ip = format!("10.{}.{}.{}", at >> 16, (at >> 8) & 255, at & 255);
        let port = 1_000 + (at % 1_000) as i32;
        let (service, probe) = (&services[at / PER_SERVICE], Some(Probe::Connect));
        let (ip, check_port, healthy) = (&*ip, port, true);
        let subject =
            CheckedInstance { service, ip, port, check_port, probe, healthy, revision: 1 };
        assert!(core.with_context(0, |checks, context| checks.upsert(&subject, context)));
    }
    println!("{} bytes an instance", (live_bytes() - before) / INSTANCES);
    let mut now_ms = 0;
    while now_ms < WARM_UP_MS {
        now_ms += STEP_MS;
        core.run_due_checks(now_ms);
    }
    (core.completed, core.updates) = (0, 0);
    let started_ns = cpu_ns();
    while now_ms < WARM_UP_MS + MEASURED_MS {
        now_ms += STEP_MS;
        core.run_due_checks(now_ms);
    }
    let spent_ns = cpu_ns() - started_ns;
    let sweeps = core.completed as f64 / INSTANCES as f64;
    assert!(sweeps > 8.0, "each instance is checked about once a second: {sweeps}");
    assert!(core.updates > 0, "failed instances are reported as unhealthy");
    println!("{sweeps:.1} sweeps in {} s", MEASURED_MS / 1_000);
    println!("a check: {} ns, budget 2,000", spent_ns / core.completed as u64);
}
