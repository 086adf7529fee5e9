use crate::home::fixture::{Fixture, body_text, pushes, requests, single_reply};
use crate::key::{ConnKey, Owner, ServiceKey};
use crate::message::effect::{CloseReason, Effect};
use crate::message::waiter::Waiter;
use crate::message::{CoreReply, CoreRequest, Message};
use crate::naming::fuzzy::{NameChange, Watch};
use crate::response;
use crate::settings::Settings;
use nacre_proto::naming::FuzzyWatchRequest;
use nacre_proto::request::Request;

const PATTERN: &str = "ns-0>>DEFAULT_GROUP>>order*";

fn service_key(n: usize) -> ServiceKey {
    ServiceKey::from_valid(remote_namespace(), "DEFAULT_GROUP", &format!("order-{n}"))
}

fn watch_pattern() -> String {
    PATTERN.replace("ns-0", remote_namespace())
}

/// A namespace whose directory core is core 1.
fn remote_namespace() -> &'static str {
    let map = crate::key::CoreMap { cores: 2 };
    let other = Owner(crate::home::fixture::OWNER);
    ["a", "b", "c", "d", "e"].into_iter().find(|name| map.dir_owner(name) == other).unwrap()
}

fn send_watch_request(
    core: &mut Fixture,
    conn: ConnKey,
    kind: &str,
    initializing: bool,
) -> Vec<Effect> {
    let request = FuzzyWatchRequest {
        group_key_pattern: Some(watch_pattern().into()),
        watch_type: Some(kind.to_owned().into()),
        initializing,
        ..Default::default()
    };
    core.call(conn, 5, Request::NamingFuzzyWatch(request))
}

fn send_directory_reply(
    core: &mut Fixture,
    conn: ConnKey,
    initializing: bool,
    differences: Vec<(ServiceKey, NameChange)>,
) -> Vec<Effect> {
    let watch = Watch { pattern: watch_pattern().into(), known: Vec::new(), initializing };
    let (waiter, watch) = (Waiter { conn, stream: 5 }, Box::new(watch));
    core.deliver_reply(CoreReply::FuzzyWatched {
        waiter,
        watch,
        body: response::naming::fuzzy_watch_ok_response(),
        differences,
    })
}

fn connect_watcher(core: &mut Fixture, slot: u32) -> ConnKey {
    let conn = core.connect_client(slot);
    assert!(matches!(
        requests(&send_watch_request(core, conn, "WATCH", true))[..],
        [CoreRequest::Watch { .. }]
    ));
    send_directory_reply(core, conn, true, Vec::new());
    let finish = pushes(&core.advance(1_100));
    assert_eq!(finish.len(), 1);
    core.ack(conn, finish[0].0, true);
    conn
}

fn push_bodies(effects: &[Effect]) -> Vec<String> {
    let body = |effect: &Effect| match effect {
        Effect::Push { body, .. } => body_text(body),
        other => panic!("{other:?}"),
    };
    effects.iter().map(body).collect()
}

#[test]
fn initial_sync_sends_batches_and_a_finish_message() {
    let mut core = Fixture::new(Settings::default());
    let conn = core.connect_client(1);
    send_watch_request(&mut core, conn, "WATCH", true);
    let all = (0..23).map(|n| (service_key(n), NameChange::Added)).collect();
    single_reply(&send_directory_reply(&mut core, conn, true, all));
    assert_eq!(core.advance(980), []);
    let batches = core.advance(40);
    assert_eq!(batches.len(), 3);
    for (n, text) in push_bodies(&batches).iter().enumerate() {
        assert!(text.contains("FUZZY_WATCH_INIT_NOTIFY"), "{text}");
        assert!(text.contains(&format!("\"totalBatch\":3,\"currentBatch\":{}", n + 1)), "{text}");
        assert_eq!(text.matches("serviceKey").count(), [10, 10, 3][n]);
    }
    let ids: Vec<_> = pushes(&batches).iter().map(|push| push.0).collect();
    core.ack(conn, ids[2], true);
    core.ack(conn, ids[0], true);
    assert_eq!(core.advance(1_000), []);
    core.ack(conn, ids[1], true);
    assert_eq!(core.advance(480), []);
    let finish = core.advance(40);
    let [text] = &push_bodies(&finish)[..] else { panic!("{finish:?}") };
    assert!(text.contains("FINISH_FUZZY_WATCH_INIT_NOTIFY"), "{text}");
    assert!(text.contains("\"contexts\":[]"), "{text}");
    core.ack(conn, pushes(&finish)[0].0, true);
    assert_eq!(core.advance(10_000), []);
}

#[test]
fn empty_name_sync_is_sent_only_for_the_initial_watch_request() {
    for (initializing, expected) in [(true, 1), (false, 0)] {
        let mut core = Fixture::new(Settings::default());
        let conn = core.connect_client(1);
        send_watch_request(&mut core, conn, "WATCH", initializing);
        send_directory_reply(&mut core, conn, initializing, Vec::new());
        assert_eq!(core.advance(1_100).len(), expected);
    }
}

#[test]
fn sync_batch_is_resent_until_acknowledged() {
    let mut core = Fixture::new(Settings::default());
    let conn = core.connect_client(1);
    send_watch_request(&mut core, conn, "WATCH", false);
    send_directory_reply(&mut core, conn, false, vec![(service_key(0), NameChange::Added)]);
    let first = core.advance(1_050);
    assert!(push_bodies(&first)[0].contains("FUZZY_WATCH_DIFF_SYNC_NOTIFY"));
    assert_eq!(core.advance(4_900), []);
    let second = core.advance(200);
    assert_eq!(second.len(), 1);
    core.ack(conn, pushes(&first)[0].0, true);
    core.ack(conn, pushes(&second)[0].0, false);
    let third = core.advance(150);
    assert_eq!(third.len(), 1, "retried soon after a negative ack");
    core.ack(conn, pushes(&third)[0].0, true);
    assert_eq!(core.advance(9_000), []);
}

#[test]
fn added_and_deleted_names_are_pushed_once() {
    let mut core = Fixture::new(Settings::default());
    let conn = connect_watcher(&mut core, 1);
    let change = NameChange::Added;
    core.deliver_reply(CoreReply::NameChanged { service: service_key(3), change });
    let other = ServiceKey::from_valid(remote_namespace(), "DEFAULT_GROUP", "billing");
    core.deliver_reply(CoreReply::NameChanged { service: other, change });
    let pushed = core.drain();
    let [text] = &push_bodies(&pushed)[..] else { panic!("{pushed:?}") };
    assert!(text.contains("FUZZY_WATCH_RESOURCE_CHANGED"), "{text}");
    assert!(text.contains("order-3") && text.contains("ADD_SERVICE"), "{text}");

    let change = NameChange::Deleted;
    core.deliver_reply(CoreReply::NameChanged { service: service_key(3), change });
    let newer = core.drain();
    assert!(push_bodies(&newer)[0].contains("DELETE_SERVICE"), "does not wait for the first ack");
    core.ack(conn, pushes(&pushed)[0].0, true);
    assert_eq!(core.advance(4_900), []);
    assert_eq!(core.advance(200).len(), 1, "the ack was for the earlier message");
}

#[test]
fn unsent_name_batch_reflects_later_changes() {
    let mut core = Fixture::new(Settings::default());
    let conn = core.connect_client(1);
    send_watch_request(&mut core, conn, "WATCH", true);
    send_directory_reply(&mut core, conn, true, vec![(service_key(0), NameChange::Added)]);
    core.deliver_reply(CoreReply::NameChanged {
        service: service_key(0),
        change: NameChange::Deleted,
    });
    assert!(push_bodies(&core.drain())[0].contains("DELETE_SERVICE"));
    let batch = core.advance(1_050);
    assert!(push_bodies(&batch)[0].contains("DELETE_SERVICE"), "{batch:?}");
    let _ = conn;
}

#[test]
fn cancellation_and_disconnect_end_a_fuzzy_watch() {
    let mut core = Fixture::new(Settings::default());
    let first = connect_watcher(&mut core, 1);
    let second = connect_watcher(&mut core, 2);
    let effects = send_watch_request(&mut core, first, "CANCEL_WATCH", false);
    let [CoreRequest::Unwatch { waiter, .. }] = requests(&effects)[..] else {
        panic!("{effects:?}")
    };
    assert_eq!(waiter.stream, 5);
    let effects = core.handle(Message::Disconnected { conn: second });
    let [CoreRequest::Unwatch { waiter, .. }] = requests(&effects)[..] else {
        panic!("{effects:?}")
    };
    assert_eq!(waiter.stream, 0);
    assert!(core.home.service_watches.patterns().is_empty());
    core.deliver_reply(CoreReply::NameChanged {
        service: service_key(0),
        change: NameChange::Added,
    });
    assert_eq!(core.drain(), []);
}

#[test]
fn watch_cancelled_before_the_directory_replies_sends_no_names() {
    let mut core = Fixture::new(Settings::default());
    let conn = core.connect_client(1);
    send_watch_request(&mut core, conn, "WATCH", true);
    send_watch_request(&mut core, conn, "CANCEL_WATCH", true);
    single_reply(&send_directory_reply(
        &mut core,
        conn,
        true,
        vec![(service_key(0), NameChange::Added)],
    ));
    assert_eq!(core.advance(3_000), []);
    assert!(core.home.service_watches.patterns().is_empty());
}

#[test]
fn congested_watcher_is_closed_at_the_backlog_limit() {
    let mut core = Fixture::new(Settings::default());
    let conn = connect_watcher(&mut core, 1);
    core.handle(Message::Congested { conn, congested: true });
    let bound = crate::limits::FUZZY_DELIVERIES_PER_CONNECTION_MAX;
    for n in 0..bound {
        core.deliver_reply(CoreReply::NameChanged {
            service: service_key(n),
            change: NameChange::Added,
        });
        assert_eq!(core.drain(), []);
    }
    core.deliver_reply(CoreReply::NameChanged {
        service: service_key(bound),
        change: NameChange::Added,
    });
    let effects = core.drain();
    let close = Effect::Close { conn, reason: CloseReason::TooSlow };
    assert_eq!(effects[1..], [close], "{effects:?}");
}

#[test]
fn pending_fuzzy_watch_messages_are_sent_after_congestion_ends() {
    let mut core = Fixture::new(Settings::default());
    let conn = connect_watcher(&mut core, 1);
    core.handle(Message::Congested { conn, congested: true });
    core.deliver_reply(CoreReply::NameChanged {
        service: service_key(0),
        change: NameChange::Added,
    });
    assert_eq!(core.drain(), []);
    core.handle(Message::Congested { conn, congested: false });
    assert_eq!(core.drain().len(), 1);
}
