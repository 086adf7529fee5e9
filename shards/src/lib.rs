//! The state of one core and how it changes: plain functions from (time, message) to effects.

#![cfg_attr(not(test), warn(unused_crate_dependencies))]
#![forbid(unsafe_code)]

pub mod auth;
pub mod budget;
pub mod codec;
pub mod config;
pub mod containers;
pub mod core_notifier;
pub mod counts;
pub mod distro;
pub mod durable;
pub mod health;
pub mod home;
pub mod inspect;
pub mod key;
pub mod limits;
pub mod message;
pub mod naming;
pub mod owner;
pub mod response;
pub mod settings;
pub mod shard;
#[cfg(any(test, feature = "sim"))]
pub mod sim;
pub mod time;
pub mod validate;
pub mod wheel;
