//! A2A agent cards and their endpoints.

use crate::ai::mcp::{config_json, expect_success, field_values, list_instances, publish_config};
use crate::ai::support::*;
use serde_json::{Value, json};

const A2A: &str = "/v3/admin/ai/a2a";

fn agent_card(name: &str, version: &str) -> Value {
    json!({
        "name": name,
        "version": version,
        "protocolVersion": "0.3.0",
        "url": "http://agent.invalid/a2a",
        "preferredTransport": "JSONRPC",
        "skills": [{"id": "a", "name": "a", "description": "", "tags": [], "x-price": 1}],
        "x-team": {"lead": null},
    })
}

fn try_release_card(grpc: &Grpc, card: &Value, as_latest: bool) -> Value {
    let request = json!({"agentName": card["name"], "agentCard": card, "setAsLatest": as_latest});
    grpc.call("ReleaseAgentCardRequest", request)
}

fn try_query_card(grpc: &Grpc, name: &str, version: &str, kind: &str) -> Value {
    let request = json!({"agentName": name, "version": version, "registrationType": kind});
    grpc.call("QueryAgentCardRequest", request)
}

#[track_caller]
fn query_card(grpc: &Grpc, name: &str, version: &str) -> Value {
    expect_success(try_query_card(grpc, name, version, ""))["agentCardDetailInfo"].take()
}

fn interface_urls(grpc: &Grpc, name: &str, version: &str) -> Value {
    field_values(&query_card(grpc, name, version)["supportedInterfaces"], "url")
}

fn endpoint(version: &str, port: u16) -> Value {
    json!({"address": "127.0.0.1", "port": port, "version": version, "path": "a2a"})
}

fn endpoint_request(grpc: &Grpc, kind: &str, name: &str, endpoint: &Value) -> Value {
    grpc.call(
        "AgentEndpointRequest",
        json!({"agentName": name, "type": kind, "endpoint": endpoint}),
    )
}

fn send_batch_endpoint_request(grpc: &Grpc, name: &str, endpoints: &[Value]) -> Value {
    grpc.call("BatchAgentEndpointRequest", json!({"agentName": name, "endpoints": endpoints}))
}

#[test]
fn cards_in_0_x_and_1_0_format_keep_their_fields_and_get_defaults() {
    let grpc = shared_node().admin(0).grpc();
    let old = agent_card("a2a-old", "1.0.0");
    let interfaces = json!([
        {"url": "http://a.invalid", "protocolBinding": "GRPC", "protocolVersion": "1.0"},
        {"url": "http://b.invalid", "protocolBinding": "JSONRPC", "protocolVersion": "1.0"},
    ]);
    let new = json!({"name": "a2a-new", "version": "1", "supportedInterfaces": interfaces});
    expect_success(try_release_card(&grpc, &old, false));
    expect_success(try_release_card(&grpc, &new, false));

    let served = query_card(&grpc, "a2a-old", "");
    for (member, value) in old.as_object().unwrap() {
        assert_eq!(served[member], *value, "{member}");
    }
    assert_eq!(served["supportedInterfaces"][0]["protocolBinding"], "JSONRPC");
    assert_eq!(
        (&served["registrationType"], &served["latestVersion"]),
        (&json!("SERVICE"), &json!(true))
    );

    let served = query_card(&grpc, "a2a-new", "1");
    assert_eq!(
        field_values(&served["supportedInterfaces"], "url"),
        field_values(&interfaces, "url")
    );
    assert_eq!(
        (&served["url"], &served["preferredTransport"]),
        (&interfaces[0]["url"], &json!("GRPC"))
    );
    assert_eq!(field_values(&served["additionalInterfaces"], "transport"), json!(["JSONRPC"]));
    assert_eq!((&served["skills"], &served["capabilities"]), (&json!([]), &json!({})));
}

#[test]
fn repeated_release_is_a_no_op_and_latest_changes_only_on_request() {
    let (grpc, name) = (shared_node().admin(0).grpc(), "a2a-latest");
    assert_eq!(try_query_card(&grpc, name, "", "")["errorCode"], 404);
    expect_success(try_release_card(&grpc, &agent_card(name, "1"), false));
    expect_success(try_release_card(&grpc, &agent_card(name, "2"), false));
    let mut changed = agent_card(name, "2");
    changed["description"] = "changed".into();
    expect_success(try_release_card(&grpc, &changed, true));
    assert_eq!(query_card(&grpc, name, "")["version"], "1");
    assert_eq!(query_card(&grpc, name, "2")["description"], "");
    expect_success(try_release_card(&grpc, &agent_card(name, "3"), true));
    assert_eq!(query_card(&grpc, name, "")["version"], "3");
    assert_eq!(query_card(&grpc, name, "1")["latestVersion"], false);
    assert_eq!(try_query_card(&grpc, name, "4", "")["errorCode"], 404);
    // The Python SDK swaps the version and the registration type.
    for (kind, version, expected) in [("", "2", "2"), ("URL", "2", "2"), ("URL", "", "3")] {
        let response = try_query_card(&grpc, name, kind, version);
        assert_eq!(response["agentCardDetailInfo"]["version"], expected);
    }
}

#[test]
fn card_with_registration_type_service_lists_its_versions_endpoints() {
    let (http, name) = (shared_node().admin(0), "a2a live");
    let (reader, provider) = (http.grpc(), http.grpc());
    let published = json!(["http://agent.invalid/a2a"]);
    for (version, port) in [("1", 81), ("2", 82)] {
        expect_success(endpoint_request(
            &provider,
            "registerEndpoint",
            name,
            &endpoint(version, port),
        ));
        expect_success(try_release_card(&reader, &agent_card(name, version), false));
    }
    assert_eq!(query_card(&reader, name, "1")["url"], "http://127.0.0.1:81/a2a");
    assert_eq!(interface_urls(&reader, name, "2"), json!(["http://127.0.0.1:82/a2a"]));
    assert_eq!(
        try_query_card(&reader, name, "1", "URL")["agentCardDetailInfo"]["url"],
        published[0]
    );
    let listed = list_instances(&http, "agent-endpoints", "____:a_050a_032live::1");
    assert_eq!(listed[0]["metadata"]["__nacos.agent.endpoint.transport__"], "JSONRPC");

    // Two transports can share a port.
    let mut rest = endpoint("1", 83);
    let members = json!({"transport": "HTTP+JSON", "supportTls": true, "query": "a=b"});
    rest.as_object_mut().unwrap().extend(members.as_object().unwrap().clone());
    expect_success(send_batch_endpoint_request(&provider, name, &[rest, endpoint("1", 83)]));
    let served = query_card(&reader, name, "1");
    let expected = json!(["http://127.0.0.1:83/a2a", "https://127.0.0.1:83/a2a?a=b"]);
    assert_eq!(field_values(&served["supportedInterfaces"], "url"), expected);
    assert_eq!(served["additionalInterfaces"], served["supportedInterfaces"]);
    assert_eq!(served["url"], expected[0]);

    expect_success(endpoint_request(&provider, "deregisterEndpoint", name, &endpoint("1", 83)));
    assert_eq!(interface_urls(&reader, name, "1"), published);
    assert_eq!(interface_urls(&reader, name, "2"), json!(["http://127.0.0.1:82/a2a"]));
    provider.client.kill();
    until("the card falls back", || interface_urls(&reader, name, "2") == published);
}

#[test]
fn admin_routes_store_cards_in_nacos_config_layout() {
    let (http, name, encoded) = (shared_node().admin(0), "Admin Agent", "____:Admin_032Agent");
    let (first, mut second) = (agent_card(name, "1").to_string(), agent_card(name, "2"));
    assert_eq!(http.put(A2A, &[("agentCard", &first)]).status, 404);
    http.post(A2A, &[("agentCard", &first)]).data();
    assert_eq!(http.post(A2A, &[("agentCard", &second.to_string())]).status, 409);
    http.put(A2A, &[("agentCard", &second.to_string())]).data();
    let latest =
        || config_json(&http, "agent", encoded).map(|it| it["latestPublishedVersion"].clone());
    assert_eq!(latest(), Some(json!("1")));
    http.put(A2A, &[("agentCard", &second.to_string()), ("setAsLatest", "True")]).data();
    assert_eq!(latest(), Some(json!("2")));
    second["description"] = "changed".into();
    assert_eq!(http.put(A2A, &[("agentCard", &second.to_string())]).status, 409);

    let stored = config_json(&http, "agent-version", &format!("{encoded}-2")).unwrap();
    assert_eq!((&stored["name"], &stored["registrationType"]), (&json!(name), &json!("URL")));
    let versions = http.get(&format!("{A2A}/version/list"), &[("agentName", name)]).data();
    assert_eq!(field_values(&versions, "latest"), json!([false, true]));
    let listed = http.get(&format!("{A2A}/list"), &[("agentName", "min Ag"), ("search", "blur")]);
    assert_eq!(listed.data()["pageItems"][0]["versionDetails"], versions);

    http.delete(A2A, &[("agentName", name), ("version", "2")]).data();
    assert_eq!(http.get(A2A, &[("agentName", name)]).data()["version"], "1");
    assert_eq!(config_json(&http, "agent-version", &format!("{encoded}-2")), None);
    http.delete(A2A, &[("agentName", name), ("version", "None")]).data();
    assert_eq!(latest(), None);
    assert_eq!(http.get(A2A, &[("agentName", name)]).status, 404);
}

#[test]
fn cards_written_by_nacos_are_served_and_unrelated_configs_are_kept() {
    let http = shared_node().admin(0);
    let grpc = http.grpc();
    publish_config(&http, "agent-version", "foreign-1.0", &agent_card("foreign", "1.0"));
    let details = json!([{"version": "1.0", "latest": true}]);
    let index =
        json!({"name": "foreign", "latestPublishedVersion": "1.0", "versionDetails": details});
    publish_config(&http, "agent", "foreign", &index);
    assert_eq!(interface_urls(&grpc, "foreign", ""), json!(["http://agent.invalid/a2a"]));

    publish_config(&http, "agent", "settings", &json!({"port": 1}));
    assert_eq!(try_release_card(&grpc, &agent_card("settings", "1"), false)["errorCode"], 409);
    http.delete(A2A, &[("agentName", "settings")]).data();
    assert_eq!(config_json(&http, "agent", "settings"), Some(json!({"port": 1})));
    expect_success(try_release_card(&grpc, &agent_card("clash-b", "c"), false));
    assert_eq!(try_release_card(&grpc, &agent_card("clash", "b-c"), false)["errorCode"], 409);
}

#[test]
fn invalid_cards_and_endpoints_are_rejected() {
    let (grpc, name) = (shared_node().admin(0).grpc(), "a2a-invalid");
    for (member, value) in [
        ("url", json!(null)),
        ("version", json!("")),
        ("version", json!("1 2")),
        ("skills", json!({})),
        ("name", json!("a".repeat(65))),
        ("name", json!("7".repeat(64))),
        ("supportedInterfaces", json!([{"protocolBinding": "GRPC"}])),
    ] {
        let mut card = agent_card(name, "1");
        card[member] = value;
        assert_eq!(try_release_card(&grpc, &card, false)["errorCode"], 400, "{card}");
    }
    assert_eq!(try_query_card(&grpc, name, "", "")["errorCode"], 404);
    assert_eq!(try_query_card(&grpc, name, "1", "OTHER")["errorCode"], 400);
    for (kind, endpoint) in [
        ("registerEndpoint", json!(null)),
        ("registerEndpoint", endpoint("", 81)),
        ("registerEndpoint", endpoint("1", 0)),
        ("other", endpoint("1", 81)),
    ] {
        assert_eq!(endpoint_request(&grpc, kind, name, &endpoint)["errorCode"], 400, "{endpoint}");
    }
    let too_many = (1..=1001).map(|port| endpoint("1", port)).collect();
    for endpoints in [vec![], vec![endpoint("1", 81), endpoint("2", 82)], too_many] {
        assert_eq!(send_batch_endpoint_request(&grpc, name, &endpoints)["errorCode"], 400);
    }
}
