//! The HTTP API, the typed gRPC API, the console and the admin socket.

#![cfg_attr(not(test), warn(unused_crate_dependencies))]

mod console;
pub mod http_api;
mod identity_names;
pub mod local_admin;
mod ownership;
pub mod typed_api;
