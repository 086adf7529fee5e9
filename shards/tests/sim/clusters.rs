//! The simulation of whole clusters, over many seeds. See `src/sim/cluster.rs`.

use crate::{env_bug, env_number};
use nacre_shards::settings::PlantedBug;
use nacre_shards::sim::cluster::{RunCoverage, run};

/// The number of seeds per test run, unless `NACRE_CLUSTER_SEEDS` overrides it.
const SEEDS: u64 = 300;

/// An injected bug must be detected within this many seeds.
const BUG_SEEDS: u64 = 300;

/// Runs the even or the odd seeds, so that two tests can share the work in parallel.
fn run_half_of_seeds(offset: u64) {
    let seeds = env_number("NACRE_CLUSTER_SEEDS").unwrap_or(SEEDS);
    let mut total = RunCoverage::default();
    for seed in (offset..seeds).step_by(2) {
        match run(seed, None, false) {
            Ok(summary) => total += summary,
            Err(failure) => panic!("{failure}"),
        }
    }
    println!("{total:?}");
    if seeds >= SEEDS {
        let uncovered = [
            total.crashes < 50,
            total.stops == 0,
            total.redirects == 0,
            total.partitions == 0,
            total.stalls == 0,
            total.clock_jumps == 0,
            total.lost == 0,
            total.late == 0,
            total.link_messages < 1_000,
            total.broken_links == 0,
            total.switches == 0,
            total.lists < 1_000,
            total.registrations < 500,
            total.heartbeats < 500,
            total.call_batches < 100,
            // Only about one seed in a hundred defers a service, so short runs are exempt.
            seeds >= 1_000 && total.deferred_services == 0,
        ];
        assert!(!uncovered.contains(&true), "too little coverage: {total:?}");
    }
}

#[test]
fn cluster_invariants_hold_for_even_seeds() {
    run_half_of_seeds(0);
}

#[test]
fn cluster_invariants_hold_for_odd_seeds() {
    run_half_of_seeds(1);
}

/// A provider moves twice while a node is partitioned, and then connects to that node.
#[test]
fn provider_that_moves_twice_during_a_partition_stays_listed() {
    run(459, None, false).unwrap_or_else(|failure| panic!("{failure}"));
}

#[test]
fn runs_are_deterministic() {
    for seed in 0..5 {
        let first = run(seed, None, false).expect("a passing seed");
        assert_eq!(first, run(seed, None, false).expect("a passing seed"), "seed {seed}");
    }
}

/// Replays one seed with a full trace: `NACRE_SIM_SEED=7 cargo test -p nacre-shards --test sim
/// clusters::replay -- --nocapture`.
#[test]
fn replay() {
    let Some(seed) = env_number("NACRE_SIM_SEED") else { return };

    match run(seed, env_bug(), true) {
        Ok(summary) => println!("seed {seed} holds: {summary:?}"),
        Err(failure) => panic!("{failure}"),
    }
}

fn assert_detected(bug: PlantedBug) {
    for seed in 0..BUG_SEEDS {
        if let Err(failure) = run(seed, Some(bug), false) {
            println!("{bug:?} is found by seed {seed}: {}", failure.text);
            return;
        }
    }
    panic!("{bug:?} is not found by {BUG_SEEDS} seeds");
}

#[test]
fn simulation_detects_a_dropped_replication_delta() {
    assert_detected(PlantedBug::DeltaIsDropped);
}

#[test]
fn simulation_detects_a_skipped_replication_repair() {
    assert_detected(PlantedBug::RepairIsSkipped);
}

#[test]
fn simulation_detects_messages_applied_from_an_old_connection() {
    assert_detected(PlantedBug::OldLinkCounts);
}

#[test]
fn simulation_detects_instances_lost_when_a_client_is_redirected() {
    assert_detected(PlantedBug::RedirectWithdraws);
}

#[test]
fn simulation_detects_expiry_while_a_core_link_is_broken() {
    assert_detected(PlantedBug::BrokenLinkIsIgnored);
}

#[test]
fn simulation_detects_expiry_during_a_partition() {
    assert_detected(PlantedBug::UnreachableIsDown);
}
