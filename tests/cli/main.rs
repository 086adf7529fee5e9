//! The remote commands against real servers. See README.md beside this file.

// Tests may wait, read the time and start threads; code on a core may not.
#![allow(clippy::disallowed_methods)]

#[path = "../process/certificates.rs"]
mod certificates;
mod cluster;
mod configs;
mod connection;
mod directory;
#[path = "../cluster/nodes.rs"]
mod nodes;
#[path = "../process/server.rs"]
mod server;
mod services;
mod support;
#[path = "../process/wait.rs"]
mod wait;
