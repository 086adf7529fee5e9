//! All limits of the connection to Kubernetes.

use std::time::Duration;

/// Namespaces that are followed one by one. Each has a thread and a connection for each kind of
/// object; more are followed together, as `*`.
pub const NAMESPACES_MAX: usize = 16;

/// Objects in one part of a list.
pub const PAGE_OBJECTS: u32 = 500;

/// Bytes of one answer: a part of a list is 500 objects of at most 1.5 MiB each, and a few KiB in
/// practice.
pub const ANSWER_BYTES_MAX: u64 = 256 * 1024 * 1024;

/// Bytes of one event of a watch, which has one object.
pub const EVENT_BYTES_MAX: u64 = 4 * 1024 * 1024;

/// Objects of one kind that are known at once, some 500 bytes of memory each. With more, nothing of
/// this kind is followed, since a part of a list would look like the end of the others.
pub const OBJECTS_MAX: usize = 262_144;

/// News that wait for the thread that handles them. When they are too many, watches wait.
pub const NEWS_MAX: usize = 1_024;

/// Calls of a shard that are under way at once. They share writes to the disk.
pub const CALLS_MAX: usize = 128;

/// Services that are compared before news are taken again.
pub const SERVICES_AT_ONCE: usize = 1_024;

/// Steps in a row for one service: made, set up, given its instances, looked at once more.
pub const STEPS_MAX: usize = 8;

/// How long a thread sleeps when nothing is due.
pub const IDLE: Duration = Duration::from_secs(3_600);

/// Interval of looking for changes of services here that go to Kubernetes, and the largest share of
/// the time that it may take, as a divisor.
pub const LOOK_EVERY: Duration = Duration::from_millis(250);
pub const LOOK_SHARE: u64 = 20;

/// Interval of looking for changes of configs that belong to objects of Kubernetes.
pub const CONFIGS_EVERY: Duration = Duration::from_millis(500);

/// Deletions of one `DynamicConfiguration` within the window that need no confirmation.
pub const DELETIONS_MAX: usize = 10;
pub const DELETIONS_WINDOW_MS: u64 = 60_000;

/// Deleted keys that a baseline remembers. Without its tombstone, a restore brings a key back.
pub const TOMBSTONES_MAX: usize = 2_048;

/// Uncompressed bytes of a baseline. The 1 MiB limit of its Secret is reached first.
pub const BASELINE_BYTES_MAX: u64 = 64 * 1024 * 1024;

/// Keys that the message of a status names. The entries below it name all.
pub const MESSAGE_KEYS_MAX: usize = 20;

/// Objects per job that the metrics name. The total counts all.
pub const PROBLEM_SERIES_MAX: usize = 100;

/// Interval of checking whether imported services were changed in nacre, in milliseconds.
pub const DRIFT_CHECK_MS: u64 = 1_000;

/// A watch that ends sooner is reopened with backoff, in milliseconds.
pub const WATCH_MS_MIN: u64 = 1_000;

/// How long one watch lasts. The next one goes on where it has ended. An idle watch notices a new
/// term only when it ends, so this also bounds the pause after the leader is elected again.
pub const WATCH_SECONDS: u32 = 15;

/// A connection on which nothing has come for so long is lost: a watch would have ended by itself.
pub const SILENCE: Duration = Duration::from_secs(WATCH_SECONDS as u64 + 15);

/// Time to connect, and for an answer that is no watch.
pub const CONNECT_WITHIN: Duration = Duration::from_secs(5);
pub const ANSWER_WITHIN: Duration = Duration::from_secs(60);

/// Pauses before something that failed is tried again, milliseconds; each is twice the one before.
pub const AGAIN_MS: u64 = 250;
pub const AGAIN_MS_MAX: u64 = 30_000;

/// The pause after so many failures in a row.
pub fn pause_ms(failures: u32) -> u64 {
    (AGAIN_MS << failures.saturating_sub(1).min(16)).min(AGAIN_MS_MAX)
}

const _: () = assert!(EVENT_BYTES_MAX < ANSWER_BYTES_MAX);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_grow_up_to_a_limit() {
        let pauses = [1, 2, 3, 7, 8, 100].map(pause_ms);
        assert_eq!(pauses, [250, 500, 1_000, 16_000, 30_000, 30_000]);
    }
}
