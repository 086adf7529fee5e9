//! Messages between the cores of one process.
//!
//! Each core has one FIFO queue for the messages of all others. Each ordered pair of cores has two
//! bounded channels in it: requests, which may be rejected when the channel is full, and replies,
//! which may not. A request reserves the capacity for its reply, so a correctly sized reply channel
//! is never full.
//!
//! Invariants:
//! * nothing here blocks: a full channel returns the message;
//! * no wake-up is lost: the receiver sets its sleep flag and then checks its queue; the sender
//!   puts the message and then reads the flag; on both sides there is a fence in between.

mod capacity;
mod mailbox;
mod wake;

pub use mailbox::{ChannelSizes, MeshMessage, Port, create_ports};
pub use wake::CoreWaker;
