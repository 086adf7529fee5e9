//! The naming routes that only operators and their tools call.

pub mod catalog;
mod dead_services;
mod provenance;
pub mod routes;
mod service_pattern;
mod switches;
