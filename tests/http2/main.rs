//! Tests of the HTTP/2 and gRPC state machines: scripted peers, replays of real clients, floods,
//! the `h2` crate and gRPC's interop clients as independent ones, and fuzzing.

mod abuse;
mod calls;
mod flow;
mod fuzz;
mod golden;
mod interop;
mod oracle;
#[path = "../process/prepared.rs"]
mod prepared;
mod resources;
mod rules;
mod server;
#[path = "../process/skip.rs"]
mod skip;
mod support;
