//! Decides what one mirror holds, from the messages of its origin. No I/O.

mod configs;
mod services;

use crate::error::MirrorError;
use crate::limits::{SAVE_INTERVAL_MS, STALE_MS};
use bytes::Bytes;
use configs::{ConfigPlan, Listing};
pub use configs::{ConfigWrite, WriteOutcome};
use nacre_messages::reason;
use nacre_messages::reasons::Reason;
use nacre_messages::sites::MirrorStatus;
use nacre_proto::typed::site::{
    Checkpoint, ExportedConfig, ExportedService, Exports, Name, WatchExportsResponse,
};
use nacre_shards::config::rules::Limits;
use nacre_shards::config::sharing::coverage::OriginExport;
use nacre_shards::config::sharing::record::{Kind, PER_NAMESPACE_MAX};
use nacre_shards::config::sharing::sites::{Mirror, SiteEdit};
use nacre_shards::config::table::Tables;
use nacre_shards::durable::sites::edit_command;
use nacre_shards::naming::sources::SourceCopy;
use nacre_shards::time::Now;
use services::{ServiceCopies, Unsaved};
use std::sync::Arc;

/// What the current stream has delivered.
#[derive(Debug, Default)]
struct Stream {
    server: String,
    exports: Exports,
    /// May be incomplete between checkpoints.
    configs: Listing,
    has_matched: bool,
}

fn origin_exports(exports: &Exports) -> Vec<OriginExport> {
    let convert = |kind: Kind, it: &Name| OriginExport {
        kind,
        group: it.group.clone(),
        pattern: it.name.clone(),
        includes_dubbo: kind == Kind::Service && exports.dubbo_services.contains(it),
    };
    let services = exports.services.iter().map(|it| convert(Kind::Service, it));
    services.chain(exports.configs.iter().map(|it| convert(Kind::Config, it))).collect()
}

/// One mirror on one node.
#[derive(Debug)]
pub struct Follower {
    tables: Arc<Tables>,
    mirror: Arc<Mirror>,
    services: ServiceCopies,
    configs: ConfigPlan,
    stream: Option<Stream>,
    started_ms: u64,
    matched_ms: Option<u64>,
    saved_ms: u64,
    /// At the last match, the origin had no export for this mirror.
    is_unexported: bool,
    /// The most recent error, and its Unix time.
    last_error: (Option<Reason>, u64),
}

impl Follower {
    pub fn new(tables: Arc<Tables>, mirror: Arc<Mirror>, now: Now) -> Self {
        let mut services = ServiceCopies::new(Arc::clone(&tables));
        services.set_disabled(&mirror.disabled_instances);

        Self {
            services,
            configs: ConfigPlan::default(),
            tables,
            mirror,
            stream: None,
            started_ms: now.tick_ms,
            matched_ms: None,
            saved_ms: now.tick_ms,
            is_unexported: false,
            last_error: (None, 0),
        }
    }

    pub fn mirror(&self) -> &Arc<Mirror> {
        &self.mirror
    }

    /// Applies the mirror's current record, and ticks. New cluster names need a new stream.
    pub fn set_mirror(&mut self, new: Arc<Mirror>, now: Now) {
        // The decision is about what the operator saw, so it must not cover changes found later.
        if new.confirmations != self.mirror.confirmations {
            self.configs.confirm();
        }
        if new.releases != self.mirror.releases {
            self.configs.release(|_| true);
        }
        for it in new.config_releases.iter().filter(|it| it.revision >= self.mirror.revision) {
            self.configs.release(|name| name.group == it.group && name.data_id == it.data_id);
        }

        self.services.set_disabled(&new.disabled_instances);
        if new.cluster_names != self.mirror.cluster_names {
            self.services.forget_fingerprints();
        }

        self.mirror = new;
        self.tick(now);
    }

    pub fn begin_stream(&mut self, server: &str) {
        self.services.begin_listing();
        self.stream = Some(Stream { server: server.to_owned(), ..Stream::default() });
    }

    /// Keeps all copies, because the end of a stream says nothing about them.
    pub fn end_stream(&mut self) {
        self.stream = None;
    }

    /// Whether this node has had no complete listing of the origin since it started.
    pub fn needs_peer_copies(&self) -> bool {
        self.matched_ms.is_none()
    }

    /// Adds the services that another node of this site holds, until the origin has been read.
    pub fn add_peer_copies(&mut self, services: &[ExportedService]) -> Result<(), MirrorError> {
        if self.needs_peer_copies() { self.services.adopt(&self.mirror, services) } else { Ok(()) }
    }

    /// Whether this node has a complete copy: of the origin, of a peer, or of its previous run.
    pub fn is_loaded(&self) -> bool {
        self.tables.sharing().load().is_mirror_loaded(&self.mirror.namespace)
    }

    /// Records that a complete copy has been added with [`Self::add_peer_copies`].
    pub fn finish_loading(&self) {
        if !self.is_loaded() {
            self.tables.sharing().set_mirror_loaded(&self.mirror.namespace, None);
        }
    }

    /// Whether the copy of the previous run is the only one that this node can get.
    pub fn needs_saved_copies(&self, now: Now) -> bool {
        !self.is_loaded() && self.is_stale(now) && self.stream.is_none() && self.tables.is_ready()
    }

    /// Returns all copies if they should be saved now.
    pub fn take_unsaved_copies(&mut self, now: Now) -> Option<Vec<Arc<SourceCopy>>> {
        let is_due = match self.services.unsaved {
            Unsaved::Nothing => false,
            Unsaved::Instances => now.tick_ms >= self.saved_ms + SAVE_INTERVAL_MS,
            Unsaved::Names => true,
        };
        (is_due && self.is_loaded()).then(|| {
            self.services.unsaved = Unsaved::Nothing;
            self.saved_ms = now.tick_ms;
            self.services.copies()
        })
    }

    pub fn retry_save(&mut self) {
        self.services.unsaved = self.services.unsaved.max(Unsaved::Instances);
    }

    /// Removes the instances of a mirror that was deleted.
    pub fn clear(&mut self) {
        self.tables.sharing().set_mirror_unloaded(&self.mirror.namespace);
        self.end_stream();
        self.services.clear();
    }

    /// Records an error for the status. Returns false if it repeats the previous one.
    pub fn record_error(&mut self, error: Reason, now: Now) -> bool {
        let is_new = self.last_error.0.as_ref() != Some(&error);
        self.last_error = (Some(error), now.unix_ms);
        is_new
    }

    /// Applies a message of the current stream. After an error, the stream must end.
    pub fn receive(&mut self, message: WatchExportsResponse, now: Now) -> Result<(), MirrorError> {
        let Some(stream) = &mut self.stream else { return Ok(()) };
        let namespace = &self.mirror.namespace;

        self.services.apply(&self.mirror, &message.services, &message.removed_services)?;
        stream.configs.apply(namespace, &message.configs, &message.removed_configs, now.tick_ms)?;

        if let Some(exports) = message.exports {
            let count = exports.services.len() + exports.configs.len();
            if count.max(exports.dubbo_services.len()) > PER_NAMESPACE_MAX {
                return Err(MirrorError::Protocol("too many exports".to_owned()));
            }
            stream.exports = exports;
        }
        message.checkpoint.map_or(Ok(()), |checkpoint| self.on_checkpoint(checkpoint, now))
    }

    fn on_checkpoint(&mut self, checkpoint: Checkpoint, now: Now) -> Result<(), MirrorError> {
        let Some(stream) = &mut self.stream else { return Ok(()) };

        self.services.end_listing(&checkpoint, &stream.exports.services)?;
        if stream.configs.digest != checkpoint.configs_digest {
            return Err(MirrorError::Protocol("the digest of the configs differs".to_owned()));
        }

        let exports = origin_exports(&stream.exports);
        self.tables.sharing().set_mirror_loaded(&self.mirror.namespace, Some(&exports));

        stream.has_matched = true;
        self.matched_ms = Some(now.tick_ms);
        self.is_unexported = stream.exports == Exports::default();
        self.configs.set_listing(&stream.configs, &stream.exports.configs, checkpoint.cluster_id);
        self.tick(now);
        Ok(())
    }

    fn is_stale(&self, now: Now) -> bool {
        now.tick_ms.saturating_sub(self.matched_ms.unwrap_or(self.started_ms)) >= STALE_MS
    }

    /// Follows the time and the local configs. Call it several times a second.
    pub fn tick(&mut self, now: Now) {
        self.services.set_stale(self.matched_ms.is_none() || self.is_stale(now));
        self.configs.compare(&self.tables, &self.mirror.namespace, now.tick_ms);
    }

    /// The config changes to write now, for at most one batch. Only the leader writes them.
    pub fn due_writes(&self, now: Now) -> Vec<ConfigWrite> {
        match self.stream.as_ref().is_some_and(|stream| stream.has_matched) {
            true => self.configs.due_writes(&self.mirror, now.tick_ms),
            false => Vec::new(),
        }
    }

    /// The command that stores the start or the end of a mass deletion, so that a restart does not
    /// forget it. The leader commits it before any config.
    pub fn due_record(&self) -> Option<Bytes> {
        self.stream.as_ref().filter(|stream| stream.has_matched)?;

        let holds_deletions = self.configs.held_count(&self.mirror) > 0;
        (holds_deletions != self.mirror.holds_deletions).then(|| {
            let mirror = Mirror { holds_deletions, ..Mirror::clone(&self.mirror) };
            edit_command(&SiteEdit::PutMirror { mirror })
        })
    }

    /// Builds the batch from what the origin has just returned for `writes`, and keeps in `writes`
    /// only those that are part of it. `None` if none is.
    pub fn build_batch(
        &mut self,
        writes: &mut Vec<ConfigWrite>,
        configs: &[ExportedConfig],
        limits: Limits,
        now: Now,
    ) -> Option<Bytes> {
        self.configs.build_batch((&self.tables, &self.mirror), writes, configs, limits, now)
    }

    pub fn finish_batch(&mut self, writes: &[ConfigWrite], outcome: &WriteOutcome, now: Now) {
        self.configs.finish_batch(writes, outcome, now.tick_ms);
        self.tick(now);
    }

    /// Whether copies of services were replaced since the last call. The cores must then be woken.
    pub fn take_services_changed(&mut self) -> bool {
        self.services.take_changed()
    }

    fn state(&self, now: Now) -> (&'static str, Option<Reason>) {
        let Mirror { site, source_namespace: source, .. } = &*self.mirror;
        let waiting = || Some(reason!(SiteAwaited, "waiting for site {site}", site));
        let problem = self.last_error.0.clone().or_else(waiting);

        if self.is_stale(now) {
            ("stale", problem)
        } else if self.matched_ms.is_none() {
            ("connecting", problem)
        } else if let Some(reason) = self.configs.pause_reason(&self.mirror) {
            ("paused", Some(reason))
        } else if self.is_unexported {
            let reason = reason!(
                SiteExportsNothing,
                "site {site} exports nothing in namespace {source}",
                site,
                source
            );
            ("failing", Some(reason))
        } else if let Some(reason) = self.configs.failure(&self.mirror) {
            ("failing", Some(reason))
        } else {
            ("current", None)
        }
    }

    pub fn status(&self, now: Now) -> MirrorStatus {
        let (state, reason) = self.state(now);
        let mut status = MirrorStatus {
            namespace_id: self.mirror.namespace.clone(),
            site: self.mirror.site.clone(),
            source_namespace_id: self.mirror.source_namespace.clone(),
            state: state.to_owned(),
            age_ms: self.matched_ms.map(|at_ms| now.tick_ms.saturating_sub(at_ms)),
            server: self.stream.as_ref().map(|it| it.server.clone()).unwrap_or_default(),
            last_error_time: self.last_error.1,
            ..MirrorStatus::default()
        };

        status.set_reason(reason);
        status.set_last_error(self.last_error.0.clone());
        self.services.describe(&mut status);
        self.configs.describe(&self.mirror, now.tick_ms, &mut status);
        status
    }
}
