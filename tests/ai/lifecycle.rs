//! Tests the lifecycle that all AI resource types share, using prompts as the example.

use crate::ai::support::*;
use serde_json::{Value, json};

/// An HTTP client and the key of the prompt that it operates on.
pub struct Prompt<'a>(pub &'a Http, pub &'a str);

impl Prompt<'_> {
    pub fn send(&self, method: &str, operation: &str, fields: Fields<'_>) -> Response {
        let fields = [&[("promptKey", self.1)], fields].concat();
        self.0.send(method, &format!("/v3/admin/ai/prompt{operation}"), &fields)
    }

    pub fn create_draft(&self, version: &str, template: &str) -> Response {
        self.send("POST", "/draft", &[("targetVersion", version), ("template", template)])
    }

    pub fn apply_transition(&self, transition: &str, version: &str) -> Response {
        self.send("POST", &format!("/{transition}"), &[("version", version)])
    }

    pub fn release(&self, version: &str, template: &str) -> Response {
        self.send("POST", "", &[("version", version), ("template", template)])
    }

    /// Queries the prompt through the client API. Returns `None` for 404.
    #[track_caller]
    pub fn query(&self, fields: Fields<'_>) -> Option<Value> {
        let fields = [&[("promptKey", self.1)], fields].concat();
        let reply = self.0.get("/v3/client/ai/prompt", &fields);
        (reply.status != 404).then(|| reply.data())
    }

    #[track_caller]
    pub fn latest(&self) -> Option<String> {
        self.query(&[]).map(|prompt| template_text(&prompt))
    }

    pub fn stored_latest(&self) -> Option<String> {
        self.template_in_config("nacos-ai-prompt", &format!("{}.json", self.1))
    }

    /// Returns a version's template from the config in which Nacos would store it.
    pub fn stored_template(&self, version: &str) -> Option<String> {
        self.template_in_config(&self.version_config_group(version), "content.json")
    }

    pub fn version_config_group(&self, version: &str) -> String {
        let hex = |text: &str| text.bytes().map(|byte| format!("{byte:02x}")).collect::<String>();
        format!("prompt__enc.{}__enc.{}", hex(self.1), hex(version))
    }

    fn template_in_config(&self, group: &str, data_id: &str) -> Option<String> {
        self.0
            .read_config(group, data_id)
            .map(|json| template_text(&serde_json::from_str(&json).unwrap()))
    }

    pub fn record(&self) -> Value {
        let json = self.0.read_config("nacre-ai-record", &format!("prompt.{}.json", self.1));
        serde_json::from_str(&json.expect("a record")).unwrap()
    }

    pub fn content_config_count(&self) -> u64 {
        let (prefix, mut count) = (format!("prompt.{}.", self.1), 0);
        for number in 1.. {
            let fields = [("groupName", "nacre-ai-content"), ("pageNo", &number.to_string())];
            let page = self
                .0
                .get(&format!("{STORAGE}/list"), &[&fields[..], &[("pageSize", "500")]].concat())
                .data();
            let rows = page["pageItems"].as_array().unwrap();
            count += rows
                .iter()
                .filter(|it| it["dataId"].as_str().unwrap().starts_with(&prefix))
                .count();
            if rows.len() < 500 {
                break;
            }
        }
        count as u64
    }
}

fn template_text(prompt: &Value) -> String {
    prompt["template"].as_str().expect("a template").to_owned()
}

#[test]
fn a_draft_is_invisible_until_it_is_submitted() {
    let http = shared_node().admin(0);
    let prompt = Prompt(&http, "life-draft");
    assert_eq!(prompt.create_draft("1.0.0", "first").data(), "1.0.0");
    assert_eq!(prompt.create_draft("1.0.1", "another").status, 409);
    prompt.send("PUT", "/draft", &[("template", "second")]).data();
    assert_eq!(prompt.query(&[("version", "1.0.0")]), None);
    assert_eq!((prompt.stored_latest(), prompt.stored_template("1.0.0")), (None, None));
    assert_eq!(prompt.content_config_count(), 1, "the replaced content is removed");
    for transition in ["publish", "online", "offline"] {
        assert_eq!(prompt.apply_transition(transition, "1.0.0").status, 400, "{transition}");
    }
    assert_eq!(prompt.send("POST", "/submit", &[]).data(), "1.0.0");
    for found in [prompt.latest(), prompt.stored_latest(), prompt.stored_template("1.0.0")] {
        assert_eq!(found.as_deref(), Some("second"));
    }
    // nacos-cli sends a publish request after its submit request, so that must succeed too.
    prompt.apply_transition("publish", "1.0.0").data();
    assert_eq!(prompt.send("POST", "/submit", &[]).status, 404, "there is no draft");
    assert_eq!(prompt.apply_transition("redraft", "1.0.0").status, 400);
    assert_eq!(prompt.send("PUT", "/draft", &[("template", "third")]).status, 404);
    assert_eq!(prompt.release("1.0.0", "third").status, 409);
    assert_eq!(prompt.latest().as_deref(), Some("second"));
}

#[test]
fn latest_label_is_the_last_published_or_else_highest_online_version() {
    let http = shared_node().admin(0);
    let prompt = Prompt(&http, "life-latest");
    for version in ["1.10.0", "1.9.0", "1.2.0"] {
        prompt.create_draft(version, version).data();
        prompt.apply_transition("force-publish", version).data();
    }
    for (transition, version, latest) in [
        ("publish", "1.9.0", Some("1.2.0")),
        ("offline", "1.2.0", Some("1.10.0")),
        ("offline", "1.10.0", Some("1.9.0")),
        ("offline", "1.9.0", None),
        ("online", "1.2.0", Some("1.2.0")),
    ] {
        prompt.apply_transition(transition, version).data();
        assert_eq!(prompt.latest().as_deref(), latest, "{transition} {version}");
        assert_eq!(prompt.stored_latest().as_deref(), latest, "{transition} {version}");
    }
    assert_eq!(prompt.query(&[("version", "1.9.0")]), None);
    assert_eq!(
        prompt.stored_template("1.9.0").as_deref(),
        Some("1.9.0"),
        "offline content is kept"
    );
    prompt.send("PUT", "/status", &[("enabled", "false")]).data();
    assert_eq!((prompt.latest(), prompt.stored_latest()), (None, None));
    prompt.send("POST", "/online", &[]).data();
    assert_eq!(prompt.latest().as_deref(), Some("1.2.0"));
}

#[test]
fn labels_must_point_to_published_versions_and_cannot_change_latest() {
    let http = shared_node().admin(0);
    let prompt = Prompt(&http, "life-labels");
    prompt.release("1.0.0", "one").data();
    prompt.release("2.0.0", "two").data();
    prompt.create_draft("3.0.0", "three").data();
    let set = |labels: Value| prompt.send("PUT", "/labels", &[("labels", &labels.to_string())]);
    set(json!({ "stable": "1.0.0", "latest": "1.0.0" })).data();
    assert_eq!(prompt.query(&[("label", "stable")]).unwrap()["template"], "one");
    assert_eq!(set(json!({ "next": "3.0.0" })).status, 400);
    assert_eq!(set(json!({ "next": "4.0.0" })).status, 404);
    assert_eq!(set((0..65).map(|index| (format!("l{index}"), "1.0.0")).collect()).status, 400);
    assert!(http.metric(r#"nacre_ai_limits_total{limit="labels"}"#) > 0);
    assert_eq!(prompt.record()["labels"], json!({ "stable": "1.0.0", "latest": "2.0.0" }));
    set(json!({})).data();
    assert_eq!(prompt.query(&[("label", "stable")]), None);
}

#[test]
fn oversized_metadata_is_rejected() {
    let http = shared_node().admin(0);
    let prompt = Prompt(&http, "life-metadata");
    prompt.release("1.0.0", "one").data();
    prompt.send("PUT", "/biz-tags", &[("bizTags", "a, b")]).data();
    let reply = prompt.send("PUT", "/description", &[("description", &"x".repeat(1 << 20))]);
    assert_eq!(reply.status, 413, "{reply:?}");
    assert!(http.metric(r#"nacre_ai_limits_total{limit="record_bytes"}"#) > 0);
    let record = prompt.record();
    assert_eq!((&record["bizTags"], &record["description"]), (&json!(["a", "b"]), &json!("")));
    assert_eq!(prompt.release(&"1".repeat(65), "long").status, 400);
}

#[test]
fn deleted_resource_leaves_a_tombstone_and_its_name_is_reusable() {
    let http = shared_node().admin(0);
    let prompt = Prompt(&http, "life-delete");
    prompt.release("1.0.0", "one").data();
    prompt.create_draft("2.0.0", "two").data();
    prompt.send("DELETE", "/draft", &[]).data();
    assert_eq!((prompt.content_config_count(), prompt.latest().as_deref()), (1, Some("one")));
    prompt.send("DELETE", "", &[]).data();
    assert_eq!(
        (prompt.latest(), prompt.stored_latest(), prompt.stored_template("1.0.0")),
        (None, None, None)
    );
    assert_eq!((prompt.content_config_count(), &prompt.record()["versions"]), (0, &json!([])));
    assert_eq!(prompt.send("GET", "/list", &[]).data()["totalCount"], 0);
    assert_eq!(prompt.send("DELETE", "", &[]).status, 404);
    prompt.release("1.0.0", "again").data();
    assert_eq!(prompt.stored_template("1.0.0").as_deref(), Some("again"));
}

#[test]
fn a_page_has_more_than_500_resources() {
    let node = TestCluster::start_node(&[]);
    let admin = node.admin(0);
    for number in 0..510 {
        Prompt(&admin, &format!("p{number}")).create_draft("1.0.0", "t").data();
    }

    let page = admin.get("/v3/admin/ai/prompt/list", &[("pageSize", "2147483647")]).data();
    assert_eq!([&page["totalCount"], &page["pagesAvailable"]], [510, 1]);
    assert_eq!(page["pageItems"].as_array().map(Vec::len), Some(510));
}
