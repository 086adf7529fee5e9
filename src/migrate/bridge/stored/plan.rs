//! What the bridge does with one item: [`decide`], and the evidence that only the bridge has.

use crate::bridge::access::Reading;
use crate::bridge::journal::{Digest, Entry};
use crate::bridge::options::{Options, SIDE_NAMES, index};
use crate::configs::REPLAY_USER;
use crate::item::Item;
use nacre_reconcile::{ClusterId, Conflict, Decision, Observation, Replica, decide};

pub const MASS_DELETION: &str = "paused: more deletions than --max-deletions allows";

/// What is known about an item besides its two versions.
pub struct Evidence<'a> {
    pub entry: Option<&'a Entry>,
    pub old_cluster: Option<ClusterId>,
    /// An earlier read returned the same versions.
    pub is_stable: bool,
    /// For each server: it has not restarted since it last had the baseline's version.
    pub is_watched: [bool; 2],
    /// The histories show that the change does not descend from the baseline.
    pub lineage_conflict: Option<Conflict>,
    /// An import has copied it, so both servers once had it.
    pub is_imported: bool,
    /// Its deletion waits for confirmation.
    pub is_paused: bool,
    /// The server whose version a user wants to keep.
    pub request: Option<Replica>,
}

pub enum Plan {
    InSync,
    Write {
        target: Replica,
        is_confirmed: bool,
    },
    Conflict(String),
    /// The observation may be a stale read.
    ReadAgain,
}

pub fn plan(
    item: &Item,
    readings: &[Reading; 2],
    seen: &Observation<Digest>,
    evidence: &Evidence<'_>,
    options: &Options,
) -> Plan {
    if seen.local.digest == seen.remote.digest {
        return Plan::InSync;
    }
    if let Some(keep) = evidence.request {
        return Plan::Write { target: keep.other(), is_confirmed: true };
    }
    let is_replayed =
        |side| readings[index(side)].config().is_some_and(|it| it.user == REPLAY_USER);
    let winner = options.mode.winner();
    let target = match is_replayed(Replica::Local) || is_replayed(Replica::Remote) {
        true => Err("an import is running or was interrupted; run it again".to_owned()),
        false => target(item, seen, evidence),
    };
    let (target, needs_second_read) = match target {
        // Lists of instances lag behind writes, and have no revision that would show it.
        Ok(target) => (target, matches!(item, Item::Instance(..))),
        Err(_) if options.overwrite && !is_replayed(winner) => (winner.other(), true),
        Err(reason) => return Plan::Conflict(reason),
    };
    if evidence.is_paused && seen.version(target.other()).digest.is_none() {
        Plan::Conflict(MASS_DELETION.to_owned())
    } else if needs_second_read && !evidence.is_stable {
        Plan::ReadAgain
    } else {
        Plan::Write { target, is_confirmed: false }
    }
}

/// The server to write to, or the reason of the conflict. The versions differ.
fn target(
    item: &Item,
    seen: &Observation<Digest>,
    evidence: &Evidence<'_>,
) -> Result<Replica, String> {
    let is_same_old = |entry: &Entry| entry.old_cluster == evidence.old_cluster;
    // An entry of two other servers at the same addresses says nothing.
    let entry = evidence.entry.filter(|it| is_same_old(it) || it.baseline.cluster == seen.cluster);
    let decision = match entry {
        // The old server is a nacre that was restored or replaced.
        Some(entry) if !is_same_old(entry) => match seen.remote.digest {
            None => Decision::Copy { to: Replica::Remote },
            Some(_) => Decision::Conflict(Conflict::RolledBack(Replica::Remote)),
        },
        entry => decide(entry.map(|it| &it.baseline), seen),
    };
    let target = match evidence.lineage_conflict.map_or(decision, Decision::Conflict) {
        Decision::Copy { to: target } | Decision::Delete { from: target } => target,
        Decision::Conflict(Conflict::RolledBack(side)) => {
            let side = SIDE_NAMES[index(side)];
            return Err(format!("the {side} server was restored, lost data or was edited in SQL"));
        }
        Decision::Conflict(conflict) => return Err(conflict.to_string()),
        Decision::InSync => unreachable!("the versions differ"),
    };
    let replaced = seen.version(target);
    let is_valid = entry.is_some_and(|it| is_same_old(it) && it.baseline.cluster == seen.cluster);
    if !is_valid && (evidence.is_imported && entry.is_none() || replaced.revision > Some(0)) {
        let side = SIDE_NAMES[index(target)];
        return Err(format!("deleted on the {side} server before a baseline existed"));
    }
    let source = index(target.other());
    let replaces_instance = matches!(item, Item::Instance(..)) && replaced.digest.is_some();
    if replaces_instance && !evidence.is_watched[source] {
        let side = SIDE_NAMES[source];
        return Err(format!("changed on the {side} server while it or the bridge was down"));
    }
    Ok(target)
}
