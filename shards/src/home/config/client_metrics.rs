//! Queries config clients for their metrics on behalf of an operator (`config.md` 15). Each client
//! gets a request on its stream, and responses are collected for one second. Clients that have not
//! responded by then are omitted.
//!
//! Runs on the home core of the clients.

pub mod query;

use crate::key::{ConnKey, Core};

use crate::message::waiter::Waiter;
use bytes::Bytes;

#[derive(Debug, Default)]
pub(crate) struct ClientQueries(Vec<PendingQuery>);

#[derive(Debug)]
struct PendingQuery {
    from: Core,
    waiter: Waiter,
    until_ms: u64,
    /// Connections that have not responded yet, with the number of the request sent to each.
    pending: Vec<(ConnKey, u64)>,
    responses: Vec<Bytes>,
}

#[cfg(test)]
mod tests;
