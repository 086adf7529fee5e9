//! Writes and long polls of the HTTP API (`http-api.md` 2, 5, 6), with the same rules as gRPC; and the
//! listeners of this core.

use crate::config::md5::md5_of;
use crate::durable::admission;
use crate::durable::command::{CapacityDraft, Command, GrayDraft, NamespaceDraft};
use crate::home::HomeState;
use crate::home::config::notify::Listener;
use crate::home::conns::connection::Connection;
use crate::home::push::fuzzy::Configs;
use crate::home::push::subscription::Subscription;
use crate::home::turn::Turn;
use crate::key::{Core, Owner};
use crate::message::CoreRequest;
use crate::message::answer::{Answer, Refused};
use crate::message::config::{BatchAction, BatchRequest, By, Call, ListenerFilter};
use crate::message::waiter::{Purpose, Waiter};
use crate::response::config::group_key;
use crate::validate;
use crate::validate::config::Caller;
use bytes::Bytes;
use nacre_proto::config::ConfigPublishRequest;

impl HomeState {
    /// Handles one call. The answer is sent now or later.
    pub(crate) fn config_open(
        &mut self,
        ticket: u32,
        call: Call,
        turn: &mut Turn<'_>,
    ) -> Result<(), Refused> {
        match call {
            Call::Publish { request, by } => self.publish_for(ticket, &request, None, &by, turn),
            Call::Batch { batch, by } => self.batch_for(ticket, &batch, &by, turn),
            Call::PublishGray { request, gray, by } => {
                self.publish_for(ticket, &request, Some(validate::gray::draft(&gray)?), &by, turn)
            }
            Call::RemoveGray { request, by } => {
                let asker = Caller { client_ip: &by.client_ip, user: &by.user, now: turn.now };
                let command =
                    validate::config::remove_gray(&request, &self.settings.config, asker)?;
                self.counters.configs.removes += 1;
                self.propose_for(by.purpose, ticket, command, turn)
            }
            Call::Remove { request, by } => {
                let asker = Caller { client_ip: &by.client_ip, user: &by.user, now: turn.now };
                let command = validate::config::remove(&request, &self.settings.config, asker)?;
                self.counters.configs.removes += 1;
                self.propose_for(by.purpose, ticket, command, turn)
            }
            Call::RegistryPublish { request, by } => {
                let asker = Caller { client_ip: &by.client_ip, user: &by.user, now: turn.now };
                let (tables, rules) = (&self.config_tables, &self.settings.config);
                let command = validate::config::registry_publish(&request, tables, rules, asker)?;
                self.counters.configs.publishes += 1;
                self.propose_for(by.purpose, ticket, command, turn)
            }
            Call::RegistryRemove { request, by } => {
                let asker = Caller { client_ip: &by.client_ip, user: &by.user, now: turn.now };
                let command =
                    validate::config::registry_remove(&request, &self.settings.config, asker)?;
                self.counters.configs.removes += 1;
                self.propose_for(by.purpose, ticket, command, turn)
            }
            Call::Namespace { id, name, description, exists } => {
                let (id, name, description) = (&*id, &*name, &*description);
                let draft = NamespaceDraft { at_ms: turn.now.unix_ms, id, name, description };
                let command = match exists {
                    true => Command::UpdateNamespace(draft),
                    false => Command::CreateNamespace(draft),
                };
                self.propose_open(ticket, command.encode(), turn)
            }
            Call::Capacity { scope, id, sizes } => {
                let draft = CapacityDraft { at_ms: turn.now.unix_ms, scope, id: &id, sizes };
                self.propose_open(ticket, Command::SetCapacity(draft).encode(), turn)
            }
            Call::Poll(poll) => self.poll(ticket, *poll, turn),
            Call::Leave => {
                self.polls.leave(ticket, &self.config_tables);
                Ok(())
            }
            Call::Listeners { core, of } => {
                let waiter = Waiter::of_ticket(self.table.home(), ticket);
                self.ask_core(core, CoreRequest::Listeners { waiter, of: Box::new(of) }, turn)
            }
            Call::QueryClients { core, query } => {
                let waiter = Waiter::of_ticket(self.table.home(), ticket);
                let request = CoreRequest::QueryClients { waiter, query: Box::new(query) };
                self.ask_core(core, request, turn)
            }
        }
    }

    fn publish_for(
        &mut self,
        ticket: u32,
        request: &ConfigPublishRequest<'_>,
        gray: Option<GrayDraft<'_>>,
        by: &By,
        turn: &mut Turn<'_>,
    ) -> Result<(), Refused> {
        let asker = Caller { client_ip: &by.client_ip, user: &by.user, now: turn.now };
        let (tables, rules) = (&self.config_tables, &self.settings.config);
        let command = validate::config::publish(request, gray, tables, rules, asker)?;
        self.counters.configs.publishes += 1;
        self.propose_for(by.purpose, ticket, command, turn)
    }

    fn batch_for(
        &mut self,
        ticket: u32,
        batch: &BatchRequest,
        by: &By,
        turn: &mut Turn<'_>,
    ) -> Result<(), Refused> {
        let caller = Caller { client_ip: &by.client_ip, user: &by.user, now: turn.now };
        let (tables, rules) = (&self.config_tables, &self.settings.config);
        validate::read::serving(tables)?;
        let command = validate::batch::command(batch, tables, rules, caller)?;
        if batch.dry_run {
            let outcome = admission::dry_run(tables, &command);
            turn.answer(ticket, outcome.map_or_else(Answer::Proposed, |()| Answer::Done));
            return Ok(());
        }
        for item in &batch.items {
            match item.action {
                BatchAction::Publish => self.counters.configs.publishes += 1,
                BatchAction::Delete => self.counters.configs.removes += 1,
                BatchAction::Keep | BatchAction::Claim => {}
            }
        }
        self.propose_for(by.purpose, ticket, command, turn)
    }

    fn ask_core(
        &mut self,
        core: Core,
        core_request: CoreRequest,
        turn: &mut Turn<'_>,
    ) -> Result<(), Refused> {
        if core.0 >= self.map.cores {
            return Err(Refused::invalid("invalid core number"));
        }
        let to = Owner(core);
        if !self.lanes.has_room(to, turn) {
            return Err(Refused::busy("Server is busy, please try again later."));
        }
        self.lanes.send(to, core_request, turn);
        Ok(())
    }

    /// Sends a command to the Raft core; the result arrives as [`Answer::Proposed`].
    pub(crate) fn propose_open(
        &mut self,
        ticket: u32,
        command: Bytes,
        turn: &mut Turn<'_>,
    ) -> Result<(), Refused> {
        self.propose_for(Purpose::Open, ticket, command, turn)
    }

    fn propose_for(
        &mut self,
        purpose: Purpose,
        ticket: u32,
        command: Bytes,
        turn: &mut Turn<'_>,
    ) -> Result<(), Refused> {
        if purpose == Purpose::OpenMany {
            validate::config::bulk(&command, &self.config_tables)?;
        }
        let durable = self.map.durable();
        if !self.lanes.has_room(durable, turn) {
            return Err(Refused::busy("Server is busy, please try again later."));
        }
        let waiter = Waiter::of_ticket(self.table.home(), ticket);
        self.lanes.send(durable, CoreRequest::Propose { waiter, purpose, command }, turn);
        Ok(())
    }

    /// The listeners on this core: connections and held polls. An address with several listeners is
    /// contained several times. Scans the listeners of the config, or all listeners for an address.
    pub(crate) fn listeners_of(&self, of: &ListenerFilter) -> Answer {
        let mut found = Vec::new();
        match of {
            ListenerFilter::Config(key) => {
                if let Some(config) = self.listeners.topic(key) {
                    for index in &self.listeners.topics[config].subscribers {
                        let listener = &self.listeners.records[*index];
                        let connection = self.table.at(listener.conn);
                        let ip = connection.map(Connection::client_ip_text).unwrap_or_default();
                        found.push((ip, md5_text(&listener.client)));
                    }
                }
                self.polls.waiting_for(key, |ip, md5| found.push((ip.to_owned(), md5)));
            }
            ListenerFilter::Client(ip) => {
                let is_theirs = |listener: &Subscription<Configs>| {
                    let connection = self.table.at(listener.conn);
                    connection.is_some_and(|connection| *connection.client_ip_text() == **ip)
                };
                for (_, listener) in self.listeners.records.iter() {
                    if is_theirs(listener) {
                        let key = &self.listeners.topics[listener.topic].key;
                        found.push((group_key(key), md5_text(&listener.client)));
                    }
                }
                self.polls.polled_by(ip, |key, md5| found.push((group_key(key), md5)));
            }
        }
        Answer::Listeners { cores: self.map.cores, found }
    }
}

fn md5_text(listener: &Listener) -> String {
    md5_of(listener.md5)
}
