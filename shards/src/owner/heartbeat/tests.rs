use super::*;
use crate::key::ServiceKey;
use crate::naming::services::Services;
use proptest::prelude::*;
use std::collections::BTreeMap;

const DEFAULT: Timeouts = Timeouts { interval: 5_000, timeout: 15_000, delete: 30_000 };

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum TimeoutAction {
    Unhealthy,
    Remove,
}

struct Fixture {
    heartbeats: HeartbeatTable,
    services: Services,
}

impl Fixture {
    fn new() -> Self {
        let hasher = RandomState::with_seeds(1, 2, 3, 4);
        let services = Services::new(hasher.clone());
        Self { heartbeats: HeartbeatTable::new(hasher), services }
    }

    fn create_service(&mut self, name: &str) -> ServiceId {
        self.services.get_or_create(&ServiceKey::from_valid("n", "g", name), 0).0
    }

    fn insert(&mut self, service: ServiceId, port: i32, times: Timeouts, now_ms: u64) -> u32 {
        let address = (service, "10.0.0.1", port);
        let registered = Registration::new(now_ms, "10.0.0.1", port, 0);
        self.heartbeats.insert(address, registered, true, times, now_ms).unwrap()
    }

    /// Advances the clock to `end_ms`. Returns each timeout: time, publisher key, action.
    fn advance_to(&mut self, end_ms: u64) -> Vec<(u64, ClientKey, TimeoutAction)> {
        let mut all = Vec::new();
        while let Some(next) = self.heartbeats.next_due_ms().filter(|next| *next <= end_ms) {
            let Some(at) = self.heartbeats.pop_due(next).flatten() else { continue };
            let silence = self.heartbeats.silence(at).unwrap();
            if next - silence.since_ms > u64::from(silence.times.delete) {
                self.heartbeats.remove(at);
                all.push((next, silence.publisher, TimeoutAction::Remove));
            } else {
                self.heartbeats.mark_unhealthy(at);
                all.push((next, silence.publisher, TimeoutAction::Unhealthy));
            }
        }
        all
    }
}

#[test]
fn missed_heartbeats_mark_unhealthy_then_remove_on_time() {
    let custom = Timeouts { interval: 1_000, timeout: 3_000, delete: 6_000 };
    let eager = Timeouts { interval: 1_000, timeout: 9_000, delete: 4_000 };
    let long = Timeouts { interval: 5_000, timeout: 60_000, delete: 90_000 };
    for (times, expected) in [
        (DEFAULT, vec![(15_000, TimeoutAction::Unhealthy), (30_000, TimeoutAction::Remove)]),
        (custom, vec![(3_000, TimeoutAction::Unhealthy), (6_000, TimeoutAction::Remove)]),
        (eager, vec![(4_000, TimeoutAction::Remove)]),
        (long, vec![(60_000, TimeoutAction::Unhealthy), (90_000, TimeoutAction::Remove)]),
    ] {
        let mut fixture = Fixture::new();
        let service = fixture.create_service("s");
        let at = fixture.insert(service, 80, times, 1_000);
        let publisher = fixture.heartbeats.publisher_key(at);
        let seen = fixture.advance_to(200_000);
        assert_eq!(seen.len(), expected.len(), "{seen:?}");
        for ((at_ms, key, action), (after, expected_action)) in seen.into_iter().zip(expected) {
            assert_eq!((key, action), (publisher, expected_action));
            let idle_ms = at_ms - 1_000;
            assert!(
                idle_ms > after && idle_ms <= after + DEADLINE_GRANULARITY_MS + 16,
                "{idle_ms} {after}"
            );
        }
        assert!(fixture.heartbeats.is_empty() && fixture.heartbeats.index.is_empty());
    }
}

#[test]
fn heartbeats_prevent_expiry_and_make_an_unhealthy_instance_healthy() {
    let mut fixture = Fixture::new();
    let service = fixture.create_service("s");
    let at = fixture.insert(service, 80, DEFAULT, 0);
    for now in (5_000..100_000).step_by(5_000) {
        assert_eq!(fixture.advance_to(now), []);
        assert!(!fixture.heartbeats.record_heartbeat(at, now));
    }
    let seen = fixture.advance_to(115_000);
    assert_eq!(seen.last().map(|seen| seen.2), Some(TimeoutAction::Unhealthy));
    assert!(fixture.heartbeats.record_heartbeat(at, 115_000), "was unhealthy");
    assert!(!fixture.heartbeats.record_heartbeat(at, 115_001));
    assert_eq!(fixture.advance_to(130_000), []);
    let actions: Vec<_> = fixture.advance_to(200_000).into_iter().map(|seen| seen.2).collect();
    assert_eq!(actions, [TimeoutAction::Unhealthy, TimeoutAction::Remove]);
}

#[test]
fn shorter_timeouts_apply_immediately_and_removal_cancels_timer() {
    let mut fixture = Fixture::new();
    let service = fixture.create_service("s");
    let first = fixture.insert(service, 80, DEFAULT, 0);
    let short = Timeouts { interval: 100, timeout: 500, delete: 1_000 };
    fixture.heartbeats.update_timeouts(first, short);
    assert_eq!(fixture.advance_to(900).len(), 1);
    fixture.heartbeats.renew_registration(
        first,
        fixture.heartbeats.latest_registration(first),
        true,
        DEFAULT,
        900,
    );
    assert_eq!(fixture.advance_to(15_000), []);
    fixture.heartbeats.remove(first);
    let second = fixture.insert(service, 81, DEFAULT, 15_000);
    assert_eq!(first, second, "the index is reused");
    assert_eq!(fixture.advance_to(30_000), []);
    assert_eq!(fixture.advance_to(46_000).len(), 2);
}

#[test]
fn heartbeat_timeouts_are_clamped_to_their_allowed_range() {
    let heartbeat_times =
        |interval_ms, timeout_ms, delete_ms| HeartbeatTimes { interval_ms, timeout_ms, delete_ms };
    let times = Timeouts::new(heartbeat_times(i64::MAX, -1, 600_000), 180_000);
    assert_eq!(times, Timeouts { interval: u32::MAX, timeout: 0, delete: 180_000 });
    assert_eq!(times.with_client_expiry_only(180_000).delete, 180_000);
    assert_eq!(Timeouts::new(HeartbeatTimes::DEFAULT, 180_000), DEFAULT);
}

proptest! {
    #[test]
    fn heartbeat_table_behaves_like_a_reference_map(
        steps in proptest::collection::vec((0i32..8, any::<bool>()), 0..200)
    ) {
        let mut fixture = Fixture::new();
        let service = fixture.create_service("s");
        let mut model: BTreeMap<i32, u32> = BTreeMap::new();
        for (port, add) in steps {
            let found = fixture.heartbeats.find(service, "10.0.0.1", port);
            prop_assert_eq!(found, model.get(&port).copied());
            if add && found.is_none() {
                model.insert(port, fixture.insert(service, port, DEFAULT, 0));
            } else if let (false, Some(at)) = (add, found) {
                fixture.heartbeats.remove(at);
                model.remove(&port);
            }
            prop_assert_eq!(fixture.heartbeats.len(), model.len());
        }
    }
}
