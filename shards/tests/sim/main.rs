//! Deterministic simulations of single nodes and of clusters.

mod clusters;
mod moves;
mod nodes;
mod overload;
mod presence;
mod sharing;

use nacre_shards::settings::PlantedBug;

fn env_number(variable: &str) -> Option<u64> {
    std::env::var(variable).ok()?.parse().ok()
}

/// The planted bug that `NACRE_SIM_BUG` names.
fn env_bug() -> Option<PlantedBug> {
    let name = std::env::var("NACRE_SIM_BUG").ok()?;
    let bug = PlantedBug::ALL.into_iter().find(|bug| format!("{bug:?}") == name);
    Some(bug.expect("a planted bug's name"))
}
