//! Messages of the services that generic gRPC tools expect from every server: health and
//! reflection.

pub mod health;
pub mod reflection;

/// Re-exported for code that encodes and decodes these messages.
pub use prost::{DecodeError, Message};
