use super::*;
use crate::home::fixture::{Fixture, pushes, requests, service, setup};
use crate::home::push::id;
use crate::message::effect::Effect;
use crate::message::lock::LockCall;
use crate::message::{CoreRequest, Message, RetainReason};
use crate::settings::Settings;
use crate::time::Lag;

const JAVA: &str = "Nacos-Java-Client:v3.1.1";
const PYTHON: &str = "Nacos-Python-Client:v3.2.0";
const LATE: Departure = Departure::Lost(LossCause::Lateness);
const CRASHED: Departure = Departure::Crashed(Symptom::Closed);

fn connect(sdk: &'static str, module: &str) -> (Fixture, ConnKey) {
    let mut core = Fixture::new(Settings::default());
    let conn = core.connect(1);
    let mut setup = setup("sdk", module, false);
    setup.client_version = Some(sdk.into());
    core.handle(Message::Setup { conn, client_ip: "", setup });
    (core, conn)
}

/// Lets time pass without a stall, and without running timers.
fn run(core: &mut Fixture, duration_ms: u64, lag_ms: u64) {
    for _ in 0..duration_ms / 100 {
        core.now_ms += 100;
        core.home.cx.env.lateness.observe(core.now_ms, Lag::behind(lag_ms));
    }
}

fn classify(core: &Fixture, conn: ConnKey, trigger: Trigger) -> Departure {
    let cx = &core.home.cx;
    cx.conns.classify_departure(&cx.env, conn, trigger, core.now_ms).unwrap()
}

#[test]
fn only_the_goodbye_of_its_own_sdk_shows_that_a_client_has_left() {
    let ended = Trigger::Transport(Ending::StreamEnded);
    let reset = Trigger::Transport(Ending::StreamReset);
    for (sdk, trigger, expected) in [
        (JAVA, ended, Departure::Left),
        (PYTHON, reset, Departure::Left),
        (JAVA, reset, CRASHED),
        (PYTHON, Trigger::SocketClosed, CRASHED),
        (JAVA, Trigger::Transport(Ending::TlsClosed), CRASHED),
        (JAVA, Trigger::Transport(Ending::Aborted), Departure::Crashed(Symptom::Expelled)),
        (JAVA, Trigger::Shard(CloseReason::Ejected), Departure::Crashed(Symptom::Unresponsive)),
    ] {
        let (mut core, conn) = connect(sdk, "naming");
        assert_eq!(classify(&core, conn, trigger), expected, "{sdk} {trigger:?}");

        run(&mut core, 2_000, 600);
        let after_short_delays = if expected.has_timed_out() { expected } else { LATE };
        assert_eq!(classify(&core, conn, trigger), after_short_delays, "{sdk} {trigger:?}");

        run(&mut core, 2_000, 3_000);
        assert_eq!(classify(&core, conn, trigger), LATE, "{sdk} {trigger:?}");
    }
}

#[test]
fn a_connection_may_be_abandoned_until_it_makes_a_request_on_time() {
    let (mut core, conn) = connect(JAVA, "naming");
    run(&mut core, 10_000, 4_000);
    core.register(conn, &service(0), "registerInstance");

    run(&mut core, 600_000, 0);
    assert_eq!(classify(&core, conn, Trigger::SocketClosed), LATE);

    core.register(conn, &service(0), "registerInstance");
    assert_eq!(classify(&core, conn, Trigger::SocketClosed), CRASHED);
}

#[test]
fn a_keepalive_of_the_python_sdk_counts_only_after_it_has_had_time_to_reconnect() {
    let (mut core, conn) = connect(PYTHON, "naming");
    run(&mut core, 10_000, 4_000);

    for expected in [LATE, CRASHED] {
        run(&mut core, RECONNECT_MS, 0);
        core.handle(Message::Activity { conn });
        assert_eq!(classify(&core, conn, Trigger::SocketClosed), expected);
    }
}

#[test]
fn acknowledged_pushes_count_once_an_abandoned_connection_would_have_been_replaced() {
    for (has_waited, doubt_ms) in [(true, REPLACEMENT_MS), (false, RECONNECT_MS)] {
        let mut core = Fixture::new(Settings::default());
        let conn = core.connect_subscriber(1, &service(0));
        run(&mut core, 10_000, 4_000);
        if has_waited {
            core.handle(Message::Activity { conn });
        }

        for (revision, expected) in [(2, LATE), (3, CRASHED)] {
            run(&mut core, doubt_ms, 0);
            core.notify_service_changed(&service(0), revision);
            let push = pushes(&core.drain())[0].0;
            core.ack(conn, push, true);
            assert_eq!(classify(&core, conn, Trigger::SocketClosed), expected, "{has_waited}");
        }
    }
}

#[test]
fn responses_to_liveness_checks_count_only_after_the_longer_time() {
    let (mut core, conn) = connect(JAVA, "naming");
    run(&mut core, 10_000, 4_000);

    for expected in [LATE, CRASHED] {
        run(&mut core, REPLACEMENT_MS, 0);
        core.ack(conn, id::for_connection_push(1), true);
        assert_eq!(classify(&core, conn, Trigger::SocketClosed), expected);
    }
}

#[test]
fn lateness_keeps_the_instances_and_locks_that_a_crash_gives_up() {
    for (lag_ms, keeps) in [(0, false), (600, true)] {
        let close = |(mut core, conn): (Fixture, ConnKey)| {
            run(&mut core, 2_000, lag_ms);
            core.handle(Message::Disconnected { conn })
        };

        let (mut core, conn) = connect(JAVA, "naming");
        core.register(conn, &service(0), "registerInstance");
        let is_retained = match requests(&close((core, conn)))[..] {
            [CoreRequest::Retain { reason: RetainReason::Abandoned { .. }, .. }] => true,
            [CoreRequest::Deregister { .. }] => false,
            ref other => panic!("{other:?}"),
        };

        let is_released = match requests(&close(connect(JAVA, "lock")))[..] {
            [CoreRequest::Lock { call, .. }] => {
                matches!(**call, LockCall::Disconnected { release: true, .. })
            }
            ref other => panic!("{other:?}"),
        };
        assert_eq!((is_retained, is_released), (keeps, !keeps));
    }
}

#[test]
fn an_overloaded_node_ejects_no_silent_client() {
    let (mut core, conn) = connect(JAVA, "naming");
    let close = Effect::Close { conn, reason: CloseReason::Ejected };

    run(&mut core, 2_000, 3_000);
    assert!(!core.advance(60_000).contains(&close));

    run(&mut core, 1_000, 0);
    assert!(core.advance(6_000).contains(&close));
}
