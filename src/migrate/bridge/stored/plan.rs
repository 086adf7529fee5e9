//! Plans how to sync one item between two servers, using [`decide`] and the bridge's own evidence.

use crate::bridge::access::ItemState;
use crate::bridge::conflicts;
use crate::bridge::journal::{Digest, Entry};
use crate::bridge::options::{BridgeOptions, SIDE_NAMES, index};
use crate::item::Item;
use nacre_reconcile::instance::{self, WriteAmbiguity};
use nacre_reconcile::{ClusterId, Conflict, Decision, Observation, Replica, decide};

pub const MASS_DELETION: &str = "paused: more deletions than --max-deletions allows";

pub struct ItemEvidence<'a> {
    pub entry: Option<&'a Entry>,
    pub old_cluster: Option<ClusterId>,
    /// An earlier read of the item returned the same versions on both servers.
    pub is_stable: bool,
    /// For each server, true if it has not restarted since it last held the last synced version.
    pub has_stayed_up: [bool; 2],
    /// Set if the config histories show that the change was not based on the last synced version.
    pub lineage_conflict: Option<Conflict>,
    /// An import has copied the item, so both servers once had it.
    pub is_imported: bool,
    /// The item's deletion is paused until a user confirms it.
    pub is_paused: bool,
    /// The server whose version a user wants to keep.
    pub request: Option<Replica>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WriteReason {
    /// Comparing with the last synced version shows that the write loses no change.
    Baseline,
    /// `--conflict overwrite` resolves the conflict.
    Overwrite,
    /// A user has resolved the conflict with `nacre bridge-resolve`.
    Request,
}

pub enum ItemPlan {
    InSync,
    Write {
        target: Replica,
        write_reason: WriteReason,
    },
    Conflict(String),
    /// Read the item again before acting, because the observed versions may be stale.
    ReadAgain,
}

pub fn plan_item(
    item: &Item,
    states: &[ItemState; 2],
    observed: &Observation<Digest>,
    evidence: &ItemEvidence<'_>,
    options: &BridgeOptions,
) -> ItemPlan {
    if observed.local.digest == observed.remote.digest {
        return ItemPlan::InSync;
    }
    if let Some(keep) = evidence.request {
        return ItemPlan::Write { target: keep.other(), write_reason: WriteReason::Request };
    }
    let is_replayed = |side| states[index(side)].config().is_some_and(|it| it.is_replay);
    let winner = options.mode.winner();
    let target = match is_replayed(Replica::Local) || is_replayed(Replica::Remote) {
        true => Err("an import is running or was interrupted; run it again".to_owned()),
        false => choose_write_target(item, states, observed, evidence),
    };
    let may_overwrite = options.overwrite && !is_replayed(winner);
    // With `overwrite`, a one-way sync reverts changes on its target, but keeps extra items there.
    let is_reverted =
        |target| !options.mode.writes_to(target) && observed.version(winner).digest.is_some();
    let (target, write_reason) = match target {
        Ok(target) if !may_overwrite || !is_reverted(target) => (target, WriteReason::Baseline),
        Err(reason) if !may_overwrite => return ItemPlan::Conflict(reason),
        _ => (winner.other(), WriteReason::Overwrite),
    };
    // Read instances twice: their lists lag behind writes, and have no revision to detect that.
    let needs_second_read =
        write_reason == WriteReason::Overwrite || matches!(item, Item::Instance(..));
    if evidence.is_paused && observed.version(target.other()).digest.is_none() {
        ItemPlan::Conflict(MASS_DELETION.to_owned())
    } else if needs_second_read && !evidence.is_stable {
        ItemPlan::ReadAgain
    } else {
        ItemPlan::Write { target, write_reason }
    }
}

/// Picks the server to overwrite when an item's two versions differ, or explains the conflict.
fn choose_write_target(
    item: &Item,
    states: &[ItemState; 2],
    observed: &Observation<Digest>,
    evidence: &ItemEvidence<'_>,
) -> Result<Replica, String> {
    let is_same_old = |entry: &Entry| entry.old_cluster == evidence.old_cluster;
    // Ignore a journal entry from an earlier pair of servers that had the same addresses.
    let entry =
        evidence.entry.filter(|it| is_same_old(it) || it.baseline.cluster == observed.cluster);
    let decision = match entry {
        // The migration's old server is a nacre that was restored or replaced since the last sync.
        Some(entry) if !is_same_old(entry) => match observed.remote.digest {
            None => Decision::Copy { to: Replica::Remote },
            Some(_) => Decision::Conflict(Conflict::RolledBack(Replica::Remote)),
        },
        Some(entry) if matches!(item, Item::Instance(..)) => {
            let evidence = |side| instance::InstanceEvidence {
                stamp: states[index(side)].stamp,
                is_watched: evidence.has_stayed_up[index(side)],
            };
            instance::decide(Some(&entry.baseline), &entry.registrations, observed, &evidence)
                .map_err(describe_ambiguity)?
        }
        entry => decide(entry.map(|it| &it.baseline), observed),
    };
    let content = |side| observed.version(side).digest.map(|it| it.content);
    let target = match evidence.lineage_conflict.map_or(decision, Decision::Conflict) {
        Decision::Copy { to: target } | Decision::Delete { from: target } => target,
        Decision::Conflict(_) if content(Replica::Local) == content(Replica::Remote) => {
            let attributes = match item {
                Item::Config(_) => "type, tags, description or another attribute",
                _ => "manually set health",
            };
            return Err(format!("the {attributes} differs, and the baseline cannot resolve that"));
        }
        Decision::Conflict(Conflict::RolledBack(side)) => {
            return Err(conflicts::rollback_conflict_reason(index(side)));
        }
        Decision::Conflict(conflict) => return Err(conflict.to_string()),
        Decision::InSync => unreachable!("the versions differ"),
    };
    let replaced = observed.version(target);
    let is_valid =
        entry.is_some_and(|it| is_same_old(it) && it.baseline.cluster == observed.cluster);
    if !is_valid && (evidence.is_imported && entry.is_none() || replaced.revision > Some(0)) {
        return Err(conflicts::early_deletion_reason(index(target)));
    }
    Ok(target)
}

fn describe_ambiguity(ambiguity: WriteAmbiguity) -> String {
    let name = |side| SIDE_NAMES[index(side)];
    match ambiguity {
        WriteAmbiguity::Unwatched(side) => {
            format!("changed on the {} server while it or the bridge was down", name(side))
        }
        WriteAmbiguity::Registered(side) => {
            format!("also registered or overridden on the {} server", name(side))
        }
        WriteAmbiguity::Unreported(side) => {
            format!("the {} server does not report whether a client has moved there", name(side))
        }
    }
}
