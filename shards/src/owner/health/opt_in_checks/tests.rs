use super::*;
use crate::distro::item::{Origin, ReplicatedChange, decode, encode_put};
use crate::health::check::{ProbeOutcome, ProbeRequest, ProbeTarget};
use crate::health::probe::Probe;
use crate::key::{Core, CoreMap, Home, PeerId};
use crate::limits::OPT_IN_CHECKS_IN_FLIGHT_MAX;
use crate::message::CoreRequest;
use crate::message::effect::{Effect, Effects};
use crate::message::waiter::Waiter;
use crate::naming::host::IdGenerator;
use crate::naming::rules::NamingSettings;
use crate::owner::OwnerState;
use nacre_proto::naming::Instance;

const LOCAL_CORE: Core = Core(0);
const REMOTE: ClientKey = ClientKey::Remote { peer: PeerId(1), core: 0, slot: 1, generation: 0 };
const GRPC: (&str, &str) = ("preserved.health.check", "grpc");

struct Fixture {
    owner: OwnerState,
    now: Now,
}

fn key() -> ServiceKey {
    ServiceKey::from_valid("public", "G", "s")
}

fn client(slot: u32) -> Waiter {
    Waiter { conn: ConnKey { home: Home(LOCAL_CORE), slot, generation: 0 }, stream: 5 }
}

fn host(ip: &str, metadata: &[(&'static str, &'static str)]) -> Host {
    let metadata = metadata.iter().copied().collect();
    let ip = Some(ip.to_owned().into());
    let instance = Instance { ip, port: 80, metadata, ..Instance::default() };
    Host::new(&instance, &key(), &mut IdGenerator::new(LOCAL_CORE), Now { tick_ms: 0, unix_ms: 0 })
}

impl Fixture {
    fn new() -> Self {
        let owner = OwnerState::new(LOCAL_CORE, CoreMap { cores: 1 }, 7, NamingSettings::default());
        Self { owner, now: Now { tick_ms: 1_000, unix_ms: 1_700_000_001_000 } }
    }

    fn publish(&mut self, client: Waiter, hosts: &[Host]) {
        let publication = Box::new(Publication::Batch(hosts.into()));
        let request =
            CoreRequest::Register { waiter: client, service: key(), publication, age_ms: 0 };
        self.owner.handle(self.now, LOCAL_CORE, request);
    }

    fn withdraw(&mut self, client: Waiter) {
        self.owner.handle(
            self.now,
            LOCAL_CORE,
            CoreRequest::Deregister { waiter: client, service: key() },
        );
    }

    fn wait_for_checks(&mut self, within_ms: u64) -> Vec<ProbeRequest> {
        let end_ms = self.now.tick_ms + within_ms;
        while self.now.tick_ms < end_ms {
            let due_ms = self.owner.next_deadline().unwrap_or(end_ms);
            self.now.tick_ms = due_ms.clamp(self.now.tick_ms + 1, end_ms);
            self.owner.handle_timers(self.now);
            let mut effects = Effects::default();
            self.owner.run_health_checks(self.now, &mut effects);
            let checks = effects.list.into_iter().map(|effect| match effect {
                Effect::HealthCheck(check) => check,
                other => panic!("{other:?}"),
            });
            let checks: Vec<ProbeRequest> = checks.collect();
            if !checks.is_empty() {
                return checks;
            }
        }
        Vec::new()
    }

    /// Completes the next check with `outcome`. Returns the milliseconds until the check started.
    fn complete_next_check(&mut self, outcome: ProbeOutcome) -> u64 {
        let before_ms = self.now.tick_ms;
        let checks = self.wait_for_checks(30_000);
        let [check] = &checks[..] else { panic!("{checks:?}") };
        self.owner.on_probe_done(self.now, check.id, outcome);
        self.now.tick_ms - before_ms
    }

    /// The instances visible to clients, as (last IP octet, healthy).
    fn visible(&mut self) -> Vec<(String, bool)> {
        let id = self.owner.services.find(&key()).expect("a service");
        let service = self.owner.services.get(id).expect("a service");
        let last = |ip: &str| ip.rsplit('.').next().unwrap_or_default().to_owned();
        service.hosts().map(|host| (last(host.ip()), host.healthy())).collect()
    }
}

fn expected_instances(all: &[(&str, bool)]) -> Vec<(String, bool)> {
    all.iter().map(|(ip, healthy)| ((*ip).to_owned(), *healthy)).collect()
}

#[test]
fn instance_is_unhealthy_after_one_failure_and_hidden_after_three() {
    let mut fixture = Fixture::new();
    let more = ("preserved.health.grpc.port", "90");
    let service = ("preserved.health.grpc.service", "shop.Orders");
    fixture.publish(client(1), &[host("10.0.0.1", &[GRPC, more, service]), host("10.0.0.2", &[])]);
    let checks = fixture.wait_for_checks(8_000);
    let [ProbeRequest { id, to, probe, .. }] = &checks[..] else { panic!("{checks:?}") };
    assert_eq!(*to, ProbeTarget::Address("10.0.0.1:90".parse().unwrap()));
    assert_eq!(*probe, Probe::Grpc("shop.Orders".into()));
    fixture.owner.on_probe_done(fixture.now, *id, ProbeOutcome::Passed);
    assert_eq!(fixture.visible(), expected_instances(&[("1", true), ("2", true)]));
    for (outcome, expected) in [
        (ProbeOutcome::BadStatus, &[("1", false), ("2", true)][..]),
        (ProbeOutcome::TimedOut, &[("1", false), ("2", true)]),
        (ProbeOutcome::Refused, &[("2", true)]),
        (ProbeOutcome::Refused, &[("2", true)]),
        (ProbeOutcome::Passed, &[("1", true), ("2", true)]),
        (ProbeOutcome::Failed, &[("1", false), ("2", true)]),
        (ProbeOutcome::Passed, &[("1", true), ("2", true)]),
    ] {
        let after_ms = fixture.complete_next_check(outcome);
        assert!((17_900..=22_100).contains(&after_ms), "{after_ms} ms");
        assert_eq!(fixture.visible(), expected_instances(expected), "{outcome:?}");
    }
}

#[test]
fn instance_without_grpc_health_service_stays_healthy() {
    let mut fixture = Fixture::new();
    fixture.publish(client(1), &[host("10.0.0.1", &[GRPC])]);
    for _ in 0..5 {
        fixture.complete_next_check(ProbeOutcome::Unimplemented);
        fixture.complete_next_check(ProbeOutcome::NotSent);
        assert_eq!(fixture.visible(), expected_instances(&[("1", true)]));
    }
    // The health service disappears after a failed check.
    fixture.complete_next_check(ProbeOutcome::BadStatus);
    fixture.complete_next_check(ProbeOutcome::Unimplemented);
    assert_eq!(fixture.visible(), expected_instances(&[("1", true)]));
}

#[test]
fn checks_require_opt_in_and_an_allowed_address() {
    let mut fixture = Fixture::new();
    let hosts = [
        host("10.0.0.1", &[]),
        host("10.0.0.2", &[("preserved.health.check", "udp")]),
        host("169.254.169.254", &[GRPC]),
        host("127.0.0.1", &[GRPC]),
        host("orders.example.org", &[GRPC]),
    ];
    fixture.publish(client(1), &hosts);
    assert_eq!(fixture.wait_for_checks(100_000), []);
    assert_eq!(fixture.owner.health_check_counters().unchecked, [2, 1, 0]);
}

#[test]
fn health_checks_stop_when_no_client_opts_in() {
    let mut fixture = Fixture::new();
    let opted_in = [host("10.0.0.1", &[GRPC])];
    fixture.publish(client(1), &opted_in);
    (0..3).for_each(|_| _ = fixture.complete_next_check(ProbeOutcome::Refused));
    assert_eq!(fixture.visible(), []);
    fixture.publish(client(1), &opted_in);
    assert_eq!(fixture.visible(), [], "the Go SDK registers again on the same connection");

    // The client restarts, and connects before its old connection is known to be dead.
    fixture.publish(client(2), &opted_in);
    fixture.withdraw(client(1));
    assert_eq!(fixture.visible(), []);
    assert!(fixture.complete_next_check(ProbeOutcome::Passed) < 3_000);
    assert_eq!(fixture.visible(), expected_instances(&[("1", true)]));

    fixture.publish(client(2), &[host("10.0.0.1", &[])]);
    assert_eq!(fixture.wait_for_checks(100_000), [], "the client has opted out");
    fixture.publish(client(2), &opted_in);
    fixture.withdraw(client(2));
    assert_eq!(fixture.wait_for_checks(100_000), []);
    assert!(!fixture.owner.check_scheduler().checks_ephemeral_instances());
}

#[test]
fn remote_clients_are_not_checked_locally() {
    let mut fixture = Fixture::new();
    fixture.publish(client(1), &[host("10.0.0.1", &[GRPC])]);
    for weight in [1, 2] {
        let hosts = (1..=weight).map(|last| host(&format!("10.0.1.{last}"), &[GRPC]));
        let publication = Box::new(Publication::Batch(hosts.collect()));
        context!(fixture.owner, fixture.now)
            .put_publication(&key(), REMOTE, publication, weight)
            .unwrap();
    }
    assert_eq!(fixture.owner.health_check_counters().checked, 1);
}

/// Returns a node that has the instance of a client of another node, with this status.
fn with_remote_instance(host: &Host, status: CheckStatus) -> Fixture {
    let mut publication = Publication::One(host.clone());
    publication.set_check_status(host.ip(), host.port(), status);
    let encoded = encode_put(&key(), Origin { core: 0, slot: 1, generation: 0 }, 1, &publication);
    let Ok(ReplicatedChange::Put { publication, .. }) = decode(&encoded) else { panic!("no put") };

    let mut fixture = Fixture::new();
    context!(fixture.owner, fixture.now).put_publication(&key(), REMOTE, publication, 1).unwrap();
    fixture
}

impl Fixture {
    fn move_here(&mut self, host: Host) {
        self.publish(client(1), &[host]);
        let id = self.owner.services.find(&key()).expect("a service");
        self.owner.retention.on_peer_removal(&mut context!(self.owner, self.now), id, REMOTE);
    }
}

#[test]
fn failing_instance_keeps_its_status_on_another_node_until_a_check_passes() {
    let opted_in = host("10.0.0.1", &[GRPC]);
    for (status, expected) in
        [(CheckStatus::Unhealthy, &[("1", false)][..]), (CheckStatus::Hidden, &[])]
    {
        let mut fixture = with_remote_instance(&opted_in, status);
        assert_eq!(fixture.visible(), expected_instances(expected), "before the move");

        fixture.move_here(opted_in.clone());
        assert_eq!(fixture.visible(), expected_instances(expected), "after the move");
        fixture.complete_next_check(ProbeOutcome::Refused);
        assert_eq!(fixture.visible(), expected_instances(expected), "after a further failure");

        fixture.complete_next_check(ProbeOutcome::Passed);
        assert_eq!(fixture.visible(), expected_instances(&[("1", true)]));
    }
}

#[test]
fn failures_are_not_inherited_by_another_check_or_without_checks() {
    let other_port = ("preserved.health.grpc.port", "90");
    for (old, new) in [
        (host("10.0.0.1", &[GRPC]), host("10.0.0.1", &[GRPC, other_port])),
        (host("10.0.0.1", &[GRPC]), host("10.0.0.1", &[])),
        (host("127.0.0.1", &[GRPC]), host("127.0.0.1", &[GRPC])),
    ] {
        let mut fixture = with_remote_instance(&old, CheckStatus::Hidden);
        fixture.move_here(new);
        assert_eq!(fixture.visible(), expected_instances(&[("1", true)]));
    }
}

#[test]
fn grpc_checks_leave_capacity_for_other_checks() {
    let mut fixture = Fixture::new();
    let hosts = 0..2 * OPT_IN_CHECKS_IN_FLIGHT_MAX;
    let hosts = hosts.map(|at| host(&format!("10.1.{}.{}", at / 250, at % 250), &[GRPC]));
    fixture.publish(client(1), &hosts.collect::<Vec<_>>());
    let mut started = 0;
    for _ in 0..1_000 {
        started += fixture.wait_for_checks(100).len();
    }
    assert_eq!(started, OPT_IN_CHECKS_IN_FLIGHT_MAX, "no check has completed");
    assert!(fixture.owner.health_check_counters().postponed > 0);
}
