//! `LockOperationRequest`, and the other messages between a connection's core and the lock service.

use super::{Outcome, UnaryCall, UnaryRequest};
use crate::auth::resource::{Action, Resource, for_lock};
use crate::durable::locks::claim::{LockKey, LockType};
use crate::home::HomeState;
use crate::home::conns::Connections;
use crate::home::conns::connection::Stage;
use crate::home::push::id;
use crate::home::turn::{Phase, Turn};
use crate::limits::{LOCK_LEASE_MS_DEFAULT, LOCK_LEASE_MS_MAX};
use crate::message::CoreRequest;
use crate::message::effect::Effect;
use crate::message::lock::{LockAction, LockCall, LockConnection, LockReply, LockRequest};
use crate::message::result::{CallError, CallResult};
use crate::message::waiter::Waiter;
use crate::response;
use crate::response::naming::GrpcRejection;
use nacre_proto::lock::{LockInstance, LockOperationRequest};
use std::num::NonZeroU64;

impl UnaryRequest for LockOperationRequest<'_> {
    fn permission(&self) -> Option<(Action, Resource<'_>)> {
        let name = self.instance.as_ref().and_then(|instance| instance.key.as_deref());
        Some((Action::Write, for_lock(name.unwrap_or_default())))
    }

    fn creates_subscription(&self) -> bool {
        false
    }

    fn handle(&self, home: &mut HomeState, call: &UnaryCall<'_>, turn: &mut Turn<'_>) -> Outcome {
        let instance = self.instance.as_ref();
        let instance =
            instance.ok_or_else(|| GrpcRejection::typed_invalid("lockInstance is required"))?;
        let action = parse_lock_action(self.operation.as_deref(), instance)?;
        let is_named = |it: &LockType| instance.lock_type.as_deref() == Some(it.name());
        let lock_type = LockType::ALL.into_iter().find(is_named).ok_or_else(|| {
            GrpcRejection::typed_invalid(
                "invalid lockType: expected NACOS_LOCK, REENTRANT or NON_REENTRANT",
            )
        })?;
        let key = LockKey { name: instance.key.as_deref().unwrap_or_default().into(), lock_type };
        let to = home.check_queue_capacity(home.cx.env.map.raft_core(), turn)?;
        let connection = home.cx.conns.get_mut(call.waiter.conn).expect("checked by the caller");
        let (owner, address) = match instance.owner.as_deref().unwrap_or_default() {
            "" => (connection.id().into(), connection.client_ip_text().into()),
            owner => (owner.into(), Box::default()),
        };
        let resources = connection.resources.get_or_insert_default();
        let first_token = resources.first_lock_token.get_or_insert(NonZeroU64::MIN).get();
        let connection = Some(LockConnection { id: connection.id_ms, address, first_token });
        let request = LockCall::Request(LockRequest { key, owner, action, connection });
        let request = CoreRequest::Lock { waiter: call.waiter, call: Box::new(request) };
        home.cx.env.queues.send(to, request, turn);
        Ok(None)
    }
}

fn parse_lock_action(
    operation: Option<&str>,
    instance: &LockInstance<'_>,
) -> Result<LockAction, GrpcRejection> {
    let capped = |ms: i64| ms.clamp(0, LOCK_LEASE_MS_MAX.into()) as u32;
    let lease_ms = match instance.lease_ms.0 {
        None | Some(..0) => Ok(LOCK_LEASE_MS_DEFAULT),
        Some(0) => Err(GrpcRejection::typed_invalid("expiredTime must not be 0")),
        Some(ms) => Ok(capped(ms)),
    };
    Ok(match operation {
        Some("ACQUIRE") => LockAction::Acquire {
            lease_ms: lease_ms?,
            wait_ms: capped(instance.wait_ms.0.unwrap_or(0)),
            is_retry: instance.is_retry,
        },
        Some("RENEW") => LockAction::Renew { token: 0, lease_ms: lease_ms? },
        Some("RELEASE") => LockAction::Release { token: 0 },
        Some("CANCEL_WAIT") => LockAction::CancelWait,
        _ => return Err(GrpcRejection::typed_invalid("There is no Handler of such operations!")),
    })
}

impl HomeState {
    pub(crate) fn forward_lock_call(
        &mut self,
        waiter: Waiter,
        mut call: Box<LockCall>,
        turn: &mut Turn<'_>,
    ) -> Result<(), CallError> {
        let to = self.cx.env.map.raft_core();
        if let LockCall::Cancelled { release } = &mut *call {
            // On shutdown, keep the client queued for the lock so it can retry on another node.
            *release &= self.cx.env.phase != Phase::Stopping;
            self.cx.env.queues.send_mandatory(to, CoreRequest::Lock { waiter, call }, turn);
        } else if self.cx.env.queues.has_capacity(to, turn) {
            self.cx.env.queues.send(to, CoreRequest::Lock { waiter, call }, turn);
        } else {
            return Err(CallError::busy("Server is busy, please try again later."));
        }
        Ok(())
    }
}

impl Connections {
    pub(crate) fn on_lock_reply(
        &mut self,
        waiter: Waiter,
        reply: Box<LockReply>,
        turn: &mut Turn<'_>,
    ) {
        match (&*reply, waiter.conn.ticket()) {
            (LockReply::Pending, _) => {}
            (_, Some(ticket)) => turn.reply(ticket, CallResult::Lock(reply)),
            (LockReply::Outcome(outcome), None) => {
                self.respond(waiter, response::lock::operation_response(*outcome), turn);
            }
            (LockReply::Failed(error), None) => {
                self.respond(waiter, response::lock::error_response(*error), turn);
            }
            (LockReply::Offer { key, owner }, None) => {
                if let Some(connection) = self.get_mut(waiter.conn)
                    && connection.stage == Stage::Registered
                    && !connection.congested
                {
                    let request_id = id::for_connection_push(connection.next_request_number());
                    let body = response::lock::lock_available_push(request_id, key, owner);
                    turn.effects.push(Effect::Push { conn: waiter.conn, body });
                }
            }
            (LockReply::Keys(_) | LockReply::Locks(_), None) => {
                debug_assert!(false, "only tasks read locks");
            }
        }
    }
}
