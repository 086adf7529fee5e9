//! All limits of the Kubernetes sync.

use nacre_transport::outbound::Backoff;
use std::time::Duration;

/// Maximum individually watched namespaces (one connection per object kind); more require `*`.
pub const NAMESPACES_MAX: usize = 16;

pub const PAGE_OBJECTS: u32 = 500;

/// Maximum bytes of one response, or of all events of one watch request. A page has 500 objects of
/// at most 1.5 MiB each, and of a few KiB in practice.
pub const RESPONSE_BYTES_MAX: usize = 256 * 1024 * 1024;

/// Maximum objects per list, about 500 bytes of memory each. A longer list fails, because objects
/// missing from a partial list would appear deleted.
pub const OBJECTS_MAX: usize = 262_144;

/// Capacity of a reconciler's event queue; when full, watches retry every [`QUEUE_RETRY_INTERVAL`].
pub const EVENTS_MAX: usize = 1_024;
pub const QUEUE_RETRY_INTERVAL: Duration = Duration::from_millis(10);

/// Maximum concurrent shard calls. Concurrent calls share disk writes.
pub const CALLS_MAX: usize = 128;

/// Maximum services reconciled before watch events are read again.
pub const BATCH_SERVICES_MAX: usize = 1_024;

/// Maximum consecutive steps (create, configure, register, verify) to reconcile one service.
pub const STEPS_MAX: usize = 8;

pub const IDLE_TIMEOUT: Duration = Duration::from_secs(3_600);

/// Minimum interval between scans of exported services, which take ≤ 1/[`SCAN_SHARE`] of the time.
pub const SCAN_INTERVAL: Duration = Duration::from_millis(250);
pub const SCAN_SHARE: u64 = 20;

pub const CONFIG_SCAN_INTERVAL: Duration = Duration::from_millis(500);

/// Maximum deletions per minute without confirmation. Applies separately to the
/// keys of each `DynamicConfiguration`, to imported services and to published Services.
pub const DELETIONS_MAX: usize = 10;

/// Maximum deleted keys remembered per sync baseline. A restore can revive any that are forgotten.
pub const TOMBSTONES_MAX: usize = 2_048;

/// Maximum uncompressed size of a sync baseline. Its Secret's 1 MiB limit is reached first.
pub const BASELINE_BYTES_MAX: u64 = 64 * 1024 * 1024;

/// How many recent history rows of a config are searched for a deletion or a replaced value.
pub const HISTORY_ROWS_MAX: usize = 100;

pub const MESSAGE_KEYS_MAX: usize = 20;

/// Maximum size of a resource's status entries. By default, etcd stores at most 1.5 MiB per object.
pub const STATUS_BYTES_MAX: usize = 512 * 1024;

/// Estimated size of one status entry, excluding its names and message.
pub const STATUS_ENTRY_BYTES: usize = 160;

/// Maximum objects per job that get their own metric series. The total still counts all objects.
pub const PROBLEM_SERIES_MAX: usize = 100;

/// How often imported services are checked for changes made in nacre, in milliseconds.
pub const DRIFT_CHECK_MS: u64 = 1_000;

/// Maximum objects listed by name in an alert; the rest are only counted.
pub const ALERT_OBJECTS_MAX: usize = 5;

/// Maximum length of an error message from the API server or from an `exec` plugin.
pub const MESSAGE_CHARACTERS_MAX: usize = 300;

/// A watch that ends in less than this time is reopened with backoff.
pub const WATCH_DURATION_MIN: Duration = Duration::from_secs(1);

/// The duration of one watch request. A connection that is idle for 5 s longer is replaced.
pub const WATCH_SECONDS: u32 = 15;

/// Interval of full relists, since a watch can silently miss changes after an etcd restore.
pub const RELIST_INTERVAL: Duration = Duration::from_secs(600);

pub const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
pub const WATCH_START_TIMEOUT: Duration = Duration::from_secs(15);
pub const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);

pub const RETRY_AFTER_SECONDS_MAX: u64 = 60;

/// How long the kubeconfig and the files that it refers to are cached.
pub const RELOAD_INTERVAL_MS: u64 = 1_000;

/// An `exec` plugin is killed if it exceeds this run time or [`EXEC_OUTPUT_BYTES_MAX`].
pub const EXEC_TIMEOUT: Duration = Duration::from_secs(15);
pub const EXEC_OUTPUT_BYTES_MAX: usize = 1024 * 1024;

/// The plugin runs again this long before its credential expires.
pub const EXEC_RENEWAL_MS: u64 = 10_000;

pub const LEADER_POLL_INTERVAL: Duration = Duration::from_millis(100);

const BACKOFF: Backoff = Backoff::new(Duration::from_millis(500), Duration::from_secs(30));

/// A watch that runs this long without an error resets the backoff. Failing attempts end sooner.
pub const BACKOFF_RESET: Duration = Duration::from_secs(120);

/// The delay after this many consecutive failures.
pub fn retry_backoff(failures: u32) -> Duration {
    BACKOFF.delay_after(failures)
}

pub fn backoff_ms(failures: u32) -> u64 {
    retry_backoff(failures).as_millis() as u64
}
