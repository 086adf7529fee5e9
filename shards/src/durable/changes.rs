//! The replicated state of config changes and approval policies.
//!
//! Changes belong to the same resource kind as configs, so that one command checks the policies,
//! writes the configs and updates the changes that depend on them. The invariants are listed in
//! `shards/src/durable/README.md`.

pub mod contents;
#[cfg(any(test, feature = "sim"))]
pub(super) mod examples;
pub mod request;
pub(super) mod store;
mod transitions;
mod writes;

#[cfg(test)]
mod tests;
