//! Nodes against a real Kubernetes API server. See README.md beside this file.

// Tests may wait, read the time, lock and start threads; code on a core may not.
#![allow(clippy::disallowed_methods, clippy::disallowed_types)]

mod api_server;
#[path = "../process/certificates.rs"]
mod certificates;
mod configs;
mod connection;
mod credentials;
mod discoveries;
mod incoming;
#[path = "../cluster/nodes.rs"]
mod nodes;
mod outgoing;
mod relay;
#[path = "../process/server.rs"]
mod server;
mod support;
mod throttling;
#[path = "../process/wait.rs"]
mod wait;
