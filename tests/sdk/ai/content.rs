//! Prompts, skills and agent specs: the administrator publishes them, and an SDK reads them.

use serde_json::{Value, json};

use super::{CONSUMER_NODE, Cluster, Fields};
use crate::sdk::driver::SdkDriver;

/// Creates and submits a draft. `resource` is the form field (key, value) that identifies it.
fn publish(cluster: &Cluster, kind: &str, resource: (&str, &str), version: &str, more: Fields<'_>) {
    let draft = [&[resource, ("targetVersion", version)], more].concat();
    cluster.send("POST", &format!("admin/ai/{kind}/draft"), &draft);
    cluster.send("POST", &format!("admin/ai/{kind}/submit"), &[resource, ("version", version)]);
}

pub fn check_prompts(cluster: &Cluster, client: &mut SdkDriver, sdk: &str) {
    let key = sdk.replace('.', "-");
    let prompt = ("promptKey", key.as_str());
    client.assert_ai_fails("getPrompt", json!([key]), 404);
    let variables = r#"[{"name":"who","defaultValue":"world"}]"#;
    let content = [("template", "Hello {{who}}"), ("variables", variables)];
    publish(cluster, "prompt", prompt, "1.0.0", &content);
    cluster.send("PUT", "admin/ai/prompt/labels", &[prompt, ("labels", r#"{"stable":"1.0.0"}"#)]);
    let first = client.call_ai_until("getPrompt", json!([key]), Value::is_object);
    assert_eq!(first["template"], "Hello {{who}}");
    assert_eq!(first["variables"][0]["defaultValue"], "world");

    client.call_ai("subscribePrompt", json!([key, null, null]));
    publish(cluster, "prompt", prompt, "1.1.0", &[("template", "你好 {{who}}")]);
    client.wait_ai_event("/template", json!("你好 {{who}}"));
    if sdk.starts_with("java") {
        assert_eq!(client.call_ai("getPromptByVersion", json!([key, "1.0.0"])), first);
        assert_eq!(client.call_ai("getPromptByLabel", json!([key, "stable"])), first);
    } else {
        assert_eq!(client.call_ai("getPrompt", json!([key, "1.0.0"])), first);
        let mut login = cluster.connect_fields(CONSUMER_NODE, "reader");
        login["transport"] = "http".into();
        client.call_ok("connect_ai", login);
        assert_eq!(client.call_ai("getPrompt", json!([key, null, "stable"])), first);
    }
}

pub fn check_skills(cluster: &Cluster, client: &mut SdkDriver, sdk: &str) {
    let name = sdk.replace('.', "-");
    let skill = ("skillName", name.as_str());
    for version in ["1.0.0", "1.1.0"] {
        let text = format!("---\nname: {name}\ndescription: Reviews\n---\nRules of {version}\n");
        let script = json!({"name": "run.sh", "type": "scripts", "content": version});
        let card = json!({
            "name": name, "description": "Reviews", "skillMd": text, "resource": {"run": script},
        });
        publish(cluster, "skills", skill, version, &[("skillCard", &card.to_string())]);
    }
    cluster.send("PUT", "admin/ai/skills/scope", &[skill, ("scope", "PUBLIC")]);
    let script = format!("{name}/scripts/run.sh");
    let files = client.call_ai_until("downloadSkillZip", json!([name]), Value::is_object);
    assert_eq!(files[&script], "1.1.0", "{files}");
    let text = files[format!("{name}/SKILL.md")].as_str();
    assert!(text.is_some_and(|text| text.contains("Rules of 1.1.0")), "{files}");
    let is_java = sdk.starts_with("java");
    let by_version = if is_java { "downloadSkillZipByVersion" } else { "downloadSkillZip" };
    assert_eq!(client.call_ai(by_version, json!([name, "1.0.0"]))[&script], "1.0.0");
}

pub fn check_agent_specs(cluster: &Cluster, client: &mut SdkDriver) {
    let spec = ("agentSpecName", "reviewer");
    let manifest = json!({"description": "Reviews", "worker": {"suggested_name": "reviewer"}});
    let file = json!({"name": "soul.txt", "type": "config", "content": "Be exact."});
    let card = json!({
        "name": "reviewer", "description": "Reviews", "content": manifest.to_string(),
        "resource": {"soul": file},
    });
    publish(cluster, "agentspecs", spec, "1.0.0", &[("agentSpecCard", &card.to_string())]);
    cluster.send("PUT", "admin/ai/agentspecs/scope", &[spec, ("scope", "PUBLIC")]);
    let has_file = |loaded: &Value| {
        let mut files = loaded["resource"].as_object().into_iter().flatten();
        files.any(|(_, file)| file["content"] == "Be exact.")
    };
    let loaded = client.call_ai_until("loadAgentSpec", json!(["reviewer"]), has_file);
    assert_eq!(loaded["description"], "Reviews");
}
