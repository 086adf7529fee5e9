//! Who listens to configs, on all nodes.

pub mod counts;
pub mod gray;
