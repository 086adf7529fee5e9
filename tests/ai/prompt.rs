//! Prompts: selection of a version, conditional queries, drafts and Nacos' layout.

use crate::ai::support::*;
use serde_json::{Value, json};

const ADMIN: &str = "/v3/admin/ai/prompt";
const CLIENT: &str = "/v3/client/ai/prompt";

fn url(suffix: &str) -> String {
    format!("{ADMIN}/{suffix}")
}

fn publish(http: &Http, key: &str, version: &str, template: &str) -> Response {
    http.post(ADMIN, &[("promptKey", key), ("version", version), ("template", template)])
}

fn get_mirrored_config(http: &Http, key: &str) -> Option<Value> {
    let config = http.read_config("nacos-ai-prompt", &format!("{key}.json"));
    config.map(|config| serde_json::from_str(&config).unwrap())
}

#[test]
fn version_takes_precedence_over_label_and_label_over_latest() {
    let (http, key) = (shared_node().admin(0), ("promptKey", "order"));
    for version in ["1.0.0", "2.0.0", "3.0.0"] {
        assert_eq!(publish(&http, "order", version, &format!("text {version}")).data(), true);
    }
    assert_eq!(publish(&http, "order", "2.0.0", "other").status, 409);
    http.put(&url("label"), &[key, ("label", "stable"), ("version", "2.0.0")]).data();
    let grpc = http.grpc();
    for (version, label, expected) in [
        ("1.0.0", "stable", Some("text 1.0.0")),
        ("", "stable", Some("text 2.0.0")),
        ("", "", Some("text 3.0.0")),
        ("9.0.0", "stable", None),
        ("", "unknown", None),
    ] {
        let request = json!({"promptKey": "order", "version": version, "label": label});
        let response = grpc.call("QueryPromptRequest", request);
        assert_eq!(response["promptInfo"]["template"].as_str(), expected, "{response}");
        assert_eq!(response["errorCode"] == 404, expected.is_none(), "{response}");
        for route in [CLIENT, &url("detail")] {
            let reply = http.get(route, &[key, ("version", version), ("label", label)]);
            assert_eq!(reply.json()["data"]["template"].as_str(), expected);
            assert_eq!(reply.status, if expected.is_some() { 200 } else { 404 });
        }
    }
    http.delete(&url("label"), &[key, ("label", "stable")]).data();
    assert_eq!(http.get(CLIENT, &[key, ("label", "stable")]).status, 404);
    let latest = [key, ("label", "latest"), ("version", "1.0.0")];
    assert_eq!(http.put(&url("label"), &latest).status, 400);
}

#[test]
fn matching_md5_returns_304() {
    let (http, key) = (shared_node().admin(0), ("promptKey", "cached"));
    publish(&http, "cached", "1.0.0", "same").data();
    let first = http.get(CLIENT, &[key]).data();
    let md5 = first["md5"].as_str().unwrap();
    let (grpc, request) = (http.grpc(), json!({"promptKey": "cached", "md5": md5}));
    let reply = http.get(CLIENT, &[key, ("md5", md5)]);
    assert_eq!((reply.status, reply.body.len()), (304, 0));
    assert_eq!(grpc.call("QueryPromptRequest", request.clone())["errorCode"], 304);

    publish(&http, "cached", "1.0.1", "same").data();
    assert_eq!(http.get(CLIENT, &[key, ("md5", md5)]).data()["version"], "1.0.1");
    assert_eq!(grpc.call("QueryPromptRequest", request)["promptInfo"]["version"], "1.0.1");
}

#[test]
fn only_published_versions_are_served_and_mirrored_to_configs() {
    let (http, key) = (shared_node().admin(0), ("promptKey", "flow"));
    let variables = ("variables", r#"[{"name":"who","defaultValue":"you"}]"#);
    let draft = [key, ("template", "typo"), ("description", "Greets"), ("bizTags", "a,b")];
    assert_eq!(http.post(&url("draft"), &draft).data(), "0.0.1");
    assert_eq!(http.post(&url("draft"), &draft).status, 409);
    http.put(&url("draft"), &[key, ("template", "Hi {{who}}"), variables]).data();
    assert_eq!(http.get(CLIENT, &[key, ("version", "0.0.1")]).code(), 20004);
    assert_eq!(get_mirrored_config(&http, "flow"), None);

    assert_eq!(http.post(&url("submit"), &[key]).data(), "0.0.1");
    let prompt = http.get(CLIENT, &[key]).data();
    assert_eq!(prompt["variables"][0]["defaultValue"], "you");
    assert_eq!(get_mirrored_config(&http, "flow").as_ref(), Some(&prompt));
    let content = || http.read_config("prompt__enc.666c6f77__enc.302e302e31", "content.json");
    assert_eq!(serde_json::from_str::<Value>(&content().unwrap()).unwrap(), prompt);

    let copy = [key, ("basedOnVersion", "0.0.1"), ("commitMsg", "copy")];
    assert_eq!(
        shared_node().console_client(0).post("/v3/console/ai/prompt/draft", &copy).data(),
        "0.0.2"
    );
    let copy = http.get(&url("version"), &[key, ("version", "0.0.2")]).data();
    assert_eq!([&copy["template"], &copy["status"]], ["Hi {{who}}", "draft"]);
    http.post(&url("submit"), &[key]).data();
    assert_eq!(get_mirrored_config(&http, "flow").unwrap()["version"], "0.0.2");
    http.post(&url("offline"), &[key, ("version", "0.0.2")]).data();
    assert_eq!(get_mirrored_config(&http, "flow"), Some(prompt));

    http.put(&url("metadata"), &[key, ("bizTags", r#"["flow-tag"]"#)]).data();
    let meta = http.get(&url("governance"), &[key]).data();
    assert_eq!([&meta["latestVersion"], &meta["description"]], ["0.0.1", "Greets"]);
    assert_eq!(meta["versions"], json!(["0.0.2", "0.0.1"]));
    assert_eq!(meta["versionDetails"][0]["commitMsg"], "copy");
    let page = http.get(&url("versions"), &[key, ("pageNo", "2"), ("pageSize", "1")]).data();
    assert_eq!(page["pageItems"][0]["version"], "0.0.1");
    let list = http.get(&url("list"), &[("bizTags", "flow-tag")]).data();
    assert_eq!(
        (&list["totalCount"], &list["pageItems"][0]["promptKey"]),
        (&json!(1), &json!("flow"))
    );
    let found = http.get("/v3/client/ai/prompt/search", &[("query", "GREETS flow")]).data();
    assert_eq!(found["pageItems"][0]["bizTags"], json!(["flow-tag"]));

    assert_eq!(http.delete(ADMIN, &[key]).data(), true);
    assert_eq!((get_mirrored_config(&http, "flow"), content()), (None, None));
}

#[test]
fn invalid_drafts_are_rejected() {
    let (http, key) = (shared_node().admin(0), ("promptKey", "invalid"));
    let template = ("template", "text");
    for (fields, status, cause) in [
        (&[key][..], 400, "template"),
        (&[key, template, ("variables", "{")], 400, "variables"),
        (&[key, template, ("variables", r#"[{"name":" "}]"#)], 400, "no name"),
        (&[key, template, ("basedOnVersion", "1")], 400, "either"),
        (&[key, ("basedOnVersion", "1")], 404, "not found"),
    ] {
        let reply = http.post(&url("draft"), fields);
        assert!(reply.status == status && reply.text().contains(cause), "{}", reply.text());
    }
    assert_eq!(http.put(&url("draft"), &[key, template]).status, 404);
    assert_eq!(http.get(&url("governance"), &[key]).status, 404);
}

#[test]
fn prompt_names_are_escaped_in_download_headers_and_front_matter() {
    let (http, key) = (shared_node().admin(0), "问\"; x=../y");
    publish(&http, key, "1.0.0", "```\ncode\n```").data();
    let reply = http.get(&url("version/download"), &[("promptKey", key), ("version", "1.0.0")]);
    let (ascii, encoded) = ("____x_.._y_1.0.0", "%E9%97%AE%22%3B%20x%3D..%2Fy_1.0.0");
    let expected = format!("attachment; filename=\"{ascii}.md\"; filename*=UTF-8''{encoded}.md");
    assert_eq!(reply.header("content-disposition"), Some(expected.as_str()));
    assert!(reply.text().starts_with("---\npromptKey: \"问\\\"; x=../y\"\n"), "{}", reply.text());
    assert!(reply.text().ends_with("````\n```\ncode\n```\n````\n"), "{}", reply.text());
}
