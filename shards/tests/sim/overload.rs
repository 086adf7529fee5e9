//! The simulation of slow nodes. See `src/sim/cluster/overload.rs`.

use crate::{env_bug, env_number};
use nacre_shards::settings::PlantedBug;
use nacre_shards::sim::cluster::RunCoverage;
use nacre_shards::sim::cluster::overload::{Scenario, run};

/// The number of seeds per test run, unless `NACRE_OVERLOAD_SEEDS` overrides it.
const SEEDS: u64 = 24;

/// An injected bug must be detected within this many seeds, a quarter of which have its scenario.
const BUG_SEEDS: u64 = 100;

#[test]
fn overload_invariants_hold() {
    let seeds = env_number("NACRE_OVERLOAD_SEEDS").unwrap_or(SEEDS);
    let mut total = RunCoverage::default();
    for seed in 0..seeds {
        total += run(seed, None, false).unwrap_or_else(|failure| panic!("{failure}"));
    }

    let is_covered = total.abandoned > total.abandoned_locks && total.abandoned_locks > 0;
    assert!(is_covered || seeds < SEEDS, "too little coverage: {total:?}");
}

fn assert_detected(bug: PlantedBug, scenario: Scenario, symptom: &str) {
    let mut seeds = (0..BUG_SEEDS).filter(|seed| Scenario::of_seed(*seed) == scenario);
    let is_found =
        seeds.any(|seed| run(seed, Some(bug), false).is_err_and(|it| it.text.contains(symptom)));
    assert!(is_found, "no seed with {bug:?} fails with `{symptom}`");
}

#[test]
fn simulation_detects_instances_lost_when_clients_give_up() {
    assert_detected(PlantedBug::OwnLagIsIgnored, Scenario::Backlog, "has lost the live 10.1.");
}

#[test]
fn simulation_detects_a_lock_freed_when_its_holder_gives_up() {
    assert_detected(PlantedBug::OwnLagIsIgnored, Scenario::Backlog, "frees the lock");
}

#[test]
fn simulation_detects_healthy_nodes_that_leave_service_for_a_slow_one() {
    assert_detected(PlantedBug::PeerLagIsIgnored, Scenario::Stutter, "leaves service");
}

#[test]
fn simulation_detects_heartbeats_that_expire_while_they_wait_for_a_slow_node() {
    assert_detected(PlantedBug::PeerLagIsIgnored, Scenario::Backlog, "has lost the live 10.2.");
}

#[test]
fn simulation_detects_an_http_provider_that_stays_missing_after_a_pause() {
    assert_detected(PlantedBug::RepeatIsNotReplicated, Scenario::RestartDuringPause, "disagree");
}

#[test]
fn simulation_detects_instances_lost_in_a_redirect_to_a_slow_node() {
    assert_detected(PlantedBug::SlowReturnExpires, Scenario::RedirectToSlowNode, "the live 10.1.");
}

/// Replays the seed in `NACRE_SIM_SEED` with a full trace.
#[test]
fn replay() {
    let Some(seed) = env_number("NACRE_SIM_SEED") else { return };

    run(seed, env_bug(), true).unwrap_or_else(|failure| panic!("{failure}"));
}
