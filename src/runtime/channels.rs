//! Messages between the cores of one process.
//!
//! Each ordered pair of cores has two bounded lanes: asks, which may be refused when the lane is
//! full, and tells, which may not. The sender of an ask reserves the place of the answering tell,
//! so a tell lane of the right size is never full. Both lanes are FIFO; a core takes tells before
//! asks.
//!
//! Invariants:
//! * nothing here blocks: a full lane returns the message;
//! * no wake-up is lost: the receiver sets its sleep flag and then checks its lanes; the sender
//!   puts the message and then reads the flag; on both sides there is a fence in between.

mod lane;
mod mailbox;
mod wake;

pub use mailbox::{LaneSizes, MeshMessage, Port, ports};
pub use wake::CoreWaker;
