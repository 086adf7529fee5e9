//! Settings of the cluster version, of state checks and of linearizable reads.

use super::{Reader, Settings};
use crate::settings::keys;
use nacre_shards::durable::version;
use std::time::Duration;

/// The minimum interval between state checks, because each writes a checkpoint on every member.
const CHECK_INTERVAL_MS_MIN: u64 = 100;

#[derive(Debug, Clone)]
pub struct ConsistencySettings {
    /// The highest cluster version that this node allows the cluster to upgrade to.
    pub(crate) max_version: u16,
    /// How often this node proposes a comparison of the members' states; `None` disables it.
    pub(crate) check_interval: Option<Duration>,
    pub(crate) linearizable_reads: bool,
}

pub(super) fn read(reader: &mut Reader<'_>) -> ConsistencySettings {
    let max_version = match reader.integer(&keys::MAX_VERSION) as u16 {
        0 => version::SUPPORTED,
        limit @ ..version::OLDEST => {
            let (value, origin) = reader.text(&keys::MAX_VERSION);
            let (oldest, release) = (version::OLDEST, version::PREVIOUS_RELEASE);
            let reason = format!(
                "this release needs cluster version {oldest}, so only {release} remains as a way \
                 back. Remove the setting on every node, or set it to {oldest}; in a cluster, do \
                 that on {release}, and upgrade once `nacre status` shows that version"
            );
            reader.reject(&keys::MAX_VERSION, &value, origin, reason);
            limit
        }
        limit => limit.min(version::SUPPORTED),
    };
    let check_interval = match reader.integer(&keys::STATE_CHECK_INTERVAL) {
        0 => None,
        ms => Some(Duration::from_millis(ms.max(CHECK_INTERVAL_MS_MIN))),
    };
    let linearizable_reads = reader.flag(&keys::LINEARIZABLE_READS);
    ConsistencySettings { max_version, check_interval, linearizable_reads }
}

/// Rejects linearizable reads with an external database: its configs are not in the Raft log, so a
/// read index does not cover them.
pub(super) fn reject_linearizable_with_database(reader: &mut Reader<'_>, settings: &Settings) {
    if settings.consistency.linearizable_reads && settings.database.is_some() {
        let (value, origin) = reader.text(&keys::LINEARIZABLE_READS);
        let reason =
            "linearizable reads are not supported with an external database; allowed: false";
        reader.reject(&keys::LINEARIZABLE_READS, &value, origin, reason.to_owned());
    }
}
