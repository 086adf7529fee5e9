//! Benchmarks of individual components, each with a performance budget.

pub mod alloc;
pub mod gauge;
