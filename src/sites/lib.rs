//! Several sites: serves this cluster's exports to other clusters, and keeps mirrors of theirs.
//!
//! [`OriginService`] serves `nacre.site.v1` on every core. [`Importer`] runs on one core of each
//! node, with one stream per mirror. [`SiteState`] is what they share with the HTTP API and the
//! metrics. The records of sites and mirrors are in `nacre_shards`.
//!
//! The decisions are made without I/O, by `publisher` at the origin and by `follower` at the
//! importer, so that a simulation can check the invariants in this crate's README.

#![cfg_attr(not(test), warn(unused_crate_dependencies))]

mod checks;
mod client;
mod error;
mod follower;
mod importer;
mod limits;
mod origin;
mod patches;
mod peers;
mod publisher;
mod saved;
mod state;
mod wire;

pub use importer::Importer;
pub use origin::{FIRST_METHOD_ID, OriginService};
pub use saved::SavedMirrors;
pub use state::SiteState;

#[cfg(test)]
mod sim;
