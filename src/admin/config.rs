//! The config routes that only operators and their tools call.

mod audience;
pub mod batch;
pub mod bulk;
mod capacity;
mod compare;
mod find;
pub mod gray;
pub mod history;
mod history_json;
pub mod keys;
pub mod listeners;
pub mod metrics;
mod readable;
mod republish;
mod review;
pub mod routes;
pub mod transfer;
pub mod v1_console;
