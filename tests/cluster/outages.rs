//! Reproduces outages that users of other registries have reported. Each test prints what it
//! observes, and can be run alone:
//!
//!     tests/run --test faults cluster::outages::a_restart -- --nocapture
//!
//! A fourth outage, a client that does not read, is covered by `tests/run --test server
//! wire::one_slow_reader -- --nocapture`.

use crate::cluster::clients::{Clients, NodeAddresses, is_healthy};
use nacre_testkit::http::{get_text, send};
use nacre_testkit::nodes::Nodes;
use nacre_testkit::server::Server;
use nacre_testkit::wait::{StopOnDrop, until};
use std::fs;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

const PEER_PORT_OFFSET: u16 = 1_001;

const CLOSE_TIMEOUT: Duration = Duration::from_secs(20);

fn node_addresses(nodes: &Nodes) -> Vec<NodeAddresses> {
    nodes.nodes.iter().map(NodeAddresses::from_server).collect()
}

/// Reported outage: after one node restarted, its clients received empty lists.
#[test]
fn a_restart_pushes_no_empty_list() {
    let mut nodes = Nodes::start(3);
    let addresses = node_addresses(&nodes);
    let mut clients = Clients::start_providers(addresses.clone());
    let all_healthy = |round| addresses.iter().all(|node| is_healthy(*node, round));
    until("all instances are listed", || all_healthy(0));
    clients.start_writers_and_watchers();
    for (round, node) in (1..).zip(&mut nodes.nodes) {
        node.terminate();
        node.start_again();
        println!("node {round} was restarted");
        until("all nodes are healthy", || all_healthy(round));
        clients.assert_watchers_running();
    }
    clients.stop_and_verify();
}

const SCAN_PAYLOADS: [&[u8]; 4] = [
    b"GET / HTTP/1.1\r\nhost: x\r\n\r\n",
    b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0",
    &[0x16, 3, 1, 0, 5, 1, 0, 0, 1, 0],
    &[b'C', 0x30, 0xff, 0, 0, 0, 0x7f],
];

/// Paths that change or query the database of a Nacos server.
const DATABASE_PATHS: [(&str, &str); 3] = [
    ("POST", "/nacos/v1/cs/ops/data/removal"),
    ("GET", "/nacos/v1/cs/ops/derby?sql=select+*+from+users"),
    ("POST", "/nacos/v1/core/ops/raft?command=removePeers&value=127.0.0.1"),
];

/// Reported outage: a scanner's request entered the Raft log, and no node could start again.
#[test]
fn port_scan_does_not_corrupt_the_log() {
    let mut nodes = Nodes::start(3);
    assert!(nodes.publish(0, "before", "the-scan"));
    for node in &nodes.nodes {
        for (method, path) in DATABASE_PATHS {
            let response = send(node, method, path);
            let (status, body) = (response.status, response.text());
            println!("{method} {path}: {status} {body}");
            // Some legacy paths return status 200 for every error.
            assert!(status != 200 || body.contains("\"code\":500"), "{response:?}");
        }
        for payload in SCAN_PAYLOADS {
            let to = ("127.0.0.1", node.http_port() + PEER_PORT_OFFSET);
            let mut stream = TcpStream::connect(to).expect("connect");
            stream.set_read_timeout(Some(CLOSE_TIMEOUT)).expect("set a timeout");
            stream.write_all(payload).expect("write");
            stream.shutdown(std::net::Shutdown::Write).expect("half-close");
            // A connection reset also counts as closed, so the read error is ignored.
            let _ = stream.read_to_end(&mut Vec::new());
        }
        until("the rejected connections are counted", || {
            let metrics = get_text(node.http_port(), "/metrics").expect("metrics");
            let mut lines = metrics.lines();
            let refused = lines.find(|line| line.starts_with("nacre_member_connections_refused"));
            refused.is_some_and(|line| !line.ends_with(" 0"))
        });
    }
    nodes.nodes.iter_mut().for_each(Server::kill);
    nodes.nodes.iter_mut().for_each(Server::respawn);
    nodes.nodes.iter_mut().for_each(Server::wait_ready);
    println!("all nodes were killed and have started again");
    until("they take writes", || nodes.publish(1, "after", "the-scan"));
    assert_eq!(nodes.content(2, "before").as_deref(), Some("the-scan"));
}

const EDIT_INTERVAL: Duration = Duration::from_millis(1);

/// Reported outage: two programs wrote the member file concurrently, and members were removed.
#[test]
fn concurrent_edits_of_the_member_file_do_not_change_membership() {
    let mut nodes = Nodes::start(3);
    let files: Vec<_> = nodes.nodes.iter().map(|node| node.home().join("data/conf")).collect();
    let members = |nodes: &Nodes, node: usize| {
        let path = "/nacos/v3/admin/core/cluster/node/list";
        let response = get_text(nodes.nodes[node].http_port(), path).unwrap_or_default();
        let all = nodes.nodes.iter().map(|node| format!("\"{}\"", node.address()));
        all.into_iter().filter(|address| response.contains(address)).count()
    };
    let is_stopped = AtomicBool::new(false);
    thread::scope(|scope| {
        let _end = StopOnDrop(&is_stopped);
        for writer in 0..2 {
            let (files, is_stopped) = (&files, &is_stopped);
            scope.spawn(move || {
                let texts = ["", "127.0.0.1:1\n", "127.0.0.1:1\n127.0", "\0\0\n10.0.0.9:8848\n"];
                for text in texts.iter().cycle().skip(writer) {
                    for file in files {
                        fs::create_dir_all(file).expect("make the directory");
                        fs::write(file.join("cluster.conf"), text).expect("write the file");
                    }
                    thread::sleep(EDIT_INTERVAL);
                    if is_stopped.load(Ordering::Relaxed) {
                        return;
                    }
                }
            });
        }
        for node in 0..3 {
            nodes.nodes[node].kill_and_restart();
            let all = || (0..3).all(|node| members(&nodes, node) == 3);
            until("each node lists all members", all);
            println!("node {node} was killed and is a member as before");
        }
    });
    until("they take writes", || nodes.publish(0, "still", "three"));
}
