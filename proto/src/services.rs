//! Messages of external services that the operator runs and nacre calls, with the fields that we
//! read or write. Field numbers are those of the public schemas.

pub mod authorization;
pub mod key_management;

/// Re-exported for code that encodes and decodes these messages.
pub use prost::{DecodeError, Message};
