//! Simulation tests of namespace sharing (exports and links). `NACRE_SIM_SEED` replays one seed.

use crate::env_number;
use nacre_shards::sim::sharing;

#[test]
fn namespace_sharing_invariants_hold_in_simulation() {
    let all = 0..env_number("NACRE_SIM_SEEDS").unwrap_or(30);
    let seeds = env_number("NACRE_SIM_SEED").map_or(all, |seed| seed..seed + 1);
    let (mut lists, mut contents) = (0, 0);
    for seed in seeds.clone() {
        println!("seed {seed}");
        let crossed = sharing::run(seed);
        (lists, contents) = (lists + crossed[0], contents + crossed[1]);
    }
    assert!(lists.min(contents) >= 5 * (seeds.count() - 1), "too few cases: {lists}, {contents}");
}

#[test]
fn link_fails_over_immediately_and_fails_back_only_once_stable() {
    (0..10).for_each(sharing::run_failover_scenario);
}
