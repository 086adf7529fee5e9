//! HTTP config writes and long polls (`http-api.md` 2, 5, 6), with gRPC's checks.

use crate::config::change::observation::SignalKind;
use crate::config::change::selection::ClientId;
use crate::durable::admission;
use crate::durable::command::{CapacityDraft, Command, GrayDraft, NamespaceDraft};
use crate::home::HomeState;
use crate::home::turn::Turn;
use crate::key::{Core, Owner};
use crate::message::CoreRequest;
use crate::message::config::{BatchAction, Call, ConfigBatchRequest, WriteSource};
use crate::message::result::{CallError, CallResult};
use crate::message::waiter::{Purpose, Waiter};
use crate::validate;
use crate::validate::config::Caller;
use crate::validate::config::ai_publish_command;
use bytes::Bytes;
use nacre_proto::config::ConfigPublishRequest;

fn to_caller<'a>(source: &'a WriteSource, turn: &Turn<'_>) -> Caller<'a> {
    Caller { client_ip: &source.client_ip, user: &source.user, now: turn.now }
}

impl HomeState {
    pub(crate) fn on_config_api_call(
        &mut self,
        ticket: u32,
        call: Call,
        turn: &mut Turn<'_>,
    ) -> Result<(), CallError> {
        let env = &mut self.cx.env;
        let (tables, rules) = (&env.tables, &env.settings.config);
        match call {
            Call::Publish { request, source } => {
                self.propose_publish(ticket, &request, None, &source, turn)
            }
            Call::Batch { batch, source } => self.propose_batch(ticket, &batch, &source, turn),
            Call::PublishGray { request, gray, source } => {
                let gray = validate::gray::validate_gray_release(&gray)?;
                self.propose_publish(ticket, &request, Some(gray), &source, turn)
            }
            Call::RemoveGray { request, source } => {
                let caller = to_caller(&source, turn);
                let command =
                    validate::config::gray_removal_command(&request, tables, rules, caller)?;
                env.counters.configs.removes += 1;
                self.propose_with_purpose(source.purpose, ticket, command, turn)
            }
            Call::Remove { request, source } => {
                let caller = to_caller(&source, turn);
                let command = validate::config::removal_command(&request, tables, rules, caller)?;
                env.counters.configs.removes += 1;
                self.propose_with_purpose(source.purpose, ticket, command, turn)
            }
            Call::RegistryPublish { request, source } => {
                let caller = to_caller(&source, turn);
                let command = ai_publish_command(&request, tables, rules, caller)?;
                env.counters.configs.publishes += 1;
                self.propose_with_purpose(source.purpose, ticket, command, turn)
            }
            Call::RegistryRemove { request, source } => {
                let caller = to_caller(&source, turn);
                let command =
                    validate::config::ai_removal_command(&request, tables, rules, caller)?;
                env.counters.configs.removes += 1;
                self.propose_with_purpose(source.purpose, ticket, command, turn)
            }
            Call::Namespace { id, name, description, exists } => {
                let (id, name, description) = (&*id, &*name, &*description);
                let draft = NamespaceDraft { at_ms: turn.now.unix_ms, id, name, description };
                let command =
                    if exists { Command::UpdateNamespace } else { Command::CreateNamespace };
                self.propose_for_api_call(ticket, command(draft).encode(), turn)
            }
            Call::Capacity { scope, id, sizes } => {
                let draft = CapacityDraft { at_ms: turn.now.unix_ms, scope, id: &id, sizes };
                self.propose_for_api_call(ticket, Command::SetCapacity(draft).encode(), turn)
            }
            Call::Poll(poll) => self.listeners.on_long_poll(&mut self.cx, ticket, *poll, turn),
            Call::CancelPoll => {
                self.cancel_poll(ticket, turn);
                Ok(())
            }
            Call::QueryClients { core, query } => {
                let waiter = Waiter::for_ticket(env.home, ticket);
                let request = CoreRequest::QueryClients { waiter, query: Box::new(query) };
                self.send_request_to_core(core, request, turn)
            }
        }
    }

    fn cancel_poll(&mut self, ticket: u32, turn: &Turn<'_>) {
        if self.cx.env.tables.changes().has_rollouts()
            && let Some(address) = self.listeners.polls().client_ip(ticket)
        {
            let client = ClientId { address: address.to_owned(), source: None };
            self.signals.record(SignalKind::PollAborted, client, turn.now.unix_ms);
        }
        self.listeners.cancel_poll(&mut self.cx, ticket);
    }

    fn propose_publish(
        &mut self,
        ticket: u32,
        request: &ConfigPublishRequest<'_>,
        gray: Option<GrayDraft<'_>>,
        source: &WriteSource,
        turn: &mut Turn<'_>,
    ) -> Result<(), CallError> {
        let caller = to_caller(source, turn);
        let (tables, rules) = (&self.cx.env.tables, &self.cx.env.settings.config);
        let command = validate::config::publish(request, gray, tables, rules, caller)?;
        self.cx.env.counters.configs.publishes += 1;
        self.propose_with_purpose(source.purpose, ticket, command, turn)
    }

    fn propose_batch(
        &mut self,
        ticket: u32,
        batch: &ConfigBatchRequest,
        source: &WriteSource,
        turn: &mut Turn<'_>,
    ) -> Result<(), CallError> {
        let caller = to_caller(source, turn);
        let (tables, rules) = (&self.cx.env.tables, &self.cx.env.settings.config);
        validate::read::check_ready(tables)?;
        let command = validate::batch::build_command(batch, tables, rules, caller)?;
        if let Some(earlier) = batch.dry_run {
            let outcome = admission::dry_run(tables, &command, earlier);
            turn.reply(ticket, outcome.map_or_else(CallResult::Proposed, |()| CallResult::Done));
            return Ok(());
        }
        for item in &batch.items {
            match item.action {
                BatchAction::Publish => self.cx.env.counters.configs.publishes += 1,
                BatchAction::Delete => self.cx.env.counters.configs.removes += 1,
                BatchAction::Keep | BatchAction::Claim => {}
            }
        }
        self.propose_with_purpose(source.purpose, ticket, command, turn)
    }

    fn send_request_to_core(
        &mut self,
        core: Core,
        core_request: CoreRequest,
        turn: &mut Turn<'_>,
    ) -> Result<(), CallError> {
        if core.0 >= self.cx.env.map.cores {
            return Err(CallError::invalid("invalid core number"));
        }
        let to = Owner(core);
        if !self.cx.env.queues.has_capacity(to, turn) {
            return Err(CallError::busy("Server is busy, please try again later."));
        }
        self.cx.env.queues.send(to, core_request, turn);
        Ok(())
    }

    /// Sends a command to the Raft core; the result arrives as a `ProposalDone` reply.
    pub(crate) fn propose_for_api_call(
        &mut self,
        ticket: u32,
        command: Bytes,
        turn: &mut Turn<'_>,
    ) -> Result<(), CallError> {
        self.propose_with_purpose(Purpose::Http, ticket, command, turn)
    }

    fn propose_with_purpose(
        &mut self,
        purpose: Purpose,
        ticket: u32,
        command: Bytes,
        turn: &mut Turn<'_>,
    ) -> Result<(), CallError> {
        if purpose == Purpose::HttpBulk {
            validate::config::check_bulk_command(&command, &self.cx.env.tables)?;
        }
        let raft_core = self.cx.env.map.raft_core();
        if !self.cx.env.queues.has_capacity(raft_core, turn) {
            return Err(CallError::busy("Server is busy, please try again later."));
        }
        let waiter = Waiter::for_ticket(self.cx.conns.table().home(), ticket);
        self.cx.env.queues.send(raft_core, CoreRequest::Propose { waiter, purpose, command }, turn);
        Ok(())
    }
}
