//! Starts and stops the node: checks of the host, data directory, signals.
//!
//! Runs on the main thread, before the first core is started and after the last one has ended.

#![allow(unsafe_code)]

pub mod address_server;
mod ai;
pub mod backups;
mod balance;
mod banner;
mod budget;
pub mod clock_file;
pub mod cluster;
mod common_settings;
pub mod consistency;
pub mod core;
pub mod data;
pub mod data_key;
mod discovery;
mod dns;
pub mod durable;
mod first_admin;
pub mod hooks;
pub mod host;
pub mod host_check;
mod initial_version;
mod join;
pub mod kubernetes;
pub mod late_dns;
pub mod listen;
mod long_retentions;
mod monitor;
mod old_cluster;
mod overload;
pub mod passwords;
pub mod ports;
pub mod prepare;
mod progress;
pub mod protocols;
mod redirect;
mod rescue;
mod retention;
mod roster;
pub mod run;
pub mod saved_instances;
pub mod scale;
pub mod secret_file;
mod secrets;
mod serve;
mod shared;
mod shortages;
mod sites;
pub mod store_check;
mod timeline;
pub mod token_key;
mod trusted_cas;
pub mod version;
