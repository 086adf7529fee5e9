//! Tests of the wire protocol: recorded messages, comparison with prost and serde_json, and fuzzing
//! with a time budget.
//!
//! One binary, so that samples and assertions are compiled once and unused ones are reported.

mod fuzz;
mod golden;
mod judge;
mod oracle;
mod samples;
