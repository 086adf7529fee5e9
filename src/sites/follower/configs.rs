//! Compares a mirror's stored configs with the origin's listing, and decides which to write when.
//!
//! Every node keeps this plan, so that each can report it and a new leader continues it.

use crate::error::MirrorError;
use crate::limits::{
    BATCH_CONFIGS_MAX, CONFIGS_MAX, DELETIONS_MAX, PENDING_LISTED_MAX, REJECTED_RETRY_MS,
    WIPED_CONFIGS_MIN, WRITE_RETRY_MS,
};
use crate::wire::{self, Version};
use bytes::Bytes;
use nacre_messages::reason;
use nacre_messages::reasons::Reason;
use nacre_messages::sites::{MirrorStatus, PendingConfig};
use nacre_proto::typed::site::{ConfigVersion, ExportedConfig, Name};
use nacre_reconcile::deletions::DeletionWindow;
use nacre_shards::config::details::Details;
use nacre_shards::config::rules::Limits;
use nacre_shards::config::sharing::dubbo;
use nacre_shards::config::sharing::record::Kind;
use nacre_shards::config::sharing::rules::is_ai_registry_name;
use nacre_shards::config::sharing::sites::{MIRROR_SOURCE, Mirror};
use nacre_shards::config::table::Tables;
use nacre_shards::durable::batch::BatchBuilder;
use nacre_shards::durable::command::{Command, Publish, Remove};
use nacre_shards::key::{ConfigKey, ConfigName};
use nacre_shards::time::Now;
use std::collections::BTreeMap;

/// A time on this node's monotonic clock. It is negative for what preceded the process.
type TickMs = i128;

#[derive(Debug, Clone, Copy)]
struct RemoteConfig {
    version: Version,
    bytes: u64,
    published_ms: TickMs,
    fingerprint: u64,
    is_dubbo_metadata: bool,
}

/// The origin's exported configs, under their local names.
#[derive(Debug, Clone, Default)]
pub struct Listing {
    configs: BTreeMap<ConfigKey, RemoteConfig>,
    pub digest: u64,
}

fn config_key(namespace: &str, name: Option<&Name>) -> Result<ConfigKey, MirrorError> {
    let name = name.filter(|it| !is_ai_registry_name(Kind::Config, &it.group, &it.name));
    name.and_then(|it| {
        ConfigKey::new(ConfigName { data_id: &it.name, group: &it.group, namespace }).ok()
    })
    .ok_or_else(|| MirrorError::Protocol("a config has an invalid name".to_owned()))
}

impl Listing {
    pub fn apply(
        &mut self,
        namespace: &str,
        changed: &[ConfigVersion],
        removed: &[Name],
        now_ms: u64,
    ) -> Result<(), MirrorError> {
        for name in removed {
            self.set(config_key(namespace, Some(name))?, None);
        }

        for config in changed {
            let invalid = || MirrorError::Protocol("a config has an invalid MD5".to_owned());
            let md5 = wire::parse_md5(&config.md5).ok_or_else(invalid)?;
            let key = config_key(namespace, config.name.as_ref())?;
            let remote = RemoteConfig {
                version: Version { md5, attributes_crc: config.attributes_crc },
                bytes: config.content_bytes,
                published_ms: TickMs::from(now_ms) - TickMs::from(config.age_ms),
                fingerprint: config.fingerprint,
                is_dubbo_metadata: config.is_dubbo_metadata
                    && dubbo::is_metadata_name(key.name().group, key.name().data_id),
            };
            self.set(key, Some(remote));
        }

        // New names may arrive before the removals that make room for them.
        match self.configs.len() <= 2 * CONFIGS_MAX {
            true => Ok(()),
            false => Err(MirrorError::TooLarge(format!("more than {CONFIGS_MAX} configs"))),
        }
    }

    fn set(&mut self, key: ConfigKey, new: Option<RemoteConfig>) {
        let old = match new {
            Some(new) => self.configs.insert(key, new),
            None => self.configs.remove(&key),
        };
        let [old, new] = [old, new].map(|it| it.map_or(0, |it| it.fingerprint));
        self.digest = self.digest.wrapping_sub(old).wrapping_add(new);
    }
}

/// A difference between the mirror and the origin.
#[derive(Debug, Clone, Default)]
struct Pending {
    /// `None` if the origin no longer has the config.
    target: Option<Version>,
    /// When the origin changed. For a deletion, when this node learned of it.
    changed_ms: TickMs,
    /// No export covers the name any longer, so the copy goes at once.
    is_withdrawn: bool,
    /// This node has seen the config go in a mass deletion.
    is_held: bool,
    is_released: bool,
    /// Like the instances that need it, it waits for no delay or confirmation.
    is_dubbo_metadata: bool,
    retry_ms: u64,
    /// A batch with this config was rejected, so it is written alone.
    is_suspect: bool,
    /// Why it was rejected alone.
    rejection: Option<String>,
}

impl Pending {
    fn is_held_in(&self, mirror: &Mirror) -> bool {
        self.is_held || mirror.holds_deletions && self.target.is_none() && !self.is_withdrawn
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Wait {
    Confirmation,
    Delay { remaining_ms: u64 },
    Write,
}

/// A change that is due.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConfigWrite {
    pub key: ConfigKey,
    target: Option<Version>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum WriteOutcome {
    Done,
    /// The same batch would be rejected again, for example because of a quota.
    Rejected(String),
    /// The batch could not be committed now.
    Failed,
}

#[derive(Debug, Default)]
pub struct ConfigPlan {
    /// The last complete listing.
    listing: Listing,
    listing_bytes: u64,
    /// The number and bytes of the local configs, which are reported until the first listing.
    stored: (usize, u64),
    patterns: Vec<Name>,
    /// The cluster that sent the listing; `None` before the first one.
    cluster_id: Option<String>,
    pending: BTreeMap<ConfigKey, Pending>,
    deletions: DeletionWindow,
    /// The revision of the local configs that `pending` reflects, unless the listing has changed.
    compared: Option<u64>,
}

fn local_version(tables: &Tables, key: &ConfigKey) -> Option<Version> {
    tables.get(key.name())?.formal.as_ref().map(Version::of)
}

fn stored_size(tables: &Tables, namespace: &str) -> (usize, u64) {
    let names = tables.config_names();
    let range = names.namespace_range(namespace);
    let mut scan = names.scan(range.start);

    range
        .map_while(|_| Some(scan.next_name()?.key()))
        .filter_map(|key| Some(tables.get(key.name())?.formal.as_ref()?.escaped.len() as u64))
        .fold((0, 0), |(count, total), bytes| (count + 1, total + bytes))
}

impl ConfigPlan {
    /// Accepts a listing that is known to be complete.
    pub fn set_listing(&mut self, listing: &Listing, patterns: &[Name], cluster_id: String) {
        let is_same = listing.digest == self.listing.digest
            && patterns == self.patterns
            && self.cluster_id.as_ref() == Some(&cluster_id);
        if is_same {
            return;
        }

        self.listing = listing.clone();
        self.listing_bytes =
            listing.configs.values().map(|it| it.bytes).fold(0, u64::saturating_add);
        self.patterns = patterns.to_vec();
        self.cluster_id = Some(cluster_id);
        self.compared = None;
    }

    /// Updates the differences, if either side has changed.
    pub fn compare(&mut self, tables: &Tables, namespace: &str, now_ms: u64) {
        let revision = tables.local().config_revisions().get(namespace);
        if self.compared.replace(revision) == Some(revision) {
            return;
        }
        if self.cluster_id.is_none() {
            self.stored = stored_size(tables, namespace);
            return;
        }

        let mut earlier = std::mem::take(&mut self.pending);
        for (key, remote) in &self.listing.configs {
            let target = Some(remote.version);
            if local_version(tables, key) != target {
                let same = earlier.remove(key).filter(|it| it.target == target);
                let pending = Pending {
                    target,
                    changed_ms: remote.published_ms,
                    is_dubbo_metadata: remote.is_dubbo_metadata,
                    ..same.unwrap_or_default()
                };
                self.pending.insert(key.clone(), pending);
            }
        }

        let names = tables.config_names();
        let range = names.namespace_range(namespace);
        let mut scan = names.scan(range.start);
        let mut deleted = Vec::new();
        for key in range.map_while(|_| Some(scan.next_name()?.key())) {
            if self.listing.configs.contains_key(&key) {
                continue;
            }

            let ConfigName { group, data_id, .. } = key.name();
            let is_withdrawn = !wire::is_covered(&self.patterns, Kind::Config, group, data_id);
            let same = earlier.remove(&key);
            let same = same.filter(|it| it.target.is_none() && it.is_withdrawn == is_withdrawn);
            deleted.extend((same.is_none() && !is_withdrawn).then(|| key.clone()));

            let new = Pending { changed_ms: now_ms.into(), is_withdrawn, ..Pending::default() };
            self.pending.insert(key, same.unwrap_or(new));
        }

        self.hold_mass_deletion(&deleted, now_ms);
    }

    fn hold_mass_deletion(&mut self, deleted: &[ConfigKey], now_ms: u64) {
        let is_wiped = self.listing.configs.is_empty() && deleted.len() >= WIPED_CONFIGS_MIN;
        let is_held = is_wiped
            || self.pending.values().any(|it| it.is_held)
            || !self.deletions.try_record(deleted.len(), DELETIONS_MAX, now_ms);

        for key in deleted {
            self.pending.entry(key.clone()).and_modify(|it| it.is_held = is_held);
        }
    }

    pub fn confirm(&mut self) {
        self.pending.values_mut().for_each(|it| it.is_held = false);
    }

    pub fn release(&mut self, selects: impl Fn(ConfigName<'_>) -> bool) {
        self.pending.iter_mut().for_each(|(key, it)| it.is_released |= selects(key.name()));
    }

    fn has_other_origin(&self, mirror: &Mirror) -> bool {
        self.cluster_id.as_ref().is_some_and(|id| *id != mirror.origin_cluster_id)
    }

    fn wait_of(&self, mirror: &Mirror, pending: &Pending, now_ms: u64) -> Wait {
        let delay_ms = TickMs::from(mirror.delay_seconds) * 1_000;
        let remaining_ms = u64::try_from(pending.changed_ms + delay_ms - TickMs::from(now_ms));

        match remaining_ms {
            _ if pending.is_dubbo_metadata => Wait::Write,
            _ if pending.is_held_in(mirror) || self.has_other_origin(mirror) => Wait::Confirmation,
            _ if pending.is_withdrawn || pending.is_released => Wait::Write,
            Ok(remaining_ms @ 1..) => Wait::Delay { remaining_ms },
            _ => Wait::Write,
        }
    }

    pub fn due_writes(&self, mirror: &Mirror, now_ms: u64) -> Vec<ConfigWrite> {
        let fits = self.listing_bytes <= mirror.quota_bytes;
        let due = self.pending.iter().filter(|(_, it)| {
            self.wait_of(mirror, it, now_ms) == Wait::Write
                && now_ms >= it.retry_ms
                && (fits || it.target.is_none())
        });

        let mut batch: Vec<_> = due.clone().filter(|(_, it)| !it.is_suspect).collect();
        batch.truncate(BATCH_CONFIGS_MAX);
        if batch.is_empty() {
            batch.extend(due.take(1));
        }
        batch
            .iter()
            .map(|(key, it)| ConfigWrite { key: (*key).clone(), target: it.target })
            .collect()
    }

    pub fn build_batch(
        &mut self,
        (tables, mirror): (&Tables, &Mirror),
        writes: &mut Vec<ConfigWrite>,
        configs: &[ExportedConfig],
        limits: Limits,
        now: Now,
    ) -> Option<Bytes> {
        let user = format!("site:{}", mirror.site);
        let mut batch = BatchBuilder::default();

        for (write, config) in std::mem::take(writes).into_iter().zip(configs) {
            // The plan may have changed while the contents were read.
            let pending = self.pending.get(&write.key).filter(|it| it.target == write.target);
            if pending.is_none_or(|it| self.wait_of(mirror, it, now.tick_ms) != Wait::Write) {
                continue;
            }

            // So may the origin. Its stream then brings the new version, which has its own delay.
            let received = wire::import_config(config);
            if received.map(|(md5, details)| Version::new(md5, &details)) != write.target {
                self.finish_batch(&[write], &WriteOutcome::Failed, now.tick_ms);
                continue;
            }

            let (at_ms, name, source_user) = (now.unix_ms, write.key.name(), &*user);
            let command = match received {
                Some((md5, details)) => Command::Publish(Publish {
                    md5,
                    details: Details { source_user, ..details },
                    content: &config.content,
                    ..Publish::new(at_ms, limits, name, "")
                }),
                None => Command::Remove(Remove {
                    at_ms,
                    limits,
                    name,
                    gray: "",
                    source_user,
                    source_ip: "",
                }),
            };
            batch.add_write(local_version(tables, &write.key).map(|it| it.md5), &command.encode());
            writes.push(write);
        }

        (!writes.is_empty()).then(|| batch.finish(&mirror.namespace, MIRROR_SOURCE, None))
    }

    pub fn finish_batch(&mut self, writes: &[ConfigWrite], outcome: &WriteOutcome, now_ms: u64) {
        for write in writes {
            let pending = self.pending.get_mut(&write.key).filter(|it| it.target == write.target);
            let Some(pending) = pending else { continue };

            match outcome {
                WriteOutcome::Done | WriteOutcome::Failed => {
                    pending.retry_ms = now_ms + WRITE_RETRY_MS;
                }
                WriteOutcome::Rejected(_) if writes.len() > 1 => pending.is_suspect = true,
                WriteOutcome::Rejected(reason) => {
                    pending.is_suspect = true;
                    pending.rejection = Some(reason.clone());
                    pending.retry_ms = now_ms + REJECTED_RETRY_MS;
                }
            }
        }
    }

    /// The number of deletions that wait for a confirmation.
    pub fn held_count(&self, mirror: &Mirror) -> usize {
        self.pending.values().filter(|it| it.is_held_in(mirror)).count()
    }

    pub fn pause_reason(&self, mirror: &Mirror) -> Option<Reason> {
        let namespace = &mirror.namespace;
        let remedy = format!(
            "review `nacre site status {namespace}`, then run `nacre site confirm {namespace}`"
        );

        match self.held_count(mirror) {
            _ if self.has_other_origin(mirror) => Some(reason!(
                OriginReplaced,
                "configs are not copied, because the origin was restored or replaced; {remedy}"
            )),
            0 => None,
            count => Some(reason!(
                MassDeletion,
                "the origin has deleted many configs, and {count} of them are kept; {remedy}",
                count
            )),
        }
    }

    /// Why some configs cannot be stored. Only the leader knows of rejected writes.
    pub fn failure(&self, mirror: &Mirror) -> Option<Reason> {
        if self.listing_bytes > mirror.quota_bytes {
            let quota = mirror.quota_bytes;
            return Some(reason!(
                MirrorQuota,
                "the configs exceed the mirror's quota of {quota} bytes",
                quota
            ));
        }

        self.pending.iter().find_map(|(key, pending)| {
            let ConfigName { group, data_id: name, .. } = key.name();
            let error = pending.rejection.as_ref()?;
            Some(reason!(
                ConfigRejected,
                "cannot store {group}/{name}: {error}",
                group,
                name,
                error
            ))
        })
    }

    pub fn describe(&self, mirror: &Mirror, now_ms: u64, status: &mut MirrorStatus) {
        let describe = |(key, pending): (&ConfigKey, &Pending)| {
            let (waits_for, remaining_ms) = match self.wait_of(mirror, pending, now_ms) {
                Wait::Confirmation => ("confirmation", 0),
                Wait::Delay { remaining_ms } => ("delay", remaining_ms),
                Wait::Write => ("write", 0),
            };
            PendingConfig {
                group_name: key.name().group.to_owned(),
                data_id: key.name().data_id.to_owned(),
                action: if pending.target.is_some() { "publish" } else { "delete" }.to_owned(),
                waits_for: waits_for.to_owned(),
                remaining_ms,
            }
        };

        (status.config_count, status.config_bytes) = match self.cluster_id {
            Some(_) => (self.listing.configs.len(), self.listing_bytes),
            None => self.stored,
        };
        status.pending_count = self.pending.len();
        status.pending = self.pending.iter().take(PENDING_LISTED_MAX).map(describe).collect();
        status.origin_cluster_id = self.cluster_id.clone().unwrap_or_default();
        status.listing = format!("{}-{:016x}", status.origin_cluster_id, self.listing.digest);
    }
}
