//! Reconciliation rules for persistent instances.
//!
//! An instance differs from a config in two ways. It has no history, so a change can be attributed
//! to a user only if the server has not restarted. Also, a registration matters even if the content
//! is unchanged: a client that moves to the server with the copy simply registers there.
//!
//! The caller follows the protocol of the crate with this module's [`decide`]. With each baseline
//! it stores [`Registrations::after_in_sync`] or [`Registrations::after_write`].

use crate::{Baseline, Decision, Observation, Replica};
use serde::{Deserialize, Serialize};

/// A number that changes whenever an instance is registered.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RegistrationStamp {
    pub value: u64,
    /// True if only a registration changes the stamp, and not a health check or a restart.
    pub is_exact: bool,
}

/// What was observed of an instance on one side, besides its version.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct InstanceEvidence {
    /// `None` if the instance is absent, or the server does not report registrations.
    pub stamp: Option<RegistrationStamp>,
    /// True if neither server nor caller has restarted since this side last equalled the baseline.
    pub is_watched: bool,
}

/// The last registration on one side that the baseline accounts for.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Registration {
    pub stamp: Option<u64>,
    /// A client has re-registered the existing instance, so it is no longer just a copy.
    pub is_claimed: bool,
}

/// The instance-specific part of a baseline: the last registration on each side.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Registrations {
    pub local: Registration,
    pub remote: Registration,
}

/// The reason why a write that the versions allow might still undo a user's change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Ambiguity {
    /// The change on this side may be a restore or data loss.
    Unwatched(Replica),
    /// The write would replace or delete a client's registration on this side.
    Registered(Replica),
    /// This side does not report whether a client has registered the instance to be deleted.
    Unreported(Replica),
}

/// Like [`crate::decide`], but fails if the resulting write might undo a user's change.
///
/// # Errors
/// Returns the [`Ambiguity`], which the caller treats as a conflict.
pub fn decide<D: Clone + Eq>(
    baseline: Option<&Baseline<D>>,
    registrations: &Registrations,
    observed: &Observation<D>,
    evidence: &dyn Fn(Replica) -> InstanceEvidence,
) -> Result<Decision, Ambiguity> {
    let decision = crate::decide(baseline, observed);
    let (Decision::Copy { to: target } | Decision::Delete { from: target }) = decision else {
        return Ok(decision);
    };
    // Without a valid baseline, the write can only create a missing instance, which is safe.
    if baseline.is_none_or(|it| it.cluster != observed.cluster) {
        return Ok(decision);
    }
    if !evidence(target.other()).is_watched {
        return Err(Ambiguity::Unwatched(target.other()));
    }
    let (recorded, is_deletion) =
        (registrations.for_side(target), decision != Decision::Copy { to: target });
    match evidence(target).stamp.zip(recorded.stamp) {
        Some((stamp, before)) if stamp.value != before => Err(Ambiguity::Registered(target)),
        _ if is_deletion && recorded.is_claimed => Err(Ambiguity::Registered(target)),
        None if is_deletion => Err(Ambiguity::Unreported(target)),
        _ => Ok(decision),
    }
}

impl Registration {
    fn with_observed_stamp(self, stamp: Option<RegistrationStamp>, is_own_write: bool) -> Self {
        let Some(stamp) = stamp else { return Self::default() };
        let is_event = stamp.is_exact && self.stamp.is_some_and(|it| it != stamp.value);
        Self { stamp: Some(stamp.value), is_claimed: self.is_claimed || is_event && !is_own_write }
    }
}

impl Registrations {
    fn for_side(&self, side: Replica) -> Registration {
        match side {
            Replica::Local => self.local,
            Replica::Remote => self.remote,
        }
    }

    fn from_fn(registration: impl Fn(Replica) -> Registration) -> Self {
        Self { local: registration(Replica::Local), remote: registration(Replica::Remote) }
    }

    /// The state to store after [`Decision::InSync`]. `pending` is the target of a pending write.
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
