//! Tests of AI registry storage: format, interrupted writes, damaged records, quotas, config API.

use crate::ai::addresses::{release_server, versions_seen_by_gateways};
use crate::ai::lifecycle::Prompt;
use crate::ai::mcp::direct_spec;
use crate::ai::support::*;
use serde_json::{Value, json};

const FIXTURE: &str = include_str!("../../src/ai/testdata/record.json");

/// Stores the fixture record under `name`. It simulates a write that stopped after its commit:
/// version 1.0.0 is not yet in Nacos' layout, and the deleted 0.9.0 is still there.
fn store_interrupted_write<'a>(http: &'a Http, name: &'a str) -> Prompt<'a> {
    // The last content config is an orphan, left by a write that stopped before its commit.
    for (id, template) in [("a0", "Hi"), ("a1", "Hello"), ("a2", "Hello again"), ("ff", "Orphan")] {
        let time = if id == "ff" { 1_000 } else { 1_790_000_000_000_u64 };
        let data_id = format!("prompt.{name}.{time}-00000000000000{id}.0");
        let content = format!(r#"{{"template":"{template}","variables":[]}}"#);
        http.set_config("nacre-ai-content", &data_id, &content);
    }
    let prompt = Prompt(http, name);
    http.set_config(&prompt.version_config_group("0.9.0"), "content.json", r#"{"template":"Hi"}"#);
    let record = FIXTURE.replace("fixture", name);
    http.set_config("nacre-ai-record", &format!("prompt.{name}.json"), &record);
    prompt
}

#[test]
fn retried_request_completes_an_interrupted_write() {
    let http = shared_node().admin(0);
    type PromptRequest = fn(&Prompt<'_>) -> Response;
    let requests: [(&str, PromptRequest); 2] = [
        ("store-release", |prompt| prompt.release("1.0.0", "Hello")),
        ("store-submit", |prompt| prompt.apply_transition("submit", "1.0.0")),
    ];
    for (name, repeat) in requests {
        let prompt = store_interrupted_write(&http, name);
        assert_eq!(prompt.latest().as_deref(), Some("Hello"), "the commit alone makes it visible");
        assert_eq!(prompt.query(&[("version", "0.9.0")]), None);
        assert_eq!(prompt.release("1.0.0", "Other content").status, 409);
        repeat(&prompt).data();
        assert_eq!(prompt.stored_template("1.0.0").as_deref(), Some("Hello"));
        assert_eq!(prompt.stored_latest().as_deref(), Some("Hello"));
        assert_eq!(
            (prompt.stored_template("0.9.0"), prompt.stored_template("1.1.0")),
            (None, None)
        );
        assert_eq!((prompt.content_config_count(), &prompt.record()["pending"]), (2, &Value::Null));
        assert_eq!(prompt.release("1.0.0", "Hello").status, 409, "no write is pending");
    }
}

#[test]
fn an_unreadable_record_is_reported_and_never_overwritten() {
    let http = shared_node().admin(0);
    let newer = FIXTURE.replace(r#""schemaVersion": 1"#, r#""schemaVersion": 2"#);
    for (name, content, reason) in [
        ("store-damaged", "{\"schemaVersion\":1,", "EOF"),
        ("store-newer", &*newer, "schema version 2"),
        ("store-misplaced", FIXTURE, "does not match"),
    ] {
        let (prompt, data_id) = (Prompt(&http, name), format!("prompt.{name}.json"));
        http.set_config("nacre-ai-record", &data_id, content);
        for reply in [
            prompt.send("GET", "/governance", &[]),
            prompt.release("1.0.0", "new"),
            prompt.send("DELETE", "", &[]),
        ] {
            assert_eq!(reply.status, 500, "{reply:?}");
            assert!(reply.text().contains(&data_id) && reply.text().contains(reason), "{reply:?}");
        }
        assert_eq!(http.read_config("nacre-ai-record", &data_id).as_deref(), Some(content));
        assert_eq!(prompt.send("GET", "/list", &[]).data()["totalCount"], 0);
    }
    assert!(http.metric("nacre_ai_unreadable_total") >= 9);
}

#[test]
fn altered_content_is_not_served_and_can_be_deleted() {
    let http = shared_node().admin(0);
    let prompt = Prompt(&http, "store-altered");
    prompt.release("1.0.0", "original").data();
    let id = prompt.record()["versions"][0]["content"]["id"].take();
    let data_id = format!("prompt.store-altered.{}.0", id.as_str().unwrap());
    http.set_config("nacre-ai-content", &data_id, r#"{"template":"altered","variables":[]}"#);
    let reply = http.get("/v3/client/ai/prompt", &[("promptKey", prompt.1)]);
    assert!(reply.status == 500 && reply.text().contains("checksum mismatch"), "{reply:?}");
    prompt.send("DELETE", "", &[]).data();
    assert_eq!((prompt.latest(), prompt.content_config_count()), (None, 0));
}

#[test]
fn large_whitespace_content_is_stored_in_chunks_and_round_trips() {
    let http = shared_node().admin(0);
    let prompt = Prompt(&http, "store-large");
    let template = format!("é{}é", " ".repeat((2 << 20) + 100));
    prompt.create_draft("1.0.0", &template).data();
    assert_eq!(prompt.content_config_count(), 3);
    assert!(prompt.send("GET", "/version", &[("version", "1.0.0")]).data()["template"] == template);
}

#[test]
fn config_quotas_apply_and_a_full_namespace_can_be_cleaned_up() {
    let node = TestCluster::start_node(&["isCapacityLimitCheck=true", "defaultTenantQuota=5"]);
    let http = node.admin(0);
    let prompt = Prompt(&http, "quota");
    // A release uses four of the five configs in the quota: record, content, version and mirror.
    prompt.release("1.0.0", "one").data();
    assert_eq!(prompt.release("2.0.0", &"x".repeat(200_000)).status, 413);
    let reply = prompt.release("2.0.0", "two");
    assert!(reply.status == 400 && reply.text().contains("repeat the request"), "{reply:?}");
    assert_eq!(prompt.stored_latest().as_deref(), Some("one"), "the index is written last");
    let other = Prompt(&http, "other").create_draft("1.0.0", "rejected");
    assert!(other.text().contains("limit exceeded"), "{other:?}");
    prompt.send("DELETE", "", &[]).data();
    Prompt(&http, "other").release("1.0.0", "fits").data();
}

#[test]
fn mcp_server_can_be_taken_offline_and_deleted_over_storage_quota() {
    let mut node = TestCluster::start_node(&[]);
    let (http, name) = (node.admin(0), ("mcpName", "full"));
    let [id, ..] =
        ["1", "2", "3"].map(|version| release_server(&http, "full", version, &direct_spec(81)));
    node.servers[0].kill();
    node.servers[0].add_arguments(&["-D", "nacre.quota.stored-bytes=*=1"]);
    node.servers[0].start_again();
    until("the quota applies", || {
        Prompt(&http, "other").create_draft("1", "a").text().contains("quota")
    });
    for (method, operation, field, versions) in [
        ("POST", "/offline", ("version", "3"), json!(["1", "2"])),
        ("PUT", "/status", ("enabled", "false"), json!(["1", "2"])),
        ("PUT", "/scope", ("scope", "PRIVATE"), json!(["1", "2"])),
        ("DELETE", "", ("version", "2"), json!(["1"])),
        ("DELETE", "", ("mcpId", &id), json!([])),
    ] {
        http.send(method, &format!("/v3/admin/ai/mcp{operation}"), &[name, field]).data();
        assert_eq!(versions_seen_by_gateways(&http, &id), versions, "{method} {operation}");
    }
}

#[test]
fn unrelated_config_at_a_registry_key_is_not_replaced_or_removed() {
    let http = shared_node().admin(0);
    let prompt = Prompt(&http, "store-taken");
    let version_group = prompt.version_config_group("1");
    for (group, data_id) in
        [("nacos-ai-prompt", "store-taken.json"), (&*version_group, "content.json")]
    {
        prompt.create_draft("1", "text").data();
        http.set_config(group, data_id, "unrelated");
        assert_eq!(prompt.apply_transition("submit", "1").status, 409);
        prompt.send("DELETE", "", &[]).data();
        assert_eq!(prompt.create_draft("1", "text").status, 409);
        assert_eq!(prompt.release("1", "text").status, 409);
        assert_eq!(http.read_config(group, data_id).as_deref(), Some("unrelated"));
        http.delete("/v3/admin/cs/config", &[("groupName", group), ("dataId", data_id)]).data();
    }
    prompt.release("1", "text").data();
    prompt.send("PUT", "/status", &[("enabled", "false")]).data();
    http.set_config("nacos-ai-prompt", "store-taken.json", "unrelated");
    assert_eq!(prompt.send("PUT", "/status", &[("enabled", "true")]).status, 409);
}

#[test]
fn config_lists_hide_encoded_groups_by_default() {
    let http = shared_node().admin(0);
    let namespace = ("namespaceId", "store-lists");
    let release = [namespace, ("version", "1"), ("template", "text")];
    Prompt(&http, "listed").send("POST", "", &release).data();
    let own = [namespace, ("groupName", "skill_tree"), ("dataId", "own.json"), ("content", "text")];
    http.post("/v3/admin/cs/config", &own).data();
    let groups = |filter: Fields<'_>| {
        let fields = [&[namespace, ("search", "blur")], filter].concat();
        let page = http.get("/v3/admin/cs/config/list", &fields).data();
        let items = page["pageItems"].as_array().unwrap();
        assert_eq!(page["totalCount"], json!(items.len()));
        let mut groups: Vec<String> =
            items.iter().map(|item| item["groupName"].as_str().unwrap().to_owned()).collect();
        groups.sort();
        groups
    };
    // Each filter exercises a different kind of config search.
    for filter in
        [("dataId", ""), ("groupName", "*r*"), ("dataId", "*.json"), ("configDetail", "text")]
    {
        assert_eq!(groups(&[filter]), ["nacos-ai-prompt", "skill_tree"], "{filter:?}");
    }
    assert_eq!(groups(&[("includeInternal", "true")]).len(), 3);
}
