//! Handles calls from the HTTP API. They have no connection record; a ticket identifies each call.

use crate::config::change::selection::ClientId;
use crate::home::HomeState;
use crate::home::push::watcher::WatchCall;
use crate::home::turn::{Phase, Turn};
use crate::key::{Core, Owner};
use crate::limits::REJECTION_DELAY_MS;
use crate::message::CoreRequest;
use crate::message::call::Call;
use crate::message::checked_call::ApprovedCommand;
use crate::message::result::{CallError, CallResult, ErrorKind};
use crate::message::waiter::Waiter;
use crate::validate::call::CallContext;
use crate::{response, validate};
use nacre_proto::request::Kind;

impl HomeState {
    /// Handles one call. Its response is an [`crate::message::effect::Effect::ApiReply`].
    pub(crate) fn on_api_call(&mut self, ticket: u32, call: Call, turn: &mut Turn<'_>) {
        if let Err(rejection) = self.dispatch_api_call(ticket, call, turn) {
            match rejection.reason {
                ErrorKind::Busy => self.cx.env.counters.rejections.queue_full += 1,
                _ => self.cx.env.counters.rejections.invalid += 1,
            }
            turn.reply(ticket, CallResult::Rejected(rejection));
        }
    }

    fn dispatch_api_call(
        &mut self,
        ticket: u32,
        call: Call,
        turn: &mut Turn<'_>,
    ) -> Result<(), CallError> {
        let waiter = Waiter::for_ticket(self.cx.conns.table().home(), ticket);
        // The calls in this match are served even while the node is starting or stopping.
        let call = match call {
            Call::Inspection { core, query } => {
                let request = CoreRequest::Inspection { waiter, query };
                return self.try_send_to_core(core, request, turn);
            }
            Call::Distro { core, request } => {
                return self.try_send_to_core(core, CoreRequest::Distro { waiter, request }, turn);
            }
            Call::RecordOrigin { instance, source } => {
                self.origins.record(instance, (source, turn.now.unix_ms));
                turn.reply(ticket, CallResult::Done);
                return Ok(());
            }
            Call::RecordSignal { kind, ip } => {
                self.signals.record(kind, ClientId { address: ip, source: None }, turn.now.unix_ms);
                turn.reply(ticket, CallResult::Done);
                return Ok(());
            }
            Call::Reset { core, reset } => {
                return self.try_send_to_core(core, CoreRequest::Reset { waiter, reset }, turn);
            }
            call => call,
        };
        if self.cx.env.phase == Phase::Starting {
            return Err(CallError::busy("server is STARTING now, please try again later!"));
        }
        let call = match call {
            Call::Propose(command) => return self.propose_for_api_call(ticket, command, turn),
            Call::ReadState(query) => {
                let raft_core = self.cx.env.map.raft_core();
                if !self.cx.env.queues.has_capacity(raft_core, turn) {
                    return Err(CallError::busy("Server is busy, please try again later."));
                }
                self.cx.env.queues.send(raft_core, CoreRequest::ReadState { waiter, query }, turn);
                return Ok(());
            }
            Call::Lock(call) => return self.forward_lock_call(waiter, call, turn),
            Call::Config(call) => return self.on_config_api_call(ticket, call, turn),
            Call::Watch { name, after, merges, is_consumer } => {
                let key =
                    validate::call::validated_key(&name, self.cx.env.settings.naming.param_check)?;
                let call = WatchCall { ticket, after, merges, is_consumer };
                return self.watchers.watch_next(&mut self.cx, key, call, turn);
            }
            Call::CancelWatch => {
                self.watchers.cancel_watch(ticket, &mut self.cx.env.wheel, turn);
                return Ok(());
            }
            call => call,
        };
        let mut context =
            CallContext { rules: &self.cx.env.settings.naming, now: turn.now, ids: &mut self.ids };
        let checked = validate::call::validate_call(call, &mut context)?;
        let to = self.target_core(&checked);
        if !self.cx.env.queues.has_capacity(to, turn) {
            return Err(CallError::busy("Server is busy, please try again later."));
        }
        self.cx.env.queues.send(to, CoreRequest::ApiCall { waiter, call: Box::new(checked) }, turn);
        Ok(())
    }

    fn try_send_to_core(
        &mut self,
        core: Core,
        request: CoreRequest,
        turn: &mut Turn<'_>,
    ) -> Result<(), CallError> {
        let to = Owner(core);
        if core.0 >= self.cx.env.map.cores || !self.cx.env.queues.has_capacity(to, turn) {
            return Err(CallError::busy("Server is busy, please try again later."));
        }
        self.cx.env.queues.send(to, request, turn);
        Ok(())
    }

    /// Passes an owner core's reply to the API caller, or proposes the command that it approved.
    pub(crate) fn on_api_reply(&mut self, waiter: Waiter, result: CallResult, turn: &mut Turn<'_>) {
        if waiter == Waiter::for_verification(self.cx.env.home) {
            return self.listeners.on_verification_result(&mut self.cx, &result);
        }
        let result = match result {
            CallResult::Lock(reply) => return self.cx.conns.on_lock_reply(waiter, reply, turn),
            CallResult::Approved(approved) => match self.propose_approved(waiter, approved, turn) {
                Ok(()) => return,
                Err(rejection) => CallResult::Rejected(rejection),
            },
            result => result,
        };
        if let Some(ticket) = waiter.conn.ticket() {
            return turn.reply(ticket, result);
        }
        match result {
            CallResult::Rejected(rejection) if rejection.reason == ErrorKind::Busy => {
                let body =
                    response::naming::typed_error(Kind::PersistentInstance, 503, &rejection.text);
                self.cx.conns.respond_after(waiter, body, REJECTION_DELAY_MS, turn);
            }
            CallResult::Rejected(rejection) => {
                self.cx.env.counters.rejections.invalid += 1;
                let body = response::naming::exception_response(
                    i32::from(rejection.reason.http_status()),
                    &rejection.text,
                );
                self.cx.conns.respond(waiter, body, turn);
            }
            other => debug_assert!(false, "{other:?} is not a response to a connection's call"),
        }
    }

    fn propose_approved(
        &mut self,
        waiter: Waiter,
        ApprovedCommand { purpose, command }: ApprovedCommand,
        turn: &mut Turn<'_>,
    ) -> Result<(), CallError> {
        let raft_core = self.cx.env.map.raft_core();
        if !self.cx.env.queues.has_capacity(raft_core, turn) {
            self.cx.env.counters.rejections.queue_full += 1;
            return Err(CallError::busy("Server is busy, please try again later."));
        }
        self.cx.env.queues.send(raft_core, CoreRequest::Propose { waiter, purpose, command }, turn);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use crate::home::fixture::{Fixture, OWNER};
    use crate::key::{Core, CoreMap, Home, ServiceKey};
    use crate::limits::QueueLimits;
    use crate::message::call::{Call, RawName};
    use crate::message::effect::Effect;
    use crate::message::result::CallResult;
    use crate::message::result::ErrorKind;
    use crate::message::waiter::Waiter;
    use crate::message::{CoreReply, CoreRequest, Message};
    use crate::response;
    use crate::settings::Settings;

    /// Builds a `Delete` call for a service that the other core owns.
    fn delete_call() -> Call {
        let names = (0..).map(|number| format!("s{number}"));
        let others = |name: &String| {
            let key = ServiceKey::from_valid("public", "DEFAULT_GROUP", name);
            CoreMap { cores: 2 }.owner(&key).0 == OWNER
        };
        let service = names.into_iter().find(others).expect("the sequence is infinite");
        Call::Delete { name: RawName { service, ..RawName::default() } }
    }

    fn call(fixture: &mut Fixture, ticket: u32, call: Call) -> Vec<Effect> {
        fixture.handle(Message::ApiCall { ticket, call })
    }

    fn expect_rejection(effects: &[Effect]) -> (u32, ErrorKind) {
        match effects {
            [Effect::ApiReply { ticket, result: CallResult::Rejected(refused) }] => {
                (*ticket, refused.reason)
            }
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn api_call_is_sent_to_owner_and_reply_carries_its_ticket() {
        let mut fixture = Fixture::new(Settings::default());
        let effects = call(&mut fixture, 7, delete_call());
        let [Effect::CoreRequest { to, core_request: CoreRequest::ApiCall { waiter, .. } }] =
            &effects[..]
        else {
            panic!("{effects:?}")
        };
        assert_eq!(to.0, OWNER);
        let effects = fixture
            .deliver_reply(CoreReply::ApiReply { waiter: *waiter, result: CallResult::Done });
        assert_eq!(effects, [Effect::ApiReply { ticket: 7, result: CallResult::Done }]);
        // The home core also accepts a `CoreReply::Response` for an API call's ticket.
        call(&mut fixture, 9, delete_call());
        let waiter = Waiter::for_ticket(Home(Core(0)), 9);
        let effects = fixture.deliver_reply(CoreReply::Response {
            waiter,
            body: response::naming::health_check_response(),
        });
        let answer = CallResult::Body(response::naming::health_check_response());
        assert_eq!(effects, [Effect::ApiReply { ticket: 9, result: answer }]);
    }

    #[test]
    fn rejected_call_gets_immediate_reply() {
        let mut fixture = Fixture::new(Settings::default());
        let nameless = Call::Delete { name: RawName::default() };
        assert_eq!(expect_rejection(&call(&mut fixture, 1, nameless)), (1, ErrorKind::Invalid));
        let mut starting = Fixture::new_unstarted(Settings::default());
        assert_eq!(expect_rejection(&call(&mut starting, 2, delete_call())), (2, ErrorKind::Busy));
    }

    #[test]
    fn full_queue_rejects_calls_until_a_reply_arrives() {
        let limits = QueueLimits { requests_max: 4, requests_reserved: 1, changes_max: 1 };
        let settings = Settings { queues: Some(limits), ..Settings::default() };
        let mut fixture = Fixture::new(settings);
        for ticket in 0..3 {
            assert!(matches!(
                call(&mut fixture, ticket, delete_call())[..],
                [Effect::CoreRequest { .. }]
            ));
        }
        for ticket in 3..6 {
            assert!(call(&mut fixture, ticket, delete_call()).is_empty(), "it is queued");
        }
        assert_eq!(expect_rejection(&call(&mut fixture, 6, delete_call())), (6, ErrorKind::Busy));
        assert_eq!(fixture.home.cx.env.counters.rejections.queue_full, 1);
        let waiter = Waiter::for_ticket(Home(Core(0)), 0);
        fixture.deliver_reply(CoreReply::ApiReply { waiter, result: CallResult::Done });
        assert!(matches!(call(&mut fixture, 7, delete_call())[..], [Effect::CoreRequest { .. }]));
    }
}
