//! `nacre agent` against real servers.

mod child;
mod connection;
mod files;
mod local;
mod lock;
mod nginx;
mod outages;
mod redis;
mod registration;
mod settings;
pub mod support;
mod templates;
