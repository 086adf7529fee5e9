use super::*;
use crate::durable::Record;
use crate::durable::Table;
use crate::durable::command::Command;
use crate::durable::drain::{DrainCommand, MaintenanceCommand, ServiceTargets, Target};
use crate::durable::naming::HealthChange;
use crate::durable::state::ReplicatedState;
use crate::durable::test_disk::{self, Disk};
use crate::key::Core;
use crate::naming::host::IdGenerator;
use crate::naming::maintenance::{Rule, Scope};
use crate::time::Now;
use nacre_proto::naming::Instance;
use proptest::collection::vec;
use proptest::prelude::*;

struct Fixture {
    state: ReplicatedState,
    disk: Disk,
}

const SERVICE: ServiceRef<'static> = ServiceRef { namespace: "public", group: "G", service: "s" };

const SETTINGS: ServiceSettingsDraft<'static> = ServiceSettingsDraft {
    protect_threshold_bits: 0x3f00_0000,
    metadata: "{\"a\":\"b\"}",
    selector: "{}",
};

fn encode_host(ip: &str, port: i64, healthy: bool) -> Vec<u8> {
    let key = SERVICE.key();
    let ip = Some(ip.to_owned().into());
    let instance = Instance { ip, port, healthy, ..Instance::default() };
    let now = Now { tick_ms: 0, unix_ms: 0 };
    let mut writer = crate::codec::Writer::default();
    Host::new(&instance, &key, &mut IdGenerator::new(Core(0)), now).encode(&mut writer);
    writer.finish()
}

impl Fixture {
    fn new() -> Self {
        let mut state = ReplicatedState::new(Arc::default());
        state.finish_loading();
        state.take_changed_slots();
        Self { state, disk: Disk::new() }
    }

    fn apply_change(&mut self, change: NamingChange<'_>) -> CommandReply {
        let mut records = Vec::new();
        let reply = self.state.apply(1, &Command::Naming(change).encode(), &mut records);
        test_disk::store(&mut self.disk, records);
        reply
    }

    fn register(&mut self, ip: &str, healthy: bool) -> CommandReply {
        let host = encode_host(ip, 80, healthy);
        self.apply_change(NamingChange::Register {
            service: SERVICE,
            instance: EncodedInstance(&host),
        })
    }

    fn entry(&mut self) -> Option<Arc<Entry>> {
        self.state.swap_tables();
        self.state.tables().services().get(&SERVICE.key())
    }

    fn edit(&mut self, ip: &str, edit: OverrideEdit<'_>) -> CommandReply {
        let instance = InstanceRef { ip, port: 80, cluster: "DEFAULT", revision: 0 };
        let instances = InstanceRef::encode_list(std::iter::once(instance));
        self.apply_change(NamingChange::Edit {
            service: SERVICE,
            edit,
            instances: InstanceRefs::new(&instances),
        })
    }

    fn set_health(&mut self, ip: &str, healthy: bool, if_revision: u64) -> CommandReply {
        let change =
            HealthChange { service: SERVICE, ip, port: 80, healthy, revision: if_revision };
        let list = HealthChange::encode_list(std::iter::once(change));
        self.apply_change(NamingChange::SetHealth { changes: HealthChanges::new(&list) })
    }

    fn all_entries(state: &ReplicatedState) -> Vec<Arc<Entry>> {
        let services = state.tables().services();
        (0..SLOTS).flat_map(|slot| services.slot(slot).entries.to_vec()).collect()
    }
}

fn rejection_code(reply: CommandReply) -> Code {
    match reply {
        CommandReply::Rejected(rejection) => rejection.code,
        done => panic!("{done:?}"),
    }
}

fn patch(weight: Option<f64>, metadata: Option<&str>) -> OverrideEdit<'_> {
    let weight_bits = weight.map(f64::to_bits);
    OverrideEdit { mode: EditMode::Patch, weight_bits, enabled: None, metadata }
}

#[test]
fn command_batch_becomes_visible_atomically_and_marks_its_slot_changed() {
    let mut fixture = Fixture::new();
    assert_eq!(fixture.register("10.0.0.2", true), CommandReply::Done { revision: 1 });
    assert_eq!(fixture.register("10.0.0.1", false), CommandReply::Done { revision: 2 });
    assert_eq!(
        fixture.register("10.0.0.1", false),
        CommandReply::Done { revision: 2 },
        "unchanged"
    );
    let services = fixture.state.tables().services();
    assert_eq!((services.get(&SERVICE.key()), services.version()), (None, 0));
    let entry = fixture.entry().unwrap();
    let ips: Vec<_> = entry.instances.iter().map(|stored| stored.host.ip()).collect();
    assert_eq!(ips, ["10.0.0.1", "10.0.0.2"]);
    assert_eq!(*fixture.state.take_changed_slots(), [SERVICE.key().slot()]);
    assert_eq!(fixture.state.tables().services().version(), 1);
    fixture.state.swap_tables();
    assert_eq!((*fixture.state.take_changed_slots()).len(), 0);
    let deregister = |ip| NamingChange::Deregister { service: SERVICE, ip, port: 80 };
    fixture.apply_change(deregister("10.0.0.1"));
    fixture.apply_change(deregister("10.0.0.1"));
    fixture.apply_change(deregister("10.0.0.2"));
    assert_eq!((fixture.entry(), fixture.disk.len()), (None, 1), "only the revision is left");
    assert_eq!(fixture.state.service_counts(), (0, 0, 0));
}

#[test]
fn health_result_applies_only_to_the_registration_that_was_probed() {
    let mut fixture = Fixture::new();
    fixture.register("10.0.0.1", true);
    let healthy = |fixture: &mut Fixture| fixture.entry().unwrap().instances[0].host.healthy();
    assert_eq!(fixture.set_health("10.0.0.1", false, 1), CommandReply::Done { revision: 2 });
    assert_eq!(
        fixture.set_health("10.0.0.1", false, 1),
        CommandReply::Done { revision: 2 },
        "already unhealthy"
    );
    assert!(!healthy(&mut fixture));
    assert_eq!(fixture.set_health("10.0.0.1", true, 1), CommandReply::Done { revision: 3 });
    fixture.set_health("10.0.0.1", false, 1);
    fixture.register("10.0.0.1", true);
    let revision = fixture.entry().unwrap().instances[0].revision;
    assert_eq!(
        fixture.set_health("10.0.0.1", false, 1),
        CommandReply::Done { revision },
        "the registration was replaced"
    );
    assert!(healthy(&mut fixture));
    fixture.set_health("10.0.0.9", false, 1);
}

#[test]
fn service_create_and_remove_check_the_revision() {
    let mut fixture = Fixture::new();
    let create = |if_revision, ephemeral| NamingChange::Create {
        service: SERVICE,
        if_revision,
        ephemeral,
        settings: SETTINGS,
    };
    assert_eq!(fixture.apply_change(create(0, true)), CommandReply::Done { revision: 1 });
    assert_eq!(rejection_code(fixture.apply_change(create(0, true))), Code::ServiceAlreadyExist);
    assert_eq!(
        rejection_code(fixture.register("10.0.0.1", true)),
        Code::InvalidParam,
        "the service is ephemeral"
    );
    assert_eq!(fixture.apply_change(create(1, false)), CommandReply::Done { revision: 2 });
    fixture.register("10.0.0.1", true);
    let remove = |if_revision| NamingChange::Remove { service: SERVICE, if_revision };
    assert_eq!(rejection_code(fixture.apply_change(remove(2))), Code::ServiceDeleteFailure);
    fixture.apply_change(NamingChange::Deregister { service: SERVICE, ip: "10.0.0.1", port: 80 });
    assert_eq!(
        rejection_code(fixture.apply_change(remove(1))),
        Code::ServiceDeleteFailure,
        "the revision is outdated"
    );
    assert!(matches!(fixture.apply_change(remove(2)), CommandReply::Done { .. }));
    assert!(matches!(fixture.apply_change(remove(2)), CommandReply::Done { .. }), "idempotent");
    assert_eq!(fixture.entry(), None);
    fixture.register("10.0.0.1", true);
    fixture.apply_change(NamingChange::Update { service: SERVICE, settings: SETTINGS });
    let explicit = fixture.entry().unwrap().explicit.clone().unwrap();
    assert!(!explicit.ephemeral && explicit.settings.protect_threshold == 0.5);
    let cluster = ClusterDraft {
        name: "c",
        check_port: 81,
        use_instance_port: false,
        checker: "{\"type\":\"NONE\"}",
        metadata: "{}",
    };
    fixture.apply_change(NamingChange::SetCluster { service: SERVICE, cluster });
    fixture.apply_change(NamingChange::Update { service: SERVICE, settings: SETTINGS });
    let entry = fixture.entry().unwrap();
    assert_eq!(
        entry.checker("c"),
        (replicated::Checker::None, Some(81)),
        "an update keeps the clusters"
    );
    assert_eq!(entry.checker("other"), (replicated::Checker::Tcp, None));
}

#[test]
fn override_edits_replace_merge_or_remove_metadata_keys() {
    let mut fixture = Fixture::new();
    let ip = "10.0.0.1";
    fixture.edit(ip, patch(Some(2.0), Some("{\"a\":\"1\"}")));
    fixture.edit(ip, patch(None, Some("{\"b\":\"2\"}")));
    let merge = OverrideEdit { mode: EditMode::Merge, ..patch(None, Some("{\"c\":\"3\"}")) };
    fixture.edit(ip, merge);
    let current = |fixture: &mut Fixture| {
        let over = fixture.entry().unwrap().overrides[0].clone();
        (over.weight, over.enabled, replicated::pairs_to_json(&over.metadata))
    };
    assert_eq!(current(&mut fixture), (Some(2.0), None, "{\"b\":\"2\",\"c\":\"3\"}".into()));
    let without = OverrideEdit { mode: EditMode::RemoveKeys, ..patch(None, Some("{\"b\":\"\"}")) };
    fixture.edit(ip, without);
    assert_eq!(current(&mut fixture), (Some(2.0), None, "{\"c\":\"3\"}".into()));
    let enabled = Some(false);
    fixture.edit(ip, OverrideEdit { mode: EditMode::Replace, enabled, ..patch(None, None) });
    assert_eq!(current(&mut fixture), (None, enabled, "{}".into()));
    assert_eq!(rejection_code(fixture.edit(ip, patch(None, Some("[]")))), Code::InvalidParam);
    let many: Vec<_> = (0..=OVERRIDE_KEYS_MAX).map(|key| format!("\"{key}\":\"\"")).collect();
    let many = format!("{{{}}}", many.join(","));
    assert_eq!(rejection_code(fixture.edit(ip, patch(None, Some(&many)))), Code::OverThreshold);
    let revision = fixture.entry().unwrap().overrides[0].revision;
    for (if_revision, left) in [(revision - 1, 1), (revision, 0), (revision, 0)] {
        let instance = InstanceRef { ip, port: 80, cluster: "DEFAULT", revision: if_revision };
        let instances = InstanceRef::encode_list(std::iter::once(instance));
        fixture.apply_change(NamingChange::RemoveOverrides {
            service: SERVICE,
            instances: InstanceRefs::new(&instances),
        });
        assert_eq!(fixture.state.service_counts(), (0, 0, left));
    }
}

#[test]
fn instances_services_and_overrides_over_the_limit_are_rejected() {
    let mut fixture = Fixture::new();
    fixture.register("10.0.0.1", true);
    fixture.state.kinds.services.instances = INSTANCES_MAX;
    assert_eq!(rejection_code(fixture.register("10.0.0.2", true)), Code::OverThreshold);
    assert!(
        matches!(fixture.register("10.0.0.1", false), CommandReply::Done { .. }),
        "an existing one can be replaced"
    );
    fixture.state.kinds.services.explicit_count = EXPLICIT_SERVICES_MAX;
    let update = NamingChange::Update { service: SERVICE, settings: SETTINGS };
    assert_eq!(rejection_code(fixture.apply_change(update)), Code::OverThreshold);
    fixture.state.kinds.services.overrides = OVERRIDES_MAX;
    assert_eq!(rejection_code(fixture.edit("10.0.0.1", patch(None, None))), Code::OverThreshold);
}

/// Loading the same records again must not count as a change: owner cores are not notified.
#[test]
fn reloading_the_records_restores_the_same_state() {
    let mut fixture = Fixture::new();
    fixture.register("10.0.0.1", true);
    fixture.edit("10.0.0.1", patch(Some(2.0), None));
    let before = fixture.entry();
    fixture.state.clear();
    assert_eq!(
        fixture.state.tables().services().get(&SERVICE.key()),
        before,
        "readers keep the old data"
    );
    test_disk::load_into(&mut fixture.state, &fixture.disk);
    fixture.state.finish_loading();
    assert_eq!(fixture.entry(), before);
    assert_eq!(fixture.state.service_counts(), (1, 0, 1));
    let twice = fixture.disk.iter().find(|((table, _), _)| *table == Table::Instance).unwrap();
    let ((table, key), value) = (twice.0.clone(), Some(twice.1.clone()));
    assert!(fixture.state.load(Record { table, key, value }).is_err());
}

#[derive(Debug, Clone)]
enum Step {
    Register(u8, bool),
    Deregister(u8),
    Health(u8, bool, u64),
    Create(u64, bool),
    Update,
    Remove(u64),
    Cluster(u8),
    Edit(u8, EditMode, Option<u8>),
    RemoveOverride(u8, u64),
    Publish,
}

fn arb_step() -> impl Strategy<Value = Step> {
    let mode = prop_oneof![
        Just(EditMode::Replace),
        Just(EditMode::Patch),
        Just(EditMode::Merge),
        Just(EditMode::RemoveKeys),
    ];
    prop_oneof![
        (0u8..4, any::<bool>()).prop_map(|(ip, healthy)| Step::Register(ip, healthy)),
        (0u8..4).prop_map(Step::Deregister),
        (0u8..4, any::<bool>(), 0u64..12).prop_map(|(ip, on, if_revision)| Step::Health(
            ip,
            on,
            if_revision
        )),
        (0u64..12, any::<bool>())
            .prop_map(|(if_revision, ephemeral)| Step::Create(if_revision, ephemeral)),
        Just(Step::Update),
        (0u64..12).prop_map(Step::Remove),
        (0u8..3).prop_map(Step::Cluster),
        (0u8..4, mode, proptest::option::of(0u8..3))
            .prop_map(|(ip, mode, key)| Step::Edit(ip, mode, key)),
        (0u8..4, 0u64..12).prop_map(|(ip, if_revision)| Step::RemoveOverride(ip, if_revision)),
        Just(Step::Publish),
    ]
}

fn run_step(fixture: &mut Fixture, step: &Step) -> CommandReply {
    let ip = |number: u8| format!("10.0.0.{number}");
    match *step {
        Step::Register(number, healthy) => fixture.register(&ip(number), healthy),
        Step::Deregister(number) => {
            let ip = ip(number);
            fixture.apply_change(NamingChange::Deregister { service: SERVICE, ip: &ip, port: 80 })
        }
        Step::Health(number, healthy, if_revision) => {
            fixture.set_health(&ip(number), healthy, if_revision)
        }
        Step::Create(if_revision, ephemeral) => fixture.apply_change(NamingChange::Create {
            service: SERVICE,
            if_revision,
            ephemeral,
            settings: SETTINGS,
        }),
        Step::Update => {
            fixture.apply_change(NamingChange::Update { service: SERVICE, settings: SETTINGS })
        }
        Step::Remove(if_revision) => {
            fixture.apply_change(NamingChange::Remove { service: SERVICE, if_revision })
        }
        Step::Cluster(number) => {
            let name = format!("c{number}");
            let cluster = ClusterDraft {
                name: &name,
                check_port: 80,
                use_instance_port: true,
                checker: replicated::DEFAULT_CHECKER_JSON,
                metadata: "{}",
            };
            fixture.apply_change(NamingChange::SetCluster { service: SERVICE, cluster })
        }
        Step::Edit(number, mode, key) => {
            let metadata = key.map(|key| format!("{{\"k{key}\":\"{key}\"}}"));
            let enabled = key.map(|key| key == 0);
            let metadata = metadata.as_deref();
            fixture.edit(&ip(number), OverrideEdit { mode, weight_bits: None, enabled, metadata })
        }
        Step::RemoveOverride(number, if_revision) => {
            let ip = ip(number);
            let instance =
                InstanceRef { ip: &ip, port: 80, cluster: "DEFAULT", revision: if_revision };
            let instances = InstanceRef::encode_list(std::iter::once(instance));
            fixture.apply_change(NamingChange::RemoveOverrides {
                service: SERVICE,
                instances: InstanceRefs::new(&instances),
            })
        }
        Step::Publish => {
            fixture.state.swap_tables();
            CommandReply::Done { revision: fixture.state.revision() }
        }
    }
}

proptest! {
    /// Batching and restarts must not change the state, replies or records that commands produce.
    #[test]
    fn restart_preserves_state_and_replies(
        before in vec(arb_step(), 0..40),
        after in vec(arb_step(), 0..10),
    ) {
        let mut fixture = Fixture::new();
        before.iter().for_each(|step| _ = run_step(&mut fixture, step));
        fixture.state.swap_tables();
        let disk = fixture.disk.clone();
        let mut other = Fixture { state: test_disk::reload(&disk), disk };
        prop_assert_eq!(Fixture::all_entries(&fixture.state), Fixture::all_entries(&other.state));
        prop_assert_eq!(fixture.state.service_counts(), other.state.service_counts());
        for step in &after {
            prop_assert_eq!(run_step(&mut fixture, step), run_step(&mut other, step), "{:?}", step);
        }
        fixture.state.swap_tables();
        other.state.swap_tables();
        prop_assert_eq!(&fixture.disk, &other.disk);
        prop_assert_eq!(Fixture::all_entries(&fixture.state), Fixture::all_entries(&other.state));
        let entries = Fixture::all_entries(&fixture.state);
        let instances: usize = entries.iter().map(|entry| entry.instances.len()).sum();
        let explicit = entries.iter().filter(|entry| entry.explicit.is_some()).count();
        let overrides: usize = entries.iter().map(|entry| entry.overrides.len()).sum();
        prop_assert_eq!((instances, explicit, overrides), fixture.state.service_counts());
    }
}

fn target(ip: &str, revision: u64) -> Vec<Target> {
    vec![Target { ip: ip.into(), port: 80, cluster: "DEFAULT".into(), revision }]
}

fn drain_command(ip: &str, remaining: &str) -> bytes::Bytes {
    let drain = replicated::Drain {
        revision: 0,
        since_unix_ms: 9,
        user: "u".into(),
        is_maintenance: true,
        is_stopping: false,
        deadline_seconds: 0,
    };
    let services = vec![ServiceTargets::new(&SERVICE.key(), target(ip, 0), target(remaining, 0))];
    DrainCommand { namespace: "public".into(), start: Some(drain), services }.encode()
}

impl Fixture {
    fn with_drain() -> Self {
        let mut fixture = Self::new();
        fixture.apply(&Command::RaiseVersion { version: crate::durable::version::OLDEST }.encode());
        fixture.apply(&drain_command("a", "b"));
        fixture
    }

    fn apply(&mut self, command: &[u8]) -> CommandReply {
        self.state.apply(1, command, &mut Vec::new())
    }
}

#[test]
fn second_of_two_drains_that_rely_on_each_other_is_rejected() {
    let mut fixture = Fixture::with_drain();
    assert_eq!(rejection_code(fixture.apply(&drain_command("b", "a"))), Code::ResourceConflict);

    fixture.apply(&DrainCommand::to_end(&SERVICE.key(), target("a", 7)).encode());
    assert_eq!(fixture.entry().unwrap().overrides.len(), 1);
    fixture.apply(&DrainCommand::to_end(&SERVICE.key(), target("a", 1)).encode());
    assert_eq!(fixture.entry(), None);
}

#[test]
fn drains_keep_their_encoding() {
    let body = b"\x06public\x01\x00\x09\x01u\x01\x00\x01\x01G\x01s\
        \x01\x01a\x50\x07DEFAULT\x00\x01\x01b\x50\x07DEFAULT\x00";
    assert_eq!(drain_command("a", "b")[2..], [&[10, body.len() as u8][..], body].concat());

    let stored = Fixture::with_drain().entry().unwrap().overrides[0].clone();
    let Record { key, value, .. } = record::override_record(&SERVICE.key(), &stored);
    assert_eq!(value.as_deref(), Some(&b"\x01\x01\x08\x02{}\x00\x01\x01\x09\x01u\x01\x00"[..]));
    let read = |value: &[u8]| match record::read_metadata(&key, value) {
        Ok(record::MetadataRecord::Instance(_, read)) => read,
        other => panic!("{other:?}"),
    };
    assert_eq!(read(&value.unwrap()), *stored);

    let released = read(b"\x01\x01\x0e\x02{}");
    assert_eq!(released, Override { enabled: Some(true), drain: None, ..(*stored).clone() });
}

/// Applies a command to an empty state. Returns its first record.
fn first_record(command: &[u8]) -> Record {
    let mut records = Vec::new();
    Fixture::new().state.apply(1, command, &mut records);
    records.remove(0)
}

#[test]
fn only_a_chosen_deadline_extends_the_encoding_of_a_drain() {
    let released = b"\x01\x01\x08\x02{}\x00\x01\x01\x00\x00\x00\x01";
    for (deadline_seconds, extension, deadline_ms) in [(0, &b""[..], 90_000), (5, b"\x05", 5_000)] {
        let drain = replicated::Drain { is_stopping: true, deadline_seconds, ..Default::default() };
        let end = DrainCommand::to_end(&SERVICE.key(), target("a", 0));
        let stored = first_record(&DrainCommand { start: Some(drain), ..end }.encode());
        let value = stored.value.unwrap();
        assert_eq!(value, [&released[..], extension].concat());

        let read = record::read_metadata(&stored.key, &value);
        let Ok(record::MetadataRecord::Instance(_, read)) = read else { panic!("{read:?}") };
        assert_eq!(read.drain.unwrap().deadline_unix_ms(), Some(deadline_ms));
    }
}

fn maintenance_rule(scope: Scope, port: Option<u32>, starts: bool) -> Rule {
    let drain = replicated::Drain { since_unix_ms: 9, is_maintenance: true, ..Default::default() };
    Rule { scope, port, drain: starts.then_some(drain) }
}

#[test]
fn maintenance_keeps_its_encoding() {
    let rules = vec![
        maintenance_rule(Scope::All, None, true),
        maintenance_rule(Scope::Namespace { namespace: "n".into() }, None, false),
        maintenance_rule(Scope::from_key(&SERVICE.key()), Some(80), false),
    ];
    let encoded: &[u8] = b"\x03\x01\x00\x01\x00\x09\x00\x01\x00\x02\x01n\x00\x00\
        \x03\x06public\x01G\x01s\x01\x50\x00";

    let command = MaintenanceCommand { ip: "a".into(), rules }.encode();
    assert_eq!(command[2..], [b"\x0b\x1f\x01a", encoded].concat());

    let stored = first_record(&command);
    assert_eq!(stored.key, &b"\x03\x01a"[..]);
    assert_eq!(stored.value.unwrap(), [b"\x01", encoded].concat());
}

#[test]
fn maintenance_rules_are_limited_but_a_whole_host_can_always_be_undrained() {
    use maintenance::{RULES_MAX, RULES_PER_HOST_MAX};
    let mut fixture = Fixture::new();
    let start = |host: usize, ports: usize| {
        let rules = (0..ports as u32).map(|port| maintenance_rule(Scope::All, Some(port), true));
        MaintenanceCommand { ip: host.to_string(), rules: rules.collect() }.encode()
    };

    let too_many = start(0, RULES_PER_HOST_MAX + 1);
    assert_eq!(rejection_code(fixture.apply(&too_many)), Code::OverThreshold);
    for host in 1..=RULES_MAX / RULES_PER_HOST_MAX {
        fixture.apply(&start(host, RULES_PER_HOST_MAX));
    }
    assert_eq!(rejection_code(fixture.apply(&start(0, 1))), Code::OverThreshold);

    let rules = vec![maintenance_rule(Scope::All, None, false)];
    fixture.apply(&MaintenanceCommand { ip: "1".into(), rules }.encode());
    assert!(matches!(fixture.apply(&start(0, 1)), CommandReply::Done { .. }));
}
