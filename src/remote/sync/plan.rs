//! Decides what `pull` and `apply` do with one config. No I/O.

use super::state::Record;
use nacre_reconcile::Replica::{Local, Remote};
use nacre_reconcile::{Baseline, ClusterId, Conflict, Decision, Observation, Version};

/// The reason reported when a config that `--prune` would delete is kept.
pub const REASON_NO_FILE: &str = "has no file; --prune deletes the config";
/// The reason for keeping a config that this directory does not manage.
pub const UNMANAGED: &str = "not applied or pulled by this source";

/// A config's MD5 in its file, on the server and in the sync records; `None` where it is absent.
#[derive(Debug, Clone, Default)]
pub struct ConfigVersions {
    pub file: Option<String>,
    pub server: Option<String>,
    /// The versions recorded in this working copy's state file.
    pub record: Record,
    /// Whether the server supports baselines, its records of what each source last applied.
    pub has_baselines: bool,
    /// The MD5 that the server has recorded as last applied from this source directory.
    pub baseline: Option<String>,
    pub owner: Owner,
}

/// The source that applied a config last.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum Owner {
    #[default]
    None,
    ThisSource,
    Other(String),
}

impl ConfigVersions {
    /// Whether this source has applied or pulled the config.
    pub fn is_managed(&self) -> bool {
        self.baseline.is_some() || self.record.base.is_some()
    }

    /// Returns the versions as they will be once `diff` has recorded the server's version.
    pub fn after_diff(&self) -> Self {
        let mut versions = self.clone();
        versions.record.diffed = Some(self.server.clone().unwrap_or_default());
        versions
    }

    /// The MD5 of the server-side content that `apply` is allowed to overwrite.
    fn replaceable_md5(&self) -> Option<&str> {
        let Self { file, server, record, baseline, .. } = self;
        if !self.has_baselines {
            return record.last_seen_md5();
        }
        // This working copy has pulled the server's change, and the file does not just revert it.
        let is_adopted = record.base == *server && file != baseline;
        // Another checkout has applied a version that this working copy has not seen.
        let is_behind = baseline == server && record.last_seen_md5() != server.as_deref();
        match record.base.as_deref() {
            Some(base) if is_adopted || is_behind || baseline.is_none() => Some(base),
            _ => baseline.as_deref(),
        }
    }

    /// Whether the server's config has changed since this source or working copy last synced it.
    pub fn has_changed_on_server(&self) -> bool {
        let base = self.record.base.as_ref().or(self.baseline.as_ref());
        base.is_some() && base != self.server.as_ref()
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Action {
    Unchanged,
    Create,
    Update,
    Delete,
    /// The file and the server differ but are left as they are, for the given reason.
    Keep(&'static str),
    /// The write would overwrite someone else's change, for the given reason.
    Conflict(&'static str),
}

impl Action {
    pub fn is_write(self) -> bool {
        matches!(self, Self::Create | Self::Update | Self::Delete)
    }

    pub fn is_conflict(self) -> bool {
        matches!(self, Self::Conflict(_))
    }

    pub fn name(self) -> &'static str {
        match self {
            Self::Unchanged => "unchanged",
            Self::Create => "create",
            Self::Update => "update",
            Self::Delete => "delete",
            Self::Keep(_) => "keep",
            Self::Conflict(_) => "conflict",
        }
    }

    pub fn reason(self) -> Option<&'static str> {
        match self {
            Self::Keep(reason) | Self::Conflict(reason) => Some(reason),
            _ => None,
        }
    }

    fn for_copy_between(from: &Option<String>, to: &Option<String>) -> Self {
        match (from, to) {
            (None, _) => Self::Delete,
            (_, None) => Self::Create,
            _ => Self::Update,
        }
    }
}

/// Compares the server's config (as `Local`) with its file (as `Remote`), without revisions.
fn decide(versions: &ConfigVersions, base: Option<&str>) -> Decision {
    // A constant cluster ID suffices to detect changes: a restore brings back the baselines
    // together with the configs, and each cluster has its own state file.
    let cluster = ClusterId(0);
    let baseline = base.map(|md5| Baseline {
        cluster,
        digest: Some(md5),
        local_revision: None,
        remote_revision: None,
        pending: None,
    });
    let [local, remote] = [&versions.server, &versions.file]
        .map(|md5| Version { digest: md5.as_deref(), revision: None });
    nacre_reconcile::decide(baseline.as_ref(), &Observation { cluster, local, remote })
}

pub fn decide_pull(versions: &ConfigVersions, prune: bool, force: bool) -> Action {
    let ConfigVersions { file, server, baseline, record, .. } = versions;
    // If the file is missing, ignore the baseline, so that an empty directory pulls every config.
    let base = match file {
        Some(_) if file == baseline || record.base.is_none() => baseline,
        _ => &record.base,
    };
    match decide(versions, base.as_deref()) {
        Decision::InSync => Action::Unchanged,
        _ if server.is_none() && base.is_none() => Action::Keep("not on the server"),
        _ if server.is_none() && !prune => {
            Action::Keep("deleted on the server; --prune deletes the file")
        }
        _ if force => Action::for_copy_between(server, file),
        Decision::Copy { to: Remote } | Decision::Delete { from: Remote } => {
            Action::for_copy_between(server, file)
        }
        Decision::Copy { to: Local } => Action::Keep("edited locally"),
        Decision::Delete { from: Local } => Action::Keep("deleted locally"),
        Decision::Conflict(Conflict::NoBaseline) => {
            Action::Conflict("differs from the server and was never pulled")
        }
        Decision::Conflict(_) => Action::Conflict("changed both locally and on the server"),
    }
}

pub fn decide_apply(versions: &ConfigVersions, prune: bool, force: bool) -> Action {
    let ConfigVersions { file, server, owner, .. } = versions;
    match decide(versions, versions.replaceable_md5()) {
        Decision::InSync => Action::Unchanged,
        _ if file.is_none() && !versions.is_managed() => Action::Keep(UNMANAGED),
        _ if file.is_none() && matches!(owner, Owner::Other(_)) => {
            Action::Keep("belongs to another source")
        }
        _ if file.is_none() && !prune => Action::Keep(REASON_NO_FILE),
        _ if force => Action::for_copy_between(file, server),
        Decision::Copy { to: Local } | Decision::Delete { from: Local } => {
            Action::for_copy_between(file, server)
        }
        Decision::Conflict(Conflict::NoBaseline) => {
            Action::Conflict(match versions.has_baselines {
                true => "exists on the server, but was not applied or pulled by this source",
                false => "exists on the server, but was not pulled or diffed",
            })
        }
        _ if server.is_none() => Action::Conflict("deleted on the server since the last sync"),
        _ if *server == versions.baseline => Action::Conflict(
            "changed on the server by another checkout of this source; config diff reviews and \
             accepts that",
        ),
        _ => Action::Conflict("changed on the server since the last sync"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn all_version_combinations() -> impl Iterator<Item = ConfigVersions> {
        let md5 = |number: u32| ["a", "b", "c"].get(number as usize % 4).map(|it| it.to_string());
        (0..4_096).map(move |number| ConfigVersions {
            file: md5(number),
            server: md5(number >> 2),
            record: Record {
                base: md5(number >> 4),
                diffed: md5(number >> 6),
                ..Record::default()
            },
            baseline: md5(number >> 8).filter(|_| number & 1_024 > 0),
            has_baselines: number & 1_024 > 0,
            owner: if number & 2_048 > 0 { Owner::Other("other".into()) } else { Owner::None },
        })
    }

    #[test]
    fn unrecorded_version_is_not_overwritten_without_force() {
        for it in all_version_combinations() {
            let is_recorded = |md5| md5 == &it.record.base || md5 == &it.baseline;
            assert!(!decide_pull(&it, true, false).is_write() || is_recorded(&it.file), "{it:?}");
            if decide_apply(&it, true, false).is_write() && it.has_baselines {
                assert!(is_recorded(&it.server), "{it:?}");
                assert!(it.file.is_none() || it.file != it.baseline, "it reverts: {it:?}");
            } else if decide_apply(&it, true, false).is_write() {
                assert_eq!(it.server.as_deref(), it.record.last_seen_md5(), "{it:?}");
            }
        }
    }

    #[test]
    fn only_prune_deletes_configs_and_only_those_that_the_source_manages() {
        for it in all_version_combinations() {
            assert_ne!(decide_pull(&it, false, true), Action::Delete);
            assert_ne!(decide_apply(&it, false, true), Action::Delete);
            if decide_apply(&it, true, true) == Action::Delete {
                assert!(it.baseline.is_some() || it.record.base.is_some(), "{it:?}");
                assert_eq!(it.owner, Owner::None, "{it:?}");
            }
        }
    }
}
