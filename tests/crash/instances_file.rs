//! Tests of the ephemeral instances file: saving at shutdown, and recovery from external damage.

use crate::crash::configs::{metric, until};
use nacre_client::{Client, ServiceName, instance};
use nacre_testkit::grpc;
use nacre_testkit::server::Server;
use std::fs;

fn register_and_wait_until_saved(server: &Server, provider: &Client, service: &str) {
    let own = instance("127.0.0.2", 80, &[]);
    provider.register(&ServiceName::public(service), &own).expect("register");
    let is_saved = |bytes: Vec<u8>| bytes.windows(service.len()).any(|it| it == service.as_bytes());
    until("the instance is saved", || fs::read(server.instances_file()).is_ok_and(is_saved));
}

fn is_listed(server: &Server, service: &str) -> bool {
    let list = grpc::client(server).query(&ServiceName::public(service), "", false).expect("query");
    !list.hosts.is_empty()
}

#[test]
fn damaged_chunk_is_reported_and_earlier_chunks_are_loaded() {
    let mut server = Server::start();
    let provider = grpc::client(&server);
    register_and_wait_until_saved(&server, &provider, "first-service");
    register_and_wait_until_saved(&server, &provider, "second-service");
    server.kill();
    let mut bytes = fs::read(server.instances_file()).expect("read the file");
    let name_at = bytes.windows(6).position(|it| it == b"second").expect("the second service");
    bytes[name_at] ^= 1;
    fs::write(server.instances_file(), bytes).expect("damage the file");
    server.start_again();
    assert!(is_listed(&server, "first-service") && !is_listed(&server, "second-service"));
    until("the warning", || server.log().contains("the instances file is incomplete or damaged"));
}

#[test]
fn a_file_that_is_emptied_while_the_node_runs_is_rewritten() {
    let mut server = Server::start();
    let provider = grpc::client(&server);
    register_and_wait_until_saved(&server, &provider, "first-service");
    fs::write(server.instances_file(), "").expect("empty the file");
    register_and_wait_until_saved(&server, &provider, "second-service");
    assert_eq!(metric(&server, "nacre_instances_file_errors_total"), 1.0);
    server.kill_and_restart();
    assert!(is_listed(&server, "first-service") && is_listed(&server, "second-service"));
}

#[test]
fn changes_just_before_a_shutdown_are_saved() {
    let mut server = Server::start();
    let provider = grpc::client(&server);
    register_and_wait_until_saved(&server, &provider, "first-service");
    let own = instance("127.0.0.2", 80, &[]);
    provider.deregister(&ServiceName::public("first-service"), &own).expect("deregister");
    drop(provider);
    assert!(server.terminate().success());
    server.start_again();
    assert!(!is_listed(&server, "first-service"));
}
