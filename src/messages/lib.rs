//! The JSON messages of nacre's own HTTP API and of the administration commands. The routes that
//! Nacos also has are not defined here.
//!
//! Times are Unix milliseconds. A response's states and kinds are strings, and the fields that
//! earlier releases omit have defaults, so that a client can read the responses of any release.

#![cfg_attr(not(test), warn(unused_crate_dependencies))]

pub mod admin;
pub mod applications;
pub mod audience;
pub mod changes;
pub mod clients;
pub mod configs;
pub mod delivery;
pub mod drains;
pub mod enforcement;
pub mod events;
pub mod expiry;
pub mod explain;
pub mod health;
pub mod keys;
pub mod limits;
pub mod lists;
pub mod locks;
pub mod networks;
pub mod operator_edits;
pub mod overview;
pub mod permissions;
pub mod policies;
pub mod problems;
pub mod reasons;
pub mod requests;
pub mod resource_status;
pub mod review;
pub mod rollback;
mod schemas;
pub mod sentences;
pub mod services;
pub mod session;
pub mod sharing;
pub mod sites;
pub mod status;
pub mod timeline;
pub mod tokens;
pub mod traces;
pub mod verdict;
pub mod webhooks;

pub use schemas::Message;

/// The JSON schemas of all messages by name, which refer to each other as OpenAPI components.
pub const SCHEMAS: &str = include_str!("schemas.json");

/// Converts a message to a JSON value.
pub fn to_json(message: &impl serde::Serialize) -> serde_json::Value {
    serde_json::to_value(message).expect("a message has only string keys")
}
