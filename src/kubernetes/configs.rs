//! Tracks the nacre configs that mirror Kubernetes objects; their group names identify them. A scan
//! visits only the slots of the config table that have changed.

use super::configurations::{md5, parse_mirror_group};
use nacre_proto::config::ConfigPublishRequest;
use nacre_proto::text::Text;
use nacre_shards::config::entry::Variant;
use nacre_shards::config::table::{Slot, Tables};
use nacre_shards::key::{ConfigName, SLOTS};
use nacre_shards::message;
use nacre_shards::message::call::Call;
use nacre_shards::message::config::{BatchAction, BatchItem, ConfigBatchRequest, WriteSource};
use nacre_shards::message::waiter::Purpose;
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

pub type ConfigId = (String, String);

const AUTHOR: &str = "kubernetes";

/// The prefix of the groups that hold copies of values replaced or deleted in Kubernetes.
const BACKUP_PREFIX: &str = "replaced.";

pub struct ConfigTracker {
    tables: Arc<Tables>,
    namespaces: BTreeSet<String>,
    /// The config table's slots as they were at the last scan.
    scanned_slots: Vec<Arc<Slot>>,
    /// The MD5 of each config, keyed by table slot, namespace and config ID.
    digests: BTreeMap<(u32, String, ConfigId), String>,
    /// For each table slot, the namespaces that [`ConfigTracker::get`] read since the last scan. A
    /// read may see a state that no scan sees, such as a config that exists only briefly.
    read_since: RefCell<BTreeMap<u32, BTreeSet<String>>>,
}

#[derive(PartialEq)]
pub struct Config {
    pub variant: Variant,
    pub content: String,
}

impl ConfigTracker {
    pub fn new(tables: Arc<Tables>, namespaces: BTreeSet<String>) -> Self {
        let read_since = RefCell::default();
        Self { tables, namespaces, scanned_slots: Vec::new(), digests: BTreeMap::new(), read_since }
    }

    /// Scans the config table, and returns the namespaces that changed since the last scan.
    pub fn scan(&mut self) -> BTreeSet<String> {
        let (mut changed, mut read_since) = (BTreeSet::new(), self.read_since.take());
        for number in 0..SLOTS {
            let slot = Arc::clone(&self.tables.slot(number));
            match self.scanned_slots.get_mut(number as usize) {
                Some(seen) if Arc::ptr_eq(seen, &slot) => continue,
                Some(seen) => *seen = Arc::clone(&slot),
                None => self.scanned_slots.push(Arc::clone(&slot)),
            }
            changed.extend(read_since.remove(&number).unwrap_or_default());
            self.scan_slot(number, &slot, &mut changed);
        }
        changed
    }

    fn scan_slot(&mut self, number: u32, slot: &Slot, changed: &mut BTreeSet<String>) {
        let mut digests = BTreeMap::new();
        for entry in slot.entries() {
            let ConfigName { data_id, group, namespace } = entry.key.name();
            let is_tracked =
                self.namespaces.contains(namespace) && parse_mirror_group(group).is_some();
            if let Some(formal) = entry.formal.as_ref().filter(|_| is_tracked) {
                let id = (group.to_owned(), data_id.to_owned());
                digests.insert((number, namespace.to_owned(), id), md5(&formal.content()));
            }
        }
        let first = (number, String::new(), ConfigId::default());
        let previous = self.digests.range(first..).take_while(|((other, ..), _)| *other == number);
        let previous: BTreeMap<_, _> =
            previous.map(|(key, md5)| (key.clone(), md5.clone())).collect();
        let is_new = |key: &&(u32, String, ConfigId)| previous.get(*key) != digests.get(*key);
        changed
            .extend(previous.keys().chain(digests.keys()).filter(is_new).map(|key| key.1.clone()));
        previous.keys().for_each(|key| _ = self.digests.remove(key));
        self.digests.append(&mut digests);
    }

    pub fn config_ids(&self, namespace: &str) -> impl Iterator<Item = ConfigId> {
        let matching = self.digests.keys().filter(move |(_, other, _)| other == namespace);
        matching.map(|(.., id)| id.clone())
    }

    pub fn get(&self, namespace: &str, (group, data_id): &ConfigId) -> Option<Config> {
        let name = ConfigName { data_id, group, namespace };
        self.read_since.borrow_mut().entry(name.slot()).or_default().insert(namespace.to_owned());
        let entry = self.tables.get(name)?;
        let variant = entry.formal.clone()?;
        Some(Config { content: variant.content().into_owned(), variant })
    }
}

/// Builds a compare-and-swap call that takes effect only if the config still equals `current`. The
/// call publishes `content`, or deletes the config if `content` is `None`.
pub fn conditional_write_call(
    namespace: &str,
    id: &ConfigId,
    content: Option<String>,
    current: Option<&Config>,
) -> Call {
    let action = if content.is_some() { BatchAction::Publish } else { BatchAction::Delete };
    let request = *update_request(namespace, id, content.unwrap_or_default(), current);
    let base_md5 = current.map(stored_md5).unwrap_or_default();
    let batch = Box::new(ConfigBatchRequest {
        namespace: namespace.to_owned(),
        source: String::new(),
        apply: None,
        dry_run: None,
        items: vec![BatchItem { action, base_md5, request, is_verbatim: false }],
    });
    Call::Config(message::config::Call::Batch { batch, source: write_source() })
}

fn stored_md5(config: &Config) -> String {
    config.variant.md5.to_hex()
}

/// Builds a publish request that keeps the config's type, description and other attributes.
fn update_request(
    namespace: &str,
    id: &ConfigId,
    content: String,
    current: Option<&Config>,
) -> Box<ConfigPublishRequest<'static>> {
    let mut request = new_publish_request(namespace, id, content);
    if let Some(current) = current {
        let mut attributes = current.variant.details().attributes().map(Some);
        // The data key belongs to the replaced content.
        attributes.encrypted_data_key = None;
        request.addition = attributes.into_addition_map();
    }
    request
}

/// Builds a call that saves a copy of a value before it is replaced in Kubernetes.
pub fn backup_config_call(namespace: &str, (group, data_id): &ConfigId, content: String) -> Call {
    let id = (format!("{BACKUP_PREFIX}{group}"), data_id.clone());
    let request = new_publish_request(namespace, &id, content);
    Call::Config(message::config::Call::Publish { request, source: write_source() })
}

fn new_publish_request(
    namespace: &str,
    (group, data_id): &ConfigId,
    content: String,
) -> Box<ConfigPublishRequest<'static>> {
    let [data_id, group, tenant] =
        [data_id.as_str(), group, namespace].map(|part| Some(owned_text(part)));
    let content = Some(content.into());
    Box::new(ConfigPublishRequest { data_id, group, tenant, content, ..Default::default() })
}

fn owned_text(value: &str) -> Text<'static> {
    value.to_owned().into()
}

fn write_source() -> WriteSource {
    WriteSource { client_ip: AUTHOR.into(), user: AUTHOR.into(), purpose: Purpose::Http }
}

#[cfg(test)]
mod tests {
    use super::*;
    use nacre_shards::config::entry::Entry;
    use nacre_shards::config::table::TablesWriter;
    use nacre_shards::key::ConfigKey;

    #[test]
    fn scan_reports_a_reverted_change_if_the_config_was_read_meanwhile() {
        let (tables, mut writer) = (Arc::new(Tables::default()), TablesWriter::default());
        let mut configs = ConfigTracker::new(tables.clone(), ["prod".to_owned()].into());
        let name = ConfigName { data_id: "a", group: "configmap.app", namespace: "prod" };
        let mut create_and_delete = || {
            let key = ConfigKey::new(name).unwrap();
            writer.insert(Arc::new(Entry { key, formal: None, grays: [].into() }));
            writer.remove(name);
            writer.flush_to(&tables);
        };
        assert!(configs.scan().is_empty());
        configs.get("prod", &(name.group.to_owned(), name.data_id.to_owned()));
        create_and_delete();
        assert_eq!(configs.scan(), ["prod".to_owned()].into());
        create_and_delete();
        assert!(configs.scan().is_empty());
    }
}
