//! A cluster of real processes. See README.md beside this file.

// Tests may wait, read the time and start threads; code on a core may not.
#![allow(clippy::disallowed_methods, clippy::disallowed_types)]

mod availability;
mod balance;
mod bootstrap;
mod clients;
mod configs;
mod consistency;
mod console;
mod core_links;
mod faults;
mod function_mode;
mod health;
mod hooks;
mod hosts;
mod identity;
mod instances;
mod leadership;
mod linearizable;
mod locks;
mod members;
mod memory;
mod nodes;
mod outages;
mod partitions;
#[path = "../process/port.rs"]
mod port;
#[path = "../crash/random.rs"]
mod random;
mod revocation;
mod runbooks;
#[path = "../process/server.rs"]
mod server;
#[path = "../process/skip.rs"]
mod skip;
mod slow_links;
mod strangers;
mod swaps;
mod testbed;
mod upgrade;
#[path = "../process/wait.rs"]
mod wait;
