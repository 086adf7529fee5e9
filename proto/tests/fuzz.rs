//! Fuzzes the two parsers of this crate with mutated recordings, for a limited time.

use crate::{judge, samples};
use nacre_mutator::fuzz;
use nacre_proto::link::{ConnectionSetupRequest, PushAck};
use nacre_proto::open_api::{self, DatagramAck, HeartbeatParam, Selector};
use nacre_proto::payload::PayloadView;
use nacre_proto::request::{Kind, ParseError, Request};
use serde::de::{Deserialize, IgnoredAny};
use serde_json::Value;

#[test]
fn fuzzed_payloads_decode_like_prost() {
    let corpus = samples::recorded_payloads().into_iter().map(|(_, _, bytes)| bytes).collect();
    fuzz(corpus, &["\u{12}", "\u{1a}", "\u{3a}", "\u{0}", "\u{13}", "\u{14}"], check_payload);
}

#[test]
fn fuzzed_json_bodies_parse_like_serde_json() {
    let deep = "[".repeat(1_200);
    let tokens = [
        "null",
        "{}",
        "[]",
        "\"\"",
        "true",
        "-1",
        "1e999",
        "0.5",
        "{\"a\":",
        "[{",
        "}",
        "]",
        ",",
        ":",
        "\"",
        "\\u0000",
        "\\ud83d\\ude00",
        "\\ud800",
        "\\x",
        " ",
        "\n",
        "\u{feff}",
        &deep,
        "\"port\":\"80\",",
        "\"metadata\":null,",
        "\"instance\":{},",
        "\"ip\":7,",
        "é",
    ];
    let corpus =
        samples::load_requests().into_iter().map(|sample| sample.body.get().into()).collect();
    fuzz(corpus, &tokens, assert_json_invariants);
}

/// Checks that nothing panics, and that any input that prost accepts decodes to the same values.
fn check_payload(bytes: &[u8]) {
    if let Ok(view) = PayloadView::decode(bytes) {
        view.headers().for_each(|(key, _)| assert!(view.header(key).is_some()));
    }
    judge::assert_matches_prost(bytes);
}

/// Checks that the parser agrees with serde_json on which bodies are JSON, and on their values.
fn assert_json_invariants(body: &[u8]) {
    let tree = serde_json::from_slice::<Value>(body);
    for kind in Kind::ALL {
        match (Request::parse(kind, body), &tree) {
            (Ok(Some(request)), Ok(tree)) => judge::assert_same_request(&request, tree),
            (Ok(Some(_)), Err(_)) => assert_starts_with_json(body),
            (Ok(None), Ok(tree)) => assert!(tree.is_null()),
            (Ok(None), Err(_)) => assert!(starts_with_null(body)),
            (Err(error), Ok(tree)) => {
                assert!(kind != Kind::HealthCheck || is_non_object_error(&error, tree), "{error}");
            }
            (Err(error), Err(_)) => assert!(error.offset() <= body.len()),
        }
    }
    assert_http_parser_invariants(body);
    if let (Ok(Some(setup)), Ok(tree)) = (ConnectionSetupRequest::parse(body), &tree) {
        judge::assert_same_setup(&setup, tree);
    }
    if let (Ok(Some(ack)), Ok(tree)) = (PushAck::parse(body), &tree) {
        judge::assert_same_push_ack(&ack, tree);
    }
}

/// Checks the parsers of HTTP parameters and UDP pushes: nothing panics, and metadata that parses
/// as JSON has the values that serde_json reads.
fn assert_http_parser_invariants(body: &[u8]) {
    if let Ok(Some(ack)) = DatagramAck::parse(body) {
        assert!(ack.push_number().is_none() || ack.kind.is_some());
    }
    let Ok(text) = std::str::from_utf8(body) else { return };
    let _ = (HeartbeatParam::parse(text), Selector::parse(text));
    let tree = serde_json::from_str::<Value>(text);
    if let (Some(pairs), Ok(Value::Object(object))) = (open_api::parse_metadata(text), &tree) {
        for (key, value) in pairs.iter().filter(|(key, _)| object[*key].is_string()) {
            assert_eq!(object[key], value);
        }
    }
}

/// Whether valid JSON was rejected for not being an object. A fieldless request has no other error.
fn is_non_object_error(error: &ParseError, tree: &Value) -> bool {
    !tree.is_object() && !tree.is_null() && error.reason() == "an object was expected"
}

/// Like Jackson and our parser, this check allows trailing bytes, a BOM and huge numbers.
fn assert_starts_with_json(body: &[u8]) {
    let body = body.strip_prefix("\u{feff}".as_bytes()).unwrap_or(body);
    let mut reader = serde_json::Deserializer::from_slice(body);
    IgnoredAny::deserialize(&mut reader).expect("an accepted body starts with JSON");
}

fn starts_with_null(body: &[u8]) -> bool {
    let body = body.strip_prefix("\u{feff}".as_bytes()).unwrap_or(body);
    body.trim_ascii_start().starts_with(b"null")
}
