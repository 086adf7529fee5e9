use crate::home::config::fixture::{ConfigFixture, pushes, request_id};
use crate::key::ConnKey;
use crate::message::effect::{CloseReason, Effect};
use crate::message::{Message, PushKind};
use crate::settings::Settings;
use nacre_proto::request::Kind;
use serde_json::json;

const NO_IDS: [u64; 0] = [];

fn fixture() -> ConfigFixture {
    ConfigFixture::new(Settings { idle_ms: u32::MAX, ..Settings::default() })
}

fn ids(effects: &[Effect]) -> Vec<u64> {
    let pushes = pushes(effects);
    assert!(pushes.iter().all(|push| push.1 == "ConfigChangeNotifyRequest"), "{pushes:?}");
    pushes.iter().map(request_id).collect()
}

fn add_listener(centre: &mut ConfigFixture, slot: u32) -> ConnKey {
    let conn = centre.connect_client(slot);
    centre.listen(conn, "a", r#""public""#, "");
    conn
}

fn query_config(centre: &mut ConfigFixture, conn: ConnKey) {
    centre.request(conn, Kind::ConfigQuery, r#"{"dataId":"a","group":"g"}"#);
}

/// See `config.md` 19. The config does not exist yet when the clients start listening.
#[test]
fn notification_echoes_each_listeners_tenant_form() {
    let mut centre = fixture();
    let named = add_listener(&mut centre, 1);
    let blank = centre.connect_client(2);
    centre.listen(blank, "a", r#""""#, "");
    let absent = centre.connect_client(3);
    centre.listen(absent, "a", "null", "");
    let other = centre.connect_client(4);
    centre.listen(other, "b", "null", "");
    let pushes = pushes(&centre.publish("a", "1"));
    assert_eq!(pushes.len(), 3);
    for (conn, kind, json) in pushes {
        assert_eq!(kind, "ConfigChangeNotifyRequest");
        assert_eq!((&json["dataId"], &json["group"]), (&json!("a"), &json!("g")));
        let tenant = (conn == named).then(|| json!("public"));
        assert_eq!(json.get("tenant"), tenant.as_ref(), "{conn:?}");
    }
    assert_eq!(ids(&centre.publish("c", "1")), NO_IDS);
}

#[test]
fn metadata_only_change_sends_no_notification() {
    let mut centre = fixture();
    let conn = add_listener(&mut centre, 1);
    let first = ids(&centre.publish("a", "1"));
    centre.core.ack(conn, first[0], true);
    assert_eq!(ids(&centre.publish_with("a", "1", r#""type":"yaml""#)), NO_IDS);
    assert_eq!(ids(&centre.publish_with("a", "x", r#""tag":"t1""#)).len(), 1);
}

/// The ack timeout is 3 s, and the retry delays are 2 s, 4 s, 6 s, … (`config.md` 6).
#[test]
fn unacknowledged_notification_is_retried_with_backoff() {
    let mut centre = fixture();
    let conn = add_listener(&mut centre, 1);
    let mut last = ids(&centre.publish("a", "1"))[0];
    for pause_ms in [2_000, 4_000, 6_000] {
        assert_eq!(ids(&centre.core.advance(3_000 + pause_ms - 300)), NO_IDS);
        let again = ids(&centre.core.advance(400));
        assert_eq!(again.len(), 1, "{pause_ms}");
        assert!(again[0] > last);
        last = again[0];
    }
    assert_eq!(centre.core.home.cx.env.counters.configs.notifications.failed, 3);
    centre.core.ack(conn, last, true);
    query_config(&mut centre, conn);
    assert_eq!(ids(&centre.core.advance(60_000)), NO_IDS);
    // The next change starts with a retry count of zero.
    centre.publish("a", "2");
    assert_eq!(ids(&centre.core.advance(5_200)).len(), 1);
}

#[test]
fn an_ignored_notification_is_repeated_up_to_the_limit() {
    let mut centre = fixture();
    let conn = add_listener(&mut centre, 1);
    for round in 1..=2 {
        // Notifications of new changes do not count against the repeat limit.
        for change in 0..10 {
            let sent = ids(&centre.publish("a", &change.to_string()));
            centre.core.ack(conn, sent[0], true);
        }
        for delay_ms in [1_000, 2_000, 4_000, 8_000] {
            assert_eq!(ids(&centre.core.advance(delay_ms - 100)), NO_IDS);
            let [repeated] = ids(&centre.core.advance(200))[..] else { panic!("{delay_ms} ms") };
            centre.core.ack(conn, repeated, true);
        }
        assert_eq!(centre.core.advance(60_000), []);
        let counters = centre.core.home.cx.env.counters.configs;
        assert_eq!((counters.repeated, counters.repeats_exhausted), (4 * round, round));
        centre.listen(conn, "a", "null", "");
    }
}

#[test]
fn query_or_listen_by_the_client_prevents_a_repeated_notification() {
    let listen = |centre: &mut ConfigFixture, conn| _ = centre.listen(conn, "a", "null", "");
    for follow_up in [query_config as fn(&mut ConfigFixture, ConnKey), listen] {
        let mut centre = fixture();
        let conn = add_listener(&mut centre, 1);
        let first = ids(&centre.publish("a", "1"))[0];
        follow_up(&mut centre, conn);
        centre.core.ack(conn, first, true);
        assert_eq!(ids(&centre.core.advance(20_000)), NO_IDS);
        let removal = ids(&centre.remove("a"))[0];
        centre.core.ack(conn, removal, true);
        assert_eq!(ids(&centre.core.advance(900)), NO_IDS);
        follow_up(&mut centre, conn);
        assert_eq!(ids(&centre.core.advance(20_000)), NO_IDS);
    }
}

#[test]
fn listen_request_for_another_config_does_not_stop_notification_retries() {
    let mut centre = fixture();
    let conn = add_listener(&mut centre, 1);
    let first = ids(&centre.publish("a", "1"))[0];
    centre.core.ack(conn, first, true);
    centre.listen(conn, "b", "null", "");
    assert_eq!(ids(&centre.core.advance(1_100)).len(), 1);
}

#[test]
fn negative_ack_fails_notification_immediately() {
    let mut centre = fixture();
    let conn = add_listener(&mut centre, 1);
    let first = ids(&centre.publish("a", "1"))[0];
    centre.core.ack(conn, first, false);
    assert_eq!(ids(&centre.core.advance(1_900)), NO_IDS);
    assert_eq!(ids(&centre.core.advance(200)).len(), 1);
}

#[test]
fn connection_is_closed_after_retries_are_exhausted() {
    let mut settings = Settings { idle_ms: u32::MAX, ..Settings::default() };
    settings.config.push_tries_max = 2;
    let mut centre = ConfigFixture::new(settings);
    let conn = add_listener(&mut centre, 1);
    centre.publish("a", "1");
    let effects = centre.core.advance(3_000 + 2_000 + 3_000 + 4_000 + 3_000 + 200);
    assert_eq!(pushes(&effects).len(), 2);
    let close = Effect::Close { conn, reason: CloseReason::TooSlow };
    assert!(effects.contains(&close), "{effects:?}");
    assert_eq!(centre.core.home.cx.env.counters.configs.retries_exhausted, 1);
    assert_eq!(centre.core.home.listeners.subscriptions().records().len(), 0);
}

/// A second notification is needed, as the client may have queried before the second change.
#[test]
fn change_during_a_pending_notification_is_notified_after_the_ack() {
    let mut centre = fixture();
    let conn = add_listener(&mut centre, 1);
    let first = ids(&centre.publish("a", "1"))[0];
    assert_eq!(ids(&centre.publish("a", "2")), NO_IDS);
    assert_eq!(ids(&centre.publish("a", "3")), NO_IDS);
    let second = ids(&centre.core.ack(conn, first, true));
    assert_eq!(second.len(), 1);
    assert_eq!(ids(&centre.core.drain()), NO_IDS);
    centre.core.ack(conn, second[0], true);
    assert_eq!(ids(&centre.core.drain()), NO_IDS);
    // If the previous notification is not acknowledged, the next one is sent after 500 ms.
    centre.publish("a", "4");
    centre.publish("a", "5");
    assert_eq!(ids(&centre.core.advance(450)), NO_IDS);
    assert_eq!(ids(&centre.core.advance(100)).len(), 1);
}

#[test]
fn stale_and_foreign_acks_are_ignored() {
    let mut centre = fixture();
    let conn = add_listener(&mut centre, 1);
    let other = add_listener(&mut centre, 2);
    let pushed = pushes(&centre.publish("a", "1"));
    let own = pushed.iter().find(|push| push.0 == conn).unwrap();
    centre.core.ack(other, request_id(own), true);
    centre.core.ack(conn, request_id(own) + (1 << 30), true);
    centre.core.ack(conn, u64::MAX, true);
    assert_eq!(ids(&centre.core.advance(5_200)).len(), 2, "both are repeated");
}

#[test]
fn congested_client_is_notified_when_it_recovers() {
    let mut centre = fixture();
    let conn = add_listener(&mut centre, 1);
    centre.core.handle(Message::Congested { conn, congested: true });
    assert_eq!(ids(&centre.publish("a", "1")), NO_IDS);
    assert_eq!(ids(&centre.publish("a", "2")), NO_IDS);
    centre.core.handle(Message::Congested { conn, congested: false });
    assert_eq!(ids(&centre.core.drain()).len(), 1);
}

#[test]
fn fan_out_split_over_several_steps_reaches_every_listener() {
    let mut centre = fixture();
    let conns: Vec<_> = (0..300).map(|slot| add_listener(&mut centre, slot)).collect();
    let changes = {
        let command = crate::durable::command::Command::DeleteNamespace { id: "none" };
        centre.state.apply(1, &command.encode(), &mut Vec::new());
        centre.state.swap_tables()
    };
    assert!(changes.is_empty());
    let key =
        centre.core.home.listeners.subscriptions().topics().iter().next().unwrap().1.key.clone();
    let change = crate::durable::state::ConfigChange { key, notifies: true, presence: None };
    centre.core.turn(|home, _| home.on_configs_changed(std::slice::from_ref(&change)));
    let mut notified = Vec::new();
    let slice = |centre: &mut ConfigFixture| centre.core.turn(|home, turn| home.drain(10, turn));
    for turn in 0..100 {
        let effects = slice(&mut centre);
        assert!(pushes(&effects).len() <= 10);
        for push in pushes(&effects) {
            centre.core.ack(push.0, request_id(&push), true);
            notified.push(push.0);
        }
        if turn == 5 {
            // During the fan-out, some connections close and a new one starts listening.
            for conn in &conns[40..60] {
                centre.core.handle(Message::Disconnected { conn: *conn });
            }
            add_listener(&mut centre, 1_000);
        }
    }
    notified.sort_by_key(|conn| conn.slot);
    notified.dedup();
    let left = conns.iter().enumerate().filter(|(at, _)| !(40..60).contains(at));
    assert!(left.clone().all(|(_, conn)| notified.contains(conn)));
    // Under constant changes every listener is still notified.
    let mut notified = std::collections::BTreeSet::new();
    for _ in 0..200 {
        centre.core.turn(|home, _| home.on_configs_changed(std::slice::from_ref(&change)));
        for push in pushes(&slice(&mut centre)) {
            centre.core.ack(push.0, request_id(&push), true);
            notified.insert(push.0.slot);
        }
    }
    assert!(left.into_iter().all(|(_, conn)| notified.contains(&conn.slot)));
}

#[test]
fn ack_without_id_confirms_the_oldest_push_of_its_kind() {
    let mut centre = fixture();
    let conn = add_listener(&mut centre, 1);
    centre.listen(conn, "b", r#""public""#, "");
    for (data_id, content) in [("b", "1"), ("a", "1"), ("a", "2"), ("b", "2")] {
        centre.publish(data_id, content);
    }

    // Each ack releases the second notification of the config that it confirms.
    let mut released_by = |kind| -> Vec<_> {
        let effects = centre.core.handle(Message::AckWithoutId { conn, kind, accepted: true });
        pushes(&effects).iter().map(|push| push.2["dataId"].clone()).collect()
    };
    assert!(released_by(PushKind::Service).is_empty());
    assert_eq!(released_by(PushKind::Config), ["b"]);
    assert_eq!(released_by(PushKind::Config), ["a"]);
    for _ in 0..3 {
        assert!(released_by(PushKind::Config).is_empty());
    }

    query_config(&mut centre, conn);
    centre.request(conn, Kind::ConfigQuery, r#"{"dataId":"b","group":"g"}"#);
    assert_eq!(ids(&centre.core.advance(20_000)), NO_IDS, "nothing is repeated");
}

#[test]
fn ack_without_id_confirms_nothing_beyond_the_search_limit() {
    let mut centre = fixture();
    let conn = add_listener(&mut centre, 1);
    for number in 0..crate::limits::UNNUMBERED_ACK_SEARCH_MAX {
        centre.listen(conn, &number.to_string(), r#""public""#, "");
    }
    assert_eq!(ids(&centre.publish("a", "1")).len(), 1);
    centre.publish("a", "2");

    let ack = Message::AckWithoutId { conn, kind: PushKind::Config, accepted: true };
    assert_eq!(ids(&centre.core.handle(ack)), NO_IDS);
}
