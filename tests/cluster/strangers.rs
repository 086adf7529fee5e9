//! The peer port: a client without the cluster secret cannot change anything.

use nacre_testkit::nodes::Nodes;
use nacre_testkit::wait::{WAIT, until};
use std::io::{Read, Write};
use std::net::TcpStream;

const PEER_PORT_OFFSET: u16 = 1_001;

#[test]
fn peer_port_closes_plaintext_and_idle_connections() {
    let nodes = Nodes::start(2);
    let port = nodes.nodes[0].http_port() + PEER_PORT_OFFSET;
    for payload in [&b"GET / HTTP/1.1\r\n\r\n"[..], &[0; 4_096], &[0x16, 3, 1, 0xff, 0xff], b""] {
        let mut stream = TcpStream::connect(("127.0.0.1", port)).expect("connect");
        stream.set_read_timeout(Some(WAIT)).expect("set a timeout");
        stream.write_all(payload).expect("write");
        let mut response = Vec::new();
        // Ignore a read error from a TCP reset: only the closing of the connection matters.
        let ended = stream.read_to_end(&mut response);
        let timed_out = ended.is_err_and(|error| error.kind() == std::io::ErrorKind::WouldBlock);
        assert!(!timed_out, "the connection is still open");
        assert!(response.len() < 100, "expected at most a TLS alert: {response:?}");
    }
    until("it takes writes", || nodes.publish(0, "still", "here"));
}

/// At each step of the rotation, every node must accept the secret that the other nodes present.
#[test]
fn cluster_secret_is_rotated_without_downtime() {
    let mut nodes = Nodes::start(2);
    let (old, new) = ("a secret that all of them know", "another one, which is the new secret");
    let steps = [format!("{old}\n{new}"), format!("{new}\n{old}"), new.to_owned()];
    for (step, secret) in (1..).zip(&steps) {
        nodes.set_secret(secret);
        let reloads = |log: String| log.matches("reloaded the cluster secret").count();
        until("both nodes reload the secret", || {
            nodes.nodes.iter().all(|node| reloads(node.log_tail()) == step)
        });
    }
    nodes.nodes[1].kill_and_restart();
    until("the quorum is restored", || nodes.publish(1, "still", "here"));
    nodes.set_secret("short");
    let keeps_previous = |log: String| {
        log.contains("keeping the previous one error=the secret must have at least 16")
    };
    until("the invalid secret is rejected", || {
        nodes.nodes.iter().all(|node| keeps_previous(node.log_tail()))
    });
    until("it takes writes", || nodes.publish(0, "still", "there"));
}
