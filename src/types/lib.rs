//! Types shared by crates that do not depend on each other, such as `runtime` and `shards`.
//!
//! [`Core`] is the index of a core, and [`Now`] the time of one turn of its event loop. Both are
//! `Copy`. Use [`Now::tick_ms`] for durations, because [`Now::unix_ms`] can decrease.
//! [`ResourceName`] is the owned name of a service or a config. [`lag`] tells whether a node is
//! late, and [`absence`] how long its clients may be away.

pub mod absence;
pub mod check;
pub mod lag;
mod name;
pub mod permissions;

pub use name::ResourceName;

/// Index of a core of this node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Core(pub u16);

/// The current time, read once per event-loop iteration.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Now {
    /// Milliseconds since the process started. Never decreases.
    pub tick_ms: u64,
    /// Unix milliseconds. Decreases when the system clock is set back.
    pub unix_ms: u64,
}
