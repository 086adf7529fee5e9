use crate::home::fixture::{Fixture, body_text, conn_key, requests, service, setup, single_reply};
use crate::limits::WITHDRAWALS_PER_TURN_MAX;
use crate::message::effect::{CloseReason, Effect};
use crate::message::profile::Module;
use crate::message::waiter::Waiter;
use crate::message::{CoreRequest, Message};
use crate::settings::Settings;
use nacre_proto::request::Request;

#[test]
fn connection_setup_is_acknowledged_only_if_the_client_sent_an_ability_table() {
    let mut core = Fixture::new(Settings::default());
    let conn = core.connect(1);
    let effects = core.set_up(conn, "naming", true);
    let [Effect::Push { body, .. }] = &effects[..] else { panic!("{effects:?}") };
    assert_eq!(body.kind, "SetupAckRequest");
    let text = body_text(body);
    let enabled = r#""supportPersistentInstanceByGrpc":true,"fuzzyWatch":true,"lock":true"#;
    let disabled = r#""mcp":false,"agent":false,"agentCardV1":false"#;
    let abilities = format!(r#""abilityTable":{{{enabled},{disabled}}}"#);
    assert!(text.contains(&abilities), "{text}");
    assert!(!text.contains("requestId"), "{text}");
    assert_eq!(core.set_up(conn, "naming", true).len(), 1, "a second setup is acknowledged, too");

    let old = core.connect(2);
    assert_eq!(core.set_up(old, "naming", false), []);
    assert_eq!(core.home.cx.env.counters.modules[0], 2);
}

#[test]
fn only_sdk_connections_are_closed_during_startup() {
    for (source, closed) in [("sdk", true), ("cluster", false), ("", false)] {
        let mut core = Fixture::new_unstarted(Settings::default());
        let conn = core.connect(1);
        let setup = setup(source, "naming", false);
        let effects = core.handle(Message::Setup { conn, client_ip: "", setup });
        let close = Effect::Close { conn, reason: CloseReason::Starting };
        assert_eq!(effects, if closed { vec![close] } else { vec![] }, "{source}");
    }
}

#[test]
fn requests_on_a_closing_connection_get_error_301() {
    let mut core = Fixture::new_unstarted(Settings::default());
    let conn = core.connect(1);
    core.set_up(conn, "naming", false);
    core.handle(Message::Started);
    assert_eq!(core.set_up(conn, "naming", true), []);
    let (_, text, _) = single_reply(&core.call(conn, 1, Request::HealthCheck));
    assert!(text.contains("301"), "{text}");
    assert_eq!(core.handle(Message::Disconnected { conn }), []);
    assert_eq!(core.home.cx.conns.table().len(), 0);
}

#[test]
fn disconnect_removes_the_clients_instances_and_subscriptions() {
    let mut core = Fixture::new(Settings::default());
    let conn = core.connect_client(1);
    for n in 0..3 {
        core.register(conn, &service(n), "registerInstance");
    }
    core.register(conn, &service(1), "deregisterInstance");
    core.subscribe(conn, &service(5), true);
    core.confirm_subscribe(conn, &service(5), 1);
    let effects = core.handle(Message::Disconnected { conn });
    let waiter = Waiter::without_response(conn);
    let expected = [
        CoreRequest::NoSubscribers { service: service(5) },
        CoreRequest::Deregister { waiter, service: service(0) },
        CoreRequest::Deregister { waiter, service: service(2) },
    ];
    assert_eq!(requests(&effects), expected.iter().collect::<Vec<_>>());
    assert_eq!(core.home.cx.env.counters.modules, [0; Module::ALL.len()]);
    assert!(core.home.cx.conns.profiles().is_empty() && core.home.cx.conns.table().is_empty());
    assert!(core.home.subscriptions.topics().is_empty());
    assert_eq!(
        core.handle(Message::Disconnected { conn }),
        [],
        "a second disconnect has no effect"
    );
}

#[test]
fn disconnect_deregisters_many_instances_over_several_iterations() {
    let mut core = Fixture::new(Settings::default());
    let conn = core.connect_client(1);
    for n in 0..2 * WITHDRAWALS_PER_TURN_MAX + 1 {
        core.register(conn, &service(n), "registerInstance");
    }
    let mut slices = vec![requests(&core.handle(Message::Disconnected { conn })).len()];
    while core.home.has_work() {
        slices.push(requests(&core.drain()).len());
    }
    assert_eq!(slices, [WITHDRAWALS_PER_TURN_MAX, WITHDRAWALS_PER_TURN_MAX, 1]);
}

#[test]
fn reused_connection_slot_inherits_no_state() {
    let mut core = Fixture::new(Settings::default());
    let conn = core.connect_client(1);
    core.register(conn, &service(0), "registerInstance");
    core.handle(Message::Disconnected { conn });
    let next = crate::key::ConnKey { generation: 2, ..conn_key(1) };
    let peer = "10.0.0.8:1".parse().unwrap();
    core.handle(Message::Connected { conn: next, peer, id_ms: 43 });
    assert_eq!(core.register(conn, &service(0), "registerInstance"), []);
    assert_eq!(core.handle(Message::Disconnected { conn }), []);
    assert_eq!(core.handle(Message::Disconnected { conn: next }), []);
}

#[test]
fn disconnect_during_shutdown_does_not_deregister_instances() {
    let mut core = Fixture::new(Settings::default());
    let conn = core.connect_subscriber(1, &service(0));
    core.register(conn, &service(1), "registerInstance");
    core.handle(Message::Stopping { targets: Vec::new() });
    assert_eq!(core.handle(Message::Disconnected { conn }), []);
    assert!(core.home.subscriptions.records().is_empty() && core.home.cx.conns.table().is_empty());
}
