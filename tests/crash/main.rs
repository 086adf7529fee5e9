//! The real server is killed, or its disk is full or fails: every acknowledged write is there
//! afterwards. See README.md beside this file.

// Tests may wait, read the time and start threads; code on a core may not.
#![allow(clippy::disallowed_methods, clippy::disallowed_types)]

mod clock;
mod configs;
mod full;
mod history;
mod instances;
mod instances_file;
mod killed;
mod kinds;
mod mount;
mod random;
mod read_only;
mod released;
mod round;
#[path = "../process/server.rs"]
mod server;
mod shim;
#[path = "../process/skip.rs"]
mod skip;
mod store;
mod sync;
#[path = "../process/wait.rs"]
mod wait;
