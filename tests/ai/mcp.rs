//! MCP servers: releases, the lifecycle, endpoints and the configs that gateways read.

use crate::ai::support::*;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

const MCP: &str = "/v3/admin/ai/mcp";
const ENDPOINTS: &str = "/v3/client/ai/mcp/endpoints";
const CLIENT_ID: &str = "X-Nacos-Client-Id";
const SERVER_ID: &str = "0f8fad5b-d9cb-469f-a165-70867728950e";

pub fn mcp_spec(name: &str, version: &str, protocol: &str) -> Value {
    json!({
        "name": name,
        "protocol": protocol,
        "frontProtocol": protocol,
        "description": format!("version {version}"),
        "versionDetail": {"version": version},
        "remoteServerConfig": {"exportPath": "/mcp"},
    })
}

fn tools_spec() -> Value {
    let schema = json!({"type": "object", "properties": {"city": {"default": null}}});
    json!({"tools": [{"name": "forecast", "inputSchema": schema, "x-cost": 3}], "x-team": "a"})
}

pub fn direct_spec(port: u16) -> String {
    let data =
        json!({"address": "127.0.0.1", "port": port.to_string(), "transportProtocol": "http"});
    json!({"type": "DIRECT", "data": data}).to_string()
}

#[track_caller]
pub fn expect_success(response: Value) -> Value {
    assert_eq!(response["resultCode"], 200, "{response}");
    response
}

fn try_release(grpc: &Grpc, server: &Value, mut request: Value) -> Value {
    request["mcpName"] = server["name"].clone();
    request["serverSpecification"] = server.clone();
    grpc.call("ReleaseMcpServerRequest", request)
}

/// Releases a remote MCP server, and returns its ID.
#[track_caller]
fn release(grpc: &Grpc, name: &str, version: &str) -> String {
    let server = mcp_spec(name, version, "mcp-sse");
    let response =
        expect_success(try_release(grpc, &server, json!({"toolSpecification": tools_spec()})));
    response["mcpId"].as_str().unwrap().to_owned()
}

fn try_query_server(grpc: &Grpc, name: &str, version: &str) -> Value {
    grpc.call("QueryMcpServerRequest", json!({"mcpName": name, "version": version}))
}

#[track_caller]
fn query_server(grpc: &Grpc, name: &str, version: &str) -> Value {
    expect_success(try_query_server(grpc, name, version))["mcpServerDetailInfo"].take()
}

fn endpoint_rpc(grpc: &Grpc, kind: &str, name: &str, version: Option<&str>, port: u16) -> Value {
    let request = json!({
        "mcpName": name, "type": kind, "version": version, "address": "127.0.0.1", "port": port,
    });
    grpc.call("McpServerEndpointRequest", request)
}

pub fn field_values(items: &Value, member: &str) -> Value {
    items.as_array().unwrap().iter().map(|item| item[member].clone()).collect()
}

fn without_nulls(value: Value) -> Value {
    match value {
        Value::Array(items) => items.into_iter().map(without_nulls).collect(),
        Value::Object(members) => {
            let set = members.into_iter().filter(|(_, member)| !member.is_null());
            set.map(|(name, member)| (name, without_nulls(member))).collect()
        }
        value => value,
    }
}

fn backend_ports(grpc: &Grpc, name: &str, version: &str) -> Value {
    field_values(&query_server(grpc, name, version)["backendEndpoints"], "port")
}

pub fn config_json(http: &Http, group: &str, data_id: &str) -> Option<Value> {
    http.read_config(group, data_id).map(|content| serde_json::from_str(&content).unwrap())
}

fn versions_file(http: &Http, id: &str) -> Option<Value> {
    config_json(http, "mcp-server-versions", &format!("{id}-mcp-versions.json"))
}

pub fn publish_config(http: &Http, group: &str, data_id: &str, content: &Value) {
    http.set_config(group, data_id, &content.to_string());
}

pub fn list_instances(http: &Http, group: &str, service: &str) -> Value {
    let service = [("groupName", group), ("serviceName", service)];
    http.get("/v3/client/ns/instance/list", &service).data()
}

/// Creates a server, or adds or replaces a version, with a fixed address.
#[track_caller]
pub fn put_server_with_address(http: &Http, server: &Value, port: u16) {
    let name = server["name"].as_str().unwrap();
    let (server, endpoint) = (server.to_string(), direct_spec(port));
    let fields = [("serverSpecification", &*server), ("endpointSpecification", &endpoint)];
    match http.get(MCP, &[("mcpName", name)]).status {
        404 => http.post(MCP, &fields).data(),
        _ => http.put(MCP, &fields).data(),
    };
}

#[track_caller]
fn apply_transition(http: &Http, action: &str, name: &str, version: &str) -> Value {
    http.post(&format!("{MCP}/{action}"), &[("mcpName", name), ("version", version)]).data()
}

#[test]
fn release_keeps_all_fields_and_new_version_becomes_latest() {
    let (http, name) = (shared_node().admin(0), "mcp-release");
    let grpc = http.grpc();
    assert_eq!(try_query_server(&grpc, name, "")["errorCode"], 404);
    let mut first = mcp_spec(name, "1.0.0", "mcp-sse");
    first["x-owner"] = json!({"team": "a"});
    let parts = json!({
        "toolSpecification": tools_spec(),
        "resourceSpecification": {"resources": [{"uri": "file:///a"}]},
    });
    let id = expect_success(try_release(&grpc, &first, parts.clone()))["mcpId"].take();
    assert_eq!(try_release(&grpc, &first, json!({}))["errorCode"], 409);

    let detail = query_server(&grpc, name, "");
    assert_eq!((&detail["id"], &detail["x-owner"]), (&id, &first["x-owner"]));
    assert_eq!(detail["toolSpec"], tools_spec());
    assert_eq!(detail["resourceSpec"], parts["resourceSpecification"]);
    assert_eq!(detail["capabilities"], json!(["TOOL", "RESOURCE"]));
    assert_eq!(detail["remoteServerConfig"]["serviceRef"]["serviceName"], "mcp-release::1.0.0");

    assert_eq!(release(&grpc, name, "0.9.0"), id);
    let (latest, old) = (query_server(&grpc, name, ""), query_server(&grpc, name, "1.0.0"));
    assert_eq!(latest["version"], "0.9.0");
    assert_eq!(field_values(&latest["allVersions"], "is_latest"), json!([false, true]));
    assert_eq!(old["versionDetail"]["is_latest"], false);
    assert_eq!(old["description"], "version 1.0.0");
    assert_eq!(try_query_server(&grpc, name, "3")["errorCode"], 404);
    let detail = http.get(MCP, &[("mcpId", id.as_str().unwrap())]).data();
    assert_eq!(http.get("/v3/client/ai/mcp", &[("mcpName", name)]).data(), detail);
    assert_eq!(without_nulls(detail), without_nulls(latest));
}

#[test]
fn release_writes_configs_in_nacos_layout_and_notifies_listeners() {
    let (http, name) = (shared_node().admin(0), "mcp-layout");
    let grpc = http.grpc();
    let id = release(&grpc, name, "1.0.0");
    let stored = |group: &str, data_id: &str| {
        http.get("/v3/admin/cs/config", &[("groupName", group), ("dataId", data_id)]).data()
    };
    let (versions_id, tools_id) =
        (format!("{id}-mcp-versions.json"), format!("{id}-1.0.0-mcp-tools.json"));
    let versions = stored("mcp-server-versions", &versions_id);
    assert_eq!(versions["configTags"], "nacos.internal.config=mcp,mcpServerName=mcp-layout");
    assert_eq!((&versions["type"], &versions["appName"]), (&json!("json"), &json!(name)));
    assert_eq!(stored("mcp-tools", &tools_id)["configTags"], "nacos.internal.config=mcp");
    assert_eq!(config_json(&http, "mcp-tools", &tools_id), Some(tools_spec()));
    let first = config_json(&http, "mcp-server", &format!("{id}-1.0.0-mcp-server.json")).unwrap();
    assert_eq!(first["toolsDescriptionRef"], tools_id);
    assert_eq!(first["remoteServerConfig"]["serviceRef"]["groupName"], "mcp-endpoints");

    let watched = json!({
        "group": "mcp-server-versions", "dataId": versions_id, "tenant": "", "md5": versions["md5"],
    });
    let request = json!({"listen": true, "configListenContexts": [watched]});
    expect_success(grpc.call("ConfigBatchListenRequest", request));
    release(&grpc, name, "2.0.0");
    assert_eq!(grpc.client.next_push(WAIT).unwrap().kind, "ConfigChangeNotifyRequest");
    let versions = versions_file(&http, &id).unwrap();
    assert_eq!(versions["latestPublishedVersion"], "2.0.0");
    assert_eq!(field_values(&versions["versionDetails"], "version"), json!(["1.0.0", "2.0.0"]));
    let date = versions["versionDetails"][1]["release_date"].as_str().unwrap();
    assert!(date.len() == 20 && date.starts_with("20") && date.ends_with('Z'), "{date}");
}

#[test]
fn endpoint_is_removed_when_its_connection_closes() {
    let (http, name) = (shared_node().admin(0), "mcp-endpoint");
    let (reader, provider) = (http.grpc(), http.grpc());
    assert_eq!(endpoint_rpc(&provider, "registerEndpoint", name, None, 81)["errorCode"], 404);
    release(&reader, name, "1");
    let response = expect_success(endpoint_rpc(&provider, "registerEndpoint", name, Some("1"), 81));
    assert_eq!(response["type"], "registerEndpoint");
    let expected = json!([{"address": "127.0.0.1", "port": 81, "path": "/mcp"}]);
    assert_eq!(query_server(&reader, name, "")["backendEndpoints"], expected);
    let listed = list_instances(&http, "mcp-endpoints", "mcp-endpoint::1");
    assert_eq!(listed[0]["metadata"], json!({"_mcp_server_version": "1"}));
    provider.client.kill();
    until("the endpoint is removed", || backend_ports(&reader, name, "") == json!([]));

    // The SDKs deregister without a version, even after the latest version has changed.
    let provider = http.grpc();
    expect_success(endpoint_rpc(&provider, "registerEndpoint", name, None, 82));
    release(&reader, name, "2");
    expect_success(endpoint_rpc(&provider, "registerEndpoint", name, None, 83));
    assert_eq!(backend_ports(&reader, name, "1"), json!([82]));
    expect_success(endpoint_rpc(&provider, "deregisterEndpoint", name, None, 82));
    assert_eq!(
        (backend_ports(&reader, name, "1"), backend_ports(&reader, name, "2")),
        (json!([]), json!([83]))
    );

    assert_eq!(endpoint_rpc(&provider, "other", name, None, 82)["errorCode"], 400);
    assert_eq!(endpoint_rpc(&provider, "registerEndpoint", name, None, 0)["errorCode"], 400);
    assert_eq!(endpoint_rpc(&provider, "registerEndpoint", name, Some("3"), 82)["errorCode"], 404);
    expect_success(try_release(&reader, &mcp_spec("mcp-local", "1", "stdio"), json!({})));
    assert_eq!(
        endpoint_rpc(&provider, "registerEndpoint", "mcp-local", None, 82)["errorCode"],
        404
    );
}

fn http_register(http: &Http, name: &str, port: &str) -> Response {
    http.post(ENDPOINTS, &[("mcpName", name), ("address", "127.0.0.1"), ("port", port)])
}

pub fn send_heartbeat(http: &Http) -> Response {
    http.put(&format!("{ENDPOINTS}/heartbeat"), &[])
}

#[test]
fn http_client_re_registers_after_its_endpoint_is_removed() {
    let (admin, name) = (shared_node().admin(0), "mcp-http");
    let (grpc, http) = (admin.grpc(), shared_node().admin(0).with_header(CLIENT_ID, "client-1"));
    release(&grpc, name, "1");
    assert_eq!(http_register(&admin, name, "81").status, 400);
    assert_eq!((send_heartbeat(&http).status, send_heartbeat(&http).code()), (404, 50404));
    assert_eq!(http_register(&http, name, "81").data()["heartbeatIntervalMillis"], 5000);
    http_register(&http, name, "82").data();
    send_heartbeat(&http).data();
    assert_eq!(backend_ports(&grpc, name, ""), json!([82]));
    let other = shared_node().create_user(0, "mcp-http", &[("public:*:ai/*", "rw")]);
    assert_eq!(send_heartbeat(&other.with_header(CLIENT_ID, "client-1")).code(), 50404);

    let service = [("groupName", "mcp-endpoints"), ("serviceName", "mcp-http::1")];
    let instance = [service, [("ip", "127.0.0.1"), ("port", "82")]].concat();
    admin.delete("/v3/admin/ns/instance", &instance).data();
    assert_eq!(send_heartbeat(&http).code(), 50404);
    http_register(&http, name, "82").data();
    send_heartbeat(&http).data();
    http.delete(ENDPOINTS, &[("mcpName", name), ("address", "127.0.0.1"), ("port", "82")]).data();
    assert_eq!(backend_ports(&grpc, name, ""), json!([]));
    assert_eq!(send_heartbeat(&http).code(), 50404);
}

#[test]
fn an_http_client_can_register_only_a_limited_number_of_endpoints() {
    let (http, name) = (shared_node().admin(0).with_header(CLIENT_ID, "full"), "mcp-full");
    let grpc = http.grpc();
    release(&grpc, name, "1");
    // Filling the client's index directly is faster than releasing 100 servers.
    let entries: Vec<_> = (1..=100).map(|port| json!({"ip": "127.0.0.1", "port": port})).collect();
    let request = json!({
        "namespace": "nacre-ai-clients",
        "groupName": "mcp",
        "serviceName": hex::encode(Sha256::digest("full nacos")),
        "type": "batchRegisterInstance",
        "instances": entries,
    });
    expect_success(grpc.call("BatchInstanceRequest", request));
    assert!(http_register(&http, name, "81").text().contains("100 endpoints"));
    assert_eq!(http.metric(r#"nacre_ai_limits_total{limit="mcp_client_endpoints"}"#), 1);
}

#[test]
fn fixed_address_is_a_persistent_instance_deleted_with_its_version() {
    let http = shared_node().admin(0);
    let (grpc, name, neighbour) = (http.grpc(), "mcp-fixed", "mcp-fixed-2");
    put_server_with_address(&http, &mcp_spec(name, "1", "mcp-sse"), 80);
    put_server_with_address(&http, &mcp_spec(name, "1", "mcp-sse"), 81);
    put_server_with_address(&http, &mcp_spec(name, "2", "mcp-sse"), 82);
    put_server_with_address(&http, &mcp_spec(neighbour, "1", "mcp-sse"), 83);
    let listed = |service| list_instances(&http, "mcp-endpoints", service);
    until("the address is replaced", || {
        field_values(&listed("mcp-fixed::1"), "port") == json!([81])
    });
    assert_eq!(listed("mcp-fixed::1")[0]["ephemeral"], false);
    let service = [("groupName", "mcp-endpoints"), ("serviceName", "mcp-fixed::1")];
    let metadata = http.get("/v3/admin/ns/service", &service).data()["metadata"].take();
    assert_eq!(metadata, json!({"__nacos.ai.mcp.service__": "true"}));
    let id = query_server(&grpc, name, "")["id"].as_str().unwrap().to_owned();

    http.delete(MCP, &[("mcpName", name), ("version", "2")]).data();
    until("version 2 has no address", || listed("mcp-fixed::2") == json!([]));
    assert_eq!(backend_ports(&grpc, name, ""), json!([81]));
    assert_eq!(versions_file(&http, &id).unwrap()["latestPublishedVersion"], "1");
    http.delete(MCP, &[("mcpId", &id)]).data();
    until("version 1 has no address", || listed("mcp-fixed::1") == json!([]));
    assert_eq!(versions_file(&http, &id), None);
    assert_eq!(config_json(&http, "mcp-server", &format!("{id}-1-mcp-server.json")), None);
    assert_eq!(http.delete(MCP, &[("mcpName", name)]).status, 404);
    assert_eq!(backend_ports(&grpc, neighbour, ""), json!([83]));
}

#[test]
fn registered_endpoints_outlive_their_mcp_server_and_block_a_fixed_address() {
    let (http, name) = (shared_node().admin(0), "mcp-live");
    let grpc = http.grpc();
    release(&grpc, name, "1");
    expect_success(endpoint_rpc(&grpc, "registerEndpoint", name, None, 81));
    http.delete(MCP, &[("mcpName", name)]).data();
    release(&grpc, name, "1");
    assert_eq!(backend_ports(&grpc, name, ""), json!([81]));

    let (server, address) = (mcp_spec(name, "1", "mcp-streamable").to_string(), direct_spec(82));
    let fields = [("serverSpecification", &*server), ("endpointSpecification", &address)];
    assert_eq!(http.put(MCP, &fields).status, 409);
    assert_eq!(query_server(&grpc, name, "")["protocol"], "mcp-sse");
}

#[test]
fn a_draft_is_invisible_until_it_is_submitted() {
    let (http, name) = (shared_node().admin(0), "mcp-draft");
    let (grpc, mut draft) = (http.grpc(), mcp_spec(name, "1.0.0", "mcp-sse"));
    let id =
        expect_success(try_release(&grpc, &draft, json!({"createDraft": true})))["mcpId"].take();
    let id = id.as_str().unwrap();
    draft["description"] = "edited".into();
    let (draft, address) = (draft.to_string(), direct_spec(81));
    let fields = [("serverSpecification", &*draft), ("endpointSpecification", &address)];
    let detail = http.put(&format!("{MCP}/draft"), &fields).data();
    assert_eq!((&detail["status"], &detail["editingVersion"]), (&json!("draft"), &json!("1.0.0")));
    assert_eq!(detail["endpointSpecification"].to_string(), address);
    assert_eq!(http.put(MCP, &fields).status, 409);

    assert_eq!(try_query_server(&grpc, name, "1.0.0")["errorCode"], 404);
    assert_eq!(versions_file(&http, id), None);
    assert_eq!(list_instances(&http, "mcp-endpoints", "mcp-draft::1.0.0"), json!([]));
    let found = |path: &str, field| http.get(path, &[(field, name)]).data()["pageItems"].take();
    assert_eq!(found("/v3/client/ai/mcp/search", "query"), json!([]));
    assert_eq!(field_values(&found(&format!("{MCP}/list"), "mcpName"), "id"), json!([id]));

    assert_eq!(apply_transition(&http, "submit", name, "1.0.0")["status"], "online");
    assert_eq!(query_server(&grpc, name, "")["description"], "edited");
    until("the address is listed", || backend_ports(&grpc, name, "") == json!([81]));
    assert_eq!(http.put(&format!("{MCP}/draft"), &fields).status, 404);

    let second = mcp_spec(name, "2.0.0", "stdio").to_string();
    http.post(&format!("{MCP}/draft"), &[("serverSpecification", &second)]).data();
    assert_eq!(
        field_values(&versions_file(&http, id).unwrap()["versionDetails"], "version"),
        json!(["1.0.0"])
    );
    let statuses = field_values(&found(&format!("{MCP}/versions"), "mcpName"), "status");
    assert_eq!(statuses, json!(["draft", "online"]));
}

#[test]
fn latest_version_follows_lifecycle_transitions_and_cannot_be_set_as_a_label() {
    let (http, name) = (shared_node().admin(0), "mcp-latest");
    let grpc = http.grpc();
    let [id, ..] = ["1.10.0", "1.9.0", "2.0.0"].map(|version| release(&grpc, name, version));
    let labels = r#"{"latest":"1.9.0","stable":"1.9.0"}"#;
    http.put(&format!("{MCP}/labels"), &[("mcpName", name), ("labels", labels)]).data();
    assert_eq!(query_server(&grpc, name, "")["version"], "2.0.0");

    apply_transition(&http, "offline", name, "2.0.0");
    assert_eq!(query_server(&grpc, name, "")["version"], "1.10.0");
    assert_eq!(try_query_server(&grpc, name, "2.0.0")["errorCode"], 404);
    let versions = versions_file(&http, &id).unwrap();
    assert_eq!(field_values(&versions["versionDetails"], "version"), json!(["1.10.0", "1.9.0"]));
    apply_transition(&http, "online", name, "2.0.0");
    assert_eq!(query_server(&grpc, name, "")["toolSpec"], tools_spec());

    http.put(&format!("{MCP}/status"), &[("mcpName", name), ("enabled", "false")]).data();
    let mut next = mcp_spec(name, "3.0.0", "stdio");
    next["enabled"] = true.into();
    expect_success(try_release(&grpc, &next, json!({})));
    assert_eq!(try_query_server(&grpc, name, "")["errorCode"], 404);
    assert_eq!(versions_file(&http, &id).unwrap()["enabled"], false);
}

#[test]
fn mcp_server_written_by_nacos_can_be_read_given_new_versions_and_deleted() {
    let (http, name) = (shared_node().admin(0), "mcp-foreign");
    let (grpc, mut stored) = (http.grpc(), mcp_spec(name, "1.0.0", "stdio"));
    stored["toolsDescriptionRef"] = "old-1.0.0-mcp-tools.json".into();
    publish_config(&http, "mcp-tools", "old-1.0.0-mcp-tools.json", &tools_spec());
    publish_config(&http, "mcp-server", "old-1.0.0-mcp-server.json", &stored);
    let details = json!([{"version": "1.0.0", "release_date": "2025-06-01T10:00:00Z"}]);
    let versions =
        json!({"name": name, "latestPublishedVersion": "1.0.0", "versionDetails": details});
    publish_config(&http, "mcp-server-versions", "old-mcp-versions.json", &versions);

    let detail = query_server(&grpc, name, "");
    assert_eq!((&detail["id"], &detail["toolSpec"]), (&json!("old"), &tools_spec()));
    assert_eq!(detail["versionDetail"]["release_date"], "2025-06-01T10:00:00Z");
    let listed = http.get(&format!("{MCP}/list"), &[("mcpName", "P-FOREI"), ("search", "blur")]);
    assert_eq!(field_values(&listed.data()["pageItems"], "version"), json!(["1.0.0"]));

    assert_eq!(release(&grpc, name, "2.0.0"), "old");
    assert_eq!(query_server(&grpc, name, "1.0.0")["toolSpec"], tools_spec());
    let versions = versions_file(&http, "old").unwrap();
    assert_eq!(field_values(&versions["versionDetails"], "version"), json!(["1.0.0", "2.0.0"]));
    http.delete(MCP, &[("mcpName", name)]).data();
    assert_eq!(try_query_server(&grpc, name, "")["errorCode"], 404);
    assert_eq!(config_json(&http, "mcp-tools", "old-1.0.0-mcp-tools.json"), None);
}

#[test]
fn longest_name_is_accepted_and_tools_are_enabled_by_default() {
    let (http, name) = (shared_node().admin(0), "n".repeat(114));
    let tools = json!({"toolsMeta": {"a": {}, "b": {"enabled": false}}});
    let (server, parts) = (mcp_spec(&name, "1", "mcp-sse"), json!({"toolSpecification": tools}));
    let id = expect_success(try_release(&http.grpc(), &server, parts))["mcpId"].take();
    let id = id.as_str().unwrap();
    assert_eq!(http.get(MCP, &[("mcpId", id)]).data()["name"], name);
    let stored = config_json(&http, "mcp-tools", &format!("{id}-1-mcp-tools.json")).unwrap();
    assert_eq!(stored["toolsMeta"], json!({"a": {"enabled": true}, "b": {"enabled": false}}));
}

#[test]
fn client_http_api_releases_and_searches_servers() {
    let http = shared_node().admin(0);
    for (name, protocol, tools) in
        [("mcp-search-a", "stdio", json!(null)), ("mcp-search-b", "mcp-sse", tools_spec())]
    {
        let (server, tools) = (mcp_spec(name, "1", protocol).to_string(), tools.to_string());
        let fields = [("serverSpecification", &*server), ("toolSpecification", &tools)];
        assert_eq!(http.post("/v3/client/ai/mcp", &fields).data().as_str().unwrap().len(), 36);
    }
    let search = |filter: (&str, &str)| {
        http.get("/v3/client/ai/mcp/search", &[("query", "MCP-search"), filter])
    };
    let names = |filter| field_values(&search(filter).data()["pageItems"], "name");
    assert_eq!(names(("pageSize", "1")), json!(["mcp-search-a"]));
    assert_eq!(names(("protocolsAny", "mcp-sse")), json!(["mcp-search-b"]));
    assert_eq!(names(("capabilitiesAny", "tool")), json!(["mcp-search-b"]));
    assert_eq!(names(("tagsAll", "none")), json!([]));
    assert_eq!(http.get("/v3/client/ai/mcp/search", &[("tagsAll", "a"); 33]).status, 400);
    assert_eq!(http.get("/v3/client/ai/mcp/search", &[("query", &"a".repeat(1025))]).status, 400);
}

#[test]
fn an_invalid_specification_is_rejected_and_stores_nothing() {
    let (http, name) = (shared_node().admin(0), "mcp-invalid");
    let create = |change: &Value, endpoint: &str| {
        let mut server = mcp_spec(name, "1", "mcp-sse");
        server.as_object_mut().unwrap().extend(change.as_object().unwrap().clone());
        let server = server.to_string();
        http.post(MCP, &[("serverSpecification", &server), ("endpointSpecification", endpoint)])
    };
    let front = |list: Value| json!({"remoteServerConfig": {"frontEndpointConfigList": list}});
    let elsewhere = json!({"namespaceId": "other", "serviceName": "a"});
    for (change, expected) in [
        (json!({"name": "a,b"}), "name"),
        (json!({"name": "a".repeat(115)}), "114"),
        (json!({"versionDetail": null}), "version"),
        (json!({"versionDetail": {"version": "1::2"}}), "version"),
        (json!({"description": 7}), "serverSpecification.description"),
        (json!({"id": "../a"}), "UUID"),
        (front(json!([{"endpointType": "DIRECT", "endpointData": "a:b"}])), "port"),
        (front(json!([{"endpointType": "REF", "endpointData": elsewhere}])), "namespace"),
        (front(vec![json!({}); 33].into()), "32"),
    ] {
        let reply = create(&change, &direct_spec(81));
        assert!(reply.status == 400 && reply.text().contains(expected), "{}", reply.text());
    }
    for endpoint in ["", "{", "[]", r#"{"type":"REF"}"#, r#"{"type":"X"}"#, &direct_spec(0)] {
        assert_eq!(create(&json!({}), endpoint).status, 400, "{endpoint}");
    }
    assert_eq!(http.get(MCP, &[("mcpName", name)]).status, 404);

    assert_eq!(create(&json!({"id": SERVER_ID}), &direct_spec(81)).data(), SERVER_ID);
    let again = create(&json!({"versionDetail": {"version": "2"}}), &direct_spec(82));
    assert_eq!((again.status, again.code()), (409, 20005));
    assert_eq!(
        create(&json!({"id": SERVER_ID, "name": "mcp-same-id"}), &direct_spec(82)).status,
        400
    );
    assert_eq!(versions_file(&http, SERVER_ID).unwrap()["name"], name);
}

#[test]
fn service_reference_requires_permission_on_that_service() {
    let grpc = shared_node().create_user(0, "mcp-only", &[("public:*:ai/*", "rw")]).grpc();
    let reference = json!({"type": "REF", "data": {"groupName": "G", "serviceName": "payments"}});
    let request = json!({"endpointSpecification": reference});
    let server = mcp_spec("mcp-reference", "1", "mcp-sse");
    assert_eq!(try_release(&grpc, &server, request.clone())["errorCode"], 403);
    expect_success(try_release(&shared_node().admin(0).grpc(), &server, request));
    assert_eq!(
        endpoint_rpc(&grpc, "registerEndpoint", "mcp-reference", None, 81)["errorCode"],
        403
    );
    release(&grpc, "mcp-own-service", "1");
    expect_success(endpoint_rpc(&grpc, "registerEndpoint", "mcp-own-service", None, 81));
}

#[test]
fn concurrent_releases_on_three_nodes_share_one_id_and_lose_no_version() {
    let (cluster, name) = (TestCluster::start_cluster(&[]), "mcp-cluster");
    let clients = [0, 1, 2].map(|node| cluster.admin(node).grpc());
    let ids = std::thread::scope(|scope| {
        let threads = [(0, "1"), (1, "2"), (2, "3")].map(|(node, version)| {
            let http = cluster.admin(node);
            scope.spawn(move || release(&http.grpc(), name, version))
        });
        threads.map(|thread| thread.join().unwrap())
    });
    assert!(ids.iter().all(|id| *id == ids[0]), "{ids:?}");
    expect_success(endpoint_rpc(&clients[0], "registerEndpoint", name, Some("1"), 81));
    http_register(&cluster.admin(0).with_header(CLIENT_ID, "a"), name, "82").data();
    for (node, grpc) in clients.iter().enumerate() {
        let http = cluster.admin(node).with_header(CLIENT_ID, "a");
        until("the node accepts the heartbeat", || send_heartbeat(&http).status == 200);
        until("the versions file lists all versions", || {
            versions_file(&http, &ids[0]).is_some_and(|file| file["versionDetails"][2].is_object())
        });
        until("the node lists the endpoint", || {
            backend_ports(grpc, name, "1").as_array().unwrap().contains(&json!(81))
        });
    }
}
