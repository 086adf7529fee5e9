//! The `nacre` command: its command line, its settings, and starting a node from the other crates.

#![cfg_attr(not(test), warn(unused_crate_dependencies))]

pub mod cli;
pub mod settings;
pub mod startup;
