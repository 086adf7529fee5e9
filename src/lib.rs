//! The `nacre` command: its command line, its settings, and starting a node from the other crates.

pub mod cli;
pub mod settings;
pub mod startup;
