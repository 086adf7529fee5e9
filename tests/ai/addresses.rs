//! Tests of MCP servers' fixed addresses in services that have other instances or references.

use crate::ai::mcp::{
    config_json, direct_spec, field_values, list_instances, mcp_spec, put_server_with_address,
};
use crate::ai::support::*;
use serde_json::{Value, json};

const MCP: &str = "/v3/admin/ai/mcp";

fn try_release(http: &Http, name: &str, version: &str, endpoint: &str, is_draft: bool) -> Response {
    let server = mcp_spec(name, version, "mcp-sse").to_string();
    let fields = [
        ("serverSpecification", &*server),
        ("endpointSpecification", endpoint),
        ("createDraft", if is_draft { "true" } else { "false" }),
    ];
    http.post("/v3/client/ai/mcp", &fields)
}

#[track_caller]
pub fn release_server(http: &Http, name: &str, version: &str, endpoint: &str) -> String {
    try_release(http, name, version, endpoint, false).data().as_str().unwrap().to_owned()
}

pub fn versions_seen_by_gateways(http: &Http, id: &str) -> Value {
    let file = config_json(http, "mcp-server-versions", &format!("{id}-mcp-versions.json"));
    file.map_or(json!([]), |file| field_values(&file["versionDetails"], "version"))
}

fn instance_request(http: &Http, method: &str, service: &str, port: &str, ephemeral: &str) {
    let fields = [
        ("groupName", "mcp-endpoints"),
        ("serviceName", service),
        ("ip", "127.0.0.1"),
        ("port", port),
        ("ephemeral", ephemeral),
    ];
    http.send(method, "/v3/admin/ns/instance", &fields).data();
}

fn wait_for_ports(http: &Http, service: &str, expected: &[u16]) {
    until(&format!("{service} has the ports {expected:?}"), || {
        let mut ports = field_values(&list_instances(http, "mcp-endpoints", service), "port");
        ports.as_array_mut().unwrap().sort_by_key(Value::as_u64);
        ports == json!(expected)
    });
}

#[test]
fn fixed_address_is_registered_once_ephemeral_instances_are_gone() {
    let (http, name) = (shared_node().admin(0), "fixed-ephemeral");
    let id = release_server(&http, name, "1", "null");
    instance_request(&http, "POST", "fixed-ephemeral::1", "80", "true");
    instance_request(&http, "DELETE", "fixed-ephemeral::1", "80", "true");
    put_server_with_address(&http, &mcp_spec(name, "1", "mcp-sse"), 81);
    wait_for_ports(&http, "fixed-ephemeral::1", &[81]);

    try_release(&http, name, "2", &direct_spec(82), true).data();
    instance_request(&http, "POST", "fixed-ephemeral::2", "80", "true");
    let submit = || http.post(&format!("{MCP}/submit"), &[("mcpName", name)]);
    assert_eq!(submit().status, 409);
    release_server(&http, name, "3", &direct_spec(83));
    assert_eq!(versions_seen_by_gateways(&http, &id), json!(["1", "3"]));
    instance_request(&http, "DELETE", "fixed-ephemeral::2", "80", "true");
    submit().data();
    wait_for_ports(&http, "fixed-ephemeral::2", &[82]);
}

#[test]
fn unregistrable_fixed_address_does_not_block_other_mcp_versions() {
    let (http, name) = (shared_node().admin(0), "fixed-blocked");
    // Simulates an ephemeral instance that registers just after a submit has checked for none.
    let id = try_release(&http, name, "1", &direct_spec(81), true).data();
    instance_request(&http, "POST", "fixed-blocked::1", "80", "true");
    let mut record = config_json(&http, "nacre-ai-record", "mcp.fixed-blocked.json").unwrap();
    record["versions"][0]["status"] = "online".into();
    record["pending"] = json!({"versions": ["1"]});
    http.set_config("nacre-ai-record", "mcp.fixed-blocked.json", &record.to_string());

    release_server(&http, name, "2", &direct_spec(82));
    wait_for_ports(&http, "fixed-blocked::2", &[82]);
    assert_eq!(versions_seen_by_gateways(&http, id.as_str().unwrap()), json!(["1", "2"]));
    let submit = || http.post(&format!("{MCP}/submit"), &[("mcpName", name), ("version", "1")]);
    assert!(submit().text().contains("has ephemeral instances"));
    instance_request(&http, "DELETE", "fixed-blocked::1", "80", "true");
    submit().data();
    wait_for_ports(&http, "fixed-blocked::1", &[81]);
}

#[test]
fn deleting_an_mcp_server_keeps_instances_that_others_added_to_its_service() {
    let (http, name) = (shared_node().admin(0), "fixed-shared");
    release_server(&http, name, "1", &direct_spec(81));
    instance_request(&http, "POST", "fixed-shared::1", "90", "false");
    release_server(&http, name, "2", &direct_spec(82));
    put_server_with_address(&http, &mcp_spec(name, "1", "mcp-sse"), 83);
    wait_for_ports(&http, "fixed-shared::1", &[83, 90]);
    http.delete(MCP, &[("mcpName", name)]).data();
    wait_for_ports(&http, "fixed-shared::1", &[90]);
}

#[test]
fn fixed_address_is_kept_while_its_service_is_referenced() {
    let (http, name) = (shared_node().admin(0), "fixed-target");
    let reference = |service: &str| {
        let data = json!({"groupName": "mcp-endpoints", "serviceName": service});
        json!({"type": "REF", "data": data}).to_string()
    };
    release_server(&http, name, "1", &direct_spec(81));
    release_server(&http, name, "2", &direct_spec(82));
    release_server(&http, name, "3", &direct_spec(83));
    release_server(&http, name, "4", &reference("fixed-target::1"));
    try_release(&http, "fixed-referrer", "1", &reference("fixed-target::2"), true).data();
    for version in ["1", "2", "3"] {
        http.delete(MCP, &[("mcpName", name), ("version", version)]).data();
    }
    wait_for_ports(&http, "fixed-target::3", &[]);
    wait_for_ports(&http, "fixed-target::1", &[81]);
    wait_for_ports(&http, "fixed-target::2", &[82]);
}

/// Checks, on a cluster, that the state converges if an MCP server's deletion races a release.
pub fn check_delete_release_race(nodes: &[Http]) {
    let retry = |request: &dyn Fn() -> Response| {
        until("the request has an outcome", || {
            let reply = request();
            assert!(matches!(reply.status, 200 | 404 | 409 | 503), "{reply:?}");
            reply.status != 503
        });
    };
    for round in 0..3 {
        let name = &format!("fixed-race-{round}");
        retry(&|| try_release(&nodes[0], name, "1", &direct_spec(80), false));
        std::thread::scope(|scope| {
            scope.spawn(|| retry(&|| nodes[0].delete(MCP, &[("mcpName", name)])));
            scope.spawn(|| retry(&|| try_release(&nodes[1], name, "1", &direct_spec(81), false)));
            scope.spawn(|| retry(&|| try_release(&nodes[2], name, "2", &direct_spec(82), false)));
        });
        // Version 1 exists afterwards, whichever request came first.
        retry(&|| try_release(&nodes[1], name, "1", &direct_spec(81), false));
        let detail = nodes[1].get(MCP, &[("mcpName", name)]).data();
        for http in nodes {
            wait_for_ports(http, &format!("{name}::1"), &[81]);
            until("the versions file is current", || {
                versions_seen_by_gateways(http, detail["id"].as_str().unwrap())
                    == field_values(&detail["allVersions"], "version")
            });
        }
    }
}

#[test]
fn mcp_server_referencing_its_own_service_can_change_its_address() {
    let (http, server) = (shared_node().admin(0), mcp_spec("fixed-own", "1", "mcp-sse"));
    put_server_with_address(&http, &server, 81);
    let data = json!({"groupName": "mcp-endpoints", "serviceName": "fixed-own::1"});
    let (specification, endpoint) = (server.to_string(), json!({"type": "REF", "data": data}));
    let endpoint = endpoint.to_string();
    http.put(MCP, &[("serverSpecification", &specification), ("endpointSpecification", &endpoint)])
        .data();
    wait_for_ports(&http, "fixed-own::1", &[81]);
    put_server_with_address(&http, &server, 82);
    wait_for_ports(&http, "fixed-own::1", &[82]);
}
