//! Moving from a running server to another one. See README.md beside this file.

// Tests may wait, read the time and start threads; code on a core may not.
#![allow(clippy::disallowed_methods)]

mod ai;
mod baseline;
mod bridge;
mod import;
mod instances;
mod process;
mod recorded;
#[path = "../process/server.rs"]
mod server;
mod support;
#[path = "../process/wait.rs"]
mod wait;
