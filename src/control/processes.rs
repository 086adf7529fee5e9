//! The one answer to which clients are one process, and which processes one application.
//!
//! Nothing is stored. A [`survey`] lists the clients of all nodes, [`naming`] finds their
//! applications, and [`grouping`] their processes. Those two do no I/O.

pub mod fleet;
pub mod grouping;
pub mod names;
pub mod naming;
mod proxy_outages;
pub mod survey;
#[cfg(test)]
mod tests;
pub mod view;
