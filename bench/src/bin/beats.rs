//! The owner core's cost for instances with heartbeats: per heartbeat, per sweep, and in memory.
//!
//! `cargo run --profile dist -p nacre-bench --bin beats`. Measures the CPU time of this thread,
//! which is less sensitive to a busy machine. HTTP and messages between cores are not included.

use nacre_bench::alloc::{CountingAllocator, live_bytes};
use nacre_proto::naming::Instance;
use nacre_shards::key::{Core, CoreMap, Home, ServiceKey};
use nacre_shards::message::CoreRequest;
use nacre_shards::message::call::{Call, RawName};
use nacre_shards::message::checked_call::{CheckedCall, InstanceAddr};
use nacre_shards::message::waiter::Waiter;
use nacre_shards::naming::host::IdGenerator;
use nacre_shards::naming::rules::NamingSettings;
use nacre_shards::owner::OwnerState;
use nacre_shards::time::Now;
use nacre_shards::validate::call::{CallContext, validate_call};

#[global_allocator]
static ALLOCATOR: CountingAllocator = CountingAllocator;

const INSTANCES: usize = 1_000_000;
const INSTANCES_PER_SERVICE: usize = 10;
const PERIOD_MS: u64 = 5_000;
const STEP_MS: u64 = 16;

fn cpu_ns() -> u64 {
    let stat = std::fs::read_to_string("/proc/thread-self/schedstat").expect("Linux");
    let ran = stat.split(' ').next().expect("three numbers");
    ran.parse().expect("a number")
}

fn service_name(at: usize) -> String {
    format!("service-{:06}", at / INSTANCES_PER_SERVICE)
}

fn instance_ip(at: usize) -> String {
    format!("10.{}.{}.{}", at >> 16, (at >> 8) & 255, at & 255)
}

fn now(tick_ms: u64) -> Now {
    Now { tick_ms, unix_ms: 1_795_264_929_711 + tick_ms }
}

fn execute_call(state: &mut OwnerState, at_ms: u64, call: CheckedCall) {
    let waiter = Waiter::for_ticket(Home(Core(0)), 1);
    state.handle(now(at_ms), Core(0), CoreRequest::ApiCall { waiter, call: Box::new(call) });
}

fn register_instance(
    state: &mut OwnerState,
    rules: &NamingSettings,
    ids: &mut IdGenerator,
    at: usize,
    at_ms: u64,
) {
    let name = RawName { service: service_name(at), ..RawName::default() };
    let instance = Instance { ip: Some(instance_ip(at).into()), port: 80, ..Instance::default() };
    let mut context = CallContext { rules, now: now(at_ms), ids };
    let call = validate_call(Call::Register { name, instance }, &mut context).expect("legal");
    execute_call(state, at_ms, call);
}

fn heartbeat_call(at: usize) -> CheckedCall {
    let address = InstanceAddr { ip: instance_ip(at).into(), port: 80, cluster: "DEFAULT".into() };
    let service =
        ServiceKey::new("public", "DEFAULT_GROUP", &service_name(at)).expect("a valid name");
    CheckedCall::Heartbeat { service, address, register: None }
}

fn main() {
    let rules = NamingSettings::default();
    let mut ids = IdGenerator::new(Core(0));
    let mut state = OwnerState::new(Core(0), CoreMap { cores: 1 }, 7, rules.clone());
    let before = live_bytes();
    for at in 0..INSTANCES {
        let at_ms = at as u64 * PERIOD_MS / INSTANCES as u64;
        register_instance(&mut state, &rules, &mut ids, at, at_ms);
    }
    println!("{} bytes an instance", (live_bytes() - before) / INSTANCES);
    // Four rounds of heartbeats, each spread over the period. Sweeps are timed separately.
    let (mut heartbeat_ns, mut sweep_ns, mut beats) = (0, 0, 0);
    let calls: Vec<CheckedCall> = (0..INSTANCES).map(heartbeat_call).collect();
    let mut next = 0;
    for at_ms in (PERIOD_MS..5 * PERIOD_MS).step_by(STEP_MS as usize) {
        let due = ((at_ms - PERIOD_MS) as usize) * INSTANCES / PERIOD_MS as usize;
        let batch: Vec<CheckedCall> = (next..due).map(|at| calls[at % INSTANCES].clone()).collect();
        next = due;
        beats += batch.len();
        let started = cpu_ns();
        batch.into_iter().for_each(|call| execute_call(&mut state, at_ms, call));
        let sweep_started = cpu_ns();
        state.handle_timers(now(at_ms));
        heartbeat_ns += sweep_started - started;
        sweep_ns += cpu_ns() - sweep_started;
    }
    let counts = state.service_counts();
    assert_eq!((counts.heartbeats, counts.timed_out), (INSTANCES, 0), "no instance has timed out");
    println!("a beat: {} ns, budget 1,000", heartbeat_ns / beats as u64);
    let per_sweep = sweep_ns * 15_000 / (4 * PERIOD_MS) / INSTANCES as u64;
    println!("a sweep (15 s): {per_sweep} ns an instance, budget 300");
}
