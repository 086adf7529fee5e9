//! Server-side HTTP/2 (RFC 9113, RFC 7541) without I/O: bytes in, frames out.
//!
//! This layer does not interpret messages, never blocks and reads no clock. See `http2/README.md`.

mod abuse;
mod connection;
mod core;
mod counters;
pub(crate) mod error;
pub(crate) mod flow;
pub mod frame;
pub mod hpack;
pub mod limits;
mod pending_memory;
pub(crate) mod settings;
pub(crate) mod stream;

pub use connection::{Body, Connection, Event, SendResult};
pub use core::Core;
pub use counters::Counters;
pub use error::{Closed, ErrorCode, Reason};
pub use limits::Limits;
pub use stream::ResponseEnd;
