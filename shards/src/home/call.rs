//! Handling of unary calls, from row 1 on (`grpc-protocol.md` 4): checks the state of the node and
//! the connection, the body, permissions and limits, and sends the request to its owner core. Rows
//! 0 and 3 need no state and are handled before.

use crate::auth::Denial;
use crate::home::conns::Connections;
use crate::home::conns::connection::{Connection, Stage};
use crate::home::env::Env;
use crate::home::requests::{Outcome, UnaryCall};
use crate::home::turn::{Phase, Turn};
use crate::home::{HomeState, requests};
use crate::key::{Owner, ServiceKey};
use crate::limits::REFUSED_DELAY_MS;
use crate::message::answer::Answer;
use crate::message::body::Body;
use crate::message::checked_call::CheckedCall;
use crate::message::waiter::Waiter;
use crate::message::{CoreRequest, ResponseWriter};
use crate::response;
use crate::response::naming::{Refusal, over_limit};
use nacre_proto::request::{Kind, Module, Request};
use std::borrow::Cow;

impl Connections {
    /// `ServerCheckRequest`, row 2. It needs no setup and does not count as activity.
    pub(crate) fn server_check(&mut self, env: &mut Env, waiter: Waiter, turn: &mut Turn<'_>) {
        let body = match self.get(waiter.conn) {
            None => return,
            Some(_) if env.phase == Phase::Starting => {
                env.counters.refusals.starting += 1;
                starting()
            }
            Some(connection) => response::naming::server_check(&connection.id()),
        };
        self.answer(waiter, body, turn);
    }

    /// A valid call whose user has no permission (`grpc-protocol.md` 9.1).
    pub(crate) fn denied(
        &mut self,
        env: &mut Env,
        waiter: Waiter,
        kind: Kind,
        denial: Denial,
        turn: &mut Turn<'_>,
    ) {
        let Some(connection) = self.registered(env, waiter, turn) else { return };
        connection.active(turn.lived_ms);
        env.counters.refusals.denied += 1;
        if matches!(denial, Denial::Revoked | Denial::Expired) {
            self.token_rejected(env, waiter.conn, kind, turn);
        }
        let code = i32::from(denial.status());
        let delay_ms = if code == 503 { REFUSED_DELAY_MS } else { 0 };
        let body = response::naming::typed_error(kind, code, denial.text());
        self.answer_late(waiter, body, delay_ms, turn);
    }

    /// Rows 1 and 4: returns the connection if it may make calls. Otherwise sends the error
    /// response.
    pub(crate) fn registered(
        &mut self,
        env: &mut Env,
        waiter: Waiter,
        turn: &mut Turn<'_>,
    ) -> Option<&mut Connection> {
        if env.phase == Phase::Starting {
            env.counters.refusals.starting += 1;
            self.answer(waiter, starting(), turn);
            return None;
        }
        let registered = |connection: &&Connection| connection.stage == Stage::Registered;
        if self.get(waiter.conn).filter(registered).is_none() {
            env.counters.refusals.unregistered += 1;
            self.answer(waiter, response::naming::error(301, "Connection is unregistered."), turn);
            return None;
        }
        self.get_mut(waiter.conn)
    }

    /// Errors after row 8. A response with errorCode 503 is delayed by a second.
    pub(crate) fn refuse(
        &mut self,
        env: &mut Env,
        waiter: Waiter,
        kind: Kind,
        refusal: &Refusal,
        turn: &mut Turn<'_>,
    ) {
        if refusal.error_code != 503 && refusal.error_code != NOT_NAMING {
            env.counters.refusals.invalid += 1;
        }
        let delay_ms = if refusal.error_code == 503 { REFUSED_DELAY_MS } else { 0 };
        self.answer_late(waiter, refusal.body(kind), delay_ms, turn);
    }

    /// Only connections of certain modules may publish and subscribe (`naming.md` 2.1).
    pub(crate) fn check_naming_client(
        &mut self,
        env: &mut Env,
        waiter: Waiter,
    ) -> Result<(), Refusal> {
        let connection = self.get(waiter.conn).expect("checked by the caller");
        if connection.naming {
            return Ok(());
        }
        env.counters.refusals.not_naming += 1;
        let text = format!(
            "errCode: {NOT_NAMING}, errMsg: Client [{}] connection already disconnect, can't \
             register ephemeral instance. ",
            connection.id()
        );
        let message = Cow::Owned(text);
        Err(Refusal { typed: false, result_code: NOT_NAMING, error_code: NOT_NAMING, message })
    }
}

impl HomeState {
    /// Any other unary call of a type that has a handler.
    pub(crate) fn call(
        &mut self,
        waiter: Waiter,
        tag: Option<&str>,
        author: Option<&str>,
        request: Result<Option<Request<'_>>, String>,
        turn: &mut Turn<'_>,
    ) {
        let Some(connection) = self.cx.conns.registered(&mut self.cx.env, waiter, turn) else {
            return;
        };
        let request = match request {
            Ok(Some(request)) => request,
            Ok(None) => {
                self.cx.env.counters.refusals.malformed += 1;
                return self.cx.conns.answer(
                    waiter,
                    response::naming::error(502, "Invalid request"),
                    turn,
                );
            }
            Err(text) => {
                self.cx.env.counters.refusals.malformed += 1;
                return self.cx.conns.answer(waiter, response::naming::error(502, &text), turn);
            }
        };
        connection.active(turn.lived_ms);
        let kind = request.kind();
        // Until the log was replayed, the response "no such config" would be wrong, and clients
        // would drop the content they have.
        if kind.module() == Module::Config && !self.cx.env.config_tables.is_ready() {
            self.cx.env.counters.refusals.starting += 1;
            return self.cx.conns.answer(waiter, starting(), turn);
        }
        let call = UnaryCall { waiter, kind, tag, author: author.unwrap_or_default() };
        match requests::of(&request).handle(self, &call, turn) {
            Ok(Some(body)) => self.cx.conns.answer(waiter, body, turn),
            Ok(None) => {}
            Err(refusal) => self.cx.conns.refuse(&mut self.cx.env, waiter, kind, &refusal, turn),
        }
    }

    /// Sends a read that the HTTP API also offers. `write` encodes the response.
    pub(crate) fn read(
        &mut self,
        waiter: Waiter,
        order: CheckedCall,
        write: fn(Answer) -> Body,
        turn: &mut Turn<'_>,
    ) -> Outcome {
        let to = self.with_room(self.core_of(&order), turn)?;
        let (order, write) = (Box::new(order), ResponseWriter(write));
        self.cx.env.lanes.send(to, CoreRequest::Read { waiter, order, write }, turn);
        Ok(None)
    }

    /// The core that has the data of this call.
    pub(crate) fn core_of(&self, order: &CheckedCall) -> Owner {
        match order {
            CheckedCall::Names { namespace, .. }
            | CheckedCall::Search { namespace, .. }
            | CheckedCall::Alike { namespace, .. } => self.cx.env.map.directory(namespace),
            about => {
                self.cx.env.map.owner(about.service().expect("all other orders name a service"))
            }
        }
    }

    /// The service's owner core, if its queue has capacity for a request that may be rejected.
    pub(crate) fn owner_with_room(
        &mut self,
        service: &ServiceKey,
        turn: &mut Turn<'_>,
    ) -> Result<Owner, Refusal> {
        self.with_room(self.cx.env.map.owner(service), turn)
    }

    pub(crate) fn with_room(&mut self, to: Owner, turn: &mut Turn<'_>) -> Result<Owner, Refusal> {
        if self.cx.env.lanes.has_room(to, turn) {
            return Ok(to);
        }
        self.cx.env.counters.refusals.lane_full += 1;
        Err(over_limit("Server is busy, please try again later."))
    }
}

/// Nacos' CLIENT_DISCONNECT.
const NOT_NAMING: i32 = -401;

/// The response of row 1.
fn starting() -> Body {
    response::naming::error(300, "Server is starting,please try later.")
}

#[cfg(test)]
mod tests;
