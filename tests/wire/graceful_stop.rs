//! On SIGTERM, clients get a connect reset, and their disconnects change no instance list
//! (`grpc-protocol.md` 15).

use crate::wire::support::*;
use nacre_client::http2::frame::kind;
use nacre_client::raw::RawPeer;
use nacre_client::{AckMode, instance};
use nacre_proto::client::push::ConnectResetRequest;
use nacre_testkit::http::get_text;
use nacre_testkit::server::Server;
use std::net::TcpStream;

#[test]
fn shutdown_sends_connect_reset_and_exits_with_0() {
    let mut server = Server::start();
    let clients: Vec<_> = (0..8).map(|_| client(&server)).collect();
    server.send_sigterm();
    for client in &clients {
        let reset = "ConnectResetRequest";
        let push = expect_push(client, reset);
        let body: ConnectResetRequest = push.parse().unwrap();
        assert!(body.server_ip.is_none(), "a standalone node has no redirect target");
    }
    let status = server.wait_exit(WAIT).expect("the server drains and exits");
    assert_eq!(status.code(), Some(0), "{}", server.log_tail());
    for client in &clients {
        client.wait_closed(WAIT).unwrap();
    }
}

#[test]
fn shutdown_sends_goaway() {
    let mut server = Server::start();
    let mut peer = RawPeer::handshake(server.grpc_address(), WAIT).unwrap();
    peer.send_setup(1, br#"{"labels":{"source":"sdk","module":"naming"}}"#).unwrap();
    peer.send_unary(3, "HealthCheckRequest", b"{}").unwrap();
    peer.read_response(3, WAIT).unwrap();
    server.send_sigterm();
    let frame = peer.wait_for(WAIT, |frame| frame.is(kind::GOAWAY, 0)).unwrap();
    assert_eq!(frame.error_code(), Some(0), "NO_ERROR");
    assert_eq!(&frame.payload[8..], b"app_requested");
    peer.expect_close(WAIT).unwrap();
    assert_eq!(server.wait_exit(WAIT).and_then(|status| status.code()), Some(0));
}

#[test]
fn disconnects_during_shutdown_do_not_change_instance_lists() {
    let mut server = Server::start_with(&["-D", "nacre.stop.drain-ms=4000"]);
    let service = service("stopping");
    let watcher = client(&server);
    // The watcher never acknowledges the reset, so it stays connected and would get any push.
    watcher.set_ack_mode(AckMode::Manual);
    watcher.subscribe(&service, "").unwrap();
    let publishers: Vec<_> = (1..=20).map(|_| client(&server)).collect();
    for (at, publisher) in publishers.iter().enumerate() {
        let instance = instance(&format!("10.0.0.{}", at + 1), 1, &[]);
        publisher.register(&service, &instance).unwrap();
    }
    until("all are listed", || watcher.query(&service, "", false).unwrap().hosts.len() == 20);
    let reset = "ConnectResetRequest";
    server.send_sigterm();
    for publisher in publishers {
        expect_push(&publisher, reset);
        publisher.kill();
    }
    let mut got_reset = false;
    while let Ok(push) = watcher.next_push(WAIT) {
        got_reset |= push.kind == reset;
        if let Ok(notify) = push.parse::<nacre_proto::client::push::NotifySubscriberRequest>() {
            let hosts = notify.service_info.hosts.len();
            assert!(!got_reset, "{hosts} hosts pushed after the stop began");
        }
    }
    assert!(got_reset, "the watcher also gets a connect reset");
    assert_eq!(server.wait_exit(WAIT).and_then(|status| status.code()), Some(0));
}

#[test]
fn shutdown_serves_open_connections_and_refuses_new_ones() {
    let mut server = Server::start();
    let client = client(&server);
    client.set_ack_mode(AckMode::Manual);
    server.send_sigterm();
    let reset = "ConnectResetRequest";
    expect_push(&client, reset);
    // The client has been notified but is still connected, so its calls are served.
    let result = client.query(&service("stopping-query"), "", false);
    assert!(result.is_ok() || client.is_closed(), "{result:?}");
    until("the listener is closed", || TcpStream::connect(server.grpc_address()).is_err());
    assert_eq!(server.wait_exit(WAIT).and_then(|status| status.code()), Some(0));
}

#[test]
fn readiness_fails_during_shutdown() {
    let mut server = Server::start();
    let holder = client(&server);
    holder.set_ack_mode(AckMode::Manual);
    server.send_sigterm();
    let path = "/nacos/v1/console/health/readiness";
    until("not ready any more", || get_text(&server, path).is_none());
    assert_eq!(server.wait_exit(WAIT).and_then(|status| status.code()), Some(0));
}

#[test]
fn client_that_never_reads_does_not_block_shutdown() {
    let mut server = Server::start();
    let stuck = client(&server);
    let service = service("stuck");
    let publisher = client(&server);
    stuck.subscribe(&service, "").unwrap();
    stuck.pause_reading();
    publisher.register(&service, &instance("10.0.0.1", 1, &[])).unwrap();
    assert_eq!(server.terminate().code(), Some(0));
}
