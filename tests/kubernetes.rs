//! Nodes against a real Kubernetes API server. See `kubernetes/README.md`.

mod api_server;
mod configs;
mod connection;
mod credentials;
mod discoveries;
mod incoming;
mod outgoing;
mod relay;
mod support;
mod throttling;
mod writers;
