//! Tells which of a core's subscribers need a service, and remembers those that have just left.
//!
//! A provider does not need its own service, and an application that is shutting down needs none.

use crate::application::{main_service, reported_name};
use crate::config::sharing::record::Kind;
use crate::config::sharing::rules::is_ai_registry_name;
use crate::home::conns::connection::Connection;
use crate::home::context::Context;
use crate::home::fuzzy::Services;
use crate::home::push::Subscriptions;
use crate::home::push::subscription::{FORMER_PROVIDER, Subscription};
use crate::key::{ConnKey, ServiceKey};
use crate::limits::{
    HISTORY_EXIT_MS, HISTORY_EXITS_MAX, HISTORY_NAMES_MAX, HISTORY_UNSUBSCRIBED_MS,
};
use crate::message::inspection::history::ServiceState;
use crate::presence::{Departure, LossCause, Symptom};
use ahash::RandomState;
use std::collections::{HashMap, VecDeque};
use std::num::NonZeroU32;
use std::sync::Arc;

const NAME_BYTES_MAX: usize = 64;

/// The services of a connection that are examined for its name.
const NAMING_SERVICES_MAX: usize = 16;

/// Once a core has found this many consumers of a service, it takes all other subscribers for some.
const EXAMINED_MAX: u64 = 64;

/// The loss that the exit of a provider has caused is examined within this time.
const PROVIDER_EXIT_MS: u64 = 5_000;

#[derive(Debug)]
struct Exit {
    /// The monotonic time from which its age counts.
    at_ms: u64,
    kind: ExitKind,
}

#[derive(Debug, Clone)]
enum ExitKind {
    /// The connection of the named subscriber has ended without notice.
    Vanished(Arc<str>),
    /// A subscriber has left on purpose.
    Left,
    /// A provider has shut down its SDK without deregistering.
    ProviderStopped,
    /// A provider has stopped responding, some time before it was disconnected.
    ProviderTimedOut,
}

#[derive(Debug, Default)]
pub(crate) struct Consumers {
    /// The latest exits of each service's clients, oldest first.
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

            let former = resources.former_service.as_deref().into_iter().chain([service]);
            let main = main_service(former, |it| it.service()).unwrap_or(service);
            resources.former_service = Some(Box::new(main.clone()));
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
            self.add_exit(service, Exit { at_ms: now_ms, kind: ExitKind::Left });
        }
    }

    /// Call this before the subscriptions of a closed connection are removed.
    pub fn record_departure(
        &mut self,
        cx: &Context,
        all: &Subscriptions<Services>,
        conn: ConnKey,
        departure: Departure,
        now_ms: u64,
    ) {
        let Some(connection) = cx.conns.get(conn) else { return };
        if !cx.env.settings.records_history {
            return;
        }

        match departure {
            Departure::Lost(LossCause::Moved | LossCause::Lateness) => return,
            Departure::Left => {
                self.add_provider_exits(connection, &ExitKind::ProviderStopped, now_ms)
            }
            Departure::Crashed(Symptom::Unresponsive) => {
                self.add_provider_exits(connection, &ExitKind::ProviderTimedOut, now_ms)
            }
            Departure::Crashed(_) | Departure::Lost(_) => {}
        }

        let mut kind = (departure == Departure::Left).then_some(ExitKind::Left);
        let mut index = connection.subscriptions.first;
        while let Some(subscription) = all.records().get(index) {
            index = subscription.next;

            // Only the last ones matter, which keeps a mass disconnect cheap.
            let topic = &all.topics()[subscription.topic];
            if topic.subscribers.len() > HISTORY_NAMES_MAX
                || is_provider(connection, subscription, &topic.key)
            {
                continue;
            }

            let kind = kind.get_or_insert_with(|| {
                ExitKind::Vanished(name_of(cx, connection, &topic.key).into())
            });
            self.add_exit(&topic.key, Exit { at_ms: now_ms, kind: kind.clone() });
        }
    }

    fn add_provider_exits(&mut self, connection: &Connection, kind: &ExitKind, now_ms: u64) {
        for service in connection.resources.iter().flat_map(|it| it.published.iter()) {
            self.add_exit(service, Exit { at_ms: now_ms, kind: kind.clone() });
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

    /// Call this while the node has no quorum. It then retains the instances of its clients, so a
    /// provider that has died with its subscribers is lost only after the quorum has returned.
    pub fn hold_vanished(&mut self, until_ms: u64) {
        for exit in self.exits.values_mut().flatten() {
            if matches!(exit.kind, ExitKind::Vanished(_)) {
                exit.at_ms = until_ms;
            }
        }
    }

    pub fn expire(&mut self, now_ms: u64) {
        self.exits.retain(|_, exits| {
            exits.retain(|exit| now_ms < exit.at_ms + HISTORY_EXIT_MS);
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
                && !connection.is_shutting_down(now_ms)
            {
                state.connected.add(names_max, || name_of(cx, connection, service));
            }
        }
        state.connected.count += subscriptions.len() as u64;

        for exit in self.exits.get(service).into_iter().flatten() {
            let age_ms = now_ms.saturating_sub(exit.at_ms);
            let is_recent = age_ms < HISTORY_UNSUBSCRIBED_MS;
            match &exit.kind {
                ExitKind::Vanished(name) if is_recent => {
                    state.vanished.add(names_max, || name.to_string())
                }
                ExitKind::Vanished(name) => {
                    state.vanished_earlier.add(names_max, || name.to_string())
                }
                ExitKind::Left => state.has_clean_exit |= is_recent,
                ExitKind::ProviderStopped => state.is_withdrawn |= age_ms < PROVIDER_EXIT_MS,
                ExitKind::ProviderTimedOut => state.has_timed_out |= age_ms < PROVIDER_EXIT_MS,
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

/// The name of a connection's application, as far as the connection alone shows it. It is only
/// taken from a service in `namespace`.
pub(super) fn application_of<'a>(
    cx: &'a Context,
    connection: &'a Connection,
    namespace: &str,
) -> Option<&'a str> {
    let reported = cx.conns.try_profile(connection).and_then(|it| reported_name(&it.app));
    reported.or_else(|| {
        let published = connection.resources.as_ref()?.published.iter().take(NAMING_SERVICES_MAX);
        let eligible = published.filter(|it| {
            it.namespace() == namespace
                && !is_ai_registry_name(Kind::Service, it.group(), it.service())
        });
        main_service(eligible.map(ServiceKey::service), |name| *name)
    })
}

/// The application of a service's subscriber, or else its address.
fn name_of(cx: &Context, connection: &Connection, service: &ServiceKey) -> String {
    match application_of(cx, connection, service.namespace()) {
        Some(name) => name[..name.floor_char_boundary(NAME_BYTES_MAX)].to_owned(),
        None => connection.own_ip().to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_vanished_subscriber_outlasts_the_retention_after_a_lost_quorum() {
        let mut consumers = Consumers::default();
        let service = ServiceKey::new("n", "g", "s").unwrap();
        for kind in [ExitKind::Left, ExitKind::Vanished("cart".into())] {
            consumers.add_exit(&service, Exit { at_ms: 0, kind });
        }

        consumers.hold_vanished(181_000);
        consumers.expire(180_000);
        assert_eq!(consumers.exits[&service].len(), 1);
    }

    #[test]
    fn exits_are_limited_and_expire() {
        let mut consumers = Consumers::default();
        let service = |number: usize| ServiceKey::new("n", "g", &number.to_string()).unwrap();
        for number in (0..=HISTORY_EXITS_MAX).chain([0; HISTORY_NAMES_MAX]) {
            consumers.add_exit(&service(number), Exit { at_ms: 0, kind: ExitKind::Left });
        }
        assert_eq!((consumers.unnoted, consumers.exits[&service(0)].len()), (1, HISTORY_NAMES_MAX));

        consumers.expire(HISTORY_EXIT_MS);
        assert_eq!(consumers.exits.capacity(), 0);
    }
}
