//! Tests of the blocking test client and of [`RawPeer`].

use crate::registry::MockRegistry;
use nacre_client::http2::frame::kind;
use nacre_client::raw::{RawError, RawPeer};
use nacre_client::{AckMode, Client, ClientError, Profile, ServiceName, instance, sorted_addrs};
use nacre_proto::client::push::NotifySubscriberRequest;
use serde_json::json;
use std::time::{Duration, Instant};

const TIMEOUT: Duration = Duration::from_secs(10);

fn wait_until(what: &str, mut condition: impl FnMut() -> bool) {
    let deadline = Instant::now() + TIMEOUT;
    while !condition() {
        assert!(Instant::now() < deadline, "{what} within {TIMEOUT:?}");
        std::thread::yield_now();
    }
}

#[test]
fn client_connects_with_and_without_ability_negotiation() {
    let modern = MockRegistry::start(true);
    let client = Client::connect(modern.addr, Profile::default()).unwrap();
    assert!(client.server_abilities().unwrap()["fuzzyWatch"]);
    let id = client.connection_id().unwrap();
    assert!(id.ends_with(&format!("_127.0.0.1_{}", client.local_addr().port())), "{id}");
    let old = Client::connect(modern.addr, Profile::default().without_abilities()).unwrap();
    assert!(old.server_abilities().is_none());
    let legacy = MockRegistry::start(false);
    let client = Client::connect(legacy.addr, Profile::default()).unwrap();
    assert!(client.server_abilities().is_none());
    client.health_check().unwrap();
}

#[test]
fn client_registers_queries_lists_and_receives_pushes() {
    let registry = MockRegistry::start(true);
    let publisher = Client::connect(registry.addr, Profile::default()).unwrap();
    let subscriber = Client::connect(registry.addr, Profile::default()).unwrap();
    let service = ServiceName::public("orders");
    let instance = instance("10.0.0.1", 8080, &[("zone", "a")]);
    assert!(subscriber.subscribe(&service, "").unwrap().hosts.is_empty());
    publisher.register(&service, &instance).unwrap();
    let (push, info) = subscriber.wait_for_push(TIMEOUT, |info| info.hosts.len() == 1).unwrap();
    assert_eq!(sorted_addrs(&info), ["10.0.0.1:8080"]);
    assert_eq!(info.hosts[0].metadata.as_ref().unwrap()["zone"], "a");
    let ack = format!("NotifySubscriberResponse {}", push.request_id.unwrap());
    wait_until("the ack", || registry.acks().contains(&ack));
    assert_eq!(subscriber.query(&service, "", false).unwrap().hosts.len(), 1);
    let (count, names) = subscriber.list_services("public", "DEFAULT_GROUP", 1, 10).unwrap();
    assert_eq!((count, names), (1, vec!["orders".to_owned()]));
    publisher.kill();
    subscriber.wait_for_push(TIMEOUT, |info| info.hosts.is_empty()).unwrap();
}

#[test]
fn client_acknowledges_pushes_according_to_ack_mode() {
    let registry = MockRegistry::start(true);
    let client = Client::connect(registry.addr, Profile::default()).unwrap();
    client.set_ack_mode(AckMode::Manual);
    registry.broadcast("NotifySubscriberRequest", &json!({"requestId": "1", "serviceInfo": {}}));
    let push = client.next_push(TIMEOUT).unwrap();
    assert_eq!(push.parse::<NotifySubscriberRequest>().unwrap().request_id.as_deref(), Some("1"));
    client.set_responds_to_detection(false);
    registry.broadcast("ClientDetectionRequest", &json!({"requestId": "2"}));
    client.next_push(TIMEOUT).unwrap();
    client.set_ack_mode(AckMode::Delay(Duration::from_millis(30)));
    client.set_responds_to_detection(true);
    let sent = Instant::now();
    registry.broadcast("ConnectResetRequest", &json!({"requestId": "3"}));
    wait_until("the late ack", || !registry.acks().is_empty());
    assert!(sent.elapsed() >= Duration::from_millis(30));
    client.nack(&push).unwrap();
    registry.broadcast("ClientDetectionRequest", &json!({"requestId": "4"}));
    wait_until("all acks", || registry.acks().len() == 3);
    let mut acks = registry.acks();
    acks.sort();
    let expected =
        ["ClientDetectionResponse 4", "ConnectResetResponse 3", "NotifySubscriberResponse 1"];
    assert_eq!(acks, expected);
    assert_eq!(client.dropped_push_count(), 0);
}

#[test]
fn client_distinguishes_nacos_grpc_and_timeout_errors() {
    let registry = MockRegistry::start(true);
    let no_setup = Profile { setup: false, ..Profile::default() };
    let client = Client::connect(registry.addr, no_setup).unwrap();
    assert_eq!(client.health_check().unwrap_err().error_code(), Some(301));
    let error = client.call_bytes("/No/method", Vec::new()).unwrap_err();
    assert!(matches!(error, ClientError::Grpc { status: 12, .. }), "{error}");
    let response = client.call_raw("ServerCheckRequest", b"{}", &[]).unwrap();
    assert_eq!(response.parse_status().unwrap().result_code, 200);
    let error = client.next_push(Duration::from_millis(1)).unwrap_err();
    assert!(matches!(error, ClientError::Timeout { .. }), "{error}");
}

#[test]
fn paused_client_receives_pushes_after_resuming() {
    let registry = MockRegistry::start(true);
    let client = Client::connect(registry.addr, Profile::default()).unwrap();
    client.pause_reading();
    registry.broadcast("NotifySubscriberRequest", &json!({"requestId": "1", "serviceInfo": {}}));
    // A read may already be in progress when the client pauses, so the first push may still arrive.
    let early = client.next_push(Duration::from_millis(100)).is_ok();
    registry.broadcast("NotifySubscriberRequest", &json!({"requestId": "2", "serviceInfo": {}}));
    assert!(client.next_push(Duration::from_millis(100)).is_err());
    client.resume_reading();
    for _ in usize::from(early)..2 {
        client.next_push(TIMEOUT).unwrap();
    }
}

#[test]
fn server_sees_disconnect_by_fin_rst_and_goaway() {
    let registry = MockRegistry::start(true);
    let client = Client::connect(registry.addr, Profile::default()).unwrap();
    wait_until("the stream", || registry.stream_count() == 1);
    drop(client);
    wait_until("the end after FIN", || registry.stream_count() == 0);
    let client = Client::connect(registry.addr, Profile::default()).unwrap();
    client.kill();
    wait_until("the end after RST", || registry.stream_count() == 0);
    let client = Client::connect(registry.addr, Profile::default()).unwrap();
    client.close().unwrap();
    wait_until("the end after GOAWAY", || registry.stream_count() == 0);
    let mut peer = RawPeer::handshake(registry.addr, TIMEOUT).unwrap();
    peer.send_setup(1, b"{}").unwrap();
    wait_until("the raw stream", || registry.stream_count() == 1);
    peer.close_with_rst().unwrap();
    wait_until("the end of the raw stream", || registry.stream_count() == 0);
}

#[test]
fn raw_peer_sends_and_reads_frames() {
    let registry = MockRegistry::start(true);
    let mut peer = RawPeer::handshake(registry.addr, TIMEOUT).unwrap();
    peer.send_unary(1, "ServerCheckRequest", b"{}").unwrap();
    let response = peer.read_response(1, TIMEOUT).unwrap();
    assert_eq!(response.header(":status"), Some("200"));
    assert_eq!(response.header("grpc-status"), Some("0"));
    assert!(String::from_utf8_lossy(&response.data).contains("connectionId"));
    peer.send_unary(3, "HealthCheckRequest", b"{}").unwrap();
    let response = peer.read_response(3, TIMEOUT).unwrap();
    assert!(String::from_utf8_lossy(&response.data).contains("301"));
    // DATA on stream 0 is a connection error (RFC 9113, 6.1): PROTOCOL_ERROR.
    peer.send_frame(kind::DATA, 0, 0, b"x").unwrap();
    assert_eq!(peer.expect_goaway(TIMEOUT).unwrap(), 1);
    peer.expect_close(TIMEOUT).unwrap();
    assert!(matches!(peer.next_frame(TIMEOUT), Err(RawError::Closed | RawError::Reset)));
}
