//! The simulation of providers that move between nodes. See `src/sim/cluster/moves.rs`.

use crate::{env_bug, env_number};
use nacre_shards::settings::PlantedBug;
use nacre_shards::sim::cluster::RunCoverage;
use nacre_shards::sim::cluster::moves::run;

const SEEDS: u64 = 24;

#[test]
fn only_changed_lists_are_pushed_while_providers_move() {
    let mut total = RunCoverage::default();
    for seed in 0..SEEDS {
        total += run(seed, None, false).unwrap_or_else(|failure| panic!("{failure}"));
    }

    let is_covered = total.crashes > total.stops && total.stops > 0 && total.redirects > 0;
    assert!(is_covered, "too little coverage: {total:?}");
}

#[test]
fn simulation_detects_a_replacement_that_is_taken_for_a_move() {
    assert!((0..SEEDS).any(|seed| run(seed, Some(PlantedBug::ReplacementIsMove), false).is_err()));
}

/// Replays the seed in `NACRE_SIM_SEED` with a full trace.
#[test]
fn replay() {
    let Some(seed) = env_number("NACRE_SIM_SEED") else { return };

    run(seed, env_bug(), true).unwrap_or_else(|failure| panic!("{failure}"));
}
