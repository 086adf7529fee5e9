//! The parameters of a run (cores, delays, faults), drawn at random from the seed.

use crate::limits::{PushWindowLimits, QueueLimits};
use crate::settings::{PlantedBug, Settings};
use crate::sim::random::Random;

/// Times are in milliseconds, probabilities in percent.
#[derive(Debug, Clone)]
pub struct RunParams {
    pub cores: u16,
    pub clients: u64,
    pub services: u64,
    /// How long clients act while faults are injected; afterwards all faults end.
    pub chaos_ms: u64,
    pub pause_ms_max: u64,
    /// Maximum delay of a message between two cores.
    pub queue_ms_max: u64,
    pub wire_ms_max: u64,
    pub turn_inputs_max: u64,
    pub turn_pushes: usize,
    /// Probability of a core stall per iteration, in 1/10,000, and its maximum duration.
    pub stalls_per_10k: u64,
    pub stall_ms_max: u64,
    /// Probabilities that a client ignores or rejects a push, and its maximum ack delay.
    pub no_ack_percent: u64,
    pub nack_percent: u64,
    pub ack_ms_max: u64,
    pub config_percent: u64,
    /// Maximum delay until a proposal is applied, and the probability that it is rejected.
    pub log_ms_max: u64,
    pub reject_percent: u64,
    /// Probability in percent that the store is reopened after a batch.
    pub reopen_percent: u64,
    /// A connection with more unread messages than this is congested.
    pub unread_max: usize,
    pub settings: Settings,
}

impl RunParams {
    pub fn generate(random: &mut Random) -> Self {
        let cores = random.pick(&[1, 2, 2, 3, 4, 8]);
        let mut settings = Settings::default();
        settings.naming.empty_scan_ms = 1_000;
        settings.naming.empty_expired_ms = 2_000;
        // Instances that are retained after a stall must expire before the final check.
        settings.naming.redirect_grace_ms = 10_000;
        if random.chance(50) {
            settings.idle_ms = 2_000;
            settings.detection_ms = 500;
            settings.setup_ms = 2_000;
            settings.congested_ms = 3_000;
        }
        if random.chance(20) {
            settings.push_delay_ms = Some(random.pick(&[1, 100, 500]));
        } else if random.chance(20) {
            settings.storm_arrivals = 0;
        }
        if random.chance(60) {
            let requests_max = random.in_range(4, 12) as usize;
            let changes_max = random.in_range(1, 3) as usize;
            settings.queues = Some(QueueLimits { requests_max, requests_reserved: 2, changes_max });
        }
        let mut faults = Self {
            cores,
            clients: random.in_range(2, 16),
            services: random.in_range(1, 10),
            chaos_ms: random.in_range(2_000, 12_000),
            pause_ms_max: random.pick(&[100, 400, 1_500]),
            queue_ms_max: random.pick(&[0, 1, 20, 300]),
            wire_ms_max: random.pick(&[0, 5, 100]),
            turn_inputs_max: random.pick(&[1, 4, 64]),
            turn_pushes: random.pick(&[1, 2, 7, 1_024]),
            stalls_per_10k: random.pick(&[0, 5, 50]),
            stall_ms_max: random.pick(&[20, 900, 4_000]),
            no_ack_percent: random.pick(&[0, 5, 40]),
            nack_percent: random.pick(&[0, 5, 20]),
            ack_ms_max: random.pick(&[0, 30, 700]),
            unread_max: random.in_range(1, 8) as usize,
            config_percent: random.pick(&[0, 0, 30, 80]),
            log_ms_max: random.pick(&[0, 5, 300]),
            reject_percent: random.pick(&[0, 0, 10]),
            reopen_percent: random.pick(&[0, 0, 5]),
            settings,
        };
        faults.settings.config.push_tries_max = random.pick(&[50, 50, 1]);
        faults.settings.config.fuzzy_batch_size = random.pick(&[1, 20]);
        if random.chance(30) {
            faults.settings.push_window = PushWindowLimits {
                // An empty instance list has about 200 bytes, so lists grow past 300 during a run.
                large_bytes: random.pick(&[0, 300]),
                in_flight_bytes: random.pick(&[1, 2_000]),
                drain_bytes: random.pick(&[1, 100_000]),
                expiry_ms: 4,
            };
        }
        if random.chance(15) {
            faults.use_many_clients(random);
        }
        if faults.chaos_ms.is_multiple_of(3) {
            // Merge the pushes of every list that has an instance.
            faults.settings.naming.merge_list_bytes = 300..1_000;
        }
        if faults.chaos_ms.is_multiple_of(2) {
            // Pace the builds of every list that has an instance.
            faults.settings.naming.pace_instances = 1;
        }
        faults
    }

    fn use_many_clients(&mut self, random: &mut Random) {
        self.cores = random.in_range(1, 2) as u16;
        self.clients = random.in_range(16, 30);
        self.services = random.in_range(1, 2);
        self.turn_pushes = random.pick(&[1, 2]);
    }

    /// Injects a bug. `UnsubscribeMovesCursor` needs many clients to unsubscribe from one service
    /// during a fan-out, so its parameters are fixed; random ones would take thousands of tries.
    pub fn plant_bug(&mut self, bug: Option<PlantedBug>) {
        self.settings.planted = bug;
        if bug == Some(PlantedBug::UnsubscribeMovesCursor) {
            self.cores = 1;
            self.clients = 30;
            self.services = 1;
            self.turn_pushes = 1;
            self.config_percent = 0;
        }
    }

    /// Ends all faults. Queue sizes and delays stay as they are.
    pub fn end_faults(&mut self) {
        self.stalls_per_10k = 0;
        self.no_ack_percent = 0;
        self.nack_percent = 0;
        self.ack_ms_max = self.ack_ms_max.min(30);
        self.reject_percent = 0;
    }
}
