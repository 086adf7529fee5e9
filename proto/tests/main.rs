//! Wire protocol tests: recorded messages, comparison with prost and serde_json, and fuzzing.
//!
//! One binary, so that samples and assertions are compiled once and unused ones are reported.

mod fuzz;
mod golden;
mod judge;
mod oracle;
mod samples;
