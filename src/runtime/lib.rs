//! Threads, timers, sockets and channels of a thread-per-core process. Knows no protocol.

#![cfg_attr(not(test), warn(unused_crate_dependencies))]

pub mod channels;
pub mod clock;
pub mod engine;
pub mod escape;
pub mod executor;
pub mod file;
pub mod heap;
pub mod panic;
pub mod process;
