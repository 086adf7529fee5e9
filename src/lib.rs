//! The `nacre` command: its command line, its settings, and starting a node from the other crates.
//!
//! The main thread parses a [`cli::command::Command`] and reads the [`settings::Settings`].
//! [`startup::prepare::prepare`] acquires what a node needs before any core starts, and
//! [`startup::run::run`] runs the cores' threads until shutdown.

#![cfg_attr(not(test), warn(unused_crate_dependencies))]

pub mod cli;
// A key that no reader reads, or a value that is never used, fails the build; see its README.
#[deny(dead_code, unused_must_use, unused_variables)]
#[cfg_attr(not(feature = "default"), allow(dead_code))]
pub mod settings;
pub mod startup;

// These dependencies only select features and versions; see Cargo.toml.
use {getrandom as _, idna_adapter as _, scopeguard as _, smallvec as _};
