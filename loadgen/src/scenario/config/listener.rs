//! The Java client's config listen loop, as a state machine of 8 bytes per client and config.

use std::collections::HashMap;

/// The sequence number of a listener that has no content yet.
const NO_CONTENT: u32 = u32::MAX;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Action {
    Idle,
    /// Sends a listen request with the listener's version, if any, to check for a newer one.
    Listen(Option<u64>),
    Query,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ListenerPhase {
    Idle,
    Listening,
    Querying,
}

#[derive(Debug, Clone, Copy)]
struct Listener {
    sequence: u32,
    phase: ListenerPhase,
    /// Set if a notification arrived during a request, so another listen request must follow.
    needs_relisten: bool,
}

const _: () = assert!(size_of::<Listener>() == 8);

/// A change that some listeners have not received yet.
#[derive(Debug)]
struct PendingChange {
    started_ns: u64,
    sequence: u64,
    acked: bool,
    notified: Vec<bool>,
    received: Vec<bool>,
    remaining: usize,
    /// Number of listeners that have not yet learned of the change by a push or a listen request.
    unaware: usize,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) struct Delivery {
    pub(super) started_ns: u64,
    pub(super) was_last: bool,
}

#[derive(Debug)]
pub(super) struct Listeners {
    per_client: usize,
    clients: usize,
    configs: usize,
    listeners: Vec<Listener>,
    newest: Vec<u32>,
    pending: HashMap<usize, PendingChange>,
}

impl Listeners {
    pub(super) fn new(clients: usize, per_client: usize, configs: usize) -> Self {
        Self {
            per_client,
            clients,
            configs,
            listeners: vec![Listener::NEW; clients * per_client],
            newest: vec![0; configs],
            pending: HashMap::new(),
        }
    }

    /// Resets a client's listeners when it restarts, so that they have no config content.
    pub(super) fn reset_client(&mut self, client: usize) {
        self.listeners[client * self.per_client..][..self.per_client].fill(Listener::NEW);
    }

    pub(super) fn config_index(&self, client: usize, at: usize) -> usize {
        (client * self.per_client + at) % self.configs
    }

    pub(super) fn find_listener(&self, client: usize, config: usize) -> Option<usize> {
        (0..self.per_client).find(|at| self.config_index(client, *at) == config)
    }

    /// The position of a client among all clients that listen to the same config.
    fn listener_index(&self, client: usize, at: usize) -> usize {
        (client * self.per_client + at) / self.configs
    }

    fn listener_count(&self, config: usize) -> usize {
        (self.clients * self.per_client).saturating_sub(config).div_ceil(self.configs)
    }

    /// The sequence number for a config's next publish; `None` while the last is still propagating.
    pub(super) fn next_sequence(&self, config: usize) -> Option<u64> {
        let is_free = !self.pending.contains_key(&config);
        is_free.then(|| u64::from(self.newest[config]) + 1)
    }

    pub(super) fn begin_publish(&mut self, config: usize, sequence: u64, started_ns: u64) {
        self.newest[config] = sequence as u32;
        let left = self.listener_count(config);
        let (notified, received) = (vec![false; left], vec![false; left]);
        let (acked, unaware) = (false, left);
        let pending = PendingChange {
            started_ns,
            sequence,
            acked,
            notified,
            received,
            remaining: left,
            unaware,
        };
        self.pending.insert(config, pending);
    }

    pub(super) fn unacked_configs(&self) -> impl Iterator<Item = usize> {
        self.pending.iter().filter(|(_, change)| !change.acked).map(|(config, _)| *config)
    }

    pub(super) fn on_published(&mut self, config: usize) {
        if let Some(pending) = self.pending.get_mut(&config) {
            pending.acked = true;
            if pending.remaining == 0 {
                self.pending.remove(&config);
            }
        }
    }

    /// Handles a change notification. Returns the listener's next request, and a delivery if the
    /// listener did not know of the change yet.
    pub(super) fn on_notify(&mut self, client: usize, at: usize) -> (Action, Option<Delivery>) {
        let (config, rank) = (self.config_index(client, at), self.listener_index(client, at));
        let pending = self.pending.get_mut(&config);
        let fresh = pending.filter(|pending| !pending.notified[rank] && !pending.received[rank]);
        let delivery = fresh.map(|pending| {
            pending.notified[rank] = true;
            pending.unaware -= 1;
            Delivery { started_ns: pending.started_ns, was_last: pending.unaware == 0 }
        });
        let listener = &mut self.listeners[client * self.per_client + at];
        if listener.phase != ListenerPhase::Idle {
            listener.needs_relisten = true;
            return (Action::Idle, delivery);
        }
        (listener.start_listen(), delivery)
    }

    /// Handles the response to a listen request. `differs` means that the server has newer content.
    pub(super) fn on_listen_response(&mut self, client: usize, at: usize, differs: bool) -> Action {
        let listener = &mut self.listeners[client * self.per_client + at];
        if differs {
            listener.phase = ListenerPhase::Querying;
            return Action::Query;
        }
        if std::mem::take(&mut listener.needs_relisten) {
            return listener.start_listen();
        }
        listener.phase = ListenerPhase::Idle;
        Action::Idle
    }

    /// Handles a query response; `sequence` is `None` if its content was wrong. After a correct
    /// content, the next step is a listen request.
    pub(super) fn on_query_response(
        &mut self,
        client: usize,
        at: usize,
        sequence: Option<u64>,
    ) -> (Action, Option<Delivery>) {
        let (config, rank) = (self.config_index(client, at), self.listener_index(client, at));
        let listener = &mut self.listeners[client * self.per_client + at];
        let Some(sequence) = sequence else {
            listener.phase = ListenerPhase::Idle;
            return (Action::Idle, None);
        };
        listener.sequence = sequence as u32;
        (listener.start_listen(), self.record_delivery(config, rank, sequence))
    }

    fn record_delivery(&mut self, config: usize, rank: usize, sequence: u64) -> Option<Delivery> {
        let pending = self.pending.get_mut(&config)?;
        if sequence < pending.sequence || std::mem::replace(&mut pending.received[rank], true) {
            return None;
        }
        pending.remaining -= 1;
        pending.unaware -= usize::from(!pending.notified[rank]);
        let (started_ns, was_last) = (pending.started_ns, pending.remaining == 0);
        if was_last && pending.acked {
            self.pending.remove(&config);
        }
        Some(Delivery { started_ns, was_last })
    }

    /// The low 16 bits of the sequence number of a listener's content, or zero if it has none.
    pub(super) fn last_seen_sequence(&self, client: usize, at: usize) -> u16 {
        match self.listeners[client * self.per_client + at].sequence {
            NO_CONTENT => 0,
            sequence => sequence as u16,
        }
    }

    /// Counts the listeners that lack the newest config content, ignoring disconnected clients.
    pub(super) fn count_stale(&self, mut is_connected: impl FnMut(u32) -> bool) -> usize {
        let mut behind = 0;
        for client in 0..self.clients {
            let wrong = |at: &usize| {
                let newest = self.newest[self.config_index(client, *at)];
                self.listeners[client * self.per_client + at].sequence != newest
            };
            let count = (0..self.per_client).filter(wrong).count();
            behind += if count > 0 && is_connected(client as u32) { count } else { 0 };
        }
        behind
    }
}

impl Listener {
    const NEW: Self =
        Self { sequence: NO_CONTENT, phase: ListenerPhase::Listening, needs_relisten: false };

    fn start_listen(&mut self) -> Action {
        self.phase = ListenerPhase::Listening;
        Action::Listen((self.sequence != NO_CONTENT).then_some(u64::from(self.sequence)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn listener_listens_and_queries_until_up_to_date() {
        let mut all = Listeners::new(1, 1, 1);
        assert_eq!(all.count_stale(|_| true), 1);
        assert_eq!(all.on_listen_response(0, 0, true), Action::Query);
        let (step, delivery) = all.on_query_response(0, 0, Some(0));
        assert_eq!((step, delivery), (Action::Listen(Some(0)), None));
        assert_eq!(all.on_listen_response(0, 0, false), Action::Idle);
        assert_eq!(all.count_stale(|_| true), 0);
        all.begin_publish(0, all.next_sequence(0).unwrap(), 70);
        assert_eq!((all.next_sequence(0), all.count_stale(|_| true)), (None, 1));
        let delivery = Some(Delivery { started_ns: 70, was_last: true });
        assert_eq!(all.on_notify(0, 0), (Action::Listen(Some(0)), delivery));
        assert_eq!(all.on_notify(0, 0), (Action::Idle, None), "a listen request is in flight");
        assert_eq!(all.on_listen_response(0, 0, true), Action::Query);
        let (step, delivery) = all.on_query_response(0, 0, Some(1));
        assert_eq!(delivery, Some(Delivery { started_ns: 70, was_last: true }));
        assert_eq!(step, Action::Listen(Some(1)));
        assert_eq!(
            all.on_listen_response(0, 0, false),
            Action::Listen(Some(1)),
            "notified meanwhile"
        );
        assert_eq!(all.on_listen_response(0, 0, false), Action::Idle);
        assert_eq!(all.next_sequence(0), None, "the publish has no response yet");
        all.on_published(0);
        assert_eq!(all.next_sequence(0), Some(2));
        assert_eq!(all.last_seen_sequence(0, 0), 1);
    }

    #[test]
    fn only_the_last_listener_to_learn_of_a_change_completes_it() {
        let mut all = Listeners::new(3, 1, 1);
        (0..3)
            .for_each(|client| assert_eq!(all.on_listen_response(client, 0, false), Action::Idle));
        all.begin_publish(0, 1, 70);
        let was_last = |delivery: Option<Delivery>| delivery.map(|delivery| delivery.was_last);
        assert_eq!(was_last(all.on_notify(2, 0).1), Some(false));
        assert_eq!(was_last(all.on_notify(2, 0).1), None, "duplicate notification");
        assert_eq!(
            was_last(all.on_query_response(0, 0, Some(1)).1),
            Some(false),
            "change found by a query"
        );
        assert_eq!(was_last(all.on_notify(0, 0).1), None, "already has the content");
        assert_eq!(was_last(all.on_notify(1, 0).1), Some(true));
    }

    #[test]
    fn every_listener_of_a_config_has_a_unique_index() {
        for (clients, each, configs) in [(7, 3, 5), (10, 1, 1), (4, 2, 100)] {
            let all = Listeners::new(clients, each, configs);
            let mut seen = vec![0; configs];
            for client in 0..clients {
                for at in 0..each {
                    let config = all.config_index(client, at);
                    assert_eq!(all.find_listener(client, config), Some(at));
                    assert_eq!(all.listener_index(client, at), seen[config]);
                    seen[config] += 1;
                }
            }
            assert!((0..configs).all(|config| seen[config] == all.listener_count(config)));
        }
    }

    #[test]
    fn failed_query_leaves_listener_stale() {
        let mut all = Listeners::new(2, 1, 1);
        all.on_listen_response(0, 0, true);
        assert_eq!(all.on_query_response(0, 0, None), (Action::Idle, None));
        assert_eq!(all.count_stale(|client| client == 0), 1);
    }
}
