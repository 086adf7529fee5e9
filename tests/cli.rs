//! Tests of the CLI commands that use the HTTP API, against real servers.

mod administration;
mod changes;
mod cluster;
mod configs;
mod connection;
mod diagnosis;
mod directory;
mod drains;
mod enforcement;
mod json_outputs;
mod keys;
mod messages;
mod namespaces;
mod reruns;
mod risks;
mod rollbacks;
mod rollouts;
mod services;
mod sharing;
mod sites;
mod sources;
mod startup;
mod support;
mod targets;
mod teams;
