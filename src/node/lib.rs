//! A node: the event loop of each core, Nacos' gRPC, the cluster, hooks and telemetry.
//!
//! Each core runs one [`reactor::turn::Reactor`]; other tasks call its shard through
//! [`reactor::shard_client::ShardClient`]. [`consistency`] and most of [`cluster`] run on the Raft
//! core. A core never blocks (see [`jobs`]), and executes its shard's effects in order.
//!
//! **A registration:** socket → [`reactor::core_state::CoreState`] → `reactor/incoming.rs` →
//! [`grpc_api::unary::translate`] → `Shard::handle` → `CoreRequest::Register` to the owner core →
//! `CoreReply::ViewChanged` to each core with subscribers → `Shard::drain` → `Effect::Push` →
//! `reactor/effects.rs` → socket.
//!
//! **A config publish:** socket → … → `Shard::handle` → `CoreRequest::Propose` to the Raft core →
//! [`reactor::replica::ReplicaHandle`] → the Raft log → [`reactor::replica::Replica`] applies it
//! and swaps the shared tables → `Message::Applied` → `CoreReply::ConfigChangeNotice` to the homes
//! → `Shard::drain` → `Effect::Push` to each listener, which then queries the content.

#![cfg_attr(not(test), warn(unused_crate_dependencies))]

pub mod audit;
pub mod cluster;
pub mod consistency;
pub mod grpc_api;
pub mod hooks;
pub mod jobs;
pub mod kms;
pub mod memory;
pub mod probe;
pub mod problems;
pub mod rate_limit;
pub mod reactor;
pub mod rollout_scope;
pub mod telemetry;
