//! Prompts: versioned templates with variables.

mod read;
mod write;

use crate::Verb::{Delete, Get, Post, Put};
use crate::bundle::layout;
use crate::bundle::read::version_md5;
use crate::lifecycle::{self, ResourceType};
use crate::record::{Record, Version};
use crate::store::{ConfigFile, Key};
use crate::{Result, Route, Rpc};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

const KEY: &str = "promptKey";

#[derive(Debug)]
pub struct Prompt;

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct PromptContent {
    template: String,
    variables: Vec<TemplateVariable>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct TemplateVariable {
    name: String,
    default_value: Option<String>,
    description: Option<String>,
}

impl PromptContent {
    fn to_json(&self, record: &Record, version: &Version) -> Value {
        json!({
            "promptKey": record.name,
            "version": version.version,
            "template": self.template,
            "variables": self.variables,
            "md5": version_md5(version),
        })
    }
}

pub fn rpcs() -> Vec<Rpc> {
    vec![Rpc::query(["QueryPromptRequest", "QueryPromptResponse"], KEY, "promptInfo", read::query)]
}

pub fn routes() -> Vec<Route> {
    let page = "pageNo:i pageSize:i";
    let content = "&variables &commitMsg &description &bizTags";
    let named = [
        Route::client_api(Get, "/prompt", read::get_prompt)
            .with_params("promptKey! version label md5"),
        Route::admin(Delete, "/prompt", write::delete).with_params("promptKey!"),
        Route::admin(Get, "/prompt/governance", read::describe_prompt).with_params("promptKey!"),
        Route::admin(Get, "/prompt/versions", read::list_versions)
            .with_params(format!("promptKey! {page}").leak()),
        Route::admin(Get, "/prompt/version", read::get_version).with_params("promptKey! version"),
        Route::admin(Get, "/prompt/version/download", read::download_as_markdown)
            .with_params("promptKey! version"),
        Route::admin(Post, "/prompt/draft", write::create_draft).allow_large_body().with_params(
            format!("&promptKey! &template {content} &basedOnVersion &targetVersion").leak(),
        ),
        Route::admin(Put, "/prompt/draft", write::update_draft)
            .allow_large_body()
            .with_params(format!("&promptKey! &template! {content} &version").leak()),
        // Routes of Nacos 3.2.0 that work without drafts.
        Route::admin_only(Post, "/prompt", write::publish)
            .allow_large_body()
            .with_params(format!("&promptKey! &version! &template! {content}").leak()),
        Route::admin_only(Get, "/prompt/metadata", read::describe_prompt).with_params("promptKey!"),
        Route::admin_only(Put, "/prompt/metadata", write::update_metadata)
            .with_params("promptKey! description bizTags"),
        Route::admin_only(Get, "/prompt/detail", read::get_detail)
            .with_params("promptKey! version label"),
        Route::admin_only(Put, "/prompt/label", write::bind_label)
            .with_params("promptKey! label! version!"),
        Route::admin_only(Delete, "/prompt/label", write::unbind_label)
            .with_params("promptKey! label!"),
    ];
    let mut routes = vec![
        Route::client_api(Get, "/prompt/search", read::search_prompts)
            .authn_only()
            .with_params(format!("query tagsAll {page}").leak()),
        Route::admin(Get, "/prompt/list", read::list_prompts)
            .authn_only()
            .with_params(format!("promptKey search bizTags {page}").leak()),
    ];
    routes.extend(named.map(|route| route.name_param(KEY)));
    routes.extend(lifecycle::routes::<Prompt>());
    routes
}

/// The key of the config that holds the latest version, for clients that read prompts as configs.
fn latest_version_key(record: &Record) -> Key {
    layout::index_key(Prompt::KIND, &record.name)
}

impl ResourceType for Prompt {
    type Content = PromptContent;
    const KIND: &'static str = "prompt";
    const PATH: &'static str = "/prompt";
    const NAME_FIELD: &'static str = KEY;

    fn version_files(
        record: &Record,
        version: &Version,
        content: &PromptContent,
    ) -> Result<Vec<ConfigFile>> {
        let group = layout::version_group("prompt__", &record.name, &version.version);
        let json = content.to_json(record, version).to_string();
        Ok(vec![ConfigFile::json(Key::new(group, "content.json"), json)])
    }

    fn index_keys(record: &Record) -> Vec<Key> {
        vec![latest_version_key(record)]
    }

    fn index_files(record: &Record, latest: Option<&PromptContent>) -> Result<Vec<ConfigFile>> {
        let mirror = |(version, content): (&Version, &PromptContent)| {
            ConfigFile::json(
                latest_version_key(record),
                content.to_json(record, version).to_string(),
            )
        };
        Ok(record.resolve_online(None, None).zip(latest).map(mirror).into_iter().collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prompt_content_round_trips_through_json() {
        let fixture: Value = serde_json::from_str(include_str!("testdata/prompt.json")).unwrap();
        assert_eq!(json!(PromptContent::deserialize(&fixture).unwrap()), fixture);
    }
}
