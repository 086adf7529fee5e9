//! The AI registry's announced capabilities, and its responses when disabled or lacking a feature.

use crate::ai::support::*;
use nacre_client::Profile;
use serde_json::json;

fn announced_abilities(grpc: &Grpc) -> Vec<&str> {
    let abilities = grpc.client.server_abilities().expect("an ability table");
    let is_ai = |name: &str| ["mcp", "agent", "rad"].iter().any(|it| name.starts_with(it));
    abilities.iter().filter(|(name, on)| **on && is_ai(name)).map(|(name, _)| &**name).collect()
}

/// Sends a request; returns the response's type and `errorCode`. The type matters because an
/// `ErrorResponse` makes the Java SDK reconnect.
fn call_for_type_and_code(grpc: &Grpc, kind: &str, body: &str) -> (String, i64) {
    let response = grpc.client.call_raw(kind, body.as_bytes(), &[]).expect("a response");
    let code = response.json().expect("JSON")["errorCode"].as_i64().expect("a code");
    (response.kind, code)
}

#[test]
fn only_supported_features_are_announced() {
    let http = shared_node().create_user(0, "module-user", &[]);
    let grpc = http.grpc();
    assert_eq!(announced_abilities(&grpc), ["agent", "agentCardV1", "mcp", "mcpDraftRelease"]);
    let capabilities = http.get("/v3/client/ai/capabilities", &[]).data();
    let expected =
        json!({ "radV1": false, "mcp": true, "skill": true, "prompt": true, "agentSpec": true });
    assert_eq!(capabilities, json!({ "schemaVersion": 1, "capabilities": expected }));
    assert_eq!(
        call_for_type_and_code(&grpc, "AgentSearchRpcRequest", "{}"),
        ("AgentSearchResponse".into(), 501)
    );
    let reply = http.post("/v3/client/ai/agents/watch", &[]);
    assert!(reply.status == 501 && reply.text().contains("not supported"), "{reply:?}");
    let admin = shared_node().admin(0);
    assert_eq!(admin.get("/v3/admin/ai/agents/list", &[]).status, 501);
    let pipelines = admin.get("/v3/admin/ai/pipelines/list", &[("resourceType", "skill")]);
    assert_eq!(pipelines.data()["totalCount"], 0);
}

#[test]
fn invalid_grpc_request_gets_an_error_in_its_matching_response_type() {
    let http = shared_node().admin(0);
    let grpc = http.grpc();
    for body in
        ["", "null", "[]", "{", r#"{"promptKey":7}"#, r#"{"promptKey":"p","namespaceId":"a b"}"#]
    {
        let expected = ("QueryPromptResponse".into(), 400);
        assert_eq!(call_for_type_and_code(&grpc, "QueryPromptRequest", body), expected, "{body}");
    }
    let without_setup =
        http.connect_grpc_with(Profile { setup: false, ..Profile::for_module("ai") });
    assert_eq!(
        call_for_type_and_code(&without_setup, "QueryPromptRequest", "{}"),
        ("ErrorResponse".into(), 301)
    );
}

#[test]
fn console_and_registry_ports_serve_own_routes_and_console_rejects_cross_site_posts() {
    let node = shared_node();
    let (console, registry) = (node.console_client(0), node.mcp_registry_client(0));
    console.get("/v3/console/ai/prompt/list", &[]).data();
    assert_eq!(console.get("/v3/admin/ai/prompt/list", &[]).status, 404);
    for path in ["/", "/metrics", "/v3/admin/ai/prompt/list", "/nacos/v3/client/ai/capabilities"] {
        assert_eq!(registry.get(path, &[]).status, 404, "{path}");
    }
    let draft = [("promptKey", "cross-site"), ("template", "text")];
    let foreign = console.with_header("origin", "https://example.com");
    assert_eq!(foreign.post("/v3/console/ai/prompt/draft", &draft).status, 403);
    console.post("/v3/console/ai/prompt/draft", &draft).data();
}

#[test]
fn disabled_registry_announces_no_abilities_and_returns_501() {
    for setting in ["nacos.extension.ai.enabled=false", "nacos.functionMode=naming"] {
        let node = TestCluster::start_node(&[setting, "nacos.ai.mcp.registry.enabled=true"]);
        let (http, grpc) = (node.admin(0), node.admin(0).grpc());
        assert_eq!(announced_abilities(&grpc), [""; 0]);
        assert_eq!(
            call_for_type_and_code(&grpc, "QueryPromptRequest", "{}"),
            ("QueryPromptResponse".into(), 501)
        );
        let reply = http.get("/v3/admin/ai/mcp/list", &[]);
        assert!(reply.status == 501 && reply.text().contains("disabled"), "{reply:?}");
        assert!(node.mcp_registry_client(0).try_send("GET", "/v0/servers", &[]).is_err());
    }
}
