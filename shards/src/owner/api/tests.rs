use super::*;
use crate::config::table::Tables;
use crate::durable::answer::CommandReply as Decision;
use crate::durable::command::Command;
use crate::durable::naming::{EditMode, NamingChange, ServiceRef};
use crate::durable::state::ReplicatedState;
use crate::key::{Core, CoreMap};
use crate::limits::TIMERS_PER_TURN_MAX;
use crate::message::call::Poller;
use crate::message::checked_call::{ApprovedCommand, Precondition};
use crate::message::effect::Effect;
use crate::message::waiter::{Purpose, Waiter};
use crate::message::{CoreReply, CoreRequest};
use crate::naming::host::{Edit, IdGenerator};
use crate::naming::host::{HeartbeatTimes, Host};
use crate::naming::rules::NamingSettings;
use crate::naming::services::ServiceSettings;
use crate::owner::SendCredit;
use crate::owner::checker::HealthUpdate;
use crate::owner::health::checks::CheckChange;
use crate::validate::replicated::{register_persistent, settings_draft};
use nacre_proto::naming::Instance;
use nacre_proto::text::Pairs;
use serde_json::Value;

/// An owner core, with the replicated state to which its proposals are applied directly.
struct Fixture {
    state: OwnerState,
    log: ReplicatedState,
    now: Now,
}

const IP_A: &str = "10.0.0.1";
const LOCAL_CORE: Core = Core(0);

fn key() -> ServiceKey {
    ServiceKey::from_valid("public", "G", "s")
}

fn address(ip: &str) -> InstanceAddr {
    InstanceAddr { ip: ip.into(), port: 80, cluster: "DEFAULT".into() }
}

fn host(
    ip: &str,
    metadata: &[(&'static str, &'static str)],
    healthy: bool,
) -> (Host, HeartbeatTimes) {
    let metadata: Pairs<'static> = metadata.iter().copied().collect();
    let timeouts = HeartbeatTimes::from_metadata(&metadata);
    let cluster_name = Some("DEFAULT".into());
    let ip = Some(ip.to_owned().into());
    let instance =
        Instance { ip, port: 80, metadata, healthy, cluster_name, ..Instance::default() };
    let now = Now { tick_ms: 0, unix_ms: 0 };
    (Host::new(&instance, &key(), &mut IdGenerator::new(LOCAL_CORE), now), timeouts)
}

impl Fixture {
    fn new() -> Self {
        Self::with_settings(NamingSettings::default())
    }

    fn with_settings(rules: NamingSettings) -> Self {
        let mut state = OwnerState::new(LOCAL_CORE, CoreMap { cores: 1 }, 7, rules);
        let tables = std::sync::Arc::new(Tables::default());
        let mut log = ReplicatedState::new(tables.clone());
        log.finish_loading();
        tables.set_ready();
        state.set_tables(tables);
        Self { state, log, now: Now { tick_ms: 1_000, unix_ms: 1_700_000_001_000 } }
    }

    fn call(&mut self, checked: CheckedCall) -> CallResult {
        let waiter = Waiter::for_ticket(crate::key::Home(LOCAL_CORE), 3);
        match self.state.handle(
            self.now,
            LOCAL_CORE,
            CoreRequest::ApiCall { waiter, call: Box::new(checked) },
        ) {
            CoreReply::ApiReply { waiter: reply_waiter, result } => {
                assert_eq!(reply_waiter, waiter);
                match result {
                    CallResult::Approved(approved) => self.apply_raft_command(&approved.command),
                    result => result,
                }
            }
            other => panic!("{other:?}"),
        }
    }

    fn apply_raft_command(&mut self, command: &[u8]) -> CallResult {
        let decision = self.log.apply(1, command, &mut Vec::new());
        self.log.swap_tables();
        match decision {
            Decision::Done { .. } | Decision::Lock(_) => CallResult::Done,
            Decision::Rejected(rejection) => CallResult::Rejected(CallError::new(
                ErrorKind::Invalid,
                rejection.code,
                rejection.text,
            )),
        }
    }

    fn add_persistent(&mut self, ip: &str, healthy: bool) -> CallResult {
        let (host, _) = host(ip, &[], healthy);
        self.call(register_persistent(key(), &host, Purpose::Http))
    }

    fn update_settings(&mut self, settings: &ServiceSettings) -> CallResult {
        let key = key();
        let change = NamingChange::Update {
            service: ServiceRef::from_key(&key),
            settings: settings_draft(settings),
        };
        let command = Command::Naming(change).encode();
        let approved = ApprovedCommand { purpose: Purpose::Http, command };
        self.call(CheckedCall::ProposeIf { service: key, check: Precondition::Exists, approved })
    }

    fn expect_rejection(&mut self, call: CheckedCall) -> (ErrorKind, Code) {
        match self.call(call) {
            CallResult::Rejected(rejection) => (rejection.reason, rejection.code),
            other => panic!("{other:?}"),
        }
    }

    fn register(&mut self, ip: &str, metadata: &[(&'static str, &'static str)]) -> CallResult {
        let (host, timeouts) = host(ip, metadata, true);
        self.call(CheckedCall::Register { service: key(), host, timeouts })
    }

    fn heartbeat(&mut self, ip: &str) -> CallResult {
        self.call(CheckedCall::Heartbeat { service: key(), address: address(ip), register: None })
    }

    fn deregister(&mut self, ip: &str) {
        let call = CheckedCall::Deregister { service: key(), address: address(ip) };
        assert_eq!(self.call(call), CallResult::Done);
    }

    fn list(&mut self, poller: Option<&str>) -> Value {
        let poller = poller.map(|to| Poller {
            to: to.parse().unwrap(),
            user: None,
            agent: "Nacos-Java-Client:v1.4.8".into(),
        });
        let (filter, needs) = (Filter::all(), ExistenceCheck::Nothing);
        match self.call(CheckedCall::List { service: key(), filter, needs, poller }) {
            CallResult::Instances { view, filter } => {
                serde_json::from_slice(&view.grouped_body(&filter)).unwrap()
            }
            other => panic!("{other:?}"),
        }
    }

    /// Returns the listed addresses; unhealthy ones have a `!` prefix.
    fn listed_ips(&mut self) -> Vec<String> {
        let list = self.list(None);
        let show = |host: &Value| {
            let mark = if host["healthy"] == true { "" } else { "!" };
            format!("{mark}{}", host["ip"].as_str().unwrap())
        };
        list["hosts"].as_array().unwrap().iter().map(show).collect()
    }

    fn advance(&mut self, ms: u64) {
        let end = self.now.tick_ms + ms;
        while self.now.tick_ms < end {
            let step = 100.min(end - self.now.tick_ms);
            self.now.tick_ms += step;
            self.now.unix_ms += step;
            self.state.handle_timers(self.now);
            self.state.tick(self.now);
        }
    }

    /// Drains the owner's output. Returns its UDP pushes as (address, push number, instance count).
    fn drain(&mut self) -> Vec<(String, u64, usize)> {
        let mut out = Vec::new();
        self.state.drain(self.now, &mut SendCredit::unbounded(1), &mut out);
        let mut datagrams = Vec::new();
        for effect in out {
            match effect {
                Effect::Datagram { to, number, list } => {
                    let list: Value = serde_json::from_slice(&list).unwrap();
                    assert_eq!(list["name"], "G@@s");
                    let hosts = list["hosts"].as_array().unwrap().len();
                    datagrams.push((to.to_string(), number, hosts));
                }
                Effect::CoreRequest {
                    core_request: CoreRequest::Propose { command, .. }, ..
                } => _ = self.apply_raft_command(&command),
                Effect::CoreRequest { core_request, .. } => {
                    self.state.handle(self.now, LOCAL_CORE, core_request);
                }
                other => panic!("{other:?}"),
            }
        }
        datagrams
    }

    fn ack_udp_push(&mut self, from: &str, number: u64) {
        self.state.on_udp_ack(self.now, from.parse().unwrap(), number);
    }
}

#[test]
fn heartbeats_keep_instance_alive() {
    let mut bench = Fixture::new();
    assert_eq!(bench.register(IP_A, &[]), CallResult::Done);
    for _ in 0..10 {
        bench.advance(5_000);
        assert_eq!(bench.heartbeat(IP_A), CallResult::Heartbeat { interval_ms: 5_000 });
        assert_eq!(bench.listed_ips(), [IP_A]);
    }
    bench.advance(15_000);
    assert_eq!(bench.listed_ips(), [IP_A]);
    bench.advance(400);
    assert_eq!(bench.listed_ips(), ["!10.0.0.1"]);
    assert_eq!(bench.heartbeat(IP_A), CallResult::Heartbeat { interval_ms: 5_000 });
    assert_eq!(bench.listed_ips(), [IP_A]);
    bench.advance(30_400);
    assert_eq!(bench.listed_ips(), [""; 0]);
    assert_eq!(bench.heartbeat(IP_A), CallResult::UnknownInstance);
    let census = bench.state.service_counts();
    assert_eq!((census.heartbeats, census.publications, census.instances), (0, 0, 0));
    assert_eq!((census.timed_out, census.expired), (2, 1));
}

#[test]
fn heartbeat_timeouts_handled_per_event_loop_iteration_are_bounded() {
    let count = 2 * TIMERS_PER_TURN_MAX as u64 + 1;
    let mut bench = Fixture::new();
    for number in 0..count {
        bench.register(&format!("10.0.{}.{}", number / 250, number % 250), &[]);
    }
    bench.now.tick_ms += 20_000;
    let mut turns = 0;
    while bench.state.has_due_timers(bench.now) {
        let before = bench.state.service_counts().timed_out;
        bench.state.handle_timers(bench.now);
        assert!(bench.state.service_counts().timed_out - before <= TIMERS_PER_TURN_MAX as u64);
        turns += 1;
    }
    assert_eq!((turns, bench.state.service_counts().timed_out), (3, count));
}

#[test]
fn heartbeat_with_instance_registers_unknown_instance() {
    let mut bench = Fixture::new();
    let register = Some(host(IP_A, &[("preserved.heart.beat.interval", "7000")], true));
    let call = CheckedCall::Heartbeat { service: key(), address: address(IP_A), register };
    assert_eq!(bench.call(call), CallResult::Heartbeat { interval_ms: 7_000 });
    assert_eq!(bench.listed_ips(), [IP_A]);
    // A heartbeat must not modify a known instance, because the Python SDK sends empty metadata.
    let before = bench.list(None);
    let call = CheckedCall::Heartbeat {
        service: key(),
        address: address(IP_A),
        register: Some(host(IP_A, &[], true)),
    };
    assert_eq!(bench.call(call), CallResult::Heartbeat { interval_ms: 7_000 });
    assert_eq!(bench.list(None), before);
}

#[test]
fn http_reregistration_replaces_the_instance_at_its_address() {
    let mut bench = Fixture::new();
    bench.register(IP_A, &[("v", "1")]);
    bench.register("10.0.0.2", &[]);
    bench.register(IP_A, &[("v", "2")]);
    assert_eq!(bench.listed_ips(), [IP_A, "10.0.0.2"]);
    assert_eq!(bench.list(None)["hosts"][0]["metadata"]["v"], "2");
    bench.deregister(IP_A);
    bench.deregister(IP_A);
    assert_eq!(bench.listed_ips(), ["10.0.0.2"]);
    assert_eq!(bench.state.service_counts().heartbeats, 1);
}

#[test]
fn first_heartbeat_makes_unhealthy_instance_healthy() {
    let mut bench = Fixture::new();
    let (host, timeouts) = host(IP_A, &[], false);
    bench.call(CheckedCall::Register { service: key(), host, timeouts });
    assert_eq!(bench.listed_ips(), ["!10.0.0.1"]);
    bench.heartbeat(IP_A);
    assert_eq!(bench.listed_ips(), [IP_A]);
}

#[test]
fn server_stall_or_shutdown_does_not_expire_instances() {
    let mut bench = Fixture::new();
    bench.register(IP_A, &[]);
    bench.now.tick_ms += 60_000;
    bench.state.on_lag(bench.now, crate::time::Lag::stall(60_000));
    bench.advance(1_000);
    assert_eq!(bench.listed_ips(), [IP_A]);
    bench.state.stop();
    bench.advance(60_000);
    assert_eq!(bench.listed_ips(), [IP_A], "no timeouts while stopping");
}

#[test]
fn instance_is_removed_at_the_configured_client_expiry() {
    let kept = NamingSettings { expire_instance: false, ..NamingSettings::default() };
    let soon = NamingSettings { client_expired_ms: 20_000, ..NamingSettings::default() };
    for (rules, gone_ms) in [(kept, 180_000), (soon, 20_000)] {
        let mut bench = Fixture::with_settings(rules);
        bench.register(IP_A, &[("preserved.ip.delete.timeout", "600000")]);
        bench.advance(gone_ms);
        assert_eq!(bench.listed_ips(), ["!10.0.0.1"]);
        bench.advance(400);
        assert_eq!(bench.listed_ips(), [""; 0]);
    }
}

#[test]
fn admin_edit_overrides_the_instance_that_a_client_registered() {
    let mut bench = Fixture::new();
    let edit = |metadata: &[(&'static str, &'static str)]| Edit {
        weight: Some(3.0),
        enabled: Some(true),
        metadata: Some(metadata.iter().copied().collect()),
    };
    let replace = |edit| CheckedCall::Edit {
        service: key(),
        address: address(IP_A),
        edit,
        mode: EditMode::Replace,
    };
    let patch = |edit| CheckedCall::Edit {
        service: key(),
        address: address(IP_A),
        edit,
        mode: EditMode::Patch,
    };
    assert_eq!(
        bench.expect_rejection(replace(edit(&[]))),
        (ErrorKind::Invalid, Code::InstanceError)
    );
    bench.register("10.0.0.2", &[]);
    assert_eq!(
        bench.expect_rejection(patch(edit(&[]))),
        (ErrorKind::NotFound, Code::ResourceNotFound)
    );
    bench.register(IP_A, &[]);
    assert_eq!(
        bench.call(replace(edit(&[("preserved.heart.beat.interval", "1000")]))),
        CallResult::Done
    );
    let shown = bench.list(None);
    let changed =
        shown["hosts"].as_array().unwrap().iter().find(|host| host["ip"] == IP_A).unwrap();
    assert_eq!(
        (&changed["weight"], &changed["instanceHeartBeatInterval"]),
        (&3.0.into(), &1_000.into())
    );
    assert_eq!(bench.heartbeat(IP_A), CallResult::Heartbeat { interval_ms: 1_000 });
    let hidden = Edit { enabled: Some(false), ..Edit::default() };
    bench.call(patch(hidden));
    assert_eq!(bench.listed_ips(), ["10.0.0.2"]);
    bench.deregister(IP_A);
    bench.register(IP_A, &[]);
    assert_eq!(bench.listed_ips(), ["10.0.0.2"], "also when registered again");
    let shown = Edit { enabled: Some(true), ..Edit::default() };
    bench.call(patch(shown));
    assert_eq!(bench.heartbeat(IP_A), CallResult::Heartbeat { interval_ms: 1_000 });
}

#[test]
fn get_instance_returns_the_instance_or_not_found() {
    let mut bench = Fixture::new();
    let detail = |ip| CheckedCall::GetInstance { service: key(), address: address(ip) };
    assert_eq!(bench.expect_rejection(detail(IP_A)), (ErrorKind::NotFound, Code::ResourceNotFound));
    bench.register(IP_A, &[]);
    let CallResult::Instance { host, .. } = bench.call(detail(IP_A)) else { panic!("there") };
    assert_eq!((host.ip(), host.port()), (IP_A, 80));
    assert_eq!(
        bench.expect_rejection(detail("10.0.0.9")),
        (ErrorKind::NotFound, Code::ResourceNotFound)
    );
}

fn settings(protect_threshold: f32) -> ServiceSettings {
    let selector = crate::naming::services::NO_SELECTOR.into();
    ServiceSettings { protect_threshold, metadata: "{\"a\":\"b\"}".into(), selector }
}

#[test]
fn explicit_service_is_created_listed_and_deleted() {
    let mut bench = Fixture::new();
    let create =
        |persistent| CheckedCall::Create { service: key(), settings: settings(0.8), persistent };
    let delete = || CheckedCall::Delete { service: key() };
    assert_eq!(bench.expect_rejection(delete()), (ErrorKind::Invalid, Code::ServiceNotExist));
    assert_eq!(bench.call(create(true)), CallResult::Done);
    assert_eq!(
        bench.expect_rejection(create(true)),
        (ErrorKind::Invalid, Code::ServiceAlreadyExist)
    );
    bench.drain();
    let CallResult::Names(page) = bench.call(CheckedCall::Names {
        namespace: "public".into(),
        group: "G".into(),
        page_no: 1,
        page_size: 10,
        hidden: None,
    }) else {
        panic!("names")
    };
    assert_eq!(page.count(), 1);
    let CallResult::Rejected(rejection) = bench.register(IP_A, &[]) else {
        panic!("of the other kind")
    };
    assert!(rejection.text.contains("is persistent service"), "{}", rejection.text);
    assert_eq!(bench.state.service_counts().heartbeats, 0);
    assert_eq!(bench.call(delete()), CallResult::Done);
    assert_eq!(bench.call(create(false)), CallResult::Done);
    assert_eq!(bench.register(IP_A, &[]), CallResult::Done);
    assert_eq!(bench.expect_rejection(delete()), (ErrorKind::Invalid, Code::ServiceDeleteFailure));
}

#[test]
fn unused_explicit_service_is_cleaned_up() {
    let mut bench = Fixture::new();
    bench.call(CheckedCall::Create { service: key(), settings: settings(0.0), persistent: true });
    bench.drain();
    assert_eq!(bench.log.service_counts(), (0, 1, 0));
    for _ in 0..4 {
        bench.advance(60_000);
        bench.drain();
    }
    assert_eq!((bench.log.service_counts(), bench.state.service_counts().services), ((0, 0, 0), 0));
}

#[test]
fn protect_threshold_applies_only_to_services_with_explicit_settings() {
    let mut bench = Fixture::new();
    bench.register(IP_A, &[]);
    bench.advance(15_400);
    assert_eq!(bench.listed_ips(), ["!10.0.0.1"]);
    assert_eq!(bench.update_settings(&settings(0.5)), CallResult::Done);
    let list = bench.list(None);
    assert_eq!(list["reachProtectionThreshold"], true);
    assert_eq!(list["hosts"][0]["healthy"], true);
    let call = CheckedCall::Service { service: key(), with_instances: false };
    let CallResult::Service(detail) = bench.call(call) else { panic!("there") };
    let set = detail.settings.as_ref().expect("set above");
    assert_eq!((set.protect_threshold, &*set.metadata), (0.5, r#"{"a":"b"}"#));
    assert_eq!(&*detail.clusters[0].name, "DEFAULT");
}

const POLLER_1: &str = "192.0.2.7:4000";
const POLLER_2: &str = "192.0.2.8:4000";

#[test]
fn udp_pollers_are_notified_of_instance_changes() {
    let mut bench = Fixture::new();
    assert_eq!(bench.list(Some(POLLER_1))["hosts"], Value::Array(vec![]));
    bench.list(Some(POLLER_2));
    assert_eq!(bench.drain(), []);
    bench.advance(600);
    let first = bench.drain();
    assert_eq!(first.len(), 2);
    assert_eq!(first[0].1, first[1].1, "one list, one number");
    for (to, number, hosts) in first {
        assert_eq!(hosts, 0);
        bench.ack_udp_push(&to, number);
    }
    bench.register(IP_A, &[]);
    let notified: Vec<_> = bench.drain().into_iter().map(|(to, _, hosts)| (to, hosts)).collect();
    assert_eq!(notified, [(POLLER_1.to_owned(), 1), (POLLER_2.to_owned(), 1)]);
    assert_eq!(bench.state.service_counts().pollers, 2);
    bench.advance(31_000);
    assert_eq!(bench.state.service_counts().pollers, 0, "they stopped polling");
    bench.deregister(IP_A);
    assert_eq!(bench.drain(), []);
    bench.advance(130_000);
    bench.drain();
    assert_eq!(bench.state.service_counts().services, 0);
}

#[test]
fn a_persistent_instance_is_shown_until_it_is_deregistered() {
    let mut bench = Fixture::new();
    assert_eq!(bench.add_persistent(IP_A, true), CallResult::Done);
    let list = bench.list(None);
    assert_eq!(list["hosts"][0]["ephemeral"], false);
    assert_eq!(bench.listed_ips(), [IP_A]);
    bench.advance(300_000);
    assert_eq!(bench.listed_ips(), [IP_A], "needs no heartbeats");
    assert_eq!(bench.state.service_counts().persistent, 1);
    let revision = list["lastRefTime"].as_u64().unwrap();
    assert_eq!(bench.add_persistent(IP_A, false), CallResult::Done);
    let list = bench.list(None);
    assert!(list["lastRefTime"].as_u64().unwrap() > revision);
    assert_eq!(bench.listed_ips(), ["!10.0.0.1"]);
    let deregister = deregister_call(IP_A);
    assert_eq!(bench.call(deregister.clone()), CallResult::Done);
    assert_eq!(bench.call(deregister), CallResult::Done, "deregistration is idempotent");
    assert_eq!((bench.listed_ips(), bench.log.service_counts()), (vec![], (0, 0, 0)));
    for _ in 0..3 {
        bench.advance(60_000);
        bench.drain();
    }
    assert_eq!(bench.state.service_counts().services, 0);
}

fn deregister_call(ip: &str) -> CheckedCall {
    crate::validate::replicated::deregister_persistent(key(), ip, 80, Purpose::Http)
}

#[test]
fn service_cannot_mix_ephemeral_and_persistent_instances() {
    let mut bench = Fixture::new();
    bench.add_persistent(IP_A, true);
    let CallResult::Rejected(rejection) = bench.register(IP_A, &[]) else {
        panic!("of the other kind")
    };
    let text = "Current service G@@s is persistent service, can't register ephemeral instance.";
    assert_eq!((rejection.reason, &*rejection.text), (ErrorKind::Invalid, text));
    let mut bench = Fixture::new();
    bench.register(IP_A, &[]);
    let CallResult::Rejected(rejection) = bench.add_persistent(IP_A, true) else {
        panic!("of the other kind")
    };
    let text = "Current service G@@s is ephemeral service, can't register persistent instance.";
    assert_eq!((rejection.reason, &*rejection.text), (ErrorKind::Invalid, text));
    bench.deregister(IP_A);
    assert!(
        matches!(bench.add_persistent(IP_A, true), CallResult::Rejected(_)),
        "until it is cleaned up"
    );
    for _ in 0..2 {
        bench.advance(65_000);
        bench.drain();
    }
    assert_eq!(bench.add_persistent(IP_A, true), CallResult::Done);
}

/// The block lasts from the owner core's approval of the registration until its commit or timeout.
#[test]
fn pending_persistent_registration_blocks_ephemeral_ones() {
    let mut bench = Fixture::new();
    let (host, _) = host(IP_A, &[], true);
    let call = Box::new(register_persistent(key(), &host, Purpose::Http));
    let waiter = Waiter::for_ticket(crate::key::Home(LOCAL_CORE), 3);
    let core_reply =
        bench.state.handle(bench.now, LOCAL_CORE, CoreRequest::ApiCall { waiter, call });
    assert!(
        matches!(core_reply, CoreReply::ApiReply { result: CallResult::Approved(_), .. }),
        "{core_reply:?}"
    );
    assert!(matches!(bench.register(IP_A, &[]), CallResult::Rejected(_)));
    bench.advance(5_000);
    assert_eq!(bench.register(IP_A, &[]), CallResult::Done);
    assert_eq!(bench.listed_ips(), [IP_A]);
}

#[test]
fn admin_override_expires_after_its_instance_is_removed() {
    let mut bench = Fixture::new();
    bench.add_persistent(IP_A, true);
    let edit = Edit { weight: Some(2.0), ..Edit::default() };
    let mode = EditMode::Replace;
    let call =
        CheckedCall::Edit { service: key(), address: address(IP_A), edit: edit.clone(), mode };
    assert_eq!(bench.call(call), CallResult::Done);
    assert_eq!(bench.list(None)["hosts"][0]["weight"], 2.0);
    bench.advance(100_000);
    bench.drain();
    assert_eq!(bench.log.service_counts(), (1, 0, 1));
    bench.call(deregister_call(IP_A));
    bench.advance(59_000);
    bench.drain();
    assert_eq!(bench.log.service_counts(), (0, 0, 1));
    bench.advance(10_000);
    bench.drain();
    assert_eq!(bench.log.service_counts(), (0, 0, 0));
}

#[test]
fn restarted_owner_core_loads_services_from_the_replicated_state() {
    let mut bench = Fixture::new();
    bench.add_persistent(IP_A, true);
    bench.call(CheckedCall::Edit {
        service: key(),
        address: address(IP_A),
        edit: Edit { weight: Some(2.0), ..Edit::default() },
        mode: EditMode::Replace,
    });
    let mut other = Fixture::new();
    other.state.set_tables(bench.log.tables().clone());
    assert_eq!(other.listed_ips(), [IP_A]);
    assert_eq!(other.list(None)["hosts"][0]["weight"], 2.0);
    assert!(matches!(other.register(IP_A, &[]), CallResult::Rejected(_)));
    other.drain();
    assert_eq!(other.state.service_counts().names, 1);
}

#[test]
fn setting_health_manually_requires_a_cluster_without_a_health_checker() {
    let mut bench = Fixture::new();
    bench.add_persistent(IP_A, true);
    let health =
        |healthy| CheckedCall::SetHealth { service: key(), address: address(IP_A), healthy };
    assert_eq!(
        bench.expect_rejection(health(false)),
        (ErrorKind::Invalid, Code::HealthCheckRunning)
    );
    let set = |bench: &mut Fixture, checker| {
        let key = key();
        let cluster = crate::durable::naming::ClusterDraft {
            name: "DEFAULT",
            check_port: 81,
            use_instance_port: false,
            checker,
            metadata: "{}",
        };
        let change = NamingChange::SetCluster { service: ServiceRef::from_key(&key), cluster };
        let command = Command::Naming(change).encode();
        let approved = ApprovedCommand { purpose: Purpose::Http, command };
        bench.call(CheckedCall::ProposeIf { service: key, check: Precondition::Exists, approved })
    };
    assert_eq!(set(&mut bench, r#"{"type":"NONE"}"#), CallResult::Done);
    assert_eq!(bench.call(health(false)), CallResult::Done);
    assert_eq!(bench.list(None)["reachProtectionThreshold"], true, "threshold applies");
    let call = CheckedCall::Service { service: key(), with_instances: false };
    let CallResult::Service(detail) = bench.call(call) else { panic!("there") };
    assert_eq!((detail.clusters[0].check_port, detail.persistent), (81, true));
    assert_eq!(&*detail.clusters[0].checker, r#"{"type":"NONE"}"#);
}

/// Takes the changes for the health checker, as (IP, health or `None` if removed, check port).
fn take_health_check_changes(bench: &mut Fixture) -> Vec<(String, Option<bool>, i32)> {
    bench.state.sync_replicated_state(bench.now);
    let mut reported = Vec::new();
    while let Some((service, changes)) = bench.state.health.take_changes(&mut bench.state.services)
    {
        assert_eq!(service, key());
        reported.extend(changes.into_iter().map(|change| match change {
            CheckChange::Put(checked) => {
                (checked.ip.into(), Some(checked.healthy), checked.check_port)
            }
            CheckChange::Removed { ip, port } => (ip.into(), None, port),
        }));
    }
    reported
}

#[test]
fn health_checker_tracks_instances_and_its_updates_are_replicated() {
    let mut bench = Fixture::new();
    bench.add_persistent(IP_A, true);
    assert_eq!(take_health_check_changes(&mut bench), [], "no checker yet");
    bench.state.track_check_changes();
    let put = |ip: &str, healthy, port| (ip.to_owned(), Some(healthy), port);
    assert_eq!(take_health_check_changes(&mut bench), [put(IP_A, true, 80)]);
    bench.add_persistent("10.0.0.2", true);
    assert_eq!(take_health_check_changes(&mut bench), [put("10.0.0.2", true, 80)]);
    let update = |ip: &str, healthy, revision| HealthUpdate {
        service: key(),
        ip: ip.into(),
        port: 80,
        healthy,
        revision,
    };
    assert!(
        bench
            .state
            .proposals
            .propose_health(&[update(IP_A, false, 1), update("10.0.0.2", false, 1)])
    );
    bench.drain();
    assert_eq!(
        take_health_check_changes(&mut bench),
        [put(IP_A, false, 80)],
        "the update with a stale revision is ignored"
    );
    assert_eq!(bench.listed_ips(), ["!10.0.0.1", "10.0.0.2"]);
    bench.call(deregister_call(IP_A));
    assert_eq!(take_health_check_changes(&mut bench), [(IP_A.to_owned(), None, 80)]);
    bench.call(deregister_call("10.0.0.2"));
    assert_eq!(take_health_check_changes(&mut bench), [("10.0.0.2".to_owned(), None, 80)]);
    assert_eq!(take_health_check_changes(&mut bench), []);
    let many = vec![update(IP_A, true, 1); crate::limits::HEALTH_CHANGES_MAX + 1];
    let fits = (0..).take_while(|_| bench.state.proposals.propose_health(&many)).count();
    assert_eq!(fits, crate::limits::PROPOSALS_WAITING_MAX / 2);
}
