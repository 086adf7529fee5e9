//! Describes applications, from the [processes](crate::processes) of a namespace.

mod client_problems;
pub mod contents;
pub mod dependencies;
pub mod details;
mod dubbo;
pub mod list;
pub mod restarts;
mod starts;
mod status;
mod stopped;
