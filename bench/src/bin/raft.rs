//! The cost of a Raft write (log append, apply, checkpoint) on a single node, without networking.
//!
//! Budget: 20,000 commands/s and at most 30 µs of process CPU time per command, with 64 commands of
//! 1 KiB in flight over 64,000 keys. Each command writes a config and a history record. The latency
//! with one command in flight is printed next to that of a plain fdatasync on the same disk.
//!
//! `cargo run --profile dist -p nacre-bench --bin raft -- FOLDER [SECONDS]`

use bytes::Bytes;
use hdrhistogram::Histogram;
use nacre_runtime::executor;
use nacre_shards::durable::{Record, Table};
use nacre_storage::raft::MachineError;
use nacre_storage::raft::{Directory, Group, Machine, Settings, StorageThreads};
use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::process::Command;
use std::rc::Rc;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const KEYS: u64 = 64_000;
const CONTENT_BYTES: usize = 1_024;
const IN_FLIGHT: usize = 64;
const FSYNCS: usize = 500;
const FSYNC_BYTES: usize = 4_096;

/// Number of syncs with a pause before each, to measure disk latency at 50 syncs per second.
const PACED_FSYNCS: usize = 100;
const PAUSE: Duration = Duration::from_millis(20);

/// Mock state machine that, like the server's, writes a config and a history record per command.
#[derive(Default)]
struct MockMachine {
    contents: HashMap<u64, Bytes, ahash::RandomState>,
}

impl Machine for MockMachine {
    type Output = u64;

    fn apply(&mut self, position: u64, command: &Bytes, records: &mut Vec<Record>) -> u64 {
        let Some((key, _)) = command.split_first_chunk() else { return 0 };
        let number = u64::from_le_bytes(*key);
        // Copy the content, as the server does, because it outlives its log entry.
        let value = Bytes::copy_from_slice(&command[8..]);
        let key = |number: u64| Bytes::copy_from_slice(&number.to_be_bytes());
        let value_of = |table, key| Record { table, key, value: Some(value.clone()) };
        records.push(value_of(Table::Config, key(number)));
        records.push(value_of(Table::History, key(position)));
        self.contents.insert(number, value.clone());
        position
    }

    fn expose_applied(&mut self) {}

    fn clear(&mut self) {
        self.contents.clear();
    }

    fn load_record(&mut self, record: Record) -> Result<(), MachineError> {
        if record.table == Table::Config {
            let number = record.key.as_ref().try_into().map_err(|_| "a key of other length")?;
            self.contents.insert(u64::from_be_bytes(number), record.value.unwrap_or_default());
        }
        Ok(())
    }

    fn finish_load(&mut self) {}
}

fn build_command(number: u64) -> Bytes {
    let mut bytes = Vec::with_capacity(8 + CONTENT_BYTES);
    bytes.extend_from_slice(&(number % KEYS).to_le_bytes());
    // Pseudo-random bytes, so that no layer can compress them.
    let mut mixed = number;
    while bytes.len() < 8 + CONTENT_BYTES {
        mixed = mixed.wrapping_mul(0x5851_f42d_4c95_7f2d).wrapping_add(1);
        bytes.extend_from_slice(&mixed.to_le_bytes());
    }
    Bytes::from(bytes)
}

#[allow(clippy::disallowed_methods)] // Measures time.
fn now() -> Instant {
    Instant::now()
}

fn cpu_time() -> Duration {
    let read = |path: &str| fs::read_to_string(path).unwrap_or_default();
    let stat = read("/proc/self/stat");
    let fields: Vec<&str> =
        stat.rsplit_once(") ").map_or("", |(_, rest)| rest).split(' ').collect();
    let ticks = |at: usize| fields.get(at).and_then(|text| text.parse::<u64>().ok()).unwrap_or(0);
    // User and system time, which Linux always reports in hundredths of a second.
    Duration::from_millis((ticks(11) + ticks(12)) * 10)
}

fn measure_fdatasync_us(dir: &Path, times: usize, pause: Duration) -> Histogram<u64> {
    let path = dir.join("fsync.probe");
    let file = File::create(&path).expect("a file to sync");
    let mut latencies = Histogram::new(3).expect("three digits");
    for at in 0..times {
        thread::sleep(pause);
        let start = now();
        file.write_all_at(&[at as u8; FSYNC_BYTES], (at % 64 * FSYNC_BYTES) as u64).expect("write");
        file.sync_data().expect("fsync");
        latencies.record(start.elapsed().as_micros() as u64).expect("in range");
    }
    let _ = fs::remove_file(&path);
    latencies
}

async fn measure_throughput(group: &Group<MockMachine>, seconds: u64) {
    let until = now() + Duration::from_secs(seconds);
    let next = Rc::new(Cell::new(0));
    let latencies = Rc::new(RefCell::new(Histogram::<u64>::new(3).expect("three digits")));
    let before = group.status().counters;
    let (start, start_cpu) = (now(), cpu_time());
    let mut clients = Vec::new();
    for _ in 0..IN_FLIGHT {
        let (group, next, latencies) = (group.clone(), next.clone(), latencies.clone());
        clients.push(executor::spawn(async move {
            while now() < until {
                let number = next.replace(next.get() + 1);
                let sent = now();
                group.propose_and_wait(build_command(number)).await.expect("a healthy disk");
                let micros = sent.elapsed().as_micros() as u64;
                latencies.borrow_mut().record(micros).expect("in range");
            }
        }));
    }
    for client in clients {
        client.await;
    }
    let (took, used) = (start.elapsed(), cpu_time() - start_cpu);
    let after = group.status().counters;
    let commands = after.commands - before.commands;
    let checkpoints = after.checkpoints - before.checkpoints;
    let latencies = latencies.borrow();
    println!(
        "{IN_FLIGHT} in flight: {:.0} commands/s, {:.1} us CPU each, latency p50 {} p99 {} max {} \
         us",
        commands as f64 / took.as_secs_f64(),
        used.as_secs_f64() * 1e6 / commands as f64,
        latencies.value_at_quantile(0.5),
        latencies.value_at_quantile(0.99),
        latencies.max(),
    );
    println!(
        "  {:.1} commands an entry, {} entries, {} checkpoints of {} ms, {:.1} MB/s to the files, \
         {:.1} us in fsync each commit",
        commands as f64 / (after.entries - before.entries) as f64,
        after.entries - before.entries,
        checkpoints,
        (after.checkpoint_us - before.checkpoint_us) / 1_000 / checkpoints.max(1),
        (after.written_bytes - before.written_bytes) as f64 / 1e6 / took.as_secs_f64(),
        (after.fsync_us - before.fsync_us) as f64 / (after.commits - before.commits) as f64,
    );
}

async fn measure_latency(group: &Group<MockMachine>, seconds: u64) -> Histogram<u64> {
    let until = now() + Duration::from_secs(seconds);
    let mut took = Histogram::new(3).expect("three digits");
    let mut number = 0;
    while now() < until {
        number += 1;
        let sent = now();
        group.propose_and_wait(build_command(number)).await.expect("a healthy disk");
        took.record(sent.elapsed().as_micros() as u64).expect("in range");
    }
    took
}

fn start_storage_threads(dir: &Path) -> StorageThreads {
    StorageThreads::start(Arc::new(Directory::new(dir).expect("a folder"))).expect("threads")
}

fn run_on_executor<T: Send + 'static, F: Future<Output = T> + 'static>(
    work: impl FnOnce() -> F + Send + 'static,
) -> T {
    executor::spawn_thread("raft", None, work)
        .expect("an executor")
        .join()
        .expect("an executor that ends")
}

fn print_latencies(what: &str, latencies: &Histogram<u64>) {
    println!(
        "{what}: p50 {} us, p99 {} us, {} times",
        latencies.value_at_quantile(0.5),
        latencies.value_at_quantile(0.99),
        latencies.len()
    );
}

fn print_fdatasync_latency(dir: &Path, when: &str) {
    let took = measure_fdatasync_us(dir, FSYNCS, Duration::ZERO);
    print_latencies(&format!("fdatasync of 4 KiB, {when}"), &took);
    let took = measure_fdatasync_us(dir, PACED_FSYNCS, PAUSE);
    print_latencies(&format!("fdatasync of 4 KiB, 50/s, {when}"), &took);
}

fn main() {
    let mut arguments = std::env::args().skip(1);
    let Some(dir) = arguments.next() else {
        eprintln!("raft FOLDER [SECONDS]: measures in FOLDER/raft-bench, which is removed after");
        std::process::exit(2);
    };
    let seconds = arguments.next().map_or(10, |text| text.parse().expect("whole seconds"));
    if arguments.next().is_some() {
        write_and_exit(Path::new(&dir), seconds);
    }
    let dir = Path::new(&dir).join("raft-bench");
    let _ = fs::remove_dir_all(&dir);
    fs::create_dir_all(&dir).expect("a folder");
    print_fdatasync_latency(&dir, "before");
    // Write in a child process that exits without a clean shutdown, leaving only its files.
    let mut child = Command::new(std::env::current_exe().expect("this program"));
    child.arg(&dir).arg(seconds.to_string()).arg("write");
    assert!(child.status().expect("the child process runs").success());
    print_fdatasync_latency(&dir, "after");
    measure_restart(&dir);
    let _ = fs::remove_dir_all(&dir);
}

fn write_and_exit(dir: &Path, seconds: u64) -> ! {
    let started = now();
    let disk = start_storage_threads(dir);
    run_on_executor(move || async move {
        let group = Group::open(disk, Settings::default(), MockMachine::default()).await;
        let group = group.expect("a fresh group");
        println!("start on an empty folder: {:.1} ms", started.elapsed().as_secs_f64() * 1e3);
        print_latencies("one in flight", &measure_latency(&group, seconds.min(5)).await);
        measure_throughput(&group, seconds).await;
        let counters = group.status().counters;
        let (log, state) = (counters.log_file_bytes >> 20, counters.state_file_bytes >> 20);
        println!("files: log.wal {log} MiB, state.redb {state} MiB");
    });
    std::process::exit(0)
}

fn measure_restart(dir: &Path) {
    let (started, start_cpu) = (now(), cpu_time());
    let disk = start_storage_threads(dir);
    run_on_executor(move || async move {
        let group = Group::open(disk, Settings::default(), MockMachine::default()).await;
        let group = group.expect("recovery after a kill");
        println!(
            "start after a kill, {} configs: {:.0} ms, {} ms of CPU",
            group.with_machine(|configs| configs.contents.len()),
            started.elapsed().as_secs_f64() * 1e3,
            (cpu_time() - start_cpu).as_millis(),
        );
        group.stop().await;
    });
}
