use super::*;
use crate::bridge::saved_map::Rows;

const OFFLINE: Override = Override { weight: Some(3.0), enabled: Some(false) };
const ONLINE: Override = Override { weight: Some(1.0), enabled: Some(true) };

/// The saved state of a bridge that stopped while a mirrored instance had the override [`OFFLINE`].
fn saved_state() -> Rows<SavedOverride> {
    serde_json::from_str(include_str!("../../../../tests/moving/recorded/overrides.json")).unwrap()
}

/// A model of how Nacos treats one instance address and its operator override.
#[derive(Default)]
struct FakeNacos {
    is_drained: bool,
    uses_http: bool,
    overridden: Override,
    probe: Option<Instance>,
    probes: usize,
}

impl FakeNacos {
    fn list(&self) -> Vec<Instance> {
        let (ip, port, cluster) = saved_state().remove(0).1;
        let client = Instance { ip, port, cluster, weight: 1.0, ..Instance::default() };
        let client =
            Instance { healthy: true, enabled: !self.is_drained, ephemeral: true, ..client };
        let apply = |it: Instance| Instance {
            weight: self.overridden.weight.unwrap_or(it.weight),
            enabled: self.overridden.enabled.unwrap_or(it.enabled),
            ..it
        };
        self.probe.clone().into_iter().chain([client]).map(apply).collect()
    }

    /// Applies the tracker's plans until it has no more steps. Returns the override left on Nacos.
    fn run_until_stable(&mut self, tracker: &mut OverrideTracker, unix_ms: u64) -> Override {
        let name = saved_state().remove(0).0;
        for elapsed_ms in 0..10 {
            let mut list = self.list();
            let steps = tracker.plan(
                &name,
                &mut list,
                &MirrorRecords::new(),
                Clocks { elapsed_ms, unix_ms },
            );
            assert_eq!(list.len(), 1, "the probe is hidden");
            if steps.is_empty() {
                assert_eq!(self.probe, None);
                return self.overridden;
            }
            for step in steps {
                match &step {
                    OverrideStep::Probe(client) => {
                        self.probe = (!self.uses_http).then(|| probe_instance_for(client));
                        self.probes += 1;
                    }
                    OverrideStep::RemoveProbe { .. } => self.probe = None,
                    OverrideStep::Restore(_, values) => self.overridden = *values,
                }
                tracker.on_result(&name, &step, Some(!self.uses_http));
            }
        }
        panic!("the tracker does not settle");
    }
}

#[test]
fn the_override_of_a_mirror_is_saved_until_the_address_is_empty() {
    let name = saved_state().remove(0).0;
    let listed = FakeNacos { overridden: OFFLINE, ..FakeNacos::default() }.list().remove(0);
    let original = Instance { overridden: OFFLINE, ..listed };
    let mirror = mirrors::to_mirror(&original, "old", MirrorForm::Full);
    let (mut records, occupant) = (MirrorRecords::new(), mirrors::Occupant::Vacant);
    let step = mirrors::MirrorStep::Register { original, with_override: true, occupant };
    mirrors::record_step(&mut records, step, Some(MirrorForm::Full), "old", 0);
    let (mut tracker, now) = (OverrideTracker::default(), Clocks { elapsed_ms: 0, unix_ms: 1 });
    assert_eq!(tracker.plan(&name, &mut vec![mirror], &records, now), []);
    assert_eq!(tracker.rows(), saved_state());
    assert_eq!(tracker.plan(&name, &mut Vec::new(), &MirrorRecords::new(), now), []);
    assert_eq!(tracker.services().count(), 0);
}

#[test]
fn restarted_bridge_restores_deleted_instance_override_but_keeps_edited_one() {
    for (found, expected) in [(Override::default(), OFFLINE), (OFFLINE, OFFLINE), (ONLINE, ONLINE)]
    {
        let mut nacos = FakeNacos { overridden: found, ..FakeNacos::default() };
        assert_eq!(
            nacos.run_until_stable(&mut OverrideTracker::from_saved(saved_state()), RETENTION_MS),
            expected
        );
        assert!(nacos.probes > 0, "a pending deletion is cancelled");
    }
}

#[test]
fn instance_override_lost_after_the_retention_time_is_reported_until_set_again() {
    let (mut nacos, tracker) =
        (FakeNacos::default(), &mut OverrideTracker::from_saved(saved_state()));
    assert!(nacos.run_until_stable(tracker, 2 * RETENTION_MS).is_empty());
    assert!(tracker.describe_lost_overrides()[0].contains("override (weight=3 enabled=false)"));
    nacos.overridden = OFFLINE;
    assert_eq!(nacos.run_until_stable(tracker, 2 * RETENTION_MS), OFFLINE);
    assert!(tracker.describe_lost_overrides().is_empty());
}

#[test]
fn override_that_expired_on_nacos_is_not_restored_after_a_bridge_restart() {
    let mut tracker = OverrideTracker::from_saved(saved_state());
    assert_eq!(
        FakeNacos { overridden: OFFLINE, ..FakeNacos::default() }.run_until_stable(&mut tracker, 0),
        OFFLINE
    );
    let mut restarted = OverrideTracker::from_saved(tracker.rows());
    assert!(FakeNacos::default().run_until_stable(&mut restarted, 0).is_empty());
}

#[test]
fn only_an_instance_with_a_saved_override_is_probed() {
    let mut nacos = FakeNacos { is_drained: true, ..FakeNacos::default() };
    nacos.run_until_stable(&mut OverrideTracker::default(), 0);
    assert_eq!(nacos.probes, 0);
}

#[test]
fn no_instance_override_is_restored_for_an_instance_registered_over_http() {
    let mut nacos = FakeNacos { uses_http: true, ..FakeNacos::default() };
    assert!(nacos.run_until_stable(&mut OverrideTracker::from_saved(saved_state()), 0).is_empty());
}
