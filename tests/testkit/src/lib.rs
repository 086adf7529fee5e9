//! Processes, clients and mock servers for testing the binary; see `tests/testkit/README.md`.

// These lints apply to code on the server's cores; tests may use clocks, threads and locks.
#![allow(clippy::disallowed_methods, clippy::disallowed_types)]

pub mod agent;
pub mod auth_checks;
pub mod background;
pub mod backups;
pub mod catalog;
pub mod certificates;
pub mod database;
pub mod failure;
pub mod grpc;
pub mod grpc_server;
pub mod guard;
pub mod hosts_file;
pub mod http;
pub mod http2_peer;
pub mod lag;
pub mod nodes;
pub mod paths;
pub mod port;
pub mod prepared;
pub mod process;
pub mod random;
pub mod rollout;
pub mod server;
pub mod skip;
pub mod testbed;
pub mod timeline;
pub mod tool;
pub mod values;
pub mod wait;
