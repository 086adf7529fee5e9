use super::*;
use crate::home::fixture::{Fixture, OWNER};
use crate::key::Home;
use crate::limits::{CLIENT_QUERIES_MAX, CLIENT_QUERY_BYTES_MAX, CLIENT_QUERY_TIMEOUT_MS};
use crate::message::body::Body;
use crate::message::config::MetricsQuery;
use crate::message::effect::Effect;
use crate::message::result::{CallResult, ErrorKind};
use crate::message::{CoreReply, Message};
use crate::settings::Settings;

const CALLER: Waiter = Waiter::for_ticket(Home(OWNER), 7);

fn fixture_with_clients(clients: u32) -> Fixture {
    let mut core = Fixture::new(Settings::default());
    for slot in 0..clients {
        let conn = core.connect(slot);
        core.set_up(conn, "config", false);
    }
    core
}

fn query_clients(core: &mut Fixture, client_ip: &str, config: Option<&str>) -> Vec<Effect> {
    let query = MetricsQuery { client_ip: client_ip.into(), config: config.map(Into::into) };
    core.turn(|home, turn| {
        home.client_queries.query_clients(&mut home.cx, OWNER, CALLER, &query, turn)
    })
}

fn sent_queries(effects: &[Effect]) -> Vec<(ConnKey, u64)> {
    let sent = effects.iter().map(|effect| match effect {
        Effect::Push { conn, body } => (*conn, request_id_of(body)),
        other => panic!("{other:?}"),
    });
    sent.collect()
}

fn request_id_of(body: &Body) -> u64 {
    assert_eq!(body.kind, "ClientConfigMetricRequest");
    let json: serde_json::Value = serde_json::from_slice(&body.json.chunks().concat()).unwrap();
    json["requestId"].as_str().unwrap().parse().unwrap()
}

fn respond(core: &mut Fixture, (conn, request_id): (ConnKey, u64), json: &str) -> Vec<Effect> {
    core.handle(Message::Metrics { conn, request_id, json: json.as_bytes() })
}

fn collected_responses(effects: &[Effect]) -> Vec<&[u8]> {
    match effects {
        [
            Effect::CoreReply {
                to: Home(OWNER),
                core_reply: CoreReply::ApiReply { waiter: CALLER, result: answer },
            },
        ] => match answer {
            CallResult::Metrics { responses, .. } => {
                responses.iter().map(|answer| &answer[..]).collect()
            }
            other => panic!("{other:?}"),
        },
        other => panic!("{other:?}"),
    }
}

fn is_partial(effects: &[Effect]) -> bool {
    let [Effect::CoreReply { core_reply: CoreReply::ApiReply { result, .. }, .. }] = effects else {
        panic!("{effects:?}")
    };
    matches!(result, CallResult::Metrics { is_partial: true, .. })
}

#[test]
fn metrics_query_waits_for_all_config_clients_at_an_address() {
    let mut core = fixture_with_clients(2);
    let naming = core.connect_client(9);
    let sent = sent_queries(&query_clients(&mut core, "192.0.2.2", None));
    assert!(sent.len() == 2 && sent.iter().all(|(conn, _)| *conn != naming));
    assert_eq!(respond(&mut core, sent[0], "first"), []);
    assert_eq!(respond(&mut core, sent[0], "again"), [], "it answered already");
    assert_eq!(respond(&mut core, (naming, sent[1].1), "not asked"), []);
    let answers = respond(&mut core, sent[1], "second");
    assert_eq!(collected_responses(&answers), [b"first".as_slice(), b"second"]);
    assert!(!is_partial(&answers));
    assert_eq!(core.advance(2_000), [], "answered once");
}

#[test]
fn metrics_result_omits_unresponsive_client() {
    let mut core = fixture_with_clients(2);
    let sent = sent_queries(&query_clients(&mut core, "192.0.2.2", None));
    assert_eq!(respond(&mut core, sent[1], "second"), []);
    core.handle(Message::Disconnected { conn: sent[0].0 });
    assert_eq!(core.advance(CLIENT_QUERY_TIMEOUT_MS - 50), []);
    let result = core.advance(100);
    assert_eq!(collected_responses(&result), [b"second"]);
    assert!(is_partial(&result));
    assert_eq!(respond(&mut core, sent[0], "late"), []);
    assert!(collected_responses(&query_clients(&mut core, "192.0.2.3", None)).is_empty());
}

#[test]
fn excess_queries_are_rejected_and_oversized_responses_dropped() {
    let mut core = fixture_with_clients(1);
    for _ in 0..CLIENT_QUERIES_MAX {
        assert_eq!(sent_queries(&query_clients(&mut core, "192.0.2.2", None)).len(), 1);
    }
    let refused = query_clients(&mut core, "192.0.2.2", None);
    let [
        Effect::CoreReply {
            core_reply: CoreReply::ApiReply { result: CallResult::Rejected(refused), .. },
            ..
        },
    ] = &refused[..]
    else {
        panic!("{refused:?}")
    };
    assert_eq!(refused.reason, ErrorKind::Busy);
    core.advance(2 * CLIENT_QUERY_TIMEOUT_MS);
    let sent = sent_queries(&query_clients(&mut core, "192.0.2.2", None));
    let long = "x".repeat(CLIENT_QUERY_BYTES_MAX + 1);
    let result = respond(&mut core, sent[0], &long);
    assert!(collected_responses(&result).is_empty() && is_partial(&result));
}

/// The format that Java's `ClientConfigMetricRequest` expects (`grpc-protocol.md` 11.3).
#[test]
fn metrics_request_identifies_config_by_group_key() {
    let mut core = fixture_with_clients(1);
    let effects = query_clients(&mut core, "192.0.2.2", Some("d+g"));
    let [Effect::Push { body, .. }] = &effects[..] else { panic!("{effects:?}") };
    let json: serde_json::Value = serde_json::from_slice(&body.json.chunks().concat()).unwrap();
    let keys = serde_json::json!([
        { "type": "cacheData", "key": "d+g" },
        { "type": "snapshotData", "key": "d+g" },
    ]);
    assert_eq!((&json["metricsKeys"], &json["module"]), (&keys, &"config".into()));
}
