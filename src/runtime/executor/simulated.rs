//! A simulated clock for tests: when no task is ready, it jumps to the next timer. With seeded
//! random numbers, runs are reproducible.

use super::sleep;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::cell::RefCell;
use std::future::Future;
use std::io;
use std::time::{Duration, Instant};

/// The simulated duration of one round of tasks. Without it, code polling the clock would spin.
const ROUND_DURATION: Duration = Duration::from_micros(1);

const DISK_MS_MAX: u64 = 4;

struct Simulation {
    now: Instant,
    random: StdRng,
}

thread_local! {
    static CURRENT: RefCell<Option<Simulation>> = const { RefCell::new(None) };
}

struct SimulationGuard;

impl Drop for SimulationGuard {
    fn drop(&mut self) {
        CURRENT.take();
    }
}

/// Runs a future as [`run`](super::run) does, in simulated time.
pub fn run<T>(seed: u64, work: impl Future<Output = T>) -> io::Result<T> {
    let random = StdRng::seed_from_u64(seed);
    CURRENT.replace(Some(Simulation { now: super::now(), random }));
    let _guard = SimulationGuard;
    super::run(work)
}

/// The simulated time; `None` on a thread without a simulation.
pub fn now() -> Option<Instant> {
    // `try_with` fails during thread teardown.
    CURRENT.try_with(|it| it.borrow().as_ref().map(|it| it.now)).ok().flatten()
}

pub fn is_simulation_running() -> bool {
    now().is_some()
}

pub fn advance_round() {
    advance_clock(ROUND_DURATION);
}

pub fn advance_clock(time: Duration) {
    CURRENT.with_borrow_mut(|it| it.iter_mut().for_each(|it| it.now += time));
}

/// Returns a new random number generator, derived from the seed if a simulation is running.
pub fn random() -> StdRng {
    CURRENT.with_borrow_mut(|it| match it {
        Some(it) => StdRng::seed_from_u64(it.random.random()),
        None => StdRng::from_rng(&mut rand::rng()),
    })
}

pub async fn simulate_disk_latency() {
    sleep(Duration::from_micros(random().random_range(0..=DISK_MS_MAX * 1_000))).await;
}
