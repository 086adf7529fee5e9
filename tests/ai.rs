//! Tests of the AI registry against running servers.

mod a2a;
mod access;
mod addresses;
mod agentspec;
mod bounds;
mod cluster;
mod formats;
mod import;
mod isolation;
mod lifecycle;
mod mcp;
mod module;
mod prompt;
mod publishers;
mod registry;
mod skill;
mod storage;
mod subscriptions;
mod support;
