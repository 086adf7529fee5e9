//! Validates and encrypts configs published by clients other than the Nacos SDKs.

use super::{PluginSettings, encryption, format};
use crate::jobs::{self, Deadline, JobError};
use nacre_proto::config::ConfigPublishRequest;
use nacre_proto::text::Text;
use nacre_runtime::executor::yield_if_slice_ended;
use nacre_runtime::{heap, panic};
use nacre_shards::config::attributes::KEYS;
use nacre_shards::config::entry::{Entry, Variant};
use nacre_shards::config::gray::{BETA, TAG_PREFIX};
use nacre_shards::config::md5::Md5Hasher;
use nacre_shards::config::table::Tables;
use nacre_shards::key::{ConfigName, PUBLIC};
use nacre_shards::message::config::{BatchAction, ConfigBatchRequest};
use nacre_shards::message::result::CallError;
use std::sync::Arc;
use std::time::Duration;

/// Contents up to this size are checked inline, in under a millisecond; larger ones in a job.
const INLINE_CHECK_BYTES_MAX: usize = 16 * 1024;

type Request = ConfigPublishRequest<'static>;

/// Sets `content_md5`, yielding between chunks. The content must not change afterwards.
pub async fn hash_content(request: &mut Request) {
    /// The chunk size between yields. Hashing one chunk takes about 0.1 ms.
    const CHUNK_BYTES: usize = 64 << 10;
    let mut hasher = Md5Hasher::default();
    for step in request.content.as_deref().unwrap_or_default().as_bytes().chunks(CHUNK_BYTES) {
        hasher.update(step);
        yield_if_slice_ended().await;
    }
    request.content_md5 = Some(hasher.finish().0);
}

impl PluginSettings {
    pub async fn prepare(&self, tables: &Tables, request: &mut Request) -> Result<(), CallError> {
        remove_unused_key(request);
        if self.encryption {
            check_replacement(tables, request)?;
        }

        let has_key = !data_key(request).is_empty();
        // Content encrypted by the client cannot be inspected, and is stored unchanged.
        if self.formats && !has_key {
            self.check_format(request).await?;
        }
        if self.encryption && !has_key {
            encrypt_if_required(tables, request).await?;
        }
        hash_content(request).await;
        Ok(())
    }

    /// Runs [`Self::prepare`] on each publish of a batch. As in a single write, a client may give
    /// the plaintext's MD5 as the expected MD5 of an encrypted config.
    pub async fn prepare_batch(
        &self,
        tables: &Tables,
        batch: &mut ConfigBatchRequest,
    ) -> Result<(), CallError> {
        for item in &mut batch.items {
            let entry = current_entry(tables, &item.request).filter(|_| self.encryption);
            if let Some(entry) = entry
                && let Some(stored) = encryption::to_ciphertext_md5(&entry, &item.base_md5)?
            {
                item.base_md5 = stored;
            }
            let is_stored_form =
                item.is_verbatim && encryption::uses_encryption(item.name().data_id);
            if item.action == BatchAction::Publish && !is_stored_form {
                let prepared = self.prepare(tables, &mut item.request).await;
                prepared.map_err(|error| item.add_name_to_error(error))?;
            }
        }
        Ok(())
    }

    async fn check_format(&self, request: &mut Request) -> Result<(), CallError> {
        let content = request.content.as_deref().unwrap_or_default();
        let config_type = request.addition.get(KEYS.config_type).unwrap_or_default();
        let checked = if content.len() <= INLINE_CHECK_BYTES_MAX {
            let check =
                || format::check(config_type, content, Deadline::after(Duration::from_secs(1)));
            panic::isolate("format", check).map_err(JobError::from)?
        } else {
            let (config_type, content) = (config_type.to_owned(), request.content.take());
            let check = move |deadline: Deadline| {
                let text = content.as_deref().unwrap_or_default();
                let checked = format::check(&config_type, text, deadline);
                (checked.is_ok() || !deadline.has_passed()).then_some((checked, content))
            };
            let (checked, content) = jobs::run_with_deadline("format", check).await?;
            request.content = content;
            checked
        };
        checked.map_err(|error| CallError::invalid(error.to_string()))
    }
}

fn data_key(request: &Request) -> &str {
    request.addition.get(KEYS.encrypted_data_key).unwrap_or_default()
}

/// Removes a data key that is blank, or with which the content is not encrypted.
fn remove_unused_key(request: &mut Request) {
    let data_id = request.data_id.as_deref().unwrap_or_default();
    let content = request.content.as_deref().unwrap_or_default();
    let key = data_key(request);

    if encryption::is_unused_key(data_id, key, content) {
        request.addition.0.retain(|(name, _)| name.as_str() != KEYS.encrypted_data_key);
    }
}

/// A new gray release is compared with the config itself.
fn check_replacement(tables: &Tables, request: &Request) -> Result<(), CallError> {
    let data_id = request.data_id.as_deref().unwrap_or_default();
    let entry = encryption::algorithm(data_id).and_then(|_| current_entry(tables, request));
    let Some(entry) = entry else { return Ok(()) };
    let current = content_replaced_by_publish(&entry, request).or(entry.formal.as_ref());
    let Some(current) = current else { return Ok(()) };

    let content = request.content.as_deref().unwrap_or_default();
    encryption::check_replacement(data_id, current, data_key(request), content)
}

/// Encrypts the content if its dataId asks for it, in a job if the new or stored content is large.
async fn encrypt_if_required(tables: &Tables, request: &mut Request) -> Result<(), CallError> {
    /// Memory needed, in multiples of the content size: 1 for the ciphertext, 2 for its hex form.
    const CIPHERTEXT_COPIES: usize = 3;
    if !encryption::uses_encryption(request.data_id.as_deref().unwrap_or_default()) {
        return Ok(());
    }
    let entry = current_entry(tables, request);
    let stored = |entry: &Entry| {
        let variants = entry.formal.iter().chain(entry.grays.iter().map(|gray| &gray.variant));
        variants.map(|variant| variant.escaped.len() / 2).max()
    };
    let bytes = request.content.as_deref().map_or(0, str::len);
    let bytes = bytes.max(entry.as_deref().and_then(stored).unwrap_or(0));
    if bytes <= heap::UNCHECKED_BYTES {
        return encrypt_content(entry.as_deref(), request);
    }
    // Move the content and clone the rest, because a batch's error message needs the config's name.
    let content = request.content.take();
    let mut owned = Request { content, ..request.clone() };
    let job = move || {
        let busy = || CallError::busy("not enough memory to encrypt the content; retry later");
        let _reservation = heap::reserve_copies(bytes, CIPHERTEXT_COPIES).ok_or_else(busy)?;
        encrypt_content(entry.as_deref(), &mut owned).map(|()| owned)
    };
    *request = jobs::run("encryption", job).await??;
    Ok(())
}

fn encrypt_content(entry: Option<&Entry>, request: &mut Request) -> Result<(), CallError> {
    if let (Some(entry), Some(md5)) = (entry, &request.cas_md5)
        && let Some(stored) = encryption::to_ciphertext_md5(entry, md5)?
    {
        request.cas_md5 = Some(stored.into());
    }
    let data_id = request.data_id.as_deref().unwrap_or_default();
    let current = entry.and_then(|entry| content_replaced_by_publish(entry, request));
    let content = request.content.as_deref().unwrap_or_default();
    if let Some(encrypted) = encryption::encrypt(data_id, content, current) {
        request.content = Some(encrypted.content.into());
        request.addition.0.push((Text::from(KEYS.encrypted_data_key), encrypted.key.into()));
    }
    Ok(())
}

fn current_entry(tables: &Tables, request: &Request) -> Option<Arc<Entry>> {
    let tenant = request.tenant.as_deref().map_or("", str::trim);
    let name = ConfigName {
        data_id: request.data_id.as_deref()?,
        group: request.group.as_deref()?,
        namespace: if tenant.is_empty() { PUBLIC } else { tenant },
    };
    if name.is_valid() { tables.get(name) } else { None }
}

fn content_replaced_by_publish<'a>(entry: &'a Entry, request: &Request) -> Option<&'a Variant> {
    let param = |key| request.addition.get(key).filter(|value| !value.trim().is_empty());
    let gray = match (param("betaIps"), param("tag")) {
        (Some(_), _) => entry.gray(BETA),
        (None, Some(tag)) => entry.gray(&format!("{TAG_PREFIX}{tag}")),
        (None, None) => return entry.formal.as_ref(),
    };
    gray.map(|gray| &gray.variant)
}
