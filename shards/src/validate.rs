//! Validates client requests in the same order as Nacos, and turns them into calls and commands.
//! These are pure functions that run on the home core.

pub mod batch;
pub mod call;
pub mod config;
pub mod gray;
pub mod naming;
pub mod poll;
pub mod read;
pub(crate) mod replicated;
