//! The interface to health checks of persistent instances: which instances to check, and the
//! results.
//!
//! The checker starts with [`OwnerState::watch_checks`], then takes changes service by service
//! ([`OwnerState::take_checks`]). An instance is reported as a whole each time its address, its
//! cluster's checker or its replicated health changed, and once more when it is removed. Health
//! changes are proposed in batches (`Log::propose_health`). When the Raft log has accepted
//! one, it comes back as a change. One that does not come back was lost (a full disk, a lost
//! leader) and must be proposed again. Proposing the current state changes nothing.

use crate::durable::naming::{Change, Flip, Flips, Named};
use crate::key::ServiceKey;
use crate::limits::{FLIPS_PER_COMMAND_MAX, PROPOSALS_WAITING_MAX};
use crate::naming::replicated::{Checked, Entry, PersistentInstance};
use crate::owner::OwnerState;
use crate::owner::checker::HealthFlip;
use crate::owner::replicated::Log;
use std::cmp::Ordering;
use std::collections::VecDeque;
use std::sync::Arc;

/// A change to the set of checked instances.
#[derive(Debug, Clone, PartialEq)]
pub enum CheckChange {
    /// New or changed.
    Put(Checked),
    /// Deregistered.
    Gone { ip: Box<str>, port: i32 },
}

impl OwnerState {
    /// Starts reporting changes for health checks. Existing instances count as changed.
    pub fn watch_checks(&mut self) {
        let mut checks = VecDeque::new();
        for id in self.services.ids() {
            let Some(service) = self.services.get(id) else { continue };
            let is_kept = service.is_kept();
            if let Some(logged) = service.logged.as_mut().filter(|_| is_kept) {
                logged.check_queued = true;
                checks.push_back(id);
            }
        }
        self.log.checks = Some(checks);
    }

    /// The changes of one service since its last report; `None` if no service has any. Takes some n
    /// × 10 ns for n instances.
    pub fn take_checks(&mut self) -> Option<(ServiceKey, Vec<CheckChange>)> {
        loop {
            let id = self.log.checks.as_mut()?.pop_front()?;
            let Some(service) = self.services.get(id) else { continue };
            let Some(logged) = &mut service.logged else { continue };
            logged.check_queued = false;
            let old = std::mem::replace(&mut logged.given, logged.entry.clone());
            let changes = differences(old.as_deref(), logged.entry.as_deref());
            let key = service.key.clone();
            self.drop_idle(id);
            if !changes.is_empty() {
                return Some((key, changes));
            }
        }
    }
}

impl Log {
    /// Proposes health changes. False: none was proposed, since too many commands wait; retry
    /// later.
    pub fn propose_health(&mut self, flips: &[HealthFlip]) -> bool {
        let commands = flips.len().div_ceil(FLIPS_PER_COMMAND_MAX);
        if self.waiting() + commands > PROPOSALS_WAITING_MAX {
            return false;
        }
        for some in flips.chunks(FLIPS_PER_COMMAND_MAX) {
            let list = Flip::list(some.iter().map(|flip| Flip {
                service: Named::of(&flip.service),
                ip: &flip.ip,
                port: flip.port,
                healthy: flip.healthy,
                seen: flip.revision,
            }));
            self.propose(Change::SetHealth { flips: Flips::of(&list) });
        }
        true
    }
}

fn address(kept: &PersistentInstance) -> (&str, i32) {
    (kept.host.ip(), kept.host.port())
}

/// Both are sorted by address. A change of the service's clusters changes all of its instances.
fn differences(old: Option<&Entry>, new: Option<&Entry>) -> Vec<CheckChange> {
    let instances = |entry: Option<&Entry>| -> Vec<Arc<PersistentInstance>> {
        entry.map(|entry| entry.instances.to_vec()).unwrap_or_default()
    };
    let clusters = |entry: Option<&Entry>| {
        entry.and_then(|entry| entry.explicit.as_ref()).map(|explicit| explicit.clusters.clone())
    };
    let same_clusters = clusters(old).unwrap_or_default() == clusters(new).unwrap_or_default();
    let (before, after) = (instances(old), instances(new));
    let (mut before, mut after) = (&before[..], &after[..]);
    let mut changes = Vec::new();
    loop {
        let order = match (before.first(), after.first()) {
            (None, None) => return changes,
            (Some(_), None) => Ordering::Less,
            (None, Some(_)) => Ordering::Greater,
            (Some(one), Some(other)) if Arc::ptr_eq(one, other) => Ordering::Equal,
            (Some(one), Some(other)) => address(one).cmp(&address(other)),
        };
        if order.is_lt() {
            let host = &before[0].host;
            changes.push(CheckChange::Gone { ip: host.ip().into(), port: host.port() });
        } else if order.is_gt() || !same_clusters || before[0] != after[0] {
            let entry = new.expect("it has this instance");
            changes.push(CheckChange::Put(entry.checked(&after[0])));
        }
        before = &before[usize::from(order.is_le())..];
        after = &after[usize::from(order.is_ge())..];
    }
}
