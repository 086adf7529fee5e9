//! Creates and updates drafts, from a JSON card or as a copy of another version.

use super::archive::{self, File, Files};
use super::content::{self, EncodedFile, PreparedBundle, VersionSummary};
use super::{BundleType, read};
use crate::lifecycle::{Repository, parse_tags};
use crate::record::Record;
use crate::{Context, Error, Response, Result, work};
use nacre_shards::auth::Action;
use serde::Deserialize;
use serde_json::Value;
use std::collections::BTreeMap;

/// The JSON form of a bundle. Java clients send absent members as `null`.
#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct BundleCard {
    name: Option<String>,
    description: Option<String>,
    biz_tags: Option<String>,
    /// The main file of an agent spec.
    content: Option<String>,
    skill_md: Option<String>,
    resource: Option<BTreeMap<String, CardResource>>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct CardResource {
    name: Option<String>,
    r#type: Option<String>,
    content: Option<String>,
    metadata: Value,
}

impl CardResource {
    fn into_file(self) -> Result<(String, File)> {
        let (name, directory) = (self.name.unwrap_or_default(), self.r#type.unwrap_or_default());
        if name.trim().is_empty() {
            return Err(Error::invalid("a resource has no name"));
        }
        let prefix = format!("{}/", directory.trim());
        let is_complete = directory.trim().is_empty() || name.starts_with(&prefix);
        let path =
            archive::normalize_path(&if is_complete { name } else { prefix + name.as_str() })?;
        let file = EncodedFile {
            content: self.content.unwrap_or_default(),
            base64: self.metadata["encoding"] == "base64",
            executable: self.metadata["executable"] == true,
        };
        let file = file.decode(&path)?;
        Ok((path, file))
    }
}

/// Parses and validates a card, a bundle's JSON form. `name` is the request's name parameter.
fn parse_card<T: BundleType>(
    json: &str,
    name: Option<String>,
    limit: usize,
) -> Result<PreparedBundle> {
    let card: BundleCard = work::parse_json(json.as_bytes())?
        .map_err(|error| Error::invalid(format!("{} is invalid: {error}", T::CARD_FIELD)))?;
    let present = |text: Option<String>| text.filter(|text| !text.trim().is_empty());
    let (card_name, description) = (present(card.name), present(card.description));
    let mut files = Files::new();
    for resource in card.resource.unwrap_or_default().into_values() {
        let (path, file) = resource.into_file()?;
        archive::insert_file(&mut files, path, file)?;
    }
    let text = T::build_main_file(
        card.skill_md.or(card.content).unwrap_or_default(),
        name.as_deref().or(card_name.as_deref()).unwrap_or_default(),
        description.as_deref().unwrap_or_default(),
    );
    let main = File { bytes: text.into_bytes(), executable: false };
    archive::insert_file(&mut files, T::MAIN_FILE.to_owned(), main)?;
    let mut manifest = content::read_manifest::<T>(&files)?;
    let mut names = [name, card_name, manifest.name.take()].into_iter().flatten();
    let name = names.next().ok_or_else(|| Error::required(T::NAME_FIELD))?;
    if let Some(other) = names.find(|other| *other != name) {
        let (field, main) = (T::CARD_FIELD, T::MAIN_FILE);
        let message = format!("{field} or its {main} has the name {other:?}; expected {name:?}");
        return Err(Error::invalid(message));
    }
    manifest.name = Some(name);
    if manifest.description.is_empty() {
        manifest.description = description.unwrap_or_default();
    }
    if let Some(tags) = present(card.biz_tags) {
        manifest.tags = parse_tags(&tags)?;
    }
    PreparedBundle::new::<T>(manifest, files, limit)
}

async fn bundle_from_card<T: BundleType>(cx: &Context, json: &str) -> Result<PreparedBundle> {
    match cx.param(T::NAME_FIELD) {
        Some(name) => cx.authorize(Action::Write, name).await?,
        None => cx.authorize_any_write()?,
    }
    let (json, name) = (json.to_owned(), cx.param(T::NAME_FIELD).map(str::to_owned));
    let limit = cx.store().content_bytes_max(cx.namespace());
    work::run_job(move || parse_card::<T>(&json, name, limit)).await?
}

/// Copies `basedOnVersion` or the latest version. A new resource starts with an empty card.
async fn bundle_from_base_version<T: BundleType>(cx: &Context) -> Result<PreparedBundle> {
    let (resources, name) = (Repository::<T>::new(cx), cx.required(T::NAME_FIELD)?);
    let base = cx.param("basedOnVersion");
    let record = match resources.find(name).await? {
        Some(record) => record,
        None if base.is_some() => return Err(T::not_found(name)),
        None => return bundle_from_card::<T>(cx, "{}").await,
    };
    let version = read::select_version(&record, base)?;
    let (bundle, summary) =
        (resources.read_content(&record, version).await?, VersionSummary::from_version(version)?);
    Ok(PreparedBundle { bundle, summary, versions: Vec::new(), tags: Vec::new() })
}

/// Saves a bundle as the draft that `choose` adds or selects, and returns its version.
pub async fn save_draft<T: BundleType>(
    cx: &Context,
    PreparedBundle { bundle, summary, tags, .. }: PreparedBundle,
    choose: impl Fn(&mut Record) -> Result<String>,
) -> Result<String> {
    let name = bundle.name.clone();
    let change = |record: &mut Record| {
        let target = choose(record)?;
        if !summary.description.is_empty() {
            record.description.clone_from(&summary.description);
        }
        if !tags.is_empty() {
            record.biz_tags.clone_from(&tags);
        }
        if let Some(version) = record.version_mut(&target) {
            summary.store_in(version);
            if let Some(message) = cx.param("commitMsg") {
                message.clone_into(&mut version.commit_message);
            }
        }
        Ok(target)
    };
    Ok(Repository::<T>::new(cx).save(&name, bundle, change).await?.1)
}

pub async fn create_draft<T: BundleType>(cx: &Context) -> Result<Response> {
    let package = match (cx.param(T::CARD_FIELD), cx.param("basedOnVersion")) {
        (Some(_), Some(_)) => {
            let message = format!("expected either {} or basedOnVersion", T::CARD_FIELD);
            return Err(Error::invalid(message));
        }
        (Some(json), None) => bundle_from_card::<T>(cx, json).await?,
        (None, _) => bundle_from_base_version::<T>(cx).await?,
    };
    let choose = |record: &mut Record| {
        let target = cx.param("targetVersion").map_or_else(|| record.next_patch(), str::to_owned);
        record.add_draft(&target)?;
        Ok(target)
    };
    Ok(Response::data(save_draft::<T>(cx, package, choose).await?))
}

pub async fn update_draft<T: BundleType>(cx: &Context) -> Result<Response> {
    let package = bundle_from_card::<T>(cx, cx.required(T::CARD_FIELD)?).await?;
    let choose = |record: &mut Record| {
        if record.is_empty() {
            return Err(T::not_found(&record.name));
        }
        record.require_draft_version(cx.param("version"))
    };
    save_draft::<T>(cx, package, choose).await?;
    Ok(Response::ok())
}
