//! Feeds the node's stored timeline, and queries those of all nodes.
//!
//! | Event | Recorded by |
//! |---|---|
//! | a client's instance changes | the client's node |
//! | a config changes | every node that applies it, under the same ID |
//! | an operator acts; a node starts or stops | that node, which sends copies to the others |
//! | an outage; a change that all nodes see alike | the leader, which sends copies |
//!
//! Once a second, [`collector`] takes the cores' changes and hands them to the [`writer`] thread.

mod action_readers;
pub mod actions;
pub mod collector;
mod convert;
mod nodes;
pub mod outages;
pub mod queries;
pub mod reader;
pub mod restore;
pub mod state;
pub mod sync;
pub mod writer;

pub(crate) use convert::is_recorded;
