//! Skills: directories with a `SKILL.md`, which clients download as zip archives.

mod front_matter;
mod well_known;

use crate::Verb::{Get, Post};
use crate::bundle::archive::Files;
use crate::bundle::content::VersionSummary;
use crate::bundle::{self, Bundle, BundleType, Manifest, layout, read};
use crate::lifecycle::{Repository, ResourceType};
use crate::record::{Record, Scope, Version};
use crate::store::{ConfigFile, Key};
use crate::{Context, Error, Response, Result, Route, search};
use front_matter::FrontMatterError;
use nacre_proto::charset;
use serde_json::{Map, Value, json};

const GROUP_PREFIX: &str = "skill_";
const NAME_BYTES_MAX: usize = 64;

/// Maximum size of a `_meta.json` file from which the skill's version is read.
const META_BYTES_MAX: usize = 64 * 1024;

#[derive(Debug)]
pub struct Skill;

pub fn routes() -> Vec<Route> {
    let limit = bundle::body_limit::<Skill>();
    let mut routes = vec![
        Route::client_api(Get, "/skills", download_skill)
            .name_param("name")
            .allow_anonymous()
            .with_params("name! version label md5"),
        Route::client_api(Get, "/skills/search", search_skills)
            .authn_only()
            .with_params("query tagsAll pageNo:i pageSize:i"),
        Route::admin(Post, "/skills/upload/precheck", bundle::precheck_batch::<Skill>)
            .authn_only()
            .body_limit(limit)
            .with_params("%file!"),
        Route::admin(Post, "/skills/upload/batch", bundle::upload_batch::<Skill>)
            .authn_only()
            .body_limit(limit)
            .with_params("%file! overwrite:b commitMsg"),
    ];
    routes.extend(bundle::routes::<Skill>());
    routes.extend(well_known::routes());
    routes
}

async fn download_skill(cx: &Context) -> Result<Response> {
    let record = Repository::<Skill>::new(cx).get(cx.required("name")?).await?;
    let version = read::resolve_version(cx, &record)?;
    let headers = ["x-nacos-skill-md5", "x-nacos-skill-resolved-version"];
    read::respond_if_changed(cx, version, headers, read::as_zip::<Skill>(cx, &record, version))
        .await
}

async fn search_skills(cx: &Context) -> Result<Response> {
    search::search_page::<Skill>(cx, "query").await
}

fn index_key(record: &Record) -> Key {
    layout::index_key(Skill::KIND, &record.name)
}

impl ResourceType for Skill {
    type Content = Bundle;
    const KIND: &'static str = "skill";
    const PATH: &'static str = "/skills";
    const NAME_FIELD: &'static str = "skillName";
    const DEFAULT_SCOPE: Scope = Scope::Private;
    const IS_LARGE: bool = true;

    /// Builds one config per non-empty file.
    fn version_files(
        record: &Record,
        version: &Version,
        bundle: &Bundle,
    ) -> Result<Vec<ConfigFile>> {
        let group = layout::version_group(GROUP_PREFIX, &record.name, &version.version);
        let files = bundle.files.iter().filter(|(_, file)| !file.content.is_empty());
        let key = |path: &str| Key::new(group.clone(), layout::file_data_id(path));
        Ok(files.map(|(path, file)| ConfigFile::text(key(path), file.content.clone())).collect())
    }

    fn index_keys(record: &Record) -> Vec<Key> {
        vec![index_key(record)]
    }

    fn index_files(record: &Record, _: Option<&Bundle>) -> Result<Vec<ConfigFile>> {
        let mut versions = Map::new();
        for version in record.online_versions() {
            versions.insert(
                version.version.clone(),
                VersionSummary::from_version(version)?.files.into(),
            );
        }
        if versions.is_empty() || !record.enabled {
            return Ok(Vec::new());
        }
        let index = json!({"labels": record.labels, "versions": versions});
        Ok(vec![ConfigFile::json(index_key(record), index.to_string())])
    }
}

/// Reads the version from `_meta.json`, which some skill marketplaces add.
fn version_from_meta_json(files: &Files) -> Option<String> {
    let file = files.get("_meta.json").filter(|file| file.bytes.len() <= META_BYTES_MAX)?;
    let meta: Value = serde_json::from_str(&charset::decode(&file.bytes).ok()?).ok()?;
    match meta.get("version")? {
        Value::String(text) => Some(text.clone()),
        Value::Number(number) => Some(number.to_string()),
        _ => None,
    }
}

impl BundleType for Skill {
    const MAIN_FILE: &'static str = "SKILL.md";
    const NAME_SOURCE: &'static str = "name in its front matter";
    const CARD_FIELD: &'static str = "skillCard";
    const MAIN_MEMBER: &'static str = "skillMd";

    fn upload_bytes_max() -> usize {
        crate::settings().skill_upload_bytes
    }

    fn check_name(name: &str) -> Result<()> {
        let is_allowed = |byte: u8| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-');
        let is_valid = (1..=NAME_BYTES_MAX).contains(&name.len())
            && name.bytes().all(is_allowed)
            && !name.split('-').any(str::is_empty);
        if is_valid {
            return Ok(());
        }
        Err(Error::invalid(format!(
            "invalid skill name {name:?}: expected up to {NAME_BYTES_MAX} lowercase letters, \
             digits and single inner hyphens"
        )))
    }

    fn parse_manifest(text: &str, files: &Files) -> Result<Manifest> {
        let front = front_matter::parse(text)
            .map_err(|error| Error::invalid(format!("SKILL.md: {error}")))?;
        let present = |text: Option<String>| {
            text.map(|text| text.trim().to_owned()).filter(|text| !text.is_empty())
        };
        let description = present(front.description)
            .ok_or_else(|| Error::invalid("SKILL.md has no description in its front matter"))?;
        let versions =
            [front.version, front.metadata.and_then(|m| m.version), version_from_meta_json(files)];
        let versions = versions.into_iter().filter_map(present).collect();
        Ok(Manifest { name: present(front.name), description, versions, tags: Vec::new() })
    }

    fn build_main_file(text: String, name: &str, description: &str) -> String {
        match front_matter::parse(text.trim_start_matches('\u{feff}')) {
            Err(FrontMatterError::Missing) => {
                let (name, description) = (json!(name), json!(description));
                format!("---\nname: {name}\ndescription: {description}\n---\n\n{text}")
            }
            _ => text,
        }
    }

    fn stored_config_size(path: &str, bundle: &Bundle) -> usize {
        bundle.files.get(path).map_or(0, |file| file.content.len())
    }
}
