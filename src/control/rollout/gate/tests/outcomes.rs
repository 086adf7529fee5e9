//! Counts the wrong outcomes of random rollouts: over fleet size, crash interval, restart style and
//! deployments. `NACRE_CHANGE_SEEDS` sets the number of seeds.

use super::fleet::{Fleet, Reaction, Style};
use nacre_shards::config::change::ChangeState;
use nacre_shards::sim::changes::plan;
use nacre_shards::sim::random::Random;
use std::collections::BTreeMap;

const PLANS: [&[(u32, u32)]; 3] = [&[(1, 0), (0, 25), (0, 100)], &[(0, 50), (0, 100)], &[(0, 100)]];

#[derive(Debug, Clone, Copy)]
enum Operation {
    Nothing,
    Deployment { surge: bool },
    ScaleUp,
    ScaleDown,
    Restart,
    Crash,
    Election,
}

const OPERATIONS: [Operation; 8] = [
    Operation::Nothing,
    Operation::Deployment { surge: true },
    Operation::Deployment { surge: false },
    Operation::ScaleUp,
    Operation::ScaleDown,
    Operation::Restart,
    Operation::Crash,
    Operation::Election,
];

fn operate(fleet: &mut Fleet, operation: Operation, random: &mut Random) {
    let size = fleet.apps.len();
    match operation {
        Operation::Nothing => {}
        Operation::Deployment { surge } => {
            let batch = size.div_ceil(random.pick(&[4, 8]));
            fleet.deploy(batch, random.in_range(1, 40), surge, true);
        }
        Operation::ScaleUp => fleet.start(size, "orders", Reaction::Works),
        Operation::ScaleDown => fleet.stop(size / 3, true),
        Operation::Restart => fleet.restart(0, random.in_range(0, 40), true),
        Operation::Crash => fleet.restart(0, random.in_range(0, 6), false),
        Operation::Election => fleet.elect_leader(),
    }
}

/// Returns how the rollout ends, and its description. A bad change makes a part of the fleet crash
/// and come back within the bake time, each application at its own interval.
fn simulate(seed: u64, is_bad: bool, has_hook: bool) -> (ChangeState, String) {
    let random = &mut Random::new(seed);
    let size = random.pick(&[1_usize, 2, 3, 4, 6, 8, 12, 20, 60]);
    let stages = random.pick(&PLANS);
    let bake = random.pick(&[20, 45, 90]);
    let affected = if is_bad { size.div_ceil(random.pick(&[1, 2, 4])) } else { 0 };

    let mut fleet = Fleet::new(plan(stages, bake as u32));
    fleet.style = Style {
        uses_http: random.chance(30),
        changes_address: random.chance(50),
        loops_gracefully: random.chance(25),
        has_hook,
    };
    // Graceful stops with new addresses look like autoscaling, and only pause a rollout.
    fleet.style.loops_gracefully &= !fleet.style.changes_address;
    fleet.start(size - affected, "orders", Reaction::Works);
    for _ in 0..affected {
        let up = random.in_range(1, bake - 2);
        fleet.start(1, "orders", Reaction::Loops { up, down: random.in_range(0, 15) });
    }

    let operation = random.pick(&OPERATIONS);
    let delay = random.in_range(1, bake * stages.len() as u64);
    fleet.run(delay);
    operate(&mut fleet, operation, random);

    let state = fleet.finish().0;
    let description = format!(
        "seed {seed}: {state:?} at {} s; {affected} of {size}, {stages:?} of {bake} s, \
         {operation:?} at {delay} s, {:?}",
        fleet.second, fleet.style
    );
    (state, description)
}

/// No rollout may end in the wrong way, and at most one in 25 may be paused for a person.
fn assert_outcomes(is_bad: bool, has_hook: bool, expected: ChangeState) {
    let seeds: u64 = std::env::var("NACRE_CHANGE_SEEDS").map_or(20, |seeds| seeds.parse().unwrap());
    let mut counts = BTreeMap::<_, u64>::new();
    let mut wrong = Vec::new();

    for seed in 0..seeds {
        let (state, description) = simulate(seed, is_bad, has_hook);
        *counts.entry(state.name()).or_default() += 1;
        wrong.extend((state != expected).then_some(description));
    }

    let tolerated = counts.get("paused").map_or(0, |paused| (seeds / 25).min(*paused));
    assert!(wrong.len() as u64 <= tolerated, "{counts:?}: {wrong:#?}");
}

#[test]
fn good_changes_complete() {
    assert_outcomes(false, false, ChangeState::Completed);
}

#[test]
fn bad_changes_are_rolled_back() {
    assert_outcomes(true, false, ChangeState::RolledBack);
}

#[test]
fn good_changes_complete_with_the_stop_hook() {
    assert_outcomes(false, true, ChangeState::Completed);
}

#[test]
fn bad_changes_are_rolled_back_with_the_stop_hook() {
    assert_outcomes(true, true, ChangeState::RolledBack);
}
