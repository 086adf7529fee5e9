//! The Raft group with its log and checkpoints, and encryption at rest.

#![cfg_attr(not(test), warn(unused_crate_dependencies))]

pub mod at_rest;
pub mod raft;
