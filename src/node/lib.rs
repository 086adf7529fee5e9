//! A node: the event loop of each core, Nacos' gRPC, the cluster, hooks and telemetry.

#![cfg_attr(not(test), warn(unused_crate_dependencies))]

pub mod audit;
pub mod cluster;
pub mod consistency;
pub mod grpc_api;
pub mod hooks;
pub mod jobs;
pub mod kms;
pub mod probe;
pub mod rate_limit;
pub mod reactor;
pub mod telemetry;
