//! Tests of the ways in which agent specs differ from skills.

use crate::ai::skill::zip_archive;
use crate::ai::support::*;
use serde_json::{Value, json};

const ADMIN: &str = "/v3/admin/ai/agentspecs";
const CLIENT: &str = "/v3/client/ai/agentspecs";

fn admin_path(suffix: &str) -> String {
    format!("{ADMIN}/{suffix}")
}

fn upload_spec(http: &Http, files: &[(&str, &[u8])]) -> Response {
    http.upload(&admin_path("upload"), &[], "spec.zip", &zip_archive(files))
}

#[test]
fn uploaded_spec_is_served_as_json_and_stored_in_nacos_layout() {
    let (http, name) = (shared_node().admin(0), ("agentSpecName", "w1"));
    let manifest = r#"{"description":"Works","tags":["w1-tag"],"worker":{"suggested_name":"w1"}}"#;
    let marked = format!("\u{feff}{manifest}");
    let files =
        [("w/manifest.json", marked.as_bytes()), ("w/a/b/c.txt", b"text"), ("w/x", b"\xff")];
    assert_eq!(upload_spec(&http, &files).data(), "w1");
    assert_eq!(http.get(CLIENT, &[("name", "w1")]).code(), 20004);
    http.post(&admin_path("submit"), &[name]).data();

    let reply = http.get(CLIENT, &[("name", "w1")]);
    let text = json!({"name": "c.txt", "type": "a/b", "content": "text", "metadata": {}});
    let binary =
        json!({"name": "x", "type": "", "content": "/w==", "metadata": {"encoding": "base64"}});
    let expected = json!({
        "namespaceId": "public", "name": "w1", "description": "Works", "bizTags": r#"["w1-tag"]"#,
        "content": manifest, "resource": {"a.b_c__txt": text, "x": binary},
    });
    assert_eq!(reply.data(), expected);
    assert_eq!(reply.header("x-nacos-agentspec-resolved-version"), Some("0.0.1"));
    let md5 = reply.header("x-nacos-agentspec-md5").unwrap();
    assert_eq!(http.get(CLIENT, &[("name", "w1"), ("md5", md5)]).status, 304);
    let meta = http.get(&admin_path("version/meta"), &[name, ("version", "0.0.1")]).data();
    assert_eq!([&meta["content"], &meta["resource"]["x"]["content"]], [manifest, ""]);
    let found = http.get("/v3/client/ai/agentspecs/search", &[("tagsAll", "w1-tag")]).data();
    assert_eq!(found["pageItems"][0]["name"], "w1");

    let config = |group, data_id| -> Value {
        serde_json::from_str(&http.read_config(group, data_id).unwrap()).unwrap()
    };
    let group = "agentspec__enc.7731__enc.302e302e31";
    assert_eq!(
        config(group, "manifest.json")["resources"][0],
        json!({"name": "c.txt", "type": "a/b"})
    );
    assert_eq!(config(group, "resource_a.b_c__txt.json"), text);
    let files = ["manifest_resource.json", "resource_a.b_c__txt.json", "resource_x.json"];
    let index = config("agentspec__w1", "agentspec_index.json");
    assert_eq!(index, json!({"version": "0.0.1", "files": files}));
}

#[test]
fn agent_spec_draft_can_be_created_without_content() {
    let (http, name) = (shared_node().admin(0), ("agentSpecName", "助手 1"));
    assert_eq!(http.post(&admin_path("draft"), &[name]).data(), "0.0.1");
    let card = json!({"name": name.1, "description": "Helps", "content": "{}", "resource": null});
    http.put(&admin_path("draft"), &[("agentSpecCard", &card.to_string())]).data();
    http.post(&admin_path("submit"), &[name]).data();
    let spec = http.get(CLIENT, &[("name", name.1)]).data();
    assert_eq!([&spec["description"], &spec["content"]], ["Helps", "{}"]);
    assert_eq!(http.post(&admin_path("draft"), &[name]).data(), "0.0.2");
    assert_eq!(http.get(&admin_path("version"), &[name, ("version", "0.0.2")]).data(), spec);
}

#[test]
fn a_bad_manifest_is_rejected_with_its_cause() {
    let http = shared_node().admin(0);
    for (file, text, cause) in [
        ("SKILL.md", "{}", "no manifest.json"),
        ("manifest.json", "{\n,}", "line 2"),
        ("manifest.json", "[]", "not a JSON object"),
        ("manifest.json", r#"{"worker":1}"#, "worker.suggested_name"),
        ("manifest.json", r#"{"worker":{"suggested_name":".."}}"#, "invalid agent spec name"),
        ("manifest.json", r#"{"worker":{"suggested_name":"a/b"}}"#, "invalid agent spec name"),
    ] {
        let reply = upload_spec(&http, &[(file, text.as_bytes())]);
        assert!(reply.status == 400 && reply.text().contains(cause), "{}", reply.text());
    }
}
