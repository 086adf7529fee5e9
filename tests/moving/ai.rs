//! `nacre import` and the AI registry.

use crate::recorded::Old;
use crate::server::Server;
use crate::support::{data, import, post, put, until};
use serde_json::{Value, json};

fn ai(path: &str) -> String {
    format!("/v3/admin/ai/{path}")
}

fn publish_prompt(server: &Server, version: &str) {
    let prompt = ("promptKey", "greeting");
    post(server, &ai("prompt/draft"), &[prompt, ("targetVersion", version), ("template", "Hi")]);
    post(server, &ai("prompt/submit"), &[prompt, ("version", version)]);
}

fn fill(server: &Server) {
    let mcp = json!({"name": "weather", "protocol": "mcp-sse", "versionDetail": {"version": "1"}});
    let tools = json!({"tools": [{"name": "forecast", "inputSchema": {"type": "object"}}]});
    let address = json!({"type": "DIRECT", "data": {"address": "127.0.0.1", "port": "8001"}});
    let [mcp, tools, address] = [mcp, tools, address].map(|value| value.to_string());
    let pairs = [
        ("mcpName", "weather"),
        ("serverSpecification", &mcp),
        ("toolSpecification", &tools),
        ("endpointSpecification", &address),
    ];
    post(server, &ai("mcp"), &pairs);

    let card = json!({
        "name": "Travel Agent", "version": "1.0.0", "url": "http://192.0.2.1",
        "protocolVersion": "0.3.0", "preferredTransport": "JSONRPC",
    });
    let card = card.to_string();
    let pairs = [("agentName", "Travel Agent"), ("agentCard", &card), ("registrationType", "URL")];
    post(server, &ai("a2a"), &pairs);

    let prompt = ("promptKey", "greeting");
    publish_prompt(server, "1.0.0");
    put(server, &ai("prompt/labels"), &[prompt, ("labels", r#"{"stable":"1.0.0"}"#)]);
    post(server, &ai("prompt/draft"), &[prompt, ("targetVersion", "2.0.0"), ("template", "Yo")]);

    let text = "---\nname: review\ndescription: Reviews\n---\nBe exact.\n";
    let card = json!({"name": "review", "description": "Reviews", "skillMd": text}).to_string();
    let skill = ("skillName", "review");
    post(server, &ai("skills/draft"), &[skill, ("targetVersion", "1.0.0"), ("skillCard", &card)]);
    post(server, &ai("skills/submit"), &[skill, ("version", "1.0.0")]);
}

#[test]
fn the_registry_of_another_nacre_is_copied() {
    let (old, new) = (Server::start(), Server::start());
    fill(&old);
    let (text, exit) = import(&old.address(), &new, &[]);
    assert!(exit == 0 && text.contains("held locks") && !text.contains("AI resources"), "{text}");

    let mcp = [("mcpName", "weather")];
    until("the fixed address is listed", || {
        data(&new, &ai("mcp"), &mcp)["backendEndpoints"][0]["port"] == 8001
    });
    let queries: [(&str, &[(&str, &str)]); 6] = [
        ("mcp", &mcp),
        ("a2a", &[("agentName", "Travel Agent")]),
        ("prompt/governance", &[("promptKey", "greeting")]),
        ("prompt/version", &[("promptKey", "greeting"), ("version", "2.0.0")]),
        ("skills", &[("skillName", "review")]),
        ("skills/version", &[("skillName", "review"), ("version", "1.0.0")]),
    ];
    for (path, pairs) in queries {
        let original = data(&old, &ai(path), pairs);
        assert!(original.is_object(), "{path}");
        assert_eq!(data(&new, &ai(path), pairs), original, "{path}");
    }
    let (text, exit) = import(&old.address(), &new, &[]);
    assert!(exit == 0 && text.contains("copied: 0 configs"), "{text}");
}

/// Not a recording: the responses of Nacos 3.0, with AI lists in the format of 3.3.
fn nacos_3_3(responses: &[(&str, u16, Value)]) -> Old {
    let mut lines = include_str!("recorded/nacos-3.0.3.jsonl").replace("\"3.0.3\"", "\"3.3.0\"");
    let kinds = ["mcp", "agents", "prompt", "skills", "agentspecs"];
    let empty = kinds.map(|kind| (format!("{kind}/list"), 200, page(0, json!([]))));
    let given = responses.iter().map(|(ask, status, data)| ((*ask).into(), *status, data.clone()));
    for (ask, status, data) in empty.into_iter().chain(given) {
        let (ask, answer) = (format!("GET {}", ai(&ask)), json!({"code": 0, "data": data}));
        lines += &format!("{}\n", json!({"ask": ask, "status": status, "answer": answer}));
    }
    Old::start(lines.leak())
}

fn page(total: usize, items: Value) -> Value {
    json!({"totalCount": total, "pageItems": items})
}

fn import_from(old: &Old, new: &Server) -> (String, i32) {
    let file = new.home().join("password");
    std::fs::write(&file, "secret").expect("write the password");
    let login = ["--user", "nacos", "--password-file", file.to_str().expect("a path")];
    let (text, exit) = import(&old.address, new, &login);
    // The mock has no response for a write.
    assert_eq!(old.unknown.try_iter().next(), None, "{text}");
    (text, exit)
}

fn version(version: &str, status: &str) -> Value {
    json!({"version": version, "status": status})
}

#[test]
fn what_nacos_keeps_in_its_tables_is_reported() {
    let versions = json!([version("1.0.0", "online"), version("1.1.0", "draft")]);
    let old = nacos_3_3(&[
        ("mcp/list?namespaceId=dev", 200, page(1, json!([{"name": "weather"}]))),
        ("mcp/versions", 200, page(2, versions.clone())),
        ("agents/list?namespaceId=dev", 200, page(1, json!([{"agentName": "travel"}]))),
        ("agents/versions", 200, page(2, versions.clone())),
        ("skills/list?namespaceId=dev&pageNo=1", 200, page(2, json!([{"name": "first"}]))),
        ("skills/list?namespaceId=dev&pageNo=2", 200, page(2, json!([{"name": "second"}]))),
        ("skills", 200, json!({"versions": versions})),
        ("agentspecs/list?namespaceId=dev", 403, Value::Null),
    ]);
    let (text, exit) = import_from(&old, &Server::start());
    assert_eq!(exit, 1, "{text}");
    for expected in [
        "  MCP server dev weather: 1.1.0 (draft)\n",
        "  agent dev travel: 1.0.0 (online), 1.1.0 (draft)\n",
        "  skill dev first: 1.0.0 (online), 1.1.0 (draft)\n",
        "  skill dev second: 1.0.0 (online), 1.1.0 (draft)\n",
        "MCP servers in namespace dev: private ones become public",
        "failed:\n  agent specs of namespace dev: ",
        "copied: 4 configs",
    ] {
        assert!(text.contains(expected), "{expected}: {text}");
    }
}

#[test]
fn the_import_is_complete_once_the_reported_versions_are_published() {
    let old = nacos_3_3(&[
        ("prompt/list?namespaceId=public", 200, page(1, json!([{"promptKey": "greeting"}]))),
        ("prompt/versions", 200, page(1, json!([version("1.0.0", "online")]))),
    ]);
    let new = Server::start();
    let (text, exit) = import_from(&old, &new);
    assert!(exit == 1 && text.contains("prompt public greeting: 1.0.0 (online)"), "{text}");
    publish_prompt(&new, "1.0.0");
    let (text, exit) = import_from(&old, &new);
    assert!(exit == 0 && !text.contains("AI resources"), "{text}");
}
