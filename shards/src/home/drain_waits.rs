//! Tells which subscribers have acknowledged the list for which a drain waits.
//!
//! The wait polls this core. Between two polls, the core notes the subscribers that leave without
//! acknowledging, because they may still use the old list.

use crate::home::conns::connection::Connection;
use crate::home::consumers::application_of;
use crate::home::context::Context;
use crate::home::fuzzy::Services;
use crate::home::push::Subscriptions;
use crate::home::push::subscription::Stage;
use crate::home::push::trace::TraceEvent;
use crate::key::{ConnKey, ServiceKey};
use crate::message::inspection::drain::{Acknowledgements, Departed, NAMED_MAX};
use crate::presence::{Departure, LossCause};
use nacre_types::absence::RECONNECT_MS;
use std::collections::{BTreeMap, BTreeSet};

/// A wait is over when it has not polled for this long. That bounds the number of waits by the
/// number of requests in progress.
const IDLE_MS: u64 = 10_000;

#[derive(Debug, Default)]
struct Wait {
    polled_ms: u64,
    departed: Departed,
    /// Those of them that have given up on this node. They may not have received the list, so they
    /// are awaited like unresponsive ones until they have had time to subscribe again.
    lost: usize,
    lost_until_ms: u64,
}

/// By service and awaited revision.
#[derive(Debug, Default)]
pub(crate) struct DrainWaits(BTreeMap<ServiceKey, BTreeMap<u64, Wait>>);

impl DrainWaits {
    /// Not paged: an unsubscription moves another subscriber, which a later page would miss.
    pub fn poll(
        &mut self,
        cx: &Context,
        all: &Subscriptions<Services>,
        service: &ServiceKey,
        revision: u64,
        now_ms: u64,
    ) -> Acknowledgements {
        let mut result = Acknowledgements::default();
        let awaited = AwaitedList::new(cx, all, service, revision);
        let topic = all.find_topic(service).map(|index| &all.topics()[index]);
        for index in topic.into_iter().flat_map(|topic| &topic.subscribers) {
            let Some(connection) = cx.conns.at(all.records()[*index].conn) else { continue };
            result.subscribers += 1;

            if !awaited.is_acknowledged(all, *index, connection) {
                result.pending += 1;
                add_name(&mut result.named, cx, connection, service);
            }
        }

        // The highest revision stands for a drain that has not reached this node.
        if revision < u64::MAX && (result.pending > 0 || self.0.contains_key(service)) {
            let wait = self.0.entry(service.clone()).or_default().entry(revision).or_default();
            wait.polled_ms = now_ms;
            result.departed = wait.departed.clone();
            if now_ms < wait.lost_until_ms {
                result.departed.unresponsive += wait.lost;
            }
        }
        result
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
        if self.0.is_empty() {
            return;
        }
        let Some(connection) = cx.conns.get(conn) else { return };

        let mut index = connection.subscriptions.first;
        while let Some(subscription) = all.records().get(index) {
            let service = &all.topics()[subscription.topic].key;
            for (revision, wait) in self.0.get_mut(service).into_iter().flatten() {
                let awaited = AwaitedList::new(cx, all, service, *revision);
                if awaited.is_acknowledged(all, index, connection) {
                    continue;
                }

                wait.departed.count += 1;
                wait.departed.unresponsive += usize::from(departure.has_timed_out());
                add_name(&mut wait.departed.named, cx, connection, service);
                if departure == Departure::Lost(LossCause::Lateness) {
                    wait.lost += 1;
                    wait.lost_until_ms = now_ms + RECONNECT_MS;
                }
            }
            index = subscription.next;
        }
    }

    pub fn expire(&mut self, now_ms: u64) {
        self.0.retain(|_, waits| {
            waits.retain(|_, wait| now_ms < wait.polled_ms + IDLE_MS);
            !waits.is_empty()
        });
    }
}

struct AwaitedList {
    revision: u64,
    /// The slots and IDs of the connections whose acknowledgement is in the trace. The subscribers
    /// of a busy service are rarely all idle.
    traced: BTreeSet<(u32, u64)>,
}

impl AwaitedList {
    fn new(
        cx: &Context,
        all: &Subscriptions<Services>,
        service: &ServiceKey,
        revision: u64,
    ) -> Self {
        let revision = first_equal_revision(all, service, revision);
        let topic = all.find_topic(service).map(|index| all.topics()[index].hash);

        let events = topic.into_iter().flat_map(|hash| cx.trace.events(hash));
        let acks =
            events.filter(|it| it.kind() == TraceEvent::Acknowledged && it.revision >= revision);
        Self { revision, traced: acks.map(|it| (it.slot, it.conn_id_ms)).collect() }
    }

    fn is_acknowledged(
        &self,
        all: &Subscriptions<Services>,
        index: u32,
        connection: &Connection,
    ) -> bool {
        is_settled(all, index, self.revision)
            || self.traced.contains(&(all.records()[index].conn, connection.id_ms))
    }
}

/// A revision that repeats the content of an earlier one is never pushed.
fn first_equal_revision(all: &Subscriptions<Services>, service: &ServiceKey, revision: u64) -> u64 {
    let current = all.current_revisions(service).filter(|it| it.contains(&revision));
    current.map_or(revision, |it| *it.start())
}

/// An idle subscription whose last push was not acknowledged needs another.
fn is_settled(all: &Subscriptions<Services>, index: u32, revision: u64) -> bool {
    let subscription = &all.records()[index];
    subscription.stage == Stage::Idle && !all.needs_push(index) && subscription.revision >= revision
}

fn add_name(
    names: &mut Vec<(String, String)>,
    cx: &Context,
    connection: &Connection,
    service: &ServiceKey,
) {
    if names.len() < NAMED_MAX {
        let app = application_of(cx, connection, service.namespace()).unwrap_or_default();
        names.push((connection.client_ip_text(), app.to_owned()));
    }
}
