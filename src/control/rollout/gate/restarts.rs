//! The selected applications of a group that are down, and may come back at the same address.

use super::application::{Application, Round};
use nacre_shards::config::change::limits::REPLACE_SECONDS_MAX;
use nacre_shards::config::change::observation::SignalKind;
use nacre_shards::config::change::selection::ClientId;
use nacre_types::absence::{RECONNECT_GRACE_MS, SHUTDOWN_MS};
use std::collections::BTreeMap;

/// An application that has been away for this long is forgotten.
const ABSENCE_MS_MAX: u64 = REPLACE_SECONDS_MAX as u64 * 1_000;

/// A position, and a number among the applications that share it.
type MemberKey = (u64, u32);

#[derive(Debug)]
struct Absence {
    client: ClientId,
    label: String,
    since_ms: u64,
    /// Whether it has ended as a stop, so that its group no longer expects it.
    has_stopped: bool,
    /// When a new process at its address read the new content.
    read_ms: Option<u64>,
}

impl Absence {
    fn is_starting(&self) -> bool {
        self.has_stopped && self.read_ms.is_some()
    }
}

#[derive(Debug, Default)]
pub(super) struct Restarts(BTreeMap<MemberKey, Absence>);

impl Restarts {
    pub fn observe(&mut self, members: &BTreeMap<MemberKey, Application>, round: &Round<'_>) {
        for (key, member) in members {
            if member.is_up() {
                self.0.remove(key);
            } else if member.is_selected {
                self.0.entry(*key).or_insert_with(|| Absence {
                    client: member.client_id().clone(),
                    label: member.label.clone(),
                    since_ms: round.now_ms,
                    has_stopped: false,
                    read_ms: None,
                });
            }
        }

        self.0.retain(|_, it| round.now_ms < it.since_ms + ABSENCE_MS_MAX);
        for Absence { client, read_ms, since_ms, .. } in self.0.values_mut() {
            if round.signals.contains(&(SignalKind::InitialRead, &client.address, Some(client))) {
                read_ms.get_or_insert(round.now_ms);
            }
            // A check that restarts an application has a timeout of its own.
            if round.is_check_running {
                *since_ms = round.now_ms;
            }
        }
    }

    pub fn mark_stopped(&mut self, key: MemberKey) {
        self.0.entry(key).and_modify(|absence| absence.has_stopped = true);
    }

    /// The positions whose places in the stage are kept. That ends early enough for a substitute to
    /// be selected before the group counts as lost.
    pub fn awaited(&self, round: &Round<'_>) -> impl Iterator<Item = u64> {
        let wait_ms = SHUTDOWN_MS.max(round.replace_ms) - RECONNECT_GRACE_MS;
        let all = self.0.iter();
        all.filter(move |(_, it)| it.is_starting() || round.now_ms < it.since_ms + wait_ms)
            .map(|((position, _), _)| *position)
    }

    /// Whether a stopped application has read the new content again, and is not up yet.
    pub fn is_any_starting(&self) -> bool {
        self.0.values().any(Absence::is_starting)
    }

    /// Removes the applications that have not come up in time after they read the new content.
    /// Returns their positions and addresses.
    pub fn take_failed_starts(&mut self, round: &Round<'_>) -> Vec<(u64, String)> {
        if round.is_check_running || round.may_reconnect {
            return Vec::new();
        }

        let is_due = |read_ms| round.now_ms >= read_ms + SHUTDOWN_MS.max(round.replace_ms);
        let overdue =
            self.0.extract_if(.., |_, it| it.has_stopped && it.read_ms.is_some_and(is_due));

        // The address may now belong to another service, or be in maintenance.
        let is_explained = |position: &u64| {
            round.observed.set_aside.contains(position)
                || round.observed.clients.get(position).is_some_and(|it| it.instances > 0)
        };
        let failed = overdue.filter(|((position, _), _)| !is_explained(position));
        failed.map(|((position, _), absence)| (position, absence.label)).collect()
    }
}
