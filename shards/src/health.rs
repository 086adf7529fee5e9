//! Health checks of instances: probes, permitted addresses and outcomes.

pub mod check;
pub mod policy;
pub mod probe;
