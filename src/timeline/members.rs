//! Notices that a member's files are gone, and with them the events of its own clients.

use crate::snapshot::{Gap, GapCause};
use crate::stream::Stream;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Beyond this number, the oldest lost timeline is forgotten.
const LOST_MAX: usize = 64;

/// When a node's files were created; 0 if an earlier release has created them.
pub type TimelineId = u64;

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct MemberTimelines {
    /// By the member's address.
    current: BTreeMap<String, TimelineId>,
    /// Oldest first.
    pub(crate) lost: Vec<LostTimeline>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct LostTimeline {
    pub node: String,
    pub gap: Gap,
}

impl MemberTimelines {
    pub fn contains(&self, member: &str) -> bool {
        self.current.contains_key(member)
    }

    /// On the leader: compares the members, and the timelines that they report, with the known
    /// ones.
    pub fn update(
        &mut self,
        members: &[String],
        reports: &[(String, Option<TimelineId>)],
        now_ms: u64,
    ) {
        for (node, id) in reports.iter().filter(|(node, _)| members.contains(node)) {
            let known = self.current.entry(node.clone()).or_insert(id.unwrap_or(0));
            if let Some(id) = *id
                && id > *known
            {
                let from_ms = std::mem::replace(known, id);
                self.add_gap(node.clone(), GapCause::NodeReplaced, from_ms, id);
            }
        }

        let removed = self.current.extract_if(.., |node, _| !members.contains(node));
        for (node, id) in Vec::from_iter(removed) {
            self.add_gap(node, GapCause::NodeRemoved, id, now_ms);
        }
    }

    fn add_gap(&mut self, node: String, cause: GapCause, from_ms: u64, to_ms: u64) {
        if self.lost.len() >= LOST_MAX {
            self.lost.remove(0);
        }

        // The other nodes have copies of all other events.
        let gap = Gap { cause, stream: Some(Stream::Instances), from_ms, to_ms, count: None };
        self.lost.push(LostTimeline { node, gap });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_lost_files_leave_a_gap_and_gaps_are_limited() {
        let mut timelines = MemberTimelines::default();
        let members = ["a", "c", "b"].map(str::to_owned);
        for (node, id) in [("a", None), ("b", Some(5)), ("a", Some(0)), ("b", None), ("c", Some(7))]
        {
            timelines.update(&members, &[(node.into(), id)], 8);
        }
        timelines.update(&members[..2], &[("a".into(), Some(9))], 12);

        let gaps = timelines.lost.iter().map(|it| (&*it.node, it.gap.from_ms, it.gap.to_ms));
        assert_eq!(Vec::from_iter(gaps), [("a", 0, 9), ("b", 5, 12)]);

        (10..100).for_each(|id| timelines.update(&members, &[("a".into(), Some(id))], id));
        assert_eq!(timelines.lost.len(), LOST_MAX);
    }
}
