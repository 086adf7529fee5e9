//! UDP pushes to polling 1.x clients (`http-api.md` 3.5, `naming.md` 14). Pushes are delivered, are
//! bounded in number, and go only to the source address of the poll.

use crate::wire::support::*;
use nacre_testkit::http::{send_ok, send_with};
use nacre_testkit::server::Server;
use serde_json::Value;
use std::io::Read;
use std::net::UdpSocket;

const JAVA_AGENT: &str = "user-agent: Nacos-Java-Client:v1.4.8\r\n";

fn bind_udp(ip: &str) -> UdpSocket {
    let socket = UdpSocket::bind((ip, 0)).expect("a port");
    socket.set_read_timeout(Some(WAIT)).expect("set a timeout");
    socket
}

fn poll_instances(server: &Server, service: &str, port: u16, agent: &str) -> Value {
    let path = format!(
        "/nacos/v1/ns/instance/list?serviceName={service}&clientIP=127.0.0.3&udpPort={port}&clusters="
    );
    send_with(server, "GET", &path, agent, b"").json()
}

/// Receives the next datagram. Returns its `lastRefTime` and the number of hosts in it.
fn next_datagram(socket: &UdpSocket) -> Option<(u64, usize)> {
    let mut bytes = [0; 65_536];
    let (length, from) = socket.recv_from(&mut bytes).ok()?;
    socket.connect(from).expect("a peer");
    let mut text = Vec::new();
    match bytes.starts_with(&[0x1f, 0x8b]) {
        true => {
            _ = flate2::read::GzDecoder::new(&bytes[..length]).read_to_end(&mut text).expect("gzip")
        }
        false => text.extend_from_slice(&bytes[..length]),
    }
    let datagram: Value = serde_json::from_slice(&text).expect("JSON");
    assert_eq!(datagram["type"], "dom");
    let list: Value = serde_json::from_str(datagram["data"].as_str().expect("text")).expect("JSON");
    let last_ref_time = datagram["lastRefTime"].as_u64().expect("a number");
    Some((last_ref_time, list["hosts"].as_array().expect("hosts").len()))
}

fn send_ack(socket: &UdpSocket, last_ref_time: u64) {
    let text =
        format!("{{\"type\": \"push-ack\", \"lastRefTime\":\"{last_ref_time}\", \"data\":\"\"}}");
    socket.send(text.as_bytes()).expect("send an ack");
}

fn register_instance(server: &Server, service: &str, last_octet: usize) {
    send_ok(
        server,
        "POST",
        &format!("/nacos/v1/ns/instance?serviceName={service}&ip=10.0.0.{last_octet}&port=80"),
    );
}

#[test]
fn polling_client_is_notified_of_changes_by_udp() {
    let server = Server::start();
    let client = bind_udp("127.0.0.1");
    let port = client.local_addr().unwrap().port();
    assert_eq!(
        poll_instances(&server, "udp_told", port, JAVA_AGENT)["hosts"].as_array().map(Vec::len),
        Some(0)
    );
    let (last_ref_time, hosts) = next_datagram(&client).expect("the initial push");
    assert_eq!(hosts, 0);
    send_ack(&client, last_ref_time);
    // The list becomes long enough to be compressed.
    for last in 1..=5 {
        register_instance(&server, "udp_told", last);
        loop {
            let (last_ref_time, hosts) = next_datagram(&client).expect("a push per change");
            send_ack(&client, last_ref_time);
            if hosts == last {
                break;
            }
        }
    }
    until_metric(&server, r#"nacre_datagrams_total{outcome="acknowledged"}"#, 6.0);
}

#[test]
fn only_clients_that_support_udp_push_get_datagrams() {
    let server = Server::start();
    let client = bind_udp("127.0.0.1");
    let port = client.local_addr().unwrap().port();
    for agent in ["user-agent: Nacos-Python-Client:v1.0.0\r\n", "user-agent: curl/8.0\r\n", ""] {
        poll_instances(&server, "udp_unknown", port, agent);
    }
    poll_instances(&server, "udp_unknown", 0, JAVA_AGENT);
    register_instance(&server, "udp_unknown", 1);
    client.set_read_timeout(Some(QUIET)).unwrap();
    assert_eq!(next_datagram(&client), None);
    assert_eq!(metric(&server, "nacre_pollers"), 0.0);
}

/// The poll comes from 127.0.0.1 but gives 127.0.0.3 as the client address.
#[test]
fn udp_push_ignores_a_spoofed_client_ip_parameter() {
    let server = Server::start();
    let victim = bind_udp("127.0.0.3");
    let port = victim.local_addr().unwrap().port();
    victim.set_read_timeout(Some(QUIET)).unwrap();
    poll_instances(&server, "udp_aimed", port, JAVA_AGENT);
    register_instance(&server, "udp_aimed", 1);
    assert_eq!(next_datagram(&victim), None);
}

#[test]
fn udp_pushes_stop_when_the_client_does_not_acknowledge_them() {
    let server = Server::start();
    let client = bind_udp("127.0.0.1");
    let port = client.local_addr().unwrap().port();
    poll_instances(&server, "udp_mute", port, JAVA_AGENT);
    for last in 1..=60 {
        register_instance(&server, "udp_mute", last % 250);
        std::thread::sleep(std::time::Duration::from_millis(50));
    }
    until_metric(&server, "nacre_pollers_given_up_total", 1.0);
    client.set_read_timeout(Some(QUIET)).unwrap();
    let count = std::iter::from_fn(|| next_datagram(&client)).count();
    assert!((1..=4).contains(&count), "{count}");
}

#[test]
fn changes_of_a_large_list_are_merged() {
    let server = Server::start();
    (1..=200).for_each(|last| register_instance(&server, "udp_merged", last));
    let client = bind_udp("127.0.0.1");
    poll_instances(&server, "udp_merged", client.local_addr().unwrap().port(), JAVA_AGENT);
    let wait_for = |count: usize| loop {
        let (number, hosts) = next_datagram(&client).expect("a push");
        send_ack(&client, number);
        if hosts == count {
            break;
        }
    };
    wait_for(200);

    let started = std::time::Instant::now();
    for last in [201, 202, 203] {
        register_instance(&server, "udp_merged", last);
        wait_for(last);
    }
    assert_elapsed(started.elapsed(), std::time::Duration::from_millis(500));
}
