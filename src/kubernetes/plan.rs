//! Plans the action for each key of a `DynamicConfiguration`, from the decision of
//! [`nacre_reconcile`], the resource's strategy, the mass-deletion guard and the operator's
//! resolutions. No I/O.

use super::baseline::Record;
use super::configs::ConfigId;
use super::configurations::md5;
use super::limits::DELETIONS_MAX;
use super::objects::SyncStrategy;
use nacre_proto::list;
use nacre_reconcile::deletions::DeletionWindow;
use nacre_reconcile::{Conflict, Decision, Observation, Replica};
use std::collections::BTreeMap;

/// Annotations by which an operator picks the winning side. Their value is a [`state_token`].
pub const USE_KUBERNETES: &str = "nacre/use-kubernetes";
pub const USE_NACRE: &str = "nacre/use-nacre";

const TOKEN_DIGITS: usize = 12;

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SyncAction {
    InSync,
    /// Make `target` equal to the other side. `forced`: a policy or an operator chose the winner,
    /// so the replaced content may exist nowhere else.
    Write {
        target: Replica,
        forced: bool,
    },
    /// Do nothing: the key was deleted on one side, but `syncDeletion` is off.
    Keep,
    Conflict(Conflict),
    /// The key is part of a mass deletion that waits for confirmation.
    Paused,
    Failed(String),
}

#[derive(Debug, Clone)]
pub struct PlannedKey {
    pub id: ConfigId,
    pub observed: Observation<String>,
    pub record: Option<Record>,
    pub action: SyncAction,
    /// Whether the value in Kubernetes matches a version in the config's history.
    pub is_in_history: bool,
}

impl PlannedKey {
    pub fn new(
        id: ConfigId,
        observed: Observation<String>,
        record: Option<Record>,
        strategy: &SyncStrategy,
    ) -> Self {
        let mut baseline = record.as_ref().map(|record| record.baseline.clone());
        if let Some(baseline) = &mut baseline {
            // Only an earlier modification time indicates a rollback, since versions can share one.
            baseline.local_revision = baseline.local_revision.and_then(|ms| ms.checked_sub(1));
        }
        let action = match nacre_reconcile::decide(baseline.as_ref(), &observed) {
            Decision::InSync => SyncAction::InSync,
            Decision::Delete { .. } if !strategy.sync_deletion => SyncAction::Keep,
            Decision::Copy { to: target } | Decision::Delete { from: target } => {
                SyncAction::Write { target, forced: false }
            }
            Decision::Conflict(conflict) => resolve_by_policy(conflict, &observed, strategy),
        };
        Self { id, observed, record, action, is_in_history: false }
    }

    pub fn deletion_target(&self) -> Option<Replica> {
        let SyncAction::Write { target, .. } = self.action else { return None };
        self.observed.version(target.other()).digest.is_none().then_some(target)
    }

    pub fn is_conflict(&self) -> bool {
        matches!(self.action, SyncAction::Conflict(_))
    }

    pub fn is_paused(&self) -> bool {
        self.action == SyncAction::Paused
    }
}

/// Resolves a conflict between two edits by `conflictPolicy`. The policy never deletes, and does
/// not apply after a restore, when nacre's content may just be stale.
fn resolve_by_policy(
    conflict: Conflict,
    observed: &Observation<String>,
    strategy: &SyncStrategy,
) -> SyncAction {
    if !matches!(conflict, Conflict::NoBaseline | Conflict::BothChanged) {
        return SyncAction::Conflict(conflict);
    }
    let winner = match strategy.conflict_policy.as_str() {
        "preferCluster" => Some(Replica::Remote),
        "preferServer" => Some(Replica::Local),
        _ => None,
    };
    let is_deleted = observed.local.digest.is_none() || observed.remote.digest.is_none();
    match winner.filter(|winner| observed.version(*winner).digest.is_some()) {
        Some(winner) => SyncAction::Write { target: winner.other(), forced: true },
        None if is_deleted && !strategy.sync_deletion => SyncAction::Keep,
        None => SyncAction::Conflict(conflict),
    }
}

/// Pauses all deletions if, together with the `recent` ones, they exceed the limit, or if there are
/// several and nacre has no config left. Also pauses them while earlier ones are paused.
pub fn pause_mass_deletion(items: &mut [PlannedKey], recent: &DeletionWindow, now_ms: u64) {
    let deletions: Vec<_> = items.iter().filter(|item| item.deletion_target().is_some()).collect();
    let was_paused = |item: &&PlannedKey| item.record.as_ref().is_some_and(|record| record.paused);
    let total = deletions.len() + recent.recent_count(now_ms);
    let is_emptied = total > 1 && items.iter().all(|item| item.observed.local.digest.is_none());
    let is_allowed = recent.is_within_limit(deletions.len(), DELETIONS_MAX, now_ms);
    if !is_allowed || is_emptied || deletions.iter().any(was_paused) {
        for item in items.iter_mut().filter(|item| item.deletion_target().is_some()) {
            item.action = SyncAction::Paused;
        }
    }
}

/// Identifies the exact state of these keys, so that a resolution applies only to what the operator
/// saw, and an annotation that is left behind has no effect on later conflicts.
pub fn state_token<'a>(items: impl IntoIterator<Item = &'a PlannedKey>) -> String {
    let state = |item: &PlannedKey| {
        let synced_ms = item.record.as_ref().map(|record| record.synced_ms);
        let Observation { cluster, local, remote } = &item.observed;
        serde_json::json!([item.id, cluster, local, remote, synced_ms]).to_string()
    };
    md5(&items.into_iter().map(state).collect::<String>())[..TOKEN_DIGITS].to_owned()
}

/// Resolves keys as the operator's annotations request. Each [`state_token`] selects one key, all
/// conflicts, or all paused deletions. A key for which both sides are chosen stays unresolved.
pub fn apply_resolutions(items: &mut [PlannedKey], annotations: &BTreeMap<String, String>) {
    let conflicts = state_token(items.iter().filter(|item| item.is_conflict()));
    let deletions = state_token(items.iter().filter(|item| item.is_paused()));
    for item in items.iter_mut().filter(|item| item.is_conflict() || item.is_paused()) {
        let (key_token, all) =
            (state_token([&*item]), if item.is_paused() { &deletions } else { &conflicts });
        let is_chosen = |name: &str| {
            let mut tokens = annotations.get(name).into_iter().flat_map(|value| list::words(value));
            tokens.any(|candidate| candidate == key_token || candidate == all)
        };
        let target = match (is_chosen(USE_KUBERNETES), is_chosen(USE_NACRE)) {
            (true, false) => Replica::Local,
            (false, true) => Replica::Remote,
            _ => continue,
        };
        item.action = SyncAction::Write { target, forced: true };
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use nacre_reconcile::{ClusterId, Version};

    const CLUSTER: ClusterId = ClusterId(1);

    /// Builds a planned key. `sides` has one character each for the digest in nacre, in Kubernetes
    /// and in the baseline; `-` means absent.
    fn planned_key(
        sides: &str,
        cluster: ClusterId,
        policy: &str,
        sync_deletion: bool,
    ) -> PlannedKey {
        let digest = |at: usize| Some(sides[at..=at].to_owned()).filter(|digest| digest != "-");
        let version = |at| Version { digest: digest(at), revision: None };
        let seen = Observation { cluster: CLUSTER, local: version(0), remote: version(1) };
        let record = digest(2).map(|digest| Record::new(cluster, Some(digest)));
        let conflict_policy = policy.to_owned();
        let strategy = SyncStrategy { conflict_policy, sync_deletion, ..SyncStrategy::default() };
        PlannedKey::new(("g".to_owned(), sides.to_owned()), seen, record, &strategy)
    }

    #[test]
    fn conflict_policy_resolves_edits_but_never_deletes() {
        let forced = |target| SyncAction::Write { target, forced: true };
        for (sides, policy, sync_deletion, expected) in [
            ("ab-", "preferCluster", true, forced(Replica::Local)),
            ("abc", "preferServer", true, forced(Replica::Remote)),
            ("ab-", "", true, SyncAction::Conflict(Conflict::NoBaseline)),
            ("a-c", "preferCluster", true, SyncAction::Conflict(Conflict::BothChanged)),
            ("a-c", "preferCluster", false, SyncAction::Keep),
            ("a-a", "", false, SyncAction::Keep),
            ("a-a", "", true, SyncAction::Write { target: Replica::Local, forced: false }),
        ] {
            assert_eq!(
                planned_key(sides, CLUSTER, policy, sync_deletion).action,
                expected,
                "{sides}"
            );
        }
        assert!(planned_key("abb", ClusterId(2), "preferServer", true).is_conflict());
    }

    #[test]
    fn only_an_earlier_modification_time_is_a_rollback() {
        let is_conflict = |modified_ms| {
            let PlannedKey { id, mut observed, mut record, .. } =
                planned_key("abb", CLUSTER, "", true);
            record.as_mut().unwrap().baseline.local_revision = Some(5);
            observed.local.revision = Some(modified_ms);
            PlannedKey::new(id, observed, record, &SyncStrategy::default()).is_conflict()
        };
        assert_eq!([4, 5, 6].map(is_conflict), [true, false, false]);
    }

    #[test]
    fn deletions_pause_over_the_limit_and_while_earlier_ones_are_paused() {
        let paused = |sides: &[&str], recent, was_paused| {
            let mut items: Vec<_> =
                sides.iter().map(|it| planned_key(it, CLUSTER, "", true)).collect();
            items[0].record.as_mut().unwrap().paused = was_paused;
            let mut window = DeletionWindow::default();
            window.record_deletions(recent, 0);
            pause_mass_deletion(&mut items, &window, 0);
            items.iter().filter(|item| item.is_paused()).count()
        };
        assert_eq!(paused(&["-aa", "-bb", "ccc"], DELETIONS_MAX - 2, false), 0);
        assert_eq!(paused(&["-aa", "-bb", "ccc"], DELETIONS_MAX - 1, false), 2);
        assert_eq!(paused(&["-aa", "-bb", "ccc"], 0, true), 2);
        assert_eq!(paused(&["-aa", "-bb"], 0, false), 2, "nacre is empty");
        assert_eq!([0, 1].map(|recent| paused(&["-aa"], recent, false)), [0, 1], "one at a time");
    }

    #[test]
    fn conflict_token_is_valid_only_for_the_state_it_was_issued_for() {
        let conflict = |sides| planned_key(sides, CLUSTER, "", true);
        let annotations = [(USE_NACRE.to_owned(), state_token([&conflict("abc")]))].into();
        let mut items = [conflict("abc"), conflict("adc")];
        apply_resolutions(&mut items, &annotations);
        assert_eq!(items[0].action, SyncAction::Write { target: Replica::Remote, forced: true });
        assert!(items[1].is_conflict());
    }
}
