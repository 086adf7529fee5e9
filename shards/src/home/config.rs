//! The config module on the home side: listeners, long polls, fuzzy watches.

pub mod call;
pub mod client_metrics;
#[cfg(test)]
pub(crate) mod fixture;
pub mod open;
pub mod poll;
pub mod verify;
pub mod watch;
