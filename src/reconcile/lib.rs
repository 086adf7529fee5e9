//! Three-way reconciliation of one item that nacre and another system both store. No I/O, no clock.
//!
//! The caller reads both sides into an [`Observation`], calls [`decide`] with the [`Baseline`] it
//! stored for the item, and acts on the [`Decision`]:
//!
//! - `InSync`: store [`Observation::synced_baseline`].
//! - `Copy` or `Delete`: store [`Observation::baseline_before_write`], write on the condition that
//!   the
//!   target is still as observed, then store [`Observation::baseline_after_write`]. If the target
//!   rejects
//!   the write, store the previous baseline again. If the outcome is unknown, change nothing.
//! - `Conflict`: report it and write nothing, unless the user chose a winner
//!   ([`Observation::resolve_to`]). A stale read also looks like a conflict, so decide again later.
//!
//! [`instance`] adds the rules for persistent instances.

#![cfg_attr(not(test), warn(unused_crate_dependencies))]

pub mod deletions;
pub mod diff;
pub mod instance;
pub mod merge;

use serde::{Deserialize, Serialize};
use std::fmt;
use std::num::ParseIntError;

/// The id of a nacre cluster. `nacre restore` and `nacre cluster recover` generate a new one, so it
/// is also the restore epoch. Serialized as 32 hexadecimal digits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct ClusterId(pub u128);

impl fmt::Display for ClusterId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", self.0)
    }
}

impl From<ClusterId> for String {
    fn from(id: ClusterId) -> Self {
        id.to_string()
    }
}

impl TryFrom<String> for ClusterId {
    type Error = ParseIntError;

    fn try_from(hex: String) -> Result<Self, Self::Error> {
        u128::from_str_radix(&hex, 16).map(Self)
    }
}

/// One of the two systems that store an item, also called a side.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Replica {
    /// This nacre cluster.
    Local,
    /// The other system: Nacos or Kubernetes.
    Remote,
}

impl Replica {
    #[must_use]
    pub fn other(self) -> Self {
        match self {
            Self::Local => Self::Remote,
            Self::Remote => Self::Local,
        }
    }
}

/// The state of an item on one side. `D` is a digest of the content.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Version<D> {
    /// The digest of the item's content; `None` if the item does not exist.
    pub digest: Option<D>,
    /// A number that increases with every write and deletion of the item, and may increase for
    /// other reasons. `Some(0)` if the side records deletions but has no record for an absent item.
    /// `None` if the side has no revisions: every change is then attributed to a user.
    pub revision: Option<u64>,
}

/// The last state of an item in which nacre and the remote system agreed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Baseline<D> {
    /// The baseline is valid for this cluster only.
    pub cluster: ClusterId,
    /// The content's digest. `None` is a tombstone, so that a restore cannot revive a deleted item.
    pub digest: Option<D>,
    /// The highest revision seen on each side. Only a change above it counts as a user's edit.
    pub local_revision: Option<u64>,
    pub remote_revision: Option<u64>,
    /// A write that was started and whose outcome is unknown.
    #[serde(default = "Option::default", skip_serializing_if = "Option::is_none")]
    pub pending: Option<Box<PendingWrite<D>>>,
}

/// A write with an unknown outcome that overwrites `replaced` with `source` on the `target` side.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PendingWrite<D> {
    pub target: Replica,
    pub source: Version<D>,
    pub replaced: Version<D>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Observation<D> {
    pub cluster: ClusterId,
    pub local: Version<D>,
    pub remote: Version<D>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Decision {
    InSync,
    /// Create or update the item with the content of the other side.
    Copy {
        to: Replica,
    },
    Delete {
        from: Replica,
    },
    Conflict(Conflict),
}

/// The reason why neither side may overwrite the other.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Conflict {
    NoBaseline,
    ClusterChanged,
    BothChanged,
    /// This side differs from the baseline but has no newer revision. The cause is a restore, data
    /// loss, an edit that bypassed the API, or a stale read.
    RolledBack(Replica),
    /// A write had an unknown outcome, and the item on its target side has changed since then.
    InterruptedWrite,
}

impl fmt::Display for Conflict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::NoBaseline => "the sides differ and have no baseline",
            Self::ClusterChanged => "nacre was restored or replaced since the last sync",
            Self::BothChanged => "both sides changed since the last sync",
            Self::RolledBack(Replica::Local) => "nacre changed without a newer revision",
            Self::RolledBack(Replica::Remote) => "the remote side changed without a newer revision",
            Self::InterruptedWrite => "the item changed after an interrupted write",
        })
    }
}

/// Decides how to reconcile an item. One side's content is replaced or deleted only if it still
/// equals a valid baseline, and the other side has changed with a newer revision.
pub fn decide<D: Clone + Eq>(baseline: Option<&Baseline<D>>, seen: &Observation<D>) -> Decision {
    if seen.local.digest == seen.remote.digest {
        return Decision::InSync;
    }
    let Some(baseline) = baseline else {
        return match (&seen.local.digest, &seen.remote.digest) {
            (None, _) => Decision::Copy { to: Replica::Local },
            (_, None) => Decision::Copy { to: Replica::Remote },
            _ => Decision::Conflict(Conflict::NoBaseline),
        };
    };
    if baseline.cluster != seen.cluster {
        // After a restore, a local-only item may be one that was deleted since the backup.
        return match seen.local.digest {
            None => Decision::Copy { to: Replica::Local },
            Some(_) => Decision::Conflict(Conflict::ClusterChanged),
        };
    }
    let Some(baseline) = baseline.resolve_pending_write(seen) else {
        return Decision::Conflict(Conflict::InterruptedWrite);
    };
    let has_changed = |side| seen.version(side).digest != baseline.digest;
    for side in [Replica::Local, Replica::Remote] {
        if has_changed(side) && !is_newer(seen.version(side).revision, baseline.revision(side)) {
            return Decision::Conflict(Conflict::RolledBack(side));
        }
    }
    match (has_changed(Replica::Local), has_changed(Replica::Remote)) {
        (true, false) => seen.resolve_to(Replica::Local),
        (false, true) => seen.resolve_to(Replica::Remote),
        _ => Decision::Conflict(Conflict::BothChanged),
    }
}

fn is_newer(revision: Option<u64>, than: Option<u64>) -> bool {
    revision.zip(than).is_none_or(|(revision, than)| revision > than)
}

impl<D: Clone + Eq> Baseline<D> {
    /// The highest revision seen on one side.
    pub fn revision(&self, side: Replica) -> Option<u64> {
        match side {
            Replica::Local => self.local_revision,
            Replica::Remote => self.remote_revision,
        }
    }

    /// Returns this baseline with its pending write resolved, or `None` if the outcome is unknown.
    fn resolve_pending_write(&self, seen: &Observation<D>) -> Option<Self> {
        let Some(write) = &self.pending else { return Some(self.clone()) };
        let target = seen.version(write.target);
        if *target == write.replaced {
            return Some(Self { pending: None, ..self.clone() });
        }
        let is_applied = target.digest == write.source.digest
            && is_newer(target.revision, write.replaced.revision);
        is_applied
            .then(|| Self::after_copy(self.cluster, &write.source, write.target, target.revision))
    }

    fn after_copy(
        cluster: ClusterId,
        source: &Version<D>,
        to: Replica,
        written: Option<u64>,
    ) -> Self {
        let (local_revision, remote_revision) = match to {
            Replica::Local => (written, source.revision),
            Replica::Remote => (source.revision, written),
        };
        let digest = source.digest.clone();
        Self { cluster, digest, local_revision, remote_revision, pending: None }
    }
}

impl<D: Clone + Eq> Observation<D> {
    pub fn version(&self, side: Replica) -> &Version<D> {
        match side {
            Replica::Local => &self.local,
            Replica::Remote => &self.remote,
        }
    }

    pub fn resolve_to(&self, winner: Replica) -> Decision {
        match self.version(winner).digest {
            _ if self.local.digest == self.remote.digest => Decision::InSync,
            Some(_) => Decision::Copy { to: winner.other() },
            None => Decision::Delete { from: winner.other() },
        }
    }

    /// Returns the baseline to store after [`Decision::InSync`]. Its revisions never decrease; if a
    /// stale read lowered them, the current content would later look like a new change. Stale reads
    /// are detectable only with a valid `previous`, so without one both reads must be current.
    pub fn synced_baseline(&self, previous: Option<&Baseline<D>>) -> Baseline<D> {
        let highest = |side| {
            let valid = previous.filter(|it| side == Replica::Remote || it.cluster == self.cluster);
            let pending = valid.and_then(|it| it.pending.as_ref()).filter(|it| it.target != side);
            let recorded = valid.and_then(|it| it.revision(side));
            self.version(side).revision.max(recorded).max(pending.and_then(|it| it.source.revision))
        };
        // Keep a pending write that the target does not show yet. It may still have been applied,
        // so the target's next change could be that write instead of a user's edit.
        let invisible = previous
            .filter(|it| it.cluster == self.cluster)
            .and_then(|it| it.pending.as_ref())
            .filter(|it| !is_newer(self.version(it.target).revision, it.replaced.revision));
        let pending = invisible.map(|write| {
            let (target, origin) = (write.target, write.target.other());
            let source = Version { digest: self.local.digest.clone(), revision: highest(origin) };
            let replaced = Version { revision: write.replaced.revision, ..source.clone() };
            Box::new(PendingWrite { target, source, replaced })
        });
        Baseline {
            cluster: self.cluster,
            digest: self.local.digest.clone(),
            local_revision: highest(Replica::Local),
            remote_revision: highest(Replica::Remote),
            pending,
        }
    }

    /// Returns the baseline, if any, that marks a write to `target` as pending. Store it first, or
    /// a user's revert made before [`Self::baseline_after_write`] is stored would be overwritten.
    pub fn baseline_before_write(
        &self,
        previous: Option<&Baseline<D>>,
        target: Replica,
    ) -> Option<Baseline<D>> {
        let resolved =
            previous.filter(|it| it.cluster == self.cluster)?.resolve_pending_write(self)?;
        let source = self.version(target.other()).clone();
        let write = PendingWrite { target, source, replaced: self.version(target).clone() };
        Some(Baseline { pending: Some(Box::new(write)), ..resolved })
    }

    pub fn baseline_after_write(&self, target: Replica, written: Option<u64>) -> Baseline<D> {
        Baseline::after_copy(self.cluster, self.version(target.other()), target, written)
    }
}

#[cfg(test)]
mod tests;
