//! HTTP/2, gRPC, HTTP/1.1 and TLS. Knows nothing of Nacos.
//!
//! On the gRPC port, bytes pass through a [`tls::Session`] if TLS is enabled, then through a
//! [`grpc::Connection`], which wraps an [`http2::Connection`] and passes complete messages to
//! a [`grpc::Service`]. The connections of a core share one [`grpc::Codec`]. On the HTTP ports,
//! each core's [`http1::server::Server`] runs hyper, with one task per connection. [`outbound`] has
//! the clients of external services. On every port, a [`proxy_protocol`] header may come first.
//!
//! * A connection stays on the core that accepted it.
//! * [`http2`] and [`grpc`] do no I/O and read no clock: the caller passes in bytes and the time.
//! * A [`grpc::Service`] must not respond from within [`grpc::Connection::receive`].
//! * Buffered input is bounded per connection and core, and by [`upload`] for the whole node.
//! * [`outbound::http`] blocks, so it must never be called on a core.

#![cfg_attr(not(test), warn(unused_crate_dependencies))]

pub mod grpc;
pub mod http1;
pub mod http2;
mod log_limit;
pub mod outbound;
pub mod proxy_protocol;
pub mod tls;
pub mod upload;

/// The compression level for data that is sent at once. On instance lists, level 1 gives up to two
/// thirds more bytes, and level 4 takes twice the time to save 5 %.
pub const DEFLATE_LEVEL: flate2::Compression = flate2::Compression::new(2);
