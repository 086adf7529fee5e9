//! Skill discovery on the registry port, as community tools expect it. Callers are anonymous, so
//! only the latest version of public, enabled skills is served.

use super::Skill;
use crate::Verb::Get;
use crate::bundle::BundleType;
use crate::bundle::content::{Summary, registry_archive};
use crate::bundle::read::{RESERVED, attachment};
use crate::lifecycle::{ResourceType, Resources};
use crate::record::{Record, Scope, Version};
use crate::{Context, Error, Response, Result, Route, search};
use nacre_node::jobs;
use percent_encoding::utf8_percent_encode;
use serde_json::{Value, json};

const SCHEMA: &str = "https://schemas.agentskills.io/discovery/0.2.0/schema.json";
const RESULTS_DEFAULT: i64 = 10;
const RESULTS_MAX: i64 = 100;

pub fn routes() -> Vec<Route> {
    if !crate::settings().skill_registry {
        return Vec::new();
    }
    vec![
        Route::registry(Get, "/registry/{ns}/.well-known/agent-skills/index.json", index),
        Route::registry(Get, "/registry/{ns}/.well-known/agent-skills/{*path}", file),
        Route::registry(Get, "/registry/{ns}/.well-known/skills/index.json", legacy_index),
        Route::registry(Get, "/registry/{ns}/.well-known/skills/{*path}", file),
        Route::registry(Get, "/registry/{ns}/api/search", search),
    ]
}

fn exported(record: &Record) -> Option<&Version> {
    record.resolve(None, None).filter(|_| record.scope == Scope::Public)
}

async fn entries(cx: &Context, entry: fn(&str, &Version, Summary) -> Value) -> Result<Vec<Value>> {
    let cx = cx.in_namespace(cx.required("ns")?);
    let mut entries = Vec::new();
    for record in Resources::<Skill>::new(&cx).list().await? {
        if let Some(version) = exported(&record) {
            entries.push(entry(&record.name, version, Summary::from_version(version)?));
        }
    }
    Ok(entries)
}

async fn index(cx: &Context) -> Result<Response> {
    let entry = |name: &str, version: &Version, summary: Summary| {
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
    Ok(Response::json(json!({"$schema": SCHEMA, "skills": entries(cx, entry).await?})))
}

async fn legacy_index(cx: &Context) -> Result<Response> {
    let entry = |name: &str, _: &Version, summary: Summary| json!({"name": name, "description": summary.description, "files": summary.files});
    Ok(Response::json(json!({"skills": entries(cx, entry).await?})))
}

/// Serves `NAME.zip` and `NAME/PATH`.
async fn file(cx: &Context) -> Result<Response> {
    let requested = cx.required("path")?;
    let missing = || Error::not_found(format!("file not found: {requested}"));
    let (name, path) = match requested.split_once('/') {
        Some((name, path)) => (name, Some(path)),
        None => (requested.strip_suffix(".zip").ok_or_else(missing)?, None),
    };
    let cx = cx.in_namespace(cx.required("ns")?);
    let resources = Resources::<Skill>::new(&cx);
    let record = resources.get(name).await?;
    let version = exported(&record).ok_or_else(|| Skill::not_found(name))?;
    let mut bundle = resources.content(&record, version).await?;
    let Some(path) = path else {
        let archive = jobs::run("export", move || registry_archive(&bundle.decode()?)).await??;
        let response = Response::bytes("application/zip", archive);
        return Ok(response.header("content-disposition", &attachment(requested)));
    };
    let file = bundle.files.remove(path).ok_or_else(missing)?;
    // Never a type that a browser would execute.
    let content_type = match file.base64 {
        true => "application/octet-stream",
        false if path.ends_with(".md") => "text/markdown;charset=UTF-8",
        false => "text/plain;charset=UTF-8",
    };
    Ok(Response::bytes(content_type, file.decode(path)?.bytes))
}

async fn search(cx: &Context) -> Result<Response> {
    let limit = cx.integer("limit")?.unwrap_or(RESULTS_DEFAULT).clamp(1, RESULTS_MAX);
    let namespace = cx.required("ns")?;
    let scheme = if cx.header("x-forwarded-proto") == Some("https") { "https" } else { "http" };
    let host = cx.header("host").unwrap_or("localhost");
    let source = format!("{scheme}://{host}/registry/{}", utf8_percent_encode(namespace, RESERVED));
    let records = search::online::<Skill>(&cx.in_namespace(namespace), "q").await?;
    let records = records.iter().filter(|record| exported(record).is_some()).take(limit as usize);
    let item = |record: &Record| json!({"id": record.name, "name": record.name, "installs": 0, "source": source});
    Ok(Response::json(json!({"skills": records.map(item).collect::<Vec<_>>()})))
}
