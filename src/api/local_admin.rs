//! The administration commands of the `nacre` tool. They query a running node through a socket in
//! its data directory, and a stopped one through its files. Both give the same response, as far as
//! the files contain the data.

mod audit;
pub mod backup;
pub mod client;
pub mod database_marker;
mod display;
pub mod events;
pub mod handler;
pub mod inspect;
mod labels;
pub mod lists;
pub mod offline;
pub mod recover;
pub mod reset;
pub mod restore;
pub mod schedule;
pub mod socket;
mod staleness;
pub mod status;
pub mod trace;
pub mod users;
pub mod verify;
pub mod wire;
