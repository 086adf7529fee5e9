//! Messages of the standard gRPC health and reflection services.

pub mod health;
pub mod reflection;

/// Re-exported for code that encodes and decodes these messages.
pub use prost::{DecodeError, Message};
