//! Tests of the standard MCP registry API.

use crate::ai::mcp::{field_values, mcp_spec, put_server_with_address};
use crate::ai::support::*;
use serde_json::{Value, json};

const MCP: &str = "/v3/admin/ai/mcp";
const OFFICIAL_META: &str = "io.modelcontextprotocol.registry/official";

#[test]
fn pagination_lists_every_public_server_once() {
    let (admin, registry) = (shared_node().admin(0), shared_node().mcp_registry_client(0));
    let create = |path: &str, namespace: &str, name: &str| {
        let server = mcp_spec(&format!("paged/{name}"), "1", "stdio").to_string();
        admin.post(path, &[("namespaceId", namespace), ("serverSpecification", &server)]).data();
    };
    for name in ["d", "b", "a", "c", "private", "disabled", "offline"] {
        create(MCP, "public", name);
    }
    create(MCP, "paged", "e");
    create(MCP, "paged-too", "a");
    create(MCP, "paged-too", "e");
    create(&format!("{MCP}/draft"), "public", "draft");
    admin
        .put(&format!("{MCP}/scope"), &[("mcpName", "paged/private"), ("scope", "PRIVATE")])
        .data();
    admin
        .put(&format!("{MCP}/status"), &[("mcpName", "paged/disabled"), ("enabled", "false")])
        .data();
    admin.post(&format!("{MCP}/offline"), &[("mcpName", "paged/offline"), ("version", "1")]).data();

    for path in ["/v0/servers", "/v0.1/servers"] {
        let (mut pages, mut cursor) = (Vec::new(), Some(String::new()));
        while let Some(at) = cursor.filter(|_| pages.len() < 9) {
            let page =
                registry.get(path, &[("search", "paged/"), ("limit", "2"), ("cursor", &at)]).json();
            pages.push(field_values(&field_values(&page["servers"], "server"), "name"));
            cursor = page["metadata"]["nextCursor"].as_str().map(str::to_owned);
        }
        let expected = json!([["paged/a", "paged/b"], ["paged/c", "paged/d"], ["paged/e"]]);
        assert_eq!(Value::from(pages), expected);
    }
    assert_eq!(
        registry.get("/v0/servers", &[("namespaceId", "paged")]).json()["metadata"]["count"],
        1
    );
    for name in ["private", "disabled", "offline", "draft", "missing"] {
        for rest in ["versions", "versions/1"] {
            let reply = registry.get(&format!("/v0/servers/paged%2F{name}/{rest}"), &[]);
            assert_eq!((reply.status, reply.json()), (404, json!({"error": "Server not found"})));
        }
    }
    for parameter in [("cursor", "-1"), ("cursor", "a"), ("limit", "0")] {
        assert_eq!(registry.get("/v0/servers", &[parameter]).status, 400, "{parameter:?}");
    }
}

#[test]
fn mcp_registry_lists_remote_endpoints_of_a_version_without_secrets() {
    let (admin, registry) = (shared_node().admin(0), shared_node().mcp_registry_client(0));
    put_server_with_address(&admin, &mcp_spec("remote/a", "1", "mcp-sse"), 81);
    let mut second = mcp_spec("remote/a", "2", "mcp-streamable");
    let header = json!({"name": "X-Key", "value": "hidden", "isSecret": true});
    second["localServerConfig"] = json!({"env": "hidden"});
    second["remoteServerConfig"]["frontEndpointConfigList"] = json!([{
        "endpointType": "DIRECT", "endpointData": "gateway.invalid", "protocol": "https",
        "path": "/a", "headers": [header],
    }]);
    put_server_with_address(&admin, &second, 82);

    let get = |rest: &str| registry.get(&format!("/v0/servers/remote%2Fa/{rest}"), &[]);
    let remotes = json!([{"type": "sse", "url": "http://127.0.0.1:81/mcp"}]);
    until("the address is listed", || get("versions/1").json()["server"]["remotes"] == remotes);
    let latest = get("versions/latest").json();
    let headers = json!([{"name": "X-Key", "isSecret": true}]);
    let remote =
        json!({"type": "streamable-http", "url": "https://gateway.invalid/a", "headers": headers});
    assert_eq!(latest["server"]["remotes"], json!([remote]));
    let all = get("versions");
    assert!(!all.text().contains("hidden"));
    let official = field_values(&field_values(&all.json()["servers"], "_meta"), OFFICIAL_META);
    assert_eq!(field_values(&official, "isLatest"), json!([true, false]));
    assert_eq!(get("versions/3").status, 404);
}

#[test]
fn deleting_an_mcp_server_between_pages_skips_no_other_server() {
    let (admin, registry) = (shared_node().admin(0), shared_node().mcp_registry_client(0));
    for name in ["moved/a", "moved/b", "moved/c"] {
        admin
            .post(MCP, &[("serverSpecification", &mcp_spec(name, "1", "stdio").to_string())])
            .data();
    }
    let page = |cursor: &str| {
        registry.get("/v0.1/servers", &[("search", "moved/"), ("limit", "1"), ("cursor", cursor)])
    };
    let cursor = page("").json()["metadata"]["nextCursor"].as_str().unwrap().to_owned();
    for (deleted, next) in [("moved/a", "moved/b"), ("moved/b", "moved/c")] {
        admin.delete(MCP, &[("mcpName", deleted)]).data();
        assert_eq!(page(&cursor).json()["servers"][0]["server"]["name"], next);
    }
}
