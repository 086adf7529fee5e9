//! Tests that open subscriptions are updated when an MCP server becomes private or public.

use crate::ai::support::*;
use serde_json::{Value, json};
use std::net::UdpSocket;

/// Creates a public MCP server. Returns a read-only client and a function that sets its scope.
fn create_public_mcp_server(namespace: &'static str) -> (Http, impl Fn(&str)) {
    let node = shared_node();
    let (admin, id) = (node.admin(0), ("namespaceId", namespace));
    let server = crate::ai::mcp::mcp_spec("m", "1", "mcp-sse").to_string();
    let endpoint = r#"{"type":"DIRECT","data":{"address":"127.0.0.1","port":"4711"}}"#;
    let fields = [id, ("serverSpecification", &server), ("endpointSpecification", endpoint)];
    admin.post("/v3/client/ai/mcp", &fields).data();
    let set_scope = move |scope: &str| {
        admin.put("/v3/admin/ai/mcp/scope", &[id, ("mcpName", "m"), ("scope", scope)]).data();
    };
    (node.create_user(0, namespace, &[(&format!("{namespace}:*:*"), "r")]), set_scope)
}

fn next_push(grpc: &Grpc) -> Value {
    serde_json::from_slice(&grpc.client.next_push(WAIT).expect("a push").body).expect("JSON")
}

/// Switches the MCP server between private and public, and checks the pushed instance lists. As in
/// the Go SDK, their revisions must increase.
fn assert_pushes_follow_scope(set_scope: impl Fn(&str), next: impl Fn() -> Value) {
    let mut revision = None;
    for (scope, expected) in [("PUBLIC", 1), ("PRIVATE", 0), ("PUBLIC", 1)] {
        set_scope(scope);
        until("the list follows the scope", || {
            let list = next();
            let previous = revision;
            revision = revision.max(list["lastRefTime"].as_u64());
            revision > previous && list["hosts"].as_array().expect("hosts").len() == expected
        });
    }
}

#[test]
fn subscriber_sees_mcp_endpoints_only_while_their_server_is_public() {
    let (reader, set_scope) = create_public_mcp_server("scope-grpc");
    let (grpc, request) = (
        reader.grpc(),
        json!({
            "namespace": "scope-grpc", "groupName": "mcp-endpoints", "serviceName": "m::1",
            "subscribe": true, "clusters": "",
        }),
    );
    assert_eq!(grpc.call("SubscribeServiceRequest", request)["resultCode"], 200);
    assert_pushes_follow_scope(set_scope, || next_push(&grpc)["serviceInfo"].take());
}

#[test]
fn udp_subscriber_sees_mcp_endpoints_only_while_their_server_is_public() {
    let (reader, set_scope) = create_public_mcp_server("scope-udp");
    let socket = UdpSocket::bind("127.0.0.1:0").expect("a port");
    socket.set_read_timeout(Some(WAIT)).expect("set a timeout");
    let port = socket.local_addr().expect("an address").port().to_string();
    let poll =
        [("namespaceId", "scope-udp"), ("serviceName", "mcp-endpoints@@m::1"), ("udpPort", &port)];
    let reader = reader.with_header("user-agent", "Nacos-Java-Client:v1.4.8");
    assert_eq!(reader.get("/v1/ns/instance/list", &poll).status, 200);
    assert_pushes_follow_scope(set_scope, || {
        let mut bytes = [0; 2_048];
        let length = socket.recv(&mut bytes).expect("a datagram");
        let push: Value = serde_json::from_slice(&bytes[..length]).expect("JSON");
        push["data"].as_str().expect("a list").parse().expect("JSON")
    });
}

#[test]
fn fuzzy_watch_lists_services_only_while_they_are_public() {
    let (reader, set_scope) = create_public_mcp_server("scope-fuzzy");
    let watch = |module: &str, group: &str, known: &[&str]| {
        let (grpc, request) = (
            reader.grpc(),
            json!({
                "groupKeyPattern": format!("scope-fuzzy>>{group}>>*"), "receivedGroupKeys": known,
                "watchType": "WATCH", "initializing": true,
            }),
        );
        assert_eq!(grpc.call(&format!("{module}FuzzyWatchRequest"), request)["resultCode"], 200);
        grpc
    };
    let receive =
        |grpc: &Grpc, text: &str| until(text, || next_push(grpc).to_string().contains(text));
    set_scope("PRIVATE");
    let configs = watch("Config", "mcp-server-versions", &[]);
    let services = watch("Naming", "mcp-endpoints", &[]);
    let reconnected = watch("Naming", "mcp-endpoints", &["scope-fuzzy@@mcp-endpoints@@m::1"]);
    receive(&reconnected, "DELETE_SERVICE");
    for (scope, config, service) in [
        ("PUBLIC", "CONFIG_CHANGED", "ADD_SERVICE"),
        ("PRIVATE", "DELETE_CONFIG", "DELETE_SERVICE"),
    ] {
        set_scope(scope);
        receive(&configs, config);
        receive(&services, service);
        receive(&reconnected, service);
    }
}
