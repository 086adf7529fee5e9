//! Agent specs: directories with a `manifest.json`, which clients fetch as JSON.

use crate::Verb::Get;
use crate::bundle::archive::Files;
use crate::bundle::{self, Bundle, BundleType, Manifest, layout, read};
use crate::lifecycle::{Repository, ResourceType, parse_tags};
use crate::record::{Record, Scope, Version};
use crate::store::{ConfigFile, Key};
use crate::{Context, Error, Response, Result, Route, search, work};
use serde_json::{Map, Value, json};

const GROUP_PREFIX: &str = "agentspec__";
const NAME_CHARS_MAX: usize = 64;

/// Data ID of the manifest stored as a resource file, which is how the Java client 3.2 reads it.
const MANIFEST_RESOURCE: &str = "manifest_resource.json";

#[derive(Debug)]
pub struct AgentSpec;

pub fn routes() -> Vec<Route> {
    let mut routes = vec![
        Route::client_api(Get, "/agentspecs", get_agentspec)
            .name_param("name")
            .allow_anonymous()
            .with_params("name! version label md5"),
        Route::client_api(Get, "/agentspecs/search", search)
            .authn_only()
            .with_params("keyword tagsAll pageNo:i pageSize:i"),
        Route::admin(Get, "/agentspecs/version/meta", get_version_metadata)
            .name_param("agentSpecName")
            .with_params("agentSpecName! version"),
    ];
    routes.extend(bundle::routes::<AgentSpec>());
    routes
}

async fn get_agentspec(cx: &Context) -> Result<Response> {
    let record = Repository::<AgentSpec>::new(cx).get(cx.required("name")?).await?;
    let version = read::resolve_version(cx, &record)?;
    let headers = ["x-nacos-agentspec-md5", "x-nacos-agentspec-resolved-version"];
    let card = read::card_response::<AgentSpec>(cx, &record, version, true);
    read::respond_if_changed(cx, version, headers, card).await
}

async fn search(cx: &Context) -> Result<Response> {
    search::search_page::<AgentSpec>(cx, "keyword").await
}

async fn get_version_metadata(cx: &Context) -> Result<Response> {
    let record = Repository::<AgentSpec>::new(cx).get(cx.required("agentSpecName")?).await?;
    read::card_response::<AgentSpec>(
        cx,
        &record,
        read::select_version(&record, cx.param("version"))?,
        false,
    )
    .await
}

fn index_key(record: &Record) -> Key {
    layout::index_key(AgentSpec::KIND, &record.name)
}

fn resource_data_id(id: &str) -> String {
    layout::file_data_id(&format!("resource_{id}.json"))
}

fn encode_main_config(bundle: &Bundle) -> Result<String> {
    let reference = |(path, _)| {
        let (directory, name) = layout::split_path(path);
        json!({"name": name, "type": directory})
    };
    let resources = bundle.resources(AgentSpec::MAIN_FILE).into_values();
    let config = json!({
        "name": bundle.name,
        "description": bundle.description,
        "content": bundle.main_text(AgentSpec::MAIN_FILE)?,
        "resources": resources.map(reference).collect::<Vec<_>>(),
    });
    Ok(config.to_string())
}

impl ResourceType for AgentSpec {
    type Content = Bundle;
    const KIND: &'static str = "agentspec";
    const PATH: &'static str = "/agentspecs";
    const NAME_FIELD: &'static str = "agentSpecName";
    const DEFAULT_SCOPE: Scope = Scope::Private;
    const IS_LARGE: bool = true;

    fn version_files(
        record: &Record,
        version: &Version,
        bundle: &Bundle,
    ) -> Result<Vec<ConfigFile>> {
        let group = layout::version_group(GROUP_PREFIX, &record.name, &version.version);
        let config =
            |data_id: &str, content| ConfigFile::json(Key::new(group.clone(), data_id), content);
        let manifest =
            json!({"name": Self::MAIN_FILE, "content": bundle.main_text(Self::MAIN_FILE)?});
        let mut files = vec![
            config(Self::MAIN_FILE, encode_main_config(bundle)?),
            config(MANIFEST_RESOURCE, manifest.to_string()),
        ];
        for (id, (path, file)) in bundle.resources(Self::MAIN_FILE) {
            files.push(config(&resource_data_id(&id), file.to_resource(path).to_string()));
        }
        Ok(files)
    }

    fn index_keys(record: &Record) -> Vec<Key> {
        vec![index_key(record)]
    }

    /// Builds the index config, which the Java client 3.2 reads and listens to.
    fn index_files(record: &Record, latest: Option<&Bundle>) -> Result<Vec<ConfigFile>> {
        let (Some(version), Some(bundle)) = (record.resolve_online(None, None), latest) else {
            return Ok(Vec::new());
        };
        let mut files = vec![MANIFEST_RESOURCE.to_owned()];
        files.extend(bundle.resources(Self::MAIN_FILE).keys().map(|id| resource_data_id(id)));
        let index = json!({"version": version.version, "files": files});
        Ok(vec![ConfigFile::json(index_key(record), index.to_string())])
    }
}

impl BundleType for AgentSpec {
    const MAIN_FILE: &'static str = "manifest.json";
    const NAME_SOURCE: &'static str = "worker.suggested_name";
    const CARD_FIELD: &'static str = "agentSpecCard";
    const MAIN_MEMBER: &'static str = "content";

    fn upload_bytes_max() -> usize {
        crate::settings().agentspec_upload_bytes
    }

    /// Checks that the name is safe as a directory name, because clients use it as one.
    fn check_name(name: &str) -> Result<()> {
        let is_forbidden = |character: char| character.is_control() || "/\\:".contains(character);
        let is_valid = name.chars().count() <= NAME_CHARS_MAX
            && !name.contains(is_forbidden)
            && !name.trim_matches(['.', ' ']).is_empty();
        if is_valid {
            return Ok(());
        }
        Err(Error::invalid(format!(
            "invalid agent spec name {name:?}: expected a directory name of up to \
             {NAME_CHARS_MAX} characters, without slashes or colons"
        )))
    }

    fn parse_manifest(text: &str, _: &Files) -> Result<Manifest> {
        let members: Map<String, Value> = work::parse_json(text.as_bytes())?.map_err(|error| {
            Error::invalid(format!("manifest.json is not a JSON object: {error}"))
        })?;
        let manifest = Value::Object(members);
        let text = |value: &Value| {
            value.as_str().map(str::trim).filter(|text| !text.is_empty()).map(str::to_owned)
        };
        let tags = match manifest.get("tags").or(manifest.get("bizTags")) {
            Some(Value::String(tags)) => parse_tags(tags)?,
            Some(tags @ Value::Array(_)) => parse_tags(&tags.to_string())?,
            _ => Vec::new(),
        };
        Ok(Manifest {
            name: text(&manifest["worker"]["suggested_name"]),
            description: text(&manifest["description"]).unwrap_or_default(),
            // The manifest's `version` member is the format version, so it is ignored.
            versions: Vec::new(),
            tags,
        })
    }

    fn build_main_file(text: String, name: &str, description: &str) -> String {
        if !text.trim().is_empty() {
            return text;
        }
        format!("{:#}\n", json!({"description": description, "worker": {"suggested_name": name}}))
    }

    fn stored_config_size(path: &str, bundle: &Bundle) -> usize {
        match bundle.files.get(path) {
            Some(file) if path != Self::MAIN_FILE => file.to_resource(path).to_string().len(),
            _ => encode_main_config(bundle).map_or(0, |config| config.len()),
        }
    }
}
