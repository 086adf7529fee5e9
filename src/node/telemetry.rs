//! Metrics, health endpoints and logs.

pub mod common_settings;
pub mod counter;
pub mod expiry;
pub mod exposition;
pub mod health;
pub mod histogram;
pub mod histogram_log;
pub mod history;
pub mod log;
mod log_escape;
pub mod members;
pub mod metrics;
pub mod process;
mod request;
pub mod shared_counter;
pub mod tuning;
