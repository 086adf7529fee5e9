use super::*;
use std::collections::BTreeMap;

struct Fixture {
    checks: Scheduler,
    wheel: Wheel,
    switches: Switches,
    policy: Policy,
    now_ms: u64,
    late_ms: u64,
    service: ServiceKey,
    probe: Option<Probe>,
    /// The port to probe; `None` for the instance's own port.
    check_port: Option<i32>,
    members: Option<LiveNodes>,
}

impl Fixture {
    fn new() -> Self {
        let hasher = RandomState::with_seeds(1, 2, 3, 4);
        Self {
            checks: Scheduler::new(hasher, 5),
            wheel: Wheel::default(),
            switches: Switches::default(),
            policy: Policy::default(),
            now_ms: 0,
            late_ms: 0,
            service: ServiceKey::from_valid("n", "g", "s"),
            probe: Some(Probe::Connect),
            check_port: None,
            members: None,
        }
    }

    fn with_context<T>(
        &mut self,
        action: impl FnOnce(&mut Scheduler, &mut CheckContext<'_>) -> T,
    ) -> T {
        let mut context = CheckContext {
            now_ms: self.now_ms,
            late_ms: self.late_ms,
            switches: &self.switches,
            policy: &self.policy,
            wheel: &mut self.wheel,
            members: self.members.as_ref(),
            is_paused: false,
        };
        action(&mut self.checks, &mut context)
    }

    fn put(&mut self, ip: &str, port: i32, healthy: bool) {
        let (service, probe) = (&self.service.clone(), self.probe.clone());
        let check_port = self.check_port.unwrap_or(port);
        let instance =
            CheckedInstance { service, ip, port, check_port, probe, healthy, revision: 7 };
        assert!(self.with_context(|checks, context| checks.upsert(&instance, context)));
    }

    fn remove_instance(&mut self, ip: &str) {
        self.checks.remove_instance(&self.service, ip, 80);
    }

    /// Advances the clock up to `now_ms`, stopping early when probes start. Returns those probes.
    fn run_until(&mut self, now_ms: u64) -> Vec<ProbeRequest> {
        let mut out = Vec::new();
        while self.now_ms < now_ms && out.is_empty() {
            let next = self.wheel.next_due_ms().unwrap_or(now_ms).clamp(self.now_ms + 1, now_ms);
            out = self.start_probes_at(next);
        }
        out
    }

    fn start_probes_at(&mut self, now_ms: u64) -> Vec<ProbeRequest> {
        self.now_ms = now_ms;
        let mut out = Vec::new();
        while let Some((timer, tick)) = self.wheel.pop_due(now_ms) {
            let Timer::Check(at) = timer else { panic!("{timer:?}") };
            self.with_context(|checks, context| checks.on_timer(at, tick, context));
        }
        self.with_context(|checks, context| checks.start_probes(context, &mut out));
        out
    }

    fn await_next_probe(&mut self) -> ProbeRequest {
        let mut started = self.run_until(self.now_ms + 60_000);
        assert_eq!(started.len(), 1, "{started:?}");
        started.remove(0)
    }

    fn finish_probe(&mut self, check: &ProbeRequest, outcome: ProbeOutcome) {
        self.with_context(|checks, context| checks.on_probe_done(check.id, outcome, context));
    }

    /// Ends the next probe with `outcome` after 1 ms. Returns the proposed health change, if any.
    fn run_probe(&mut self, outcome: ProbeOutcome) -> Option<bool> {
        let check = self.await_next_probe();
        self.now_ms += 1;
        self.finish_probe(&check, outcome);
        let mut updates = self.checks.take_updates(10);
        assert!(updates.len() <= 1);
        updates.pop().map(|update| update.healthy)
    }
}

#[test]
fn health_changes_in_either_direction_after_enough_consecutive_results() {
    use ProbeOutcome::*;
    // Each row: initial health, probe outcomes, and the change expected only after the last.
    let table: &[(bool, &[ProbeOutcome], Option<bool>)] = &[
        (true, &[Passed], None),
        (true, &[TimedOut, TimedOut], None),
        (true, &[TimedOut, TimedOut, TimedOut], Some(false)),
        (true, &[TimedOut, Busy, Failed], Some(false)),
        (true, &[TimedOut, TimedOut, Passed, TimedOut, TimedOut], None),
        (true, &[TimedOut, TimedOut, Passed, TimedOut, TimedOut, TimedOut], Some(false)),
        (true, &[TimedOut, TimedOut, NotSent, TimedOut], Some(false)),
        (true, &[NotSent, NotSent, NotSent, NotSent], None),
        (true, &[Refused], Some(false)),
        (true, &[BadStatus], Some(false)),
        (true, &[TimedOut, Refused], Some(false)),
        (false, &[Passed, Passed], None),
        (false, &[Passed, Passed, Passed], Some(true)),
        (false, &[Passed, Passed, TimedOut, Passed, Passed], None),
        (false, &[Passed, Passed, Refused, Passed, Passed, Passed], Some(true)),
        (false, &[Refused, TimedOut, BadStatus, Busy, Failed], None),
    ];
    for (healthy, results, last) in table {
        let mut bench = Fixture::new();
        bench.put("10.0.0.1", 80, *healthy);
        for (at, outcome) in results.iter().enumerate() {
            let expected = if at + 1 == results.len() { *last } else { None };
            assert_eq!(bench.run_probe(*outcome), expected, "{healthy} {results:?} at {at}");
        }
    }
}

#[test]
fn health_check_times_switch_sets_the_failure_threshold() {
    for times in [1, 2, 5] {
        let mut bench = Fixture::new();
        bench.switches.check_times = times;
        bench.put("10.0.0.1", 80, true);
        let updates: Vec<_> = (0..times).map(|_| bench.run_probe(ProbeOutcome::TimedOut)).collect();
        let (last, before) = updates.split_last().unwrap();
        assert_eq!((*last, before.iter().flatten().count()), (Some(false), 0));
    }
}

#[test]
fn health_change_is_proposed_with_its_revision_until_it_is_replicated() {
    let mut bench = Fixture::new();
    bench.put("10.0.0.1", 80, true);
    let check = bench.await_next_probe();
    bench.finish_probe(&check, ProbeOutcome::Refused);
    let update = bench.checks.take_updates(10).remove(0);
    let expected = HealthUpdate {
        service: bench.service.clone(),
        ip: "10.0.0.1".into(),
        port: 80,
        healthy: false,
        revision: 7,
    };
    assert_eq!(update, expected);
    // The command was lost: the next result leads to another proposal.
    assert_eq!(bench.run_probe(ProbeOutcome::Refused), Some(false));
    bench.put("10.0.0.1", 80, false);
    assert_eq!(bench.run_probe(ProbeOutcome::TimedOut), None);
    assert_eq!(bench.run_probe(ProbeOutcome::Passed), None);
    assert_eq!(bench.run_probe(ProbeOutcome::Passed), None);
    assert_eq!(bench.run_probe(ProbeOutcome::Passed), Some(true));
    let counters = bench.checks.counters();
    assert_eq!((counters.became_healthy, counters.became_unhealthy), (1, 2));
}

#[test]
fn health_change_that_no_longer_applies_is_not_proposed() {
    let mut bench = Fixture::new();
    bench.put("10.0.0.1", 80, true);
    let check = bench.await_next_probe();
    bench.finish_probe(&check, ProbeOutcome::Refused);
    bench.put("10.0.0.1", 80, false);
    assert_eq!(bench.checks.take_updates(10), []);
    let check = bench.await_next_probe();
    bench.finish_probe(&check, ProbeOutcome::Passed);
    bench.put("10.0.0.1", 80, true);
    let check = bench.await_next_probe();
    bench.finish_probe(&check, ProbeOutcome::Refused);
    bench.remove_instance("10.0.0.1");
    assert_eq!(bench.checks.take_updates(10), []);
}

#[test]
fn exactly_one_node_checks_an_instance_and_another_takes_over_if_it_fails() {
    let members = |local, nodes: &[u64]| Some(LiveNodes { local, nodes: nodes.to_vec() });
    let mut checked_by = Vec::new();
    for local in [1, 2, 3] {
        let mut bench = Fixture::new();
        bench.members = members(local, &[1, 2, 3]);
        bench.put("10.0.0.1", 80, true);
        if !bench.run_until(60_000).is_empty() {
            checked_by.push(local);
            continue;
        }
        bench.members = members(local, &[local]);
        let check = bench.await_next_probe();
        assert!(bench.now_ms < 60_000 + 7_000, "{} ms", bench.now_ms);
        bench.finish_probe(&check, ProbeOutcome::Refused);
        assert!(!bench.checks.take_updates(1)[0].healthy);
    }
    assert_eq!(checked_by.len(), 1, "{checked_by:?}");
}

#[test]
fn unhealthy_instance_is_never_removed() {
    let mut bench = Fixture::new();
    bench.put("10.0.0.1", 80, false);
    for _ in 0..1_000 {
        assert_eq!(bench.run_probe(ProbeOutcome::Refused), None);
    }
    assert_eq!(bench.checks.counters().checked, 1);
}

#[test]
fn first_checks_are_spread_over_two_to_seven_seconds_skewed_low() {
    let mut bench = Fixture::new();
    for port in 0..2_000 {
        bench.put(&format!("10.0.{}.{}", port / 200, port % 200), port, true);
    }
    let mut first = Vec::new();
    while bench.now_ms < 8_000 {
        for check in bench.run_until(8_000) {
            first.push(bench.now_ms);
            bench.finish_probe(&check, ProbeOutcome::NotSent);
        }
        if first.len() >= 2_000 {
            break;
        }
    }
    let (least, most) = (first[0], first[1_999]);
    assert!(least >= 2_000, "{least}");
    assert!(most <= 7_016, "{most}");
    let early = first.iter().filter(|at| **at < 3_000).count();
    assert!((700..1_400).contains(&early), "{early} before 3 s");
}

#[test]
fn check_intervals_adapt_within_their_bounds() {
    use ProbeOutcome::*;
    let tcp = Switches::default().tcp;
    let http = Switches::default().http;
    let table = [
        (tcp, 4_000, Passed, 8, 3_002),
        (tcp, 1_200, Passed, 2, 1_000),
        (tcp, 4_000, TimedOut, 500, 5_000),
        (tcp, 1_000, TimedOut, 500, 1_250),
        (tcp, 1_000, Refused, 1, 2_000),
        (tcp, 1_000, Failed, 1, 2_000),
        (tcp, 1_000, NotSent, 1, 1_000),
        (http, 1_000, Busy, 5, 1_150),
        (http, 1_000, BadStatus, 5, 1_600),
        (http, 500, Passed, 5, 500),
    ];
    for (pace, before, outcome, took_ms, after) in table {
        assert_eq!(adapt_interval(pace, before, outcome, took_ms), after, "{before} {outcome:?}");
    }
    // An instance that responds quickly is eventually checked once a second.
    let mut bench = Fixture::new();
    bench.put("10.0.0.1", 80, true);
    let mut last_ms = 0;
    for _ in 0..12 {
        bench.run_probe(Passed);
        last_ms = bench.now_ms;
    }
    bench.run_probe(Passed);
    assert!((1_000..1_020).contains(&(bench.now_ms - last_ms)), "{}", bench.now_ms - last_ms);
}

#[test]
fn probe_timeout_during_stall_is_ignored() {
    for (outcome, expected) in [
        (ProbeOutcome::TimedOut, None),
        (ProbeOutcome::Failed, None),
        // A refused connection counts as a failure, even if it was noticed only after a stall.
        (ProbeOutcome::Refused, Some(false)),
    ] {
        let mut bench = Fixture::new();
        bench.switches.check_times = 1;
        bench.put("10.0.0.1", 80, true);
        let check = bench.await_next_probe();
        bench.late_ms += 5_000;
        bench.finish_probe(&check, outcome);
        assert_eq!(bench.checks.take_updates(10).pop().map(|update| update.healthy), expected);
    }
}

#[test]
fn disabled_checks_neither_probe_nor_change_health() {
    let mut bench = Fixture::new();
    bench.switches.check_times = 1;
    bench.put("10.0.0.1", 80, true);
    let check = bench.await_next_probe();
    bench.switches.health_check_enabled = false;
    bench.finish_probe(&check, ProbeOutcome::Refused);
    assert!(!bench.checks.has_health_updates());
    assert_eq!(bench.run_until(100_000), []);
    bench.switches.health_check_enabled = true;
    assert_eq!(bench.run_probe(ProbeOutcome::Refused), Some(false));
}

#[test]
fn uncheckable_instances_keep_their_health_and_are_counted() {
    let mut bench = Fixture::new();
    bench.put("169.254.169.254", 80, true);
    bench.put("127.0.0.1", 80, true);
    bench.check_port = Some(70_000);
    bench.put("10.0.0.8", 80, true);
    bench.check_port = None;
    bench.probe = None;
    bench.put("10.0.0.9", 80, true);
    assert_eq!(bench.run_until(60_000), []);
    let counters = bench.checks.counters();
    assert_eq!((counters.checked, counters.unchecked), (0, [2, 0, 2]));
    bench.probe = Some(Probe::Connect);
    bench.put("10.0.0.9", 80, true);
    assert_eq!(bench.run_probe(ProbeOutcome::Refused), Some(false));
    assert_eq!(bench.checks.counters().unchecked, [2, 0, 1]);
    for ip in ["169.254.169.254", "127.0.0.1", "10.0.0.8", "10.0.0.9"] {
        bench.remove_instance(ip);
    }
    assert_eq!(bench.checks.counters().unchecked, [0; 3]);
    assert_eq!(bench.checks.counters().checked, 0);
    assert!(bench.checks.index.is_empty() && bench.checks.probes.is_empty());
}

#[test]
fn changed_health_checker_applies_from_the_next_probe() {
    let mut bench = Fixture::new();
    bench.put("10.0.0.1", 80, true);
    let check = bench.await_next_probe();
    assert_eq!(
        (check.to.clone(), check.probe.clone()),
        (ProbeTarget::Address("10.0.0.1:80".parse().unwrap()), Probe::Connect)
    );
    bench.probe = Some(Probe::http("/up", "").unwrap());
    bench.check_port = Some(8_080);
    bench.put("10.0.0.1", 80, true);
    bench.finish_probe(&check, ProbeOutcome::Passed);
    let check = bench.await_next_probe();
    assert_eq!(check.to, ProbeTarget::Address("10.0.0.1:8080".parse().unwrap()));
    assert!(matches!(&check.probe, Probe::Get(get) if &*get.path == "/up"));
    bench.remove_instance("10.0.0.1");
    bench.finish_probe(&check, ProbeOutcome::Refused);
    assert!(!bench.checks.has_health_updates());
    assert_eq!(bench.run_until(60_000), []);
}

#[test]
fn probes_are_limited_per_core_and_per_host_without_starvation() {
    let mut bench = Fixture::new();
    for number in 0..1_000 {
        bench.put(&format!("10.1.{}.{}", number / 250, number % 250), 80, true);
        bench.put("10.0.0.1", number, true);
    }
    let mut in_flight: Vec<ProbeRequest> = Vec::new();
    let mut probed: BTreeMap<SocketAddr, u32> = BTreeMap::new();
    while probed.len() < 2_000 {
        assert!(bench.now_ms < 60_000, "only {} were probed", probed.len());
        let next_ms = bench.now_ms + 16;
        for check in bench.start_probes_at(next_ms) {
            *probed.entry(address_of(&check)).or_default() += 1;
            in_flight.push(check);
        }
        let of_host =
            in_flight.iter().filter(|check| address_of(check).ip().to_string() == "10.0.0.1");
        assert!(of_host.count() <= CHECKS_PER_HOST_MAX);
        assert!(in_flight.len() <= CHECKS_IN_FLIGHT_MAX);
        // A third of the probes in flight ends each turn.
        for check in in_flight.drain(..in_flight.len().div_ceil(3)).collect::<Vec<_>>() {
            bench.finish_probe(&check, ProbeOutcome::Passed);
        }
    }
    assert!(bench.checks.counters().postponed > 0);
    for check in in_flight {
        bench.finish_probe(&check, ProbeOutcome::Passed);
    }
    let counters = bench.checks.counters();
    assert_eq!((counters.in_flight, counters.failed), (0, 0));
    assert!(bench.checks.hosts.is_empty());
}

#[test]
fn result_for_removed_instance_is_ignored() {
    let mut bench = Fixture::new();
    bench.put("10.0.0.1", 80, true);
    let check = bench.await_next_probe();
    bench.remove_instance("10.0.0.1");
    bench.put("10.0.0.1", 80, true);
    bench.finish_probe(&check, ProbeOutcome::Refused);
    bench.finish_probe(&check, ProbeOutcome::Refused);
    assert!(!bench.checks.has_health_updates());
    assert_eq!(bench.checks.counters().in_flight, 0);
    assert_eq!(bench.run_probe(ProbeOutcome::Refused), Some(false));
}

#[test]
fn stopping_node_neither_probes_nor_changes_health() {
    let mut bench = Fixture::new();
    bench.put("10.0.0.1", 80, true);
    let check = bench.await_next_probe();
    bench.checks.stop_checks();
    bench.finish_probe(&check, ProbeOutcome::Refused);
    assert!(!bench.checks.has_health_updates());
    assert_eq!(bench.run_until(60_000), []);
}

#[test]
fn instances_are_keyed_by_service_and_port() {
    let mut bench = Fixture::new();
    bench.put("10.0.0.1", 80, true);
    bench.put("10.0.0.1", 81, true);
    bench.service = ServiceKey::from_valid("n", "g", "t");
    bench.put("10.0.0.1", 80, true);
    bench.put("10.0.0.1", 80, true);
    assert_eq!(bench.checks.counters().checked, 3);
    bench.remove_instance("10.0.0.1");
    bench.remove_instance("10.0.0.1");
    assert_eq!(bench.checks.counters().checked, 2);
    assert_eq!(bench.checks.probes.len(), 1);
}

#[test]
fn check_state_reports_last_outcome_and_when_instance_became_unhealthy() {
    let mut fixture = Fixture::new();
    fixture.put("10.0.0.1", 80, true);
    let state =
        |fixture: &Fixture| fixture.checks.check_state(&fixture.service, "10.0.0.1", 80).unwrap();
    let fresh = CheckState { unchecked: None, last: None, unhealthy_ms: None };
    assert_eq!(state(&fixture), fresh);
    assert_eq!(fixture.run_probe(ProbeOutcome::Refused), Some(false));
    let (outcome, began_ms) = state(&fixture).last.unwrap();
    assert_eq!((outcome, began_ms), (ProbeOutcome::Refused, fixture.now_ms - 1));
    // Simulate the commit of the proposed health change.
    let since_ms = fixture.now_ms / 1_000 * 1_000;
    fixture.put("10.0.0.1", 80, false);
    assert_eq!(state(&fixture).unhealthy_ms, Some(since_ms));
    fixture.put("10.0.0.1", 80, true);
    assert_eq!(state(&fixture).unhealthy_ms, None);
    assert_eq!(fixture.checks.check_state(&fixture.service, "10.0.0.2", 80), None);
}

fn address_of(check: &ProbeRequest) -> SocketAddr {
    let ProbeTarget::Address(address) = check.to else { panic!("{check:?}") };
    address
}

#[test]
fn a_name_that_does_not_resolve_becomes_unhealthy() {
    let mut fixture = Fixture::new();
    fixture.put("host.example", 80, true);
    let results = [(); 3].map(|()| fixture.run_probe(ProbeOutcome::Unresolved));
    assert_eq!(results, [None, None, Some(false)]);
}

#[test]
fn a_name_is_listed_as_forbidden_until_it_has_an_allowed_address() {
    let mut fixture = Fixture::new();
    fixture.put("host.example", 80, true);
    for _ in 0..5 {
        assert_eq!(fixture.run_probe(ProbeOutcome::Forbidden), None);
    }
    assert_eq!(fixture.checks.list_forbidden(0).0.len(), 1);

    fixture.run_probe(ProbeOutcome::Passed);
    assert_eq!(fixture.checks.list_forbidden(0), (Vec::new(), None));
}

#[test]
fn slow_lookups_leave_room_for_the_probes_of_addresses() {
    let mut fixture = Fixture::new();
    for number in 0..CHECKS_IN_FLIGHT_MAX {
        fixture.put(&format!("host-{number}.example"), 80, true);
    }
    let mut in_flight = 0;
    while fixture.now_ms < 10_000 {
        in_flight += fixture.run_until(10_000).len();
    }
    assert_eq!(in_flight, CHECKS_BY_NAME_MAX);

    fixture.put("10.0.0.1", 80, true);
    assert_eq!(address_of(&fixture.await_next_probe()).to_string(), "10.0.0.1:80");
}
