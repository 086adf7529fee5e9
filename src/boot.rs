//! Starts and stops the node: command line, settings, checks of the host, data directory, signals.
//!
//! Runs on the main thread, before the first core is started and after the last one has ended.

#![allow(unsafe_code)]

pub mod address_server;
pub mod backups;
mod budget;
pub mod certificates;
pub mod clock_file;
pub mod cluster;
pub mod command;
pub mod commit;
pub mod consistency;
pub mod core;
pub mod data;
pub mod durable;
pub mod host;
pub mod host_check;
pub mod image;
pub mod kubernetes;
pub mod listen;
pub mod manual;
mod monitor;
pub mod moving;
pub mod offline;
pub mod passwords;
pub mod placeholder;
pub mod plugins;
pub mod prompt;
pub mod remembered;
pub mod run;
pub mod secret_file;
pub mod settings;
pub mod source;
pub mod start;
mod startup;
pub mod text;
pub mod token_key;
pub mod vault;
pub mod version;
