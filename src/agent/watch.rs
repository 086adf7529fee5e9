//! Watches configs and services on the server, and updates the store.

mod config;
mod group;
mod service;

use crate::client::Connection;
use crate::client::grpc::CallError;
use crate::context::Context;
use crate::report::Component;
use crate::store::Key;
use nacre_proto::typed::naming::Service;
use nacre_transport::outbound::Backoff;
use std::cell::{Cell, RefCell};
use std::fmt::Display;
use std::rc::Rc;
use tokio::task::spawn_local;
use tokio::time::sleep;

pub fn start_watches(context: &Rc<Context>) {
    for key in context.store.configs.keys() {
        spawn_local(config::watch_config(WatchState::new(context, Component::Config, key)));
    }
    for (key, slot) in &context.store.services {
        let watch = WatchState::new(context, Component::Service, key);
        match key.is_group_wildcard() {
            true => spawn_local(group::watch_group(watch)),
            false => spawn_local(service::watch_service(watch, slot.clone())),
        };
    }
}

pub fn qualified_service(context: &Context, key: &Key) -> Service {
    let namespace = context.settings.connection.namespace.clone();
    Service { namespace, group: key.group.clone(), name: key.name.clone() }
}

/// The retry state, error reporting and liveness of one watch. Counted in `Store::watches`.
struct WatchState {
    context: Rc<Context>,
    component: Component,
    key: Key,
    backoff: RefCell<Backoff>,
    is_live: Cell<bool>,
}

impl WatchState {
    fn new(context: &Rc<Context>, component: Component, key: &Key) -> Self {
        context.store.watches.update(|count| count + 1);
        let (context, key, backoff) = (context.clone(), key.clone(), Backoff::short().into());
        Self { context, component, key, backoff, is_live: Cell::new(false) }
    }

    /// Repeats `attempt` whenever it fails or the connection changes.
    async fn run_with_retries(&self, attempt: impl AsyncFn(&Connection) -> Result<(), CallError>) {
        let client = &self.context.client;
        loop {
            let connection = client.wait_for_connection().await;
            let result = tokio::select! {
                biased;
                () = client.wait_until_replaced(&connection) => Ok(()),
                result = attempt(&connection) => result,
            };
            self.mark_stale();
            if let Err(error) = result {
                self.report_failure(error);
                let delay = self.backoff.borrow_mut().next_delay();
                sleep(delay).await;
            }
        }
    }

    fn mark_live(&self) {
        if !self.is_live.replace(true) {
            self.context.store.live_watches.update(|count| count + 1);
        }
        self.context.report.mark_recovered(self.component, &self.key.to_string());
        self.backoff.replace(Backoff::short());
    }

    fn report_failure(&self, error: impl Display) {
        self.mark_stale();
        self.context.report.failure(self.component, &self.key.to_string(), error);
    }

    fn mark_stale(&self) {
        if self.is_live.replace(false) {
            // Called for its side effect: a live store records that its data is current now.
            self.context.store.last_known_current_unix_ms();
            self.context.store.live_watches.update(|count| count - 1);
        }
    }
}

impl Drop for WatchState {
    fn drop(&mut self) {
        self.mark_stale();
        self.context.store.watches.update(|count| count - 1);
        self.context.report.remove_problem(self.component, &self.key.to_string());
    }
}
