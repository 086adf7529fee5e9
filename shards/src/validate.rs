//! Requests of clients: checked in the order of Nacos, and turned into calls and commands. Pure
//! functions on the home core.

pub mod batch;
pub mod call;
pub mod config;
pub mod gray;
pub mod naming;
pub mod poll;
pub mod read;
pub(crate) mod replicated;
