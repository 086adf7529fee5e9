//! Tests of the HTTP/2 and gRPC state machines: scripted peers, replays of real clients, floods,
//! independent clients (the `h2` crate and gRPC's interop clients), and fuzzing.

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
