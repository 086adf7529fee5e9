//! The controllers of the cluster: the features that need the data of all nodes.
//!
//! A feature takes its core's [`context::Context`], and asks the other nodes with a
//! [`query::NodeQuery`]. [`rollout`], [`alerts`], [`health`] and [`history_limits`] run as tasks on
//! the Raft core. [`drain`], [`failover`], [`problems`] and [`enforcement`] run on the core of
//! their caller.
//!
//! * This crate knows no HTTP request. A function that filters by permission takes a
//!   [`caller::Caller`].
//! * Replies can only be taken together with the nodes that gave none. Without a node's data, a
//!   check says unknown, never yes.
//! * Work that grows with the data yields, or runs on the core's helper thread.

#![cfg_attr(not(test), warn(unused_crate_dependencies))]

pub mod admin_channel;
pub mod alerts;
pub mod applications;
pub mod audience;
pub mod caller;
pub mod context;
pub mod drain;
pub mod enforcement;
pub mod failover;
mod fairness;
pub mod health;
pub mod history_limits;
pub mod history_report;
pub mod link_problems;
pub mod lookups;
pub mod mirrors;
pub mod network_preview;
pub mod node_checks;
pub mod operator_edits;
pub mod permission_preview;
pub mod problems;
pub mod processes;
pub mod query;
pub mod query_table;
pub mod rollout;
pub mod service_status;
pub mod site_replication;
pub mod timeline;
pub mod verified_passwords;
pub mod watchers;
