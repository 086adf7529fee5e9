//! Sends metrics queries to clients, and collects the responses.

use crate::home::config::client_metrics::{PendingMetricsQueries, PendingQuery};
use crate::home::conns::connection::{Connection, Stage};
use crate::home::context::Context;
use crate::home::push::id;
use crate::home::turn::Turn;
use crate::key::{ConnKey, Core, Home};
use crate::limits::{
    CLIENT_QUERIES_MAX, CLIENT_QUERY_BYTES_MAX, CLIENT_QUERY_TIMEOUT_MS, QUERIED_CLIENTS_MAX,
};
use crate::message::CoreReply;
use crate::message::config::MetricsQuery;
use crate::message::effect::Effect;
use crate::message::profile::Module;
use crate::message::result::{CallError, CallResult};
use crate::message::waiter::Waiter;
use crate::response;
use crate::wheel::Timer;
use bytes::Bytes;

impl PendingMetricsQueries {
    /// Queries the config clients at an address. The result is sent as an `ApiReply` when all have
    /// responded, or on timeout. Scans all connections, which takes about 20 ns each.
    pub(crate) fn query_clients(
        &mut self,
        cx: &mut Context,
        from: Core,
        waiter: Waiter,
        query: &MetricsQuery,
        turn: &mut Turn<'_>,
    ) {
        if self.0.len() >= CLIENT_QUERIES_MAX {
            let text = "Too many concurrent client metrics queries, please try again later.";
            return self.send_result(
                cx,
                from,
                waiter,
                CallResult::Rejected(CallError::busy(text)),
                turn,
            );
        }
        let mut conns: Vec<_> = (0..cx.conns.table().slot_count())
            .filter_map(|slot| Some((slot, cx.conns.at(slot)?)))
            .filter(|(_, connection)| self.is_query_target(cx, connection, query))
            .map(|(slot, connection)| cx.conns.table().key_of(slot, connection))
            .take(QUERIED_CLIENTS_MAX + 1)
            .collect();
        let has_omissions = conns.len() > QUERIED_CLIENTS_MAX;
        conns.truncate(QUERIED_CLIENTS_MAX);

        let mut pending = Vec::with_capacity(conns.len());
        for conn in conns {
            let Some(connection) = cx.conns.get_mut(conn) else { continue };
            let number = connection.next_request_number();
            let body = response::config::client_metrics_push(
                id::for_connection_push(number),
                query.config.as_deref(),
            );
            turn.effects.push(Effect::Push { conn, body });
            pending.push((conn, number));
        }
        let until_ms = turn.run_time_ms + CLIENT_QUERY_TIMEOUT_MS;
        let in_flight =
            PendingQuery { from, waiter, until_ms, pending, responses: Vec::new(), has_omissions };
        if in_flight.pending.is_empty() {
            return self.end_client_query(cx, in_flight, turn);
        }
        self.0.push(in_flight);
        cx.env.wheel.insert(until_ms, Timer::ClientQueries);
    }

    /// Only config clients support metrics queries. Congested connections are skipped.
    fn is_query_target(&self, cx: &Context, connection: &Connection, query: &MetricsQuery) -> bool {
        connection.stage == Stage::Registered
            && !connection.congested
            && cx.conns.profile(connection).module == Module::Config
            && *connection.client_ip_text() == *query.client_ip
    }

    pub(crate) fn on_client_metrics(
        &mut self,
        cx: &mut Context,
        conn: ConnKey,
        request_id: u64,
        json: &[u8],
        turn: &mut Turn<'_>,
    ) {
        let number = id::parse(request_id).0;
        let position = |in_flight: &PendingQuery| {
            in_flight.pending.iter().position(|it| *it == (conn, number))
        };
        let found = self.0.iter().enumerate();
        let Some((at, index)) = found.filter_map(|(at, one)| Some((at, position(one)?))).next()
        else {
            return;
        };
        let in_flight = &mut self.0[at];
        in_flight.pending.swap_remove(index);
        if json.len() <= CLIENT_QUERY_BYTES_MAX {
            in_flight.responses.push(Bytes::copy_from_slice(json));
        } else {
            in_flight.has_omissions = true;
        }
        if in_flight.pending.is_empty() {
            let done = self.0.swap_remove(at);
            self.end_client_query(cx, done, turn);
        }
    }

    pub(crate) fn expire_client_queries(&mut self, cx: &mut Context, turn: &mut Turn<'_>) {
        let is_expired = |in_flight: &mut PendingQuery| in_flight.until_ms <= turn.run_time_ms;
        let expired: Vec<_> = self.0.extract_if(.., is_expired).collect();
        for in_flight in expired {
            self.end_client_query(cx, in_flight, turn);
        }
        if let Some(next) = self.0.iter().map(|in_flight| in_flight.until_ms).min() {
            cx.env.wheel.insert(next, Timer::ClientQueries);
        }
    }

    fn end_client_query(&mut self, cx: &mut Context, in_flight: PendingQuery, turn: &mut Turn<'_>) {
        let PendingQuery { from, waiter, pending, responses, has_omissions, .. } = in_flight;
        let is_partial = has_omissions || !pending.is_empty();
        self.send_result(cx, from, waiter, CallResult::Metrics { responses, is_partial }, turn);
    }

    fn send_result(
        &mut self,
        cx: &mut Context,
        from: Core,
        waiter: Waiter,
        reply: CallResult,
        turn: &mut Turn<'_>,
    ) {
        match waiter.conn.ticket().filter(|_| from == cx.env.home.0) {
            Some(ticket) => turn.reply(ticket, reply),
            None => {
                let core_reply = CoreReply::ApiReply { waiter, result: reply };
                turn.effects.push(Effect::CoreReply { to: Home(from), core_reply });
            }
        }
    }
}
