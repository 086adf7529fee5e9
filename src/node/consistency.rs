//! Keeps the replicated state of all members identical. See `consistency/README.md`.

pub mod state_check;
pub mod upgrade;
