//! Decides in which direction to copy one AI resource, without I/O.

use super::super::conflicts;
use super::super::journal::Digest;
use nacre_reconcile::{ClusterId, Conflict};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The digest of each config of a resource, by `GROUP DATA_ID`. Empty if it does not exist.
pub type ConfigDigests = BTreeMap<String, Digest>;

/// The cluster ids of the old and the new server; Nacos has none.
pub type ClusterIds = [Option<ClusterId>; 2];

/// The state of a resource when both servers were last in sync.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SyncBaseline {
    /// The cluster IDs of the old and new server. The baseline is valid only for this pair.
    pub clusters: ClusterIds,
    /// The resource's config digests. Kept empty after a deletion, so a restore cannot revive it.
    pub configs: ConfigDigests,
    pub nacos_revision: u64,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ResourcePlan {
    InSync,
    /// Copy from the server with this index: 0 is old, 1 is new.
    CopyFrom(usize),
    Conflict(String),
}

/// Plans the sync of one AI resource by the same rules as for a config. `was_deleted` is true for a
/// server that once had the resource but now lacks it; it is used only without a valid baseline.
pub fn plan_sync(
    baseline: Option<&SyncBaseline>,
    clusters: ClusterIds,
    sides: &[ConfigDigests; 2],
    was_deleted: [bool; 2],
) -> ResourcePlan {
    if sides[0] == sides[1] {
        return ResourcePlan::InSync;
    }
    let conflict = |conflict: Conflict| ResourcePlan::Conflict(conflict.to_string());
    let is_replaced = |at: usize| baseline.is_some_and(|it| it.clusters[at] != clusters[at]);
    let from = match (baseline, [0, 1].map(is_replaced)) {
        (Some(baseline), [false, false]) => {
            let from = changed_side(&baseline.configs, sides);
            return from.map_or_else(|| conflict(Conflict::BothChanged), ResourcePlan::CopyFrom);
        }
        (_, [true, false]) if sides[0].is_empty() => 1,
        (_, [false, true]) if sides[1].is_empty() => 0,
        // The resource on a restored server may have been changed or deleted since the backup.
        (_, [true, false] | [false, true]) => return conflict(Conflict::ClusterChanged),
        _ => match changed_side(&ConfigDigests::new(), sides) {
            Some(from) => from,
            None => return conflict(Conflict::NoBaseline),
        },
    };
    match was_deleted[1 - from] {
        true => ResourcePlan::Conflict(conflicts::early_deletion_reason(1 - from)),
        false => ResourcePlan::CopyFrom(from),
    }
}

/// Returns the index of the server that changed the differing configs, if only one did. Configs
/// that are equal on both servers are ignored, so that an interrupted copy resumes.
fn changed_side(baseline: &ConfigDigests, sides: &[ConfigDigests; 2]) -> Option<usize> {
    let [old, new] = sides;
    let differing = || old.keys().chain(new.keys()).filter(|key| old.get(*key) != new.get(*key));
    let has_changed =
        |side: &ConfigDigests| differing().any(|key| side.get(key) != baseline.get(key));
    let [old, new] = sides.each_ref().map(has_changed);
    (old != new).then_some(usize::from(new))
}

#[cfg(test)]
mod tests {
    use super::*;
    use nacre_shards::config::md5::Md5;

    /// Builds one config per word: the first letter is its name, and the whole word is its content.
    fn digests_of(words: &str) -> ConfigDigests {
        words.split_whitespace().map(|it| (it[..1].to_owned(), Md5::digest(it).into())).collect()
    }

    fn clusters(ids: [u128; 2]) -> ClusterIds {
        ids.map(|id| Some(ClusterId(id)))
    }

    fn baseline_of(words: &str) -> SyncBaseline {
        SyncBaseline { clusters: clusters([1, 2]), configs: digests_of(words), nacos_revision: 0 }
    }

    #[test]
    fn changes_on_both_sides_conflict_instead_of_merging() {
        let conflict = || ResourcePlan::Conflict(Conflict::BothChanged.to_string());
        for (base, old, new, expected) in [
            ("", "r1 a1", "r1 a1", ResourcePlan::InSync),
            ("", "r1 a1", "", ResourcePlan::CopyFrom(0)),
            ("", "r1 a1", "a1", ResourcePlan::CopyFrom(0)),
            ("", "r1", "r2", conflict()),
            ("r1 a1", "r1 a1", "r2 a1 b1", ResourcePlan::CopyFrom(1)),
            ("r1 a1", "r1 a1 b1", "r2 a1 b1", ResourcePlan::CopyFrom(1)),
            ("r1 a1", "", "r1 a1", ResourcePlan::CopyFrom(0)),
            ("r1 a1", "r1 a2", "r2 a1", conflict()),
            ("r1 a1", "", "r1 a1 b1", conflict()),
        ] {
            let sides = [digests_of(old), digests_of(new)];
            let was_deleted = sides.each_ref().map(ConfigDigests::is_empty);
            let found = plan_sync(Some(&baseline_of(base)), clusters([1, 2]), &sides, was_deleted);
            assert_eq!(found, expected, "{base} | {old} | {new}");
        }
    }

    #[test]
    fn without_a_valid_baseline_a_deleted_resource_is_a_conflict_and_is_not_copied_back() {
        let conflict = |conflict: Conflict| ResourcePlan::Conflict(conflict.to_string());
        let deleted = |at| ResourcePlan::Conflict(conflicts::early_deletion_reason(at));
        for (base, ids, old, new, was_deleted, expected) in [
            (None, [1, 2], "r1", "", [false, false], ResourcePlan::CopyFrom(0)),
            (None, [1, 2], "r1", "", [false, true], deleted(1)),
            (None, [1, 2], "", "r1", [true, false], deleted(0)),
            (None, [1, 2], "r1", "r2", [false, false], conflict(Conflict::NoBaseline)),
            (Some(""), [3, 2], "r1", "", [false, false], conflict(Conflict::ClusterChanged)),
            (Some("r2"), [1, 3], "r2", "r1", [false, false], conflict(Conflict::ClusterChanged)),
            (Some("r1"), [1, 3], "r1", "", [false, false], ResourcePlan::CopyFrom(0)),
            (Some("r1"), [3, 2], "", "r1", [true, false], deleted(0)),
            (Some("r1"), [3, 4], "", "r1", [false, false], ResourcePlan::CopyFrom(1)),
        ] {
            let sides = [digests_of(old), digests_of(new)];
            let found =
                plan_sync(base.map(baseline_of).as_ref(), clusters(ids), &sides, was_deleted);
            assert_eq!(found, expected, "{base:?} | {ids:?} | {old} | {new}");
        }
    }
}
