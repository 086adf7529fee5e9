use super::sample::Counts;
use super::*;
use nacre_timeline::outages::evidence::{Evidence, Loss};
use nacre_timeline::outages::notifier::Notifier;
use nacre_timeline::outages::observation::Observation;
use nacre_timeline::outages::tracker::{Observations, Tracker};
use nacre_timeline::outages::{OUTAGES_MAX, Status};
use nacre_types::{Now, ResourceName};

/// A standalone node that samples and reviews every 5 s.
struct Simulation {
    settings: ServiceAlertSettings,
    baselines: Baselines,
    tracker: Tracker,
    notifier: Notifier,
    table: Outages,
    previous: Sample,
    gauges: Vec<GaugeFamily>,
    now_ms: u64,
    subscribers: u64,
    is_complete: bool,
}

impl Simulation {
    fn new(loss_percent: u32) -> Self {
        Self {
            settings: ServiceAlertSettings { delay_ms: 60_000, loss_percent, metrics_max: 2 },
            baselines: Baselines::default(),
            tracker: Tracker::default(),
            notifier: Notifier::new(60_000, loss_percent),
            table: Outages::default(),
            previous: Sample::default(),
            gauges: Vec::new(),
            now_ms: 0,
            subscribers: 1,
            is_complete: true,
        }
    }

    /// Keeps the available instances of each service for a time. Returns the batches of alerts.
    fn run(&mut self, seconds: u64, available: &[u32]) -> String {
        let mut batches = Vec::new();
        for _ in 0..seconds / 5 {
            self.now_ms += 5_000;
            let Self { now_ms, subscribers, is_complete, .. } = *self;
            let services = available.iter().enumerate().map(|(index, &available)| {
                let key = ServiceKey::new("n", "g", &index.to_string()).unwrap();
                (key, Counts { instances: available, available, subscribers })
            });
            let sample = Sample { services: services.collect(), is_complete, tick_ms: now_ms };

            let shortfalls;
            (shortfalls, self.gauges) =
                evaluate(&mut self.baselines, &sample, &self.table, self.settings);
            if is_complete {
                batches.extend(self.review(sample, &shortfalls));
            }
        }
        batches.join(", ")
    }

    fn review(&mut self, sample: Sample, shortfalls: &Shortfalls) -> Option<String> {
        let mut evidence = Evidence::default();
        let mut observations = Observations::new();
        for (key, counts) in &sample.services {
            let service = ResourceName::from(key.parts());
            let previous = self.previous.get(key).available;
            if previous > 0 && counts.available == 0 {
                let loss = Loss { since_ms: self.now_ms, previous, ..Loss::default() };
                evidence.add_loss(service.clone(), loss);
            }

            let mut seen = Observation { available: counts.available, ..Observation::default() };
            seen.clients.connected.count = counts.subscribers;
            observations.insert(service, seen);
        }
        self.previous = sample;

        let now = Now { tick_ms: self.now_ms, unix_ms: self.now_ms };
        self.tracker.evaluate(&mut self.table, &evidence, &observations, now);
        let sent = self.notifier.evaluate(&mut self.table, shortfalls, &observations, now);
        let event = match sent.first()?.status {
            Status::Up => "recovered",
            Status::Degraded => "degraded",
            Status::Down => "down",
        };
        Some(format!("{} service.{event}", sent.len()))
    }

    /// Repeats phases of one service, given as seconds and available instances.
    fn run_loop(&mut self, phases: [(u64, u32); 2]) -> String {
        let mut batches = Vec::new();
        for (seconds, available) in phases.repeat(100) {
            batches.push(self.run(seconds, &[available]));
        }
        batches.retain(|it| !it.is_empty());
        batches.join(", ")
    }
}

#[test]
fn only_lasting_changes_are_reported_and_each_once() {
    let mut simulation = Simulation::new(50);
    for (seconds, available, expected) in [
        (100, 0, ""),
        (100, 4, ""),
        (55, 0, ""),
        (30, 20, ""),
        (100, 8, ""),
        (900, 4, ""),
        (900, 1, "1 service.degraded"),
        (90_000, 0, "1 service.down"),
        (30, 4, ""),
        (100, 0, ""),
        (900, 4, "1 service.recovered"),
        (90_000, 1, "1 service.degraded"),
        (100, 0, "1 service.down"),
        (100, 1, "1 service.recovered"),
    ] {
        assert_eq!(simulation.run(seconds, &[available]), expected, "{seconds} s of {available}");
    }
}

#[test]
fn a_crash_loop_is_one_outage() {
    for (phases, expected) in [
        ([(20, 0), (5, 4)], "1 service.down"),
        ([(40, 0), (10, 4)], "1 service.down"),
        ([(15, 0), (10, 4)], "1 service.down"),
        ([(200, 0), (50, 4)], "1 service.down"),
        ([(40, 1), (10, 4)], "1 service.degraded"),
        ([(300, 0), (75, 4)], "1 service.down"),
        ([(300, 0), (145, 4)], "1 service.down"),
        // The first run of this length cannot be told from a recovery.
        ([(300, 0), (200, 4)], "1 service.down, 1 service.recovered, 1 service.down"),
    ] {
        let mut simulation = Simulation::new(50);
        simulation.run(5, &[4]);

        assert_eq!(simulation.run_loop(phases), expected, "{phases:?}");
        assert_eq!(simulation.run(80, &[4]), "1 service.recovered", "{phases:?}");
    }
}

#[test]
fn short_restarts_do_not_add_up() {
    let mut simulation = Simulation::new(100);
    assert_eq!(simulation.run_loop([(60, 1), (55, 0)]), "");
}

#[test]
fn a_degraded_service_does_not_recover_between_two_crashes() {
    let mut simulation = Simulation::new(50);
    simulation.run(5, &[4]);

    assert_eq!(simulation.run(100, &[1]), "1 service.degraded");
    assert_eq!(simulation.run_loop([(55, 0), (15, 4)]), "1 service.down");
}

#[test]
fn an_alert_needs_complete_lists_and_subscribers() {
    let mut simulation = Simulation::new(100);
    simulation.run(5, &[9]);
    assert_eq!(simulation.run(100, &[1]), "");

    simulation.is_complete = false;
    assert_eq!(simulation.run(900, &[0]), "");
    assert!(simulation.gauges.is_empty());

    simulation.is_complete = true;
    simulation.subscribers = 0;
    assert_eq!(simulation.run(100, &[0]), "");

    simulation.subscribers = 1;
    assert_eq!(simulation.run(65, &[0]), "1 service.down");
}

#[test]
fn a_spreading_outage_is_one_batch() {
    let mut simulation = Simulation::new(100);
    for available in [[1, 1, 1], [0, 1, 1], [0, 0, 1]] {
        simulation.run(5, &available);
    }
    assert_eq!(simulation.run(100, &[0, 0, 0]), "3 service.down");
}

#[test]
fn services_beyond_the_limits_are_counted() {
    let mut simulation = Simulation::new(50);
    simulation.run(5, &[4; OUTAGES_MAX + 3]);
    simulation.run(5, &[1; OUTAGES_MAX + 3]);

    let gauges = simulation.gauges;
    let omitted: Vec<_> = gauges[2].series.iter().map(|it| it.1 as usize).collect();
    assert_eq!((gauges[0].series.len(), omitted), (2, vec![3, OUTAGES_MAX + 1]));
}
