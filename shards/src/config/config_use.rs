//! What a connection has read, and whether its process has started with it.
//!
//! A process that starts reads its configs and then listens, whereas one that reconnects listens
//! first, with the copies that it has. Only for the former are all reads known.

use crate::config::fingerprint::Fingerprint;
use crate::config::md5::Md5;
use crate::key::ConfigName;
use crate::limits::FIRST_READS_MAX;
use nacre_types::absence::FAILOVER_MS;

/// Repeated reads count in this first part of a connection's life.
const EARLY_MS: u64 = 60_000;

/// An application reads each config up to this often while it starts.
const STARTUP_READS_MAX: usize = 5;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Phase {
    #[default]
    Idle,
    Reading,
    Started,
    Reconnected,
}

/// Whether a process has started with its connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Start {
    Seen,
    /// It keeps reading, so its first request after a reconnect may also have been a read.
    Ambiguous,
    NotSeen,
}

/// Identifies a config among the few that one client reads.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct NameHash(pub(crate) u32);

impl NameHash {
    pub fn new(name: ConfigName<'_>) -> Self {
        Self((name.hash() >> 32) as u32)
    }
}

#[derive(Debug, Default)]
pub struct ConfigUse {
    /// The first content of each config that was read, sorted.
    first_reads: Box<[(NameHash, Fingerprint)]>,
    early_reads: u16,
    phase: Phase,
}

impl ConfigUse {
    /// Records any request that a process may begin with. `age_ms` is that of the connection.
    /// Returns whether the process is starting.
    pub fn record_request(&mut self, age_ms: u64) -> bool {
        if self.phase == Phase::Idle {
            // An SDK connects for its first request, or else it has reconnected.
            self.phase = if age_ms < FAILOVER_MS { Phase::Reading } else { Phase::Reconnected };
        }
        self.phase == Phase::Reading
    }

    /// Returns false if the config is not remembered, because there are too many.
    pub fn record_read(&mut self, name: NameHash, md5: Option<Md5>, age_ms: u64) -> bool {
        self.early_reads = self.early_reads.saturating_add(u16::from(age_ms < EARLY_MS));
        let Err(at) = self.find(name) else { return true };
        if self.is_full() {
            return false;
        }

        let (before, after) = self.first_reads.split_at(at);
        self.first_reads = [before, &[(name, Fingerprint::new(md5))], after].concat().into();
        true
    }

    /// `lacks_copies` says whether the request shows a client that has no content yet.
    pub fn record_listen(&mut self, lacks_copies: impl FnOnce() -> bool) {
        self.phase = match self.phase {
            Phase::Idle if !lacks_copies() => Phase::Reconnected,
            Phase::Idle | Phase::Reading => Phase::Started,
            decided => decided,
        };
    }

    pub fn first_read(&self, name: NameHash) -> Option<Fingerprint> {
        self.find(name).ok().map(|at| self.first_reads[at].1)
    }

    pub fn read_names(&self) -> impl Iterator<Item = NameHash> {
        self.first_reads.iter().map(|(name, _)| *name)
    }

    pub fn is_idle(&self) -> bool {
        self.phase == Phase::Idle
    }

    /// Whether it has begun like a process that starts, and listens by now.
    pub fn has_completed_start(&self) -> bool {
        self.phase == Phase::Started
    }

    pub fn start(&self) -> Start {
        let reads_max = STARTUP_READS_MAX * self.first_reads.len();
        match self.phase {
            Phase::Idle | Phase::Reconnected => Start::NotSeen,
            _ if usize::from(self.early_reads) > reads_max => Start::Ambiguous,
            Phase::Reading | Phase::Started => Start::Seen,
        }
    }

    /// Whether its process may have read configs that [`Self::first_read`] does not know.
    pub fn has_unknown_reads(&self) -> bool {
        self.start() == Start::NotSeen || self.is_full()
    }

    fn is_full(&self) -> bool {
        self.first_reads.len() >= FIRST_READS_MAX
    }

    fn find(&self, name: NameHash) -> Result<usize, usize> {
        self.first_reads.binary_search_by_key(&name, |(other, _)| *other)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reader(age_ms: u64, names: impl IntoIterator<Item = u32>) -> ConfigUse {
        let mut usage = ConfigUse::default();
        for (number, name) in names.into_iter().enumerate() {
            usage.record_request(age_ms);
            usage.record_read(NameHash(name), Some(Md5::digest(&number.to_string())), age_ms);
        }
        usage
    }

    #[test]
    fn only_the_first_content_of_each_config_is_kept() {
        let usage = reader(0, [7, 3, 7]);

        assert_eq!(usage.first_read(NameHash(7)), Some(Fingerprint::new(Some(Md5::digest("0")))));
        assert_eq!(usage.first_read(NameHash(5)), None);
        assert_eq!(usage.start(), Start::Seen);
    }

    #[test]
    fn a_late_or_frequent_read_proves_no_start() {
        assert_eq!(reader(FAILOVER_MS, [1]).start(), Start::NotSeen);
        assert_eq!(reader(0, [1; STARTUP_READS_MAX + 1]).start(), Start::Ambiguous);
    }

    #[test]
    fn reads_beyond_the_limit_are_unknown() {
        let mut usage = reader(0, 1..FIRST_READS_MAX as u32);
        assert!(!usage.has_unknown_reads());

        assert!(usage.record_read(NameHash(0), None, 0));
        assert!(!usage.record_read(NameHash(u32::MAX), None, 0));
        assert!(usage.has_unknown_reads());
    }
}
