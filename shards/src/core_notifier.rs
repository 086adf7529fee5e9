//! The queue from the Raft core to the other cores: changed configs, changed services, and replies
//! to proposals.
//!
//! Queue capacity for each reply was reserved when the proposal was sent. Changes have no
//! reservation, so they wait here for capacity, as one batch shared by the cores. When too many
//! batches wait for a core they are merged into one with a single entry per config, so a slow core
//! costs at most one entry per config. Capacity permitting, changes are sent before the replies of
//! their batch. Correctness does not depend on that, since the tables were swapped before either.

use crate::config::interest::CoreInterest;
use crate::config::sharing::record::Kind;
use crate::config::table::Tables;
use crate::durable::state::ConfigChange;
use crate::key::{Core, CoreMap, Home};
use crate::message::CoreReply;
use crate::message::effect::Effect;
use crate::naming::fuzzy::{MatchableName, NameChange};
use std::collections::VecDeque;
use std::sync::Arc;

/// Number of batches that may wait for one core before they are merged.
const BATCHES_MAX: usize = 64;

/// A batch with more changes goes to every core with listeners, which is cheaper than the lookups.
const LOOKUPS_MAX: usize = 256;

/// Selects the cores whose clients a batch of changes may concern.
struct Recipients {
    /// The hashes of the changed names; `None` if any listener may be concerned.
    hashes: Option<Vec<u64>>,
    adds_or_removes_names: bool,
}

impl Recipients {
    fn new(tables: &Tables, changes: &[ConfigChange]) -> Self {
        // The listeners of a linked config are registered under another name.
        let rules = tables.sharing().rules();
        let is_exported = |change: &ConfigChange| {
            let name = change.key.parts();
            rules.is_exported(Kind::Config, name) || rules.may_export_dubbo_config(name)
        };
        let is_broad = changes.len() > LOOKUPS_MAX || changes.iter().any(is_exported);
        let hashes = changes.iter().map(|change| change.key.name().hash());

        Self {
            hashes: (!is_broad).then(|| hashes.collect()),
            adds_or_removes_names: changes.iter().any(|change| change.presence.is_some()),
        }
    }

    fn include(&self, core: &CoreInterest) -> bool {
        let listens = match &self.hashes {
            Some(hashes) => hashes.iter().any(|hash| core.may_include(*hash)),
            None => core.has_listened(),
        };
        listens || self.adds_or_removes_names && core.watches_names()
    }
}

/// The Raft core's pending messages to the other cores. Empty on every other core.
#[derive(Debug, Default)]
pub struct CoreNotifier {
    changes: Vec<VecDeque<Arc<[ConfigChange]>>>,
    replies: VecDeque<(Core, CoreReply)>,
    /// Lock notifications that wait for queue capacity. Bounded by the number of lock waiters.
    notices: VecDeque<(Core, CoreReply)>,
    /// Per core: whether a notification that its services changed is pending.
    services_changed: Vec<bool>,
    /// False if `changes`, `notices` and `services_changed` have nothing to send.
    has_changes: bool,
    /// The sum of the permission epoch and the sharing rule epoch at the last notification.
    epoch: u64,
}

impl CoreNotifier {
    pub fn new(cores: usize) -> Self {
        Self {
            changes: vec![VecDeque::new(); cores],
            replies: VecDeque::new(),
            notices: VecDeque::new(),
            services_changed: vec![false; cores],
            has_changes: false,
            epoch: 0,
        }
    }

    /// Queues notifications of changed configs for the cores that need them, and for all cores if
    /// permissions or sharing rules have changed. The tables already contain the new state.
    pub fn queue_config_changes(&mut self, tables: &Tables, changes: &Arc<[ConfigChange]>) {
        let epoch = tables.identities().load().epoch() + tables.sharing().rules().epoch();
        let recipients = Recipients::new(tables, changes);

        tables.local().interests().synchronize();
        self.queue_batch(changes, epoch, |core| {
            recipients.include(tables.local().interests().of(core))
        });

        // The timeline needs their notes about listeners, even if a notice is still on its way.
        for (_, core) in self.changes.iter().zip(0..).filter(|(queue, _)| !queue.is_empty()) {
            tables.local().changed_cores().insert(Core(core));
        }
    }

    fn queue_batch(
        &mut self,
        changes: &Arc<[ConfigChange]>,
        epoch: u64,
        is_recipient: impl Fn(Core) -> bool,
    ) {
        let is_new_epoch = std::mem::replace(&mut self.epoch, epoch) != epoch;
        if !is_new_epoch && changes.is_empty() {
            return;
        }
        for (queue, core) in self.changes.iter_mut().zip(0..) {
            if !is_new_epoch && !is_recipient(Core(core)) {
                continue;
            }
            self.has_changes = true;
            queue.push_back(changes.clone());
            if queue.len() > BATCHES_MAX {
                let merged = merge_batches(queue.drain(..));
                queue.push_back(merged);
            }
        }
    }

    /// Queues notifications for the cores that own the changed service `slots`, except `local`,
    /// which has already handled the change. The shared tables must already contain the new state.
    pub fn queue_service_changes(&mut self, map: CoreMap, local: Core, slots: &[u32]) {
        for slot in slots {
            let core = map.core_of_slot(*slot);
            self.services_changed[usize::from(core.0)] |= core != local;
            self.has_changes |= core != local;
        }
    }

    pub fn queue_reply(&mut self, to: Core, core_reply: CoreReply) {
        self.replies.push_back((to, core_reply));
    }

    /// Queues a lock notification. Unlike a reply, it has no reserved queue capacity.
    pub fn queue_notice(&mut self, to: Core, notice: CoreReply) {
        self.notices.push_back((to, notice));
        self.has_changes = true;
    }

    pub fn has_pending(&self) -> bool {
        !self.replies.is_empty() || self.has_changes
    }

    /// Sends as many messages as each core's `credit` (free queue capacity) allows, and deducts
    /// them from it. Returns true if some changes are still pending.
    pub fn drain(&mut self, credit: &mut [usize], sent: &mut Vec<Effect>) -> bool {
        for (core, waits) in self.services_changed.iter_mut().enumerate() {
            if *waits && credit[core] > 0 {
                *waits = false;
                credit[core] -= 1;
                let to = Home(Core(core as u16));
                sent.push(Effect::CoreReply { to, core_reply: CoreReply::TablesChanged });
            }
        }
        for (core, queue) in self.changes.iter_mut().enumerate() {
            let to = Home(Core(core as u16));
            while credit[core] > 0
                && let Some(changes) = queue.pop_front()
            {
                credit[core] -= 1;
                sent.push(Effect::CoreReply {
                    to,
                    core_reply: CoreReply::ConfigChangeNotice { changes },
                });
            }
        }
        for (to, core_reply) in self.replies.drain(..) {
            sent.push(Effect::CoreReply { to: Home(to), core_reply });
        }
        for (to, core_reply) in std::mem::take(&mut self.notices) {
            match &mut credit[usize::from(to.0)] {
                0 => self.notices.push_back((to, core_reply)),
                credit => {
                    *credit -= 1;
                    sent.push(Effect::CoreReply { to: Home(to), core_reply });
                }
            }
        }
        let changes = self.changes.iter().any(|queue| !queue.is_empty());
        self.has_changes =
            changes || !self.notices.is_empty() || self.services_changed.contains(&true);
        self.has_changes
    }
}

/// Merges batches into one change per config, keeping any notification and the last `presence`.
fn merge_batches(batches: impl Iterator<Item = Arc<[ConfigChange]>>) -> Arc<[ConfigChange]> {
    let mut all: Vec<ConfigChange> = batches.flat_map(|batch| batch.to_vec()).collect();
    all.sort_by(|a, b| a.key.cmp(&b.key));
    let merged: Vec<ConfigChange> = all
        .chunk_by(|a, b| a.key == b.key)
        .map(|same| {
            // Keep the last creation or deletion; fuzzy watchers tolerate a repeated one.
            let last: Option<NameChange> = same.iter().rev().find_map(|change| change.presence);
            let notifies = same.iter().any(|change| change.notifies);
            ConfigChange { key: same[0].key.clone(), notifies, presence: last }
        })
        .collect();
    merged.into()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::key::{ConfigKey, ConfigName};

    fn config_change(data_id: &str, notifies: bool, presence: Option<NameChange>) -> ConfigChange {
        let name = ConfigName { data_id, group: "g", namespace: "public" };
        ConfigChange { key: ConfigKey::from_valid(name), notifies, presence }
    }

    fn drain_counts(
        notifier: &mut CoreNotifier,
        credit: &mut [usize],
    ) -> (Vec<(u16, usize)>, bool) {
        let mut sent = Vec::new();
        let left = notifier.drain(credit, &mut sent);
        let size = |effect: &Effect| match effect {
            Effect::CoreReply { to, core_reply: CoreReply::ConfigChangeNotice { changes } } => {
                (to.0.0, changes.len())
            }
            Effect::CoreReply { to, .. } => (to.0.0, 0),
            other => panic!("{other:?}"),
        };
        (sent.iter().map(size).collect(), left)
    }

    #[test]
    fn config_changes_are_sent_before_replies_if_the_queue_has_capacity() {
        let mut notifier = CoreNotifier::new(2);
        assert!(!notifier.has_pending());
        notifier.queue_batch(&Arc::from([]), 0, |_| true);
        assert!(!notifier.has_pending(), "no change, no notification");
        notifier.queue_batch(&Arc::from([]), 1, |_| true);
        assert_eq!(
            drain_counts(&mut notifier, &mut [1, 1]),
            (vec![(0, 0), (1, 0)], false),
            "a new epoch notifies all cores"
        );
        notifier.queue_batch(&Arc::from([config_change("a", true, None)]), 1, |_| true);
        notifier.queue_reply(Core(1), CoreReply::Confirmed);
        assert_eq!(drain_counts(&mut notifier, &mut [5, 0]), (vec![(0, 1), (1, 0)], true));
        assert!(notifier.has_pending());
        let mut room = [5, 5];
        assert_eq!(drain_counts(&mut notifier, &mut room), (vec![(1, 1)], false));
        assert_eq!((room, notifier.has_pending()), ([5, 4], false));
    }

    #[test]
    fn config_change_is_sent_only_to_the_cores_that_need_it() {
        let tables = Tables::default();
        let mut notifier = CoreNotifier::new(4);
        for (core, data_id) in [(1, "a"), (2, "b")] {
            let change = config_change(data_id, true, None);
            tables.local().interests().of(Core(core)).add(change.key.name().hash());
        }
        tables.local().interests().of(Core(3)).set_watches_names(true);

        let mut notified = |changes: Vec<ConfigChange>| -> Vec<u16> {
            notifier.queue_config_changes(&tables, &changes.into());
            drain_counts(&mut notifier, &mut [9; 4]).0.into_iter().map(|(core, _)| core).collect()
        };
        notified(Vec::new());
        assert_eq!(notified(vec![config_change("c", true, None)]), [0; 0]);
        assert_eq!(notified(vec![config_change("a", true, None)]), [1]);
        assert_eq!(notified(vec![config_change("b", true, Some(NameChange::Deleted))]), [2, 3]);
        assert_eq!(notified(vec![config_change("c", true, None); LOOKUPS_MAX + 1]), [1, 2]);
    }

    #[test]
    fn full_queue_of_one_core_does_not_block_notices_to_other_cores() {
        let mut notifier = CoreNotifier::new(2);
        [0, 0, 1]
            .into_iter()
            .for_each(|core| notifier.queue_notice(Core(core), CoreReply::Confirmed));
        assert_eq!(drain_counts(&mut notifier, &mut [1, 1]), (vec![(0, 0), (1, 0)], true));
        assert_eq!(drain_counts(&mut notifier, &mut [1, 1]), (vec![(0, 0)], false));
    }

    #[test]
    fn queued_config_change_batches_are_merged_without_losing_changes() {
        let mut notifier = CoreNotifier::new(1);
        let batch = |last| {
            let presence = if last { NameChange::Deleted } else { NameChange::Added };
            Arc::from([config_change("a", !last, Some(presence)), config_change("b", false, None)])
        };
        for at in 0..=BATCHES_MAX {
            notifier.queue_batch(&batch(at == BATCHES_MAX), 0, |_| true);
        }
        assert_eq!(notifier.changes[0].len(), 1);
        let merged = &notifier.changes[0][0];
        assert_eq!(merged[0], config_change("a", true, Some(NameChange::Deleted)));
        assert_eq!(merged[1], config_change("b", false, None));
        assert_eq!(merged.len(), 2);
    }
}
