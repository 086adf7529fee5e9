//! Messages of the external gRPC services that nacre calls, reduced to the fields that it uses.

pub mod authorization;
pub mod key_management;

/// Re-exported for code that encodes and decodes these messages.
pub use prost::{DecodeError, Message};
