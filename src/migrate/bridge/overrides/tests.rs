use super::*;

const OFFLINE: Override = Override { weight: Some(3.0), enabled: Some(false) };
const ONLINE: Override = Override { weight: Some(1.0), enabled: Some(true) };

/// The state of a bridge that stopped while a mirror had the override [`OFFLINE`].
fn fixture() -> Saved {
    serde_json::from_str(include_str!("../../../../tests/moving/recorded/overrides.json")).unwrap()
}

/// A model of one address on Nacos.
#[derive(Default)]
struct Nacos {
    is_drained: bool,
    uses_http: bool,
    overridden: Override,
    probe: Option<Instance>,
    probes: usize,
}

impl Nacos {
    fn list(&self) -> Vec<Instance> {
        let (ip, port, cluster) = fixture().remove(0).1;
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

    /// Runs rounds until one has no steps. Returns the override on Nacos.
    fn settle(&mut self, tracker: &mut OverrideTracker, unix_ms: u64) -> Override {
        let name = fixture().remove(0).0;
        for elapsed_ms in 0..10 {
            let mut list = self.list();
            let steps =
                tracker.plan(&name, &mut list, &MirrorRecords::new(), Time { elapsed_ms, unix_ms });
            assert_eq!(list.len(), 1, "the probe is hidden");
            if steps.is_empty() {
                assert_eq!(self.probe, None);
                return self.overridden;
            }
            for step in steps {
                match &step {
                    OverrideStep::Probe(client) => {
                        self.probe = (!self.uses_http).then(|| probe(client));
                        self.probes += 1;
                    }
                    OverrideStep::RemoveProbe { .. } => self.probe = None,
                    OverrideStep::Restore(_, values) => self.overridden = *values,
                }
                tracker.record(&name, &step, Some(!self.uses_http));
            }
        }
        panic!("the tracker does not settle");
    }
}

#[test]
fn the_override_of_a_mirror_is_saved_until_the_address_is_empty() {
    let (name, key, _) = fixture().remove(0);
    let listed = Nacos { overridden: OFFLINE, ..Nacos::default() }.list().remove(0);
    let original = Instance { overridden: OFFLINE, ..listed };
    let mirror = mirrors::to_mirror(&original, "old", MirrorForm::Full);
    let records = [(key, MirrorRecord::adopted(&mirror, Some(&original)))].into();
    let (mut tracker, now) = (OverrideTracker::default(), Time { elapsed_ms: 0, unix_ms: 1 });
    assert_eq!(tracker.plan(&name, &mut vec![mirror], &records, now), []);
    assert_eq!(tracker.known(|_| true), fixture());
    assert_eq!(tracker.plan(&name, &mut Vec::new(), &MirrorRecords::new(), now), []);
    assert_eq!(tracker.services().count(), 0);
}

#[test]
fn a_restarted_bridge_restores_a_deleted_override_but_keeps_an_edited_one() {
    for (found, expected) in [(Override::default(), OFFLINE), (OFFLINE, OFFLINE), (ONLINE, ONLINE)]
    {
        let mut nacos = Nacos { overridden: found, ..Nacos::default() };
        assert_eq!(
            nacos.settle(&mut OverrideTracker::from_saved(fixture()), RETENTION_MS),
            expected
        );
        assert!(nacos.probes > 0, "a pending deletion is cancelled");
    }
}

#[test]
fn an_old_override_is_reported_until_an_operator_sets_one() {
    let (mut nacos, tracker) = (Nacos::default(), &mut OverrideTracker::from_saved(fixture()));
    assert!(nacos.settle(tracker, 2 * RETENTION_MS).is_empty());
    assert!(tracker.describe_lost()[0].contains("override (weight=3 enabled=false)"));
    nacos.overridden = OFFLINE;
    assert_eq!(nacos.settle(tracker, 2 * RETENTION_MS), OFFLINE);
    assert!(tracker.describe_lost().is_empty());
}

#[test]
fn an_override_that_expired_without_a_mirror_is_not_restored() {
    let mut tracker = OverrideTracker::from_saved(fixture());
    assert_eq!(Nacos { overridden: OFFLINE, ..Nacos::default() }.settle(&mut tracker, 0), OFFLINE);
    let mut restarted = OverrideTracker::from_saved(tracker.known(|_| true));
    assert!(Nacos::default().settle(&mut restarted, 0).is_empty());
}

#[test]
fn only_a_client_with_a_saved_override_is_probed() {
    let mut nacos = Nacos { is_drained: true, ..Nacos::default() };
    nacos.settle(&mut OverrideTracker::default(), 0);
    assert_eq!(nacos.probes, 0);
}

#[test]
fn no_override_is_restored_for_an_http_client() {
    let mut nacos = Nacos { uses_http: true, ..Nacos::default() };
    assert!(nacos.settle(&mut OverrideTracker::from_saved(fixture()), 0).is_empty());
}
