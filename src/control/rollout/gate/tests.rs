//! The gate with simulated applications, on the real replicated state.

mod checks;
mod fleet;
mod outcomes;
mod simulation;
mod stages;
