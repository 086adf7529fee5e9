//! The naming and config logic of one core, as pure functions from (time, message) to effects.
//!
//! Each core's thread owns one [`shard::Shard`], which takes a [`message::Message`] and appends to
//! [`message::effect::Effects`]. Its [`home::HomeState`] holds the core's connections,
//! subscriptions and listeners; its [`owner::OwnerState`] holds the services that [`key::CoreMap`]
//! assigns to the core, and shares each as an immutable [`naming::view::View`]. The Raft core
//! applies each [`durable::command::Command`] to [`durable::state::ReplicatedState`], and publishes
//! the result in [`config::table::Tables`], which every core reads without a lock.
//!
//! * There is no I/O, clock, thread or `async`, so one seed determines a whole simulated cluster.
//! * A shard changes only inside its methods, which never wait. Effects are executed in order.
//! * Home and owner communicate by [`message::CoreRequest`] and [`message::CoreReply`], also on the
//!   same core. Each request has exactly one response.
//! * The same commands in the same order give the same replicated state on every node.

#![cfg_attr(not(test), warn(unused_crate_dependencies))]
#![forbid(unsafe_code)]

pub mod absences;
pub mod application;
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
pub mod presence;
pub mod problems;
pub mod proxies;
pub mod response;
pub mod retention;
pub mod settings;
pub mod shard;
#[cfg(any(test, feature = "sim"))]
pub mod sim;
mod storm;
pub mod time;
pub mod validate;
pub mod wheel;
