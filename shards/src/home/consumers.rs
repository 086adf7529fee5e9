//! Tells which of a core's subscribers need a service, and remembers those that have just left.
//!
//! A provider does not need its own service, and an application that is shutting down needs none.

use crate::containers::slab::END;
use crate::home::conns::connection::Connection;
use crate::home::context::Context;
use crate::home::fuzzy::Services;
use crate::home::history::own_ip;
use crate::home::push::Subscriptions;
use crate::home::push::subscription::{FORMER_PROVIDER, Subscription};
use crate::key::{ConnKey, ServiceKey};
use crate::limits::{
    HISTORY_EXITS_MAX, HISTORY_NAMES_MAX, HISTORY_SHUTDOWN_MS, HISTORY_UNSUBSCRIBED_MS,
};
use crate::message::inspection::history::ServiceState;
use ahash::RandomState;
use std::collections::{HashMap, VecDeque};
use std::num::NonZeroU32;
use std::sync::Arc;

const NAME_BYTES_MAX: usize = 64;

/// Once a core has found this many consumers of a service, it takes all other subscribers for some.
const EXAMINED_MAX: u64 = 64;

#[derive(Debug)]
struct Exit {
    at_ms: u64,
    /// The name of a subscriber that has vanished; `None` if it has left on purpose.
    name: Option<Arc<str>>,
}

#[derive(Debug, Default)]
pub(crate) struct Consumers {
    /// The latest exits of each service's consumers, oldest first.
    exits: HashMap<ServiceKey, VecDeque<Exit>, RandomState>,
    /// The exits that were dropped because of [`HISTORY_EXITS_MAX`].
    pub unnoted: u64,
}

impl Consumers {
    /// Call this when a connection deregisters an instance of its own.
    pub fn record_deregistration(
        cx: &mut Context,
        all: &mut Subscriptions<Services>,
        conn: ConnKey,
        service: &ServiceKey,
        now_ms: u64,
    ) {
        let resources = cx.conns.get_mut(conn).and_then(|it| it.resources.as_mut());
        if let Some(resources) = resources.filter(|it| it.published.contains(service)) {
            resources.deregistered_ms = NonZeroU32::new(now_ms as u32);
            all.mark_former_provider(conn, service);
        }
    }

    /// Call this before a connection unsubscribes.
    pub fn record_unsubscription(
        &mut self,
        cx: &Context,
        all: &Subscriptions<Services>,
        conn: ConnKey,
        service: &ServiceKey,
        now_ms: u64,
    ) {
        if cx.env.settings.records_history
            && let Some(connection) = cx.conns.get(conn)
            && let Some(index) = all.find(conn.slot, service)
            && !is_provider(connection, &all.records()[index], service)
        {
            self.add_exit(service, Exit { at_ms: now_ms, name: None });
        }
    }

    /// Call this before the subscriptions of a closed connection are removed.
    pub fn record_disconnect(
        &mut self,
        cx: &Context,
        all: &Subscriptions<Services>,
        conn: ConnKey,
        now_ms: u64,
    ) {
        let Some(connection) = cx.conns.get(conn) else { return };
        let mut index = connection.subscriptions.first;
        if !cx.env.settings.records_history || index == END {
            return;
        }

        let is_clean = is_shutting_down(connection, now_ms);
        let mut name: Option<Arc<str>> = None;
        while let Some(subscription) = all.records().get(index) {
            index = subscription.next;

            // Only the last ones matter, which keeps a mass disconnect cheap.
            let topic = &all.topics()[subscription.topic];
            if topic.subscribers.len() > HISTORY_NAMES_MAX
                || is_provider(connection, subscription, &topic.key)
            {
                continue;
            }

            if !is_clean && name.is_none() {
                name = Some(name_of(cx, connection).into());
            }
            self.add_exit(&topic.key, Exit { at_ms: now_ms, name: name.clone() });
        }
    }

    fn add_exit(&mut self, service: &ServiceKey, exit: Exit) {
        if let Some(exits) = self.exits.get_mut(service) {
            if exits.len() >= HISTORY_NAMES_MAX {
                exits.pop_front();
            }
            exits.push_back(exit);
        } else if self.exits.len() < HISTORY_EXITS_MAX {
            self.exits.insert(service.clone(), VecDeque::from([exit]));
        } else {
            self.unnoted += 1;
        }
    }

    pub fn expire(&mut self, now_ms: u64) {
        self.exits.retain(|_, exits| {
            exits.retain(|exit| now_ms < exit.at_ms + HISTORY_UNSUBSCRIBED_MS);
            !exits.is_empty()
        });
        self.exits.shrink_to(2 * self.exits.len());
    }

    /// Returns the part of a service's state that the core's connections determine.
    pub fn describe(
        &self,
        cx: &Context,
        all: &Subscriptions<Services>,
        service: &ServiceKey,
        names_max: usize,
        now_ms: u64,
    ) -> ServiceState {
        let mut state = ServiceState::default();
        let indexes = all.find_topic(service).map_or(&[][..], |at| &all.topics()[at].subscribers);

        let mut subscriptions = indexes.iter().map(|index| &all.records()[*index]);
        while state.connected.count < EXAMINED_MAX
            && let Some(subscription) = subscriptions.next()
        {
            let Some(connection) = cx.conns.at(subscription.conn) else { continue };
            if !is_provider(connection, subscription, service)
                && !is_shutting_down(connection, now_ms)
            {
                state.connected.add(names_max, || name_of(cx, connection));
            }
        }
        state.connected.count += subscriptions.len() as u64;

        for exit in self.exits.get(service).into_iter().flatten() {
            match &exit.name {
                Some(name) => state.vanished.add(names_max, || name.to_string()),
                None => state.has_clean_exit = true,
            }
        }
        state
    }
}

fn is_provider(
    connection: &Connection,
    subscription: &Subscription<Services>,
    service: &ServiceKey,
) -> bool {
    subscription.flags & FORMER_PROVIDER != 0
        || connection.resources.as_ref().is_some_and(|it| it.published.contains(service))
}

/// Whether the client has recently deregistered its last instance.
fn is_shutting_down(connection: &Connection, now_ms: u64) -> bool {
    let Some(resources) = &connection.resources else { return false };
    let age_ms = resources.deregistered_ms.map(|ms| (now_ms as u32).wrapping_sub(ms.get()));
    resources.published.is_empty() && age_ms.is_some_and(|ms| ms < HISTORY_SHUTDOWN_MS)
}

/// The client's application, or else its address.
fn name_of(cx: &Context, connection: &Connection) -> String {
    match cx.conns.try_profile(connection).map_or("", |profile| &profile.app) {
        "" | "-" | "unknown" => own_ip(connection).to_string(),
        app => app[..app.floor_char_boundary(NAME_BYTES_MAX)].to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exits_are_limited_and_expire() {
        let mut consumers = Consumers::default();
        let service = |number: usize| ServiceKey::new("n", "g", &number.to_string()).unwrap();
        for number in (0..=HISTORY_EXITS_MAX).chain([0; HISTORY_NAMES_MAX]) {
            consumers.add_exit(&service(number), Exit { at_ms: 0, name: None });
        }
        assert_eq!((consumers.unnoted, consumers.exits[&service(0)].len()), (1, HISTORY_NAMES_MAX));

        consumers.expire(HISTORY_UNSUBSCRIBED_MS);
        assert_eq!(consumers.exits.capacity(), 0);
    }
}
