use crate::home::config::fixture::{self as config, ConfigFixture};
use crate::home::fixture::{Fixture, pushes, service, view};
use crate::key::ConnKey;
use crate::limits::{PUSH_WINDOW, PushWindowLimits};
use crate::message::Message;
use crate::settings::Settings;

/// Creates a fixture in which every instance list is large, and the window holds `count` of them.
fn fixture_with_window_for(count: usize) -> Fixture {
    let in_flight_bytes = count * view(&service(0), 1).json_len() - count;
    let push_window = PushWindowLimits { large_bytes: 0, in_flight_bytes, ..PUSH_WINDOW };
    Fixture::new(Settings { push_window, idle_ms: u32::MAX, ..Settings::default() })
}

fn add_subscriber(bench: &mut Fixture, slot: u32, service_number: usize) -> ConnKey {
    let (conn, key) = (bench.connect_client(slot), service(service_number));
    bench.subscribe(conn, &key, true);
    bench.confirm_subscribe(conn, &key, 1);
    let id = (0..100).find_map(|_| pushes(&bench.advance(16)).pop()).unwrap().0;
    bench.ack(conn, id, true);
    conn
}

#[test]
fn acks_open_the_push_window_and_waiting_subscribers_get_the_latest_state() {
    let mut bench = fixture_with_window_for(2);
    for slot in 0..4 {
        add_subscriber(&mut bench, slot, 0);
    }
    bench.notify_service_changed(&service(0), 2);
    let first = pushes(&bench.drain());
    assert_eq!(first.len(), 2, "the first change leaves immediately");
    assert!(!bench.home.has_work(), "a full window lets the core sleep");
    bench.notify_service_changed(&service(0), 3);
    let mut received = Vec::new();
    let mut in_flight = first;
    while !in_flight.is_empty() {
        let (id, conn, revision) = in_flight.remove(0);
        received.push((conn.slot, revision));
        bench.ack(conn, id, true);
        in_flight.extend(pushes(&bench.drain()));
        assert!(in_flight.len() <= 2);
    }
    assert_eq!(received, [(3, 2), (2, 2), (1, 3), (0, 3), (3, 3), (2, 3)]);
}

#[test]
fn unresponsive_subscribers_occupy_the_push_window_only_until_a_timeout() {
    let mut bench = fixture_with_window_for(1);
    add_subscriber(&mut bench, 0, 0);
    add_subscriber(&mut bench, 1, 0);
    bench.notify_service_changed(&service(0), 2);
    assert_eq!(pushes(&bench.drain()).len(), 1);
    assert_eq!(bench.advance(480), []);
    assert_eq!(pushes(&bench.advance(40)).len(), 1);
    bench.notify_service_changed(&service(0), 3);
    assert_eq!(bench.advance(4_000), [], "an unacknowledged large push is not superseded");
    let retries = pushes(&bench.advance(3_000));
    assert_eq!(retries.iter().map(|push| push.2).collect::<Vec<_>>(), [3, 3]);
}

/// The shared link delivers one instance list per second, half the push window's minimum rate.
#[test]
fn push_window_adapts_to_a_slow_link_without_retries() {
    let mut bench = fixture_with_window_for(1);
    for slot in 0..30 {
        add_subscriber(&mut bench, slot, 0);
    }
    bench.notify_service_changed(&service(0), 2);
    let mut link = pushes(&bench.drain());
    for _ in 0..30 {
        link.extend(pushes(&bench.advance(1_000)));
        assert!(link.len() <= 6, "{} lists are queued", link.len());
        let (id, conn, _) = link.remove(0);
        bench.ack(conn, id, true);
    }
    assert_eq!((link.len(), bench.home.cx.env.counters.pushes.failed), (0, 0));
}

#[test]
fn large_services_take_turns_in_the_push_window() {
    let mut bench = fixture_with_window_for(1);
    for slot in 0..5 {
        add_subscriber(&mut bench, slot, 0);
    }
    let other = add_subscriber(&mut bench, 5, 1);
    bench.notify_service_changed(&service(0), 2);
    bench.notify_service_changed(&service(1), 2);
    let (id, conn, _) = pushes(&bench.drain())[0];
    bench.ack(conn, id, true);
    assert_eq!(pushes(&bench.drain())[0].1, other);
}

#[test]
fn only_notifications_of_large_configs_are_limited_by_the_push_window() {
    let push_window = PushWindowLimits { large_bytes: 10, in_flight_bytes: 1, ..PUSH_WINDOW };
    let mut node = ConfigFixture::new(Settings { push_window, ..Settings::default() });
    for slot in 0..3 {
        let conn = node.connect_client(slot);
        node.listen(conn, "large", "null", "");
        node.listen(conn, "small", "null", "");
    }
    let notified = config::pushes(&node.publish("large", "more than ten bytes"));
    assert_eq!(notified.len(), 1);
    let conn = notified[0].0;
    node.core.ack(conn, config::request_id(&notified[0]), true);
    assert_eq!(node.core.drain(), [], "the client has yet to query");
    assert_eq!(config::pushes(&node.publish("small", "1")).len(), 3);
    node.core.handle(Message::Congested { conn, congested: true });
    node.core.handle(Message::Congested { conn, congested: false });
    assert_eq!(config::pushes(&node.core.drain()).len(), 1);
}

/// Creates three listeners of the missing config `large`, and a window that fits one notification.
fn fixture_with_listeners() -> ConfigFixture {
    let push_window = PushWindowLimits { large_bytes: 10, in_flight_bytes: 1, ..PUSH_WINDOW };
    let mut node = ConfigFixture::new(Settings { push_window, ..Settings::default() });
    for slot in 0..3 {
        let conn = node.connect_client(slot);
        node.listen(conn, "large", "null", "");
    }
    node
}

#[test]
fn listeners_that_never_query_occupy_the_push_window_only_once() {
    let mut node = fixture_with_listeners();
    let mut effects = node.publish("large", "more than ten bytes");
    // Advance far enough for two retries.
    for _ in 0..50 {
        for push in config::pushes(&effects) {
            node.core.ack(push.0, config::request_id(&push), true);
        }
        effects = node.core.advance(100);
    }
    assert_eq!(node.core.home.cx.env.counters.configs.notifications.window_stalls, 3);
    assert_eq!(config::pushes(&node.publish("large", "another large content")).len(), 3);
}

#[test]
fn listener_that_reports_a_current_md5_frees_its_share_of_the_push_window() {
    let mut node = fixture_with_listeners();
    let notified = config::pushes(&node.publish_with("large", "for other clients", r#""tag":"t""#));
    assert_eq!(notified.len(), 1);
    node.listen(notified[0].0, "large", "null", "outdated");
    assert!(node.core.home.listeners.subscriptions().window().has_unconfirmed());
    node.listen(notified[0].0, "large", "null", "");
    node.core.drain();
    assert_eq!(node.core.home.cx.env.counters.configs.notifications.sent, 2);
}

#[test]
fn cores_share_one_window_and_each_may_send_two_pushes() {
    const PUSH_BYTES: usize = 1 << 20;
    let limits = PushWindowLimits { drain_bytes: usize::MAX, ..PUSH_WINDOW };
    let fill = |window: &mut super::PushWindow| {
        window.update_capacity(&limits);
        let mut pushes = 0;
        while window.can_send_push(&limits) {
            window.charge_push(pushes, 0, PUSH_BYTES, 0, &limits);
            pushes += 1;
        }
        pushes
    };
    let node_bytes = std::sync::Arc::default();
    let mut cores = [(); 3].map(|()| super::PushWindow::new(&node_bytes));

    assert_eq!(cores.each_mut().map(fill), [16, 2, 2]);

    cores[0].clear();
    assert_eq!(fill(&mut cores[1]), 12);
}

#[test]
fn subscribers_that_do_not_read_delay_another_service_by_one_expiry() {
    let mut bench = fixture_with_window_for(2);
    let readers = 20..40;
    for slot in 0..readers.end {
        add_subscriber(&mut bench, slot, usize::from(readers.contains(&slot)));
    }
    bench.notify_service_changed(&service(0), 2);
    assert_eq!(pushes(&bench.drain()).len(), 2);
    bench.notify_service_changed(&service(1), 2);

    let mut sent = pushes(&bench.advance(u64::from(PUSH_WINDOW.expiry_ms) + 32));
    let mut confirmed = 0;
    while let Some((id, conn, _)) = sent.pop() {
        if readers.contains(&conn.slot) {
            confirmed += 1;
            bench.ack(conn, id, true);
            sent.extend(pushes(&bench.drain()));
        }
    }
    assert_eq!(confirmed, readers.len());
}
