//! Service-agnostic, sans-I/O gRPC over [`crate::http2`]. Runs on the connection's home core.
//!
//! See `grpc/README.md`; the protocol is described in gRPC's PROTOCOL-HTTP2 document.

mod call;
mod codec;
mod compress;
pub mod connection;
pub mod gzip;
mod limits;
pub mod message;
pub mod status;
pub mod timeout;

pub use codec::{Codec, GrpcCounters};
pub use connection::{Connection, Outcome, ReceiveProgress, Service};
pub use limits::{Limits, PlainHttpPath};
pub use message::Message;
pub use status::Status;

pub use crate::http2::{Closed, Reason};
pub use call::{CallKind, Method};
