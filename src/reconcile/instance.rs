//! Reconciliation rules for persistent instances.
//!
//! Unlike a config, an instance has no history, so a change can be attributed to a user only if the
//! server has not restarted. And a registration matters even if the content is unchanged, because a
//! client that migrates to the other server registers its copy there again.
//!
//! Callers follow the crate's protocol, but use this module's [`decide`], and store the result of
//! [`LastRegistrations::after_in_sync`] or [`LastRegistrations::after_write`] with each baseline.

use crate::{Baseline, Decision, Observation, Replica};
use serde::{Deserialize, Serialize};

/// A number that changes each time the instance is registered, to detect re-registrations.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RegistrationStamp {
    pub value: u64,
    /// True if the stamp changes only on a registration, never on a health check or a restart.
    pub is_exact: bool,
}

/// The observed facts about an instance on one server, other than its version.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct InstanceEvidence {
    /// The registration stamp; `None` if the instance is absent or the server does not report one.
    pub stamp: Option<RegistrationStamp>,
    /// True if neither the server nor the caller restarted since this side matched the baseline.
    pub is_watched: bool,
}

/// An instance's last registration on one side, as recorded in the baseline.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastRegistration {
    pub stamp: Option<u64>,
    /// True if a client has re-registered the instance here, so it is no longer only a synced copy.
    pub is_claimed: bool,
}

/// The instance-specific part of a baseline: the last registration on each side.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastRegistrations {
    pub local: LastRegistration,
    pub remote: LastRegistration,
}

/// Why a write that the version comparison allows might still undo a user's change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WriteAmbiguity {
    /// The change on this side may come from a restore or from data loss, not from a user.
    Unwatched(Replica),
    /// The write would replace or delete an instance that a client registered on this side.
    Registered(Replica),
    /// This side does not report whether a client has registered the instance to be deleted.
    Unreported(Replica),
}

/// Like [`crate::decide`], but fails if the resulting write might undo a user's change.
///
/// # Errors
/// Returns the [`WriteAmbiguity`], which the caller treats as a conflict.
pub fn decide<D: Clone + Eq>(
    baseline: Option<&Baseline<D>>,
    registrations: &LastRegistrations,
    observed: &Observation<D>,
    evidence: &dyn Fn(Replica) -> InstanceEvidence,
) -> Result<Decision, WriteAmbiguity> {
    let decision = crate::decide(baseline, observed);
    let (Decision::Copy { to: target } | Decision::Delete { from: target }) = decision else {
        return Ok(decision);
    };
    // Without a valid baseline, the write can only create a missing instance, which is safe.
    if baseline.is_none_or(|it| it.cluster != observed.cluster) {
        return Ok(decision);
    }
    if !evidence(target.other()).is_watched {
        return Err(WriteAmbiguity::Unwatched(target.other()));
    }
    let (recorded, is_deletion) =
        (registrations.for_side(target), decision != Decision::Copy { to: target });
    match evidence(target).stamp.zip(recorded.stamp) {
        Some((stamp, before)) if stamp.value != before => Err(WriteAmbiguity::Registered(target)),
        _ if is_deletion && recorded.is_claimed => Err(WriteAmbiguity::Registered(target)),
        None if is_deletion => Err(WriteAmbiguity::Unreported(target)),
        _ => Ok(decision),
    }
}

impl LastRegistration {
    fn with_observed_stamp(self, stamp: Option<RegistrationStamp>, is_own_write: bool) -> Self {
        let Some(stamp) = stamp else { return Self::default() };
        let is_event = stamp.is_exact && self.stamp.is_some_and(|it| it != stamp.value);
        Self { stamp: Some(stamp.value), is_claimed: self.is_claimed || is_event && !is_own_write }
    }
}

impl LastRegistrations {
    fn for_side(&self, side: Replica) -> LastRegistration {
        match side {
            Replica::Local => self.local,
            Replica::Remote => self.remote,
        }
    }

    fn from_fn(registration: impl Fn(Replica) -> LastRegistration) -> Self {
        Self { local: registration(Replica::Local), remote: registration(Replica::Remote) }
    }

    /// The value to store after [`Decision::InSync`]. `pending` is the side with a pending write.
    #[must_use]
    pub fn after_in_sync(
        &self,
        pending: Option<Replica>,
        stamp: &dyn Fn(Replica) -> Option<RegistrationStamp>,
    ) -> Self {
        Self::from_fn(|side| {
            self.for_side(side).with_observed_stamp(stamp(side), pending == Some(side))
        })
    }

    /// The registrations to store after a write to `target` that produced the stamp `written`.
    #[must_use]
    pub fn after_write(
        &self,
        target: Replica,
        source: Option<RegistrationStamp>,
        written: Option<RegistrationStamp>,
    ) -> Self {
        self.after_in_sync(Some(target), &|side| if side == target { written } else { source })
    }
}

#[cfg(test)]
mod tests;
