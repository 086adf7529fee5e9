//! Uploads of zip archives: one bundle, a batch, and the precheck of a batch.

use super::content::{self, PreparedBundle};
use super::draft;
use super::split::ArchiveBundles;
use super::{BundleType, archive};
use crate::lifecycle::Repository;
use crate::metrics::count_limit_reached;
use crate::record::Record;
use crate::{Context, Error, Response, Result, version, work};
use bytes::Bytes;
use nacre_shards::message::result::ErrorKind;
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// Maximum bundles per batch. They are saved sequentially within one request.
const BATCH_MAX: usize = 100;

const NO_PERMISSION: &str = "NO_PERMISSION";

fn archive_bytes<T: BundleType>(cx: &Context) -> Result<Bytes> {
    let bytes = cx.uploaded_file("file").ok_or_else(|| Error::required("file"))?.content.clone();
    let limit = T::upload_bytes_max();
    if bytes.len() > limit {
        count_limit_reached("upload_bytes");
        let message = format!("the archive has {} bytes; the limit is {limit}", bytes.len());
        return Err(Error::too_large(message));
    }
    Ok(bytes)
}

/// Accepts `x.y.z`, `x.y.z-pre` and `vN`. Pads `x` and `x.y` with zeros to three components.
fn normalize_version(text: &str) -> Option<String> {
    let text = text.trim();
    let is_number = |part: &str| {
        (1..=9).contains(&part.len()) && part.bytes().all(|byte| byte.is_ascii_digit())
    };
    if text.strip_prefix('v').is_some_and(is_number) {
        return Some(text.to_owned());
    }
    let text = text.strip_prefix('v').unwrap_or(text);
    let (numbers, suffix) = text.split_at(text.find('-').unwrap_or(text.len()));
    let parts: Vec<_> = numbers.split('.').collect();
    let is_valid = parts.len() <= 3
        && parts.iter().all(|part| is_number(part))
        && matches!(suffix.len(), 0 | 2..=32)
        && suffix.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-".contains(&byte));
    is_valid.then(|| format!("{numbers}{}{suffix}", ".0".repeat(3 - parts.len())))
}

/// The first available version in `requested`, else the draft's version, else the next version.
fn target_version(record: &Record, requested: &[String]) -> String {
    let draft = record.draft().map(|draft| &draft.version);
    let is_available = |candidate: &String| {
        Some(candidate) == draft
            || (record.version(candidate).is_none()
                && draft.is_none_or(|draft| version::compare_versions(candidate, draft).is_gt()))
    };
    let available = requested.iter().filter_map(|text| normalize_version(text)).find(is_available);
    available.or_else(|| draft.cloned()).unwrap_or_else(|| record.next_patch())
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Overwrite {
    Never,
    Allowed,
    Required,
}

impl Overwrite {
    fn from_request(cx: &Context) -> Result<Self> {
        match cx.param("uploadAction") {
            None if cx.bool_param("overwrite")? == Some(true) => Ok(Self::Allowed),
            None | Some("CREATE_DRAFT") => Ok(Self::Never),
            Some("OVERWRITE_DRAFT" | "DELETE_DRAFT_AND_CREATE") => Ok(Self::Required),
            Some(other) => Err(Error::invalid(format!(
                "invalid uploadAction {other:?}: expected CREATE_DRAFT, OVERWRITE_DRAFT or \
                 DELETE_DRAFT_AND_CREATE"
            ))),
        }
    }
}

async fn save_upload<T: BundleType>(
    cx: &Context,
    package: PreparedBundle,
    overwrite: Overwrite,
) -> Result<()> {
    let requested = package.versions.clone();
    let choose = |record: &mut Record| {
        let target = target_version(record, &requested);
        let draft = record.draft().map(|draft| draft.version.clone());
        match draft {
            None if overwrite == Overwrite::Required => {
                return Err(Error::conflict(format!("{} has no draft to overwrite", record.name)));
            }
            Some(draft) if overwrite != Overwrite::Never && draft == target => return Ok(target),
            Some(draft) if overwrite != Overwrite::Never => record.remove_version(&draft)?,
            _ => {}
        }
        record.add_draft(&target)?;
        Ok(target)
    };
    draft::save_draft::<T>(cx, package, choose).await.map(drop)
}

pub async fn upload_one<T: BundleType>(cx: &Context) -> Result<Response> {
    cx.authorize_any_write()?;
    let (bytes, overwrite) = (archive_bytes::<T>(cx)?, Overwrite::from_request(cx)?);
    let target = cx.param("targetVersion");
    if let Some(target) = target.filter(|target| normalize_version(target).is_none()) {
        let message = format!("invalid targetVersion {target:?}: expected x.y.z or vN");
        return Err(Error::invalid(message));
    }
    let config_bytes_max = cx.store().content_bytes_max(cx.namespace());
    let unpack = move || -> Result<PreparedBundle> {
        let files = ArchiveBundles::new(archive::unpack(&bytes)?, T::MAIN_FILE)
            .into_single(T::MAIN_FILE)?;
        PreparedBundle::new::<T>(content::read_manifest::<T>(&files)?, files, config_bytes_max)
    };
    let mut package = work::run_job(unpack).await??;
    package.versions.extend(target.map(str::to_owned));
    let name = package.bundle.name.clone();
    save_upload::<T>(cx, package, overwrite).await?;
    Ok(Response::data(name))
}

#[derive(Debug)]
struct EntryError {
    code: &'static str,
    message: String,
}

impl From<Error> for EntryError {
    fn from(error: Error) -> Self {
        let code =
            if error.reason == ErrorKind::Forbidden { NO_PERMISSION } else { "UPLOAD_FAILED" };
        Self { code, message: error.message }
    }
}

type BatchEntries = Vec<(String, std::result::Result<PreparedBundle, EntryError>)>;

async fn unpack_batch<T: BundleType>(cx: &Context) -> Result<BatchEntries> {
    let (bytes, config_bytes_max) =
        (archive_bytes::<T>(cx)?, cx.store().content_bytes_max(cx.namespace()));
    let unpack = move || -> Result<BatchEntries> {
        let split = ArchiveBundles::new(archive::unpack(&bytes)?, T::MAIN_FILE);
        split.require_main_file(T::MAIN_FILE)?;
        let count = split.bundles.len();
        if count > BATCH_MAX {
            count_limit_reached("batch");
            let message = format!("the archive has {count} skills; the limit is {BATCH_MAX}");
            return Err(Error::invalid(message));
        }
        let mut entries = BatchEntries::new();
        for directory in split.other_directories() {
            let message = format!("the directory has no {}", T::MAIN_FILE);
            entries.push((directory, Err(EntryError { code: "NOT_A_SKILL", message })));
        }
        let mut names = BTreeSet::new();
        for (directory, files) in split.bundles {
            let package = content::read_manifest::<T>(&files).and_then(|manifest| {
                if let Some(name) = manifest.name.clone().filter(|name| !names.insert(name.clone()))
                {
                    return Err(Error::invalid(format!("the archive has {name:?} more than once")));
                }
                PreparedBundle::new::<T>(manifest, files, config_bytes_max)
            });
            let invalid =
                |error: Error| EntryError { code: "INVALID_SKILL", message: error.message };
            entries.push((directory, package.map_err(invalid)));
        }
        Ok(entries)
    };
    work::run_job(unpack).await?
}

pub async fn upload_batch<T: BundleType>(cx: &Context) -> Result<Response> {
    cx.authorize_any_write()?;
    let overwrite = Overwrite::from_request(cx)?;
    let (mut succeeded, mut failed, mut results) = (Vec::new(), Vec::new(), Vec::new());
    for (directory, package) in unpack_batch::<T>(cx).await? {
        let (name, outcome) = match package {
            Ok(package) => {
                let name = package.bundle.name.clone();
                (name, save_upload::<T>(cx, package, overwrite).await.map_err(EntryError::from))
            }
            Err(failure) => (directory.trim_end_matches('/').to_owned(), Err(failure)),
        };
        match outcome {
            Ok(()) => {
                results.push(json!({"name": name, "success": true}));
                succeeded.push(name);
            }
            Err(EntryError { code, message }) => {
                if code == NO_PERMISSION {
                    cx.audit_denial(&name).await?;
                }
                failed.push(json!({"name": name, "reason": message}));
                results.push(json!({
                    "name": name, "success": false, "errorCode": code, "errorMessage": message,
                }));
            }
        }
    }
    Ok(Response::data(json!({"succeeded": succeeded, "failed": failed, "results": results})))
}

/// Reports what a batch upload would do, and stores nothing.
pub async fn precheck_batch<T: BundleType>(cx: &Context) -> Result<Response> {
    let mut results = Vec::new();
    for (directory, package) in unpack_batch::<T>(cx).await? {
        let mut result = match package {
            Ok(package) => precheck_package::<T>(cx, &package).await?,
            Err(EntryError { code, message }) => json!({"precheckCode": code, "reason": message}),
        };
        result["namespaceId"] = cx.namespace().into();
        result["entryPath"] = directory.into();
        results.push(result);
    }
    Ok(Response::data(results))
}

async fn precheck_package<T: BundleType>(cx: &Context, package: &PreparedBundle) -> Result<Value> {
    let (name, parsed) = (&package.bundle.name, package.versions.first());
    let record = match Repository::<T>::new(cx).find_for_write(name).await {
        Err(error) if error.reason == ErrorKind::Forbidden => {
            let reason = error.message;
            return Ok(json!({"skillName": name, "precheckCode": NO_PERMISSION, "reason": reason}));
        }
        record => record?,
    };
    let exists = record.is_some();
    let record = record.unwrap_or_else(|| Record::new(name));
    let target = target_version(&record, &package.versions);
    let code = match (record.version_under_review(), record.draft(), parsed) {
        (Some(_), _, _) => "REVIEWING_EXISTS",
        (_, Some(_), _) => "DRAFT_EXISTS",
        (_, _, Some(parsed)) if *parsed != target => "VERSION_ADJUSTED",
        _ => "READY",
    };
    let published = record.versions.iter().filter(|each| each.status.is_published());
    Ok(json!({
        "skillName": name,
        "precheckCode": code,
        "exists": exists,
        "owner": exists.then_some(&record.owner),
        "parsedVersion": parsed,
        "targetVersion": target,
        "maxPublishedVersion":
            published.map(|each| &each.version).max_by(|a, b| version::compare_versions(a, b)),
        "editingVersion": record.draft().map(|each| &each.version),
        "reviewingVersion": record.version_under_review().map(|each| &each.version),
    }))
}
