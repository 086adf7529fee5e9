//! Completes watch calls, and subscribes to each watched service at the core that owns it.

use crate::home::context::Context;
use crate::home::fuzzy::Services;
use crate::home::push::Subscriptions;
use crate::home::push::merge::MergeGate;
use crate::home::push::watcher::{IDLE_MS, WatchCall, WatchedService, Watchers};
use crate::home::turn::{Phase, Turn};
use crate::key::ServiceKey;
use crate::limits::WATCHED_PER_CORE_MAX;
use crate::message::result::{CallError, CallResult};
use crate::message::waiter::Waiter;
use crate::message::{CoreRequest, SubscribeRequest};
use crate::naming::view::{Filter, View};
use crate::wheel::{NO_TICK, Tick, Timer, Wheel};
use std::sync::Arc;

impl Watchers {
    /// Replies with the state of a service as soon as one newer than the caller's is due.
    pub(crate) fn watch_next(
        &mut self,
        cx: &mut Context,
        key: ServiceKey,
        call: WatchCall,
        turn: &mut Turn<'_>,
    ) -> Result<(), CallError> {
        let index = match self.find(&key) {
            Some(index) => index,
            None => self.start_service_watch(cx, key, turn)?,
        };
        let service = &mut self.services[index];
        if let Some(view) = service.view.as_ref().filter(|view| call.is_due(view, &service.gate)) {
            let reply = CallResult::View(view.clone());
            turn.reply(call.ticket, reply);
            self.arm_idle_timer(index, &mut cx.env.wheel, turn);
            return Ok(());
        }
        service.waiting.push(call);
        self.by_ticket.insert(call.ticket, index);
        Ok(())
    }

    fn start_service_watch(
        &mut self,
        cx: &mut Context,
        key: ServiceKey,
        turn: &mut Turn<'_>,
    ) -> Result<u32, CallError> {
        let owner = cx.env.map.owner(&key);
        if self.services.len() >= WATCHED_PER_CORE_MAX || !cx.env.queues.has_capacity(owner, turn) {
            return Err(CallError::busy("Server is busy, please try again later."));
        }
        cx.env.tables.budget().admit_watches(0, 1)?;
        let waiter = Waiter::for_ticket(cx.conns.table().home(), 0);
        let filter = Box::new(Filter::all());
        let request = CoreRequest::Subscribe(SubscribeRequest {
            waiter,
            service: key.clone(),
            filter,
            age_ms: None,
            is_eager: true,
        });
        let watched = WatchedService {
            key,
            view: None,
            gate: MergeGate::default(),
            waiting: Vec::new(),
            consumed_until_ms: 0,
            timer: NO_TICK,
        };
        let index = self.services.insert(watched);
        self.by_key.insert(&self.services[index].key, index);
        cx.env.queues.send(owner, request, turn);
        Ok(index)
    }

    /// Handles a watched service's idle timeout: stops watching it unless a call is waiting.
    pub(crate) fn on_idle_timeout(
        &mut self,
        cx: &mut Context,
        index: u32,
        tick: Tick,
        subscriptions: &Subscriptions<Services>,
        turn: &mut Turn<'_>,
    ) {
        let Some(service) = self.services.get_mut(index) else { return };
        if service.timer != tick {
            return;
        }
        service.timer = NO_TICK;
        if !service.waiting.is_empty() {
            return;
        }
        let service = self.services.remove(index).expect("looked at above").key;
        self.by_key.remove(&service, index);
        if subscriptions.find_topic(&service).is_none() && cx.env.phase != Phase::Stopping {
            let owner = cx.env.map.owner(&service);
            cx.env.queues.send_mandatory(owner, CoreRequest::NoSubscribers { service }, turn);
        }
    }
}

impl Watchers {
    pub(crate) fn cancel_watch(&mut self, ticket: u32, wheel: &mut Wheel, turn: &Turn<'_>) {
        if let Some(index) = self.remove_waiting_call(ticket, turn.now.tick_ms) {
            self.arm_idle_timer(index, wheel, turn);
        }
    }

    /// Caches a service's state from its owner core, and completes the watch calls waiting for it.
    pub(crate) fn on_view_received(
        &mut self,
        key: &ServiceKey,
        view: &Arc<View>,
        wheel: &mut Wheel,
        turn: &mut Turn<'_>,
    ) {
        let Some(index) = self.find(key) else { return };
        let service = &mut self.services[index];
        if service.view.as_ref().is_some_and(|cached| cached.revision >= view.revision) {
            return;
        }
        service.view = Some(view.clone());
        service.gate.admit(view.revision, view.push_due_ms, Timer::MergedWatch(index), wheel, turn);
        self.complete_due_calls(index, wheel, turn);
    }

    pub(crate) fn on_merge_timer(
        &mut self,
        index: u32,
        tick: Tick,
        wheel: &mut Wheel,
        turn: &mut Turn<'_>,
    ) {
        if let Some(WatchedService { view: Some(view), gate, .. }) = self.services.get_mut(index)
            && gate.on_timer(tick, view.revision)
        {
            self.complete_due_calls(index, wheel, turn);
        }
    }

    fn complete_due_calls(&mut self, index: u32, wheel: &mut Wheel, turn: &mut Turn<'_>) {
        self.services[index].remember_consumers(turn.now.tick_ms);
        let WatchedService { view: Some(view), gate, waiting, .. } = &mut self.services[index]
        else {
            return;
        };
        for WatchCall { ticket, .. } in waiting.extract_if(.., |call| call.is_due(view, gate)) {
            self.by_ticket.remove(&ticket);
            turn.reply(ticket, CallResult::View(view.clone()));
        }
        self.arm_idle_timer(index, wheel, turn);
    }

    /// Starts the idle timer of a watched service if no watch call is waiting for it.
    fn arm_idle_timer(&mut self, index: u32, wheel: &mut Wheel, turn: &Turn<'_>) {
        let service = &mut self.services[index];
        if service.waiting.is_empty() && service.timer == NO_TICK {
            service.timer = wheel.insert(turn.run_time_ms + IDLE_MS, Timer::Watched(index));
        }
    }
}
