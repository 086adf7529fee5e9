use super::*;
use crate::bridge::mirrors::{self, MirrorForm};
use crate::provenance::Override;

/// The state of a bridge that saw a disabled client on Nacos at [`LISTED_MS`].
fn saved_state() -> SavedObservations {
    serde_json::from_str(include_str!("../../../../tests/moving/recorded/holds.json")).unwrap()
}

const LISTED_MS: u64 = 5_000;

fn client(enabled: bool, hold: Option<Hold>) -> Instance {
    let (ip, port, cluster) = saved_state().remove(0).1;
    let address = Instance { ip, port, cluster, ephemeral: true, ..Instance::default() };
    Instance { weight: 1.0, healthy: true, enabled, hold, ..address }
}

fn mirror(hold: Option<Hold>) -> Instance {
    mirrors::to_mirror(&client(false, hold), "new", MirrorForm::Full)
}

/// Both servers' instance lists after the client has moved to nacre, if Nacos has no override.
fn switched() -> [Vec<Instance>; 2] {
    let probe = Instance { weight: PROBE_WEIGHT, ..mirror(None) };
    [vec![probe], vec![client(false, Some(Hold::LeftNacos))]]
}

fn round(
    tracker: &mut HoldTracker,
    [old, new]: [Vec<Instance>; 2],
    unix_ms: u64,
) -> Vec<Option<Hold>> {
    tracker.expire(unix_ms);
    let changes = tracker.plan(&saved_state().remove(0).0, [&old, &new], false, unix_ms);
    changes.into_iter().map(|(_, hold)| hold).collect()
}

#[test]
fn hold_follows_the_state_of_the_client_on_nacos() {
    let (tracker, held) = (&mut HoldTracker::default(), Some(Hold::OnNacos));
    assert_eq!(round(tracker, [vec![client(false, None)], vec![mirror(None)]], LISTED_MS), [held]);
    assert_eq!(tracker.to_saved(), saved_state());
    assert_eq!(round(tracker, [vec![client(false, None)], vec![mirror(held)]], LISTED_MS), []);
    assert_eq!(round(tracker, [vec![client(true, None)], vec![mirror(held)]], LISTED_MS), [None]);
    assert_eq!(round(tracker, [vec![], vec![mirror(held)]], LISTED_MS), [Some(Hold::LeftNacos)]);
}

#[test]
fn client_that_is_served_on_nacre_is_not_held() {
    let lists = [vec![client(false, None)], vec![mirror(None), client(true, None)]];
    assert_eq!(round(&mut HoldTracker::default(), lists, LISTED_MS), []);
}

#[test]
fn restarted_bridge_releases_hold_only_within_override_lifetime() {
    let (tracker, deadline_ms) =
        (&mut HoldTracker::from_saved(saved_state()), LISTED_MS + OVERRIDE_LIFETIME_MS);
    let unresolved = |tracker: &HoldTracker| {
        let [_, new] = switched();
        tracker.report_lines(&[(saved_state().remove(0).0, new)].into())[1].len()
    };
    assert_eq!((round(tracker, switched(), deadline_ms - 1), unresolved(tracker)), (vec![None], 0));
    assert_eq!((round(tracker, switched(), deadline_ms), unresolved(tracker)), (vec![], 1));
    round(tracker, Default::default(), deadline_ms);
    assert_eq!(round(tracker, switched(), deadline_ms), [], "the client has restarted");
}

#[test]
fn hold_of_a_slowly_restarting_client_is_released() {
    let (tracker, end_ms) = (&mut HoldTracker::from_saved(saved_state()), 2 * OVERRIDE_LIFETIME_MS);
    for unix_ms in (LISTED_MS..end_ms).step_by(1_000) {
        round(tracker, Default::default(), unix_ms);
    }
    assert_eq!(round(tracker, switched(), end_ms), [None]);
}

#[test]
fn hold_is_kept_while_nacos_replays_its_log() {
    let ((name, ..), [probe, new]) = (saved_state().remove(0), switched());
    for old in [probe, vec![client(true, None)]] {
        let mut tracker = HoldTracker::from_saved(saved_state());
        assert_eq!(tracker.plan(&name, [&old, &new], true, LISTED_MS), []);
    }
}

#[test]
fn operator_edit_on_nacre_releases_hold() {
    let overridden = Override { weight: None, enabled: Some(false) };
    let edited = Instance { overridden, ..client(false, Some(Hold::LeftNacos)) };
    assert_eq!(round(&mut HoldTracker::default(), [vec![], vec![edited]], LISTED_MS), [None]);
}
