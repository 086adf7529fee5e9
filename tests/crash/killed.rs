//! `kill -9` at random moments: no acknowledged write is lost, no write is visible in part, and no
//! client sees an older value after a newer one.

use crate::crash::configs::{WriteResult, connect, metric, query, until};
use crate::crash::history::{self, Operation, OperationKind};
use crate::crash::instances::{self, METADATA};
use crate::crash::round::{
    ClientRound, Context, CreatedKey, KEYS, Observations, key_name, timed_read, write_value,
};
use nacre_client::Client;
use nacre_testkit::random::{Random, env_number};
use nacre_testkit::server::Server;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

/// The number of kills if `NACRE_KILLS` is unset: as many as fit into a minute on a busy machine.
const KILLS: u64 = 25;
/// Kills per data directory; a remainder is spread over the directories. Limited because each kill
/// grows the stored history (by 3 MiB on a fast machine), which slows startup.
const KILLS_PER_DIRECTORY: u64 = 50;
const _: () = assert!(KILLS_PER_DIRECTORY >= KILLS);
/// The longest time that clients run before a kill. Short, so that kills often hit a checkpoint.
const WORK_MS_MAX: u64 = 800;
/// Longest time from SIGTERM to the kill; an orderly stop of the debug build takes about as long.
const STOPPING_MS_MAX: u64 = 60;
/// The longest delay from starting the server to killing it. Startup takes about twice as long.
const STARTING_MS_MAX: u64 = 120;
const STARTS_MAX: u64 = 3;
/// How many keys of earlier rounds are checked after each kill. The final check covers all keys.
const SPOT_CHECKS: u64 = 20;
/// The maximum number of keys tracked for later checks. Above it, every second key is dropped.
const TRACKED_KEYS_MAX: usize = 100_000;
/// One in this many kills comes right after a checkpoint, while the log is being purged.
const CHECKPOINT_KILL_PERIOD: u64 = 12;
const CHECKPOINTS: &str = "nacre_store_checkpoints_total";
/// A small history limit, so that kills also interrupt history pruning.
const SETTINGS: [&str; 6] = [
    "-D",
    "nacre.config.history.max-bytes=16777216",
    "-D",
    "nacre.config.history.max-entries=50",
    "-D",
    "nacre.store.reserve-bytes=1000000",
];

struct ReplayHintOnPanic {
    seed: u64,
    kills: u64,
}

impl Drop for ReplayHintOnPanic {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let Self { seed, kills } = self;
            eprintln!(
                "seed {seed}; the same draws again (the machine's timing is its own):\n    \
                 NACRE_SEED={seed} NACRE_KILLS={kills} cargo test --test faults -- crash::killed::"
            );
        }
    }
}

#[test]
fn acknowledged_writes_survive_sigkill() {
    let kills = env_number("NACRE_KILLS").unwrap_or(KILLS);
    let seed_from_clock =
        || SystemTime::now().duration_since(UNIX_EPOCH).map_or(7, |now| now.as_nanos());
    let seed = env_number("NACRE_SEED").unwrap_or_else(|| seed_from_clock() as u64);
    let _repeat = ReplayHintOnPanic { seed, kills };
    let mut random = Random::new(seed);
    let mut left = kills;
    for directories in (1..=(kills / KILLS_PER_DIRECTORY).max(1)).rev() {
        let count = left / directories;
        left -= count;
        let (started_at, mut trial) =
            (Instant::now(), KillTest::new(Random::new(random.next_u64())));
        for round in 0..count {
            trial.run_round(round);
        }
        trial.verify_final_state(count);
        let seconds = started_at.elapsed().as_secs_f64();
        eprintln!("{count} kills in {seconds:.0} s, {left} to come");
    }
}

/// A server that is killed repeatedly, and the values that it must still have.
struct KillTest {
    random: Random,
    server: Server,
    context: &'static Context,
    /// The value of each long-lived key at the end of the last round.
    last_values: Vec<u64>,
    /// The keys that earlier rounds created, and their final values.
    final_values: Vec<(String, Option<u64>)>,
    stats: KillStats,
}

#[derive(Default, Debug)]
struct KillStats {
    operations: usize,
    acknowledged: usize,
    unknown: usize,
    unknown_applied: usize,
    checkpoints: f64,
    killed_starting: u64,
    killed_stopping: u64,
    start_ms_max: u128,
}

impl KillTest {
    fn new(random: Random) -> Self {
        let server = Server::start_with(&SETTINGS);
        // Leak the context, because the client threads need a `'static` reference.
        let context: &'static Context = Box::leak(Box::new(Context::new(server.grpc_address())));
        let client = connect(context.address).expect("connect");
        let last_values = (0..KEYS).map(|key| {
            let number = context.next_value_number();
            let name = key_name(key);
            if name.starts_with(METADATA) {
                assert_eq!(instances::register(&client, &name, 0), WriteResult::Done);
            }
            assert_eq!(write_value(context, &client, &name, number), WriteResult::Done);
            number
        });
        let last_values = last_values.collect();
        let stats = KillStats::default();
        Self { random, server, context, last_values, final_values: Vec::new(), stats }
    }

    fn run_round(&mut self, number: u64) {
        let round = ClientRound::start(self.context, number, &mut self.random);
        // The kill comes at a random moment, so there is no condition to wait for.
        std::thread::sleep(Duration::from_millis(self.random.below(WORK_MS_MAX)));
        let checkpoints = || metric(&self.server, CHECKPOINTS);
        if number.is_multiple_of(CHECKPOINT_KILL_PERIOD) {
            until("a checkpoint", || checkpoints() > 0.0);
        }
        self.stats.checkpoints += checkpoints();
        if self.random.below(6) == 0 {
            self.server.send_sigterm();
            std::thread::sleep(Duration::from_millis(self.random.below(STOPPING_MS_MAX)));
            self.stats.killed_stopping += 1;
        }
        self.server.kill();
        let observations = round.stop();
        if self.random.below(4) == 0 {
            for _ in 0..=self.random.below(STARTS_MAX) {
                self.server.respawn();
                std::thread::sleep(Duration::from_millis(self.random.below(STARTING_MS_MAX)));
                self.server.kill();
                self.stats.killed_starting += 1;
            }
        }
        let started_at = Instant::now();
        self.server.start_again();
        self.stats.start_ms_max = self.stats.start_ms_max.max(started_at.elapsed().as_millis());
        let client = connect(self.context.address).expect("connect");
        self.verify_round(number, &client, observations);
        self.check_random_earlier_keys(&client, SPOT_CHECKS);
    }

    fn verify_round(&mut self, round: u64, client: &Client, observations: Observations) {
        let mut operations = observations.operations;
        for key in 0..KEYS {
            let (found, _) =
                timed_read(self.context, client, key).expect("a server that serves answers");
            operations.push(found);
        }
        for key in 0..KEYS {
            let key_operations = operations.iter().filter(|operation| operation.key == key);
            let key_operations: Vec<_> = key_operations.cloned().collect();
            let last = history::check_linearizable(self.last_values[key], &key_operations);
            let name = key_name(key);
            self.last_values[key] =
                last.unwrap_or_else(|reason| panic!("round {round}, {name}: {reason}"));
            self.stats.record(&key_operations);
        }
        for new_key in observations.new_keys {
            let found = query_stored_number(client, &new_key.key);
            assert!(new_key.allows(found), "round {round}: {new_key:?} was read as {found:?}");
            self.stats.record_new_key(&new_key, found);
            self.final_values.push((new_key.key, found));
        }
        if self.final_values.len() > TRACKED_KEYS_MAX {
            let mut keep = false;
            self.final_values.retain(|_| {
                keep = !keep;
                keep
            });
        }
    }

    fn check_random_earlier_keys(&mut self, client: &Client, keys: u64) {
        for _ in 0..keys.min(self.final_values.len() as u64) {
            let at = self.random.below(self.final_values.len() as u64) as usize;
            let (key, expected) = &self.final_values[at];
            assert_eq!(query_stored_number(client, key), *expected, "{key}, settled long ago");
        }
    }

    fn verify_final_state(&mut self, kills: u64) {
        let client = connect(self.context.address).expect("connect");
        for (key, expected) in &self.final_values {
            assert_eq!(query_stored_number(&client, key), *expected, "{key}, settled long ago");
        }
        self.server.kill();
        self.server.run_command(&["verify"]).expect_ok();
        eprintln!("{kills} kills, {} new keys: {:?}", self.final_values.len(), self.stats);
        assert!(self.stats.acknowledged as u64 > kills, "too few acknowledged writes");
    }
}

fn query_stored_number(client: &Client, key: &str) -> Option<u64> {
    let found = query(client, key).expect("a server that serves answers");
    found.map(|found| found.number)
}

impl KillStats {
    fn record(&mut self, operations: &[Operation]) {
        let reads = operations.iter().filter_map(|operation| match operation.kind {
            OperationKind::Read(number) => Some(number),
            OperationKind::Write { .. } => None,
        });
        let reads: std::collections::HashSet<u64> = reads.collect();
        self.operations += operations.len();
        for operation in operations {
            match operation.kind {
                OperationKind::Write { outcome: history::WriteOutcome::Done, .. } => {
                    self.acknowledged += 1
                }
                OperationKind::Write {
                    outcome: history::WriteOutcome::Unknown, number, ..
                } => {
                    self.unknown += 1;
                    self.unknown_applied += usize::from(reads.contains(&number));
                }
                _ => {}
            }
        }
    }

    fn record_new_key(&mut self, new_key: &CreatedKey, found: Option<u64>) {
        self.operations += 1 + usize::from(new_key.removed.is_some());
        if new_key.published == WriteResult::Done {
            self.acknowledged += 1;
        } else {
            self.unknown += 1;
            self.unknown_applied += usize::from(found.is_some());
        }
    }
}
