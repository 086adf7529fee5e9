//! Pure functions that validate requests in Nacos' order and turn them into calls and commands.

pub mod batch;
pub mod call;
pub mod config;
pub mod gray;
pub mod naming;
pub mod poll;
pub mod read;
pub(crate) mod replicated;
pub mod source;
