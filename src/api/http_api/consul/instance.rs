//! How a Consul registration is stored: as a persistent instance with reserved metadata, in a Nacos
//! cluster that is configured with the registration's health check.

use crate::http_api::Api;
use nacre_shards::key::{DEFAULT_GROUP, SLOTS, ServiceKey};
use nacre_shards::message::call::{Call, RawAddress, RawName};
use nacre_shards::naming::host::Host;
use nacre_shards::naming::replicated::Entry;
use nacre_shards::validate::call::validated_key;
use sha2::{Digest, Sha256};
use std::sync::Arc;

pub const CLUSTER_PREFIX: &str = "consul-";
pub const RESERVED_PREFIX: &str = "consul.";

pub const ID_KEY: &str = "consul.id";
/// Metadata key for the registration's tags, as a JSON array; absent if there are none.
pub const TAGS_KEY: &str = "consul.tags";
/// Metadata key for the [`owner_id`] of the user who registered the instance.
pub const OWNER_KEY: &str = "consul.owner";
/// Metadata key for the registration time in Unix ms. The time gives a repeated registration a new
/// revision, which restarts the removal timeout and invalidates earlier health check results.
pub const REGISTERED_KEY: &str = "consul.registered";

/// The number of service slots that a scan reads before it yields to other work on the core.
const SLOTS_PER_STEP: u32 = 64;

/// A 48-bit hash that is the same on every node and in every release.
pub fn stable_hash(bytes: &[u8]) -> u64 {
    Sha256::digest(bytes)[..6].iter().fold(0, |sum, byte| sum << 8 | u64::from(*byte))
}

/// Returns an opaque ID for a user. It is a hash, because any reader of the service can see it.
pub fn owner_id(user: &str) -> String {
    format!("{:012x}", stable_hash(user.as_bytes()))
}

pub fn is_consul_instance(host: &Host) -> bool {
    host.cluster().starts_with(CLUSTER_PREFIX) && host.metadata().contains("\"consul.id\":")
}

pub fn has_consul_metadata(host: &Host, key: &str, value: &str) -> bool {
    // The substring test avoids parsing most metadata. Valid IDs and owners need no JSON escaping.
    is_consul_instance(host)
        && host.metadata().contains(value)
        && serde_json::from_str::<serde_json::Value>(&host.metadata())
            .is_ok_and(|metadata| metadata[key] == value)
}

/// Returns all services of the default group that have persistent instances.
pub async fn list_persistent_services(api: &Api) -> Vec<Arc<Entry>> {
    let mut result = Vec::new();
    for index in 0..SLOTS {
        let slot = api.tables.services().slot(index);
        let entries = slot.entries.iter().filter(|entry| entry.key.group() == DEFAULT_GROUP);
        result.extend(entries.filter(|entry| !entry.instances.is_empty()).cloned());
        if index % SLOTS_PER_STEP == 0 {
            futures_lite::future::yield_now().await;
        }
    }
    result
}

/// The service's name in Consul. Consul has no groups, so a non-default one gives `GROUP@@NAME`.
pub fn consul_name(key: &ServiceKey) -> &str {
    if key.group() == DEFAULT_GROUP { key.service() } else { key.grouped() }
}

/// Whether a service's name is valid in a query. Invalid names exist if validation is disabled.
pub fn has_valid_name(key: &ServiceKey) -> bool {
    validated_key(&RawName::from_key(key), true).is_ok_and(|valid| valid == *key)
}

pub fn deregister_call(service: &ServiceKey, host: &Host) -> Call {
    let (ip, cluster) = (host.ip().into(), host.cluster().into());
    let address = RawAddress { ip, port: host.port().into(), cluster };
    Call::Deregister { name: RawName::from_key(service), address, ephemeral: false }
}
