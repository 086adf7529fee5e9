//! What a shard costs while it has no clients.

use nacre_testkit::server::Server;
use std::fs;
use std::time::{Duration, Instant};

const SHARDS: u64 = 33;

/// How often the threads of the shards have gone to sleep. A busy host only lowers the number.
fn sleep_count(server: &Server) -> u64 {
    let threads = fs::read_dir(format!("/proc/{}/task", server.pid())).expect("its threads");
    let statuses = threads.flatten().flat_map(|it| fs::read_to_string(it.path().join("status")));
    let count = |status: String| -> u64 {
        let field = status.lines().find_map(|line| line.strip_prefix("voluntary_ctxt_switches:"));
        field.expect("the field").trim().parse().expect("a number")
    };
    statuses.filter(|status| status.starts_with("Name:\tcore-")).map(count).sum()
}

/// Returns the wake-ups per second and the bytes of an idle node.
fn idle_cost(shards: u64) -> (f64, u64) {
    let server = Server::start_with(&["-D", &format!("nacre.shards={shards}")]);

    let (started, before) = (Instant::now(), sleep_count(&server));
    std::thread::sleep(Duration::from_secs(5));
    let sleeps = sleep_count(&server) - before;

    (sleeps as f64 / started.elapsed().as_secs_f64(), server.anonymous_rss_bytes())
}

#[test]
fn spare_shard_costs_few_wake_ups_and_little_memory() {
    let (one, many) = (idle_cost(1), idle_cost(SHARDS));

    let wake_ups = (many.0 - one.0) / (SHARDS - 1) as f64;
    let bytes = many.1.saturating_sub(one.1) / (SHARDS - 1);
    assert!(wake_ups > 0.0 && wake_ups <= 5.0, "{wake_ups} wake-ups per second");
    assert!(bytes <= 3 << 19, "{bytes} bytes");
}
