//! Configs here that belong to objects of Kubernetes, by their groups. The tables that every core
//! reads are looked through again where they were replaced.

use super::configurations::{md5, object_of};
use nacre_proto::config::{ConfigPublishRequest, ConfigRemoveRequest};
use nacre_proto::text::{Pairs, Text};
use nacre_shards::config::entry::Variant;
use nacre_shards::config::table::{Slot, Tables};
use nacre_shards::key::{ConfigName, SLOTS};
use nacre_shards::message;
use nacre_shards::message::call::Call;
use nacre_shards::message::config::By;
use nacre_shards::message::waiter::Purpose;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The group and the data id of a config.
pub type Place = (String, String);

/// Who has changed a config, in its history.
const AUTHOR: &str = "kubernetes";

/// The prefix of the groups that hold copies of values replaced or deleted in Kubernetes.
const BACKUP_PREFIX: &str = "replaced.";

pub struct Configs {
    tables: Arc<Tables>,
    /// Of these namespaces.
    namespaces: BTreeSet<String>,
    /// The tables at the last look.
    seen: Vec<Arc<Slot>>,
    /// The MD5 of each, by slot, namespace and place.
    found: BTreeMap<(u32, String, Place), String>,
}

/// A config with its content.
#[derive(PartialEq)]
pub struct Config {
    pub variant: Variant,
    pub content: String,
}

impl Configs {
    pub fn new(tables: Arc<Tables>, namespaces: BTreeSet<String>) -> Self {
        Self { tables, namespaces, seen: Vec::new(), found: BTreeMap::new() }
    }

    /// Looks for changes, and returns the namespaces that have some.
    pub fn look(&mut self) -> BTreeSet<String> {
        let mut changed = BTreeSet::new();
        for number in 0..SLOTS {
            let slot = Arc::clone(&self.tables.slot(number));
            match self.seen.get_mut(number as usize) {
                Some(seen) if Arc::ptr_eq(seen, &slot) => continue,
                Some(seen) => *seen = Arc::clone(&slot),
                None => self.seen.push(Arc::clone(&slot)),
            }
            self.read(number, &slot, &mut changed);
        }
        changed
    }

    fn read(&mut self, number: u32, slot: &Slot, changed: &mut BTreeSet<String>) {
        let mut found = BTreeMap::new();
        for entry in slot.entries() {
            let ConfigName { data_id, group, namespace } = entry.key.name();
            let is_meant = self.namespaces.contains(namespace) && object_of(group).is_some();
            if let Some(formal) = entry.formal.as_ref().filter(|_| is_meant) {
                let place = (group.to_owned(), data_id.to_owned());
                found.insert((number, namespace.to_owned(), place), md5(&formal.content()));
            }
        }
        let first = (number, String::new(), Place::default());
        let known = self.found.range(first..).take_while(|((of, ..), _)| *of == number);
        let known: BTreeMap<_, _> = known.map(|(key, md5)| (key.clone(), md5.clone())).collect();
        let is_new = |key: &&(u32, String, Place)| known.get(*key) != found.get(*key);
        changed.extend(known.keys().chain(found.keys()).filter(is_new).map(|key| key.1.clone()));
        known.keys().for_each(|key| _ = self.found.remove(key));
        self.found.append(&mut found);
    }

    /// All of one namespace.
    pub fn places(&self, namespace: &str) -> impl Iterator<Item = Place> {
        let own = self.found.keys().filter(move |(_, of, _)| of == namespace);
        own.map(|(.., place)| place.clone())
    }

    /// One as it is now.
    pub fn get(&self, namespace: &str, (group, data_id): &Place) -> Option<Config> {
        let entry = self.tables.get(ConfigName { data_id, group, namespace })?;
        let variant = entry.formal.clone()?;
        Some(Config { content: variant.content().into_owned(), variant })
    }
}

/// Publishes content on the condition that the config is still `current`, and keeps its type,
/// description and other attributes.
pub fn publish(namespace: &str, place: &Place, content: String, current: Option<&Config>) -> Call {
    let mut request = publish_request(namespace, place, content);
    // Any MD5 matches an absent config, and that of empty content matches no existing one.
    let stored_md5 =
        |config: &Config| String::from_utf8_lossy(&config.variant.md5.hex()).into_owned();
    request.cas_md5 = Some(current.map_or_else(|| md5(""), stored_md5).into());
    if let Some(details) = current.map(|config| config.variant.details()) {
        let attributes = [
            ("type", details.config_type),
            ("appName", details.app_name),
            ("config_tags", details.tags),
            ("desc", details.description),
            ("use", details.usage),
            ("effect", details.effect),
            ("schema", details.schema),
        ];
        let attributes = attributes.map(|(name, value)| (text(name), text(value)));
        request.addition = Pairs(attributes.into_iter().collect());
    }
    Call::Config(message::config::Call::Publish { request, by: author() })
}

/// Saves a value that is about to be replaced in Kubernetes.
pub fn back_up(namespace: &str, (group, data_id): &Place, content: String) -> Call {
    let place = (format!("{BACKUP_PREFIX}{group}"), data_id.clone());
    let request = publish_request(namespace, &place, content);
    Call::Config(message::config::Call::Publish { request, by: author() })
}

pub fn remove(namespace: &str, (group, data_id): &Place) -> Call {
    let [data_id, group, tenant] =
        [data_id.as_str(), group, namespace].map(|part| Some(text(part)));
    let request = Box::new(ConfigRemoveRequest { data_id, group, tenant, tag: None });
    Call::Config(message::config::Call::Remove { request, by: author() })
}

fn publish_request(
    namespace: &str,
    (group, data_id): &Place,
    content: String,
) -> Box<ConfigPublishRequest<'static>> {
    let [data_id, group, tenant] =
        [data_id.as_str(), group, namespace].map(|part| Some(text(part)));
    let content = Some(content.into());
    Box::new(ConfigPublishRequest { data_id, group, tenant, content, ..Default::default() })
}

fn text(value: &str) -> Text<'static> {
    value.to_owned().into()
}

fn author() -> By {
    By { client_ip: AUTHOR.into(), user: AUTHOR.into(), purpose: Purpose::Open }
}
