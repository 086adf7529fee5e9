//! Clients of the gRPC port.

use crate::server::Server;
use crate::wait::WAIT;
use nacre_client::http2::frame::{flag, kind};
use nacre_client::raw::{RawPeer, RawResponse, header_block_with};
use nacre_client::{Client, Profile, Push};
use serde_json::Value;
use std::net::SocketAddr;

/// Connects with a long call timeout, for busy machines.
pub fn connect_as(address: SocketAddr, profile: Profile) -> Client {
    let mut client = Client::connect(address, profile).expect("connect");
    client.set_call_timeout(WAIT);
    client
}

/// A connected Java naming client.
pub fn client(server: &Server) -> Client {
    client_as(server, Profile::default())
}

pub fn config_client(server: &Server) -> Client {
    client_as(server, Profile::for_module("config"))
}

pub fn client_as(server: &Server, profile: Profile) -> Client {
    connect_as(server.grpc_address(), profile)
}

/// Sends a Nacos request and returns the body of its response.
pub fn call_json(client: &Client, kind: &str, body: &Value, headers: &[(&str, &str)]) -> Value {
    let response = client.call_raw(kind, body.to_string().as_bytes(), headers).expect("a response");
    response.json().expect("a JSON response")
}

/// Waits for the next push of this type.
#[track_caller]
pub fn expect_push(client: &Client, kind: &'static str) -> Push {
    client.wait_push(WAIT, kind, |push| push.kind == kind).expect(kind)
}

/// Sends one encoded message to the typed API on a new connection, and reads the whole response.
pub fn call_raw_typed(
    server: &Server,
    path: &str,
    message: &[u8],
    headers: &[(&str, &str)],
) -> RawResponse {
    let mut peer = RawPeer::handshake(server.grpc_address(), WAIT).expect("connect");
    let framed = [&[0][..], &(message.len() as u32).to_be_bytes(), message].concat();
    let block = header_block_with(path, headers);
    peer.send_frame(kind::HEADERS, flag::END_HEADERS, 1, &block).expect("send the headers");
    peer.send_frame(kind::DATA, flag::END_STREAM, 1, &framed).expect("send the message");
    peer.read_response(1, WAIT).expect("a response")
}
