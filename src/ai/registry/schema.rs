//! Makes a `server.json` conform to the published schema. Nacos' format is more lenient, and a
//! validating client rejects a whole page for one invalid entry.

use crate::document::{self, items_mut, set_if_empty, text};
use serde_json::{Value, json};
use url::Url;

const SCHEMA: &str = "https://static.modelcontextprotocol.io/schemas/2025-12-11/server.schema.json";

/// Maximum characters of a description or a title.
const TEXT_CHARS_MAX: usize = 100;

/// The prefix for MCP server names that lack the `namespace/` part which the schema requires.
pub const LOCAL_PREFIX: &str = "local/";

/// Field names used by drafts of the schema, and their current names.
const RENAMED: [(&str, &str); 16] = [
    ("registry_name", "registryType"),
    ("registry_type", "registryType"),
    ("registry_base_url", "registryBaseUrl"),
    ("file_sha256", "fileSha256"),
    ("runtime_hint", "runtimeHint"),
    ("runtime_arguments", "runtimeArguments"),
    ("package_arguments", "packageArguments"),
    ("environment_variables", "environmentVariables"),
    ("is_required", "isRequired"),
    ("is_repeated", "isRepeated"),
    ("is_secret", "isSecret"),
    ("value_hint", "valueHint"),
    ("transport_type", "type"),
    ("version_detail", "versionDetail"),
    ("website_url", "websiteUrl"),
    ("mime_type", "mimeType"),
];

pub fn rename_legacy_fields(value: &mut Value) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(rename_legacy_fields),
        Value::Object(members) => {
            members.retain(|_, member| !member.is_null());
            for (old, new) in RENAMED {
                if let Some(member) = members.remove(old) {
                    // If both the old and the new field exist, `true` wins, so secrets stay secret.
                    let current = members.entry(new).or_insert(member.clone());
                    if member == true {
                        *current = member;
                    }
                }
            }
            for (name, member) in members {
                match (name.as_str(), member) {
                    ("_meta", _) => {}
                    ("variables", Value::Object(variables)) => {
                        variables.values_mut().for_each(rename_legacy_fields);
                    }
                    (_, member) => rename_legacy_fields(member),
                }
            }
        }
        _ => {}
    }
}

/// Adds missing required fields to a `server.json`, and removes its invalid optional fields.
pub fn conform_to_schema(server: &mut Value) {
    set_if_empty(server, "$schema", SCHEMA.into());
    set_if_empty(server, "description", server["name"].clone());
    let url = |value: &Value| Url::parse(value.as_str()?).ok();
    retain_valid(server, "title", |title| text(title).is_some());
    retain_valid(server, "websiteUrl", |website| url(website).is_some());
    retain_valid(server, "repository", |repository| url(&repository["url"]).is_some());
    if let Some(repository) = server.get_mut("repository") {
        let host = url(&repository["url"]).and_then(|url| url.host_str().map(str::to_owned));
        set_if_empty(
            repository,
            "source",
            host.unwrap_or_default().trim_end_matches(".com").into(),
        );
    }
    retain_items(server, "icons", |icon| url(&icon["src"]).is_some());
    for icon in items_mut(server, "icons") {
        const TYPES: [&str; 5] =
            ["image/png", "image/jpeg", "image/jpg", "image/svg+xml", "image/webp"];
        retain_valid(icon, "sizes", Value::is_array);
        retain_valid(icon, "mimeType", |kind| TYPES.iter().any(|it| kind == it));
    }
    items_mut(server, "packages").iter_mut().for_each(conform_package);
    let is_complete = |it: &Value| {
        let is_reachable = it["transport"]["type"] == "stdio" || it["transport"]["url"].is_string();
        is_reachable && text(&it["registryType"]).and(text(&it["identifier"])).is_some()
    };
    retain_items(server, "packages", is_complete);
    items_mut(server, "remotes").iter_mut().for_each(|remote| conform_inputs(remote, "headers"));
}

fn conform_package(package: &mut Value) {
    let name = document::take_field(package, "name");
    set_if_empty(package, "identifier", name);
    retain_valid(package, "version", |version| text(version).is_some_and(|it| it != "latest"));
    retain_valid(package, "registryBaseUrl", |url| text(url).is_some());
    retain_valid(package, "fileSha256", |digest| text(digest).is_some());
    if let Some(Value::String(digest)) = package.get_mut("fileSha256") {
        digest.make_ascii_lowercase();
    }
    retain_valid(package, "transport", |transport| text(&transport["type"]).is_some());
    set_if_empty(package, "transport", json!({"type": "stdio"}));
    conform_inputs(package, "environmentVariables");
    if let Some(transport) = package.get_mut("transport") {
        conform_inputs(transport, "headers");
    }
    for list in ["runtimeArguments", "packageArguments"] {
        for argument in items_mut(package, list) {
            conform_input(argument);
            let is_named = has_name(argument);
            retain_valid(argument, "type", |kind| {
                kind == "positional" || kind == "named" && is_named
            });
            let kind = if is_named { "named" } else { "positional" };
            set_if_empty(argument, "type", kind.into());
            // A positional argument needs a value or hint. Its value is missing if it was a secret.
            if argument["type"] == "positional" && argument["value"].is_null() {
                set_if_empty(argument, "valueHint", "value".into());
            }
        }
    }
}

fn conform_inputs(object: &mut Value, list: &str) {
    retain_items(object, list, has_name);
    items_mut(object, list).iter_mut().for_each(conform_input);
}

fn conform_input(input: &mut Value) {
    const FORMATS: [&str; 4] = ["string", "number", "boolean", "filepath"];
    retain_valid(input, "format", |format| format.as_str().is_some_and(|it| FORMATS.contains(&it)));
    for (name, member) in input.as_object_mut().into_iter().flatten() {
        match (name.as_str(), &*member) {
            ("isRequired" | "isRepeated" | "isSecret", Value::String(flag)) => {
                *member = flag.eq_ignore_ascii_case("true").into();
            }
            ("default" | "value", Value::Number(_) | Value::Bool(_)) => {
                *member = member.to_string().into();
            }
            _ => {}
        }
    }
}

fn has_name(input: &Value) -> bool {
    text(&input["name"]).is_some()
}

fn retain_valid(object: &mut Value, name: &str, is_valid: impl Fn(&Value) -> bool) {
    if !is_valid(&object[name]) {
        document::take_field(object, name);
    }
}

fn retain_items(object: &mut Value, name: &str, is_valid: impl Fn(&Value) -> bool) {
    if let Some(Value::Array(items)) = object.get_mut(name) {
        items.retain(is_valid);
    }
}

/// Converts a server name to the form `namespace/name`, which the schema requires.
pub fn qualified_server_name(name: &str) -> String {
    let is_valid = name.split_once('/').is_some_and(|(namespace, rest)| {
        !namespace.is_empty() && !namespace.contains('_') && !rest.is_empty() && !rest.contains('/')
    });
    if is_valid { name.to_owned() } else { format!("{LOCAL_PREFIX}{}", name.replace('/', "--")) }
}

/// Makes a `server.json` meet the schema's name format and length limits, which Nacos lacks.
pub fn apply_schema_limits(server: &mut Value) {
    server["name"] = qualified_server_name(server["name"].as_str().unwrap_or_default()).into();
    for name in ["description", "title"] {
        if let Some(Value::String(text)) = server.get_mut(name) {
            *text = document::truncate(text, TEXT_CHARS_MAX);
        }
    }
}
