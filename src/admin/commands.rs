//! The administration commands of `nacre`. They query a running node through a socket in its data
//! directory, and a stopped node through its files, with the same results where the files suffice.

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
pub mod remote;
pub mod reset;
pub mod restore;
pub mod schedule;
pub mod socket;
mod staleness;
pub mod status;
pub mod trace;
pub mod users;
pub mod verify;
pub mod webhooks;
pub mod wire;
