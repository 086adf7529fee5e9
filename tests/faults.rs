//! Clusters, crashes and injected faults.

// Tests may read the clock, start threads and take locks; code on a core may not.
#![allow(clippy::disallowed_methods, clippy::disallowed_types)]

mod cluster;
mod crash;
mod explorer;
