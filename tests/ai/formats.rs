//! Tests that responses match the published specifications and what third-party clients expect.

use crate::ai::mcp::{expect_success, field_values, mcp_spec, put_server_with_address};
use crate::ai::skill::zip_archive;
use crate::ai::support::*;
use nacre_testkit::http::mock::{CLOSE, MockServer};
use serde_json::{Value, json};

const MCP: &str = "/v3/admin/ai/mcp";
const A2A: &str = "/v3/admin/ai/a2a";
const OFFICIAL_META_KEY: &str = "io.modelcontextprotocol.registry/official";

fn publish_and_get_card(card: &Value) -> Value {
    let admin = shared_node().admin(0);
    admin.post(A2A, &[("agentCard", &card.to_string())]).data();
    // Filling in defaults is idempotent, so resubmitting the same card is not a conflict.
    admin.put(A2A, &[("agentCard", &card.to_string())]).data();
    admin.get(A2A, &[("agentName", card["name"].as_str().unwrap())]).data()
}

#[test]
fn form_of_security_requirements_depends_on_the_client() {
    let node = shared_node();
    let flat = json!([{"token": ["read"]}]);
    let wrapped = json!([{"schemes": {"token": {"list": ["read"]}}}]);
    for (name, published) in [("by-client-flat", &flat), ("by-client-wrapped", &wrapped)] {
        publish_and_get_card(&json!({
            "name": name, "version": "1", "url": "http://127.0.0.1:1/",
            "securityRequirements": published,
            "skills": [{"id": "a", "securityRequirements": published}],
        }));

        for (agent, expected) in [
            ("Nacos-Java-Client:v3.2.1", &flat),
            ("python-httpx/0.28", &wrapped),
            ("Java/17.0.15", &flat),
            ("Nacos-Java-Client:v3.3.1", &wrapped),
        ] {
            let client = node.admin(0).with_header("user-agent", agent);
            let card = client.get(A2A, &[("agentName", name)]).data();
            for owner in [&card, &card["skills"][0]] {
                assert_eq!(owner["securityRequirements"], *expected, "{name} for {agent}");
            }
        }
    }
}

#[test]
fn agent_cards_have_security_fields_in_old_and_new_a2a_format() {
    let old = publish_and_get_card(&json!({
        "name": "form-old", "version": "1", "url": "http://127.0.0.1:1/",
        "securitySchemes": {"key": {"type": "apiKey", "in": "header", "name": "K"}},
        "security": [{"key": []}],
    }));
    assert_eq!(old["supportedInterfaces"][0]["protocolBinding"], "JSONRPC");
    let scheme = &old["securitySchemes"]["key"]["apiKeySecurityScheme"];
    assert_eq!(*scheme, json!({"location": "header", "name": "K"}));
    assert_eq!(old["securityRequirements"], json!([{"schemes": {"key": {"list": []}}}]));

    let interface = |url, version| json!({"url": url, "protocolVersion": version});
    let required = json!([{"schemes": {"token": {"list": ["read"]}}}]);
    let new = publish_and_get_card(&json!({
        "name": "form-new", "version": "1",
        "supportedInterfaces": [
            interface("http://a.invalid", "1.0"), interface("http://b.invalid", "0.3"),
        ],
        "securitySchemes": {"token": {"httpAuthSecurityScheme": {"scheme": "Bearer"}}},
        "securityRequirements": required,
        "skills": [{"id": "a", "name": "a", "securityRequirements": required}],
    }));
    let (scheme, skill) = (&new["securitySchemes"]["token"], &new["skills"][0]);
    assert_eq!(
        [&scheme["type"], &scheme["scheme"], &new["url"]],
        ["http", "Bearer", "http://b.invalid"]
    );
    assert_eq!([&new["security"], &skill["security"]], [&json!([{"token": ["read"]}]); 2]);
    assert_eq!(skill["tags"], json!([]));
}

#[test]
fn mcp_server_details_have_null_for_unset_fields() {
    let admin = shared_node().admin(0);
    let server = json!({"name": "nulls", "protocol": "stdio", "version": "1"}).to_string();
    let tools = r#"{"tools":[{"name":"find"}]}"#;
    admin.post(MCP, &[("serverSpecification", &server), ("toolSpecification", tools)]).data();
    let detail = admin.get(MCP, &[("mcpName", "nulls")]).data();
    for member in ["/remoteServerConfig", "/backendEndpoints", "/toolSpec/tools/0/description"] {
        assert_eq!(detail.pointer(member), Some(&Value::Null), "{member}");
    }
}

#[test]
fn mcp_server_restarted_while_offline_regains_its_endpoint() {
    let (admin, name) = (shared_node().admin(0), ("mcpName", "restarts"));
    let grpc = admin.grpc();
    let release = |tool: &str| {
        let request = json!({
            "mcpName": name.1,
            "serverSpecification": mcp_spec(name.1, "1", "mcp-sse"),
            "toolSpecification": {"tools": [{"name": tool}]},
        });
        grpc.call("ReleaseMcpServerRequest", request)["errorCode"].take()
    };
    assert_eq!([release("add"), release("add")], [0, 409]);
    for (port, target) in [(81, &[name][..]), (82, &[name, ("version", "1")])] {
        admin.post(&format!("{MCP}/offline"), target).data();
        assert_eq!([release("other"), release("add")], [409, 0]);
        assert_eq!(admin.get("/v3/client/ai/mcp", &[name]).status, 404);
        let endpoint = json!({
            "mcpName": name.1, "type": "registerEndpoint", "version": "1",
            "address": "127.0.0.1", "port": port,
        });
        expect_success(grpc.call("McpServerEndpointRequest", endpoint));
        admin.post(&format!("{MCP}/online"), target).data();
        until("the endpoint is listed", || {
            admin.get("/v3/client/ai/mcp", &[name]).data()["backendEndpoints"][0]["port"] == port
        });
    }
}

#[test]
fn mcp_registry_serves_placeholders_but_no_secret_values() {
    let secret = |value: &str, variables: Value| {
        json!({
            "name": "A", "isSecret": true, "value": value, "variables": variables,
        })
    };
    let mut local = mcp_spec("inputs", "1", "stdio");
    local["description"] = "long ".repeat(30).into();
    local["packages"] = json!([{
        "registryType": "npm", "identifier": "a",
        "environmentVariables": [
            secret("Bearer {api_key}", Value::Null),
            secret("{token}", json!({"token": {"default": "hidden"}})),
            secret("hidden", json!({})),
            secret("hidden", Value::Null),
            secret("postgres://app:hidden@{host}/db", json!({"host": {}})),
        ],
    }]);
    let node = shared_node();
    put_server_with_address(&node.admin(0), &local, 81);
    let reply = node.mcp_registry_client(0).get("/v0.1/servers/local%2Finputs/versions/1", &[]);
    assert!(!reply.text().contains("hidden"), "{}", reply.text());
    let served = reply.json()["server"].take();
    let values = field_values(&served["packages"][0]["environmentVariables"], "value");
    assert_eq!(values, json!(["Bearer {api_key}", "{token}", null, null, null]));
    assert_eq!(served["name"], "local/inputs");
    assert_eq!(served["packages"][0]["transport"], json!({"type": "stdio"}));
    assert_eq!(served["description"].as_str().map(|text| text.chars().count()), Some(100));
}

#[test]
fn mcp_registry_orders_and_filters_versions_and_allows_cors() {
    let (admin, registry) = (shared_node().admin(0), shared_node().mcp_registry_client(0));
    for (version, status) in [("3", "deleted"), ("2", "deprecated"), ("1", "active")] {
        let mut server = mcp_spec("filters/a", version, "stdio");
        server["status"] = status.into();
        put_server_with_address(&admin, &server, 81);
    }
    let versions = |rest: &str, fields: Fields<'_>| {
        let fields = [fields, &[("search", "filters/")]].concat();
        let page = registry.get(&format!("/v0.1/servers{rest}"), &fields).json();
        field_values(&field_values(&page["servers"], "server"), "version")
    };
    assert_eq!(versions("/filters%2Fa/versions", &[]), json!(["1", "2"]));
    assert_eq!(versions("", &[]), json!(["1"]));
    assert_eq!(versions("", &[("version", "2")]), json!(["2"]));
    assert_eq!(versions("", &[("version", "3")]), json!([]));
    assert_eq!(versions("", &[("updated_since", "2000-01-01T00:00:00Z")]), json!(["1", "2", "3"]));
    assert_eq!(versions("", &[("updated_since", "2999-01-01T00:00:00+08:00")]), json!([]));
    assert_eq!(registry.get("/v0.1/servers", &[("updated_since", "today")]).status, 400);
    let browser = registry.with_header("origin", "http://localhost:1");
    for method in ["GET", "OPTIONS"] {
        let reply = browser.send(method, "/v0.1/servers", &[]);
        assert_eq!((reply.status, reply.header("access-control-allow-origin")), (200, Some("*")));
    }
}

#[test]
fn imported_mcp_server_keeps_the_status_it_had_in_the_source_registry() {
    let source = MockServer::start(|request| {
        let status = request.target.split('/').nth(3).unwrap_or_default();
        let packages = json!([{"registryType": "npm", "identifier": "a"}]);
        let server = json!({"name": status, "version": "1", "packages": packages});
        let entry = json!({"server": server, "_meta": {OFFICIAL_META_KEY: {"status": status}}});
        request.respond_with(200, &[CLOSE], &entry.to_string());
    });
    let node = TestCluster::start_node(&[&format!(
        "nacos.plugin.ai-resource-import.mcp-registry-protocol.endpoint=http://127.0.0.1:{}",
        source.port()
    )]);
    let fields = [
        ("resourceType", "mcp"),
        ("sourceId", "mcp-registry-protocol"),
        ("skipInvalid", "true"),
        ("selectedItems", r#"[{"name":"deleted"},{"name":"deprecated"}]"#),
    ];
    let results = node.admin(0).post("/v3/admin/ai/import/execute", &fields).data();
    assert_eq!(field_values(&results["results"], "status"), json!(["SKIPPED", "SUCCESS"]));
    assert_eq!(node.admin(0).get(MCP, &[("mcpName", "deprecated")]).data()["status"], "deprecated");
}

#[test]
fn skill_names_and_descriptions_follow_the_agent_skills_spec() {
    let (admin, namespace) = (shared_node().admin(0), ("namespaceId", "rules"));
    let upload = |name: &str| {
        let main = format!("---\nname: {name}\ndescription: {}\n---\n", "d".repeat(1_500));
        let archive = zip_archive(&[("SKILL.md", main.as_bytes())]);
        admin.upload("/v3/admin/ai/skills/upload", &[namespace], "a.zip", &archive).status
    };
    assert_eq!([upload("a--b"), upload("a-b")], [400, 200]);
    let skill = [namespace, ("skillName", "a-b"), ("scope", "PUBLIC")];
    admin.post("/v3/admin/ai/skills/submit", &skill).data();
    admin.put("/v3/admin/ai/skills/scope", &skill).data();
    let index = shared_node()
        .mcp_registry_client(0)
        .get("/registry/rules/.well-known/agent-skills/index.json", &[]);
    let description = index.json()["skills"][0]["description"].take();
    assert_eq!(description.as_str().map(|text| text.chars().count()), Some(1_024));
}
