use crate::home::config::fixture::{ConfigFixture, pushes, request_id, single_reply_json};
use crate::key::ConnKey;
use crate::message::effect::Effect;
use crate::settings::Settings;
use nacre_proto::request::Kind;
use serde_json::Value;
use std::collections::BTreeMap;

fn fixture() -> ConfigFixture {
    ConfigFixture::new(Settings { idle_ms: u32::MAX, ..Settings::default() })
}

fn run_until_idle(node: &mut ConfigFixture) -> Vec<Effect> {
    let mut all = Vec::new();
    while node.core.home.has_work() {
        all.extend(node.core.drain());
    }
    all
}

fn watch_request(pattern: &str, known: &str, initializing: bool) -> String {
    format!(
        r#"{{"groupKeyPattern":"{pattern}","receivedGroupKeys":[{known}],"watchType":"WATCH",
        "initializing":{initializing}}}"#
    )
}

fn watch_and_ack(node: &mut ConfigFixture, conn: ConnKey, json: &str) -> (Value, Vec<Value>) {
    let mut effects = node.call(conn, Kind::ConfigFuzzyWatch, json);
    effects.extend(run_until_idle(node));
    let mut received = Vec::new();
    let mut batch = pushes(&effects);
    while !batch.is_empty() {
        for push in batch.drain(..) {
            node.core.ack(push.0, request_id(&push), true);
            received.push(push.2);
        }
        let next = node.core.advance(32);
        batch = pushes(&next);
    }
    (single_reply_json(&effects), received)
}

/// For each message: its kind, batch number, batch count, and counts of added and deleted names.
fn summarize_syncs(received: &[Value]) -> Vec<(String, u64, u64, usize, usize)> {
    let summarize = |sync: &Value| {
        let mut counts = BTreeMap::new();
        for context in sync["contexts"].as_array().into_iter().flatten() {
            *counts.entry(context["changedType"].as_str().unwrap().to_owned()).or_insert(0) += 1;
        }
        let count = |kind: &str| counts.get(kind).copied().unwrap_or(0);
        let kind = sync["syncType"].as_str().unwrap_or("?").replace("FUZZY_WATCH_", "");
        let number = |member: &str| sync[member].as_u64().unwrap();
        let (current, total) = (number("currentBatch"), number("totalBatch"));
        (kind, current, total, count("ADD_CONFIG"), count("DELETE_CONFIG"))
    };
    received.iter().map(summarize).collect()
}

/// As in Nacos, the 45 config names are sent in three batches, followed by a finish message.
#[test]
fn initial_watch_receives_all_names_in_batches() {
    let mut node = fixture();
    for number in 0..45 {
        node.publish(&format!("w{number}"), "1");
    }
    node.publish("other", "1");
    let conn = node.connect_client(1);
    let (response, received) =
        watch_and_ack(&mut node, conn, &watch_request("public>>g>>w*", "", true));
    assert_eq!(response["resultCode"], 200);
    let init = |current, names| ("INIT_NOTIFY".to_owned(), current, 3, names, 0);
    let finish = ("FINISH_INIT_NOTIFY".to_owned(), 0, 0, 0, 0);
    assert_eq!(summarize_syncs(&received), [init(1, 20), init(2, 20), init(3, 5), finish]);
}

#[test]
fn created_and_deleted_names_are_pushed() {
    let mut node = fixture();
    let conn = node.connect_client(1);
    let (_, received) = watch_and_ack(&mut node, conn, &watch_request(">>g>>w*", "", true));
    assert_eq!(summarize_syncs(&received), [("FINISH_INIT_NOTIFY".to_owned(), 0, 0, 0, 0)]);
    let change = |effects: &[Effect]| {
        let pushes = pushes(effects);
        let text = |push: &(ConnKey, &str, Value)| {
            format!("{} {}", push.2["changeType"].as_str().unwrap(), push.2["groupKey"])
        };
        pushes.iter().map(text).collect::<Vec<_>>()
    };
    let created = node.publish("w1", "1");
    assert_eq!(change(&created), ["CONFIG_CHANGED \"w1+g+public\""]);
    assert_eq!(
        change(&node.publish("w1", "2")),
        [] as [String; 0],
        "a content change is not pushed"
    );
    assert_eq!(change(&node.publish("x1", "1")), [] as [String; 0]);
    // The first message was not acknowledged: the newer change replaces it.
    assert_eq!(change(&node.remove("w1")), ["DELETE_CONFIG \"w1+g+public\""]);
    // An unacknowledged message is resent.
    assert_eq!(change(&node.core.advance(5_100)), ["DELETE_CONFIG \"w1+g+public\""]);
}

#[test]
fn reconnecting_client_receives_only_the_difference() {
    let mut node = fixture();
    node.publish("w1", "1");
    node.publish("w2", "1");
    let conn = node.connect_client(1);
    let known = r#""w2+g+public","w3+g+public","x9+g+public""#;
    let (_, received) =
        watch_and_ack(&mut node, conn, &watch_request("public>>g>>w*", known, false));
    assert_eq!(summarize_syncs(&received), [("DIFF_SYNC_NOTIFY".to_owned(), 1, 1, 1, 1)]);
    let conn = node.connect_client(2);
    let known = r#""w1+g+public","w2+g+public""#;
    let (_, received) =
        watch_and_ack(&mut node, conn, &watch_request("public>>g>>w*", known, false));
    assert_eq!(summarize_syncs(&received), []);
}

#[test]
fn exceeding_watch_limits_returns_an_error_and_keeps_the_watch() {
    let mut settings = Settings { idle_ms: u32::MAX, ..Settings::default() };
    settings.config.fuzzy_matches_max = 3;
    settings.config.fuzzy_patterns_max = 2;
    let mut node = ConfigFixture::new(settings);
    for number in 0..5 {
        node.publish(&format!("w{number}"), "1");
    }
    let conn = node.connect_client(1);
    // No deletions are sent: once the match limit is exceeded, an unlisted name may still exist.
    let json = watch_request("public>>g>>w*", r#""w77+g+public""#, true);
    let (response, received) = watch_and_ack(&mut node, conn, &json);
    assert_eq!((&response["errorCode"], &response["resultCode"]), (&50_311.into(), &500.into()));
    let finish = ("FINISH_INIT_NOTIFY".to_owned(), 0, 0, 0, 0);
    assert_eq!(summarize_syncs(&received), [("INIT_NOTIFY".to_owned(), 1, 1, 3, 0), finish]);
    assert_eq!(pushes(&node.publish("w9", "1")).len(), 1, "the watch stays");
    watch_and_ack(&mut node, conn, &watch_request("public>>g>>x*", "", true));
    let refused =
        node.request(conn, Kind::ConfigFuzzyWatch, &watch_request("public>>g>>y*", "", true));
    assert_eq!(refused["errorCode"], 50_310);
    let again = watch_and_ack(&mut node, conn, &watch_request("public>>g>>x*", "", true));
    assert_eq!(again.0["resultCode"], 200, "an existing pattern does not count again");
}

#[test]
fn cancelled_watch_receives_no_pushes() {
    let mut node = fixture();
    let conn = node.connect_client(1);
    watch_and_ack(&mut node, conn, &watch_request("public>>g>>*", "", true));
    let cancel = r#"{"groupKeyPattern":"public>>g>>*","watchType":"CANCEL_WATCH"}"#;
    assert_eq!(node.request(conn, Kind::ConfigFuzzyWatch, cancel)["resultCode"], 200);
    assert_eq!(pushes(&node.publish("w1", "1")), []);
    // Cancel a watch before its response is sent: both requests are answered, nothing is pushed.
    let sent = node.call(conn, Kind::ConfigFuzzyWatch, &watch_request("public>>g>>*", "", true));
    assert_eq!(sent, []);
    let answers = node.call(conn, Kind::ConfigFuzzyWatch, cancel);
    assert_eq!(answers.len(), 2);
    assert_eq!(run_until_idle(&mut node), []);
    assert_eq!(pushes(&node.publish("w2", "1")), []);
}

#[test]
fn invalid_patterns_and_types_are_rejected() {
    let mut node = fixture();
    let conn = node.connect_client(1);
    for (json, code) in [
        (r#"{"watchType":"WATCH"}"#, 400),
        (r#"{"groupKeyPattern":"a>>b","watchType":"WATCH"}"#, 400),
        (r#"{"groupKeyPattern":"a.b>>*>>*","watchType":"WATCH"}"#, 400),
        (r#"{"groupKeyPattern":"public>>*>>*"}"#, 500),
        (r#"{"groupKeyPattern":"public>>*>>*","watchType":"LOOK"}"#, 500),
    ] {
        let answer = node.request(conn, Kind::ConfigFuzzyWatch, json);
        assert_eq!(answer["errorCode"], code, "{json}");
    }
}
