//! The simulation of who is listed. See `src/sim/cluster/presence.rs`.

use crate::{env_bug, env_number};
use nacre_shards::settings::PlantedBug;
use nacre_shards::sim::cluster::presence::{Scenario, run};

/// The number of seeds per test run, unless `NACRE_PRESENCE_SEEDS` overrides it.
const SEEDS: u64 = Scenario::CYCLE.len() as u64;

/// A planted bug must be detected within this many seeds, some of which have its scenario.
const BUG_SEEDS: u64 = 240;

/// Reports all failing seeds, because each scenario has faults of its own.
#[test]
fn presence_invariants_hold() {
    let seeds = env_number("NACRE_PRESENCE_SEEDS").unwrap_or(SEEDS);
    let failures = (0..seeds).filter_map(|seed| run(seed, None, false).err());
    let failures: Vec<String> = failures.map(|failure| failure.to_string()).collect();

    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

fn assert_detected(bug: PlantedBug, scenario: Scenario, symptom: &str) {
    let mut seeds = (0..BUG_SEEDS).filter(|seed| Scenario::of_seed(*seed) == scenario);
    let is_found = seeds.any(|seed| {
        // A seed that also fails without the bug proves nothing.
        run(seed, Some(bug), false).is_err_and(|it| it.text.contains(symptom))
            && run(seed, None, false).is_ok()
    });
    assert!(is_found, "no seed with {bug:?} fails with `{symptom}`");
}

#[test]
fn simulation_detects_dead_instances_that_accumulate_during_stutters() {
    assert_detected(PlantedBug::LatenessIsUnbounded, Scenario::Stutter, "lists the dead");
}

#[test]
fn simulation_detects_http_providers_removed_before_their_timeout() {
    assert_detected(PlantedBug::DepartureIgnoresTimeouts, Scenario::HttpRestart, "the live 10.2.");
}

#[test]
fn simulation_detects_http_providers_lost_while_a_node_hangs() {
    assert_detected(PlantedBug::FailedHeartbeatIsLost, Scenario::HttpHang, "the live 10.2.");
}

#[test]
fn simulation_detects_disabled_providers_enabled_in_a_large_service() {
    assert_detected(
        PlantedBug::LargeServiceIsNotSearched,
        Scenario::HttpRestart,
        "lists the disabled",
    );
}

#[test]
fn simulation_detects_a_lock_freed_when_a_proxy_restarts() {
    assert_detected(PlantedBug::ProxyFreesLocks, Scenario::Proxy, "frees the lock");
}

#[test]
fn simulation_detects_a_provider_lost_while_the_rust_sdk_pauses() {
    assert_detected(PlantedBug::RustReturnsPromptly, Scenario::Outage, "the live 10.1.");
}

#[test]
fn simulation_detects_a_stopped_provider_that_a_thawed_node_keeps() {
    assert_detected(PlantedBug::EndingsAreForgotten, Scenario::Thaw, "lists the dead");
}

/// Replays the seed in `NACRE_SIM_SEED` with a full trace.
#[test]
fn replay() {
    let Some(seed) = env_number("NACRE_SIM_SEED") else { return };

    run(seed, env_bug(), true).unwrap_or_else(|failure| panic!("{failure}"));
}
