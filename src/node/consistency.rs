//! Keeps the replicated state of all members identical. See README.md in the folder.

pub mod state_check;
pub mod upgrade;
