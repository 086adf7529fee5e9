//! The client workload between two kills. Each writer has its own keys: a config, a persistent
//! instance, and metadata that an administrator sets on another instance. All writers also swap the
//! values of shared keys (CAS), and create and remove new keys. Readers read all keys except the
//! new ones.

use crate::crash::configs::{LARGE_PREFIX, WriteResult, connect, publish, query, remove};
use crate::crash::history::{Operation, OperationKind, Timestamp, WriteOutcome};
use crate::crash::instances::{self, INSTANCE, METADATA};
use nacre_client::Client;
use nacre_testkit::random::Random;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::{self, JoinHandle};
use std::time::Instant;

pub const WRITERS: usize = 4;
const READERS: usize = 2;
/// The number of keys that all writers update with compare-and-swap.
const SHARED_KEYS: usize = 2;
/// Number of configs that exist in every round: one per writer, followed by the shared configs.
const CONFIGS: usize = WRITERS + SHARED_KEYS;
/// Number of keys in every round: the [`CONFIGS`], then each writer's instance and metadata keys.
pub const KEYS: usize = CONFIGS + 2 * WRITERS;

pub fn key_name(key: usize) -> String {
    match key {
        0..WRITERS => format!("own-{key}"),
        WRITERS..CONFIGS => format!("shared-{}", key - WRITERS),
        _ if key < CONFIGS + WRITERS => format!("{INSTANCE}-{}", key - CONFIGS),
        _ => format!("{METADATA}-{}", key - CONFIGS - WRITERS),
    }
}

pub fn write_value(context: &Context, client: &Client, key: &str, number: u64) -> WriteResult {
    if key.starts_with(INSTANCE) {
        instances::register(client, key, number)
    } else if key.starts_with(METADATA) {
        instances::set_metadata(context.address, key, number)
    } else {
        publish(client, key, number, None)
    }
}

/// A key that a writer created in one round, and may have removed in that round.
#[derive(Debug, Clone)]
pub struct CreatedKey {
    pub key: String,
    pub number: u64,
    pub published: WriteResult,
    pub removed: Option<WriteResult>,
}

impl CreatedKey {
    pub fn allows(&self, found: Option<u64>) -> bool {
        let may_be_removed =
            matches!(self.removed, Some(WriteResult::Done | WriteResult::Unknown(_)));
        match found {
            None => self.published != WriteResult::Done || may_be_removed,
            Some(number) => {
                number == self.number
                    && matches!(self.published, WriteResult::Done | WriteResult::Unknown(_))
                    && self.removed != Some(WriteResult::Done)
            }
        }
    }
}

pub struct Context {
    pub address: SocketAddr,
    pub started: Instant,
    /// The last number that a writer used as a value.
    pub numbers: AtomicU64,
    stopped: AtomicBool,
}

impl Context {
    pub fn new(address: SocketAddr) -> Self {
        let is_stopped = AtomicBool::new(false);
        Self { address, started: Instant::now(), numbers: AtomicU64::new(0), stopped: is_stopped }
    }

    pub fn now(&self) -> Timestamp {
        self.started.elapsed().as_nanos() as Timestamp
    }

    pub fn next_value_number(&self) -> u64 {
        self.numbers.fetch_add(1, Ordering::Relaxed) + 1
    }
}

#[derive(Default)]
pub struct Observations {
    pub operations: Vec<Operation>,
    pub new_keys: Vec<CreatedKey>,
}

/// The clients of one round; they run until the server stops responding.
pub struct ClientRound {
    context: &'static Context,
    threads: Vec<JoinHandle<Observations>>,
}

impl ClientRound {
    /// Starts the writers and readers. The round's `number` is used in the names of its new keys.
    pub fn start(context: &'static Context, number: u64, random: &mut Random) -> Self {
        context.stopped.store(false, Ordering::Release);
        let mut threads = Vec::new();
        for writer in 0..WRITERS {
            let random = Random::new(random.next_u64());
            let prefix = format!("{LARGE_PREFIX}-{number}-{writer}");
            let client = connect(context.address).expect("a server that serves is connected to");
            let writer = Writer { context, client, random, index: writer, prefix };
            threads.push(thread::spawn(move || writer.run()));
        }
        for _ in 0..READERS {
            let random = Random::new(random.next_u64());
            let client = connect(context.address).expect("a server that serves is connected to");
            threads.push(thread::spawn(move || run_reader(context, &client, random)));
        }
        Self { context, threads }
    }

    pub fn stop(self) -> Observations {
        self.context.stopped.store(true, Ordering::Release);
        let mut all = Observations::default();
        for thread in self.threads {
            // The thread has already printed its panic message.
            let seen = thread.join().unwrap_or_else(|_| panic!("a client has failed"));
            all.operations.extend(seen.operations);
            all.new_keys.extend(seen.new_keys);
        }
        all
    }
}

pub fn timed_read(context: &Context, client: &Client, key: usize) -> Option<(Operation, String)> {
    let name = key_name(key);
    let begin = context.now();
    if key >= CONFIGS {
        let found = instances::read_stored_number(client, &name).ok()?;
        let end = Some(context.now());
        let number = found.unwrap_or_else(|| panic!("{name} is gone"));
        return Some((
            Operation { key, kind: OperationKind::Read(number), begin, end },
            String::new(),
        ));
    }
    let found = query(client, &name).ok()?;
    let end = Some(context.now());
    let found = found.unwrap_or_else(|| panic!("{name} is gone"));
    Some((Operation { key, kind: OperationKind::Read(found.number), begin, end }, found.md5))
}

fn run_reader(context: &Context, client: &Client, mut random: Random) -> Observations {
    let mut seen = Observations::default();
    while !context.stopped.load(Ordering::Acquire) {
        let key = random.below(KEYS as u64) as usize;
        let Some((operation, _)) = timed_read(context, client, key) else { break };
        seen.operations.push(operation);
    }
    seen
}

struct Writer {
    context: &'static Context,
    client: Client,
    random: Random,
    index: usize,
    prefix: String,
}

impl Writer {
    fn run(mut self) -> Observations {
        let mut observations = Observations::default();
        while !self.context.stopped.load(Ordering::Acquire) {
            let is_responding = match self.random.below(12) {
                0..=3 => self.write(&mut observations, self.index, None),
                8..=9 => self.write(&mut observations, CONFIGS + self.index, None),
                10..=11 => self.write(&mut observations, CONFIGS + WRITERS + self.index, None),
                4..=5 => self.compare_and_swap(&mut observations),
                _ => self.create_key(&mut observations),
            };
            if !is_responding {
                break;
            }
        }
        observations
    }

    /// Writes a new value to `key` and records the operation. Returns false if the server is gone.
    fn write(&self, seen: &mut Observations, key: usize, condition: Option<(u64, &str)>) -> bool {
        let number = self.context.next_value_number();
        let begin = self.context.now();
        let outcome = match condition {
            Some((_, md5)) => publish(&self.client, &key_name(key), number, Some(md5)),
            None => write_value(self.context, &self.client, &key_name(key), number),
        };
        let responded_at = self.context.now();
        let (write_outcome, end) = match &outcome {
            WriteResult::Done => (WriteOutcome::Done, Some(responded_at)),
            WriteResult::CasFailed => (WriteOutcome::CasFailed, Some(responded_at)),
            WriteResult::Rejected(_) => (WriteOutcome::Rejected, Some(responded_at)),
            WriteResult::Unknown(_) => (WriteOutcome::Unknown, None),
        };
        let replaces = condition.map(|(number, _)| number);
        let operation_kind = OperationKind::Write { number, replaces, outcome: write_outcome };
        seen.operations.push(Operation { key, kind: operation_kind, begin, end });
        matches!(outcome, WriteResult::Done | WriteResult::CasFailed)
    }

    fn compare_and_swap(&mut self, seen: &mut Observations) -> bool {
        let key = WRITERS + self.random.below(SHARED_KEYS as u64) as usize;
        let Some((operation, md5)) = timed_read(self.context, &self.client, key) else {
            return false;
        };
        let OperationKind::Read(number) = operation.kind else { return false };
        seen.operations.push(operation);
        self.write(seen, key, Some((number, &md5)))
    }

    fn create_key(&mut self, seen: &mut Observations) -> bool {
        let key = format!("{}-{}", self.prefix, seen.new_keys.len());
        let number = self.context.next_value_number();
        let published = publish(&self.client, &key, number, None);
        let mut is_responding = published == WriteResult::Done;
        let mut removed = None;
        if is_responding && self.random.below(2) == 0 {
            let outcome = remove(&self.client, &key);
            is_responding = outcome == WriteResult::Done;
            removed = Some(outcome);
        }
        seen.new_keys.push(CreatedKey { key, number, published, removed });
        is_responding
    }
}
