//! Read endpoints of skills and agent specs: lists, JSON cards and zip downloads.

use super::content::{self, VersionSummary};
use super::{Bundle, BundleType};
use crate::cache::Entry;
use crate::lifecycle::{self, Repository};
use crate::naming::md5_hex;
use crate::record::{Record, Version};
use crate::response::ENVELOPE;
use crate::{Context, Error, Response, Result, search, work};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::{Value, json};
use zip::CompressionMethod;

/// Characters that are percent-encoded in a URL's path segment and in a file name.
pub const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_');

/// Selects the version for an admin request, regardless of status: the named one, else the one
/// labelled latest, else the newest.
pub fn select_version<'a>(record: &'a Record, version: Option<&str>) -> Result<&'a Version> {
    let selected = match version {
        Some(version) => record.version(version),
        None => record.latest().or(record.versions.last()),
    };
    let version = version.unwrap_or("latest");
    selected.ok_or_else(|| Error::not_found(format!("{} has no version {version}", record.name)))
}

/// Selects the online version for a client request: by `version`, else by `label`, else the latest.
pub fn resolve_version<'a>(cx: &Context, record: &'a Record) -> Result<&'a Version> {
    let (version, label) = (cx.param("version"), cx.param("label"));
    record.resolve_online(version, label).ok_or_else(|| {
        let selector = version.or(label).unwrap_or("latest");
        Error::not_found(format!("{} has no online version for {selector:?}", record.name))
    })
}

/// The MD5 that clients use to detect changes. It also changes when a label moves to another
/// version with equal content.
pub fn version_md5(version: &Version) -> String {
    let digest = version.extra.get("digest").and_then(Value::as_str).unwrap_or_default();
    md5_hex(format!("{}\n{digest}", version.version).as_bytes())
}

/// A `Content-Disposition` value (RFC 6266) that is safe for any file name.
pub fn attachment_header(file_name: &str) -> String {
    let is_safe = |character: char| character.is_ascii_alphanumeric() || "._-".contains(character);
    let ascii = file_name.replace(|character: char| !is_safe(character), "_");
    let encoded = utf8_percent_encode(file_name, RESERVED);
    format!("attachment; filename=\"{ascii}\"; filename*=UTF-8''{encoded}")
}

/// Responds with 304 if the client already has `version`, otherwise with `body`. `md5_header` and
/// `version_header` name the response headers that identify the version.
pub async fn respond_if_changed(
    cx: &Context,
    version: &Version,
    [md5_header, version_header]: [&'static str; 2],
    body: impl Future<Output = Result<Response>>,
) -> Result<Response> {
    let md5 = version_md5(version);
    let etag = format!("\"{md5}\"");
    let mut tags = cx.header("if-none-match").unwrap_or_default().split(',');
    let is_unchanged = cx.param("md5") == Some(md5.as_str())
        || tags.any(|tag| tag.trim().trim_start_matches("W/") == etag);
    let response = if is_unchanged {
        Response::not_modified()
    } else {
        body.await?.header(version_header, &version.version)
    };
    Ok(response.header("etag", &etag).header(md5_header, &md5))
}

/// Serves a version as a zip archive with one directory, named after the resource.
pub async fn as_zip<T: BundleType>(
    cx: &Context,
    record: &Record,
    version: &Version,
) -> Result<Response> {
    let prefix = format!("{}/", record.name);
    let pack = move |bundle: Bundle| {
        content::pack(&prefix, &bundle.decode()?, CompressionMethod::Deflated)
            .map(Entry::from_bytes)
    };
    let archive = Repository::<T>::new(cx).derive_cached((record, version), "zip", pack).await?;
    let response = Response::bytes("application/zip", archive.encoded.clone());
    Ok(response.header("content-disposition", &attachment_header(&format!("{}.zip", record.name))))
}

pub async fn card_response<T: BundleType>(
    cx: &Context,
    record: &Record,
    version: &Version,
    has_contents: bool,
) -> Result<Response> {
    let (namespace, tags) = (record.namespace.clone(), json!(record.biz_tags).to_string());
    let purpose = format!("card {has_contents} {tags}");
    let encode = move |mut bundle: Bundle| {
        let resources = bundle.files.iter_mut().filter(|(path, _)| *path != T::MAIN_FILE);
        resources.filter(|_| !has_contents).for_each(|(_, file)| file.content.clear());
        work::encode_json_between(ENVELOPE, &bundle.to_card::<T>(&namespace, &tags)?, b"}")
            .map(Entry::from_bytes)
    };
    let entry = Repository::<T>::new(cx).derive_cached((record, version), &purpose, encode).await?;
    Ok(Response::bytes("application/json", entry.encoded.clone()))
}

pub async fn get_version<T: BundleType>(cx: &Context) -> Result<Response> {
    let record = Repository::<T>::new(cx).get(cx.required(T::NAME_FIELD)?).await?;
    card_response::<T>(cx, &record, select_version(&record, cx.param("version"))?, true).await
}

pub async fn download<T: BundleType>(cx: &Context) -> Result<Response> {
    let record = Repository::<T>::new(cx).get(cx.required(T::NAME_FIELD)?).await?;
    as_zip::<T>(cx, &record, select_version(&record, cx.param("version"))?).await
}

/// Returns the metadata of a resource and its versions, newest first.
pub async fn describe_resource<T: BundleType>(cx: &Context) -> Result<Response> {
    let record = Repository::<T>::new(cx).get(cx.required(T::NAME_FIELD)?).await?;
    let describe = |version: &Version| -> Result<Value> {
        Ok(json!({
            "version": version.version,
            "status": version.status,
            "author": version.author,
            "commitMsg": version.commit_message,
            "description": VersionSummary::from_version(version)?.description,
            "createTime": version.create_time,
            "updateTime": version.update_time,
            "downloadCount": 0,
        }))
    };
    let versions = record.versions.iter().rev().map(describe).collect::<Result<Vec<_>>>()?;
    let mut meta = lifecycle::summary_fields(cx, &record);
    meta.insert("versions".into(), versions.into());
    Ok(Response::data(meta))
}

pub async fn list<T: BundleType>(cx: &Context) -> Result<Response> {
    let (page, records) = (cx.page_params(100)?, search::filter_records::<T>(cx).await?);
    let total = records.len();
    let items = page.encode(records, |each| lifecycle::summary_fields(cx, each))?;
    Ok(Response::page(total, page, items))
}
