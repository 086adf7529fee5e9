//! Deterministic simulations of single nodes and of clusters.

mod clusters;
mod nodes;
mod sharing;

fn env_number(variable: &str) -> Option<u64> {
    std::env::var(variable).ok()?.parse().ok()
}
