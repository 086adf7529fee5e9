//! Reads and writes the messages of the Nacos wire protocol. No I/O, no clock, no state.
//!
//! * [`payload`]: the protobuf envelope around JSON bodies, decoded without copying.
//! * [`request`]: turns a type name and a JSON body into a [`request::Request`] or an error.
//! * [`naming`], [`config`], [`lock`], [`link`]: the JSON fields of each Nacos module (`link` is
//!   the connection itself).
//! * [`open_api`], [`health`]: JSON inside HTTP parameters; [`long_poll`]: request and response
//!   bodies of long polls.
//! * [`text`]: the value types of requests, read as leniently as Jackson reads them.
//! * [`list`], [`duration`]: lists and durations in user input.
//! * [`charset`]: decodes text files; [`properties`]: the syntax of Java properties files.
//! * [`json`]: writes strings, integers and doubles as Nacos does.
//! * [`standard`]: gRPC's standard health and reflection services; [`xds`]: the xDS messages.
//! * [`services`]: the messages of external authorization and key management services.
//! * [`quirks`]: the workarounds that a client SDK needs.
//! * [`code`]: all error codes of the protocol.
//! * [`client`]: the same messages as owned serde structs, for load generators and tests.

#![cfg_attr(not(test), warn(unused_crate_dependencies))]
#![forbid(unsafe_code)]

pub mod charset;
pub mod client;
pub mod code;
pub mod config;
pub mod duration;
mod fault;
pub mod fields;
mod form;
mod generated;
pub mod health;
pub mod json;
pub mod link;
pub mod list;
pub mod lock;
pub mod long_poll;
pub mod naming;
pub mod open_api;
pub mod payload;
pub mod properties;
pub mod quirks;
pub mod request;
mod scan;
pub mod services;
pub mod standard;
pub mod text;
pub mod typed;
mod value;
pub mod xds;
