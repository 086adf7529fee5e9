//! Decides whether a directory is older than the version that its source last applied. No I/O.

use super::revision::{GitCheckout, Revision};
use serde::Deserialize;
use std::cmp::Ordering;

#[derive(Debug, Deserialize)]
pub struct ApplyLogEntry {
    pub number: u64,
    /// The config group that was applied; empty for all groups.
    pub group: String,
    pub digest: String,
    pub revision: String,
}

/// Why a directory is outdated, so that applying it would revert a more recent apply.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OutdatedReason {
    OlderCommit,
    OtherBranch,
    /// The files match an earlier apply. Without a commit ID, a revert looks like a stale rerun.
    RepeatedFiles,
}

impl OutdatedReason {
    pub fn message(self) -> &'static str {
        match self {
            Self::OlderCommit => "this source has applied a newer commit",
            Self::OtherBranch => "this source has applied a commit that the checkout lacks",
            Self::RepeatedFiles => "this source has applied these files before, and others since",
        }
    }
}

#[derive(Debug, Default)]
pub struct ApplyCandidate {
    /// The config group that is being applied; empty for all groups.
    pub group: String,
    pub digest: String,
    pub checkout: GitCheckout,
}

impl ApplyCandidate {
    /// Returns why this directory is outdated, if it is. `log` lists earlier applies that overlap
    /// the group, oldest first. `has_seen` says whether this working copy contained an apply's
    /// result, in which case differences from that apply are deliberate edits.
    pub fn outdated_reason(
        &self,
        log: &[ApplyLogEntry],
        has_seen: &dyn Fn(&ApplyLogEntry) -> bool,
    ) -> Option<OutdatedReason> {
        let mut groups = Vec::new();
        for (index, last) in log.iter().enumerate().rev() {
            if !groups.contains(&&last.group) {
                groups.push(&last.group);
                let outdated = self.check_against_last_apply(last, &log[..index]);
                if outdated.is_some_and(|it| it != OutdatedReason::RepeatedFiles || !has_seen(last))
                {
                    return outdated;
                }
            }
            if last.group.is_empty() || last.group == self.group {
                break;
            }
        }
        None
    }

    fn check_against_last_apply(
        &self,
        last: &ApplyLogEntry,
        earlier: &[ApplyLogEntry],
    ) -> Option<OutdatedReason> {
        let GitCheckout { revision: current, ancestors, is_complete } = &self.checkout;
        let applied = Revision::parse(&last.revision);
        if !current.id.is_empty() && current.id != applied.id {
            if ancestors.contains(&applied.id) {
                return None;
            }
            let by_time =
                current.time.zip(applied.time).map(|(current, applied)| current.cmp(&applied));
            let was_applied =
                earlier.iter().any(|it| Revision::parse(&it.revision).id == current.id);
            if was_applied || applied.parent == current.id || by_time == Some(Ordering::Less) {
                return Some(OutdatedReason::OlderCommit);
            }
            // Only an ID with a commit time is surely from Git; others may come from `--revision`.
            if *is_complete && applied.time.is_some() {
                return Some(OutdatedReason::OtherBranch);
            }
            if by_time != Some(Ordering::Equal) {
                return None;
            }
        }
        let is_same = |it: &ApplyLogEntry| it.digest == self.digest && it.group == self.group;
        (!is_same(last) && earlier.iter().any(is_same)).then_some(OutdatedReason::RepeatedFiles)
    }
}

#[cfg(test)]
mod tests {
    use super::OutdatedReason::*;
    use super::*;

    #[test]
    fn outdated_directory_is_detected_by_ancestry_then_commit_time_then_digest() {
        let applied = |(group, digest, revision): (&str, &str, &str)| ApplyLogEntry {
            number: 0,
            group: group.into(),
            digest: digest.into(),
            revision: revision.into(),
        };
        let log = [("", "old", "a 10"), ("", "new", "c 30 b"), ("G", "g", "d 40 c")].map(applied);
        for (digest, revision, ancestors, is_complete, expected) in [
            ("old", "e 5 d", "c d", false, None),
            ("old", "f 50 e", "e", false, None),
            ("old", "f", "", false, None),
            ("old", "f 40 e", "e", false, Some(RepeatedFiles)),
            ("old", "", "", false, Some(RepeatedFiles)),
            ("other", "", "", false, None),
            ("old", "a", "", false, Some(OlderCommit)),
            ("new", "c 30 b", "a b", true, Some(OlderCommit)),
            ("other", "b 20 a", "a", false, Some(OlderCommit)),
            ("other", "x 50 c", "a b c", true, Some(OtherBranch)),
        ] {
            let ancestors = ancestors.split_whitespace().map(Into::into).collect();
            let checkout =
                GitCheckout { revision: Revision::parse(revision), ancestors, is_complete };
            let candidate =
                ApplyCandidate { group: String::new(), digest: digest.into(), checkout };
            assert_eq!(
                candidate.outdated_reason(&log, &|_| false),
                expected,
                "{digest} {revision}"
            );
            let edited = expected.filter(|it| *it != RepeatedFiles);
            assert_eq!(candidate.outdated_reason(&log, &|_| true), edited, "{digest} {revision}");
        }
    }
}
