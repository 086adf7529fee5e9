//! `nacre agent` against real servers. See README.md beside this file.

// Tests may wait, read the time and start threads; code on a core may not.
#![allow(clippy::disallowed_methods)]

#[path = "../process/agent.rs"]
mod agent;
#[path = "../process/certificates.rs"]
mod certificates;
mod child;
mod connection;
mod files;
#[path = "../process/grpc_server.rs"]
#[allow(dead_code)]
mod grpc_server;
mod local;
mod lock;
mod nginx;
#[path = "../cluster/nodes.rs"]
mod nodes;
#[path = "../process/port.rs"]
mod port;
mod redis;
mod registration;
#[path = "../process/server.rs"]
mod server;
mod settings;
#[path = "../process/skip.rs"]
mod skip;
mod support;
#[path = "../process/wait.rs"]
mod wait;
