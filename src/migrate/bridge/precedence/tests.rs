use super::*;
use crate::bridge::mirrors::{MirrorForm, to_mirror};
use crate::bridge::saved_map::Rows;

const NONE: Override = Override { weight: None, enabled: None };
const ENABLE: Override = Override { weight: None, enabled: Some(true) };
const SHARED: Override = values(3.0, true);
const NOW_MS: u64 = 100_000;

const fn values(weight: f64, enabled: bool) -> Override {
    Override { weight: Some(weight), enabled: Some(enabled) }
}

/// The state of a bridge whose client has the override [`SHARED`] on both servers at [`NOW_MS`].
fn fixture() -> Rows<Baseline> {
    serde_json::from_str(include_str!("../../../../tests/moving/recorded/precedence.json")).unwrap()
}

fn instance(listed: Override, overridden: Override) -> Instance {
    let (ip, port, cluster) = fixture().remove(0).1;
    let (weight, enabled) = (listed.weight.unwrap_or(1.0), listed.enabled.unwrap_or(true));
    Instance {
        ip,
        port,
        cluster,
        weight,
        enabled,
        ephemeral: true,
        overridden,
        ..Instance::default()
    }
}

/// Runs a round while the client is on Nacos. Returns the values to remove from nacre's override.
fn superseded(tracker: &mut PrecedenceTracker, on_nacos: Override, on_nacre: Override) -> Override {
    let mirror = to_mirror(&instance(on_nacre, on_nacre), "new", MirrorForm::Full);
    let lists = [&[instance(on_nacos, NONE)][..], &[mirror]];
    tracker
        .plan(&fixture()[0].0, lists, None, Clocks { elapsed_ms: 0, unix_ms: NOW_MS })
        .pop()
        .map_or(NONE, |it| it.1)
}

fn merge(tracker: &PrecedenceTracker, on_nacos: Override, on_nacre: Override) -> Override {
    let (name, key, _) = fixture().remove(0);
    tracker.baseline(&name, &key).merge(&instance(on_nacre, on_nacre), &instance(on_nacos, NONE))
}

#[test]
fn any_edit_on_nacos_supersedes_a_shared_override() {
    for edit in [values(3.0, false), values(1.0, true), values(0.0, true)] {
        let tracker = &mut PrecedenceTracker::from_saved(fixture());
        assert_eq!(superseded(tracker, SHARED, SHARED), NONE);
        assert_eq!(superseded(tracker, edit, SHARED), SHARED);
        assert_eq!(superseded(tracker, edit, SHARED), SHARED, "a failed removal is repeated");
        assert_eq!(superseded(tracker, edit, NONE), NONE);
        assert_eq!(superseded(tracker, edit, SHARED), NONE, "a new edit on nacre is kept");
    }
}

fn with_shared(values: Override, listed_ms: u64, is_on_client: bool) -> PrecedenceTracker {
    let mut saved = fixture();
    saved[0].2.shared = Some(SharedOverride { values, listed_ms, is_on_client });
    PrecedenceTracker::from_saved(saved)
}

#[test]
fn disable_on_nacre_survives_its_expiry_on_nacos_and_an_edit_of_its_mirror() {
    let (disabled, enabled) = (values(3.0, false), values(1.0, true));
    let expired = &mut with_shared(disabled, NOW_MS - OVERRIDE_LIFETIME_MS, true);
    for on_nacos in [disabled, enabled] {
        assert_eq!(superseded(expired, on_nacos, disabled), NONE);
    }
    let mirrored = &mut with_shared(disabled, NOW_MS, false);
    assert_eq!(superseded(mirrored, enabled, disabled), NONE);
    assert_eq!(merge(mirrored, enabled, disabled), disabled);
}

#[test]
fn old_copy_on_nacos_does_not_supersede_a_later_enable_on_nacre() {
    let disabled = values(3.0, false);
    for listed_ms in [0, NOW_MS] {
        let tracker = &mut with_shared(disabled, listed_ms, false);
        assert_eq!(superseded(tracker, disabled, SHARED), NONE);
        assert_eq!(merge(tracker, disabled, SHARED), NONE, "it is copied after a switch");
        assert_eq!(superseded(tracker, values(7.0, true), SHARED), NONE);
        assert_eq!(superseded(tracker, disabled, SHARED), ENABLE, "a new disable does");
    }
}

#[test]
fn client_on_nacos_cannot_undo_a_disable_or_weight_that_only_nacre_has() {
    for on_nacre in [values(5.0, false), Override { weight: Some(5.0), enabled: None }] {
        let tracker = &mut PrecedenceTracker::default();
        for on_nacos in [values(5.0, false), values(5.0, true), values(1.0, false), NONE] {
            assert_eq!(superseded(tracker, on_nacos, on_nacre), NONE);
        }
    }
}

#[test]
fn the_later_of_a_disable_on_nacos_and_an_enable_on_nacre_wins() {
    let (tracker, disabled) = (&mut PrecedenceTracker::default(), values(2.0, false));
    assert_eq!(superseded(tracker, disabled, values(5.0, true)), ENABLE);
    assert_eq!(superseded(tracker, disabled, NONE), NONE);
    assert_eq!(superseded(tracker, disabled, values(5.0, true)), NONE);
    assert_eq!(merge(tracker, disabled, values(5.0, true)), NONE, "it is copied after a switch");
    assert_eq!(superseded(tracker, values(2.0, true), ENABLE), NONE);
    assert_eq!(superseded(tracker, disabled, ENABLE), ENABLE);
}

#[test]
fn merge_takes_the_side_that_changed_and_keeps_both_if_both_did() {
    let tracker = PrecedenceTracker::from_saved(fixture());
    let (on_nacos, on_nacre) = (values(3.0, false), values(7.0, true));
    assert_eq!(merge(&tracker, on_nacos, SHARED), on_nacos);
    assert_eq!(merge(&tracker, SHARED, on_nacre), NONE);
    assert_eq!(merge(&tracker, on_nacos, on_nacre), on_nacre);
    assert_eq!(merge(&PrecedenceTracker::default(), SHARED, on_nacre), on_nacre);
}

#[test]
fn baseline_expires_after_its_instance_has_gone() {
    let (mut tracker, name) = (PrecedenceTracker::from_saved(fixture()), fixture().remove(0).0);
    for (now_ms, is_kept) in [(UNLISTED_TTL_MS - 1, true), (UNLISTED_TTL_MS, false)] {
        tracker.plan(&name, [&[], &[]], None, Clocks { elapsed_ms: now_ms, unix_ms: NOW_MS });
        assert_eq!(tracker.has_baselines(&name), is_kept);
    }
}
