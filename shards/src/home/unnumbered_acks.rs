//! Matches an ack without a request ID, as Node.js clients send it, to the oldest open push of its
//! kind. A client reads its pushes in order, so it also acknowledges them in order.

use super::HomeState;
use crate::home::conns::connection::ExpectedResponse;
use crate::home::fuzzy::{Configs, Services, watches_mut};
use crate::home::push::id;
use crate::home::turn::Turn;
use crate::key::ConnKey;
use crate::message::PushKind;

impl HomeState {
    /// Counts as activity even if no push of this kind is open.
    pub(super) fn on_ack_without_id(
        &mut self,
        conn: ConnKey,
        kind: PushKind,
        accepted: bool,
        turn: &mut Turn<'_>,
    ) {
        match self.oldest_open_push(conn, kind) {
            Some(request_id) => self.on_ack(conn, request_id, accepted, turn),
            None => self.record_activity(conn, turn),
        }
    }

    fn oldest_open_push(&mut self, conn: ConnKey, kind: PushKind) -> Option<u64> {
        let connection = self.cx.conns.get(conn)?;
        match kind {
            PushKind::Service => {
                let (number, index) = self.subscriptions.oldest_in_flight(connection)?;
                Some(id::for_subscription(number, index))
            }
            PushKind::Config => {
                let listeners = self.listeners.subscriptions_mut();
                let (number, index) = listeners.oldest_in_flight(connection)?;
                Some(id::for_listener(number, index))
            }
            PushKind::ServiceWatch => {
                let watches = watches_mut::<Services>(&mut self.cx.conns, conn.slot)?;
                watches.oldest_in_flight().map(id::for_connection_push)
            }
            PushKind::ConfigWatch => {
                let watches = watches_mut::<Configs>(&mut self.cx.conns, conn.slot)?;
                watches.oldest_in_flight().map(id::for_connection_push)
            }
            PushKind::Detection => {
                let is_open = matches!(connection.expected, ExpectedResponse::Detection);
                is_open.then(|| id::for_connection_push(connection.expected_number.into()))
            }
            PushKind::Other => None,
        }
    }
}
