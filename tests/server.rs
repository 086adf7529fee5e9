//! Protocols and commands, tested against the server binary.

// Tests may read the clock, start threads and take locks; code on a core may not.
#![allow(clippy::disallowed_methods, clippy::disallowed_types)]

mod agent;
mod ai;
mod cli;
mod command;
mod fuzz;
mod http2;
mod moving;
mod verify;
mod wire;
