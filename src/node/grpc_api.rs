//! Translates gRPC payloads into messages for the shard.
//!
//! It makes no decisions: which types are served, in which order a call is refused
//! (`grpc-protocol.md` 4) and the answers are defined in `proto` and `shards`.

pub mod audit;
pub(crate) mod route;
pub(crate) mod standard;
pub(crate) mod stream;
pub mod unary;
