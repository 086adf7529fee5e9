//! Handles unary calls (`grpc-protocol.md` 4): checks the state of the node and the connection, the
//! body, permissions and limits, and sends the request to its owner core. The stateless checks have
//! already run in the gRPC layer.

use crate::auth::Denial;
use crate::home::conns::Connections;
use crate::home::conns::connection::{Connection, Stage};
use crate::home::env::Env;
use crate::home::requests::{Outcome, UnaryCall};
use crate::home::turn::{Phase, Turn};
use crate::home::{HomeState, requests};
use crate::key::{Owner, ServiceKey};
use crate::limits::REJECTION_DELAY_MS;
use crate::message::body::Body;
use crate::message::checked_call::CheckedCall;
use crate::message::result::CallResult;
use crate::message::waiter::Waiter;
use crate::message::{CoreRequest, ResponseEncoder};
use crate::response;
use crate::response::naming::{GrpcRejection, over_limit_rejection};
use nacre_proto::request::{Kind, Module, Request};
use std::borrow::Cow;

impl Connections {
    /// Responds to a `ServerCheckRequest`, which needs no setup and does not count as activity.
    pub(crate) fn on_server_check(&mut self, env: &mut Env, waiter: Waiter, turn: &mut Turn<'_>) {
        let body = match self.get_mut(waiter.conn) {
            None => return,
            Some(_) if env.phase == Phase::Starting => {
                env.counters.rejections.starting += 1;
                starting_error()
            }
            Some(connection) => {
                // Some clients use it as their keepalive.
                connection.record_request(turn.now.tick_ms, &env.lateness);
                response::naming::server_check_response(&connection.id())
            }
        };
        self.respond(waiter, body, turn);
    }

    /// Rejects a valid call whose user lacks permission (`grpc-protocol.md` 9.1).
    pub(crate) fn deny(
        &mut self,
        env: &mut Env,
        waiter: Waiter,
        kind: Kind,
        denial: Denial,
        turn: &mut Turn<'_>,
    ) {
        let Some(connection) = self.require_registered(env, waiter, turn) else { return };
        connection.record_activity(turn.run_time_ms);
        connection.record_request(turn.now.tick_ms, &env.lateness);
        env.counters.rejections.denied += 1;
        if matches!(denial, Denial::Revoked | Denial::Expired) {
            self.on_token_rejected(env, waiter.conn, kind, turn);
        }
        let code = i32::from(denial.status());
        let delay_ms = if code == 503 { REJECTION_DELAY_MS } else { 0 };
        let body = response::naming::typed_error(kind, code, denial.text());
        self.respond_after(waiter, body, delay_ms, turn);
    }

    /// Returns the connection, or sends an error if it is unregistered or the node is starting.
    pub(crate) fn require_registered(
        &mut self,
        env: &mut Env,
        waiter: Waiter,
        turn: &mut Turn<'_>,
    ) -> Option<&mut Connection> {
        if env.phase == Phase::Starting {
            env.counters.rejections.starting += 1;
            self.respond(waiter, starting_error(), turn);
            return None;
        }
        let registered = |connection: &&Connection| connection.stage == Stage::Registered;
        if self.get(waiter.conn).filter(registered).is_none() {
            env.counters.rejections.unregistered += 1;
            self.respond(waiter, response::naming::error(301, "Connection is unregistered."), turn);
            return None;
        }
        self.get_mut(waiter.conn)
    }

    /// Sends the error response for a rejected request. Error code 503 is delayed by a second.
    pub(crate) fn reject_call(
        &mut self,
        env: &mut Env,
        waiter: Waiter,
        kind: Kind,
        rejection: &GrpcRejection,
        turn: &mut Turn<'_>,
    ) {
        if rejection.error_code != 503 && rejection.error_code != NOT_NAMING {
            env.counters.rejections.invalid += 1;
        }
        let delay_ms = if rejection.error_code == 503 { REJECTION_DELAY_MS } else { 0 };
        self.respond_after(waiter, rejection.body(kind), delay_ms, turn);
    }

    /// Rejects the call unless the client's module may publish and subscribe (`naming.md` 2.1).
    pub(crate) fn check_naming_client(
        &mut self,
        env: &mut Env,
        waiter: Waiter,
    ) -> Result<(), GrpcRejection> {
        let connection = self.get(waiter.conn).expect("checked by the caller");
        if connection.is_naming {
            return Ok(());
        }
        env.counters.rejections.not_naming += 1;
        let text = format!(
            "errCode: {NOT_NAMING}, errMsg: Client [{}] connection already disconnect, can't \
             register ephemeral instance. ",
            connection.id()
        );
        let message = Cow::Owned(text);
        Err(GrpcRejection {
            typed: false,
            result_code: NOT_NAMING,
            error_code: NOT_NAMING,
            message,
        })
    }
}

impl HomeState {
    /// Handles a unary call that has a handler, except `ServerCheckRequest`.
    pub(crate) fn on_unary_call(
        &mut self,
        waiter: Waiter,
        tag: Option<&str>,
        author: Option<&str>,
        request: Result<Option<Request<'_>>, String>,
        turn: &mut Turn<'_>,
    ) {
        let Some(connection) = self.cx.conns.require_registered(&mut self.cx.env, waiter, turn)
        else {
            return;
        };
        let request = match request {
            Ok(Some(request)) => request,
            Ok(None) => {
                self.cx.env.counters.rejections.malformed += 1;
                return self.cx.conns.respond(
                    waiter,
                    response::naming::error(502, "Invalid request"),
                    turn,
                );
            }
            Err(text) => {
                self.cx.env.counters.rejections.malformed += 1;
                return self.cx.conns.respond(waiter, response::naming::error(502, &text), turn);
            }
        };
        connection.record_activity(turn.run_time_ms);
        connection.record_request(turn.now.tick_ms, &self.cx.env.lateness);
        let kind = request.kind();
        // Before the log is replayed, a false "no such config" would make clients drop their cache.
        if kind.module() == Module::Config && !self.cx.env.tables.is_ready() {
            self.cx.env.counters.rejections.starting += 1;
            return self.cx.conns.respond(waiter, starting_error(), turn);
        }
        let call = UnaryCall { waiter, kind, tag, author: author.unwrap_or_default() };
        match requests::handler(&request).handle(self, &call, turn) {
            Ok(Some(body)) => self.cx.conns.respond(waiter, body, turn),
            Ok(None) => {}
            Err(rejection) => {
                self.cx.conns.reject_call(&mut self.cx.env, waiter, kind, &rejection, turn)
            }
        }
    }

    /// Sends a read-only call to the core that has the data. `write` encodes the response.
    pub(crate) fn send_read_call(
        &mut self,
        waiter: Waiter,
        call: CheckedCall,
        write: fn(CallResult) -> Body,
        turn: &mut Turn<'_>,
    ) -> Outcome {
        let to = self.check_queue_capacity(self.target_core(&call), turn)?;
        let (call, write) = (Box::new(call), ResponseEncoder(write));
        self.cx.env.queues.send(to, CoreRequest::Read { waiter, call, write }, turn);
        Ok(None)
    }

    pub(crate) fn target_core(&self, call: &CheckedCall) -> Owner {
        match call {
            CheckedCall::Names { namespace, .. }
            | CheckedCall::Search { namespace, .. }
            | CheckedCall::FindByLabels { namespace, .. } => self.cx.env.map.dir_owner(namespace),
            other => {
                self.cx.env.map.owner(other.service().expect("all other calls name a service"))
            }
        }
    }

    /// Returns the service's owner core, or rejects the request if the queue to that core is full.
    pub(crate) fn owner_unless_busy(
        &mut self,
        service: &ServiceKey,
        turn: &mut Turn<'_>,
    ) -> Result<Owner, GrpcRejection> {
        self.check_queue_capacity(self.cx.env.map.owner(service), turn)
    }

    pub(crate) fn check_queue_capacity(
        &mut self,
        to: Owner,
        turn: &mut Turn<'_>,
    ) -> Result<Owner, GrpcRejection> {
        if self.cx.env.queues.has_capacity(to, turn) {
            return Ok(to);
        }
        self.cx.env.counters.rejections.queue_full += 1;
        Err(over_limit_rejection("Server is busy, please try again later."))
    }
}

/// Nacos' `CLIENT_DISCONNECT` error code: the connection is not a naming client.
const NOT_NAMING: i32 = -401;

fn starting_error() -> Body {
    response::naming::error(300, "Server is starting,please try later.")
}

#[cfg(test)]
mod tests;
