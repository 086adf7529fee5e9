use super::*;
use crate::key::ServiceKey;
use crate::naming::services::Services;

struct Fixture {
    pollers: Pollers,
    wheel: Wheel,
    service: ServiceId,
    now_ms: u64,
    ended: Vec<ServiceId>,
}

impl Fixture {
    fn new() -> Self {
        let hasher = RandomState::with_seeds(1, 2, 3, 4);
        let mut services = Services::new(hasher.clone());
        let service = services.get_or_create(&ServiceKey::from_valid("n", "g", "s"), 0).0;
        let pollers = Pollers::new(hasher);
        Self { pollers, wheel: Wheel::default(), service, now_ms: 1_000, ended: Vec::new() }
    }

    fn poll(&mut self, to: &str) -> AddOutcome {
        self.poll_clusters(to, "")
    }

    fn add_ready_poller(&mut self) -> u32 {
        let AddOutcome::New(at) = self.poll(CLIENT_A) else { panic!("new") };
        self.pollers.records[at].repeat_ms = 0;
        self.notify(at);
        at
    }

    fn poll_clusters(&mut self, to: &str, clusters: &str) -> AddOutcome {
        let filter = Filter { clusters: Some(clusters.into()), healthy_only: false };
        let poller = Poller { to: to.parse().unwrap(), user: None, agent: "x".into() };
        self.pollers.add(self.service, poller, &filter, 0, self.now_ms, &mut self.wheel)
    }

    /// Sends all datagrams that are ready, and returns their push numbers.
    fn send_datagrams(&mut self) -> Vec<u64> {
        let mut numbers = Vec::new();
        while let Some(ReadyPoller { at, .. }) = self.pollers.next_ready() {
            let number = self.pollers.next_datagram_number(0);
            self.pollers.record_sent(at, number, self.now_ms, &mut self.wheel);
            numbers.push(number);
        }
        numbers
    }

    /// Advances the clock. Returns when datagrams were sent, relative to the start.
    fn advance_clock(&mut self, ms: u64) -> Vec<u64> {
        let (start, end) = (self.now_ms, self.now_ms + ms);
        let mut sent = Vec::new();
        while let Some(next) = self.wheel.next_due_ms().filter(|next| *next <= end) {
            self.now_ms = next.max(self.now_ms);
            while let Some((timer, tick)) = self.wheel.pop_due(next) {
                let Timer::Poller(at) = timer else { panic!("{timer:?}") };
                self.ended.extend(self.pollers.on_timer(at, tick, self.now_ms, &mut self.wheel));
            }
            sent.extend(self.send_datagrams().iter().map(|_| self.now_ms - start));
        }
        self.now_ms = end;
        sent
    }

    fn ack(&mut self, from: &str, number: u64) {
        let from = from.parse().unwrap();
        self.pollers.record_ack(from, number, self.now_ms, &mut self.wheel);
    }

    fn notify(&mut self, at: u32) {
        self.pollers.queue_datagram(at, self.now_ms, &mut self.wheel);
    }
}

const CLIENT_A: &str = "10.0.0.1:4000";
const CLIENT_B: &str = "10.0.0.1:4001";

#[test]
fn new_subscription_gets_udp_push_after_500_ms() {
    let mut fixture = Fixture::new();
    let AddOutcome::New(at) = fixture.poll(CLIENT_A) else { panic!("new") };
    assert_eq!(fixture.send_datagrams(), [0; 0]);
    let repeated = fixture.advance_clock(600);
    assert!(repeated.len() == 1 && (500..=520).contains(&repeated[0]), "{repeated:?}");
    let first = fixture.pollers.last_number;
    fixture.ack(CLIENT_A, first);
    assert_eq!(fixture.poll(CLIENT_A), AddOutcome::Existing);
    assert_eq!(fixture.advance_clock(600), [0; 0]);
    fixture.notify(at);
    fixture.notify(at);
    let second = fixture.send_datagrams();
    assert!(second.len() == 1 && second[0] > first, "a change is pushed immediately");
    fixture.ack(CLIENT_A, second[0]);
    assert_eq!(fixture.poll_clusters(CLIENT_A, "c"), AddOutcome::Existing);
    assert_eq!(fixture.send_datagrams(), [0; 0]);
    assert_eq!(fixture.advance_clock(600).len(), 1, "another filter shows another list");
    assert_eq!((fixture.pollers.sent, fixture.pollers.acknowledged), (3, 2));
}

#[test]
fn service_change_cancels_the_delayed_first_push() {
    let mut fixture = Fixture::new();
    let AddOutcome::New(at) = fixture.poll(CLIENT_A) else { panic!("new") };
    fixture.notify(at);
    let changed = fixture.send_datagrams();
    assert_eq!(changed.len(), 1);
    fixture.ack(CLIENT_A, changed[0]);
    assert_eq!(fixture.advance_clock(2_000), [0; 0]);
}

#[test]
fn next_push_waits_at_most_500_ms_for_ack_of_previous_push() {
    let mut fixture = Fixture::new();
    let at = fixture.add_ready_poller();
    let first = fixture.send_datagrams();
    fixture.advance_clock(100);
    fixture.notify(at);
    assert_eq!(fixture.send_datagrams(), [0; 0]);
    fixture.ack(CLIENT_A, first[0]);
    assert_eq!(fixture.send_datagrams().len(), 1, "with the ack");
    fixture.notify(at);
    let sent = fixture.advance_clock(600);
    assert!(sent.len() == 1 && (500..=520).contains(&sent[0]), "{sent:?}");
}

/// Without a limit on unacknowledged datagrams, an attacker could flood a spoofed address.
#[test]
fn unacked_datagram_limit_holds_at_any_change_rate() {
    for every_ms in [50, 499, 500, 501, 600, 2_000, 9_999] {
        let mut fixture = Fixture::new();
        let at = fixture.add_ready_poller();
        let mut sent = fixture.send_datagrams().len();
        while fixture.ended.is_empty() {
            sent += fixture.advance_clock(every_ms).len();
            if fixture.ended.is_empty() {
                fixture.notify(at);
                sent += fixture.send_datagrams().len();
            }
        }
        assert_eq!(sent, usize::from(DATAGRAMS_UNACKNOWLEDGED_MAX), "every {every_ms} ms");
        assert_eq!(fixture.pollers.dropped, u64::from(every_ms < 9_000), "every {every_ms} ms");
    }
}

#[test]
fn unacknowledged_datagram_is_retried_then_dropped() {
    let mut fixture = Fixture::new();
    fixture.add_ready_poller();
    assert_eq!(fixture.send_datagrams().len(), 1);
    let mut sent = 1;
    for _ in 0..10 {
        sent += fixture.advance_clock(5_000).len();
        if fixture.ended.is_empty() {
            fixture.poll(CLIENT_A);
        }
    }
    assert_eq!(sent, usize::from(DATAGRAMS_UNACKNOWLEDGED_MAX));
    assert_eq!((fixture.ended.len(), fixture.pollers.dropped), (1, 1));
    assert!(fixture.pollers.is_empty() && fixture.pollers.by_address.is_empty());
    assert!(matches!(fixture.poll(CLIENT_A), AddOutcome::New(_)), "a new poll resubscribes");
}

#[test]
fn unacknowledged_datagrams_are_bounded_under_many_changes() {
    let mut fixture = Fixture::new();
    let at = fixture.add_ready_poller();
    let mut sent = fixture.send_datagrams().len();
    for _ in 0..100 {
        if fixture.ended.is_empty() {
            fixture.notify(at);
        }
        sent += fixture.advance_clock(100).len() + fixture.send_datagrams().len();
    }
    assert!(sent <= usize::from(DATAGRAMS_UNACKNOWLEDGED_MAX), "{sent}");
    assert_eq!(fixture.pollers.dropped, 1);
}

#[test]
fn datagram_ack_must_match_client_address_and_datagram_number() {
    let mut fixture = Fixture::new();
    fixture.add_ready_poller();
    let number = fixture.send_datagrams()[0];
    fixture.ack(CLIENT_B, number);
    fixture.ack(CLIENT_A, number + 1);
    assert_eq!(fixture.pollers.acknowledged, 0);
    fixture.ack(CLIENT_A, number);
    fixture.ack(CLIENT_A, number);
    assert_eq!(fixture.pollers.acknowledged, 1);
}

#[test]
fn idle_poller_is_removed() {
    let mut fixture = Fixture::new();
    let at = fixture.add_ready_poller();
    fixture.poll(CLIENT_B);
    let mut numbers = fixture.send_datagrams();
    fixture.advance_clock(600);
    numbers.push(fixture.pollers.last_number);
    for number in numbers {
        fixture.ack(CLIENT_A, number);
        fixture.ack(CLIENT_B, number);
    }
    fixture.advance_clock(19_400);
    fixture.poll(CLIENT_B);
    assert_eq!(fixture.advance_clock(15_000), [0; 0]);
    assert_eq!((fixture.ended.len(), fixture.pollers.len()), (1, 1));
    // A removed subscription's index may be reused while it is still in the ready queue.
    fixture.now_ms += 1;
    assert_eq!(fixture.add_ready_poller(), at);
    assert_eq!(fixture.send_datagrams().len(), 1);
}
