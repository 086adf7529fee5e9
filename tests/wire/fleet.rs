//! Services whose instances repeat their metadata: their memory, their lists, and restarts.

use crate::wire::support::*;
use nacre_client::{Client, ClientError, Profile, ServiceName, instance};
use nacre_proto::client::Instance;
use nacre_testkit::server::Server;
use std::fs;

const USED_BYTES: &str = "nacre_memory_used_bytes";
const LIST_CACHE_BYTES: &str = "nacre_list_cache_bytes";
const COMPRESSIONS: &str = "nacre_gzip_compressions_total";

const REPLICAS: usize = 35;

fn interface(number: usize) -> ServiceName {
    service(&format!("com.example.Account{number}Service"))
}

/// An instance with 1 KB of metadata, of which only two values depend on `replica`.
fn provider(interface: usize, replica: usize) -> Instance {
    let methods: String = (0..50).map(|at| format!("update{interface}Account{at},")).collect();
    let pid = (replica * 37).to_string();
    let timestamp = (1_798_600_000_000 + replica * 7_919).to_string();
    let metadata =
        [("methods", &*methods), ("pid", &pid), ("side", "提供者"), ("timestamp", &timestamp)];
    instance(&format!("10.0.{}.{}", replica / 250, replica % 250), 20_880, &metadata)
}

fn providers(interface: usize) -> Vec<Instance> {
    (0..REPLICAS).map(|replica| provider(interface, replica)).collect()
}

fn register_fleet(client: &Client, interfaces: usize) {
    for number in 0..interfaces {
        client.batch_register(&interface(number), &providers(number)).unwrap();
    }
}

#[track_caller]
fn assert_lists(hosts: &[Instance], expected: &[Instance]) {
    let describe = |it: &Instance| format!("{} {:?}", it.ip, it.metadata);
    let [mut hosts, mut expected] =
        [hosts, expected].map(|list| list.iter().map(describe).collect::<Vec<_>>());
    hosts.sort();
    expected.sort();
    assert_eq!(hosts, expected);
}

fn client_without_gzip(server: &Server) -> Client {
    client_as(server, Profile { accept_encoding: None, ..Profile::default() })
}

#[test]
fn instances_with_gzip_subscribers_take_less_memory_than_their_metadata() {
    const INTERFACES: usize = 100;
    let server = Server::start_with(&["-D", "nacre.shards=1"]);
    let clients: Vec<_> = (0..REPLICAS).map(|_| client(&server)).collect();
    let before = metric(&server, USED_BYTES);

    for number in 0..INTERFACES {
        for (replica, client) in clients.iter().enumerate() {
            client.register(&interface(number), &provider(number, replica)).unwrap();
        }
        let list = clients[0].subscribe(&interface(number), "").unwrap();
        assert_lists(&list.hosts, &providers(number));
    }

    until("the memory per instance", || {
        metric(&server, USED_BYTES) - before < (INTERFACES * REPLICAS * 1_000) as f64
    });
    assert_eq!(stable_metric(&server, COMPRESSIONS), INTERFACES as f64);
    assert_eq!(metric(&server, LIST_CACHE_BYTES), 0.0);
}

#[test]
fn filtered_list_is_compressed_once_for_all_cores() {
    let server = Server::start_with(&["-D", "nacre.shards=4"]);
    let provider = client(&server);
    register_fleet(&provider, 1);

    let subscribers: Vec<_> = (0..16).map(|_| client(&server)).collect();
    for subscriber in &subscribers {
        assert_lists(
            &subscriber.query(&interface(0), "DEFAULT", true).unwrap().hosts,
            &providers(0),
        );
        assert_lists(
            &subscriber.query(&interface(0), "DEFAULT", false).unwrap().hosts,
            &providers(0),
        );
    }
    assert_eq!(stable_metric(&server, COMPRESSIONS), 1.0);
}

#[test]
fn uncompressed_lists_are_kept_within_a_limit_and_only_while_they_are_read() {
    const INTERFACES: usize = 200;
    let server = Server::start_with(&["-D", "nacre.shards=1", "-D", "nacre.memory.limit=64MiB"]);
    let reader = client_without_gzip(&server);
    register_fleet(&reader, INTERFACES);
    let assert_listed = |number| {
        let list = reader.query(&interface(number), "", false).unwrap();
        assert_lists(&list.hosts, &providers(number));
    };

    until("the cache is full", || {
        (0..INTERFACES).for_each(assert_listed);
        metric(&server, "nacre_list_cache_rejected_total") > 0.0
    });
    assert!(metric(&server, LIST_CACHE_BYTES) < f64::from(4 << 20) + 100_000.0);

    until("the lists are dropped", || metric(&server, LIST_CACHE_BYTES) == 0.0);
    assert_listed(0);
}

#[test]
fn service_stops_growing_while_its_list_still_fits_in_memory() {
    let server = Server::start_with(&["-D", "nacre.shards=1", "-D", "nacre.memory.limit=64MiB"]);
    let batch = |first: usize| (first..first + 500).map(|it| provider(0, it)).collect::<Vec<_>>();

    let mut clients = Vec::new();
    let error = loop {
        let client = client(&server);
        match client.batch_register(&interface(0), &batch(clients.len() * 500)) {
            Ok(()) => clients.push(client),
            Err(error) => break error,
        }
        assert!(clients.len() * 500 * 1_200 < 20 << 20, "the list takes a third of the memory");
    };
    assert!(matches!(error, ClientError::Rejected { error_code: 503, .. }), "{error}");

    // Reconnecting providers and other services are still admitted.
    let reconnected = client(&server);
    reconnected.batch_register(&interface(0), &batch(0)).unwrap();
    reconnected.batch_register(&interface(1), &providers(1)).unwrap();
}

#[test]
fn clean_stop_saves_every_instance_of_a_growing_fleet_compactly() {
    const INTERFACES: usize = 400;
    let mut server = Server::start_with(&["-D", "nacre.stop.drain-ms=0"]);
    let provider = client(&server);
    register_fleet(&provider, INTERFACES);
    provider.deregister(&interface(0), &providers(0)[0]).unwrap();

    // The second run writes a snapshot of what it has loaded.
    for _ in 0..2 {
        assert!(server.terminate().success());
        server.start_again();
    }
    let file_bytes = fs::metadata(server.instances_file()).unwrap().len() as usize;
    assert!(file_bytes < INTERFACES * REPLICAS * 200, "{file_bytes} bytes");

    let reader = client(&server);
    let list = |number| reader.query(&interface(number), "", false).unwrap().hosts;
    assert_lists(&list(0), &[]);
    for number in (1..INTERFACES).step_by(7) {
        assert_lists(&list(number), &providers(number));
    }
}
