//! Work that must neither grow with the number of shards nor fall on one of them.

use crate::wire::support::*;
use nacre_client::{Client, instance};
use nacre_testkit::server::Server;
use serde_json::{Value, json};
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
#[ignore = "needs an optimized server: tests/run --part load"]
fn start_of_a_shard_costs_the_same_among_many() {
    let cost = |shards| shard_cpu_ns(&start_node(shards)).values().sum::<u64>() / shards;
    let [few, many] = [4, 48].map(cost);

    assert!(many > 0 && many <= 2 * few, "{many} ns among 48, {few} ns among 4");
}

fn list_all_names(client: &Client) -> Value {
    let request = json!({"groupName": "DEFAULT_GROUP", "pageNo": 1, "pageSize": i32::MAX});
    call(client, "ServiceListRequest", &request).json().unwrap()
}

#[test]
fn list_of_all_names_is_encoded_once_until_a_name_changes() {
    const NAMES: usize = 400;
    const COMPRESSIONS: &str = "nacre_gzip_compressions_total";
    let server = start_node(4);
    let provider = client(&server);
    let register = |number: usize| {
        let name = service(&format!("providers:com.example.Service{number:03}"));
        provider.register(&name, &instance("127.0.1.1", 80, &[])).unwrap();
    };
    (0..NAMES).for_each(register);
    until("all names are listed", || list_all_names(&provider)["count"] == NAMES);

    let expected = list_all_names(&provider);
    let before = stable_metric(&server, COMPRESSIONS);
    for _ in 0..20 {
        assert_eq!(list_all_names(&client(&server)), expected);
    }
    assert_eq!(stable_metric(&server, COMPRESSIONS), before);
    let json_bytes = expected["serviceNames"].to_string().len();
    until_metric(&server, "nacre_list_cache_bytes", json_bytes as f64);

    register(NAMES);
    until("the new name is listed", || list_all_names(&provider)["count"] == NAMES + 1);
    let page = get_data(&server, "/nacos/v2/ns/service/list?pageSize=500");
    assert_eq!(page["services"], list_all_names(&provider)["serviceNames"]);
}
