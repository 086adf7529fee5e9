use super::detector::{Counts, SUSPECTS_MAX};
use super::*;
use nacre_node::hooks::ServiceAlertSettings;

struct Simulation {
    detector: Detector,
    state: ServiceAvailability,
    now_ms: u64,
    subscribers: u64,
    is_complete: bool,
}

impl Simulation {
    fn new(loss_percent: u32) -> Self {
        let detector =
            Detector::new(ServiceAlertSettings { delay_ms: 60_000, loss_percent, metrics_max: 2 });
        Self { detector, state: Default::default(), now_ms: 0, subscribers: 1, is_complete: true }
    }

    /// Keeps the available instances of each service for a time. Returns the batches of alerts.
    fn run(&mut self, seconds: u64, available: &[u32]) -> String {
        let mut batches = Vec::new();
        for _ in 0..seconds / 5 {
            self.now_ms += 5_000;
            let Self { now_ms, subscribers, is_complete, .. } = *self;
            let services = available.iter().enumerate().map(|(index, &available)| {
                let key = ServiceKey::new("n", "g", &index.to_string()).unwrap();
                (Name(key), Counts { instances: available, available, subscribers })
            });
            let sample = Sample {
                services: services.collect(),
                is_complete,
                tick_ms: now_ms,
                unix_ms: now_ms,
            };
            let Some(suspects) = self.state.observe(&mut self.detector, sample) else { continue };

            let suspects = suspects.into_iter().map(|name| (name, subscribers)).collect();
            let mut outages = Outages::clone(&self.state.outages.load());
            let alerts =
                self.detector.evaluate(&self.state.sample.load(), suspects, &mut outages, 1);
            self.state.keep_newer(&outages);
            batches.extend(alerts.first().map(|it| format!("{} {}", alerts.len(), it.event)));
        }
        batches.join(", ")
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
    assert!(simulation.state.gauges().is_empty());

    simulation.is_complete = true;
    simulation.subscribers = 0;
    assert_eq!(simulation.run(100, &[0]), "");

    simulation.subscribers = 1;
    assert_eq!(simulation.run(5, &[0]), "1 service.down");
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
    let mut simulation = Simulation::new(100);
    simulation.run(5, &[1; SUSPECTS_MAX + 3]);
    simulation.run(5, &[0; SUSPECTS_MAX + 3]);

    let gauges = simulation.state.gauges();
    let omitted: Vec<_> = gauges[2].series.iter().map(|it| it.1 as usize).collect();
    assert_eq!((gauges[0].series.len(), omitted), (2, vec![3, SUSPECTS_MAX + 1]));
}
