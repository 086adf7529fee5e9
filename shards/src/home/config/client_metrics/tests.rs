use super::*;
use crate::home::fixture::{Fixture, OWNER};
use crate::key::Home;
use crate::limits::{CLIENT_QUERIES_MAX, CLIENT_QUERY_BYTES_MAX, CLIENT_QUERY_TIMEOUT_MS};
use crate::message::body::Body;
use crate::message::config::ClientQuery;
use crate::message::effect::Effect;
use crate::message::result::{CallResult, ErrorKind};
use crate::message::{CoreReply, Message};
use crate::settings::Settings;

const CALLER: Waiter = Waiter::for_ticket(Home(OWNER), 7);

fn fixture(clients: u32) -> Fixture {
    let mut bench = Fixture::new(Settings::default());
    for slot in 0..clients {
        let conn = bench.connect(slot);
        bench.set_up(conn, "config", false);
    }
    bench
}

fn query_clients(bench: &mut Fixture, client_ip: &str, config: Option<&str>) -> Vec<Effect> {
    let query = ClientQuery { client_ip: client_ip.into(), config: config.map(Into::into) };
    bench.turn(|home, turn| {
        home.client_queries.query_clients(&mut home.cx, OWNER, CALLER, &query, turn)
    })
}

fn sent_queries(effects: &[Effect]) -> Vec<(ConnKey, u64)> {
    let asked = effects.iter().map(|effect| match effect {
        Effect::Push { conn, body } => (*conn, request_id_of(body)),
        other => panic!("{other:?}"),
    });
    asked.collect()
}

fn request_id_of(body: &Body) -> u64 {
    assert_eq!(body.kind, "ClientConfigMetricRequest");
    let json: serde_json::Value = serde_json::from_slice(&body.json.chunks().concat()).unwrap();
    json["requestId"].as_str().unwrap().parse().unwrap()
}

fn respond(bench: &mut Fixture, (conn, request_id): (ConnKey, u64), json: &str) -> Vec<Effect> {
    bench.handle(Message::Metrics { conn, request_id, json: json.as_bytes() })
}

fn responses(effects: &[Effect]) -> Vec<&[u8]> {
    match effects {
        [
            Effect::CoreReply {
                to: Home(OWNER),
                core_reply: CoreReply::ApiReply { waiter: CALLER, result: answer },
            },
        ] => match answer {
            CallResult::Metrics(answers) => answers.iter().map(|answer| &answer[..]).collect(),
            other => panic!("{other:?}"),
        },
        other => panic!("{other:?}"),
    }
}

#[test]
fn query_awaits_all_config_clients_at_an_address() {
    let mut bench = fixture(2);
    let naming = bench.client(9);
    let asked = sent_queries(&query_clients(&mut bench, "192.0.2.2", None));
    assert!(asked.len() == 2 && asked.iter().all(|(conn, _)| *conn != naming));
    assert_eq!(respond(&mut bench, asked[0], "first"), []);
    assert_eq!(respond(&mut bench, asked[0], "again"), [], "it answered already");
    assert_eq!(respond(&mut bench, (naming, asked[1].1), "not asked"), []);
    let answers = respond(&mut bench, asked[1], "second");
    assert_eq!(responses(&answers), [b"first".as_slice(), b"second"]);
    assert_eq!(bench.advance(2_000), [], "answered once");
}

#[test]
fn unresponsive_client_is_omitted() {
    let mut bench = fixture(2);
    let asked = sent_queries(&query_clients(&mut bench, "192.0.2.2", None));
    assert_eq!(respond(&mut bench, asked[1], "second"), []);
    bench.handle(Message::Disconnected { conn: asked[0].0 });
    assert_eq!(bench.advance(CLIENT_QUERY_TIMEOUT_MS - 50), []);
    assert_eq!(responses(&bench.advance(100)), [b"second"]);
    assert_eq!(respond(&mut bench, asked[0], "late"), []);
    // Without clients at the address the reply is immediate.
    assert!(responses(&query_clients(&mut bench, "192.0.2.3", None)).is_empty());
}

#[test]
fn excess_queries_are_rejected_and_oversized_responses_dropped() {
    let mut bench = fixture(1);
    for _ in 0..CLIENT_QUERIES_MAX {
        assert_eq!(sent_queries(&query_clients(&mut bench, "192.0.2.2", None)).len(), 1);
    }
    let refused = query_clients(&mut bench, "192.0.2.2", None);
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
    bench.advance(2 * CLIENT_QUERY_TIMEOUT_MS);
    let asked = sent_queries(&query_clients(&mut bench, "192.0.2.2", None));
    let long = "x".repeat(CLIENT_QUERY_BYTES_MAX + 1);
    assert!(responses(&respond(&mut bench, asked[0], &long)).is_empty());
}

/// The format that Java's `ClientConfigMetricRequest` expects (`grpc-protocol.md` 11.3).
#[test]
fn request_names_config_by_group_key() {
    let mut bench = fixture(1);
    let effects = query_clients(&mut bench, "192.0.2.2", Some("d+g"));
    let [Effect::Push { body, .. }] = &effects[..] else { panic!("{effects:?}") };
    let json: serde_json::Value = serde_json::from_slice(&body.json.chunks().concat()).unwrap();
    let keys = serde_json::json!([
        { "type": "cacheData", "key": "d+g" },
        { "type": "snapshotData", "key": "d+g" },
    ]);
    assert_eq!((&json["metricsKeys"], &json["module"]), (&keys, &"config".into()));
}
