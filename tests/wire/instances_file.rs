//! Tests of the `instances` file: bytes written per change, and what is loaded after a kill.

use crate::wire::support::*;
use nacre_client::{Client, instance, sorted_addrs};
use nacre_testkit::http::send_ok;
use nacre_testkit::server::Server;
use std::fs;

const WRITTEN_BYTES: &str = "nacre_instances_file_written_bytes_total";
const SNAPSHOTS: &str = "nacre_instances_file_snapshots_total";

fn read_instances_file(server: &Server) -> Vec<u8> {
    fs::read(server.instances_file()).unwrap_or_default()
}

/// Registers an instance and waits until it is in the file. Earlier changes to the same service
/// have then been saved too.
pub fn register_and_save(server: &Server, client: &Client, name: &str, ip: &str) {
    client.register(&service(name), &instance(ip, 80, &[])).expect("register");
    until(ip, || read_instances_file(server).windows(ip.len()).any(|part| part == ip.as_bytes()));
}

pub fn listed_addresses(server: &Server, name: &str) -> Vec<String> {
    sorted_addrs(&client(server).query(&service(name), "", false).expect("query"))
}

#[test]
fn change_in_a_large_service_appends_only_that_publication_to_the_file() {
    let mut server = Server::start();
    // Register enough instances that a rewrite, even of one service, cannot look like an append.
    let (bulk, changing) = (client(&server), client(&server));
    let instances: Vec<_> = (1..=2_000).map(|port| instance("127.0.0.2", port, &[])).collect();
    bulk.batch_register(&service("large"), &instances).expect("register");
    register_and_save(&server, &changing, "large", "127.0.1.1");
    let before = read_instances_file(&server);
    assert!(before.len() > 40_000, "{}", before.len());
    for ip in ["127.0.1.2", "127.0.1.3"] {
        register_and_save(&server, &changing, "large", ip);
    }
    let after = read_instances_file(&server);
    assert!(after.starts_with(&before));
    assert!(after.len() - before.len() < 2 * 200, "{} bytes", after.len() - before.len());
    server.kill_and_restart();
    let listed = listed_addresses(&server, "large");
    assert_eq!((listed.len(), listed.contains(&"127.0.1.3:80".to_owned())), (2_001, true));
}

#[test]
fn instances_file_saves_removals_and_a_corrupt_tail_loses_only_one_record() {
    let mut server = Server::start();
    let (stays, leaves) = (client(&server), client(&server));
    let http = "/nacos/v1/ns/instance?serviceName=s&ip=127.0.0.4&port=80";
    send_ok(&server, "POST", http);
    leaves.register(&service("s"), &instance("127.0.0.3", 80, &[])).expect("register");
    register_and_save(&server, &stays, "s", "127.0.1.1");
    send_ok(&server, "DELETE", http);
    leaves.kill();
    until("the disconnect", || listed_addresses(&server, "s").len() == 1);
    register_and_save(&server, &stays, "s", "127.0.1.2");
    register_and_save(&server, &stays, "s", "127.0.1.3");
    server.kill();
    let original = read_instances_file(&server);
    let torn = original[..original.len() - 1].to_vec();
    let flipped = [&torn[..], &[!original[original.len() - 1]]].concat();
    let zeros = [&original[..], &[0; 4_096]].concat();
    for (bytes, expected) in
        [(torn, "127.0.1.2:80"), (flipped, "127.0.1.2:80"), (zeros, "127.0.1.3:80")]
    {
        fs::write(server.instances_file(), bytes).expect("damage the file");
        // Simulate the partial file left by a kill during a snapshot.
        fs::write(server.instances_file().with_extension("part"), b"nacre inst")
            .expect("a partial file");
        server.start_again();
        assert_eq!(listed_addresses(&server, "s"), [expected]);
        server.kill();
    }
}

#[test]
fn instances_file_is_compacted_when_appended_changes_outgrow_the_snapshot() {
    let mut server = Server::start();
    let provider = client(&server);
    let metadata = "x".repeat(1_000);
    until_metric(&server, SNAPSHOTS, 1.0);
    // Each batch takes 200 KB, so only one fits after the empty snapshot.
    for ip in ["127.0.1.1", "127.0.1.2"] {
        let written = metric(&server, WRITTEN_BYTES);
        let batch: Vec<_> = (1..=200).map(|port| instance(ip, port, &[("k", &metadata)])).collect();
        provider.batch_register(&service("s"), &batch).expect("register");
        until_metric(&server, WRITTEN_BYTES, written + 200_000.0);
    }
    until_metric(&server, SNAPSHOTS, 2.0);
    assert!(read_instances_file(&server).len() < 250_000, "{}", read_instances_file(&server).len());
    register_and_save(&server, &provider, "s", "127.0.1.3");
    assert_eq!(metric(&server, SNAPSHOTS), 2.0);
    server.kill_and_restart();
    assert_eq!(listed_addresses(&server, "s"), ["127.0.1.3:80"]);
}
