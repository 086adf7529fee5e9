//! Divides records among streams of files, so that frequent events do not displace rare ones.

use crate::filter::KindSet;
use crate::record::{Category, Kind, Record, host_of};
use ahash::RandomState;
use serde::{Deserialize, Serialize};

const WINDOW_MS: u64 = 3_600_000;

/// The records per window beyond which an instance or config, a host, and a service are frequent.
const RECORDS_MAX: [u16; 3] = [120, 5_000, 20_000];

/// The counters for each of those. A collision only makes a record count as frequent earlier.
const COUNTERS: usize = 1 << 16;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Stream {
    Changes,
    Instances,
    Availability,
    Frequent,
}

impl Stream {
    pub const ALL: [Self; 4] = [Self::Changes, Self::Instances, Self::Availability, Self::Frequent];

    pub fn name(self) -> &'static str {
        ["changes", "instances", "availability", "frequent"][self as usize]
    }

    /// The sixteenths of the size limit that no other stream can take.
    pub fn share(self) -> u64 {
        [4, 8, 3, 1][self as usize]
    }

    fn of(kind: Kind) -> Self {
        match kind.category() {
            _ if kind == Kind::Availability => Self::Availability,
            Category::Instance => Self::Instances,
            Category::Gap => Self::Frequent,
            _ => Self::Changes,
        }
    }

    pub fn may_hold(self, kinds: KindSet) -> bool {
        self == Self::Frequent
            || kinds.has_only_gaps()
            || kinds.iter().any(|kind| Self::of(kind) == self)
    }
}

#[derive(Default)]
pub struct StreamSelector {
    window: u64,
    counts: Vec<u16>,
    hasher: RandomState,
}

impl StreamSelector {
    pub fn select(&mut self, record: &Record) -> Stream {
        if record.time / WINDOW_MS > self.window || self.counts.is_empty() {
            self.window = record.time / WINDOW_MS;
            self.counts = vec![0; RECORDS_MAX.len() * COUNTERS];
        }

        let stream = Stream::of(record.kind);
        let subject = self.hasher.hash_one((stream as u8, &record.name, &record.details.object));
        let origin = if record.source.is_empty() { &record.address } else { &record.source };
        let host = (stream as u8, host_of(origin.as_bytes()), &record.user);
        let keys = [
            self.hasher.hash_one((subject, &record.address)),
            if origin.is_empty() { subject } else { self.hasher.hash_one(host) },
            subject,
        ];

        // A frequent instance is not counted against its host or service.
        for (table, key) in keys.into_iter().enumerate() {
            let count = &mut self.counts[table * COUNTERS + key as usize % COUNTERS];
            if *count >= RECORDS_MAX[table] {
                return Stream::Frequent;
            }
            *count += 1;
        }
        stream
    }
}
