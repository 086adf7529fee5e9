//! Tests of `closes`: a server that releases closed connections, and one that leaks them.

use crate::registry::MockRegistry;
use nacre_loadgen::scenario::Target;
use nacre_loadgen::scenario::closes::{self, Plan};
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::time::Duration;

const PLAN: Plan = Plan {
    idle_clients: 3,
    connections: 200,
    timeout: Duration::from_secs(20),
    is_dedicated_host: false,
};

fn start_leaking_proxy(to: SocketAddr) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    std::thread::spawn(move || {
        for client in listener.incoming() {
            let (client, server) = (client.unwrap(), TcpStream::connect(to).unwrap());
            let back = (server.try_clone().unwrap(), client.try_clone().unwrap());
            std::thread::spawn(move || forward_and_leak(client, server));
            std::thread::spawn(move || forward_and_leak(back.0, back.1));
        }
    });
    address
}

fn forward_and_leak(mut from: TcpStream, mut to: TcpStream) {
    let mut bytes = [0; 16_384];
    while let Ok(read @ 1..) = from.read(&mut bytes) {
        if to.write_all(&bytes[..read]).is_err() {
            break;
        }
    }
    std::mem::forget((from, to));
}

#[test]
fn no_leak_is_reported_when_the_server_releases_sockets() {
    let registry = MockRegistry::start(true);
    let report = closes::run(&PLAN, &Target::new("registry", registry.addr)).unwrap();
    assert!(report.is_success(), "{}", report.render());
    assert_eq!(report.value("connections"), Some(200.0));
    assert_eq!(report.value("closed_by_server"), Some(100.0), "{}", report.render());
}

#[test]
fn leaked_sockets_are_detected() {
    let address = start_leaking_proxy(MockRegistry::start(true).addr);
    let plan = Plan { timeout: Duration::from_secs(1), ..PLAN };
    let report = closes::run(&plan, &Target::new("hoarder", address)).unwrap();
    let text = report.render();
    assert!(text.contains("32 not closed by the server within 1 s"), "{text}");
    assert!(text.contains("sockets of closed connections are still held by the server"), "{text}");
    assert!(report.value("sockets_kept") > Some(100.0), "{text}");
}
