//! Simulates a single node with many seeds. See `src/sim.rs`.

use crate::{env_bug, env_number};
use nacre_shards::settings::PlantedBug;
use nacre_shards::sim::{self, Summary};

/// The number of seeds simulated per test run, unless `NACRE_SIM_SEEDS` is set.
const SEEDS: u64 = 1_000;

/// The simulation must detect an injected bug within this many seeds.
const BUG_SEEDS: u64 = 1_000;

/// Runs every fourth seed, so that four tests can share the work in parallel.
fn run_quarter_of_seeds(offset: u64) {
    let seeds = env_number("NACRE_SIM_SEEDS").unwrap_or(SEEDS);
    let mut total = Summary::default();
    for seed in (offset..seeds).step_by(4) {
        match sim::run(seed, None, false) {
            Ok(summary) => total += summary,
            Err(failure) => panic!("{failure}"),
        }
    }
    println!("{total:?}");
    if seeds >= SEEDS {
        let uncovered = [
            total.calls < 50_000,
            total.rejected == 0,
            total.pushes < 5_000,
            total.fuzzy_pushes == 0,
            total.failed_pushes == 0,
            total.coalesced == 0,
            total.detections == 0,
            total.closes == 0,
            total.core_messages < 50_000,
            total.blocked_changes == 0,
            total.stalls == 0,
            total.shared_builds < 100,
            total.commits < 5_000,
            total.config_notifications < 5_000,
            total.coalesced_notifications == 0,
            total.failed_proposals == 0,
        ];
        assert!(!uncovered.contains(&true), "too little coverage: {total:?}");
    }
}

#[test]
fn node_invariants_hold_for_seeds_0_mod_4() {
    run_quarter_of_seeds(0);
}

#[test]
fn node_invariants_hold_for_seeds_1_mod_4() {
    run_quarter_of_seeds(1);
}

#[test]
fn node_invariants_hold_for_seeds_2_mod_4() {
    run_quarter_of_seeds(2);
}

#[test]
fn node_invariants_hold_for_seeds_3_mod_4() {
    run_quarter_of_seeds(3);
}

#[test]
fn runs_are_deterministic() {
    for seed in 0..10 {
        let first = sim::run(seed, None, false).expect("seeds of the other tests");
        let second = sim::run(seed, None, false).expect("seeds of the other tests");
        assert_eq!(first, second, "seed {seed}");
    }
}

/// Replays one seed with a full trace: `NACRE_SIM_SEED=7 cargo test -p nacre-shards --test sim
/// nodes::replay -- --nocapture`.
#[test]
fn replays_the_seed_given_in_nacre_sim_seed() {
    let Some(seed) = env_number("NACRE_SIM_SEED") else { return };

    match sim::run(seed, env_bug(), true) {
        Ok(summary) => println!("seed {seed} holds: {summary:?}"),
        Err(failure) => panic!("{failure}"),
    }
}

fn assert_detected(bug: PlantedBug) {
    for seed in 0..BUG_SEEDS {
        if let Err(failure) = sim::run(seed, Some(bug), false) {
            println!("{bug:?} is found by seed {seed}: {}", failure.text);
            return;
        }
    }
    panic!("{bug:?} is not found by {BUG_SEEDS} seeds");
}

#[test]
fn simulation_detects_an_ack_that_drops_a_coalesced_change() {
    assert_detected(PlantedBug::AckDropsDeferredPush);
}

#[test]
fn simulation_detects_an_unsubscribe_that_moves_the_fan_out_cursor() {
    assert_detected(PlantedBug::UnsubscribeMovesCursor);
}

#[test]
fn simulation_detects_a_lost_deregistration_of_a_disconnected_client() {
    assert_detected(PlantedBug::WithdrawIsRefusable);
}

#[test]
fn simulation_detects_reordered_core_requests() {
    assert_detected(PlantedBug::WaitingIsOvertaken);
}

#[test]
fn simulation_detects_a_late_response_that_restores_a_cancelled_subscription() {
    assert_detected(PlantedBug::LateReplySubscribes);
}

#[test]
fn simulation_detects_a_change_lost_while_a_push_is_in_flight() {
    assert_detected(PlantedBug::PushInFlightCovers);
}

#[test]
fn simulation_detects_a_shared_build_that_lacks_an_acknowledged_write() {
    assert_detected(PlantedBug::LastBuildIsShared);
}
