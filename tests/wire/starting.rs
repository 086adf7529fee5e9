//! The gRPC port opens only when the node is ready (`grpc-protocol.md` 4, 6.2 and 14).

use crate::wire::support::*;
use nacre_client::{Client, ClientError, Profile};
use nacre_testkit::http::get_text;
use nacre_testkit::server::Server;
use std::net::TcpStream;
use std::time::Instant;

/// How often the test starts the server. A port that opens too early shows in nearly every start.
const STARTS: usize = 5;

/// An early rejection is costly: the Rust and Java SDKs wait several seconds before they retry.
#[test]
fn clients_are_served_as_soon_as_the_port_is_open() {
    let mut server = Server::start();
    for start in 0..STARTS {
        server.kill();
        // Wait for the port to close: the kernel may still accept connections after the kill.
        until("its port is closed", || TcpStream::connect(server.grpc_address()).is_err());
        server.respawn();
        let deadline = Instant::now() + WAIT;
        let client = loop {
            match Client::connect(server.grpc_address(), Profile::default()) {
                Err(ClientError::Connect(_)) if Instant::now() < deadline => {}
                connected => break connected,
            }
        };
        client.unwrap_or_else(|error| panic!("start {start}: {error}")).health_check().unwrap();
    }
}

#[test]
fn grpc_port_is_open_once_the_node_is_ready() {
    let mut server = Server::start();
    for path in [
        "/actuator/health/readiness",
        "/v1/console/health/readiness",
        "/v2/console/health/readiness",
        "/v3/console/health/readiness",
        "/v3/admin/core/state/readiness",
    ] {
        server.kill();
        server.respawn();

        // Poll without pauses, because the HTTP port opens only milliseconds earlier.
        let deadline = Instant::now() + WAIT;
        while get_text(&server, &format!("/nacos{path}")).is_none() {
            assert!(Instant::now() < deadline, "{path} did not succeed");
        }
        TcpStream::connect(server.grpc_address()).expect("the gRPC port is open when ready");
    }
}
