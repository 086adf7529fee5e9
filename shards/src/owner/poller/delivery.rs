//! Attaches polling clients' subscriptions to their services, and sends their UDP pushes.

use crate::auth::private;
use crate::auth::resource::for_service;
use crate::auth::{Action, Subject};
use crate::config::table::Tables;
use crate::key::ServiceKey;
use crate::limits::{CHANGES_PER_TURN_MAX, DATAGRAM_LIST_BYTES_MAX, DATAGRAMS_PER_TURN_MAX};
use crate::message::call::Poller;
use crate::message::effect::Effect;
use crate::naming::services::{Service, ServicePollers};
use crate::naming::view::Filter;
use crate::owner::context::Context;
use crate::owner::poller::{AddOutcome, Pollers, ReadyPoller};
use crate::wheel::Tick;
use bytes::Bytes;

impl Pollers {
    /// Subscribes a polling client, even to a service that has no publisher yet.
    pub fn subscribe(
        &mut self,
        cx: &mut Context<'_>,
        key: &ServiceKey,
        filter: &Filter,
        poller: Poller,
    ) {
        // Over the memory budget, the client gets no UDP pushes and relies on polling.
        if cx.env.tables.budget().admit_watches(0, 1).is_err() {
            return;
        }
        let run_time_ms = cx.run_time_ms();
        let (id, service) = cx.services.get_or_create(key, cx.now.unix_ms);
        match self.add(id, poller, filter, cx.env.tables.sharing().epoch(), run_time_ms, cx.wheel) {
            AddOutcome::New(at) => {
                let first = ServicePollers {
                    indexes: Vec::new(),
                    revision: service.revision,
                    lost_hosts: Vec::new(),
                };
                service.pollers.get_or_insert_with(|| Box::new(first)).indexes.push(at);
            }
            AddOutcome::Existing => {}
            AddOutcome::Full => cx.services.remove_if_idle(id),
        }
    }

    pub fn handle_timer(&mut self, cx: &mut Context<'_>, at: u32, tick: Tick) {
        let Some(id) = self.on_timer(at, tick, cx.run_time_ms(), cx.wheel) else { return };
        let Some(service) = cx.services.get(id) else { return };
        if let Some(pollers) = &mut service.pollers {
            pollers.indexes.retain(|other| *other != at);
            if pollers.indexes.is_empty() {
                service.pollers = None;
            }
        }
        cx.services.remove_if_idle(id);
    }

    /// Schedules the pushes of changed services. Returns true if rebuilding a list was throttled.
    fn queue_changes(&mut self, cx: &mut Context<'_>) -> bool {
        let run_time_ms = cx.run_time_ms();
        let mut is_throttled = false;
        for _ in 0..CHANGES_PER_TURN_MAX.min(cx.services.polled_change_count()) {
            let Some(id) = cx.services.pop_polled_service() else { break };
            let Some(service) = cx.services.get(id) else { continue };
            let Some(view) = service.view_to_push(cx.now.tick_ms, cx.env.view_context()) else {
                cx.services.requeue_polled_service(id);
                is_throttled = true;
                continue;
            };

            service.pollers_queued = false;
            let Some(pollers) = &mut service.pollers else { continue };
            if std::mem::replace(&mut pollers.revision, view.revision) >= view.content_revision {
                continue;
            }

            let delay_ms = view.push_due_ms.saturating_sub(cx.now.tick_ms);
            for at in &pollers.indexes {
                match delay_ms {
                    0 => self.queue_datagram(*at, run_time_ms, cx.wheel),
                    _ => self.schedule_datagram(*at, run_time_ms + delay_ms, cx.wheel),
                }
            }
        }
        is_throttled
    }

    /// Sends a bounded batch of UDP pushes. Returns true if rebuilding a large list was throttled.
    pub fn send_datagrams(&mut self, cx: &mut Context<'_>, out: &mut Vec<Effect>) -> bool {
        if !cx.env.is_push_enabled() {
            return false;
        }
        let run_time_ms = cx.run_time_ms();
        let is_throttled = self.queue_changes(cx);
        let tables = &cx.env.tables;
        // Reuse the last list: a service's subscriptions are adjacent and often share a filter.
        let mut last: Option<(_, Box<str>, u64, Bytes)> = None;
        for _ in 0..DATAGRAMS_PER_TURN_MAX {
            let Some(ready) = self.next_ready() else { return is_throttled };
            let ReadyPoller { at, service: id, to, filter, user, sharing_epoch } = ready;
            if cx.services.withhold_if_incomplete(id) {
                continue;
            }
            let Some(service) = cx.services.get(id) else { continue };
            if tables.sharing().needs_reauthorization(service.key.namespace(), sharing_epoch) {
                continue;
            }
            let is_denied = !may_read(tables, user, service);
            if is_denied
                && !private::is_service_hidden(&tables.identities().load(), user, &service.key)
            {
                continue;
            }
            let clusters = filter.clusters.as_deref().unwrap_or("");
            let same = last.as_ref().filter(|it| it.0 == (id, is_denied) && *it.1 == *clusters);
            let (number, list) = match same {
                Some((.., number, list)) => (*number, list.clone()),
                None => {
                    let context = cx.env.view_context();
                    let Some(view) = service.view_to_push(cx.now.tick_ms, context) else {
                        self.requeue_front(at);
                        return true;
                    };
                    let list = match is_denied {
                        true => view.without_instances().grouped_body(filter),
                        false => view.grouped_body(filter),
                    };
                    let clusters = clusters.into();
                    let number = self.next_datagram_number(cx.now.unix_ms);
                    last = Some(((id, is_denied), clusters, number, list.clone()));
                    (number, list)
                }
            };
            if list.len() > DATAGRAM_LIST_BYTES_MAX {
                continue;
            }
            self.record_sent(at, number, run_time_ms, cx.wheel);
            out.push(Effect::Datagram { to, number, list });
        }
        false
    }
}

/// Whether a polling client may read the service. Checked per datagram, as permissions can change.
fn may_read(tables: &Tables, user: Option<&Subject>, service: &Service) -> bool {
    let Some(user) = user else { return true };
    tables.identities().load().authorize(user, Action::Read, &for_service(&service.key)).is_ok()
}
