//! Skill discovery on the registry port, as community tools expect it. Callers are anonymous, so
//! only the latest version of public, enabled skills is served.

use super::Skill;
use crate::Verb::Get;
use crate::bundle::content::{VersionSummary, pack_registry_archive};
use crate::bundle::read::{RESERVED, attachment_header};
use crate::bundle::{Bundle, BundleType};
use crate::cache::Entry;
use crate::lifecycle::{Repository, ResourceType};
use crate::record::{Record, Scope, Version};
use crate::{Context, Error, Response, Result, Route, document, search, work};
use percent_encoding::utf8_percent_encode;
use serde_json::{Value, json};
use std::collections::BTreeMap;

const SCHEMA: &str = "https://schemas.agentskills.io/discovery/0.2.0/schema.json";
/// The Agent Skills specification's description limit. Clients skip skills that exceed it.
const DESCRIPTION_CHARS_MAX: usize = 1_024;
const RESULTS_DEFAULT: i64 = 10;

pub fn routes() -> Vec<Route> {
    if !crate::settings().skill_registry {
        return Vec::new();
    }
    vec![
        Route::registry_api(Get, "/registry/{ns}/.well-known/agent-skills/index.json", get_index),
        Route::registry_api(Get, "/registry/{ns}/.well-known/agent-skills/{*path}", get_file),
        Route::registry_api(Get, "/registry/{ns}/.well-known/skills/index.json", get_legacy_index),
        Route::registry_api(Get, "/registry/{ns}/.well-known/skills/{*path}", get_file),
        Route::registry_api(Get, "/registry/{ns}/api/search", search),
    ]
}

/// The version to serve. `None` if the skill has a legacy name that clients reject as invalid.
fn served_version(record: &Record) -> Option<&Version> {
    let is_valid = Skill::check_name(&record.name).is_ok();
    record.resolve_online(None, None).filter(|_| record.scope == Scope::Public && is_valid)
}

async fn index_entries(
    cx: &Context,
    entry: fn(&str, &Version, VersionSummary) -> Value,
) -> Result<Vec<Value>> {
    let cx = cx.in_namespace(cx.required("ns")?);
    let mut entries = Vec::new();
    for record in Repository::<Skill>::new(&cx).list().await? {
        if let Some(version) = served_version(&record) {
            let mut summary = VersionSummary::from_version(version)?;
            summary.description = document::truncate(&summary.description, DESCRIPTION_CHARS_MAX);
            entries.push(entry(&record.name, version, summary));
        }
    }
    Ok(entries)
}

async fn get_index(cx: &Context) -> Result<Response> {
    let entry = |name: &str, version: &Version, summary: VersionSummary| {
        let (kind, url, digest) = match summary.files.len() {
            1 => ("skill-md", format!("{name}/{}", Skill::MAIN_FILE), summary.main_digest),
            _ => ("archive", format!("{name}.zip"), summary.digest),
        };
        json!({
            "name": name,
            "description": summary.description,
            "version": version.version,
            "type": kind,
            "url": url,
            "digest": format!("sha256:{digest}"),
        })
    };
    Ok(Response::json(json!({"$schema": SCHEMA, "skills": index_entries(cx, entry).await?})))
}

async fn get_legacy_index(cx: &Context) -> Result<Response> {
    let entry = |name: &str, _: &Version, summary: VersionSummary| json!({"name": name, "description": summary.description, "files": summary.files});
    Ok(Response::json(json!({"skills": index_entries(cx, entry).await?})))
}

/// Serves `NAME.zip` and `NAME/PATH`.
async fn get_file(cx: &Context) -> Result<Response> {
    let requested = cx.required("path")?;
    let missing = || Error::not_found(format!("file not found: {requested}"));
    let (name, path) = match requested.split_once('/') {
        Some((name, path)) => (name, Some(path)),
        None => (requested.strip_suffix(".zip").ok_or_else(missing)?, None),
    };
    let cx = cx.in_namespace(cx.required("ns")?);
    let resources = Repository::<Skill>::new(&cx);
    let record = resources.get(name).await?;
    let version = served_version(&record).ok_or_else(|| Skill::not_found(name))?;
    let Some(path) = path else {
        let pack = |bundle: Bundle| pack_registry_archive(&bundle.decode()?).map(Entry::from_bytes);
        let archive = resources.derive_cached((&record, version), "archive", pack).await?;
        let response = Response::bytes("application/zip", archive.encoded.clone());
        return Ok(response.header("content-disposition", &attachment_header(requested)));
    };
    if !VersionSummary::from_version(version)?.files.iter().any(|file| file == path) {
        return Err(missing());
    }
    let (purpose, owned_path, error) = (format!("file {path}"), path.to_owned(), missing());
    let extract = move |mut bundle: Bundle| {
        let file = bundle.files.remove(&owned_path).ok_or(error)?;
        let is_binary = file.base64;
        Ok(Entry::new(file.decode(&owned_path)?.bytes, is_binary.into()))
    };
    let file = resources.derive_cached((&record, version), &purpose, extract).await?;
    // Never serve a content type that a browser would execute.
    let content_type = match file.tree == true {
        true => "application/octet-stream",
        false if path.ends_with(".md") => "text/markdown;charset=UTF-8",
        false => "text/plain;charset=UTF-8",
    };
    Ok(Response::bytes(content_type, file.encoded.clone()))
}

async fn search(cx: &Context) -> Result<Response> {
    let limit = cx.int_param("limit")?.unwrap_or(RESULTS_DEFAULT).max(1);
    let namespace = cx.required("ns")?;
    let scheme = if cx.header("x-forwarded-proto") == Some("https") { "https" } else { "http" };
    let host = cx.header("host").unwrap_or("localhost");
    let source = format!("{scheme}://{host}/registry/{}", utf8_percent_encode(namespace, RESERVED));
    let records = search::search_online::<Skill>(&cx.in_namespace(namespace), "q").await?;
    let records =
        records.iter().filter(|record| served_version(record).is_some()).take(limit as usize);
    let item = |record: &Record| json!({"id": record.name, "name": record.name, "installs": 0, "source": source});
    let skills = records.map(|record| work::to_raw_json(&item(record)));
    Ok(Response::json(BTreeMap::from([("skills", skills.collect::<Result<Vec<_>>>()?)])))
}
