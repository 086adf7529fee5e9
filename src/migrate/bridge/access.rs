//! Reads and conditional writes of the items that the bridge reconciles.

use super::journal::Digest;
use crate::configs::{Config, Name};
use crate::copy_services;
use crate::http::HttpError;
use crate::item::Item;
use crate::services::{Instance, InstanceKey, ServiceName};
use crate::side::Server;
use nacre_reconcile::Version;
use nacre_reconcile::instance::RegistrationStamp;
use nacre_shards::config::md5::Md5;
use serde::Serialize;
use serde_json::json;

/// The maximum number of attempts to read a config consistently while it is changing.
const READ_ATTEMPTS: usize = 5;

#[derive(Debug, Serialize)]
#[serde(untagged)]
pub enum Content {
    Config(Config),
    Instance(Instance),
}

/// The state of a config or persistent instance on one server.
#[derive(Debug)]
pub struct ItemState {
    pub version: Version<Digest>,
    /// The stamp of the instance's last registration; `None` for a config.
    pub stamp: Option<RegistrationStamp>,
    pub content: Option<Content>,
}

impl ItemState {
    pub fn config(&self) -> Option<&Config> {
        match &self.content {
            Some(Content::Config(config)) => Some(config),
            _ => None,
        }
    }
}

/// Hashes an instance's weight, `enabled` flag and metadata, which every list API returns.
pub fn instance_digest(instance: &Instance) -> Md5 {
    Md5::digest(&json!([instance.weight, instance.enabled, instance.metadata]).to_string())
}

pub fn read_item(sides: [&Server; 2], at: usize, item: &Item) -> Result<ItemState, HttpError> {
    match item {
        Item::Config(name) => {
            read_config(sides[at], name, sides.iter().all(|it| it.reports_usage()))
        }
        Item::Instance(name, key) => read_instance(sides[at], name, key),
        _ => Err(HttpError::permanent("the bridge does not reconcile this kind of item")),
    }
}

fn read_instance(
    side: &Server,
    name: &ServiceName,
    key: &InstanceKey,
) -> Result<ItemState, HttpError> {
    let mut instance = side.get_persistent_instance(name, key)?;
    let stamp = instance.as_mut().map(|it| side.read_provenance(name, it)).transpose()?.flatten();
    let digest = instance.as_ref().map(|it| Digest {
        content: instance_digest(it),
        attributes: it.is_marked_down.then(|| Md5::digest("unhealthy")),
    });
    let version = Version { digest, revision: None };
    Ok(ItemState { version, stamp, content: instance.map(Content::Instance) })
}

/// Whether both servers have the same settings for a service and one of its clusters.
pub fn has_equal_settings(
    sides: [&Server; 2],
    name: &ServiceName,
    cluster: &str,
) -> Result<bool, HttpError> {
    let both = sides[0].get_service_settings(name)?.zip(sides[1].get_service_settings(name)?);
    Ok(both.is_none_or(|(old, new)| {
        old.has_same_settings(&new) && old.cluster(cluster) == new.cluster(cluster)
    }))
}

/// Reads a config and its revision, which takes separate requests. Retries until the revision is
/// the same before and after the content is read.
fn read_config(side: &Server, name: &Name, with_usage: bool) -> Result<ItemState, HttpError> {
    let mut before = side.latest_revision(name)?;
    for _ in 0..READ_ATTEMPTS {
        let (config, after) = (side.config(name)?, side.latest_revision(name)?);
        if after == before {
            // A config that is absent without a recorded deletion was lost, so it gets revision 0.
            let revision = if config.is_some() || after.is_deletion { after.number } else { 0 };
            let digest = config.as_ref().map(|config| {
                let attributes = Some(config.attributes(with_usage)).filter(|it| !it.is_empty());
                let attributes = attributes.map(|it| Md5::digest(&json!(it).to_string()));
                Digest { content: config.md5(), attributes }
            });
            let version = Version { digest, revision: Some(revision) };
            return Ok(ItemState { version, stamp: None, content: config.map(Content::Config) });
        }
        before = after;
    }
    Err(HttpError::no_response("it changes faster than it can be read"))
}

/// Overwrites the item on `sides[to]` with the other server's version, unless it has changed since
/// `states` were read. `is_forced` also replaces an operator's override. Only config publishes use
/// compare-and-swap; other writes can overwrite a concurrent change, which a config's history still
/// keeps. After an error, the write may still have been applied.
pub fn copy_item(
    sides: [&Server; 2],
    to: usize,
    item: &Item,
    states: &[ItemState; 2],
    is_forced: bool,
) -> Result<(), HttpError> {
    let (origin, target) = (sides[1 - to], sides[to]);
    let (source, replaced) = (&states[1 - to], &states[to]);
    let current = read_item(sides, to, item)?;
    // Compare only exact stamps: inexact ones also change with other services at the same address.
    let exact = |state: &ItemState| state.stamp.filter(|it| it.is_exact);
    if current.version != replaced.version || exact(&current) != exact(replaced) {
        return Err(HttpError::no_response("it changed on the target before the write"));
    }
    match (item, &source.content) {
        (Item::Config(name), Some(Content::Config(config))) => {
            target.publish(name, config, replaced.config().and_then(|it| it.server_md5), None)
        }
        (Item::Config(name), None) => target.remove_config(name),
        (Item::Instance(name, _), Some(Content::Instance(instance))) => {
            // Copy a new service's settings first: its health check affects what clients see.
            if target.get_service_settings(name)?.is_none()
                && let Some(service) = origin.get_service(name)?
                && let Err(error) = copy_services::copy_settings(target, &service, None)
            {
                // A concurrent write in this batch may have created the service.
                let existing = target.get_service_settings(name)?.ok_or(error)?;
                copy_services::copy_settings(target, &service, Some(&existing))?;
            }
            target.replace_persistent_instance(name, instance, is_forced)
        }
        (Item::Instance(name, key), None) => {
            target.deregister(name, key)?;
            target.poll_until_written(name, key, &|it| it.is_none()).map(drop)
        }
        _ => Err(HttpError::permanent("the bridge does not reconcile this kind of item")),
    }
}
