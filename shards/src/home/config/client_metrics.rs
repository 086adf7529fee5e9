//! Queries config clients for their metrics on an operator's request (`config.md` 15). The core
//! with their connections sends each a request and returns the responses received within a second.

pub mod query;

use crate::key::{ConnKey, Core};

use crate::message::waiter::Waiter;
use bytes::Bytes;

#[derive(Debug, Default)]
pub(crate) struct PendingMetricsQueries(Vec<PendingQuery>);

#[derive(Debug)]
struct PendingQuery {
    from: Core,
    waiter: Waiter,
    until_ms: u64,
    /// The connections that have not responded yet, each with the ID of the request sent to it.
    pending: Vec<(ConnKey, u64)>,
    responses: Vec<Bytes>,
    /// Whether a client was not queried, or its response was too large.
    has_omissions: bool,
}

#[cfg(test)]
mod tests;
