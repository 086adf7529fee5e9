//! Routing and authorization of the HTTP API, the routes that SDKs call, and the typed gRPC API.
//!
//! Each core has an [`http_api::Api`], which matches a request to a [`http_api::route::Route`] and
//! runs its [`http_api::operation::Operation`], and a [`typed_api::TypedApi`] for clients generated
//! from `proto/nacre`. Their handlers are tasks on the core that accepted the connection.
//! `nacre_admin` and `nacre_ai` add their routes at startup, through [`http_api::extension`].
//!
//! * Handlers call their core's shard through [`nacre_node::reactor::shard_client::ShardClient`].
//!   The naming and config rules are in `nacre_shards`, so all APIs share them.
//! * An HTTP request is authorized before its handler runs. By default, an operation requires the
//!   permission for its path, and each write is audited.
//! * Handlers share their thread with the event loop, so long work yields or runs in
//!   [`nacre_node::jobs`].

#![cfg_attr(not(test), warn(unused_crate_dependencies))]

pub mod changes;
pub mod console;
pub mod denial;
pub mod http_api;
pub mod identity_names;
pub mod names;
pub mod ownership;
pub mod registration;
pub mod typed_api;
