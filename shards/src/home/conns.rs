//! Connections of this home core: their records and setups, and the abilities this server
//! announces.

pub mod ability;
pub mod connection;
pub mod liveness;
pub mod published;
pub mod setup;
pub mod storm;
pub mod table;
pub mod users;
