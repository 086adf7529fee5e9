//! The naming routes that only operators and their tools call.

pub mod catalog;
mod provenance;
pub mod routes;
mod service_pattern;
mod switches;
