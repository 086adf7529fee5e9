//! Metrics counters of the Raft group and its storage.

use std::sync::atomic::{AtomicU64, Ordering};

/// Upper bounds of the fsync histogram's buckets, in microseconds. The last bucket is unbounded.
pub const FSYNC_BOUNDS_US: [u64; 11] =
    [100, 200, 300, 500, 1_000, 2_000, 5_000, 10_000, 50_000, 200_000, 1_000_000];

macro_rules! counters {
    ($($(#[$doc:meta])* $name:ident,)*) => {
        /// The live counters: written on the Raft core and the storage threads, read on any thread.
        #[derive(Debug, Default)]
        pub struct Counters {
            $($(#[$doc])* pub $name: Count,)*
            /// Histogram of fsync durations, with the buckets of `FSYNC_BOUNDS_US`.
            pub fsync: [Count; FSYNC_BOUNDS_US.len() + 1],
        }

        #[derive(Debug, Clone, Default, PartialEq, Eq)]
        pub struct CounterSnapshot {
            $($(#[$doc])* pub $name: u64,)*
            /// Histogram of fsync durations, with the buckets of `FSYNC_BOUNDS_US`.
            pub fsync: [u64; FSYNC_BOUNDS_US.len() + 1],
        }

        impl Counters {
            /// Reads all counters. Each value is exact, but they are not read at the same instant.
            pub fn read(&self) -> CounterSnapshot {
                CounterSnapshot {
                    $($name: self.$name.get(),)*
                    fsync: std::array::from_fn(|at| self.fsync[at].get()),
                }
            }
        }
    };
}

counters! {
    /// Commands proposed, including rejected ones.
    proposals,
    /// Commands committed and applied on this node, proposed by any member.
    commands,
    /// Bytes of the commands committed and applied on this node.
    command_bytes,
    /// The number of log entries applied. The ratio of commands to entries measures batching.
    entries,
    /// Durable writes to the log: appends, votes, truncations.
    commits,
    /// Bytes written to the log and the checkpoint file, counting whole pages.
    written_bytes,
    /// Total microseconds spent in fsync. The `fsync` histogram has the number of calls.
    fsync_us,
    checkpoints,
    /// Records written by checkpoints. Several updates of one key count as one record.
    checkpoint_records,
    /// Microseconds the last checkpoint took on its thread.
    checkpoint_last_us,
    /// Total microseconds spent on checkpoints.
    checkpoint_us,
    queue_items,
    queue_bytes,
    refused_full,
    /// Commands rejected because the disk is full.
    refused_read_only,
    /// Commands rejected because of a disk error, which blocks all writes until a restart.
    refused_latched,
    /// Commands rejected because this node is not the leader or knows no leader.
    refused_no_leader,
    /// Commands rejected because the log is being replayed or the group is stopping.
    refused_starting,
    refused_too_large,
    /// Writes with an unknown outcome: storage or leadership was lost during the write.
    interrupted,
    /// 1 while writes are rejected because the disk is full; should raise an alert.
    read_only,
    /// 1 after a failed fsync, until a restart; should raise an alert.
    latched,
    /// How often the files were reopened after the disk had been full.
    reopened,
    /// Leadership transfers that this node has completed as the leader.
    leader_transfers,
    log_file_bytes,
    state_file_bytes,
    /// Estimated bytes of the pages of `state.redb` that hold records.
    state_used_bytes,
    /// The disk space that `state.redb` takes. Unlike its length, this excludes holes.
    state_allocated_bytes,
    /// Completed compactions of `state.redb`.
    compactions,
    /// Free bytes of the file system when last checked.
    free_bytes,
}

/// A counter or gauge shared by threads. Relaxed ordering suffices: it guards no other memory.
#[derive(Debug, Default)]
pub struct Count(AtomicU64);

impl Count {
    pub fn add(&self, amount: u64) {
        self.0.fetch_add(amount, Ordering::Relaxed);
    }

    pub fn set(&self, value: u64) {
        self.0.store(value, Ordering::Relaxed);
    }

    pub fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

impl Counters {
    pub fn record_fsync(&self, micros: u64) {
        let bucket = FSYNC_BOUNDS_US.iter().position(|bound| micros <= *bound);
        self.fsync[bucket.unwrap_or(FSYNC_BOUNDS_US.len())].add(1);
        self.fsync_us.add(micros);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fsync_is_counted_in_first_matching_bucket() {
        let counters = Counters::default();
        for micros in [0, 100, 101, 1_000_001] {
            counters.record_fsync(micros);
        }
        let snapshot = counters.read();
        assert_eq!(snapshot.fsync[..3], [2, 1, 0]);
        assert_eq!(snapshot.fsync[FSYNC_BOUNDS_US.len()], 1);
        assert_eq!(snapshot.fsync_us, 1_000_202);
    }
}
