//! Keeps lists and configs from clients that cannot receive them.
//!
//! An SDK that is pushed a message over its limit reconnects, and so loses its registrations. If
//! the limit is certain, the push is withheld. If the application may have raised it, the push is
//! sent, and a disconnect before its ack is reported. An oversized response fails only its call.

use crate::auth::Resource;
use crate::home::context::Context;
use crate::home::turn::Turn;
use crate::limits::{CLIENT_MESSAGE_BYTES_MAX, REJECTION_DELAY_MS};
use crate::message::body::Body;
use crate::message::waiter::Waiter;
use crate::problems::{Kind, Report};
use crate::response::naming::failure_in_place_of;
use nacre_proto::quirks::{ReceiveLimit, repeats_oversized_queries};

/// Upper bound on the bytes that a message adds to its list or its JSON.
const ENVELOPE_BYTES: usize = 256;

/// Whether a list or a JSON body of this size fits into a message for every client.
pub(crate) fn fits_every_client(bytes: usize) -> bool {
    bytes + ENVELOPE_BYTES <= ReceiveLimit::Fixed.default_bytes()
}

/// The size above which a message certainly does not reach the client.
pub(super) fn certain_limit(limit: ReceiveLimit) -> usize {
    match limit {
        ReceiveLimit::Fixed => limit.default_bytes(),
        ReceiveLimit::Configurable | ReceiveLimit::Unknown => CLIENT_MESSAGE_BYTES_MAX,
    }
}

impl Context {
    /// Whether a list or config of this size certainly does not reach the client in `slot`.
    pub(crate) fn exceeds_receive_limit(&self, slot: u32, bytes: usize) -> bool {
        let limit = self.conns.at(slot).map(|it| certain_limit(it.quirks.receive_limit));
        limit.is_some_and(|limit| bytes + ENVELOPE_BYTES > limit)
    }

    /// Returns true, and records a problem, if a message around `bytes` would exceed `limit`.
    pub(super) fn report_if_oversized(
        &self,
        slot: u32,
        resource: Resource<'_>,
        bytes: usize,
        limit: usize,
        turn: &Turn<'_>,
    ) -> bool {
        let is_oversized = bytes + ENVELOPE_BYTES > limit;
        if is_oversized && let Some(report) = self.conns.problem(slot, Kind::TooLarge, resource) {
            let detail = &format!("{:.1} MiB > {} MiB", bytes as f64 / 1_048_576.0, limit >> 20);
            self.env
                .tables
                .local()
                .problems()
                .record(&Report { detail, ..report }, turn.now.unix_ms);
        }
        is_oversized
    }

    /// Responds to a call. Returns false, and records a problem, if the SDK cannot receive `body`.
    pub(super) fn respond_if_fits<'a>(
        &mut self,
        waiter: Waiter,
        body: Body,
        resource: impl FnOnce() -> Resource<'a>,
        turn: &mut Turn<'_>,
    ) -> bool {
        let bytes = body.json.len();
        let limit = ReceiveLimit::Fixed.default_bytes();
        if !fits_every_client(bytes)
            && let Some(connection) = self.conns.get(waiter.conn)
            && connection.quirks.receive_limit == ReceiveLimit::Fixed
            && self.report_if_oversized(waiter.conn.slot, resource(), bytes, limit, turn)
        {
            let profile = self.conns.try_profile(connection);
            if !profile.is_some_and(|it| repeats_oversized_queries(&it.client_version)) {
                self.conns.respond(waiter, body, turn);
                return false;
            }

            let text = format!(
                "the response has {bytes} bytes, and this SDK accepts messages of up to {limit}; \
                 make the config or list smaller, or read it over HTTP"
            );
            let error = failure_in_place_of(&body, &text);
            self.conns.respond_after(waiter, error, REJECTION_DELAY_MS, turn);
            return false;
        }

        self.conns.respond(waiter, body, turn);
        true
    }
}
