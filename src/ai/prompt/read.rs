use super::{KEY, Prompt, PromptContent};
use crate::bundle::read::{attachment_header, resolve_version, select_version, version_md5};
use crate::cache::Entry;
use crate::lifecycle::{self, Repository};
use crate::record::{Record, Version};
use crate::{Context, Error, PartiallyCachedJson, Response, Result, search, work};
use serde_json::{Value, json};

async fn requested_record(cx: &Context) -> Result<Record> {
    Repository::<Prompt>::new(cx).get(cx.required(KEY)?).await
}

async fn prompt_document(
    cx: &Context,
    record: &Record,
    version: &Version,
    mut members: Value,
) -> Result<PartiallyCachedJson> {
    let encode = |content: PromptContent| {
        work::encode_json_between(b"", &content, b"").map(Entry::from_bytes)
    };
    let content =
        Repository::<Prompt>::new(cx).derive_cached((record, version), "json", encode).await?;
    members["md5"] = version_md5(version).into();
    PartiallyCachedJson::new(&content.encoded, &members)
}

/// Returns the prompt for a client, or a not-modified error if the client's MD5 is current.
pub async fn query(cx: &Context) -> Result<PartiallyCachedJson> {
    let record = requested_record(cx).await?;
    let version = resolve_version(cx, &record)?;
    if cx.param("md5") == Some(version_md5(version).as_str()) {
        return Err(Error::not_modified());
    }
    prompt_document(cx, &record, version, json!({KEY: record.name, "version": version.version}))
        .await
}

pub async fn get_prompt(cx: &Context) -> Result<Response> {
    query(cx).await?.into_response()
}

fn summary_json(cx: &Context, record: &Record) -> Value {
    let mut summary = Value::Object(lifecycle::summary_fields(cx, record));
    summary["schemaVersion"] = 1.into();
    summary[KEY] = json!(record.name);
    summary["bizTagsStr"] = summary["bizTags"].take();
    summary["bizTags"] = json!(record.biz_tags);
    summary["latestVersion"] = json!(record.latest().map(|latest| &latest.version));
    summary["gmtModified"] = record.update_time.into();
    summary
}

fn version_summary(record: &Record, version: &Version) -> Value {
    json!({
        "promptKey": record.name,
        "version": version.version,
        "status": version.status,
        "commitMsg": version.commit_message,
        "srcUser": version.author,
        "gmtModified": version.update_time,
        "downloadCount": 0,
    })
}

fn version_summaries(record: &Record) -> Vec<Value> {
    record.versions.iter().rev().map(|version| version_summary(record, version)).collect()
}

fn page_response(cx: &Context, records: Vec<Record>) -> Result<Response> {
    let (page, total) = (cx.page_params(100)?, records.len());
    let items = page.encode(records, |record| summary_json(cx, record))?;
    Ok(Response::page(total, page, items))
}

pub async fn list_prompts(cx: &Context) -> Result<Response> {
    page_response(cx, search::filter_records::<Prompt>(cx).await?)
}

pub async fn search_prompts(cx: &Context) -> Result<Response> {
    page_response(cx, search::search_online::<Prompt>(cx, "query").await?)
}

pub async fn describe_prompt(cx: &Context) -> Result<Response> {
    let record = requested_record(cx).await?;
    let mut meta = summary_json(cx, &record);
    meta["versions"] = record.versions.iter().rev().map(|each| each.version.as_str()).collect();
    meta["versionDetails"] = version_summaries(&record).into();
    Ok(Response::data(meta))
}

pub async fn list_versions(cx: &Context) -> Result<Response> {
    let (record, page) = (requested_record(cx).await?, cx.page_params(100)?);
    let items = page.slice(version_summaries(&record));
    Ok(Response::page(record.versions.len(), page, items))
}

async fn version_detail(cx: &Context, record: &Record, version: &Version) -> Result<Value> {
    let content = Repository::<Prompt>::new(cx).read_content(record, version).await?;
    let mut detail = version_summary(record, version);
    detail["template"] = content.template.into();
    detail["variables"] = json!(content.variables);
    detail["md5"] = version_md5(version).into();
    Ok(detail)
}

async fn detail_response(cx: &Context, record: &Record, version: &Version) -> Result<Response> {
    prompt_document(cx, record, version, version_summary(record, version)).await?.into_response()
}

pub async fn get_version(cx: &Context) -> Result<Response> {
    let record = requested_record(cx).await?;
    let version = select_version(&record, cx.param("version"))?;
    detail_response(cx, &record, version).await
}

pub async fn get_detail(cx: &Context) -> Result<Response> {
    let record = requested_record(cx).await?;
    let version = resolve_version(cx, &record)?;
    detail_response(cx, &record, version).await
}

/// Serves a version as Markdown. Front matter values are written as JSON, which is valid YAML.
pub async fn download_as_markdown(cx: &Context) -> Result<Response> {
    let record = requested_record(cx).await?;
    let version = select_version(&record, cx.param("version"))?;
    let detail = version_detail(cx, &record, version).await?;
    let keys =
        [KEY, "version", "status", "srcUser", "commitMsg", "md5", "gmtModified", "variables"];
    let front = keys.map(|key| format!("{key}: {}\n", detail[key])).concat();
    let template = detail["template"].as_str().unwrap_or_default();
    let backticks = template.split(|character| character != '`').map(str::len).max();
    let fence = "`".repeat(backticks.unwrap_or(0).max(2) + 1);
    let end = if template.ends_with('\n') { "" } else { "\n" };
    let (name, version) = (&record.name, &version.version);
    let markdown = format!(
        "---\n{front}---\n\n# {name} @ {version}\n\n## Template\n\n{fence}\n{template}{end}{fence}\n"
    );
    let response = Response::bytes("text/markdown;charset=UTF-8", markdown);
    Ok(response.header("content-disposition", &attachment_header(&format!("{name}_{version}.md"))))
}
