//! The AI registry on real servers. See README.md beside this file.

// Tests may wait, read the time, start threads and share a server; code on a core may not.
#![allow(clippy::disallowed_methods, clippy::disallowed_types)]

mod a2a;
mod access;
mod addresses;
mod agentspec;
mod cluster;
mod import;
mod lifecycle;
mod mcp;
mod module;
#[path = "../process/prepared.rs"]
mod prepared;
mod prompt;
mod publishers;
mod registry;
#[path = "../process/server.rs"]
mod server;
mod skill;
#[path = "../process/skip.rs"]
mod skip;
mod storage;
mod support;
#[path = "../process/wait.rs"]
mod wait;
