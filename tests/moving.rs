//! Migration from a running server to another one.

mod ai;
mod baseline;
mod bridge;
mod import;
mod instances;
mod precedence;
mod process;
mod recorded;
mod support;
