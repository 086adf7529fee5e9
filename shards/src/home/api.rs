//! Calls of the HTTP API. The caller has no connection record here; a ticket identifies the call.

use crate::home::HomeState;
use crate::home::turn::{Phase, Turn};
use crate::key::{Core, Owner};
use crate::limits::REFUSED_DELAY_MS;
use crate::message::CoreRequest;
use crate::message::answer::{Answer, Reason, Refused};
use crate::message::call::Call;
use crate::message::checked_call::Approved;
use crate::message::waiter::Waiter;
use crate::validate::call::CallContext;
use crate::{response, validate};
use nacre_proto::request::Kind;

impl HomeState {
    /// Handles one call. Its response is an [`crate::message::effect::Effect::Answer`].
    pub(crate) fn open(&mut self, ticket: u32, call: Call, turn: &mut Turn<'_>) {
        if let Err(refused) = self.open_ask(ticket, call, turn) {
            match refused.reason {
                Reason::Busy => self.cx.env.counters.refusals.lane_full += 1,
                _ => self.cx.env.counters.refusals.invalid += 1,
            }
            turn.answer(ticket, Answer::Refused(refused));
        }
    }

    fn open_ask(&mut self, ticket: u32, call: Call, turn: &mut Turn<'_>) -> Result<(), Refused> {
        let waiter = Waiter::of_ticket(self.cx.conns.table().home(), ticket);
        // These work while the node is starting or stopping, too.
        let call = match call {
            Call::Inspection { core, look } => {
                return self.send_to(core, CoreRequest::Inspection { waiter, look }, turn);
            }
            Call::Distro { core, request } => {
                return self.send_to(core, CoreRequest::Distro { waiter, request }, turn);
            }
            Call::Reset { core, reset } => {
                return self.send_to(core, CoreRequest::Reset { waiter, reset }, turn);
            }
            call => call,
        };
        if self.cx.env.phase == Phase::Starting {
            return Err(Refused::busy("server is STARTING now, please try again later!"));
        }
        let call = match call {
            Call::Propose(command) => return self.propose_open(ticket, command, turn),
            Call::ReadState(question) => {
                let durable = self.cx.env.map.durable();
                if !self.cx.env.lanes.has_room(durable, turn) {
                    return Err(Refused::busy("Server is busy, please try again later."));
                }
                self.cx.env.lanes.send(durable, CoreRequest::ReadState { waiter, question }, turn);
                return Ok(());
            }
            Call::Lock(call) => return self.open_lock(waiter, call, turn),
            Call::Config(call) => return self.config_open(ticket, call, turn),
            Call::Follow { name, after } => {
                let key = validate::call::key_of(&name, self.cx.env.settings.naming.param_check)?;
                return self.followers.follow_next(&mut self.cx, ticket, key, after, turn);
            }
            Call::Unfollow => {
                self.followers.unfollow(ticket, &mut self.cx.env.wheel, turn);
                return Ok(());
            }
            call => call,
        };
        let mut means =
            CallContext { rules: &self.cx.env.settings.naming, now: turn.now, ids: &mut self.ids };
        let order = validate::call::accept(call, &mut means)?;
        let to = self.core_of(&order);
        if !self.cx.env.lanes.has_room(to, turn) {
            return Err(Refused::busy("Server is busy, please try again later."));
        }
        self.cx.env.lanes.send(to, CoreRequest::Open { waiter, order: Box::new(order) }, turn);
        Ok(())
    }

    /// Sends a request that names its core.
    fn send_to(
        &mut self,
        core: Core,
        request: CoreRequest,
        turn: &mut Turn<'_>,
    ) -> Result<(), Refused> {
        let to = Owner(core);
        if core.0 >= self.cx.env.map.cores || !self.cx.env.lanes.has_room(to, turn) {
            return Err(Refused::busy("Server is busy, please try again later."));
        }
        self.cx.env.lanes.send(to, request, turn);
        Ok(())
    }

    /// Handles the response of an owner core: passes it to the caller, or sends the approved
    /// command to the Raft core.
    pub(crate) fn opened(&mut self, waiter: Waiter, answer: Answer, turn: &mut Turn<'_>) {
        if waiter == Waiter::of_verification(self.cx.env.home) {
            return self.listeners.round_ended(&mut self.cx, &answer);
        }
        let answer = match answer {
            Answer::Lock(reply) => return self.cx.conns.lock_replied(waiter, reply, turn),
            Answer::Approved(approved) => match self.approved(waiter, approved, turn) {
                Ok(()) => return,
                Err(refused) => Answer::Refused(refused),
            },
            answer => answer,
        };
        if let Some(ticket) = waiter.conn.ticket() {
            return turn.answer(ticket, answer);
        }
        match answer {
            Answer::Refused(refused) if refused.reason == Reason::Busy => {
                let body =
                    response::naming::typed_error(Kind::PersistentInstance, 503, &refused.text);
                self.cx.conns.answer_late(waiter, body, REFUSED_DELAY_MS, turn);
            }
            Answer::Refused(refused) => {
                self.cx.env.counters.refusals.invalid += 1;
                let body =
                    response::naming::exception(i32::from(refused.reason.number()), &refused.text);
                self.cx.conns.answer(waiter, body, turn);
            }
            other => debug_assert!(false, "{other:?} is not a response to a connection's call"),
        }
    }

    fn approved(
        &mut self,
        waiter: Waiter,
        Approved { purpose, command }: Approved,
        turn: &mut Turn<'_>,
    ) -> Result<(), Refused> {
        let durable = self.cx.env.map.durable();
        if !self.cx.env.lanes.has_room(durable, turn) {
            self.cx.env.counters.refusals.lane_full += 1;
            return Err(Refused::busy("Server is busy, please try again later."));
        }
        self.cx.env.lanes.send(durable, CoreRequest::Propose { waiter, purpose, command }, turn);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use crate::home::fixture::{Fixture, OWNER};
    use crate::key::{Core, Home, Map, ServiceKey};
    use crate::limits::LaneLimits;
    use crate::message::answer::Answer;
    use crate::message::answer::Reason;
    use crate::message::call::{Call, Name};
    use crate::message::effect::Effect;
    use crate::message::waiter::Waiter;
    use crate::message::{CoreReply, CoreRequest, Message};
    use crate::response;
    use crate::settings::Settings;

    /// A call about a service that the other core owns.
    fn delete() -> Call {
        let names = (0..).map(|number| format!("s{number}"));
        let others = |name: &String| {
            let key = ServiceKey::from_valid("public", "DEFAULT_GROUP", name);
            Map { cores: 2 }.owner(&key).0 == OWNER
        };
        let service = names.into_iter().find(others).expect("the sequence is infinite");
        Call::Delete { name: Name { service, ..Name::default() } }
    }

    fn call(bench: &mut Fixture, ticket: u32, call: Call) -> Vec<Effect> {
        bench.handle(Message::Open { ticket, call })
    }

    fn status(effects: &[Effect]) -> (u32, Reason) {
        match effects {
            [Effect::Answer { ticket, answer: Answer::Refused(refused) }] => {
                (*ticket, refused.reason)
            }
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn a_call_goes_to_the_owner_and_its_answer_to_the_ticket() {
        let mut bench = Fixture::new(Settings::default());
        let effects = call(&mut bench, 7, delete());
        let [Effect::CoreRequest { to, core_request: CoreRequest::Open { waiter, .. } }] =
            &effects[..]
        else {
            panic!("{effects:?}")
        };
        assert_eq!(to.0, OWNER);
        let effects = bench.tell(CoreReply::Opened { waiter: *waiter, answer: Answer::Done });
        assert_eq!(effects, [Effect::Answer { ticket: 7, answer: Answer::Done }]);
        // Responses to other requests can go to a ticket, too.
        call(&mut bench, 9, delete());
        let waiter = Waiter::of_ticket(Home(Core(0)), 9);
        let effects = bench.tell(CoreReply::Answer { waiter, body: response::naming::health() });
        let answer = Answer::Body(response::naming::health());
        assert_eq!(effects, [Effect::Answer { ticket: 9, answer }]);
    }

    #[test]
    fn what_is_refused_is_answered_at_once() {
        let mut bench = Fixture::new(Settings::default());
        let nameless = Call::Delete { name: Name::default() };
        assert_eq!(status(&call(&mut bench, 1, nameless)), (1, Reason::Invalid));
        let mut starting = Fixture::starting(Settings::default());
        assert_eq!(status(&call(&mut starting, 2, delete())), (2, Reason::Busy));
    }

    #[test]
    fn a_full_lane_refuses_and_takes_again_when_answered() {
        let lanes = LaneLimits { requests_max: 4, requests_reserved: 1, changes_max: 1 };
        let settings = Settings { lanes: Some(lanes), ..Settings::default() };
        let mut bench = Fixture::new(settings);
        for ticket in 0..3 {
            assert!(matches!(call(&mut bench, ticket, delete())[..], [Effect::CoreRequest { .. }]));
        }
        for ticket in 3..6 {
            assert!(call(&mut bench, ticket, delete()).is_empty(), "it is queued");
        }
        assert_eq!(status(&call(&mut bench, 6, delete())), (6, Reason::Busy));
        assert_eq!(bench.home.cx.env.counters.refusals.lane_full, 1);
        let waiter = Waiter::of_ticket(Home(Core(0)), 0);
        bench.tell(CoreReply::Opened { waiter, answer: Answer::Done });
        assert!(matches!(call(&mut bench, 7, delete())[..], [Effect::CoreRequest { .. }]));
    }
}
