//! MySQL, MariaDB or PostgreSQL with Nacos' tables, as the store of configs, namespaces and users.

mod authorities;
mod change;
mod client;
mod connection;
mod entry;
mod follow;
mod history;
pub mod isolated;
mod leftover;
mod limits;
mod mysql;
mod older;
mod postgres;
mod queue;
mod rows;
mod scan;
mod session;
mod statements;
pub mod target;
mod thread;
mod wishes;
mod zone;

pub use client::Database;
pub use rows::Tenants;
pub use thread::{Ends, Health, start};
