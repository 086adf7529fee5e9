//! Clusters, crashes and injected faults.

// These lints apply to code on the server's cores; tests may use clocks, threads and locks.
#![allow(clippy::disallowed_methods, clippy::disallowed_types)]

mod cluster;
mod crash;
mod explorer;
