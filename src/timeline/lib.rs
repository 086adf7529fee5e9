//! One node's stored events, and the merging of several nodes' events into rows.
//!
//! A [`store::Store`] appends [`record::Record`]s to files, and hands out [`snapshot::Snapshot`]s
//! that any thread can query. [`page`] merges the nodes' results, and [`outages`] decides when a
//! service is down. This crate has no thread and reads no clock.
//!
//! * A record is about at most one service or config, so one check decides who may read it.
//! * Copies of a record have the same [`record::Position`] on all nodes.
//! * Records arrive in any order of time.
//! * Whatever is dropped, deleted early or damaged is reported as a gap.

#![cfg_attr(not(test), warn(unused_crate_dependencies))]

pub mod action;
pub mod block;
pub mod charts;
pub mod filter;
mod grouping;
mod index;
pub mod members;
pub mod outages;
pub mod page;
pub mod record;
mod row;
mod segment;
pub mod snapshot;
pub mod store;
mod stream;
#[cfg(test)]
mod tests;
