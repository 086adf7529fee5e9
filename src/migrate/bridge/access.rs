//! Reads and conditional writes of the items that the bridge reconciles.

use super::journal::Digest;
use crate::configs::{Config, Name};
use crate::copy_services;
use crate::http::Fault;
use crate::item::Item;
use crate::services::Instance;
use crate::side::Side;
use nacre_reconcile::Version;
use nacre_shards::config::md5::Md5;
use serde::Serialize;
use serde_json::json;

/// Attempts to read a config between two changes.
const READ_ATTEMPTS: usize = 5;

/// The value of an item.
#[derive(Debug, Serialize)]
#[serde(untagged)]
pub enum Content {
    Config(Config),
    Instance(Instance),
}

/// An item on one server.
#[derive(Debug)]
pub struct Reading {
    pub version: Version<Digest>,
    pub content: Option<Content>,
}

impl Reading {
    pub fn config(&self) -> Option<&Config> {
        match &self.content {
            Some(Content::Config(config)) => Some(config),
            _ => None,
        }
    }
}

pub fn instance_digest(instance: &Instance) -> Digest {
    Digest(Md5::of(&json!([instance.weight, instance.enabled, instance.metadata]).to_string()))
}

/// Reads a config or a persistent instance.
///
/// # Errors
/// A request fails.
pub fn read(side: &Side, item: &Item) -> Result<Reading, Fault> {
    match item {
        Item::Config(name) => read_config(side, name),
        Item::Instance(name, place) => {
            let instance = side.persistent(name, place)?;
            let version =
                Version { digest: instance.as_ref().map(instance_digest), revision: None };
            Ok(Reading { version, content: instance.map(Content::Instance) })
        }
        _ => Err(Fault::rejected("the bridge does not reconcile this kind of item")),
    }
}

/// Content and revision come from two requests; they match if the revision is the same before and
/// after the content was read.
fn read_config(side: &Side, name: &Name) -> Result<Reading, Fault> {
    let mut before = side.revision(name)?;
    for _ in 0..READ_ATTEMPTS {
        let (config, after) = (side.config(name)?, side.revision(name)?);
        if after == before {
            // Absence without a recorded deletion is data loss, which is no newer revision.
            let revision = if config.is_some() || after.is_deletion { after.number } else { 0 };
            let digest = config.as_ref().map(|config| Digest(config.md5()));
            let version = Version { digest, revision: Some(revision) };
            return Ok(Reading { version, content: config.map(Content::Config) });
        }
        before = after;
    }
    Err(Fault::lost("it changes faster than it can be read"))
}

/// Makes the item on `target` equal to `source`, if it is still `replaced` there.
///
/// Only the publish of a config has a server-side condition. A change between the read here and any
/// other write is lost from the server, but not from the history of a config.
///
/// # Errors
/// The item has changed, or a request fails. The write may have been applied.
pub fn write(
    [origin, target]: [&Side; 2],
    item: &Item,
    source: &Reading,
    replaced: &Reading,
) -> Result<(), Fault> {
    if read(target, item)?.version != replaced.version {
        return Err(Fault::lost("it changed on the target before the write"));
    }
    match (item, &source.content) {
        (Item::Config(name), Some(Content::Config(config))) => {
            target.publish(name, config, replaced.config().and_then(|it| it.server_md5), None)
        }
        (Item::Config(name), None) => target.remove_config(name),
        (Item::Instance(name, _), Some(Content::Instance(instance))) => {
            // The health check of a new service is part of what clients read.
            if target.service(name)?.is_none()
                && let Some(service) = origin.service(name)?
            {
                copy_services::copy_settings(target, &service, None)?;
            }
            target.replace_persistent(name, instance)
        }
        (Item::Instance(name, place), None) => target.deregister(name, place, false),
        _ => Err(Fault::rejected("the bridge does not reconcile this kind of item")),
    }
}
