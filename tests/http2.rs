//! Tests of the HTTP/2 and gRPC state machines: scripted peers, replays of real clients, floods,
//! the `h2` crate and gRPC's interop clients as independent ones, and fuzzing.

mod abuse;
mod calls;
mod flow;
mod fuzz;
mod golden;
mod interop;
mod oracle;
mod resources;
mod rules;
mod support;
