//! Responses to gRPC requests, as JSON.

pub mod config;
pub mod lock;
pub mod naming;
