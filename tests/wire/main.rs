//! Tests of the real server over its protocols: each module is a property, each test one line of a
//! checklist. See README.md beside this file.

// Tests may wait, read the time and start threads; code on a core may not.
#![allow(clippy::disallowed_methods, clippy::disallowed_types)]

mod abuse;
mod address_server;
mod at_rest;
mod audit;
mod auth;
mod auth_attacks;
mod auth_console;
mod auth_directory;
mod auth_directory_tls;
mod auth_keys;
mod auth_matrix;
mod auth_outages;
mod auth_revocation;
mod auth_standing;
mod backup;
mod bad_heads;
mod bad_input;
mod boundary;
#[path = "../process/certificates.rs"]
mod certificates;
mod check_config;
mod client_queries;
mod closed_connections;
mod command;
mod config;
mod config_admin;
mod config_comments;
mod config_files;
mod config_http;
mod conformance;
mod console_configs;
mod console_naming;
mod consul;
mod coredns;
mod curl;
mod datagrams;
mod described;
mod dns;
mod encryption;
mod events;
mod every_store;
mod ext_authz;
mod function_mode;
mod fuzzy_watch;
mod graceful_stop;
mod gray_labels;
#[path = "../process/grpc_server.rs"]
mod grpc_server;
mod hand_made;
mod health_checks;
mod hooks;
mod http;
mod http_abuse;
mod http_admin;
mod http_client;
mod http_naming;
mod instances_file;
mod jobs;
mod large_services;
mod limits;
mod limits_by_point;
mod liveness;
mod memory;
mod memory_peaks;
mod naming;
mod node_queries;
mod one_slow_reader;
mod operator;
mod persistent;
#[path = "../process/port.rs"]
mod port;
mod prometheus;
mod push;
mod quotas;
#[path = "../crash/random.rs"]
mod random;
mod restart;
mod scheduled_backups;
mod sdk_models;
#[path = "../process/server.rs"]
mod server;
#[path = "../process/skip.rs"]
mod skip;
mod starting;
mod support;
mod switches;
mod telemetry;
mod tls;
mod tool;
mod untrusted_text;
#[path = "../process/wait.rs"]
mod wait;
mod walk;
mod xds;
