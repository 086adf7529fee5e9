use crate::home::fixture::{Fixture, merged_change, pushes, service};
use crate::key::ConnKey;
use crate::limits::{FAN_OUT_SLICE, STORM_SERVICE_PERIOD_MS};
use crate::message::{Message, PushKind};
use crate::settings::Settings;

fn pushed_revisions(effects: &[crate::message::effect::Effect]) -> Vec<u64> {
    pushes(effects).iter().map(|(_, _, revision)| *revision).collect()
}

#[test]
fn first_change_is_pushed_immediately_and_ids_increase() {
    let mut bench = Fixture::new(Settings::default());
    bench.connect_subscriber(1, &service(0));
    bench.notify_service_changed(&service(0), 2);
    assert!(bench.home.has_work());
    let first = pushes(&bench.drain());
    assert_eq!(first.len(), 1);
    assert!(!bench.home.has_work());
    bench.ack(first[0].1, first[0].0, true);
    bench.notify_service_changed(&service(0), 3);
    let second = pushes(&bench.drain());
    assert!(second[0].0 > first[0].0);
}

#[test]
fn merged_changes_wait_for_the_earliest_due_time_and_not_for_an_ack() {
    let mut bench = Fixture::new(Settings::default());
    let conn = bench.connect_subscriber(1, &service(0));
    bench.notify_service_changed(&service(0), 2);
    let id = pushes(&bench.drain())[0].0;

    for (revision, delay_ms) in [(3, 1_000), (4, 500), (5, 1_500)] {
        bench.deliver_reply(merged_change(&service(0), revision, bench.now_ms + delay_ms));
    }
    assert_eq!(bench.ack(conn, id, true), []);
    assert_eq!(bench.advance(480), []);
    assert_eq!(pushed_revisions(&bench.advance(40)), [5]);
    assert_eq!(bench.advance(2_000), []);
}

#[test]
fn ack_without_id_confirms_a_service_push() {
    let mut bench = Fixture::new(Settings::default());
    let conn = bench.connect_subscriber(1, &service(0));
    for revision in [2, 3] {
        bench.notify_service_changed(&service(0), revision);
        bench.drain();
    }

    let ack = Message::AckWithoutId { conn, kind: PushKind::Service, accepted: true };
    assert_eq!(pushed_revisions(&bench.handle(ack)), [3]);
}

#[test]
fn changes_coalesce_until_the_ack() {
    let mut bench = Fixture::new(Settings::default());
    let conn = bench.connect_subscriber(1, &service(0));
    bench.notify_service_changed(&service(0), 2);
    let id = pushes(&bench.drain())[0].0;
    for revision in 3..10 {
        bench.notify_service_changed(&service(0), revision);
        assert_eq!(bench.drain(), []);
    }
    assert_eq!(pushed_revisions(&bench.ack(conn, id, true)), [9]);
    assert_eq!(bench.ack(conn, id, true), [], "an ack counts once");
}

#[test]
fn a_missing_ack_delays_the_next_push_by_at_most_500_ms() {
    let mut bench = Fixture::new(Settings::default());
    let conn = bench.connect_subscriber(1, &service(0));
    bench.notify_service_changed(&service(0), 2);
    let early = pushes(&bench.drain())[0].0;
    bench.advance(200);
    bench.notify_service_changed(&service(0), 3);
    assert_eq!(bench.drain(), []);
    assert_eq!(bench.advance(490), []);
    let pushed = bench.advance(42);
    assert_eq!(pushed_revisions(&pushed), [3]);
    assert_eq!(bench.ack(conn, early, true), [], "the ack is for a superseded push");
    bench.notify_service_changed(&service(0), 4);
    assert_eq!(bench.drain(), [], "the ack of 3 is awaited");
    assert_eq!(pushed_revisions(&bench.ack(conn, pushes(&pushed)[0].0, true)), [4]);
}

#[test]
fn unacknowledged_push_times_out_and_is_retried_indefinitely() {
    let mut bench = Fixture::new(Settings::default());
    let conn = bench.connect_subscriber(1, &service(0));
    bench.notify_service_changed(&service(0), 2);
    assert_eq!(pushed_revisions(&bench.drain()), [2]);
    for _ in 0..3 {
        bench.home.cx.conns.get_mut(conn).unwrap().active_ms = bench.now_ms as u32;
        let repeated = bench.advance(6_000 + 2 * 32);
        assert_eq!(pushed_revisions(&repeated), [2]);
    }
    assert_eq!(bench.home.cx.env.counters.pushes.failed, 3);
}

#[test]
fn negative_ack_triggers_retry_with_latest_state() {
    let mut bench = Fixture::new(Settings::default());
    let conn = bench.connect_subscriber(1, &service(0));
    bench.notify_service_changed(&service(0), 2);
    let id = pushes(&bench.drain())[0].0;
    assert_eq!(bench.ack(conn, id, false), []);
    assert_eq!(bench.advance(960), []);
    let again = bench.advance(80);
    assert_eq!(pushed_revisions(&again), [2]);
    bench.ack(conn, pushes(&again)[0].0, false);
    bench.notify_service_changed(&service(0), 3);
    assert_eq!(pushed_revisions(&bench.drain()), [3], "a change does not wait for a repetition");
}

#[test]
fn configured_delay_applies_to_all_pushes_and_ignores_acks() {
    let settings = Settings { push_delay_ms: Some(500), ..Settings::default() };
    let mut bench = Fixture::new(settings);
    let conn = bench.connect_client(1);
    bench.subscribe(conn, &service(0), true);
    assert!(pushed_revisions(&bench.confirm_subscribe(conn, &service(0), 1)).is_empty());
    assert_eq!(bench.advance(480), []);
    let first = bench.advance(40);
    assert_eq!(pushed_revisions(&first), [1]);
    bench.notify_service_changed(&service(0), 2);
    assert_eq!(bench.advance(100), []);
    assert_eq!(bench.ack(conn, pushes(&first)[0].0, true), [], "an ack does not end the delay");
    assert_eq!(bench.advance(200), []);
    bench.notify_service_changed(&service(0), 3);
    assert_eq!(bench.advance(180), [], "the first change set the time");
    assert_eq!(pushed_revisions(&bench.advance(40)), [3]);
}

#[test]
fn counting_pending_pushes_stops_early_once_above_the_given_threshold() {
    let mut bench = Fixture::new(Settings::default());
    assert_eq!(bench.home.pending_push_count(0), 0);
    for at in 0..3 {
        for slot in 0..4 {
            bench.connect_subscriber(1 + 4 * at as u32 + slot, &service(at));
        }
        bench.drain();
    }
    for at in 0..3 {
        bench.notify_service_changed(&service(at), 2);
    }
    assert_eq!(bench.home.pending_push_count(100), 12);
    assert_eq!(bench.home.pending_push_count(4), 8, "counting stops above the threshold");
    bench.notify_service_changed(&service(0), 3);
    assert_eq!(bench.home.pending_push_count(100), 16, "another round follows");
    bench.drain();
    assert_eq!(bench.home.pending_push_count(100), 0);
}

/// Simulates an endless reconnect storm and adds a subscriber, whose first push is delayed.
fn reconnect_storm_fixture() -> (Fixture, ConnKey) {
    let mut bench = Fixture::new(Settings { storm_arrivals: 0, ..Settings::default() });
    let conn = bench.connect_client(1);
    bench.subscribe(conn, &service(0), true);
    assert!(pushed_revisions(&bench.confirm_subscribe(conn, &service(0), 1)).is_empty());
    (bench, conn)
}

#[test]
fn reconnect_storm_coalesces_pushes() {
    let (mut bench, conn) = reconnect_storm_fixture();
    for revision in 2..6 {
        assert_eq!(bench.advance(640), []);
        bench.notify_service_changed(&service(0), revision);
    }
    let pushed = bench.advance(600);
    assert_eq!(pushed_revisions(&pushed), [5], "one push covers all changes");
    assert_eq!(bench.ack(conn, pushes(&pushed)[0].0, true), []);
    bench.notify_service_changed(&service(0), 6);
    assert_eq!(bench.advance(2_960), []);
    assert_eq!(pushed_revisions(&bench.advance(80)), [6], "3 s at most");
    assert_eq!(bench.home.cx.env.counters.storm_delays, 3);
}

#[test]
fn reconnect_storm_does_not_delay_pushes_of_services_that_have_recovered() {
    let (mut bench, conn) = reconnect_storm_fixture();
    let first = pushes(&bench.advance(u64::from(STORM_SERVICE_PERIOD_MS)));
    bench.ack(conn, first[0].0, true);
    bench.notify_service_changed(&service(0), 2);
    assert_eq!(pushed_revisions(&bench.drain()), [2]);
}

#[test]
fn ack_does_not_shorten_storm_delay() {
    let (mut bench, conn) = reconnect_storm_fixture();
    let first = pushes(&bench.advance(3_040));
    bench.notify_service_changed(&service(0), 2);
    assert_eq!(bench.ack(conn, first[0].0, true), []);
    assert_eq!(pushed_revisions(&bench.advance(3_040)), [2]);
}

#[test]
fn stale_and_duplicate_revisions_are_not_pushed() {
    let mut bench = Fixture::new(Settings::default());
    bench.connect_subscriber(1, &service(0));
    bench.notify_service_changed(&service(0), 5);
    assert_eq!(pushed_revisions(&bench.drain()), [5]);
    for revision in [5, 4, 1] {
        bench.notify_service_changed(&service(0), revision);
        assert_eq!(bench.advance(600), []);
    }
}

#[test]
fn congested_client_gets_only_the_latest_state_on_recovery() {
    let mut bench = Fixture::new(Settings::default());
    let conn = bench.connect_subscriber(1, &service(0));
    bench.connect_subscriber(2, &service(0));
    bench.handle(Message::Congested { conn, congested: true });
    for revision in 2..50 {
        bench.notify_service_changed(&service(0), revision);
        let pushed = pushes(&bench.drain());
        assert!(pushed.iter().all(|(_, to, _)| *to != conn));
        for (id, to, _) in pushed {
            bench.ack(to, id, true);
        }
    }
    bench.handle(Message::Congested { conn, congested: false });
    let pushed = pushes(&bench.drain());
    assert_eq!(pushed.len(), 1);
    assert_eq!((pushed[0].1, pushed[0].2), (conn, 49));
}

#[test]
fn the_ack_timeout_starts_when_the_push_is_written() {
    let mut bench = Fixture::new(Settings::default());
    let conn = bench.connect_subscriber(1, &service(0));
    bench.notify_service_changed(&service(0), 2);
    bench.drain();
    bench.handle(Message::Congested { conn, congested: true });
    assert_eq!(bench.advance(8_000), []);
    bench.handle(Message::Congested { conn, congested: false });
    assert_eq!(bench.advance(4_900), []);
    assert_eq!(bench.home.cx.env.counters.pushes.failed, 0);
    bench.handle(Message::Congested { conn, congested: true });
    bench.handle(Message::Congested { conn, congested: false });
    assert_eq!(
        pushed_revisions(&bench.advance(1_200)),
        [2],
        "later congestion does not postpone the retry"
    );
}

#[test]
fn fan_out_limits_pushes_per_iteration_and_alternates_between_services() {
    let mut bench = Fixture::new(Settings::default());
    let many = 3 * FAN_OUT_SLICE as u32;
    for slot in 0..many {
        bench.connect_subscriber(slot, &service(0));
    }
    let small = bench.connect_subscriber(many, &service(1));
    bench.notify_service_changed(&service(0), 2);
    bench.notify_service_changed(&service(1), 2);
    let turn = bench.turn(|home, turn| home.drain(FAN_OUT_SLICE + 1, turn));
    let pushed = pushes(&turn);
    assert_eq!(pushed.len(), FAN_OUT_SLICE + 1);
    let half = (FAN_OUT_SLICE + 1).div_ceil(2);
    assert_eq!(pushed[half].1, small, "half of the budget is for other topics");
    let mut seen: Vec<u32> = pushed.iter().map(|(_, conn, _)| conn.slot).collect();
    while bench.home.has_work() {
        let turn = bench.turn(|home, turn| home.drain(100, turn));
        assert!(turn.len() <= 100);
        seen.extend(pushes(&turn).iter().map(|(_, conn, _)| conn.slot));
    }
    seen.sort_unstable();
    assert_eq!(seen, (0..=many).collect::<Vec<_>>(), "each subscriber gets one push");
}

#[test]
fn subscriber_churn_during_fan_out_causes_no_missed_push() {
    let mut bench = Fixture::new(Settings::default());
    let conns: Vec<_> = (0..100).map(|slot| bench.connect_subscriber(slot, &service(0))).collect();
    bench.notify_service_changed(&service(0), 2);
    let mut last = vec![1u64; 100];
    let mut record = |effects: &[crate::message::effect::Effect]| {
        for (_, conn, revision) in pushes(effects) {
            assert!(revision > last[conn.slot as usize]);
            last[conn.slot as usize] = revision;
        }
    };
    record(&bench.turn(|home, turn| home.drain(30, turn)));
    for slot in [0, 99, 50, 71, 70, 69, 1, 98] {
        bench.handle(Message::Disconnected { conn: conns[slot] });
    }
    bench.notify_service_changed(&service(0), 3);
    record(&bench.turn(|home, turn| home.drain(30, turn)));
    while bench.home.has_work() {
        record(&bench.turn(|home, turn| home.drain(30, turn)));
    }
    record(&bench.advance(600));
    let closed = [0, 99, 50, 71, 70, 69, 1, 98];
    for (slot, last) in last.iter().enumerate().filter(|(slot, _)| !closed.contains(slot)) {
        assert_eq!(*last, 3, "slot {slot}");
    }
}

#[test]
fn ack_for_another_connections_push_is_ignored() {
    let mut bench = Fixture::new(Settings::default());
    let first = bench.connect_subscriber(1, &service(0));
    let second = bench.connect_subscriber(2, &service(0));
    bench.notify_service_changed(&service(0), 2);
    let pushed = pushes(&bench.drain());
    bench.notify_service_changed(&service(0), 3);
    bench.drain();
    let of_first = pushed.iter().find(|push| push.1 == first).unwrap().0;
    assert_eq!(bench.ack(second, of_first, true), []);
    assert_eq!(bench.ack(second, u64::MAX, true), []);
    assert_eq!(bench.ack(second, 0, true), []);
    assert_eq!(pushed_revisions(&bench.ack(first, of_first, true)), [3]);
}
