//! On the leader: decides when an outage begins and ends.

use super::evidence::{Entry, Evidence, Loss};
use super::observation::{Clients, Observation};
use super::{
    Dismissal, EXPIRY_MS, OUTAGES_MAX, Outage, Outages, RESERVED_MAX, RESERVED_PER_NAMESPACE,
    State, Status,
};
use crate::record::{Kind, Record, Scope};
use nacre_types::absence::{SLOW_SUBSCRIBER_GAP_MS, SUBSCRIBER_GAP_MS};
use nacre_types::{Now, ResourceName};
use std::collections::BTreeMap;

/// The most unneeded services that are remembered, in case a subscriber appears.
pub const UNNEEDED_MAX: usize = 1_000;

/// Unless the providers have just crashed, a subscriber counts once it has stayed for this long.
pub const CONFIRMATION_MS: u64 = 3_000;

/// The state of each service on all nodes.
pub type Observations = BTreeMap<ResourceName, Observation>;

pub(super) type Records = BTreeMap<ResourceName, Outage>;

/// The timers of one leader. All that must outlast its term is in the table.
#[derive(Debug, Default)]
pub struct Tracker {
    /// The monotonic time at which each unneeded service has got a subscriber.
    subscribed_ms: BTreeMap<ResourceName, u64>,
    /// The monotonic time until which each dead service counts as needed.
    needed_until_ms: BTreeMap<ResourceName, u64>,
}

#[derive(Debug, Default)]
pub struct Decision {
    /// The beginnings and ends of outages, without IDs.
    pub events: Vec<Record>,
    /// The outages that could not be opened because of [`OUTAGES_MAX`].
    pub omitted: u64,
    /// The closed records that were dropped at their limit.
    pub forgotten: u64,
}

impl Tracker {
    /// The services to observe in every round, and not only from time to time.
    pub fn undecided(&self) -> impl Iterator<Item = &ResourceName> {
        self.subscribed_ms.keys()
    }

    /// Updates the records of the observed services. The observations must be newer than the
    /// evidence, and cover all of it. Repeated evidence changes nothing.
    pub fn evaluate(
        &mut self,
        table: &mut Outages,
        evidence: &Evidence,
        observations: &Observations,
        now: Now,
    ) -> Decision {
        let mut step = Step::new(table, now);
        let mut records = table.take_records();

        for (service, observation) in observations {
            let record = records.remove(service);
            let record = if observation.available > 0 {
                record.and_then(|it| step.recover(it, observation))
            } else {
                let entry = evidence.get(service).cloned().unwrap_or_default();
                self.evaluate_dead(&mut step, service, record, entry, &observation.clients)
            };
            records.extend(record.map(|it| (service.clone(), it)));
        }

        let is_unused = |it: &Outage| {
            it.state == State::Unneeded && !self.subscribed_ms.contains_key(&it.service)
        };
        let is_closed = |it: &Outage| it.state != State::Open;
        step.decision.forgotten += evict_oldest(&mut records, UNNEEDED_MAX, is_unused);
        step.decision.forgotten +=
            evict_oldest(&mut records, OUTAGES_MAX + UNNEEDED_MAX, is_closed);

        let state_of = |service: &ResourceName| records.get(service).map(|it| &it.state);
        self.subscribed_ms.retain(|it, _| state_of(it) == Some(&State::Unneeded));
        self.needed_until_ms.retain(|it, _| !matches!(state_of(it), None | Some(State::Available)));

        table.set_records(records);
        step.decision
    }

    /// Returns the new record of a service that has no available instance.
    fn evaluate_dead(
        &mut self,
        step: &mut Step,
        service: &ResourceName,
        record: Option<Outage>,
        Entry { loss, dismissal }: Entry,
        clients: &Clients,
    ) -> Option<Outage> {
        let is_new = record.as_ref().is_none_or(|it| it.state == State::Available);
        let mut outage = match loss {
            Some(loss) if is_new => Outage::from_loss(service, record, loss, clients),
            _ => record?,
        };
        let is_needed = self.is_needed(service, clients, step.now);

        if let Some(dismissal) = dismissal
            && dismissal.time >= outage.since_ms
            && matches!(outage.state, State::Open | State::Unneeded)
        {
            step.dismiss(&mut outage, dismissal);
        }

        match outage.state {
            State::Unneeded if !outage.ends_with_subscribers => step.open(&mut outage),
            State::Unneeded => self.await_subscriber(step, &mut outage, clients, is_new),
            State::Open => step.check_need(&mut outage, clients, is_needed),
            State::Dismissed(_) | State::Available => {}
        }

        outage.has_lost_subscribers = outage.state == State::Open && clients.connected.count == 0;
        (is_needed || outage.state == State::Open || !outage.is_old(step.now)).then_some(outage)
    }

    /// Whether the service has a subscriber, or one may be about to return.
    fn is_needed(&mut self, service: &ResourceName, clients: &Clients, now: Now) -> bool {
        let until_ms = self.needed_until_ms.entry(service.clone());
        let until_ms = until_ms.or_insert(now.tick_ms + SLOW_SUBSCRIBER_GAP_MS);

        if clients.has_poller {
            *until_ms = now.tick_ms + SLOW_SUBSCRIBER_GAP_MS;
        } else if clients.connected.count > 0 {
            *until_ms = now.tick_ms + SUBSCRIBER_GAP_MS;
        }
        now.tick_ms < *until_ms
    }

    fn await_subscriber(
        &mut self,
        step: &mut Step,
        outage: &mut Outage,
        clients: &Clients,
        is_new: bool,
    ) {
        // Withdrawing the last own instance is the ordinary way to fall back to a link.
        if clients.connected.count == 0 || clients.is_supplied {
            self.subscribed_ms.remove(&outage.service);
            return;
        }

        match self.subscribed_ms.get(&outage.service) {
            Some(subscribed_ms) if step.now.tick_ms >= subscribed_ms + CONFIRMATION_MS => {
                outage.subscribers = clients.connected.clone();
                step.open(outage);
            }
            Some(_) => {}
            None => {
                self.subscribed_ms.insert(outage.service.clone(), step.now.tick_ms);
                if !is_new {
                    outage.since_ms = step.now.unix_ms;
                }
            }
        }
    }
}

/// Changes the states of records, and collects the events of one evaluation.
struct Step {
    now: Now,
    open_count: usize,
    open_by_namespace: BTreeMap<String, usize>,
    decision: Decision,
}

impl Step {
    fn new(table: &Outages, now: Now) -> Self {
        let namespaces = table.services.chunk_by(|one, next| one.name()[0] == next.name()[0]);
        Self {
            now,
            open_count: table.services.len(),
            open_by_namespace: namespaces
                .map(|it| (it[0].service.namespace.clone(), it.len()))
                .collect(),
            decision: Decision::default(),
        }
    }

    fn namespace_count(&mut self, outage: &Outage) -> &mut usize {
        self.open_by_namespace.entry(outage.service.namespace.clone()).or_default()
    }

    /// At the limit, the record stays closed until another outage has ended.
    fn open(&mut self, outage: &mut Outage) {
        let has_reserve = *self.namespace_count(outage) < RESERVED_PER_NAMESPACE;
        let limit = if has_reserve { OUTAGES_MAX + RESERVED_MAX } else { OUTAGES_MAX };
        if self.open_count >= limit {
            self.decision.omitted += 1;
            return;
        }

        let mut event = outage.to_event(Kind::ServiceDown, outage.since_ms, outage.expected);
        event.details.count = Some(outage.subscribers.count);
        event.details.subscribers = outage.subscribers.names.clone();

        outage.state = State::Open;
        self.open_count += 1;
        *self.namespace_count(outage) += 1;
        self.decision.events.push(event);
    }

    /// `event` is recorded if the outage was open.
    fn close(&mut self, outage: &mut Outage, state: State, mut event: Record) {
        if outage.state == State::Open {
            event.details.duration_ms = Some(event.time - outage.since_ms);
            self.open_count -= 1;
            *self.namespace_count(outage) -= 1;
            self.decision.events.push(event);
        }

        outage.state = state;
        outage.ends_with_subscribers = true;
        outage.has_lost_subscribers = false;
    }

    fn check_need(&mut self, outage: &mut Outage, clients: &Clients, is_needed: bool) {
        if clients.connected.count == 0 {
            outage.is_cascade |= clients.vanished.count > 0;
            outage.ends_with_subscribers |= clients.has_clean_exit && !outage.is_cascade;
        }

        if !is_needed && (outage.ends_with_subscribers || outage.is_old(self.now)) {
            let event = outage.to_event(Kind::ServiceRetired, self.now.unix_ms, 0);
            self.close(outage, State::Unneeded, event);
        }
    }

    fn dismiss(&mut self, outage: &mut Outage, dismissal: Dismissal) {
        let mut event = outage.to_event(Kind::ServiceRetired, dismissal.time, 0);
        event.details.cause = "operator".to_owned();
        event.user = dismissal.user.clone();

        outage.notified = Status::Up;
        self.close(outage, State::Dismissed(dismissal), event);
    }

    /// Returns the record if the notifier still needs it.
    fn recover(&mut self, mut outage: Outage, seen: &Observation) -> Option<Outage> {
        if outage.state == State::Available {
            return (!outage.is_old(self.now)).then_some(outage);
        }

        let event = outage.to_event(Kind::ServiceRecovered, seen.up_since_ms, seen.available);
        self.close(&mut outage, State::Available, event);
        outage.since_ms = self.now.unix_ms;
        (outage.notified != Status::Up).then_some(outage)
    }
}

impl Outage {
    /// `earlier` is the record of a recovery that has not been notified, as in a crash loop.
    fn from_loss(
        service: &ResourceName,
        earlier: Option<Self>,
        mut loss: Loss,
        clients: &Clients,
    ) -> Self {
        let earlier = earlier.unwrap_or_default();
        loss.add_clients(clients);
        let is_cascade =
            loss.subscribers.count > 0 && clients.connected.count == 0 && !clients.has_clean_exit;

        Self {
            service: service.clone(),
            state: State::Unneeded,
            since_ms: loss.since_ms,
            expected: loss.previous.max(earlier.expected),
            providers: loss.providers,
            ends_with_subscribers: loss.is_withdrawn || loss.subscribers.count == 0,
            subscribers: loss.subscribers,
            is_cascade,
            has_lost_subscribers: false,
            notified: earlier.notified,
        }
    }

    fn is_old(&self, now: Now) -> bool {
        now.unix_ms.saturating_sub(self.since_ms) >= EXPIRY_MS
    }

    fn to_event(&self, kind: Kind, time: u64, available: u32) -> Record {
        let mut event = Record::new(time.max(self.since_ms), kind, Scope::Service, self.name());
        event.details.providers = self.providers;
        event.details.total = Some(available.into());
        event
    }
}

impl Outages {
    pub(super) fn take_records(&mut self) -> Records {
        let all = self.services.drain(..).chain(self.closed.drain(..));
        all.map(|it| (it.service.clone(), it)).collect()
    }

    pub(super) fn set_records(&mut self, records: Records) {
        (self.services, self.closed) =
            records.into_values().partition(|it| it.state == State::Open);
    }
}

/// Keeps the latest `limit` of the selected records. Returns the number of the others.
fn evict_oldest(records: &mut Records, limit: usize, is_selected: impl Fn(&Outage) -> bool) -> u64 {
    let mut selected = Vec::from_iter(records.values().filter(|it| is_selected(it)));
    let excess = selected.len().saturating_sub(limit);
    selected.sort_by_key(|it| it.since_ms);

    for service in Vec::from_iter(selected[..excess].iter().map(|it| it.service.clone())) {
        records.remove(&service);
    }
    excess as u64
}
