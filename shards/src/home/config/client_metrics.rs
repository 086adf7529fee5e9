//! Queries config clients for their metrics on behalf of an operator (`config.md` 15). The core
//! that holds their connections pushes a request to each, and returns the responses that arrive
//! within one second.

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
