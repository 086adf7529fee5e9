//! Turns `ConfigPublishRequest` and `ConfigRemoveRequest` into commands for the Raft core.

use super::{Outcome, UnaryCall, UnaryRequest};
use crate::auth::request::config_permission;
use crate::auth::resource::{Action, Resource};
use crate::home::HomeState;
use crate::home::turn::Turn;
use crate::message::waiter::Purpose;
use crate::validate;
use crate::validate::config::Caller;
use nacre_proto::config::{ConfigPublishRequest, ConfigRemoveRequest};

impl UnaryRequest for ConfigPublishRequest<'_> {
    fn permission(&self) -> Option<(Action, Resource<'_>)> {
        config_permission(Action::Write, &self.tenant, &self.group, &self.data_id)
    }

    fn creates_subscription(&self) -> bool {
        false
    }

    fn handle(&self, home: &mut HomeState, call: &UnaryCall<'_>, turn: &mut Turn<'_>) -> Outcome {
        home.cx.conns.record_config_request(call.waiter.conn, turn.run_time_ms);
        let ip = home.cx.conns.client_ip(call.waiter);
        let caller = Caller { client_ip: &ip, user: call.author, now: turn.now };
        let (tables, rules) = (&home.cx.env.tables, &home.cx.env.settings.config);
        let command = validate::config::publish(self, None, tables, rules, caller)?;
        home.cx.env.counters.configs.publishes += 1;
        home.propose(call.waiter, Purpose::Publish, command, turn)
    }
}

impl UnaryRequest for ConfigRemoveRequest<'_> {
    fn permission(&self) -> Option<(Action, Resource<'_>)> {
        config_permission(Action::Write, &self.tenant, &self.group, &self.data_id)
    }

    fn creates_subscription(&self) -> bool {
        false
    }

    fn handle(&self, home: &mut HomeState, call: &UnaryCall<'_>, turn: &mut Turn<'_>) -> Outcome {
        let ip = home.cx.conns.client_ip(call.waiter);
        let caller = Caller { client_ip: &ip, user: call.author, now: turn.now };
        let env = &home.cx.env;
        let command =
            validate::config::removal_command(self, &env.tables, &env.settings.config, caller)?;
        home.cx.env.counters.configs.removes += 1;
        home.propose(call.waiter, Purpose::Remove, command, turn)
    }
}
