//! gzip for lists and configs: only for calls that accept it, once per version, and in order.

use super::{next_list, query_config, register_padded};
use crate::wire::support::*;
use nacre_client::Profile;
use nacre_testkit::server::Server;
use serde_json::json;

const COMPRESSIONS: &str = "nacre_gzip_compressions_total";

#[test]
fn config_is_compressed_once_for_the_calls_that_accept_gzip() {
    let server = Server::start_with(&["-D", "nacre.shards=2"]);
    let headers = [
        (Some("gzip"), true),
        (Some("identity, deflate, gzip"), true),
        (Some("identity,x-gzip"), false),
        (None, false),
    ];

    // Too small, compressed by the core, and compressed by its helper thread.
    for (lines, is_large) in [(100, false), (2_000, true), (100_000, true)] {
        let content: String = (0..lines).map(|line| format!("key.{line}=\"值\"\n")).collect();
        publish_config(&client(&server), "c", &content);

        for (accept_encoding, accepts) in headers.repeat(3) {
            let reader = client_as(&server, Profile { accept_encoding, ..Profile::default() });
            let response = query_config(&reader, "c");
            assert_eq!(response.is_compressed, accepts && is_large, "{accept_encoding:?}");
            assert!(response.json().unwrap()["content"] == content.as_str());
        }
    }
    assert_eq!(metric(&server, COMPRESSIONS), 2.0);
}

#[test]
fn setting_turns_compression_off() {
    let server = Server::start_with(&["-D", "nacre.grpc.compression=false"]);
    let client = client(&server);
    register_padded(&client, &service("s"), "10.0.0.1", 100);
    client.subscribe(&service("s"), "").unwrap();
    assert!(!next_list(&client).1.is_compressed);
}

#[test]
fn small_list_does_not_overtake_one_that_is_being_compressed() {
    let server = Server::start_with(&["-D", "nacos.naming.push.pushTaskDelay=0"]);
    let [provider, subscriber] = [(); 2].map(|()| client(&server));
    subscriber.subscribe(&service("s"), "").unwrap();
    assert_eq!(next_list(&subscriber).0.len(), 0);

    register_padded(&provider, &service("s"), "10.0.0.1", 3_000);
    until_metric(&server, COMPRESSIONS, 1.0);
    register_padded(&provider, &service("s"), "10.0.0.1", 1);

    for expected in [(3_000, true), (1, false)] {
        let (hosts, push) = next_list(&subscriber);
        assert_eq!((hosts.len(), push.is_compressed), expected);
    }
}

#[test]
fn every_call_behind_a_pending_compression_gets_its_response() {
    let server = Server::start();
    let client = client(&server);
    let content: String = (0..200_000).map(|line| format!("key.{line}=1\n")).collect();
    publish_config(&client, "c", &content);

    let query = json!({"dataId": "c", "group": "G", "tenant": ""}).to_string();
    let config = client.start_call("ConfigQueryRequest", query.as_bytes()).unwrap();
    let start_check = |_| client.start_call("HealthCheckRequest", b"{}").unwrap();
    let checks: Vec<_> = (0..200).map(start_check).collect();

    for check in checks {
        assert_eq!(check.recv_timeout(WAIT).unwrap().unwrap().kind, "HealthCheckResponse");
    }
    let response = config.recv_timeout(WAIT).unwrap().unwrap();
    assert!(response.json().unwrap()["content"] == content.as_str());
}
