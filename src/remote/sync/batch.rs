//! Client for the server's API for atomic config batches and sync baselines.

use super::order::ApplyLogEntry;
use super::workspace::Item;
use crate::client::Session;
use crate::config::api::{self, Key, Metadata};
use crate::error::Error;
use crate::request::Encoded;
use nacre_messages::requests::{ApplyBatch, GetBaselines};
use nacre_shards::limits::{BATCH_BYTES_MAX, BATCH_ITEMS_MAX};
use serde::Deserialize;
use serde_json::Value;
use std::collections::BTreeMap;

/// A server with an external database applies config batches, but keeps no baselines or changes.
pub const NO_BASELINES: &str = "the server stores configs in an external database";

/// Upper bound on the bytes that the server adds to an item: namespace, author and limits.
const ITEM_OVERHEAD_BYTES: usize = 1_024;

/// A config's MD5 when it was last in sync with a source, such as a directory of files.
#[derive(Debug, Deserialize)]
pub struct SyncBaseline {
    #[serde(flatten)]
    pub key: Key,
    pub source: String,
    pub md5: String,
    /// True if this baseline's sync source was the last one to write the config.
    pub owner: bool,
}

#[derive(Debug, Deserialize)]
pub struct Baselines {
    /// Why the server keeps no baselines.
    pub unsupported: Option<String>,
    pub items: Vec<SyncBaseline>,
    pub applies: Vec<ApplyLogEntry>,
}

/// Fetches all baselines, and the entries of `source`'s apply log that overlap `group`.
pub fn fetch_baselines(
    session: &Session,
    group: Option<&str>,
    source: &str,
) -> Result<Baselines, Error> {
    let request = GetBaselines {
        namespace_id: session.namespace.clone(),
        group_name: group.map(str::to_owned),
        source: Some(source.to_owned()),
    };
    let all = session.client.send_encoded::<Baselines>(&Encoded::new(&request));
    let all = all.map_err(|error| error.context("failed to read the baselines"))?;

    match all.unsupported.as_deref() {
        None | Some("database") => Ok(all),
        Some(reason) => {
            Err(Error::Request(format!("the server keeps no baselines ({reason}); upgrade it")))
        }
    }
}

pub fn encode(item: &Item, action: &str, publish: Option<(&Metadata, Option<&str>)>) -> String {
    let content = item.content.as_deref().unwrap_or_default();
    let new = publish.map(|(metadata, _)| (content, metadata));
    let mut json = api::batch_item(action, &item.key, new, item.versions.server.as_deref());
    if let Some((_, comment)) = publish {
        json["comment"] = comment.into();
    }
    json.to_string()
}

pub fn batches(mut items: &[String]) -> Vec<&[String]> {
    let mut batches = Vec::new();
    while !items.is_empty() {
        let mut bytes = 0;
        let fitting = items.iter().take(BATCH_ITEMS_MAX).take_while(|item| {
            bytes += item.len() + ITEM_OVERHEAD_BYTES;
            bytes <= BATCH_BYTES_MAX
        });
        let (batch, rest) = items.split_at(fitting.count().max(1));
        batches.push(batch);
        items = rest;
    }
    batches
}

#[derive(Clone, Copy)]
pub enum BatchPurpose<'a> {
    Check,
    /// Applies the batch, and optionally appends an entry to the source's apply log.
    Write(Option<&'a Value>),
}

pub fn send(
    session: &Session,
    source: &str,
    items: &[String],
    purpose: BatchPurpose<'_>,
) -> Result<(), Error> {
    let (dry_run, entry) = match purpose {
        BatchPurpose::Check => (true, &Value::Null),
        BatchPurpose::Write(entry) => (false, entry.unwrap_or(&Value::Null)),
    };
    let request = ApplyBatch {
        namespace: session.namespace_param(),
        source: Some(source.to_owned()),
        dry_run,
    };
    let body = format!(r#"{{"apply":{entry},"items":[{}]}}"#, items.join(","));
    let request = Encoded::with_encoded_body(&request, body);
    match session.client.send_encoded(&request)? {
        Value::Bool(true) => Ok(()),
        other => Err(Error::Request(format!("unexpected response to {}: {other}", request.path))),
    }
}

pub fn all_applied(session: &Session, group: Option<&str>, items: &[&mut Item]) -> bool {
    api::list_configs(session, group).is_ok_and(|all| {
        let all: BTreeMap<_, _> = all.into_iter().map(|config| (config.key, config.md5)).collect();
        items.iter().all(|item| all.get(&item.key) == item.versions.file.as_ref())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn batches_stay_within_item_and_byte_limits() {
        let sizes = |items: &[String]| batches(items).iter().map(|it| it.len()).collect::<Vec<_>>();
        assert_eq!(sizes(&vec![String::new(); BATCH_ITEMS_MAX + 1]), [BATCH_ITEMS_MAX, 1]);
        assert_eq!(sizes(&[5, 5, 5, 13, 1].map(|mib| "x".repeat(mib << 20))), [2, 1, 1, 1]);
    }
}
