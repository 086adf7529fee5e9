//! A per-core cache of decoded config contents. The config tables store them escaped for JSON, and
//! possibly encrypted.

use super::body_cache::BodyCache;
use bytes::Bytes;
use nacre_node::hooks::encryption;
use nacre_runtime::heap;
use nacre_shards::config::entry::Entry;
use nacre_shards::key::{ConfigKey, ConfigName};
use nacre_shards::message::result::CallError;
use nacre_shards::validate::read::ReadResult;
use std::sync::{Arc, Weak};

/// Config contents below this size are not cached, but decoded for each reader.
const SHARED_BYTES_MIN: usize = 4 << 10;

/// Decoded contents, keyed by config and gray release index. The [`Entry`] identifies the cached
/// version, because each config change creates a new entry.
type Contents = BodyCache<(ConfigKey, Option<usize>), Weak<Entry>>;

thread_local! {
    /// This core's cache of decoded config contents, used by both the typed API and the HTTP API.
    static CONTENTS: Contents = Contents::default();
}

/// Returns the decrypted content of the config or gray release that was found, or empty bytes if
/// none was. Fails if there is not enough memory to decode it.
pub fn plain_content(lookup: &ReadResult) -> Result<Bytes, CallError> {
    let (entry, gray, variant) = match (lookup, lookup.variant()) {
        (ReadResult::Formal(entry), Some(variant)) => (entry, None, variant),
        (ReadResult::Gray(entry, index), Some(variant)) => (entry, Some(*index), variant),
        _ => return Ok(Bytes::new()),
    };
    let ConfigName { data_id, group, namespace } = entry.key.name();
    let decode = || encryption::plaintext(data_id, variant).into_owned().into_bytes();
    if variant.escaped.len() < SHARED_BYTES_MIN {
        return Ok(decode().into());
    }
    if !encryption::uses_encryption(data_id) && !variant.escaped.contains(&b'\\') {
        return Ok(variant.escaped.clone());
    }
    CONTENTS.with(|contents| {
        let key = (entry.key.clone(), gray);
        if let Some(content) = contents.get(&key, |cached| cached.as_ptr() == Arc::as_ptr(entry)) {
            return Ok(content);
        }
        let _reservation = heap::reserve(variant.escaped.len())
            .ok_or_else(|| CallError::busy(heap::RESPONSE_REJECTED))?;
        let key_bytes = data_id.len() + group.len() + namespace.len();
        Ok(contents.insert(key, key_bytes, Arc::downgrade(entry), decode()))
    })
}
