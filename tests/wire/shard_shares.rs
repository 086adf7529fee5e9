//! Work that must neither grow with the number of shards nor fall on one of them.

use nacre_testkit::server::Server;
use std::collections::BTreeMap;
use std::fs;

fn start_node(shards: u64) -> Server {
    Server::start_with(&["-D", &format!("nacre.shards={shards}")])
}

/// The CPU time of each shard's thread so far, in nanoseconds.
fn shard_cpu_ns(server: &Server) -> BTreeMap<String, u64> {
    let threads = fs::read_dir(format!("/proc/{}/task", server.pid())).expect("its threads");
    let read = |thread: fs::DirEntry| {
        let name = fs::read_to_string(thread.path().join("comm")).ok()?;
        let statistics = fs::read_to_string(thread.path().join("schedstat")).ok()?;
        Some((name, statistics.split(' ').next()?.parse().ok()?))
    };
    threads.flatten().filter_map(read).filter(|(name, _)| name.starts_with("core-")).collect()
}

#[test]
fn start_of_a_shard_costs_the_same_among_many() {
    let cost = |shards| shard_cpu_ns(&start_node(shards)).values().sum::<u64>() / shards;
    let [few, many] = [4, 48].map(cost);

    assert!(many > 0 && many <= 2 * few, "{many} ns among 48, {few} ns among 4");
}
