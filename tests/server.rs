//! Protocols and commands, tested against the server binary.

// These lints apply to code on the server's cores; tests may use clocks, threads and locks.
#![allow(clippy::disallowed_methods, clippy::disallowed_types)]

mod agent;
mod ai;
mod cli;
mod command;
mod failure_logs;
mod guard;
mod http2;
mod moving;
mod wire;
