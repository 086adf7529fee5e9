//! Validates and encrypts configs published by clients other than the Nacos SDKs.

use super::{Plugins, encryption, format};
use crate::jobs::{self, Deadline, JobError};
use nacre_proto::config::ConfigPublishRequest;
use nacre_proto::text::Text;
use nacre_runtime::panic;
use nacre_shards::config::entry::{Entry, Variant};
use nacre_shards::config::gray::{BETA, TAG_PREFIX};
use nacre_shards::config::table::Tables;
use nacre_shards::key::{ConfigName, PUBLIC};
use nacre_shards::message::config::{BatchAction, BatchRequest};
use nacre_shards::message::result::CallError;
use std::sync::Arc;
use std::time::Duration;

/// Contents up to this size are checked inline, in under a millisecond; larger ones in a job.
const INLINE_CHECK_BYTES_MAX: usize = 16 * 1024;

const KEY: &str = "encryptedDataKey";

type Request = ConfigPublishRequest<'static>;

impl Plugins {
    /// Checks the format of the content, then encrypts it if the dataId selects encryption.
    pub async fn prepare(&self, tables: &Tables, request: &mut Request) -> Result<(), CallError> {
        let has_key = request.addition.get(KEY).is_some_and(|key| !key.trim().is_empty());
        // Content encrypted by the client cannot be inspected, and is stored unchanged.
        if has_key {
            return Ok(());
        }
        if self.formats {
            self.check(request).await?;
        }
        if self.encryption {
            encrypt(tables, request);
        }
        Ok(())
    }

    /// [`Plugins::prepare`] for each publish of a batch. As for a single write, the base of an
    /// encrypted config may be the MD5 of its plain text.
    pub async fn prepare_batch(
        &self,
        tables: &Tables,
        batch: &mut BatchRequest,
    ) -> Result<(), CallError> {
        for item in &mut batch.items {
            let entry = entry(tables, &item.request).filter(|_| self.encryption);
            if let Some(stored) = entry.and_then(|it| encryption::stored_md5(&it, &item.base_md5)) {
                item.base_md5 = stored;
            }
            if item.action == BatchAction::Publish {
                let prepared = self.prepare(tables, &mut item.request).await;
                prepared.map_err(|error| item.annotate(error))?;
                // Small contents are checked inline, so yield to this core's other clients.
                futures_lite::future::yield_now().await;
            }
        }
        Ok(())
    }

    async fn check(&self, request: &Request) -> Result<(), CallError> {
        let content = request.content.as_deref().unwrap_or_default();
        let config_type = request.addition.get("type").unwrap_or_default();
        let checked = if content.len() <= INLINE_CHECK_BYTES_MAX {
            let check =
                || format::check(config_type, content, Deadline::after(Duration::from_secs(1)));
            panic::isolate("format", check).map_err(JobError::from)?
        } else {
            let (config_type, content) = (config_type.to_owned(), content.to_owned());
            let check = move |deadline: Deadline| {
                let checked = format::check(&config_type, &content, deadline);
                (checked.is_ok() || !deadline.has_passed()).then_some(checked)
            };
            jobs::run_until("format", check).await?
        };
        checked.map_err(|error| CallError::invalid(error.to_string()))
    }
}

fn encrypt(tables: &Tables, request: &mut Request) {
    let data_id = request.data_id.as_deref().unwrap_or_default();
    if !encryption::uses_encryption(data_id) {
        return;
    }
    let entry = entry(tables, request);
    let current = entry.as_deref().and_then(|entry| variant(entry, request));
    let content = request.content.as_deref().unwrap_or_default();
    let encrypted = encryption::encrypt(data_id, content, current);
    let to_stored_md5 = |md5: &Text<'_>| encryption::stored_md5(entry.as_deref()?, md5);
    if let Some(stored) = request.cas_md5.as_ref().and_then(to_stored_md5) {
        request.cas_md5 = Some(stored.into());
    }
    if let Some(encrypted) = encrypted {
        request.content = Some(encrypted.content.into());
        request.addition.0.push((Text::from(KEY), encrypted.key.into()));
    }
}

fn entry(tables: &Tables, request: &Request) -> Option<Arc<Entry>> {
    let tenant = request.tenant.as_deref().map_or("", str::trim);
    let name = ConfigName {
        data_id: request.data_id.as_deref()?,
        group: request.group.as_deref()?,
        namespace: if tenant.is_empty() { PUBLIC } else { tenant },
    };
    if name.is_valid() { tables.get(name) } else { None }
}

/// The variant that the request replaces.
fn variant<'a>(entry: &'a Entry, request: &Request) -> Option<&'a Variant> {
    let param = |key| request.addition.get(key).filter(|value| !value.trim().is_empty());
    let gray = match (param("betaIps"), param("tag")) {
        (Some(_), _) => entry.gray(BETA),
        (None, Some(tag)) => entry.gray(&format!("{TAG_PREFIX}{tag}")),
        (None, None) => return entry.formal.as_ref(),
    };
    gray.map(|gray| &gray.variant)
}
