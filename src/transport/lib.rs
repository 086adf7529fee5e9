//! HTTP/2, gRPC, HTTP/1.1 and TLS. Knows nothing of Nacos.

#![cfg_attr(not(test), warn(unused_crate_dependencies))]

pub mod grpc;
pub mod http1;
pub mod http2;
pub mod outbound;
pub mod tls;
pub mod upload;
