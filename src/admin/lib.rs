//! The routes of the console and of operators, and the administration commands.
//!
//! [`table::all_routes`] adds this crate's routes to those of `nacre_api`, which authorizes and
//! audits each request before its handler runs. A handler reaches `nacre_control` through
//! [`controllers::control`], and [`node_queries`] responds to the other nodes.
//!
//! [`commands`] serves the admin socket on the Raft core, and reads the files of a stopped node.
//! [`archive`] is the format of exported configs.
//!
//! Handlers share their thread with the event loop, so long work yields or runs in
//! [`nacre_node::jobs`].

#![cfg_attr(not(test), warn(unused_crate_dependencies))]

mod application_routes;
pub mod archive;
mod auth;
pub mod backup_extract;
mod change_routes;
mod cluster;
mod coded_error;
pub mod commands;
mod config;
mod console_api;
pub mod controllers;
mod dead_services;
mod delivery;
mod drain_routes;
pub mod namespace;
mod naming;
mod naming_clients;
pub mod node_queries;
mod sharing;
mod site_routes;
pub mod table;
mod timeline_routes;
mod top_k;

pub use config::v1_console::run_console_operation;
