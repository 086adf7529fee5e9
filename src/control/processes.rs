//! The one answer to which clients are one process, and which processes one application.
//!
//! Nothing is stored. A [`survey`] lists the clients of all nodes, and [`grouping`] derives the
//! processes from them, without I/O.

pub mod fleet;
pub mod grouping;
pub mod names;
pub mod survey;
#[cfg(test)]
mod tests;
pub mod view;
