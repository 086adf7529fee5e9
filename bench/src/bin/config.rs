//! The cost of a publish and a query on the core that executes them, and the memory per config.
//!
//! `cargo run --profile dist -p nacre-bench --bin config`. Measures the CPU time of this thread;
//! the log, messages between cores and gRPC are not included. Budgets (end-to-end in parentheses):
//! a publish ≤ 8 µs (25), a query ≤ 1 µs (2.5), memory ≤ 1.6 × content (2 ×).

use nacre_bench::alloc::{CountingAllocator, live_bytes};
use nacre_proto::request::{Kind, Request};
use nacre_shards::config::rules::ConfigSettings;
use nacre_shards::config::table::Tables;
use nacre_shards::durable::state::ReplicatedState;
use nacre_shards::key::{ConnKey, Core, CoreMap, Home};
use nacre_shards::message::Message;
use nacre_shards::message::effect::{Effect, Effects};
use nacre_shards::settings::Settings;
use nacre_shards::shard::Shard;
use nacre_shards::time::Now;
use nacre_shards::validate;
use nacre_shards::validate::config::Caller;
use std::hint::black_box;
use std::sync::{Arc, LazyLock};

#[global_allocator]
static ALLOCATOR: CountingAllocator = CountingAllocator;

const CONFIGS: usize = 100_000;
/// Number of commands applied before the tables are published to readers, as for one log entry.
const BATCH: usize = 64;
const NOW: Now = Now { tick_ms: 1, unix_ms: 1_795_264_929_711 };

fn publish_json(at: usize, version: usize) -> String {
    // 1 KiB of lines like those of a properties file.
    let line = format!("some.key.of.{version:08}=and.its.value.1234567\\n");
    let content = line.repeat(1_024 / (line.len() - 1));
    format!(
        r#"{{"headers":{{}},"dataId":"config-{at:06}.properties","group":"DEFAULT_GROUP",
        "tenant":"public","content":"{content}","additionMap":{{"type":"properties"}}}}"#
    )
}

fn publish_command(at: usize, version: usize) -> bytes::Bytes {
    let json = publish_json(at, version);
    let request = Request::parse(Kind::ConfigPublish, json.as_bytes());
    let Ok(Some(Request::ConfigPublish(request))) = request else { panic!("{request:?}") };
    let caller = Caller { client_ip: "10.0.0.1", user: "", now: NOW };
    static EMPTY: LazyLock<Tables> = LazyLock::new(Tables::default);
    let command =
        validate::config::publish(&request, None, &EMPTY, &ConfigSettings::default(), caller);
    command.expect("a good publish")
}

fn cpu_us() -> f64 {
    let stat = std::fs::read_to_string("/proc/thread-self/schedstat").expect("Linux");
    let ran = stat.split(' ').next().expect("three numbers");
    ran.parse::<f64>().expect("a number") / 1_000.0
}

/// Calls `work` once per config and prints the CPU time per call, as the best of three runs.
fn measure_cpu_time(name: &str, mut work: impl FnMut(usize)) {
    let mut best = f64::INFINITY;
    for _ in 0..3 {
        let before = cpu_us();
        (0..CONFIGS).for_each(&mut work);
        best = best.min((cpu_us() - before) / CONFIGS as f64);
    }
    println!("{name:<44} {best:>8.2} µs");
}

fn main() {
    let before = live_bytes();
    let tables = Arc::new(Tables::default());
    let mut state = ReplicatedState::new(tables.clone());
    state.finish_loading();
    tables.set_ready();
    let mut records = Vec::new();
    let mut content = 0;
    for at in 0..CONFIGS {
        let command = publish_command(at, 0);
        content += command.len();
        black_box(state.apply(at as u64, &command, &mut records));
        records.clear();
        if at % BATCH == 0 {
            black_box(state.swap_tables());
        }
    }
    state.swap_tables();
    drop(std::mem::take(&mut records));
    let bytes = live_bytes() - before;
    let ratio = bytes as f64 / content as f64;
    println!("{CONFIGS} configs: {} bytes each, {ratio:.2} × the command", bytes / CONFIGS);

    let version = std::cell::Cell::new(0);
    measure_cpu_time("parse, check, md5, encode (home core)", |at| {
        version.set(version.get() + 1);
        black_box(publish_command(at, version.get()));
    });
    let commands: Vec<_> = (0..BATCH).map(|at| publish_command(at * 1_009 % CONFIGS, 7)).collect();
    let others: Vec<_> = (0..BATCH).map(|at| publish_command(at * 1_009 % CONFIGS, 8)).collect();
    measure_cpu_time("apply, settle a 64th (Raft core)", |at| {
        let commands = if (at / BATCH).is_multiple_of(2) { &commands } else { &others };
        black_box(state.apply(at as u64, &commands[at % BATCH], &mut records));
        if at % BATCH == BATCH - 1 {
            black_box(state.swap_tables());
            records.clear();
        }
    });
    measure_queries(&tables);
}

/// Measures queries through the shard, including body parsing but not gRPC.
fn measure_queries(tables: &Arc<Tables>) {
    let map = CoreMap { cores: 1 };
    let mut shard = Shard::new(Core(0), map, Settings::default(), 7).with_tables(tables.clone());
    let mut effects = Effects::default();
    let conn = ConnKey { home: Home(Core(0)), slot: 0, generation: 1 };
    let peer = "10.0.0.1:5000".parse().expect("an address");
    for message in [
        Message::Started,
        Message::Connected { conn, peer, id_ms: 1 },
        Message::Setup { conn, client_ip: "10.0.0.1", setup: Default::default() },
    ] {
        shard.handle(NOW, message, &mut effects);
    }
    let bodies: Vec<_> = (0..CONFIGS)
        .map(|at| {
            format!(
                r#"{{"headers":{{}},"dataId":"config-{at:06}.properties","group":"DEFAULT_GROUP",
                "tenant":"public","notify":false,"module":"config"}}"#
            )
        })
        .collect();
    measure_cpu_time("query: parse, find, answer", |at| {
        effects.list.clear();
        let body = bodies[at * 7_919 % CONFIGS].as_bytes();
        let request = Request::parse(Kind::ConfigQuery, body).map_err(|error| error.to_string());
        let call = Message::Call { conn, stream: 1, app: None, author: None, tag: None, request };
        shard.handle(NOW, call, &mut effects);
        let found =
            matches!(&effects.list[..], [Effect::Reply { body, .. }] if body.error_code == 0);
        assert!(found);
    });
}
