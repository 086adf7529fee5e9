//! Links each command to the request that caused it, for the audit log.
//! Every command leaves its home core as an effect, bound for Raft or an external database, and its
//! outcome returns as a message. The reactor passes both to the [`AuditTrail`].

use crate::audit::{CommandSubmission, Request};
use ahash::AHashMap;
use nacre_proto::code::Code;
use nacre_shards::key::{ConnKey, Core};
use nacre_shards::message::effect::Effect;
use nacre_shards::message::waiter::{Purpose, Waiter};
use nacre_shards::message::{CoreReply, CoreRequest, Message};
use std::cell::{Cell, RefCell};
use std::rc::Rc;

/// A pending SDK call is forgotten after this time: if its connection closes, it gets no response.
const CALL_EXPIRY_MS: u64 = 60_000;

/// The audited calls of one core. While the audit log is disabled, only those of operators.
#[derive(Debug, Default)]
pub struct AuditTrail {
    /// Pending shard calls made by tasks, keyed by ticket.
    task_calls: RefCell<AHashMap<u32, Rc<Request>>>,
    /// Pending gRPC calls from SDKs, with their arrival times in milliseconds.
    sdk_calls: RefCell<AHashMap<Waiter, (Rc<Request>, u64)>>,
    next_expiry_ms: Cell<u64>,
    submissions: RefCell<AHashMap<Waiter, CommandSubmission>>,
}

impl AuditTrail {
    pub fn begin_task_call(&self, ticket: u32, request: Rc<Request>) {
        self.task_calls.borrow_mut().insert(ticket, request);
    }

    #[inline]
    pub fn end_task_call(&self, ticket: u32) {
        let mut tasks = self.task_calls.borrow_mut();
        if !tasks.is_empty() {
            tasks.remove(&ticket);
        }
    }

    /// Registers `request` as the audit record of an SDK call, until the call's response is sent.
    pub fn begin_sdk_call(&self, conn: ConnKey, stream: u32, request: Rc<Request>, now_ms: u64) {
        let mut calls = self.sdk_calls.borrow_mut();
        if now_ms >= self.next_expiry_ms.get() {
            self.next_expiry_ms.set(now_ms + CALL_EXPIRY_MS);
            calls.retain(|_, (_, arrival_ms)| now_ms < *arrival_ms + CALL_EXPIRY_MS);
        }
        calls.insert(Waiter { conn, stream }, (request, now_ms));
    }

    #[inline]
    pub fn on_effect(&self, core: Core, effect: &Effect) {
        match effect {
            Effect::Propose { from, waiter, purpose, command } if *from == core => {
                self.record_submission(*waiter, *purpose, command);
            }
            Effect::CoreRequest {
                core_request: CoreRequest::Propose { waiter, purpose, command },
                ..
            } => self.record_submission(*waiter, *purpose, command),
            Effect::ApiReply { ticket, .. } => self.end_task_call(*ticket),
            Effect::Reply { conn, stream, body, .. } if !self.sdk_calls.borrow().is_empty() => {
                let waiter = Waiter { conn: *conn, stream: *stream };
                if let Some((request, _)) = self.sdk_calls.borrow_mut().remove(&waiter) {
                    request.finish(http_status(body.error_code));
                }
            }
            _ => {}
        }
    }

    #[inline]
    pub fn on_message(&self, core: Core, message: &Message<'_>) {
        let (waiter, outcome) = match message {
            Message::ProposalDone { to, waiter, outcome, .. } if *to == core => (waiter, outcome),
            Message::CoreReply {
                core_reply: CoreReply::ProposalDone { waiter, outcome, .. },
                ..
            } => (waiter, outcome),
            _ => return,
        };
        if let Some(submission) = self.submissions.borrow_mut().remove(waiter) {
            submission.finish(outcome.as_ref().map_err(|error| *error));
        }
    }

    fn record_submission(&self, waiter: Waiter, purpose: Purpose, command: &[u8]) {
        // All maintenance commands have the same `Waiter`, so the Raft core audits them instead.
        if purpose == Purpose::Maintenance {
            return;
        }
        let request = match waiter.conn.ticket() {
            Some(ticket) => self.task_calls.borrow_mut().remove(&ticket),
            None => self.sdk_calls.borrow_mut().remove(&waiter).map(|(request, _)| request),
        };
        if let Some(submission) = CommandSubmission::new(request, command) {
            self.submissions.borrow_mut().insert(waiter, submission);
        }
    }
}

fn http_status(error_code: i32) -> u16 {
    match error_code {
        0 => 200,
        400..600 => error_code as u16,
        _ if error_code == Code::InvalidServerStatus.number() => 503,
        _ => 400,
    }
}
