use crate::home::conns::connection::ExpectedResponse;
use crate::home::fixture::{Fixture, pushes, requests, service, text};
use crate::key::ConnKey;
use crate::limits::{OPTIONAL_REDIRECT_MS, TIMER_EFFECTS_MAX};
use crate::message::effect::{CloseReason, Effect};
use crate::message::lock::LockCall;
use crate::message::reset::{Redirect, RedirectScope, ServerAddr};
use crate::message::{CoreRequest, Message};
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
    let mut bench = Fixture::new(Settings::default());
    let conn = bench.connect(1);
    bench.handle(Message::ServerCheck { conn, stream: 1 });
    assert_eq!(bench.advance(19_999), []);
    let effects = bench.advance(300);
    assert_eq!(effects, [Effect::Close { conn, reason: CloseReason::NeverSetUp }]);
    assert_eq!(bench.advance(60_000), [], "closed only once");
}

#[test]
fn idle_client_is_probed_and_then_ejected() {
    let mut bench = Fixture::new(Settings::default());
    let conn = bench.client(1);
    bench.register(conn, &service(0), "registerInstance");
    assert_eq!(bench.advance(19_999), []);
    let effects = bench.advance(300);
    let [Effect::Push { body, .. }] = &effects[..] else { panic!("{effects:?}") };
    assert_eq!(body.kind, "ClientDetectionRequest");
    assert_eq!(bench.advance(4_600), []);
    let effects = bench.advance(600);
    assert_eq!(close_reasons(&effects), [CloseReason::Ejected]);
    assert_eq!(requests(&effects).len(), 1, "its instance is withdrawn: {effects:?}");
    assert_eq!(bench.home.cx.env.counters.closes.ejected, 1);
    assert_eq!(bench.handle(Message::Disconnected { conn }), []);
}

#[test]
fn ack_or_other_activity_prevents_ejection() {
    type Activity = fn(&mut Fixture, crate::key::ConnKey, u64) -> Vec<Effect>;
    let signs: [Activity; 3] = [
        |bench, conn, id| bench.ack(conn, id, true),
        |bench, conn, _| bench.ack(conn, 12_345, false),
        |bench, conn, _| bench.call(conn, 1, Request::HealthCheck),
    ];
    for (n, sign) in signs.into_iter().enumerate() {
        let mut bench = Fixture::new(Settings::default());
        let conn = bench.client(1);
        let id = pushes(&bench.advance(20_500))[0].0;
        sign(&mut bench, conn, id);
        assert_eq!(bench.advance(19_500), [], "sign {n}");
        assert_eq!(pushes(&bench.advance(1_000)).len(), 1, "sign {n}");
    }
}

#[test]
fn negative_detection_response_ejects_client() {
    let mut bench = Fixture::new(Settings::default());
    let conn = bench.client(1);
    let id = pushes(&bench.advance(20_500))[0].0;
    assert_eq!(close_reasons(&bench.ack(conn, id, false)), [CloseReason::Ejected]);
}

#[test]
fn server_checks_and_rejected_calls_are_not_activity() {
    let mut bench = Fixture::new(Settings::default());
    let conn = bench.client(1);
    bench.advance(15_000);
    bench.handle(Message::ServerCheck { conn, stream: 1 });
    bench.handle(Message::Call {
        conn,
        stream: 3,
        app: None,
        author: None,
        tag: None,
        request: Err("bad".into()),
    });
    assert_eq!(pushes(&bench.advance(5_500)).len(), 1);
}

#[test]
fn server_stall_does_not_count_as_idle_time() {
    let mut bench = Fixture::new(Settings::default());
    bench.client(1);
    bench.advance(15_000);
    bench.now_ms += 60_000;
    bench.stalled_ms += 60_000;
    assert_eq!(bench.advance(4_900), []);
    assert_eq!(pushes(&bench.advance(500)).len(), 1);
}

#[test]
fn congested_client_gets_no_pushes_and_is_closed_on_timeout() {
    let mut bench = Fixture::new(Settings::default());
    let conn = bench.client(1);
    bench.handle(Message::Congested { conn, congested: true });
    let mut effects = Vec::new();
    for _ in 0..31 {
        effects.extend(bench.advance(10_000));
        bench.handle(Message::Call {
            conn,
            stream: 3,
            app: None,
            author: None,
            tag: None,
            request: Ok(None),
        });
        bench.home.cx.conns.get_mut(conn).unwrap().last_active_ms = bench.now_ms;
    }
    assert_eq!(effects, [Effect::Close { conn, reason: CloseReason::TooSlow }]);

    let mut bench = Fixture::new(Settings::default());
    let conn = bench.client(1);
    bench.handle(Message::Congested { conn, congested: true });
    let effects = bench.advance(26_000);
    assert_eq!(effects, [Effect::Close { conn, reason: CloseReason::Ejected }], "also idle");
}

#[test]
fn shutdown_redirects_all_clients() {
    let mut bench = Fixture::new(Settings::default());
    let first = bench.client(1);
    let second = bench.client(2);
    let third = bench.connect(3);
    assert_eq!(bench.handle(Message::Stopping), []);
    assert!(bench.home.has_work());
    let effects = bench.drain();
    assert!(!bench.home.has_work());
    let [Effect::Push { body, .. }, Effect::Push { .. }, Effect::Close { conn, .. }] = &effects[..]
    else {
        panic!("{effects:?}")
    };
    assert_eq!((body.kind, *conn), ("ConnectResetRequest", third));
    assert!(!text(body).contains("serverIp"));
    let id = pushes(&effects)[0].0;
    let close = |conn| Effect::Close { conn, reason: CloseReason::Stopping };
    assert_eq!(bench.ack(first, id, true), [close(first)]);
    assert_eq!(bench.advance(1_300), [close(second)]);
    let late = bench.connect(4);
    assert_eq!(bench.set_up(late, "naming", false).len(), 1, "redirected at setup");
}

#[test]
fn shutdown_redirects_are_bounded_per_turn() {
    let mut bench = Fixture::new(Settings::default());
    for slot in 0..10 {
        bench.client(slot);
    }
    bench.handle(Message::Stopping);
    let effects = bench.turn(|home, turn| home.drain(4, turn));
    assert_eq!((effects.len(), bench.home.has_work()), (4, true));
}

#[test]
fn detection_requests_are_bounded_per_turn() {
    let mut bench = Fixture::new(Settings::default());
    for slot in 0..500 {
        bench.client(slot);
    }
    bench.now_ms += 20_500;
    let (mut sent, mut turns) = (0, 0);
    while bench.home.has_overdue_timers(bench.now_ms) {
        let effects = bench.turn(|home, turn| home.tick(turn));
        assert!(effects.len() <= TIMER_EFFECTS_MAX, "{}", effects.len());
        sent += pushes(&effects).len();
        turns += 1;
    }
    assert_eq!(sent, 500, "each of them, once");
    assert!(turns >= 500 / TIMER_EFFECTS_MAX, "{turns}");
    assert_eq!(bench.home.cx.env.counters.detections, 500);
}

fn lock_client(bench: &mut Fixture) -> ConnKey {
    let conn = bench.connect(1);
    bench.set_up(conn, "lock", false);
    conn
}

fn redirect(bench: &mut Fixture, to: Option<ServerAddr>) -> Vec<Effect> {
    bench.turn(|home, turn| {
        home.cx.conns.reset(
            &mut home.cx.env,
            &Redirect { clients: RedirectScope::Any(9), to },
            turn,
        )
    })
}

#[test]
fn lock_clients_are_redirected_only_when_the_reset_has_no_target() {
    let mut bench = Fixture::new(Settings::default());
    lock_client(&mut bench);
    let other = bench.client(2);
    let effects =
        redirect(&mut bench, Some(ServerAddr { ip: "192.0.2.1".into(), port: "1".into() }));
    assert!(matches!(effects[..], [Effect::Push { conn, .. }] if conn == other), "{effects:?}");
    assert_eq!(redirect(&mut bench, None).len(), 1);
}

#[test]
fn a_client_may_ignore_an_optional_redirect() {
    let mut bench = Fixture::new(Settings { has_peers: true, ..Settings::default() });
    let conn = bench.client(1);
    let mut reset = |scope| {
        bench.turn(|home, turn| {
            home.cx.conns.reset(&mut home.cx.env, &Redirect { clients: scope, to: None }, turn)
        })
    };
    assert_eq!(pushes(&reset(RedirectScope::Subscribers)).len(), 0, "it has no subscription");
    assert_eq!(pushes(&reset(RedirectScope::Optional)).len(), 1);
    assert_eq!(pushes(&reset(RedirectScope::Optional)).len(), 0, "the first is pending");
    let effects = bench.advance(u64::from(OPTIONAL_REDIRECT_MS) + 1_000);
    assert!(effects.is_empty(), "{effects:?}");
    assert_eq!(bench.home.cx.conns.get(conn).map(|it| it.waiting), Some(ExpectedResponse::Nothing));
}

#[test]
fn fuzzy_watchers_are_redirected_with_the_subscribers() {
    let mut bench = Fixture::new(Settings { has_peers: true, ..Settings::default() });
    let conn = bench.client(1);
    let request = nacre_proto::naming::FuzzyWatchRequest {
        group_key_pattern: Some("public>>g>>*".into()),
        watch_type: Some("WATCH".into()),
        ..Default::default()
    };
    bench.call(conn, 5, Request::NamingFuzzyWatch(request));
    let reset = Redirect { clients: RedirectScope::Subscribers, to: None };
    let effects = bench.turn(|home, turn| home.cx.conns.reset(&mut home.cx.env, &reset, turn));
    assert_eq!(pushes(&effects).len(), 1);
}

#[test]
fn only_client_initiated_disconnect_releases_locks() {
    type Cause = fn(&mut Fixture, ConnKey) -> Vec<Effect>;
    let causes: [(Cause, bool); 5] = [
        (|_, _| Vec::new(), true),
        (|bench, conn| bench.handle(Message::Aborted { conn }), false),
        (|bench, _| bench.handle(Message::Stopping), false),
        (|bench, _| redirect(bench, None), false),
        (|bench, _| bench.advance(60_000), false),
    ];
    for (index, (cause, expected)) in causes.into_iter().enumerate() {
        let mut bench = Fixture::new(Settings::default());
        let conn = lock_client(&mut bench);
        let mut effects = cause(&mut bench, conn);
        effects.extend(bench.handle(Message::Disconnected { conn }));
        let [CoreRequest::Lock { call, .. }] = requests(&effects)[..] else {
            panic!("{effects:?}")
        };
        let LockCall::Disconnected { release, .. } = **call else { panic!("{call:?}") };
        assert_eq!(release, expected, "cause {index}");
    }
}
