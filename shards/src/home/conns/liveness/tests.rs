use crate::home::conns::connection::ExpectedResponse;
use crate::home::fixture::{Fixture, body_text, pushes, requests, service, setup};
use crate::key::ConnKey;
use crate::limits::{
    EARLY_REDIRECT_MS, OPTIONAL_REDIRECT_MS, REDIRECT_TIMEOUT_MS, TIMER_EFFECTS_MAX,
};
use crate::message::effect::{CloseReason, Effect};
use crate::message::lock::LockCall;
use crate::message::reset::{Destination, RedirectScope};
use crate::message::{CoreRequest, Ending, Message};
use crate::settings::Settings;
use nacre_proto::request::Request;

fn close_reasons(effects: &[Effect]) -> Vec<CloseReason> {
    let close = |effect: &Effect| match effect {
        Effect::Close { reason, .. } => Some(*reason),
        _ => None,
    };
    effects.iter().filter_map(close).collect()
}

#[test]
fn connection_without_setup_is_closed_on_timeout() {
    let mut core = Fixture::new(Settings::default());
    let conn = core.connect(1);
    core.handle(Message::ServerCheck { conn, stream: 1 });
    assert_eq!(core.advance(19_999), []);
    let effects = core.advance(300);
    assert_eq!(effects, [Effect::Close { conn, reason: CloseReason::NeverSetUp }]);
    assert_eq!(core.advance(60_000), [], "closed only once");
}

#[test]
fn idle_client_is_probed_and_then_ejected() {
    let mut core = Fixture::new(Settings::default());
    let conn = core.connect_client(1);
    core.register(conn, &service(0), "registerInstance");
    assert_eq!(core.advance(19_999), []);
    let effects = core.advance(300);
    let [Effect::Push { body, .. }] = &effects[..] else { panic!("{effects:?}") };
    assert_eq!(body.kind, "ClientDetectionRequest");
    assert_eq!(core.advance(4_600), []);
    let effects = core.advance(600);
    assert_eq!(close_reasons(&effects), [CloseReason::Ejected]);
    assert_eq!(requests(&effects).len(), 1, "its instance is withdrawn: {effects:?}");
    assert_eq!(core.home.cx.env.counters.closes.ejected, 1);
    assert_eq!(core.handle(Message::Disconnected { conn }), []);
}

#[test]
fn ack_or_other_activity_prevents_ejection() {
    type Activity = fn(&mut Fixture, crate::key::ConnKey, u64) -> Vec<Effect>;
    let activities: [Activity; 3] = [
        |core, conn, id| core.ack(conn, id, true),
        |core, conn, _| core.ack(conn, 12_345, false),
        |core, conn, _| core.call(conn, 1, Request::HealthCheck),
    ];
    for (n, activity) in activities.into_iter().enumerate() {
        let mut core = Fixture::new(Settings::default());
        let conn = core.connect_client(1);
        let id = pushes(&core.advance(20_500))[0].0;
        activity(&mut core, conn, id);
        assert_eq!(core.advance(19_500), [], "sign {n}");
        assert_eq!(pushes(&core.advance(1_000)).len(), 1, "sign {n}");
    }
}

#[test]
fn negative_detection_response_ejects_client() {
    let mut core = Fixture::new(Settings::default());
    let conn = core.connect_client(1);
    let id = pushes(&core.advance(20_500))[0].0;
    assert_eq!(close_reasons(&core.ack(conn, id, false)), [CloseReason::Ejected]);
}

#[test]
fn server_checks_and_rejected_calls_do_not_reset_the_idle_time() {
    let mut core = Fixture::new(Settings::default());
    let conn = core.connect_client(1);
    core.advance(15_000);
    core.handle(Message::ServerCheck { conn, stream: 1 });
    core.handle(Message::Call {
        conn,
        stream: 3,
        app: None,
        author: None,
        tag: None,
        request: Err("bad".into()),
    });
    assert_eq!(pushes(&core.advance(5_500)).len(), 1);
}

#[test]
fn server_stall_does_not_count_as_idle_time() {
    let mut core = Fixture::new(Settings::default());
    core.connect_client(1);
    core.advance(15_000);
    core.now_ms += 60_000;
    core.stalled_ms += 60_000;
    assert_eq!(core.advance(4_900), []);
    assert_eq!(pushes(&core.advance(500)).len(), 1);
}

#[test]
fn congested_client_gets_no_pushes_and_is_closed_on_timeout() {
    let mut core = Fixture::new(Settings::default());
    let conn = core.connect_client(1);
    core.handle(Message::Congested { conn, congested: true });
    let mut effects = Vec::new();
    for _ in 0..31 {
        effects.extend(core.advance(10_000));
        core.handle(Message::Call {
            conn,
            stream: 3,
            app: None,
            author: None,
            tag: None,
            request: Ok(None),
        });
        core.home.cx.conns.get_mut(conn).unwrap().active_ms = core.now_ms as u32;
    }
    assert_eq!(effects, [Effect::Close { conn, reason: CloseReason::TooSlow }]);

    let mut core = Fixture::new(Settings::default());
    let conn = core.connect_client(1);
    core.handle(Message::Congested { conn, congested: true });
    let effects = core.advance(26_000);
    assert_eq!(effects, [Effect::Close { conn, reason: CloseReason::Ejected }], "also idle");
}

#[test]
fn shutdown_redirects_all_clients() {
    let mut core = Fixture::new(Settings::default());
    let first = core.connect_client(1);
    let second = core.connect_client(2);
    let third = core.connect(3);
    assert_eq!(core.handle(Message::Stopping { targets: Vec::new() }), []);
    assert!(core.home.has_work());
    let effects = core.drain();
    assert!(!core.home.has_work());
    let [Effect::Push { body, .. }, Effect::Push { .. }, Effect::Close { conn, .. }] = &effects[..]
    else {
        panic!("{effects:?}")
    };
    assert_eq!((body.kind, *conn), ("ConnectResetRequest", third));
    assert!(!body_text(body).contains("serverIp"));
    let id = pushes(&effects)[0].0;
    let close = |conn| Effect::Close { conn, reason: CloseReason::Stopping };
    assert_eq!(core.ack(first, id, true), [close(first)]);
    assert_eq!(core.advance(1_300), [close(second)]);
    let late = core.connect(4);
    assert_eq!(core.set_up(late, "naming", false).len(), 1, "redirected at setup");
}

#[test]
fn shutdown_redirects_are_bounded_per_turn() {
    let mut core = Fixture::new(Settings::default());
    for slot in 0..10 {
        core.connect_client(slot);
    }
    core.handle(Message::Stopping { targets: Vec::new() });
    let effects = core.turn(|home, turn| home.drain(4, turn));
    assert_eq!((effects.len(), core.home.has_work()), (4, true));
}

#[test]
fn detection_requests_are_bounded_per_turn() {
    let mut core = Fixture::new(Settings::default());
    for slot in 0..500 {
        core.connect_client(slot);
    }
    core.now_ms += 20_500;
    let (mut sent, mut turns) = (0, 0);
    while core.home.has_overdue_timers(core.now_ms) {
        let effects = core.turn(|home, turn| home.tick(turn));
        assert!(effects.len() <= TIMER_EFFECTS_MAX, "{}", effects.len());
        sent += pushes(&effects).len();
        turns += 1;
    }
    assert_eq!(sent, 500, "each of them, once");
    assert!(turns >= 500 / TIMER_EFFECTS_MAX, "{turns}");
    assert_eq!(core.home.cx.env.counters.detections, 500);
}

fn connect_lock_client(core: &mut Fixture) -> ConnKey {
    let conn = core.connect(1);
    core.set_up(conn, "lock", false);
    conn
}

fn redirect(core: &mut Fixture) -> Vec<Effect> {
    core.redirect(RedirectScope::Any(9), Destination::NEXT_SERVER)
}

fn connect_go_client(module: &str) -> (Fixture, ConnKey) {
    let settings =
        Settings { has_peers: true, idle_ms: 2 * EARLY_REDIRECT_MS, ..Settings::default() };
    let mut core = Fixture::new(settings);
    let conn = core.connect(1);

    let mut setup = setup("sdk", module, false);
    setup.client_version = Some("Nacos-Go-Client:v2.2.7".into());
    core.handle(Message::Setup { conn, client_ip: "192.0.2.2", setup });
    (core, conn)
}

#[test]
fn new_go_naming_client_is_disconnected_without_a_redirect() {
    let (mut core, _) = connect_go_client("naming");
    assert_eq!(redirect(&mut core), []);
    assert_eq!(core.advance(u64::from(REDIRECT_TIMEOUT_MS) - 1), []);
    assert_eq!(close_reasons(&core.advance(300)), [CloseReason::Redirected]);
}

#[test]
fn new_go_naming_client_is_left_out_of_an_optional_redirect() {
    let (mut core, conn) = connect_go_client("naming");
    let effects = core.redirect(RedirectScope::Optional, Destination::NEXT_SERVER);

    assert_eq!(effects, []);
    assert_eq!(core.home.cx.conns.get(conn).map(|it| it.expected), Some(ExpectedResponse::Nothing));
}

#[test]
fn other_go_clients_are_sent_the_redirect() {
    for (module, age_ms) in [("naming", EARLY_REDIRECT_MS), ("config", 0)] {
        let (mut core, _) = connect_go_client(module);
        core.advance(age_ms.into());
        assert_eq!(pushes(&redirect(&mut core)).len(), 1, "{module}");
    }
}

#[test]
fn client_that_ignores_an_optional_redirect_stays_connected() {
    let mut core = Fixture::new(Settings { has_peers: true, ..Settings::default() });
    let conn = core.connect_client(1);
    let mut reset = |scope| core.redirect(scope, Destination::NEXT_SERVER);
    assert_eq!(pushes(&reset(RedirectScope::Subscribers)).len(), 0, "it has no subscription");
    assert_eq!(pushes(&reset(RedirectScope::Optional)).len(), 1);
    assert_eq!(pushes(&reset(RedirectScope::Optional)).len(), 0, "the first is pending");
    let effects = core.advance(u64::from(OPTIONAL_REDIRECT_MS) + 1_000);
    assert!(effects.is_empty(), "{effects:?}");
    assert_eq!(core.home.cx.conns.get(conn).map(|it| it.expected), Some(ExpectedResponse::Nothing));
}

#[test]
fn optional_redirect_stays_pending_while_a_member_is_late() {
    let mut core = Fixture::new(Settings { has_peers: true, ..Settings::default() });
    let conn = core.connect_client(1);
    core.redirect(RedirectScope::Optional, Destination::NEXT_SERVER);

    for (has_late_peer, periods) in [(true, 5), (false, 1)] {
        core.home.cx.env.has_late_peer = has_late_peer;
        core.advance(u64::from(OPTIONAL_REDIRECT_MS) * periods + 1_000);

        let connection = core.home.cx.conns.get(conn).unwrap();
        assert_eq!(connection.is_being_redirected(), has_late_peer);
    }
}

#[test]
fn fuzzy_watchers_are_redirected_with_the_subscribers() {
    let mut core = Fixture::new(Settings { has_peers: true, ..Settings::default() });
    let conn = core.connect_client(1);
    let request = nacre_proto::naming::FuzzyWatchRequest {
        group_key_pattern: Some("public>>g>>*".into()),
        watch_type: Some("WATCH".into()),
        ..Default::default()
    };
    core.call(conn, 5, Request::NamingFuzzyWatch(request));
    let effects = core.redirect(RedirectScope::Subscribers, Destination::NEXT_SERVER);
    assert_eq!(pushes(&effects).len(), 1);
}

#[test]
fn only_client_initiated_disconnect_releases_locks() {
    type DisconnectCause = fn(&mut Fixture, ConnKey) -> Vec<Effect>;
    let causes: [(DisconnectCause, bool); 5] = [
        (|_, _| Vec::new(), true),
        (|core, conn| core.handle(Message::Ended { conn, ending: Ending::Aborted }), false),
        (|core, _| core.handle(Message::Stopping { targets: Vec::new() }), false),
        (|core, _| redirect(core), false),
        (|core, _| core.advance(60_000), false),
    ];
    for (index, (cause, expected)) in causes.into_iter().enumerate() {
        let mut core = Fixture::new(Settings::default());
        let conn = connect_lock_client(&mut core);
        let mut effects = cause(&mut core, conn);
        effects.extend(core.handle(Message::Disconnected { conn }));
        let [CoreRequest::Lock { call, .. }] = requests(&effects)[..] else {
            panic!("{effects:?}")
        };
        let LockCall::Disconnected { release, .. } = **call else { panic!("{call:?}") };
        assert_eq!(release, expected, "cause {index}");
    }
}
