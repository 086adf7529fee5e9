//! The fields that nacre uses of the external services it calls, numbered as in their schemas.

pub mod authorization;
pub mod key_management;

/// Re-exported for code that encodes and decodes these messages.
pub use prost::{DecodeError, Message};
