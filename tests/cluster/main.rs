//! A cluster of real processes. See README.md beside this file.

// Tests may wait, read the time and start threads; code on a core may not.
#![allow(clippy::disallowed_methods)]

mod balance;
mod clients;
mod configs;
mod console;
mod faults;
mod hooks;
mod hosts;
mod instances;
mod members;
mod nodes;
mod outages;
mod partitions;
#[path = "../process/port.rs"]
mod port;
#[path = "../crash/random.rs"]
mod random;
#[path = "../process/server.rs"]
mod server;
#[path = "../process/skip.rs"]
mod skip;
mod strangers;
mod swaps;
mod upgrade;
#[path = "../process/wait.rs"]
mod wait;
