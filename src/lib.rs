//! The server: cores, sockets, HTTP/2, storage. The rules of naming and configuration are in
//! `nacre_shards`.

pub mod at_rest;
pub mod auth;
pub mod boot;
pub mod clock;
pub mod cluster;
pub mod consistency;
pub mod console;
pub mod dns;
pub mod engine;
pub mod escape;
pub mod executor;
pub mod external_store;
pub mod grpc;
pub mod grpc_api;
pub mod heap;
pub mod http1;
pub mod http2;
pub mod http_api;
pub mod jobs;
pub mod kubernetes;
pub mod local_admin;
pub mod mesh;
pub mod moving;
pub mod panic;
pub mod plugins;
pub mod probe;
pub mod process;
pub mod properties;
pub mod raft;
pub mod reactor;
pub mod reconcile;
pub mod telemetry;
pub mod tls;
pub mod typed_api;
pub mod xds;
