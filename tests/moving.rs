//! Migration from a running server to another one.

mod accounts;
mod ai;
mod baseline;
mod bridge;
mod check;
mod import;
mod instances;
mod precedence;
mod process;
mod recorded;
mod support;
