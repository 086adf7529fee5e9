//! Process-level facilities: signals, shutdown, core threads, memory release and exit codes.

#![allow(unsafe_code)]

mod cgroup;
pub mod cores;
pub mod cpu_time;
pub mod failure;
pub mod memory;
pub mod memory_limit;
pub mod names;
pub mod open_files;
pub mod peer;
pub mod scheduling;
pub mod signals;
pub mod stop;
pub mod trim;
