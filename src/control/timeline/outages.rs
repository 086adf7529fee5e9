//! Connects the logic of [`nacre_timeline::outages`] to the cores, the nodes and the webhooks.

pub(super) mod leader;
pub(super) mod observe;
pub mod state;
mod subscribers;
pub(super) mod witness;
