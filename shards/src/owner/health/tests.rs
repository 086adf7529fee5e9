use super::*;
use crate::config::table::Tables;
use crate::durable::command::Command;
use crate::durable::naming::{ClusterDraft, NamingChange, ServiceRef};
use crate::durable::state::ReplicatedState;
use crate::health::check::{ProbeRequest, ProbeTarget};
use crate::key::{Core, CoreMap};
use crate::message::CoreRequest;
use crate::message::checked_call::CheckedCall;
use crate::message::waiter::Purpose;
use crate::naming::host::{Host, IdGenerator};
use crate::naming::rules::NamingSettings;
use crate::owner::OwnerState;
use crate::owner::SendCredit;
use crate::validate::replicated::register_persistent;
use nacre_proto::naming::Instance;
use std::sync::Arc;

const LOCAL_CORE: Core = Core(0);

struct Fixture {
    owner: OwnerState,
    log: ReplicatedState,
    now: Now,
}

fn service_key() -> ServiceKey {
    ServiceKey::from_valid("public", "G", "s")
}

impl Fixture {
    fn new() -> Self {
        let mut owner =
            OwnerState::new(LOCAL_CORE, CoreMap { cores: 1 }, 7, NamingSettings::default());
        let tables = Arc::new(Tables::default());
        let mut log = ReplicatedState::new(tables.clone());
        log.finish_loading();
        tables.set_ready();
        owner.set_tables(tables);
        owner.track_check_changes();
        Self { owner, log, now: Now { tick_ms: 1_000, unix_ms: 1_700_000_001_000 } }
    }

    fn apply_command(&mut self, command: &[u8]) {
        self.log.apply(1, command, &mut Vec::new());
        self.log.swap_tables();
        self.owner.sync_replicated_state(self.now);
    }

    fn register(&mut self, ip: &str) {
        let ip = Some(ip.to_owned().into());
        let cluster_name = Some("DEFAULT".into());
        let instance = Instance { ip, port: 80, cluster_name, ..Instance::default() };
        let host =
            Host::new(&instance, &service_key(), &mut IdGenerator::new(LOCAL_CORE), self.now);
        match register_persistent(service_key(), &host, Purpose::Http) {
            CheckedCall::ProposeIf { approved, .. } => self.apply_command(&approved.command),
            other => panic!("{other:?}"),
        }
    }

    fn set_checker(&mut self, checker: &str) {
        let (name, check_port, metadata) = ("DEFAULT", 8_080, "{}");
        let cluster =
            ClusterDraft { name, check_port, use_instance_port: false, checker, metadata };
        let key = service_key();
        let change = NamingChange::SetCluster { service: ServiceRef::from_key(&key), cluster };
        self.apply_command(&Command::Naming(change).encode());
    }

    fn set_switch(&mut self, entry: &str, value: &str) {
        self.apply_command(&Command::SetSwitch { entry, value }.encode());
    }

    fn wait_for_probes(&mut self, within_ms: u64) -> Vec<ProbeRequest> {
        let end_ms = self.now.tick_ms + within_ms;
        while self.now.tick_ms < end_ms {
            let due_ms = self.owner.next_deadline().unwrap_or(end_ms);
            self.now.tick_ms = due_ms.clamp(self.now.tick_ms + 1, end_ms);
            self.owner.handle_timers(self.now);
            let mut effects = Effects::default();
            self.owner.run_health_checks(self.now, &mut effects);
            let checks: Vec<ProbeRequest> = effects
                .list
                .into_iter()
                .map(|effect| match effect {
                    Effect::HealthCheck(check) => check,
                    other => panic!("{other:?}"),
                })
                .collect();
            if !checks.is_empty() {
                return checks;
            }
        }
        Vec::new()
    }

    fn apply_proposals(&mut self) -> usize {
        let mut out = Vec::new();
        self.owner.drain(self.now, &mut SendCredit::unbounded(1), &mut out);
        let mut commands = 0;
        for effect in out {
            if let Effect::CoreRequest {
                core_request: CoreRequest::Propose { command, .. }, ..
            } = effect
            {
                commands += 1;
                self.apply_command(&command);
            }
        }
        commands
    }

    fn instance_health(&mut self) -> Vec<bool> {
        let entry = self.owner.env.tables.services().get(&service_key()).expect("the service");
        entry.instances.iter().map(|instance| instance.host.healthy()).collect()
    }
}

#[test]
fn probe_results_take_effect_only_through_raft_log() {
    let mut fixture = Fixture::new();
    fixture.register("10.0.0.1");
    let check = fixture.wait_for_probes(10_000).remove(0);
    assert_eq!(check.to, ProbeTarget::Address("10.0.0.1:80".parse().unwrap()));
    fixture.owner.on_probe_done(fixture.now, check.id, ProbeOutcome::Refused);
    assert_eq!(fixture.instance_health(), [true]);
    let mut effects = Effects::default();
    assert!(fixture.owner.run_health_checks(fixture.now, &mut effects));
    assert_eq!((fixture.apply_proposals(), fixture.instance_health()), (1, vec![false]));
    // The instance is unhealthy already: another failed probe proposes nothing.
    let check = fixture.wait_for_probes(60_000).remove(0);
    fixture.owner.on_probe_done(fixture.now, check.id, ProbeOutcome::Refused);
    assert!(fixture.wait_for_probes(60_000).len() == 1 && fixture.apply_proposals() == 0);
}

#[test]
fn health_changes_are_batched() {
    let mut fixture = Fixture::new();
    for last in 1..=50 {
        fixture.register(&format!("10.0.0.{last}"));
    }
    let (mut commands, start_ms) = (0, fixture.now.tick_ms);
    while fixture.instance_health().contains(&true) {
        assert!(fixture.now.tick_ms < start_ms + 20_000, "all are probed within 7 s");
        for check in fixture.wait_for_probes(HEALTH_BATCH_MS) {
            fixture.owner.on_probe_done(fixture.now, check.id, ProbeOutcome::Refused);
        }
        commands += fixture.apply_proposals();
    }
    let took_ms = fixture.now.tick_ms - start_ms;
    assert!(commands as u64 <= took_ms / HEALTH_BATCH_MS + 2, "{commands} in {took_ms} ms");
}

#[test]
fn service_cluster_health_checker_settings_select_the_probe_type() {
    let mut fixture = Fixture::new();
    fixture.register("10.0.0.1");
    assert_eq!(fixture.wait_for_probes(10_000).len(), 1);
    fixture.set_checker(r#"{"type":"NONE"}"#);
    assert_eq!(fixture.wait_for_probes(60_000), []);
    assert_eq!(fixture.owner.health_check_counters().checked, 0);
    fixture.set_checker(r#"{"type":"HTTP","path":"/up"}"#);
    let check = fixture.wait_for_probes(10_000).remove(0);
    assert_eq!(check.to, ProbeTarget::Address("10.0.0.1:8080".parse().unwrap()));
    assert!(matches!(&check.probe, Probe::Get(get) if &*get.path == "/up"));
    fixture.owner.on_probe_done(fixture.now, check.id, ProbeOutcome::Passed);
    fixture.set_checker(r#"{"type":"MYSQL","user":"me","pwd":"p","cmd":"select 1"}"#);
    let check = fixture.wait_for_probes(10_000).remove(0);
    assert!(
        matches!(&check.probe, Probe::Query(query) if (&*query.user, &*query.command) == ("me", "select 1"))
    );
    // Older releases accepted a MySQL checker without a command, so one may still be stored.
    fixture.set_checker(r#"{"type":"MYSQL","user":"me"}"#);
    fixture.owner.on_probe_done(fixture.now, check.id, ProbeOutcome::Refused);
    assert_eq!(fixture.wait_for_probes(60_000), []);
    assert_eq!(
        (fixture.owner.health_check_counters().unchecked, fixture.apply_proposals()),
        ([0, 0, 1], 0)
    );
    let key = service_key();
    let change =
        NamingChange::Deregister { service: ServiceRef::from_key(&key), ip: "10.0.0.1", port: 80 };
    fixture.apply_command(&Command::Naming(change).encode());
    fixture.wait_for_probes(1_000);
    assert_eq!(fixture.owner.health_check_counters().unchecked, [0; 3]);
}

#[test]
fn no_probes_while_checks_are_disabled() {
    let mut fixture = Fixture::new();
    fixture.register("10.0.0.1");
    fixture.set_switch("check", "false");
    assert_eq!(fixture.wait_for_probes(60_000), []);
    fixture.set_switch("check", "true");
    assert_eq!(fixture.wait_for_probes(10_000).len(), 1);
}

#[test]
fn switches_override_heartbeat_interval_and_cache_time() {
    let mut fixture = Fixture::new();
    assert_eq!(fixture.owner.env.heartbeat_interval(5_000), 5_000);
    fixture.set_switch("clientBeatInterval", "8000");
    fixture.set_switch("pushCacheMillis", "20000");
    assert_eq!(
        (fixture.owner.env.heartbeat_interval(5_000), fixture.owner.env.heartbeat_interval(900)),
        (8_000, 900)
    );
    fixture.owner.tick(fixture.now);
    assert_eq!(fixture.owner.env.rules.cache_ms, 20_000);
}
