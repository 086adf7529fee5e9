//! Saves the ephemeral instances to a file for the next run.
//!
//! After a restart, consumers often connect before providers. Until the providers have had time to
//! register again, consumers receive the instances of the previous run instead of an empty list.
//! The file is written without fsync: if it is lost or corrupt, startup continues without it.

mod carry_over;
mod file;

pub use carry_over::carry_over;
pub use file::encrypt_plaintext_file;
use file::{ChunkKind, Written};
use nacre_node::reactor::shard_client::ShardClient;
use nacre_node::telemetry::counter::Counter;
use nacre_node::telemetry::metrics;
use nacre_runtime::executor::{now, run_blocking, sleep, with_timeout};
use nacre_runtime::process::memory;
use nacre_runtime::process::stop::Stop;
use nacre_shards::config::table::Tables;
use nacre_shards::distro::item::Items;
use nacre_shards::distro::sweep::{SWEEP_INTERVAL_MS, Sweep, SweepReport};
use nacre_shards::distro::{PeerId, Reply, Request};
use nacre_shards::key::{Core, CoreMap};
use nacre_shards::message::call::Call;
use nacre_shards::message::result::CallResult;
use nacre_storage::at_rest::SmallFileCipher;
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use std::{fs, io};

/// Time after startup within which providers are expected to register again.
pub const REDO_WINDOW: Duration = Duration::from_secs(15);

const WRITE_INTERVAL: Duration = Duration::from_secs(1);

/// The pause after a snapshot, as a multiple of the time that it took.
const SNAPSHOT_PAUSE_FACTOR: u32 = 50;

/// Maximum size of a snapshot in the file. Publications that do not fit are omitted.
const SNAPSHOT_BYTES_MAX: u64 = 256 << 20;

/// Changes appended to a snapshot may grow to the size of its uncompressed items, within these
/// bounds. They are not compressed, and a starting node holds them in memory together.
const APPENDED_BYTES_MIN: u64 = 256 << 10;
const APPENDED_BYTES_MAX: u64 = 128 << 20;

/// The changes of several cores share a chunk, and so one write, until it has this size.
const CHUNK_BYTES: u64 = 256 << 10;

/// Delay before retrying a request to a core whose queue was full.
const RETRY_DELAY: Duration = Duration::from_millis(2);

#[derive(Clone)]
pub struct SavedInstances {
    path: PathBuf,
    cipher: SmallFileCipher,
    shard_client: ShardClient,
    tables: Arc<Tables>,
    map: CoreMap,
    metrics: metrics::CoreMetricsHandle,
}

impl SavedInstances {
    /// `shard_client` and `metrics` must belong to the core that calls [`Self::run`].
    pub fn new(
        data: &Path,
        cipher: SmallFileCipher,
        shard_client: &ShardClient,
        tables: &Arc<Tables>,
        metrics: metrics::CoreMetricsHandle,
        cores: u16,
    ) -> Self {
        let shard_client = shard_client.clone();
        Self {
            path: data.join(file::NAME),
            cipher,
            shard_client,
            tables: Arc::clone(tables),
            map: CoreMap { cores },
            metrics,
        }
    }

    /// Restores the previous run's instances before clients are served. True if there were any.
    pub async fn load(&self) -> bool {
        let (path, cipher) = (self.path.clone(), self.cipher.clone());
        let read = run_blocking(move || file::read(&path, &cipher)).await;
        let saved = match read {
            Ok(saved) => saved,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return false,
            Err(error) => {
                let file = self.path.display();
                tracing::warn!(
                    target: "nacre::boot::remembered",
                    path = %file,
                    %error,
                    "failed to load the ephemeral instances of the previous run"
                );
                return false;
            }
        };
        let mut batches = saved.into_batches().peekable();
        if batches.peek().is_none() {
            return false;
        }
        for core in (0..self.map.cores).map(Core) {
            self.call(core, Request::Departed { peer: PeerId::PREVIOUS_RUN, is_departed: true })
                .await;
        }
        for items in batches {
            let mut by_core: Vec<Items> = vec![Vec::new(); usize::from(self.map.cores)];
            for (slot, item) in items {
                by_core[usize::from(self.map.core_of_slot(u32::from(slot)).0)].push((slot, item));
            }
            for (core, items) in (0..).map(Core).zip(by_core) {
                if !items.is_empty() {
                    self.call(
                        core,
                        Request::Apply { peer: PeerId::PREVIOUS_RUN, items, digests: None },
                    )
                    .await;
                }
            }

            // The file's chunks belong to the heap of the thread that has read them.
            run_blocking(memory::release_free_pages).await;
        }
        true
    }

    pub async fn purge_all_restored(&self) {
        for core in (0..self.map.cores).map(Core) {
            let mut from = 0;
            while let Reply::Purged { next: Some(next) } =
                self.call(core, Request::purge_previous_run(from)).await
            {
                from = next;
            }
        }
    }

    /// Removes the restored instances once their clients have had time to register again. Returns
    /// when none is left.
    pub async fn expire_restored(&self) {
        let started_at = now();
        // The first round counts the restored instances before most clients can reconnect.
        let mut report = self.sweep_restored(0, 0).await;
        let (restored, mut has_logged) = (report.left, false);
        while report.left > 0 {
            let absent_ms = (now() - started_at).as_millis() as u64;
            report = self.sweep_restored(absent_ms, report.left).await;

            let are_returning = report.awaits_clients || (1..restored).contains(&report.left);
            let is_extended =
                are_returning && Duration::from_millis(report.counted_ms) >= REDO_WINDOW;
            if is_extended && !std::mem::replace(&mut has_logged, true) {
                tracing::info!(
                    target: "nacre::boot::remembered",
                    outstanding = report.left,
                    "retaining the instances of the previous run while their clients return"
                );
            }
            if report.left > 0 {
                sleep(Duration::from_millis(SWEEP_INTERVAL_MS)).await;
            }
        }
        self.purge_all_restored().await;
    }

    async fn sweep_restored(&self, absent_ms: u64, outstanding: u32) -> SweepReport {
        let sweep = Sweep { peer: PeerId::PREVIOUS_RUN, absent_ms, outstanding };
        let mut report = SweepReport::default();
        for core in (0..self.map.cores).map(Core) {
            while let Reply::Swept(page) = self.call(core, Request::Sweep(sweep)).await {
                report.add(page);
                if !page.has_more {
                    break;
                }
            }
        }
        report
    }

    /// Appends changes to the file every `WRITE_INTERVAL` and at shutdown. Writes a new snapshot
    /// instead if the appended changes outgrow the last snapshot, or if changes were lost.
    pub async fn run(self, stop: Stop) {
        let (mut hold, mut is_stopping) = (Some(stop.delay_shutdown()), false);
        let mut stop_requested = pin!(stop.wait_for_request(usize::from(self.map.cores) - 1));
        // The number of bytes that may still be appended before a new snapshot is needed.
        let mut capacity = 0u64;
        let mut snapshot_at = now();
        loop {
            if capacity > 0 {
                let appended = self.ok_or_log_error(self.append_changes(capacity).await).flatten();
                capacity = appended.map_or(0, |bytes| capacity.saturating_sub(bytes));
            }
            let is_last_write = is_stopping && hold.is_some();
            if capacity == 0 && (now() >= snapshot_at || is_last_write) {
                let started_at = now();
                let written = self.ok_or_log_error(self.replace_with_snapshot().await);
                capacity = written
                    .map_or(0, |it| it.item_bytes.clamp(APPENDED_BYTES_MIN, APPENDED_BYTES_MAX));
                snapshot_at = now() + (now() - started_at) * SNAPSHOT_PAUSE_FACTOR;
            }
            if is_stopping {
                drop(hold.take());
                sleep(WRITE_INTERVAL).await;
            } else {
                is_stopping = with_timeout(WRITE_INTERVAL, stop_requested.as_mut()).await.is_some();
            }
        }
    }

    fn ok_or_log_error<T>(&self, result: io::Result<T>) -> Option<T> {
        let report = |error: &io::Error| {
            self.metrics.inc(Counter::InstancesFileErrors);
            tracing::debug!(
                target: "nacre::boot::remembered",
                path = %self.path.display(),
                %error,
                "failed to save the ephemeral instances"
            );
        };
        result.inspect_err(report).ok()
    }

    /// Appends the cores' changes. Those of a core are in one chunk, so that a torn write never
    /// splits the changes of a service. Returns the bytes written, or `None` if a core has dropped
    /// changes or they exceed `capacity`. After `None` or an error, the next write must be a
    /// snapshot.
    async fn append_changes(&self, capacity: u64) -> io::Result<Option<u64>> {
        let all_cores = (0..self.map.cores).map(Core);
        let mut cores =
            all_cores.filter(|it| self.tables.local().unsaved_cores().remove(*it)).peekable();
        let mut changes = Items::new();
        let mut written = 0;
        let mut bytes = 0;

        while let Some(core) = cores.next() {
            loop {
                let Reply::Slots { items, next } = self.call(core, Request::Edits).await else {
                    return Ok(None);
                };
                bytes += items.iter().map(|(_, item)| item.len() as u64).sum::<u64>();
                if written + bytes > capacity {
                    return Ok(None);
                }
                changes.extend(items);
                if next.is_none() {
                    break;
                }
            }

            if !changes.is_empty() && (bytes >= CHUNK_BYTES || cores.peek().is_none()) {
                let changes = std::mem::take(&mut changes);
                let chunk =
                    self.write_chunk(self.path.clone(), changes, ChunkKind::Changes).await?;
                written += chunk.file_bytes;
                bytes = 0;
            }
        }
        Ok(Some(written))
    }

    /// Replaces the file with all current registrations. Those of other nodes are included, because
    /// all nodes may restart together.
    async fn replace_with_snapshot(&self) -> io::Result<Written> {
        let (path, part) = (self.path.clone(), self.path.with_extension("part"));
        let written = self.write_snapshot(&part).await;
        let replaced = run_blocking(move || {
            let replaced = written.and_then(|written| fs::rename(&part, path).map(|()| written));
            // Remove a partial file, which would take the last space of a full disk.
            replaced.inspect_err(|_| drop(fs::remove_file(&part)))
        });
        replaced.await.inspect(|_| self.metrics.inc(Counter::InstancesFileSnapshots))
    }

    async fn write_snapshot(&self, part: &Path) -> io::Result<Written> {
        let path = part.to_owned();
        run_blocking(move || file::create(&path)).await?;
        let mut written = Written::default();
        for core in (0..self.map.cores).map(Core) {
            let mut next = Some(0);
            // Request the first page even at the size limit: that restarts change recording.
            while let Some(from) = next
                && let Reply::Slots { items, next: rest } =
                    self.call(core, Request::Published { from }).await
                && written.file_bytes < SNAPSHOT_BYTES_MAX
            {
                if !items.is_empty() {
                    let chunk =
                        self.write_chunk(part.to_owned(), items, ChunkKind::Snapshot).await?;
                    written.file_bytes += chunk.file_bytes;
                    written.item_bytes += chunk.item_bytes;
                }
                next = rest;
            }
        }
        Ok(written)
    }

    async fn write_chunk(
        &self,
        path: PathBuf,
        items: Items,
        kind: ChunkKind,
    ) -> io::Result<Written> {
        let cipher = self.cipher.clone();
        let written = run_blocking(move || file::append(&path, &cipher, &items, kind)).await?;
        self.metrics.add(Counter::InstancesFileBytes, written.file_bytes);
        Ok(written)
    }

    async fn call(&self, core: Core, request: Request) -> Reply {
        loop {
            let call = Call::Distro { core, request: Box::new(request.clone()) };
            match self.shard_client.call(call).await {
                CallResult::Distro(reply) => return *reply,
                // The queue to that core is full.
                _ => sleep(RETRY_DELAY).await,
            }
        }
    }
}
