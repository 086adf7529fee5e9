//! Third-party clients of the AI registry, and the schema of the official MCP registry.

use nacre_testkit::http;
use nacre_testkit::prepared::{has_tool, run};
use nacre_testkit::server::{Directory, Server, free_port};
use nacre_testkit::wait::until;
use serde_json::{Value, json};

fn post(server: &Server, path: &str, form: &[(&str, &str)]) {
    http::request(server, "POST", &format!("/nacos/v3/admin/ai/{path}")).form(form).send_ok();
}

fn get_ai_data(server: &Server, path: &str) -> Value {
    http::request(server, "GET", &format!("/nacos/v3/admin/ai/{path}")).send().data()
}

fn run_json_tool(tool: &str, arguments: &[&str]) -> Value {
    let (has_succeeded, text) = run(tool, arguments);
    assert!(has_succeeded, "{tool}: {text}");
    text.lines().next().and_then(|line| line.parse().ok()).expect(&text)
}

fn create_mcp_servers(server: &Server) {
    let secret = json!({"isSecret": true, "value": "hidden"});
    let local = json!({
        "name": "notes", "description": "Notes. ".repeat(20), "protocol": "stdio",
        "version": "1.0.0",
        "repository": {"url": "https://github.com/example/notes"},
        "packages": [{"registryType": "npm", "identifier": "notes", "packageArguments": [secret]}],
    });
    let tools = json!({"tools": [{"name": "find"}]}).to_string();
    post(
        server,
        "mcp",
        &[("serverSpecification", &local.to_string()), ("toolSpecification", &tools)],
    );
    let remote = json!({
        "name": "com.example/maps", "description": "Maps", "protocol": "mcp-sse",
        "version": "1.0.0",
    });
    let address = json!({"type": "DIRECT", "data": {"address": "127.0.0.1", "port": 81}});
    let [remote, address] = [remote, address].map(|it| it.to_string());
    post(server, "mcp", &[("serverSpecification", &remote), ("endpointSpecification", &address)]);
    until("the address is listed", || {
        get_ai_data(server, "mcp?mcpName=com.example/maps")["backendEndpoints"][0]["port"] == 81
    });
}

#[test]
#[ignore = "slow: tests/run --all"]
fn nacos_mcp_router_lists_servers_and_publishes_their_tools() {
    if !has_tool("mcprouter") {
        return;
    }
    let (server, home) = (Server::start(), Directory::new("mcprouter"));
    create_mcp_servers(&server);
    let address = format!("127.0.0.1:{}", server.http_port());
    let expected = json!({
        "notes": {"url": null, "tools": ["published"]},
        "com.example/maps": {"url": "http://127.0.0.1:81/", "tools": ["published"]},
    });
    assert_eq!(run_json_tool("mcprouter", &[&address, &home.path().to_string_lossy()]), expected);
}

#[test]
#[ignore = "slow: tests/run --all"]
fn mcp_registry_api_conforms_to_the_official_schema() {
    if !has_tool("mcpregistry") {
        return;
    }
    let port = free_port();
    let setting = format!("nacos.ai.registry.port={port}");
    let server = Server::start_with(&["-D", "nacos.ai.mcp.registry.enabled=true", "-D", &setting]);
    create_mcp_servers(&server);
    for (path, count) in [("", 2), ("/local%2Fnotes/versions", 1)] {
        let url = format!("http://127.0.0.1:{port}/v0.1/servers{path}");
        assert_eq!(run_json_tool("mcpregistry", &[&url]), count);
    }
}

#[test]
#[ignore = "slow: tests/run --all"]
fn a2a_sdk_0_3_and_1_0_read_old_and_new_agent_cards() {
    if !has_tool("a2a03") || !has_tool("a2a1") {
        return;
    }
    let (server, url) = (Server::start(), "http://127.0.0.1:1/");
    let old = json!({
        "name": "old", "version": "1", "url": url, "security": [{"key": []}],
        "securitySchemes": {"key": {"type": "apiKey", "in": "header", "name": "X-Key"}},
    });
    let new = json!({
        "name": "new", "version": "1", "skills": [{"id": "a", "name": "A"}],
        "supportedInterfaces": [
            {"url": url, "protocolBinding": "JSONRPC", "protocolVersion": "1.0"},
        ],
        "securitySchemes": {"token": {"httpAuthSecurityScheme": {"scheme": "Bearer"}}},
        "securityRequirements": [{"schemes": {"token": {}}}],
    });
    for (card, headers) in
        [(old, json!({"X-Key": "secret"})), (new, json!({"Authorization": "Bearer secret"}))]
    {
        post(&server, "a2a", &[("agentCard", &card.to_string())]);
        let served =
            get_ai_data(&server, &format!("a2a?agentName={}", card["name"].as_str().unwrap()));
        for sdk in ["a2a03", "a2a1"] {
            let expected = json!({"url": url, "headers": headers});
            assert_eq!(run_json_tool(sdk, &[&served.to_string()]), expected, "{sdk}: {served}");
        }
    }
}
