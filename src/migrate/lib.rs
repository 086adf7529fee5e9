//! Migration from a running Nacos: `nacre import` copies stored data, `nacre bridge` keeps both
//! servers in sync while clients move, and `nacre migrate check` says when each step is safe.
//!
//! [`import::Import`] and [`bridge::Bridge`] are blocking HTTP clients of two servers, and run
//! outside any node. An import copies only the differences, so it can be repeated.

#![cfg_attr(not(test), warn(unused_crate_dependencies))]

mod ai;
mod ai_layout;
mod ai_storage;
pub mod backup;
pub mod bridge;
pub mod check;
pub mod configs;
mod copy_ai;
pub mod copy_configs;
mod copy_services;
mod diff;
pub mod directory;
pub mod dump;
pub mod file;
pub mod import;
mod index;
mod item;
pub mod passwords;
mod progress;
mod provenance;
mod removed;
mod services;
pub mod side;
pub mod state;
mod uncopied;
mod users;

use nacre_remote::resolver;
pub use nacre_remote::{http, parallel};
